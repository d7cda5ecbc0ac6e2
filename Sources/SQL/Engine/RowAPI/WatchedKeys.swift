import FSAPI
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Converts the keys that watchers select to ranges of state keys, with the same rules as a get or a scan (Docs/Decisions/0218).
///
/// The ranges of a partitioned table are those that its own, empty storage would have without hashing. `StoredRows` encodes the keys of its
/// partitions in the same way.
struct WatchedKeys {
  private let stored: Table
  private let sources: FeedSources
  /// Nil for an implicit table.
  private let source: FeedSource?

  /// `stored` is the table in which the feed starts.
  init(of stored: Table, _ sources: FeedSources) throws {
    self.stored = stored
    self.sources = sources
    source = try sources.source(stored)
  }

  /// See `FeedCursor.hashesWatchedKeys`.
  var areHashed: Bool { source.map { $0.table.descriptor.isHashed && !$0.table.descriptor.isPartitioned } ?? false }

  /// Returns a range that is not empty, or an error, for each selection.
  func ranges(_ selections: [KeySelection], for operation: Operation) throws -> [Result<KeyRange, Problem>] {
    func convert(with range: (KeySelection) throws -> KeyRange) -> [Result<KeyRange, Problem>] {
      selections.map { selection in
        do {
          let keys = try range(selection)
          return keys.isEmpty ? .failure(Self.emptyRange) : .success(keys)
        } catch { return .failure(Problem(error, of: operation)) }
      }
    }
    guard let source else { return convert(with: implicitRange) }
    let table = source.table
    let layout =
      table.descriptor.isPartitioned
      ? Self.layout(of: table.descriptor, isHashed: false, in: stored)
      : TableLayout(table.descriptor, index: table.descriptor.primaryKey, in: stored)
    return try sources.reading(source.database) { _ in convert { try Self.range($0, of: table, layout) } }
  }

  /// Returns the parts of some partitions that can have the rows of a valid selection. One key needs only its own partition.
  func spans(of selection: KeySelection, in members: [Table]) throws -> [ChangeSpan] {
    guard let source, source.end == nil else { return members.map { ChangeSpan([$0.id]) } }
    return try sources.reading(source.database) { _ in
      var key: [Datum]?
      if case .key(let path) = selection { key = try source.table.key(path: path) }
      let owner = try key.flatMap { try Self.leaf(for: $0, below: source) }
      return try members.compactMap { member -> ChangeSpan? in
        guard let leaf = source.catalog.table(storedIn: member.name) else { return ChangeSpan([member.id]) }
        guard owner?.oid ?? leaf.oid == leaf.oid else { return nil }
        // A range has another meaning in these partitions. The watch leaves out the rows that were not selected.
        guard leaf.typedStorage == nil, key != nil || !leaf.isHashed else { return ChangeSpan([member.id]) }
        let range = try Self.range(selection, of: source.table, TableLayout(leaf, index: leaf.primaryKey, in: member))
        return range.isEmpty ? nil : ChangeSpan(range, of: member.id)
      }
    }
  }

  /// Returns the partition for the values of a primary key, or nil if they select none.
  private static func leaf(for key: [Datum], below source: FeedSource) throws -> TableDescriptor? {
    var level = source.table.descriptor
    let names = source.table.keyPositions.map { level.columns[$0].name }
    while level.isPartitioned {
      let map = try source.catalog.partitionMap(of: level.oid)
      try map.checkCollators()
      let positions = map.key.columns.compactMap {
        $0.id == 0 ? nil : names.firstIndex(exactly: level.column($0.id).name)
      }
      guard positions.count == map.key.columns.count, let position = map.position(of: positions.map { key[$0] }),
        let partition = source.catalog.table(map.partitions[position].oid)
      else { return nil }
      level = partition
    }
    return level
  }

  /// Returns the layout in which a watch encodes the keys of a table whose own storage need not have the rows.
  static func layout(of table: TableDescriptor, isHashed: Bool, in stored: Table) -> TableLayout {
    var encoded = table
    encoded.typedStorage = nil
    var sharding = Sharding()
    sharding.isHashed = isHashed
    encoded.sharding = sharding
    return TableLayout(encoded, index: encoded.primaryKey, in: stored)
  }

  private static let emptyRange = Problem(
    .invalidArgument, "No key can be in this range. `start` must precede `end`, and both must agree with `prefix`.")

  private func implicitRange(_ selection: KeySelection) throws -> KeyRange {
    switch selection {
    case .key(let path):
      var key: [UInt8] = []
      try path.withUnsafeBytes { try stored.appendKey(path: $0, to: &key) }
      return KeyRange(only: StateKey.rowPrefix(stored.id) + key)
    case .range(let scan): return try scan.withParameters { try KeyRange(stored, $0) }
    }
  }

  private static func range(_ selection: KeySelection, of table: RowTable, _ layout: TableLayout) throws -> KeyRange {
    switch selection {
    case .key(let path):
      guard let key = layout.uniqueKey(try table.key(path: path)) else {
        throw Rejection(.tooLarge, "A key has at most \(TableLimits.keyBytesMax) bytes.")
      }
      return KeyRange(only: key)
    case .range(let scan): return try RowReads.range(scan, types: table.keyTypes, table, layout)
    }
  }
}

extension ChangeSpan {
  /// Creates the span for a range of a table's state keys that is not empty.
  init(_ range: KeyRange, of table: TableID) {
    let prefix = StateKey.rowPrefix(table)
    let end = range.upper.starts(with: prefix) ? Array(range.upper.dropFirst(prefix.count)) : []
    self.init([table], start: Array(range.lower.dropFirst(prefix.count)), end: end)
  }
}
