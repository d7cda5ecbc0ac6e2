import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLCatalog
import FSSQLTypes
import FSSchema

/// Records where rows go when their primary keys change (Docs/Decisions/0155).
///
/// Such an update is stored as a deletion and an insertion. The same transaction links the two by an entry in the old key's *mark*,
/// which is a row of the catalog's table. A mark has several entries if its key has been reused.
///
/// Invariant: a mark exists while any snapshot in use is older than its version.
package struct KeyChangeLog {
  /// Orders the changes by their commits, and then within their transactions.
  struct Position: Comparable {
    var commit: Timestamp
    let number: UInt64

    static func < (a: Self, b: Self) -> Bool { a.commit == b.commit ? a.number < b.number : a.commit < b.commit }
  }

  struct Entry {
    var position: Position
    let old: [UInt8]
    let new: [UInt8]

    var isCommitted: Bool { position.commit != KeyChangeLog.uncommitted }
  }

  private let table: CatalogTable
  private let storage: StorageTransaction

  /// A transaction does not know its commit timestamp when it writes. Readers replace this value with the mark's version.
  private static var uncommitted: Timestamp { Timestamp(.max) }
  private static let entriesMax = 8

  package init(in table: CatalogTable, _ storage: StorageTransaction) {
    self.table = table
    self.storage = storage
  }

  /// Records changes of state keys in the order in which they were made. The old keys must be locked FOR UPDATE.
  package func add(_ changes: [(old: [UInt8], new: [UInt8])]) throws {
    let marks = changes.map { mark(of: $0.old) }
    var entries = try read(marks, found: storage.lock(marks, SessionLock(.noKeyUpdate, ignoresSnapshot: true)))
    for (mark, change) in zip(marks, changes) {
      storage.keyChangeCount += 1
      let position = Position(commit: Self.uncommitted, number: storage.keyChangeCount)
      entries[mark, default: []].append(Entry(position: position, old: change.old, new: change.new))
    }
    var writes: [(key: [UInt8], row: [UInt8]?)] = []
    for mark in marks {
      guard let all = entries.removeValue(forKey: mark) else { continue }
      writes.append((mark, Self.encode(all.suffix(Self.entriesMax))))
    }
    try storage.write(writes)
  }

  /// Returns the committed changes that have taken rows away from each key, oldest first.
  func changes(from keys: [[UInt8]]) throws -> [[Entry]] {
    let marks = keys.map { mark(of: $0) }
    let entries = try read(marks, found: storage.getLatest(marks))
    return zip(marks, keys).map { mark, key in entries[mark, default: []].filter { $0.isCommitted && $0.old == key } }
  }

  private func mark(of key: [UInt8]) -> [UInt8] { table.key(.changedKey(hash: Hex.encode(KeyCodec.hash(key)))) }

  /// Reads those marks again that were found, because only a request returns their versions. The result is never iterated.
  private func read(_ marks: [[UInt8]], found: [[UInt8]?]) throws -> [[UInt8]: [Entry]] {
    let existing = marks.indices.filter { found[$0] != nil }.map { marks[$0] }
    var entries: [[UInt8]: [Entry]] = [:]
    for (mark, state) in try zip(existing, storage.inspect(existing, .latest)) {
      guard let row = state.row else { continue }
      entries[mark] = try Self.decode(row, version: state.isOwn ? Self.uncommitted : state.version ?? .zero)
    }
    return entries
  }

  private static func encode(_ entries: ArraySlice<Entry>) -> [UInt8] {
    var writer = ByteWriter()
    for entry in entries {
      writer.write(entry.position.commit.rawValue)
      writer.writeVarint(entry.position.number)
      writer.writeSized(entry.old)
      writer.writeSized(entry.new)
    }
    return KeyValueTable.row(writer.bytes)
  }

  /// No entry is later than `version`, not even one that was restored from a cluster with another clock. Throws XX001.
  private static func decode(_ row: [UInt8], version: Timestamp) throws -> [Entry] {
    do {
      return try KeyValueTable.value(in: row).withUnsafeBytes { value in
        var reader = ByteReader(value)
        var entries: [Entry] = []
        while reader.remaining > 0 {
          let commit = Timestamp(try reader.read())
          let position = Position(commit: min(commit, version), number: try reader.readVarint())
          let old = Array(try reader.readSized(limit: value.count))
          let new = Array(try reader.readSized(limit: value.count))
          entries.append(Entry(position: position, old: old, new: new))
        }
        return entries
      }
    } catch { throw SQLError(.dataCorrupted, "the catalog has an invalid record of a changed primary key") }
  }
}
