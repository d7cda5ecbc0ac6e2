import FSAPI
import FSSQLStorage
import FSSQLTypes
import FSTables

/// The session-level advisory locks that were acquired before cluster version 2.
///
/// Each is a row lock in a transaction of its own, as in release 1.0. It is never downgraded, and a failover takes it away.
struct UnreplicatedAdvisoryLocks {
  private var locks: [(key: [UInt8], storage: StorageTransaction)] = []
  private var lastSlot = 0

  private static let countMax = 64

  func contains(_ key: [UInt8]) -> Bool { locks.contains { $0.key == key } }

  /// Holds the lock afterwards only if the outcome is `locked`.
  mutating func acquire(_ lock: AdvisoryLock, waits: Bool, _ session: SessionState) throws -> TentativeLock {
    if let existing = locks.first(where: { $0.key == lock.key }) {
      let outcome = try Self.take(lock, waits: waits, in: existing.storage)
      guard outcome == .hasTickets else { return outcome }
      // Other sessions share the key. A ticket would wait for the session's own row lock.
      guard waits else { return .unavailable }
      throw SQLError.unsupported(
        "upgrading a shared advisory lock that was acquired before cluster version 2", hint: "Release it first.")
    }
    guard locks.count < Self.countMax else {
      throw SQLError(
        .programLimitExceeded, "a session can hold \(Self.countMax) advisory locks before cluster version 2",
        hint: "Upgrade all nodes, and then run `fscluster upgrade finalize`.")
    }
    lastSlot += 1
    let storage = StorageTransaction(.advisory(lastSlot), isolation: .readCommitted, session)
    defer { if !contains(lock.key) { storage.rollBack() } }
    let outcome = try Self.take(lock, waits: waits, in: storage)
    if outcome == .locked { locks.append((lock.key, storage)) }
    return outcome
  }

  private static func take(_ lock: AdvisoryLock, waits: Bool, in storage: StorageTransaction) throws -> TentativeLock {
    let outcome = try storage.lockTentatively(lock, waits: waits)
    if outcome != .unavailable { try storage.settleTentativeLock(keeps: outcome == .locked) }
    storage.releaseSnapshot()
    return outcome
  }

  mutating func release(_ key: [UInt8]) {
    guard let position = locks.firstIndex(where: { $0.key == key }) else { return }
    locks.remove(at: position).storage.rollBack()
  }

  /// Throws 40001 if a lock has been lost.
  func verify() throws { for lock in locks { _ = try lock.storage.lock([lock.key], SessionLock(.share)) } }
}
