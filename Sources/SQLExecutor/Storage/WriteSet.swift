import FSAPI
import FSSQLTypes
import FSTables

/// The locks and writes of one statement. Writes stay here until they are flushed, so that the statement's own reads do not
/// see them.
package final class WriteSet {
  private let environment: any ExecutionEnvironment
  private let memory: MemoryReservation
  /// The current row of each key that was locked since the last flush. Never iterated.
  private var rows: [[UInt8]: [UInt8]?] = [:]
  private var changes: [(key: [UInt8], row: [UInt8]?)] = []

  init(_ environment: any ExecutionEnvironment) {
    self.environment = environment
    memory = MemoryReservation(environment.memory)
  }

  private var storage: StorageTransaction { environment.storage }

  /// Locks keys for update. For new keys, an existing row is a duplicate and not a serialization failure.
  package func lock(_ keys: [[UInt8]], areNew: Bool = false) throws {
    let missing = keys.filter { rows[$0] == nil }
    let lock = SessionLock(.update, ignoresSnapshot: areNew && storage.isolation == .repeatableRead)
    for (key, row) in zip(missing, try storage.lock(missing, lock)) {
      rows[key] = .some(row)
      try memory.add(key.count + (row?.count ?? 0) + 128)
    }
  }

  /// Locks one key for update, and returns its current row.
  @discardableResult package func lock(_ key: [UInt8], isNew: Bool = false) throws -> [UInt8]? {
    try lock([key], areNew: isNew)
    return self[key]
  }

  /// The row of a locked key.
  package subscript(key: [UInt8]) -> [UInt8]? { rows[key] ?? nil }

  package func write(_ key: [UInt8], _ row: [UInt8]?) throws {
    precondition(rows.updateValue(row, forKey: key) != nil, "a key is locked before it is written")
    changes.append((key, row))
    try memory.add((row?.count ?? 0) + 64)
  }

  package func flush() throws {
    try storage.write(changes)
    discard()
  }

  /// Forgets the rows and the writes that have not been flushed. The transaction keeps the locks.
  package func discard() {
    rows = [:]
    changes = []
    memory.releaseAll()
  }
}
