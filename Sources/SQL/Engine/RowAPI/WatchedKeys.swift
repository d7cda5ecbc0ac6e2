import FSAPI
import FSSQLStorage
import FSSchema
import FSTables

/// Converts the keys that watchers select to ranges of state keys, with the same rules as a get or a scan (Docs/Decisions/0218).
struct WatchedKeys {
  private let stored: Table
  private let sources: FeedSources

  /// `stored` is the table in which the feed starts.
  init(of stored: Table, _ sources: FeedSources) {
    self.stored = stored
    self.sources = sources
  }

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
    guard let source = try sources.source(stored) else { return convert(with: implicitRange) }
    let table = source.table
    let layout = TableLayout(table.descriptor, index: table.descriptor.primaryKey, in: stored)
    return try sources.reading(source.database) { _ in convert { try Self.range($0, of: table, layout) } }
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
