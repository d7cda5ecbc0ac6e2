import FSAPI
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// A stored table with text keys that belongs to the whole cluster, such as the access policy or the audit log.
package struct ServiceTable {
  private let prefix: [UInt8]

  /// Returns nil if the session's directory has no such table.
  package init?(_ name: String, _ node: NodeClient) {
    guard let table = node.directory.table(named: name), KeyValueTable.matches(table.description) else {
      return nil
    }
    prefix = StateKey.rowPrefix(table.id)
  }

  /// Creates the table if it does not exist. It shares the shard of the default database.
  init(creating name: String, _ node: NodeClient) throws {
    if Self(name, node) == nil {
      try node.requireCatalog(of: .standard)
      try node.perform(
        .createTable(KeyValueTable.description(name: name, group: DatabaseDescriptor.standard.colocationGroup)))
    }
    guard let table = Self(name, node) else {
      throw SQLError(.dataCorrupted, "the table \(name) is missing or is not a key-value table")
    }
    self = table
  }

  /// Returns the state key. Keys contain no zero that would need escaping.
  package func key(_ text: String) -> [UInt8] { prefix + text.utf8 + KeyValueTable.keyTerminator }

  /// Returns the range of the keys that start with `start`, or of those among them from `first` on.
  package func range(_ start: String, from first: String? = nil) -> KeyRange {
    KeyRange(lower: prefix + (first ?? start).utf8, upper: prefixEnd(prefix + start.utf8))
  }

  package func decode(_ row: KeyedRow) -> (key: String, value: [UInt8]) {
    (
      String(utf8: row.key.dropFirst(prefix.count).dropLast(KeyValueTable.keyTerminator.count)),
      Array(KeyValueTable.value(in: row.row))
    )
  }

  /// Locks rows for update and returns their latest values, at any isolation level.
  @discardableResult package func lock(_ keys: [String], in storage: StorageTransaction) throws -> [[UInt8]?] {
    try storage.lock(keys.map(key), SessionLock(.update, ignoresSnapshot: true)).map {
      $0.map { Array(KeyValueTable.value(in: $0)) }
    }
  }

  /// Locks and writes rows. A nil value is a deletion.
  package func write(_ rows: [(key: String, value: [UInt8]?)], in storage: StorageTransaction) throws {
    try lock(rows.map(\.key), in: storage)
    try storage.write(rows.map { (key($0.key), $0.value.map(KeyValueTable.row)) })
  }
}
