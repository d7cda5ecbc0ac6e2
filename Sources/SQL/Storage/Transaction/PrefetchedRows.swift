import FSEncoding

/// Rows that a statement is going to need. Fetching them in one request, or with its row locks, saves round trips.
package struct Prefetch {
  /// These are locked FOR KEY SHARE, one list after the other.
  package var descriptors: [[UInt8]] = []
  package var parents: [[UInt8]] = []
  /// The positions in `parents` of all rows that one foreign key refers to, if its columns are part of the new rows' primary key and
  /// it is certain to hold for every committed row.
  package var owners: Range<Int>?

  /// Leaves space for the statement's own keys in one `LockGroup`.
  private static let mergedKeysMax = 256

  package init() {}

  /// Combines as many of the first parts as one request can take.
  package init(merging parts: [Prefetch]) {
    var seen: Set<[UInt8]> = []
    for part in parts {
      guard seen.count + part.descriptors.count + part.parents.count <= Self.mergedKeysMax else { break }
      for key in part.descriptors where seen.insert(key).inserted { descriptors.append(key) }
      for key in part.parents where seen.insert(key).inserted { parents.append(key) }
    }
  }

  var isEmpty: Bool { descriptors.isEmpty && parents.isEmpty }
}

/// What a statement has found under the keys of a `Prefetch`.
struct PrefetchedRows {
  private var descriptors: [(key: [UInt8], row: [UInt8]?)] = []
  /// The keys of the parents that exist, in ascending order. Their contents are not needed.
  private var parents: [[UInt8]] = []

  var isEmpty: Bool { descriptors.isEmpty && parents.isEmpty }

  mutating func addDescriptor(_ key: [UInt8], row: [UInt8]?) { descriptors.append((key, row)) }

  mutating func addParent(_ key: [UInt8]) {
    let place = locate(key)
    if !place.isFound { parents.insert(key, at: place.position) }
  }

  func hasDescriptor(_ key: [UInt8], row: [UInt8]?) -> Bool { descriptors.contains { $0.key == key && $0.row == row } }
  func hasParent(_ key: [UInt8]) -> Bool { locate(key).isFound }

  /// Forgets a row that the statement writes.
  mutating func remove(_ key: [UInt8]) {
    descriptors.removeAll { $0.key == key }
    let place = locate(key)
    if place.isFound { parents.remove(at: place.position) }
  }

  /// Returns the position that a key has among the parents, or would have.
  private func locate(_ key: [UInt8]) -> (position: Int, isFound: Bool) {
    var low = 0
    var high = parents.count
    while low < high {
      let middle = (low + high) / 2
      let order = withBytes(parents[middle], key) { $0.order($1) }
      if order == 0 { return (middle, true) }
      if order < 0 { low = middle + 1 } else { high = middle }
    }
    return (low, false)
  }
}
