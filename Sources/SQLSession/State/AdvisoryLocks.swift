import FSAPI
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSTables

/// A session's advisory locks, which are locks on keys of the catalog that are never stored.
///
/// A lock that outlasts transactions is held by a transaction of its own. The cluster can take it away, for example in a failover.
/// Every commit therefore checks these locks, and the session ends if one is gone.
package final class AdvisoryLocks {
  private struct Held {
    let name: String
    let key: [UInt8]
    let storage: StorageTransaction
    /// How often it has been acquired in each mode.
    var counts: [LockMode: Int]
    /// Whether the current transaction has acquired it too.
    var isInTransaction = false
  }

  private unowned(unsafe) let session: SessionState
  private var held: [Held] = []
  /// The locks that only the current transaction has. Never iterated.
  private var inTransaction: Set<String> = []
  private var lastSlot = 0

  private static let heldMax = 64

  init(_ session: SessionState) { self.session = session }

  /// Returns false if the lock is taken and `waits` is not set.
  package func acquire(_ name: String, _ mode: LockMode, waits: Bool, isForSession: Bool) throws -> Bool {
    guard !session.isStandby else {
      throw SQLError(.readOnlyTransaction, "cannot acquire an advisory lock on a standby")
    }
    if let position = held.firstIndex(where: { $0.name == name }) {
      guard isForSession || mode == .share || held[position].counts[.update] != nil else {
        throw SQLError.unsupported("an exclusive transaction lock on an advisory key that the session shares")
      }
      guard try take(held[position].key, mode, waits: waits, in: held[position].storage) else { return false }
      if isForSession { held[position].counts[mode, default: 0] += 1 } else { held[position].isInTransaction = true }
      return true
    }
    if CatalogTable(session.database, in: session.directory) == nil {
      try session.requireCatalog(of: session.database)
    }
    let key = try session.transaction.catalogTable().key(.advisory(name))
    guard isForSession else {
      guard try take(key, mode, waits: waits, in: session.transaction.storage) else { return false }
      inTransaction.insert(name)
      return true
    }
    guard !inTransaction.contains(name) else {
      throw SQLError.unsupported(
        "a session lock on an advisory key that the transaction has locked", hint: "Take the session lock first.")
    }
    guard held.count < Self.heldMax else {
      throw SQLError(
        .programLimitExceeded, "a session can hold \(Self.heldMax) advisory locks", hint: "Use pg_advisory_xact_lock.")
    }
    lastSlot += 1
    let storage = StorageTransaction(.advisory(lastSlot), isolation: .readCommitted, session)
    defer { if held.last?.storage !== storage { storage.rollBack() } }
    guard try take(key, mode, waits: waits, in: storage) else { return false }
    held.append(Held(name: name, key: key, storage: storage, counts: [mode: 1]))
    return true
  }

  private func take(_ key: [UInt8], _ mode: LockMode, waits: Bool, in storage: StorageTransaction) throws -> Bool {
    do { _ = try storage.lock([key], SessionLock(mode, waits: waits)) } catch let error as SQLError
      where !waits && error.state == .lockNotAvailable
    {
      return false
    }
    return true
  }

  /// Returns false if the session does not hold the lock in this mode.
  package func release(_ name: String, _ mode: LockMode) -> Bool {
    guard let position = held.firstIndex(where: { $0.name == name }), let count = held[position].counts[mode] else {
      return false
    }
    held[position].counts[mode] = count > 1 ? count - 1 : nil
    releaseUnused()
    return true
  }

  /// Releases the locks of the session, but not those of its transaction.
  package func releaseAll() {
    for position in held.indices { held[position].counts = [:] }
    releaseUnused()
  }

  func transactionEnded() {
    if !inTransaction.isEmpty { inTransaction = [] }
    guard !held.isEmpty else { return }
    for position in held.indices { held[position].isInTransaction = false }
    releaseUnused()
  }

  private func releaseUnused() {
    for position in held.indices.reversed() where held[position].counts.isEmpty && !held[position].isInTransaction {
      held.remove(at: position).storage.rollBack()
    }
  }

  /// Throws a fatal error if a lock has been lost.
  func verify() throws {
    for lock in held {
      do { _ = try lock.storage.lock([lock.key], SessionLock(.share)) } catch let error as SQLError
        where error.isTransient
      {
        throw SQLError(
          .connectionFailure, "terminating connection because advisory lock \(lock.name) was lost", detail: error.detail
        )
        .with(severity: .fatal)
      }
    }
  }
}
