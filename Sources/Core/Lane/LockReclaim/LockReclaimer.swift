import FSPrimitives
import FSTables

/// Reclaims the locks of this lane's transactions at the new leaders of their shards. `ReclaimGrantor` describes the protocol.
///
/// A reclaim begins when the new leader asks for it, or when a request finds that a lock is missing. The transaction continues meanwhile.
///
/// Invariants:
/// - At most one reclaim runs for each transaction and shard.
/// - A reclaim names every lock that the transaction holds in the shard when it begins. Only then is its term true of all of them.
/// - A transaction never reclaims again in a shard that has refused.
package final class LockReclaimer {
  private struct Key: Hashable {
    let transaction: TransactionID
    let shard: ShardID
  }

  /// A running reclaim. Its requests are sent one after another.
  private final class Attempt {
    let transaction: Transaction
    let history: ReclaimHistory
    let shard: ShardID
    let grantedIn: LockTerm
    let deadline: Instant
    var remaining: ArraySlice<LockClaim>
    /// The earliest term in which a part has been granted again.
    var regrantedIn: LockTerm?

    init(
      _ transaction: Transaction, _ history: ReclaimHistory, in shard: ShardID, grantedIn: LockTerm,
      until deadline: Instant
    ) {
      self.transaction = transaction
      self.history = history
      self.shard = shard
      self.grantedIn = grantedIn
      self.deadline = deadline
      remaining = transaction.buffer.claims(in: shard)[...]
    }
  }

  private enum Outcome {
    case reclaimed
    case refused(Conflict)
    /// No leader has replied, or the transaction has ended.
    case unfinished
  }

  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let peerSet: PeerSet
  private let client: ShardClient
  private let coordinator: TransactionCoordinator
  private let grantor: ReclaimGrantor

  /// The completions of each running reclaim. Never iterated.
  private var running: [Key: [() -> Void]] = [:]

  private static let attemptTime = Nanoseconds.seconds(10)

  init(
    lane: Lane, replicaSet: ReplicaSet, peerSet: PeerSet, client: ShardClient, coordinator: TransactionCoordinator,
    grantor: ReclaimGrantor
  ) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.peerSet = peerSet
    self.client = client
    self.coordinator = coordinator
    self.grantor = grantor
  }

  /// Drops the completions, which hold references to the components that are waiting.
  package func cancelAll() { running = [:] }

  // MARK: - Events

  /// Notes the reply to a lock request. Returns false if the grant is void, because the next leader has already asked for reclaims.
  /// The request must then be sent again. The locks may enter the buffer only until `Transaction.reclaimCount` changes.
  func accept(grantIn term: LockTerm?, of shard: ShardID, to id: TransactionID) -> Bool {
    guard let transaction = coordinator.transaction(id) else { return true }
    if let term, let replica = replicaSet.replica(shard), term.term < replica.reclaims.announcedTerm { return false }
    transaction.noteGrant(in: shard, term)
    return true
  }

  /// Reclaims what the leaders before `term` have granted in a shard, and then notifies the leader.
  package func reclaimAll(in replica: Replica, for leader: NodeID, term: Term) {
    replica.reclaims.announcedTerm = max(replica.reclaims.announcedTerm, term)
    let shard = replica.shard
    func isPending(_ transaction: Transaction) -> Bool {
      guard let grants = transaction.grants(in: shard), !transaction.isDeciding else { return false }
      if case .reclaimable(let known) = grants, known.term < term { return true }
      return running[Key(transaction: transaction.id, shard: shard)] != nil
    }
    let pending = coordinator.transactions(where: isPending)
    client.forEach(pending, width: pending.count) { [self] transaction, next in
      reclaim(in: shard, for: transaction) { next(nil) }
    } then: { [self] _ in
      // The leader asks again.
      guard !pending.contains(where: { $0.end == nil && isPending($0) }) else { return }
      if leader == lane.settings.me.node {
        grantor.laneFinished(leader, in: replica, term: term)
      } else {
        peerSet.send(.transactions(.locksReclaimed(shard, term)), to: leader)
      }
    }
  }

  /// Handles a leader's response that a lock is missing. `done` gets nil if the lock has been reclaimed, so that the request can be
  /// sent again, and otherwise the conflict that names the cause.
  ///
  /// - Parameter call: The request's number in `ShardClient`. It shows whether the request was sent before the last reclaim had ended.
  func recover(from loss: Conflict, of id: TransactionID, call: UInt64, then done: @escaping (Conflict?) -> Void) {
    guard let transaction = coordinator.transaction(id) else { return done(loss) }
    let shard = client.shard(of: loss.key)
    func verdict() -> Conflict? {
      guard transaction.end == nil, let history = transaction.reclaims else { return loss }
      if let rejection = history.rejections.first(where: { $0.shard == shard }) { return rejection.conflict }
      return call <= history.lastCallBeforeReclaim[shard] ?? 0 ? nil : loss
    }
    guard verdict() != nil else { return done(nil) }
    reclaim(in: shard, for: transaction) { done(verdict()) }
  }

  /// Handles a response that a request's table was dropped. If the transaction may have created that table, the sweeper can have dropped
  /// it because the transaction had lost its locks. This reclaims them, so that `rejection` names the cause, and then calls `done`.
  ///
  /// Returns false, and does not call `done`, for any other table.
  func findLoss(behind request: ShardRequest, then done: @escaping () -> Void) -> Bool {
    guard let transaction = coordinator.transaction(request.transaction), !transaction.isDeciding,
      request.table >= transaction.firstNewTable
    else { return false }
    let shards: [ShardID] = transaction.lockedShards.map { $0.shard }
    client.forEach(shards, width: 1) { [self] shard, next in
      guard rejection(for: transaction.id) == nil else { return next(nil) }
      reclaim(in: shard, for: transaction) { next(nil) }
    } then: { _ in
      done()
    }
    return true
  }

  /// Returns the first rejection of one of the transaction's reclaims.
  func rejection(for id: TransactionID) -> Conflict? {
    coordinator.transaction(id)?.reclaims?.rejections.first?.conflict
  }

  // MARK: - One reclaim

  /// Calls `done` when the running reclaim or a new one has ended, or at once if there is nothing to reclaim.
  private func reclaim(in shard: ShardID, for transaction: Transaction, then done: @escaping () -> Void) {
    let key = Key(transaction: transaction.id, shard: shard)
    guard running[key] == nil else { return running[key, default: []].append(done) }
    guard let grantedIn = transaction.takeLockTerm(in: shard) else { return done() }
    let history = transaction.reclaims ?? ReclaimHistory()
    transaction.reclaims = history
    history.startedCount += 1
    history.runningCount += 1
    running[key] = [done]
    let attempt = Attempt(transaction, history, in: shard, grantedIn: grantedIn, until: lane.now + Self.attemptTime)
    lane.budget.spend(rows: attempt.remaining.count)
    sendNextPart(of: attempt)
  }

  private func sendNextPart(of attempt: Attempt) {
    guard attempt.transaction.end == nil else { return finish(attempt, .unfinished) }
    var claims: [LockClaim] = []
    var bytes = 0
    while claims.count < TransactionLimits.keysMax, bytes < ShardClient.requestBytes,
      let claim = attempt.remaining.popFirst()
    {
      if attempt.history.undone.contains(where: { $0.contains(claim.generation) }) { continue }
      claims.append(claim)
      bytes += claim.key.count
    }
    guard let first = claims.first else { return finish(attempt, .reclaimed) }
    let request = ReclaimRequest(attempt.shard, grantedIn: attempt.grantedIn, claims: claims)
    client.send(ShardRequest(attempt.transaction.id, .reclaim(request)), until: attempt.deadline) { [self] result in
      switch result {
      case .success(.reclaimed(let term)):
        attempt.regrantedIn = attempt.regrantedIn?.earliest(term) ?? term
        sendNextPart(of: attempt)
      case .success(.conflict(let conflict)): finish(attempt, .refused(conflict))
      case .success: finish(attempt, .refused(Conflict(.lockLost, key: first.key)))
      case .failure: finish(attempt, .unfinished)
      }
    }
  }

  private func finish(_ attempt: Attempt, _ outcome: Outcome) {
    let transaction = attempt.transaction
    let history = attempt.history
    let shard = attempt.shard
    switch outcome {
    case .reclaimed:
      guard let term = attempt.regrantedIn else { break }
      transaction.noteGrant(in: shard, term)
      if term.term > attempt.grantedIn.term { history.lastCallBeforeReclaim[shard] = client.lastCall }
    case .refused(let conflict):
      transaction.noteGrant(in: shard, nil)
      history.rejections.append((shard, conflict))
    case .unfinished: transaction.noteGrant(in: shard, attempt.grantedIn)
    }
    // The messages that release locks may have arrived before the reclaim.
    if transaction.end != nil {
      coordinator.unlock(transaction, generations: nil)
    } else {
      for generations in history.undone { coordinator.unlock(transaction, generations: generations) }
    }
    history.runningCount -= 1
    if history.runningCount == 0 { history.undone = [] }
    for done in running.removeValue(forKey: Key(transaction: transaction.id, shard: shard)) ?? [] { done() }
  }
}
