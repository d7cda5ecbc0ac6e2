import FSAPI
import FSPrimitives
import FSSQLStorage
import FSSQLTypes
import FSTables

/// Takes table locks so that a long transaction does not make newer writers wait behind the request (Docs/Internals/Locks.md).
///
/// After one attempt that does not wait at all:
///
///     ┌─► wait for the present holders, outside the queue ─► queue briefly ─► granted
///     └───────── release all, and double the timeout ◄─────────────┘ timed out
///
/// Waiting outside the queue alone would never end on a table whose transactions overlap. A round fails only because of a transaction
/// that has begun during it, so the timeout grows only while long transactions keep arriving.
struct YieldingLock {
  let storage: StorageTransaction
  let node: NodeClient

  private static let timeoutMilliseconds: ClosedRange<UInt16> = 10...20_000
  private static let savepoint = "yielding lock"

  /// `attempt` locks the `keys` with the request that it is given. Throws 55P03 after `lock_timeout`, 40P01, or 57014.
  func acquire(_ mode: LockMode, on keys: () -> [[UInt8]], by attempt: (SessionLock) throws -> Void) throws {
    storage.beginStatement()
    let deadline = node.lockTimeout.map { node.host.now + $0 } ?? .never
    var timeout = Self.timeoutMilliseconds.lowerBound
    try storage.awaitLocks()
    try storage.addDeferred(.savepoint(Self.savepoint))
    var isGranted = try succeeds(retriesUntil: .never) { try attempt(SessionLock(mode, waits: false)) }
    while !isGranted {
      try storage.execute(keys().map { .awaitHolders($0, mode) })
      var request = SessionLock(mode)
      request.timeoutMilliseconds = timeout
      isGranted = try succeeds(retriesUntil: deadline) { try attempt(request) }
      timeout = min(2 * timeout, Self.timeoutMilliseconds.upperBound)
    }
    try storage.release(savepoint: Self.savepoint)
  }

  /// Returns false, and releases what the attempt has locked, if a lock is not available before the deadline has passed.
  private func succeeds(retriesUntil deadline: Instant, _ attempt: () throws -> Void) throws -> Bool {
    do {
      try attempt()
      return true
    } catch let error as SQLError where error.state == .lockNotAvailable && node.host.now < deadline {
      try storage.rollBack(toSavepoint: Self.savepoint)
      return false
    }
  }
}
