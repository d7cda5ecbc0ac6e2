import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLTypes
import FSSchema
import FSTables

// Each lock and each write first tries a direct call. If that is declined, a lock sends a request, and a write waits for the next
// one (Docs/Decisions/0091).

extension StorageTransaction {
  /// The work that is counted for each row that is locked or written.
  private static var rowWork: Int { 16 }
  /// The rows that one call locks directly are at most about this large together.
  private static var directBytesMax: Int { 256 << 10 }

  // MARK: - Locks

  /// Locks a row and returns its latest version.
  package func lock(key: [UInt8], _ lock: SessionLock) throws -> [UInt8]? {
    mustCommit = true
    session.charge(work: Self.rowWork)
    if let local = beginDirectLocks(), case .locked(let row) = local.lock(key, lock, in: slot) { return row }
    return try rows([key]) { .lock($0, lock) }[0]
  }

  /// Locks rows and returns their latest versions.
  package func lock(_ keys: [[UInt8]], _ lock: SessionLock) throws -> [[UInt8]?] {
    var rows = [[UInt8]?](repeating: nil, count: keys.count)
    try self.lock(keys, lock) { index, row in rows[index] = row }
    return rows
  }

  /// Locks rows, and passes the index and the latest version of each to `take`, which must not let the session wait.
  ///
  /// Rows are always locked in key order, so that statements on their own never deadlock. The first row that cannot be locked
  /// directly therefore leaves all later ones to the request.
  func lock(_ keys: [[UInt8]], _ lock: SessionLock, take: (Int, [UInt8]?) throws -> Void) throws {
    mustCommit = true
    guard !keys.isEmpty else { return }
    session.charge(work: Self.rowWork * keys.count)
    var order: [Int]?
    var count = 0
    if let local = beginDirectLocks() {
      order = Self.order(of: keys)
      var bytes = 0
      while count < keys.count, bytes < Self.directBytesMax {
        let index = order?[count] ?? count
        guard case .locked(let row) = local.lock(keys[index], lock, in: slot) else { break }
        try take(index, row)
        bytes += row?.count ?? 0
        count += 1
      }
      if count == keys.count { return }
    }
    let indexes = (count..<keys.count).map { order?[$0] ?? $0 }
    let found = try rows(indexes.map { keys[$0] }) { .lock($0, lock) }
    for (index, row) in zip(indexes, found) { try take(index, row) }
  }

  /// Returns the indexes of the keys in key order, or nil if the keys are sorted.
  private static func order(of keys: [[UInt8]]) -> [Int]? {
    func precedes(_ first: Int, _ second: Int) -> Bool { withBytes(keys[first], keys[second]) { $0.order($1) < 0 } }
    for index in 1..<keys.count where precedes(index, index - 1) { return keys.indices.sorted(by: precedes) }
    return nil
  }

  /// Locks a row of the catalog, which must be unchanged. Returns true if that is done. Otherwise the next request takes the
  /// lock, and may throw `StaleCatalog`.
  package func lock(_ key: [UInt8], _ mode: LockMode, expecting row: [UInt8]?) -> Bool {
    mustCommit = true
    if beginDirectLocks()?.lock(key, mode, expecting: row, in: slot) == true { return true }
    expect(key, row: row, .locked(mode))
    return false
  }

  // MARK: - Writes

  /// Writes rows that are locked for update.
  package func write(_ changes: [(key: [UInt8], row: [UInt8]?)]) throws {
    guard !changes.isEmpty else { return }
    for change in changes { writtenTables.insert(StateKey.table(of: change.key)) }
    try session.noteWrites(changes)
    session.charge(work: Self.rowWork * changes.count)
    var count = 0
    if let local = directWrites {
      while count < changes.count, local.write(changes[count].key, changes[count].row, in: slot) { count += 1 }
      if count == changes.count { return }
    }
    let rest = count == 0 ? changes : Array(changes[count...])
    try addDeferred(.write(rest), bytes: rest.reduce(0) { $0 + $1.key.count + ($1.row?.count ?? 0) + 64 })
  }
}
