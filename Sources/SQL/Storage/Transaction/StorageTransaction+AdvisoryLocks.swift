import FSAPI
import FSPrimitives
import FSSQLTypes
import FSSchema
import FSTables

/// The outcome of requesting the row lock on an advisory key.
package enum TentativeLock {
  /// Another transaction has a conflicting row lock, and the caller did not want to wait.
  case unavailable
  case locked
  /// The row is locked, but sessions may hold the key.
  case hasTickets
}

extension StorageTransaction {
  /// No client can use this name.
  private static let tentativeSavepoint = String(repeating: "a", count: TableLimits.nameBytesMax + 1)

  /// Locks an advisory key after an internal savepoint, and then reads its queue. Unless the outcome is `unavailable`,
  /// `settleTentativeLock` must follow. The transaction must have no preconditions.
  package func lockTentatively(_ lock: AdvisoryLock, waits: Bool) throws -> TentativeLock {
    state.mustCommit = true
    do {
      let results = try execute([
        .savepoint(Self.tentativeSavepoint), .lock([lock.key], SessionLock(lock.mode, waits: waits)),
        .inspect([lock.queueKey], .latest),
      ])
      #if PLANTED_BUGS
        if PlantedBug.advisoryTicketsIgnored.isPlanted { return .locked }
      #endif
      return results[2].rows[0] == nil ? .locked : .hasTickets
    } catch let error as SQLError where !waits && error.state == .lockNotAvailable {
      try settleTentativeLock(keeps: true)
      return .unavailable
    }
  }

  /// Locks rows after an internal savepoint. `settleTentativeLock` must follow, unless the statement fails.
  package func lockTentatively(_ keys: [[UInt8]], _ request: SessionLock) throws {
    try checkPreconditions()
    try execute([.savepoint(Self.tentativeSavepoint)])
    _ = try lock(keys, request)
  }

  /// Makes the next locks tentative, without a request of its own. `keepTentativeLocks` or `settleTentativeLock` must follow, unless
  /// the statement fails.
  package func beginTentativeLocks() throws {
    try checkPreconditions()
    try awaitLocks()
    // A deferred savepoint would make the locks a request.
    if beginTimestamp == nil, let local = localForShortCall() { _ = beginDirectLocks(local) }
    if boundaries.areUnsent { sendBoundaries() }
    applyOrDefer(.savepoint(Self.tentativeSavepoint))
  }

  package func keepTentativeLocks() { applyOrDefer(.release(savepoint: Self.tentativeSavepoint)) }

  /// Keeps the lock of `lockTentatively` until the transaction ends, or returns to the previous mode.
  package func settleTentativeLock(keeps: Bool) throws {
    let name = Self.tentativeSavepoint
    try execute((keeps ? [] : [.rollBackTo(savepoint: name)]) + [.release(savepoint: name)])
  }
}
