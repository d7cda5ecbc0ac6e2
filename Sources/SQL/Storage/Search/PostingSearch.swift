import FSAPI
import FSSQLTypes
import FSSchema
import FSTables

/// Finds the rows that have some terms of an inverted index, in a time that depends on the rarest terms.
///
/// The entries of a term, its *posting list*, are sorted by row key. A row that is in `n` of `m` lists is in one of any `m - n + 1`
/// of them. So only the shortest `m - n + 1` lists are read whole, and their keys are then sought in the others (Li, Lu and Lu,
/// "Efficient Merging and Filtering Algorithms for Approximate String Searches", ICDE 2008). For AND, that is one list.
///
/// The index stores no lengths. The lists are therefore read side by side in growing pieces, until enough of them have ended. All
/// seeks in a list are sent together, so the number of requests does not grow with the number of rows.
///
/// A serializable transaction validates the whole short lists and each key that it has sought. No other entry can add a match.
package struct PostingSearch {
  fileprivate let index: TableLayout
  fileprivate let memory: MemoryReservation
  fileprivate let environment: any StorageEnvironment
  fileprivate let block = RowBlock(keepsKeys: true)

  /// The keys that are read are charged to `memory`.
  package init(in index: TableLayout, _ memory: MemoryReservation, _ environment: any StorageEnvironment) {
    self.index = index
    self.memory = memory
    self.environment = environment
  }

  /// Returns ascending keys, which include those of all matching rows.
  package func keys(matching search: InvertedTerms.Search) throws -> [RowKey] {
    let root = try list(for: search)
    var entries = root is StoredList ? SQLLimits.batchRowsMax : Self.firstEntries
    while !root.isComplete {
      try root.read(entries: entries)
      entries = min(2 * entries, SQLLimits.batchRowsMax)
    }
    return try root.allKeys()
  }

  private static var firstEntries: Int { 48 }
  /// Further conditions of an AND are left to the check of the rows.
  private static var requiredListsMax: Int { 24 }

  private func list(for search: InvertedTerms.Search) throws -> any PostingList {
    try StackGuard.check()
    try environment.checkInterrupt()
    switch search {
    case .code(let code): return try StoredList(.term, code: code, self)
    case .prefix(let code): return try StoredList(.prefix, code: code, self)
    case .overlapping(let extent, let code): return try StoredList(.overlapping(extent), code: code, self)
    case .cubes(let cubes, let code):
      let ranges = try cubes.keyRanges(in: index, after: index.keyPrefix(code: code), memory, environment)
      return try StoredList(.ranges(ranges), code: code, self)
    case .all(let parts):
      let lists = try parts.prefix(Self.requiredListsMax).map(list(for:))
      return lists.count == 1 ? lists[0] : CombinedList(lists.count, of: lists, environment)
    case .atLeast(let needed, let parts): return CombinedList(needed, of: try parts.map(list(for:)), environment)
    }
  }
}

/// The rows that match a part of a search. All lists of keys are ascending, and may include rows that do not match.
private protocol PostingList: AnyObject {
  /// Whether enough has been read for `allKeys`.
  var isComplete: Bool { get }
  /// How far the table has been covered, if that is known. For the same number of entries, a rarer term gets further.
  var lastKey: RowKey? { get }

  /// Reads about this many further entries of each term.
  func read(entries: Int) throws
  func allKeys() throws -> [RowKey]
  /// Returns keys that include every candidate that matches.
  func keys(covering candidates: [RowKey]) throws -> [RowKey]
}

/// The entries whose keys start with a code.
private final class StoredList: PostingList {
  enum Kind {
    case term
    /// These have the entries of several terms, which are not sorted by row.
    case prefix
    case overlapping(Extent)
    /// The ranges are ascending, and there may be none.
    case ranges([KeyRange])
  }

  private let kind: Kind
  private let start: [UInt8]
  private let search: PostingSearch
  private let reader = RangeReader()
  private var found: [RowKey] = []

  private static var objectBytes: Int { 512 }
  /// A seek costs as much as reading this many entries.
  private static var entriesPerSeek: Int { 4 }
  /// With more candidates, reading the rest of the list is tried first.
  private static var immediateSeeksMax: Int { 400 }

  init(_ kind: Kind, code: [UInt8], _ search: PostingSearch) throws {
    try search.memory.add(Self.objectBytes)
    self.kind = kind
    self.search = search
    start = search.index.keyPrefix(code: code)
    var ranges = [KeyRange(lower: start, upper: prefixEnd(start))]
    if case .overlapping(let extent) = kind { ranges = extent.keyRanges(after: start) }
    if case .ranges(let given) = kind { ranges = given }
    if !ranges.isEmpty { reader.begin(&ranges, .ifSerializable, search.environment.storage) }
  }

  private var isSorted: Bool { if case .term = kind { true } else { false } }
  var isComplete: Bool { reader.isFinished }
  var lastKey: RowKey? { isSorted ? found.last : nil }

  func read(entries: Int) throws {
    var remaining = entries
    while remaining > 0, !reader.isFinished {
      try search.environment.checkInterrupt()
      try reader.read(rowsMax: min(remaining, SQLLimits.batchRowsMax), into: search.block, search.environment.storage)
      remaining -= search.block.count
      try appendKeysOfBlock(to: &found)
    }
  }

  private func appendKeysOfBlock(to keys: inout [RowKey]) throws {
    let block = search.block
    let index = search.index
    var bytes = 0
    for position in 0..<block.count {
      if case .overlapping(let extent) = kind, !extent.overlaps(key: block.key(at: position), after: start.count) {
        continue
      }
      let key = try index.rowKey(entryKey: block.key(at: position), entry: block.row(at: position))
      bytes += key.byteCount
      keys.append(key)
    }
    try search.memory.add(bytes)
  }

  func allKeys() -> [RowKey] { isSorted ? found : KeyCounts(sorting: found).keys }

  func keys(covering candidates: [RowKey]) throws -> [RowKey] {
    if !isSorted || candidates.count > Self.immediateSeeksMax {
      try read(entries: Self.entriesPerSeek * candidates.count)
    }
    if isComplete { return allKeys() }
    guard isSorted else { return candidates }

    let storage = search.environment.storage
    let seeks = KeyReader()
    seeks.allowsDirectReads = !storage.hasWritten(to: search.index.stored.id)
    var keys = found
    var entryKey = start
    var unread = found.last.map { last in candidates.drop { $0 <= last } } ?? candidates[...]
    while !unread.isEmpty || seeks.remaining > 0 {
      try search.environment.checkInterrupt()
      if seeks.remaining == 0 {
        for candidate in unread.prefix(SQLLimits.batchRowsMax) {
          entryKey.removeLast(entryKey.count - start.count)
          if search.index.finishEntryKey(&entryKey, with: candidate) { entryKey.withUnsafeBytes { seeks.add($0) } }
        }
        unread = unread.dropFirst(SQLLimits.batchRowsMax)
      } else {
        _ = try seeks.read(into: search.block, storage) { try storage.get($0) }
        try appendKeysOfBlock(to: &keys)
      }
    }
    return keys
  }
}

/// The rows that are in a number of lists.
private final class CombinedList: PostingList {
  private let needed: Int
  private var complete: [any PostingList] = []
  /// After a read, those that seem rarest come first.
  private var incomplete: [any PostingList]
  private let environment: any StorageEnvironment

  /// A few rows are cheaper to check than another list is to search.
  private static var checkedRowsMax: Int { 3 }
  /// The list that seems rarest is read this many times faster than the others.
  private static var headStart: Int { 8 }

  init(_ needed: Int, of lists: [any PostingList], _ environment: any StorageEnvironment) {
    precondition(needed > 0, "a row in none of the lists does not match")
    self.needed = needed
    self.environment = environment
    incomplete = lists
  }

  var isComplete: Bool { incomplete.count < needed }
  private(set) var lastKey: RowKey?

  func read(entries: Int) throws {
    try StackGuard.check()
    var open = incomplete.count
    for (position, list) in incomplete.enumerated() where open >= needed {
      try list.read(entries: position == 0 && lastKey != nil && list is StoredList ? Self.headStart * entries : entries)
      if list.isComplete { open -= 1 }
    }
    complete += incomplete.filter { $0.isComplete }
    incomplete.removeAll { $0.isComplete }
    incomplete.sort { (a: any PostingList, b: any PostingList) -> Bool in
      guard let first = a.lastKey else { return false }
      return b.lastKey.map { $0 < first } ?? true
    }
    lastKey = incomplete.first?.lastKey
  }

  func allKeys() throws -> [RowKey] {
    try StackGuard.check()
    let lists = try complete.map { try $0.allKeys() }
    return try keys(of: KeyCounts(merging: lists[...], environment), reaching: needed, with: incomplete)
  }

  func keys(covering candidates: [RowKey]) throws -> [RowKey] {
    try StackGuard.check()
    // The candidates count as one more list.
    return try keys(
      of: KeyCounts(merging: [candidates], environment), reaching: needed + 1, with: complete + incomplete)
  }

  /// Counts the candidates in further lists. A candidate is dropped as soon as it can no longer reach the total.
  private func keys(of initial: KeyCounts, reaching total: Int, with lists: [any PostingList]) throws -> [RowKey] {
    var candidates = initial
    candidates.removeKeys(countedLessThan: total - lists.count)
    for (position, list) in lists.enumerated() where candidates.keys.count > Self.checkedRowsMax {
      try environment.checkInterrupt()
      environment.charge(work: candidates.keys.count)
      candidates.count(try list.keys(covering: candidates.keys))
      candidates.removeKeys(countedLessThan: total - (lists.count - position - 1))
    }
    return candidates.keys
  }
}
