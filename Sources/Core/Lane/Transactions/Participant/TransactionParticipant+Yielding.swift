import FSAPI
import FSPrimitives
import FSSchema
import FSTables

// The waits that end without a lock, or let others pass (Docs/Internals/Locks.md). They are rare,
// so they use timers and add nothing to the release of a lock.
extension TransactionParticipant {
  private static var pollPauseMax: Nanoseconds { .milliseconds(50) }

  /// Serves a request with `LockRequest.Queueing.outsideQueue`.
  func awaitHolders(_ replica: Replica, _ handle: RequestHandle, _ lock: LockRequest, for id: TransactionID) {
    let key = lock.rows[0].key
    // The request will not wait for a holder that reclaims later.
    replica.reclaims.window?.noteGrant(key, lock.mode)
    let holders = replica.locks?.holders(of: key, conflictingWith: lock.mode, besides: id) ?? []
    guard !holders.isEmpty else { return client.respond(to: handle, with: .done) }
    wait(replica, handle, id, key, .holders(holders, lock.mode))
    pollHolders(replica, handle, after: .milliseconds(1))
  }

  private func pollHolders(_ replica: Replica, _ handle: RequestHandle, after pause: Nanoseconds) {
    ifStillWaiting(replica, handle, after: pause) { [self] locks in
      guard locks.blockers(of: handle, countMax: 1).isEmpty else {
        return pollHolders(replica, handle, after: min(pause + pause, Self.pollPauseMax))
      }
      locks.removeWaiter(handle)
      client.respond(to: handle, with: .done)
    }
  }

  /// Limits the wait that a request has just begun, if it has `LockRequest.Queueing.briefly`.
  func limitWait(_ replica: Replica, _ handle: RequestHandle, _ lock: LockRequest, on key: [UInt8]) {
    guard case .briefly(let milliseconds) = lock.queueing else { return }
    ifStillWaiting(replica, handle, after: .milliseconds(UInt64(milliseconds))) { [self] _ in
      fail(replica, handle, Conflict(.locked, key: key))
    }
  }

  /// As in PostgreSQL, a delete that waits for a row's KEY SHARE locks delays neither new references, nor updates of the row, nor
  /// ON CONFLICT DO NOTHING.
  func mayPassQueue(_ key: [UInt8], _ mode: LockMode) -> Bool {
    guard mode == .keyShare || mode == .noKeyUpdate || mode == .accessShare, !SchemaEpoch.isSchemaKey(key) else {
      return false
    }
    return lane.catalog.table(StateKey.table(of: key)).map { !KeyValueTable.isMetadata($0.name) } ?? false
  }

  /// Whether a queued request will leave its queue by itself. A cycle through such a wait is no deadlock.
  func queuesBriefly(_ handle: RequestHandle) -> Bool {
    if case .briefly? = lockRequest(handle)?.queueing { true } else { false }
  }

  /// Fails the requests that a transaction has abandoned by a rollback to a savepoint. They would otherwise keep their places in the
  /// queues, and get locks of which the coordinator does not know.
  func withdrawRequests(of id: TransactionID, generations: Range<UInt32>, in replica: Replica) {
    for handle in replica.locks?.handles(where: { $0.transaction == id }) ?? [] {
      guard let lock = lockRequest(handle), generations.contains(lock.generation) else { continue }
      fail(replica, handle, Conflict(.locked, key: lock.rows[0].key))
    }
  }

  private func lockRequest(_ handle: RequestHandle) -> LockRequest? {
    guard case .shard(let request)? = router.requests[handle]?.operation, case .lock(let lock) = request.action else {
      return nil
    }
    return lock
  }

  /// Calls `action` after a pause, unless the request's present wait has ended by then.
  private func ifStillWaiting(
    _ replica: Replica, _ handle: RequestHandle, after pause: Nanoseconds, _ action: @escaping (LockTable) -> Void
  ) {
    guard let since = replica.locks?.waiters[handle]?.since else { return }
    lane.resume(at: lane.now + pause) { [self] in
      if let locks = replica.locks, locks.waiters[handle]?.since == since, isWaiting(handle) { action(locks) }
    }
  }
}
