import FSAPI
import FSEncoding
import FSSQLTypes
import FSTables

/// The locks and writes of one statement. Writes stay here until they are flushed, so that the statement's own reads do not
/// see them.
///
/// It only refers to the keys and rows, which the transaction's write buffer then takes over. It can be used for any number of
/// statements, and allocates nothing for those that lock few rows.
package final class WriteSet {
  private struct Entry {
    let key: [UInt8]
    /// The current row: the locked version, or the last write.
    var row: [UInt8]?
    /// The locked version, once it has been replaced.
    var replaced: [UInt8]?
    /// Nil if the row has only been read.
    var mode: LockMode?
    var isWritten = false
  }

  /// Hashes all bytes at once, whereas an array hashes them one by one.
  private struct HashedKey: Hashable {
    let bytes: [UInt8]

    func hash(into hasher: inout Hasher) { bytes.withUnsafeBytes { hasher.combine(bytes: $0) } }
    static func == (a: Self, b: Self) -> Bool { withBytes(a.bytes, b.bytes) { $0.equals($1) } }
  }

  /// Nil between statements.
  private var environment: (any StorageEnvironment)?
  /// The memory of the entries. It is reserved once it exceeds `unreservedBytesMax`.
  private var byteCount = 0
  private var memory: MemoryReservation?
  /// The keys that were locked since the last flush.
  private var entries: [Entry] = []
  /// The keys of the entries at the start that are known to ascend, and the position that was last found.
  private var sorted = PackedKeys()
  private var recent = 0
  /// The position of each entry after those, once there are more than `searchedMax` in all. Never iterated.
  private var positions: [HashedKey: Int] = [:]
  /// `StorageTransaction.writeCount` when the first entry was locked.
  private var writeCountAtLock = 0
  /// Buffers that are empty between calls.
  private var missing: [[UInt8]] = []
  private var changes: [(key: [UInt8], row: [UInt8]?)] = []

  private static let searchedMax = 8
  private static let unreservedBytesMax = 4 << 10

  package init() {}

  /// Binds the set to a statement.
  package func begin(_ environment: any StorageEnvironment) { self.environment = environment }

  /// Discards the writes that have not been flushed, and releases the statement.
  package func end() {
    discard()
    environment = nil
  }

  private var storage: StorageTransaction {
    guard let environment else { preconditionFailure("a write set is used only during a statement") }
    return environment.storage
  }

  /// Throws 53200.
  private func reserve(_ bytes: Int) throws {
    byteCount += bytes
    guard byteCount > Self.unreservedBytesMax else { return }
    if memory == nil, let environment { memory = MemoryReservation(environment.memory) }
    try memory?.resize(to: byteCount)
  }

  /// Locks keys, or upgrades their locks. For new keys, an existing row is a duplicate and not a serialization failure.
  ///
  /// Deleting a table's row or changing one of its keys needs `update`. `prefetching` is called only if that can save a trip.
  ///
  /// - Parameter areDerived: Whether the keys only repeat rows that are already locked, so that a change since the snapshot is no
  ///   conflict at any level.
  package func lock(
    _ keys: [[UInt8]], _ mode: LockMode = .noKeyUpdate, areNew: Bool = false, areDerived: Bool = false,
    prefetching: () -> Prefetch = { Prefetch() }
  ) throws {
    defer { missing.recycle() }
    var hasUpgrades = false
    for key in keys {
      if let position = position(of: key) {
        if entries[position].mode?.covers(mode) == true { continue }
        hasUpgrades = true
      }
      missing.append(key)
    }
    guard !missing.isEmpty else { return }
    let storage = storage
    if entries.isEmpty { writeCountAtLock = storage.writeCount }
    let request = SessionLock(mode, ignoresSnapshot: areDerived || areNew && storage.isolation == .repeatableRead)
    try storage.lock(missing, request, prefetching: prefetching) { index, row in
      // A key may also be listed twice.
      let position = hasUpgrades || missing.count > 1 ? position(of: missing[index]) : nil
      try note(missing[index], row, mode, at: position)
    }
  }

  /// Locks one key, and returns its current row.
  @discardableResult package func lock(_ key: [UInt8], _ mode: LockMode) throws -> [UInt8]? {
    if let position = position(of: key) {
      if entries[position].mode?.covers(mode) != true { try lock([key], mode) }
      return entries[position].row
    }
    let storage = storage
    if entries.isEmpty { writeCountAtLock = storage.writeCount }
    let row = try storage.lock(key: key, SessionLock(mode))
    try add(key, row, mode)
    return row
  }

  /// Like `lock`, but returns false after waiting this long for another transaction, or for `lock_timeout` if that is shorter.
  package func tryLock(_ key: [UInt8], _ mode: LockMode, timeoutMilliseconds: UInt16) throws -> Bool {
    guard position(of: key) == nil else {
      try lock(key, mode)
      return true
    }
    let storage = storage
    if entries.isEmpty { writeCountAtLock = storage.writeCount }
    var request = SessionLock(mode)
    request.timeoutMilliseconds = timeoutMilliseconds
    do { try add(key, try storage.lock(key: key, request), mode) } catch let error as SQLError
      where error.state == .lockNotAvailable
    {
      return false
    }
    return true
  }

  /// Like `lock` with `areDerived`, but throws 55P03 after this time in a row's queue. Deadlock detection ignores such a wait.
  package func lockDerived(_ keys: [[UInt8]], timeoutMilliseconds: UInt16) throws {
    let wanted = keys.filter { key in position(of: key).flatMap { entries[$0].mode }?.covers(.noKeyUpdate) != true }
    guard !wanted.isEmpty else { return }
    let storage = storage
    if entries.isEmpty { writeCountAtLock = storage.writeCount }
    var request = SessionLock(.noKeyUpdate, ignoresSnapshot: true)
    request.timeoutMilliseconds = timeoutMilliseconds
    try storage.lock(wanted, request, prefetching: { Prefetch() }) { index, row in
      try note(wanted[index], row, .noKeyUpdate, at: position(of: wanted[index]))
    }
  }

  /// Whether no key has been locked since the last flush.
  package var isEmpty: Bool { entries.isEmpty }

  /// See `StorageTransaction.mayDeferLocks`. An UPDATE has locked its rows before, and so never pays for the call.
  @inline(__always) package var mayDeferLocks: Bool { entries.isEmpty && storage.mayDeferLocks }

  /// Treats new keys as locked and free, once their locks are pending or deferred. The set must be empty.
  package func assumeFree(_ keys: [[UInt8]]) throws {
    precondition(isEmpty, "a lock that is taken later is the first that a statement has on its key")
    writeCountAtLock = storage.writeCount
    for key in keys where position(of: key) == nil { try add(key, nil, .noKeyUpdate) }
  }

  /// Locks those keys that have no row, and reads the others. Returns the keys that are not locked.
  @discardableResult package func lockIfAbsent(_ keys: [[UInt8]]) throws -> [[UInt8]] {
    let wanted = keys.filter { key in position(of: key).flatMap { entries[$0].mode } == nil }
    let storage = storage
    if entries.isEmpty { writeCountAtLock = storage.writeCount }
    var request = SessionLock(.noKeyUpdate)
    request.skipsExisting = true
    try storage.lock(wanted, request, prefetching: { Prefetch() }) { index, row in
      try note(wanted[index], row, row == nil ? .noKeyUpdate : nil, at: position(of: wanted[index]))
    }
    return wanted.filter { self[$0] != nil }
  }

  private func note(_ key: [UInt8], _ row: [UInt8]?, _ mode: LockMode?, at position: Int?) throws {
    guard let position else { return try add(key, row, mode) }
    if entries[position].mode == nil { entries[position].row = row }
    entries[position].mode = mode
  }

  private func add(_ key: [UInt8], _ row: [UInt8]?, _ mode: LockMode?) throws {
    try reserve(key.count + (row?.count ?? 0) + 128)
    entries.append(Entry(key: key, row: row, mode: mode))
    guard entries.count > Self.searchedMax else { return }
    while positions.isEmpty, sorted.count < entries.count,
      sorted.count == 0 || compare(sorted.count - 1, with: entries[sorted.count].key) < 0
    {
      byteCount += entries[sorted.count].key.count
      sorted.append(entries[sorted.count].key)
    }
    for position in (sorted.count + positions.count)..<entries.count {
      positions[HashedKey(bytes: entries[position].key)] = position
    }
  }

  private func compare(_ position: Int, with key: [UInt8]) -> Int {
    withBytes(entries[position].key, key) { $0.order($1) }
  }

  private func position(of key: [UInt8]) -> Int? {
    guard entries.count <= Self.searchedMax else { return positionAmongMany(of: key) }
    return key.withBytes { key in
      for position in entries.indices where entries[position].key.withBytes({ $0.equals(key) }) { return position }
      return nil
    }
  }

  /// A large statement locks its keys in ascending order, and then goes through them several times in that order.
  private func positionAmongMany(of key: [UInt8]) -> Int? {
    if recent + 1 < entries.count, compare(recent + 1, with: key) == 0 {
      recent += 1
      return recent
    }
    guard let position = sortedPosition(of: key) ?? (positions.isEmpty ? nil : positions[HashedKey(bytes: key)]) else {
      return nil
    }
    recent = position
    return position
  }

  private func sortedPosition(of key: [UInt8]) -> Int? { key.withBytes { sorted.position(of: $0) } }

  /// The row of a key that has been locked or read.
  package subscript(key: [UInt8]) -> [UInt8]? { position(of: key).flatMap { entries[$0].row } }

  /// Returns whether a key has been deleted since the last flush.
  package func hasRemoved(_ key: [UInt8]) -> Bool {
    position(of: key).map { entries[$0].isWritten && entries[$0].row == nil } ?? false
  }

  package func write(_ key: [UInt8], _ row: [UInt8]?) throws {
    guard let position = position(of: key), entries[position].mode != nil else {
      preconditionFailure("a key is locked before it is written")
    }
    let old = exchange(&entries[position].row, with: row)
    if !entries[position].isWritten { entries[position].replaced = old }
    entries[position].isWritten = true
    try reserve((row?.count ?? 0) + 64)
  }

  /// Passes the last write of each key to the transaction.
  package func flush() throws {
    guard !entries.isEmpty else { return }
    defer { discard() }
    for position in entries.indices where entries[position].isWritten {
      changes.append((entries[position].key, entries[position].row))
    }
    let storage = storage
    // Other writes, such as the chunks of a large value, may have filled the transaction's buffer. If one of these rows had an
    // earlier write there, that is now an intent, which has replaced the lock and keeps its mode.
    if storage.writeCount != writeCountAtLock { try lockAgain(storage) }
    try storage.write(changes)
  }

  /// Throws 27000 if a nested statement has changed a row, so that its index entries are no longer those that were computed.
  @inline(never) private func lockAgain(_ storage: StorageTransaction) throws {
    let written = entries.filter { $0.isWritten }
    let request = SessionLock(.noKeyUpdate, ignoresSnapshot: true)
    try storage.lock(written.map { $0.key }, request, prefetching: { Prefetch() }) { index, row in
      if row != written[index].replaced { throw SQLError.changedByNestedStatement }
    }
  }

  /// Forgets the rows and the writes that have not been flushed. The transaction keeps the locks.
  package func discard() {
    guard byteCount > 0 else { return }
    if entries.count > Self.searchedMax {
      positions = [:]
      sorted = PackedKeys()
      recent = 0
    }
    entries.recycle()
    changes.recycle()
    byteCount = 0
    memory = nil
  }
}
