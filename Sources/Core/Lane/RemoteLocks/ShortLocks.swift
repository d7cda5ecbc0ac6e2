import FSAPI
import FSEncoding
import FSPrimitives
import FSTables

/// Requests the locks of a `ShortLockGroup`, and enters them in the transaction's buffer.
///
/// The request is an ordinary one, which waits for other transactions. If it runs out of time or covers only some rows, the general
/// path requests all of them again.
///
/// It has no state of its own.
final class ShortLocks {
  enum Outcome {
    /// One state for each row of the group, and perhaps a further one.
    case granted([RowState])
    case failed(SessionFailure)
    /// The calls have to be executed in the general way, which also reports the end of the transaction and timeouts.
    case undecided
  }

  private let lane: Lane
  private let client: ShardClient
  private let coordinator: TransactionCoordinator
  private let predictor: LockPredictor

  init(lane: Lane, client: ShardClient, coordinator: TransactionCoordinator, predictor: LockPredictor) {
    self.lane = lane
    self.client = client
    self.coordinator = coordinator
    self.predictor = predictor
  }

  /// Returns nil, without an effect, if the calls need the general path.
  func group(_ calls: ArraySlice<SessionCall>, in slot: TransactionSlot) -> ShortLockGroup? {
    guard let transaction = slot.transaction,
      LockPath.shortRequest.refusal(for: LockerState(transaction, coordinator)) == nil
    else { return nil }
    return try? ShortLockGroup(calls, in: transaction, lane)
  }

  /// `done` must pass the response to `outcome`.
  func send(_ group: ShortLockGroup, until deadline: Instant, then done: @escaping ShardClient.ResponseHandler) {
    let transaction = group.transaction
    transaction.noteLocks(in: group.shard)
    var lock = group.request
    group.ahead = predictor.predict(after: group)
    lock.ahead = group.ahead?.table
    group.generation = transaction.buffer.generation
    client.send(transaction.request(.lock(lock)), until: deadline, then: done)
  }

  func outcome(of group: ShortLockGroup, _ response: Result<ShardResponse, Problem>, in slot: TransactionSlot)
    -> Outcome
  {
    let transaction = group.transaction
    if let ahead = group.ahead { predictor.watch(ahead) }
    guard case .success(.rows(let states, let shard)) = response else {
      let problem = client.problem(response, for: transaction.request(.lock(group.request)))
      if problem == .rowLocked { return transaction.end == nil ? .failed(.locked) : .undecided }
      return problem.code == .deadlineExceeded ? .undecided : fail(transaction, with: problem, in: slot)
    }
    transaction.noteLocks(in: shard)
    guard transaction.end == nil else {
      // The rollback's message may have arrived before the request.
      coordinator.unlock(transaction, generations: nil)
      return .undecided
    }
    // A session can cancel the wait and roll back to a savepoint, which may have released these locks again.
    guard transaction.buffer.generation == group.generation, states.count >= group.rows.count else { return .undecided }
    var conflict: Conflict?
    for (row, state) in zip(group.rows, states) {
      let mode = row.mode ?? .update
      switch row.key.withBytes({ transaction.buffer.lockState(of: $0) }) {
      case .unlocked(let gap): transaction.buffer.noteFirstLock(row.key, mode, state, in: shard, at: gap)
      case .locked(let held, let version) where !held.isValidatedByHolder && version != state.version:
        conflict = Conflict(.changed, key: row.key, committedAt: state.version)
      case .locked, .written: transaction.buffer.noteLocked(row.key, mode, state, in: shard)
      }
      LockedRows.keep(state, of: row.key, mode, in: transaction)
    }
    if states.count > group.rows.count {
      group.ahead?.noteGrant(states[group.rows.count], in: shard, to: transaction)
    }
    if let conflict { return fail(transaction, with: Problem(conflict, lane.catalog), in: slot) }
    coordinator.recount(transaction)
    return .granted(states)
  }

  private func fail(_ transaction: Transaction, with problem: Problem, in slot: TransactionSlot) -> Outcome {
    if SessionCalls.aborts(problem, in: slot) { coordinator.abort(transaction, because: problem) }
    coordinator.recount(transaction)
    return .failed(.problem(SessionCalls.problem(after: transaction.end) ?? problem))
  }
}
