import FSAPI
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSTables

/// A session's advisory locks (Docs/Decisions/0116).
///
/// A session-level lock is a replicated *ticket*, which the node keeps. A transaction-level lock is only a row lock on the key,
/// unless the key has tickets; it then takes one too, until the transaction ends. The two kinds conflict because a ticket is
/// added under that row lock, and a transaction looks for tickets after it has got the row lock.
package final class AdvisoryLocks: TransactionParticipant {
  /// The reasons for keeping a ticket.
  private struct Uses {
    /// How often the lock has been acquired at the session's level.
    var count = 0
    var isInTransaction = false
  }

  private let node: NodeClient
  private let cursors: Cursors
  /// The locks that have a ticket. Iterated only if followed by a sort.
  private var held: [AdvisoryLock: Uses] = [:]
  /// The row locks of the current transaction. Never iterated.
  private var rowLocks: Set<AdvisoryLock> = []
  /// The transaction-level locks of both kinds, oldest first, each with the latest savepoint before it.
  private var transactionLocks: [(lock: AdvisoryLock, savepoint: Cursors.SavepointNumber)] = []
  private lazy var memory = MemoryReservation(node.memory)
  /// The replication slots whose tickets the session holds. See `SlotLock`.
  package var lockedSlots: [String] = []

  /// The memory of one lock, here and in the node.
  private static let lockBytes = 512
  /// The node handles a call in one turn of its event loop.
  private static let locksPerCall = 128

  init(_ node: NodeClient, _ cursors: Cursors) {
    self.node = node
    self.cursors = cursors
  }

  package var isEmpty: Bool { held.isEmpty && rowLocks.isEmpty }
  private var byteCount: Int { (held.count + rowLocks.count) * Self.lockBytes }

  // MARK: - Acquiring

  /// Returns false if the lock is taken and `waits` is not set. Throws 53200 if the node has no memory for another lock.
  package func acquire(
    _ name: String, _ mode: LockMode, waits: Bool, isForSession: Bool, in transaction: SQLTransaction
  ) throws -> Bool {
    guard !isForSession || node.identity.hasClient else {
      throw SQLError.unsupported(
        "a session lock in a background job or a call of the row API", hint: "Use pg_advisory_xact_lock.")
    }
    // The cluster may have been promoted since the last request.
    if node.isStandby { try node.perform(.refreshDirectory) }
    guard !node.isStandby else {
      throw SQLError(.readOnlyTransaction, "cannot acquire an advisory lock on a standby")
    }
    if CatalogTable(node.identity.database, in: node.directory) == nil {
      try node.requireCatalog(of: node.identity.database)
    }
    let lock = try resolve(name, mode, in: transaction)
    if !isForSession, rowLocks.contains(lock) || held[lock]?.isInTransaction == true { return true }
    try memory.resize(to: byteCount + Self.lockBytes)
    defer { memory.shrink(to: byteCount) }
    guard isForSession else {
      guard try acquireForTransaction(lock, waits: waits, in: transaction) else { return false }
      transactionLocks.append((lock, cursors.latestSavepoint))
      return true
    }
    guard try hold(lock, waits: waits, in: transaction) else { return false }
    held[lock, default: Uses()].count += 1
    node.effects.noteLasting()
    return true
  }

  private func resolve(_ name: String, _ mode: LockMode, in transaction: SQLTransaction) throws -> AdvisoryLock {
    // A statement that has changed a lock must not be planned and run again.
    try transaction.checkPreconditions()
    return AdvisoryLock(key: try transaction.catalogTable().key(.advisory(name)), isExclusive: mode == .update)
  }

  private func acquireForTransaction(_ lock: AdvisoryLock, waits: Bool, in transaction: SQLTransaction) throws -> Bool {
    if try held[lock] == nil && held[lock.inOtherMode] == nil && !wouldDisturbSharers(lock, waits: waits) {
      let storage = transaction.storage
      let outcome = try storage.lockTentatively(lock, waits: waits)
      guard outcome != .unavailable else { return false }
      try storage.settleTentativeLock(keeps: outcome == .locked)
      if outcome == .locked {
        rowLocks.insert(lock)
        return true
      }
    }
    guard try hold(lock, waits: waits, in: transaction) else { return false }
    held[lock, default: Uses()].isInTransaction = true
    return true
  }

  /// An exclusive attempt that is bound to fail takes no row lock, which could make a shared attempt fail too.
  private func wouldDisturbSharers(_ lock: AdvisoryLock, waits: Bool) throws -> Bool {
    try !waits && lock.isExclusive && node.perform(.getLatest([lock.queueKey])).rows[0] != nil
  }

  /// Takes a lock that does not depend on the transaction. After a success, the caller adds a use to `held`.
  private func hold(_ lock: AdvisoryLock, waits: Bool, in transaction: SQLTransaction) throws -> Bool {
    guard held[lock] == nil else { return true }
    let hasRowLock = rowLocks.contains(lock) || rowLocks.contains(lock.inOtherMode)
    return try hasRowLock
      ? takeTicketUnderRowLock(lock, waits: waits, in: transaction) : takeTicket(lock, waits: waits, hasRowLock: false)
  }

  /// The node's own transaction would wait for the session's, so the session's takes the row lock in its place.
  private func takeTicketUnderRowLock(_ lock: AdvisoryLock, waits: Bool, in transaction: SQLTransaction) throws -> Bool
  {
    let storage = transaction.storage
    guard try storage.lockTentatively(lock, waits: waits) != .unavailable else { return false }
    let isGranted = try takeTicket(lock, waits: waits, hasRowLock: true)
    do {
      // This fails if the row lock was lost before the ticket was stored.
      _ = try storage.lock([lock.key], SessionLock(lock.mode))
      try storage.settleTentativeLock(keeps: false)
    } catch {
      if isGranted { releaseTickets([lock]) }
      throw error
    }
    return isGranted
  }

  private func takeTicket(_ lock: AdvisoryLock, waits: Bool, hasRowLock: Bool) throws -> Bool {
    let request = AdvisoryRequest(lock, user: node.identity.loginUser, waits: waits, hasRowLock: hasRowLock)
    do { try node.perform(.advisory(.acquire(request))) } catch let error as SQLError
      where !waits && error.state == .lockNotAvailable
    {
      return false
    }
    return true
  }

  // MARK: - Releasing

  /// Returns false if the session does not hold the lock in this mode. Throws a fatal error if the lock has been lost.
  package func release(_ name: String, _ mode: LockMode, in transaction: SQLTransaction) throws -> Bool {
    guard !held.isEmpty else { return false }
    let lock = try resolve(name, mode, in: transaction)
    guard held[lock]?.count ?? 0 > 0 else { return false }
    try verify()
    held[lock]?.count -= 1
    node.effects.noteLasting()
    releaseUnused(among: [lock])
    return true
  }

  /// Releases the locks of the session, but not those of its transaction. Throws a fatal error if they have been lost.
  package func releaseAll() throws {
    guard !held.isEmpty else { return }
    try verify()
    if held.count > Self.locksPerCall { node.leaveLane() }
    let locks = held.keys.sorted {
      $0.key == $1.key ? $0.isExclusive && !$1.isExclusive : $0.key.lexicographicallyPrecedes($1.key)
    }
    for lock in locks { held[lock]?.count = 0 }
    node.effects.noteLasting()
    releaseUnused(among: locks)
  }

  /// Leaves all locks to the node, which releases them once the session has ended. Closing thus never waits for a shard.
  package func close() { held = [:] }

  @inline(__always) func transactionEnded(hasCommitted: Bool) { if !transactionLocks.isEmpty { rollBack(to: 0) } }

  /// Releases the transaction-level locks that were acquired after a savepoint. The node has released the row locks.
  func rollBack(to savepoint: Cursors.SavepointNumber) {
    var ended: [AdvisoryLock] = []
    while let last = transactionLocks.last, last.savepoint >= savepoint {
      transactionLocks.removeLast()
      rowLocks.remove(last.lock)
      held[last.lock]?.isInTransaction = false
      ended.append(last.lock)
    }
    if !ended.isEmpty { releaseUnused(among: ended) }
  }

  private func releaseUnused(among locks: [AdvisoryLock]) {
    var tickets: [AdvisoryLock] = []
    for lock in locks {
      guard let uses = held[lock], uses.count == 0, !uses.isInTransaction else { continue }
      held[lock] = nil
      tickets.append(lock)
    }
    releaseTickets(tickets)
    memory.shrink(to: byteCount)
  }

  private func releaseTickets(_ locks: [AdvisoryLock]) {
    for start in stride(from: 0, to: locks.count, by: Self.locksPerCall) {
      // The call fails only if the node has stopped. Its lease then expires.
      _ = try? node.perform(.advisory(.release(Array(locks[start...].prefix(Self.locksPerCall)))))
    }
  }

  // MARK: - Checks

  @inline(__always) func prepareCommit(of transaction: SQLTransaction) throws { try verify() }

  /// Throws a fatal error if a lock may have been lost.
  @inline(__always) private func verify() throws { if !held.isEmpty { try verifyHeldLocks() } }

  private func verifyHeldLocks() throws {
    do {
      try node.perform(.advisory(.verify))
    } catch let error as SQLError where error.isTransient {
      throw SQLError(
        .connectionFailure, "terminating connection because an advisory lock was lost", detail: error.detail,
        hint: "Connect again, and acquire the lock again."
      ).with(severity: .fatal)
    }
  }

  /// Whether the error is a deadlock in which the session's locks may take part. A rollback does not resolve such a deadlock.
  func mayCause(_ error: SQLError) -> Bool { error.state == .deadlockDetected && !held.isEmpty }
}
