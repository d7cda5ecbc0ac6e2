import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// Holds the transactions that began on this node, from their start to their end.
///
/// Invariants:
/// - A transaction is active until its end is known, or until the search for its status is abandoned.
/// - A transaction that is committing is ended only by its commit.
/// - `memoryBytes` is the sum of what was counted for the active transactions.
/// - `pool` has one unit for each active transaction, and `interactiveCounts` one for each that is interactive.
package final class TransactionCoordinator {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let peerSet: PeerSet
  private let client: ShardClient
  private let committer: TransactionCommitter
  private let participant: TransactionParticipant
  private let ids: TransactionIDSource

  /// Iterated only where the order does not matter, or followed by a sort.
  private var active: [TransactionKey: Transaction] = [:]
  package private(set) var pool: FairPool
  /// By user. Never iterated.
  private var interactiveCounts: [Name: Int] = [:]
  private var ended = EndedTransactions()
  private(set) var memoryBytes = 0

  private static let savepointsMax = 10_000
  private var settings: TransactionSettings { lane.settings.transactions }

  init(
    lane: Lane, replicaSet: ReplicaSet, peerSet: PeerSet, client: ShardClient, committer: TransactionCommitter,
    participant: TransactionParticipant, ids: TransactionIDSource
  ) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.peerSet = peerSet
    self.client = client
    self.committer = committer
    self.participant = participant
    self.ids = ids
    pool = FairPool(
      PoolLimit("transactions", unit: "open transactions in this lane", shared: lane.settings.transactions.activeMax))
  }

  package var count: Int { active.count }
  /// Oldest first.
  package var transactions: [Transaction] { transactions { _ in true } }
  func transactions(where matches: (Transaction) -> Bool) -> [Transaction] {
    active.values.filter(matches).sorted { $0.id.begin < $1.id.begin }
  }
  var oldestBegin: Timestamp? { active.keys.lazy.map(\.id.begin).min() }
  var oldestSnapshot: Timestamp? { active.values.lazy.compactMap(\.oldestSnapshot).min() }
  func transaction(_ id: TransactionID) -> Transaction? { active[TransactionKey(id)] }
  func end(of id: TransactionID) -> TransactionEnd? { ended[id] }

  /// See `Node.hasInteractiveTransactions`.
  package func hasInteractive(usedWithin time: Nanoseconds) -> Bool {
    active.values.contains { $0.isInteractive && ($0.isBusy || $0.isCommitting || lane.now - $0.usedAt < time) }
  }

  /// Begins a transaction with a new timestamp, which can serve as its snapshot. Fails with `overloaded` at the claimant's share.
  package func begin(
    user: String, for claimant: Claimant, _ isolation: Isolation, isReadOnly: Bool, until deadline: Instant,
    then done: @escaping (Result<Transaction, Problem>) -> Void
  ) {
    let firstNewTable = lane.catalog.nextTable
    let finish: (Result<Timestamp, Problem>) -> Void = { [self] result in
      done(
        result.flatMap { timestamp in
          guard pool.take(for: claimant) else {
            lane.statistics.overloaded += 1
            return .failure(pool.rejection(of: claimant, .overloaded, remedy: "End some, or use another node."))
          }
          return .success(
            add(timestamp, user: user, for: claimant, isolation, isReadOnly: isReadOnly, firstNewTable: firstNewTable))
        })
    }
    #if PLANTED_BUGS
      if PlantedBug.prefetchedSnapshot.isPlanted, let timestamp = ids.take() {
        return lane.resumeSoon { finish(.success(timestamp)) }
      }
    #endif
    client.takeTimestamp(until: deadline, then: finish)
  }

  /// Like `begin`, for a client of the row API. Such a transaction holds locks between requests as a session does, so it also
  /// fails at the role's CONNECTION LIMIT.
  func beginInteractive(
    user: String, _ isolation: Isolation, isReadOnly: Bool, until deadline: Instant,
    then done: @escaping (Result<Transaction, Problem>) -> Void
  ) {
    begin(user: user, for: lane.roles.claimant(user), isolation, isReadOnly: isReadOnly, until: deadline) {
      [self] result in
      guard case .success(let transaction) = result else { return done(result) }
      transaction.isInteractive = true
      interactiveCounts[Name(user), default: 0] += 1
      let standing = lane.roles.standing(of: user)
      guard !standing.isSuperuser, let limit = standing.connectionLimit, interactiveCounts[Name(user)] ?? 0 > limit
      else { return done(result) }
      rollBack(transaction)
      let text =
        "Role \(user) can have \(limit) open transactions, because of its CONNECTION LIMIT. End one, or have the limit raised."
      done(.failure(Problem(limit == 0 ? .forbidden : .overloaded, text)))
    }
  }

  /// Begins a read committed transaction at once, or returns nil if it has to wait for `begin`. Its timestamp is only an ID: see
  /// `TransactionIDSource`.
  func beginWithoutSnapshot(user: String, for claimant: Claimant) -> Transaction? {
    guard pool.take(for: claimant) else { return nil }
    guard let timestamp = ids.take() else {
      pool.release(for: claimant)
      return nil
    }
    return add(
      timestamp, user: user, for: claimant, .readCommitted, isReadOnly: false, firstNewTable: lane.catalog.nextTable)
  }

  /// The caller has taken the transaction's unit of `pool`.
  private func add(
    _ timestamp: Timestamp, user: String, for claimant: Claimant, _ isolation: Isolation, isReadOnly: Bool,
    firstNewTable: TableID
  ) -> Transaction {
    let id = TransactionID(begin: timestamp, coordinator: lane.settings.me.node, user: user)
    let transaction = Transaction(
      id: id, user: user, claimant: claimant, isolation: isolation, isReadOnly: isReadOnly,
      firstNewTable: firstNewTable, now: lane.now,
      seed: lane.settings.seed)
    transaction.linkEpoch = lane.catalog.linkEpoch
    transaction.lockSpillThreshold = settings.lockSpillCount
    active[TransactionKey(id)] = transaction
    lane.hooks.startTransactionTimer()
    return transaction
  }

  // MARK: - Memory

  /// Updates `memoryBytes` after a transaction's buffer or read set has changed.
  func recount(_ transaction: Transaction) {
    let bytes = transaction.end == nil ? transaction.byteCount : 0
    memoryBytes += bytes - transaction.countedBytes
    transaction.countedBytes = bytes
  }

  /// Whether the transactions hold far more memory than they should. Read sets cannot be moved to the shards.
  var isOverMemory: Bool { memoryBytes > 2 * settings.memoryBytes }

  /// Aborts a transaction that holds more than its share while memory is short, and returns the reason.
  func abortIfOverMemory(_ transaction: Transaction) -> Problem? {
    guard isOverMemory, transaction.countedBytes >= memoryBytes / active.count else { return nil }
    let problem = Problem.expired(
      "held \(transaction.countedBytes) bytes for locks and reads on a node that is short of memory")
    abort(transaction, because: problem)
    return problem
  }

  /// Stores the buffered writes in the shards if the transaction or the node holds too much. A failure aborts the
  /// transaction.
  func relieveMemory(_ transaction: Transaction, until deadline: Instant, then done: @escaping ShardClient.Completion) {
    recount(transaction)
    if isBufferFull(transaction) { storeBuffer(of: transaction, until: deadline, then: done) } else { done(nil) }
  }

  /// Returns whether the buffer has to be stored, now or after `more` bytes of further writes.
  func isBufferFull(_ transaction: Transaction, adding more: Int = 0) -> Bool {
    let bytes = transaction.buffer.writeBytes + more
    return bytes > settings.bufferBytes || bytes > 0 && memoryBytes > settings.memoryBytes
  }

  func storeBuffer(of transaction: Transaction, until deadline: Instant, then done: @escaping ShardClient.Completion) {
    committer.storeBufferedWrites(transaction, until: deadline) { [self] problem in
      // A rollback in the meantime did not know of the new intents.
      if transaction.end != nil { committer.discardIntents(of: transaction) }
      if let problem { abort(transaction, because: problem) }
      recount(transaction)
      done(problem)
    }
  }

  // MARK: - Savepoints

  func addSavepoint(_ name: String, to transaction: Transaction) -> Problem? {
    guard transaction.buffer.savepointCount < Self.savepointsMax else {
      return Problem(.tooLarge, "A transaction has at most \(Self.savepointsMax) savepoints. Release some first.")
    }
    transaction.buffer.addSavepoint(name)
    return nil
  }

  func release(savepoint name: String, of transaction: Transaction) -> Problem? {
    transaction.buffer.release(savepoint: name) ? nil : Self.noSavepoint(name)
  }

  func rollBack(_ transaction: Transaction, toSavepoint name: String) -> Problem? {
    guard let (generations, unlocked) = transaction.buffer.rollBack(toSavepoint: name) else {
      return Self.noSavepoint(name)
    }
    transaction.runs?.abandon(from: generations.lowerBound)
    for rows in transaction.leased?.references ?? [] { rows.rollBack(from: generations.lowerBound) }
    // A read on behalf of a command adds one more range.
    guard transaction.buffer.discarded.count < TransactionLimits.discardedMax else {
      let problem = Problem.transactionTooLarge("roll back large writes \(TransactionLimits.discardedMax) times")
      abort(transaction, because: problem)
      return problem
    }
    // The client has seen these rows, and their locks no longer protect them.
    for (key, base) in unlocked where transaction.tracksReads {
      transaction.reads.add(key, base, countMax: settings.readSetMax)
    }
    lane.budget.spend(rows: unlocked.count)
    unlock(transaction, generations: generations)
    transaction.reclaims?.noteRollback(of: generations)
    recount(transaction)
    return nil
  }

  private static func noSavepoint(_ name: String) -> Problem {
    Problem(.savepointNotFound, "The transaction has no savepoint \(name). It was never set, or was released.")
  }

  // MARK: - Ending

  /// Commits a transaction that has no statement running, or waits for the commit that is in progress. For a batch,
  /// `result` returns the idempotency record for a commit timestamp.
  package func commit(
    _ transaction: Transaction, until deadline: Instant, result: ((Timestamp) -> RecordedResult)? = nil,
    then done: @escaping (TransactionEnd) -> Void
  ) {
    guard !transaction.isCommitting else { return transaction.waitingForEnd.append(done) }
    guard transaction.runs?.isSettled ?? true else {
      let problem = Problem(.internalError, "The transaction was committed before its runs had ended.", retry: .never)
      return finish(transaction, .aborted(problem), then: done)
    }
    transaction.isCommitting = true
    committer.commit(transaction, until: deadline, result: result) { self.finish(transaction, $0, then: done) }
  }

  package func rollBack(_ transaction: Transaction) {
    if !transaction.isCommitting { finish(transaction, .rolledBack) }
  }

  func abort(_ transaction: Transaction, because problem: Problem) {
    if !transaction.isCommitting { finish(transaction, .aborted(problem)) }
  }

  /// Rolls back the transactions that have been idle or open for too long, and those of roles that are locked out. Called periodically.
  func expire() {
    func reason(_ transaction: Transaction) -> String? {
      if transaction.isReplicated { return nil }
      if transaction.isInteractive, !lane.roles.standing(of: transaction.user).canLogIn {
        return "belongs to a role that is no longer permitted to log in"
      }
      if lane.now - transaction.progressAt > settings.timeout {
        return "was open for longer than `transaction-timeout`"
      }
      let isIdle = !transaction.isBusy && lane.now - transaction.usedAt > settings.idleTimeout
      return isIdle ? "had no request for longer than `transaction-idle-timeout`" : nil
    }
    for transaction in transactions(where: { reason($0) != nil }) {
      if let why = reason(transaction) { abort(transaction, because: .expired(why)) }
    }
  }

  private func finish(_ transaction: Transaction, _ end: TransactionEnd, then done: ((TransactionEnd) -> Void)? = nil) {
    guard active.removeValue(forKey: TransactionKey(transaction.id)) != nil else { return }
    pool.release(for: transaction.claimant)
    if transaction.isInteractive {
      let user = Name(transaction.user)
      interactiveCounts[user] = interactiveCounts[user].flatMap { $0 > 1 ? $0 - 1 : nil }
    }
    transaction.end = end
    switch end {
    case .committed: lane.statistics.transactionsCommitted += 1
    case .inDoubt: break
    case .aborted, .rolledBack, .notExecuted:
      if case .aborted = end {
        lane.statistics.transactionsAborted += 1
      } else {
        lane.statistics.transactionsRolledBack += 1
      }
      committer.discardIntents(of: transaction)
    }
    lane.budget.spend(rows: transaction.buffer.count)
    unlock(transaction, generations: nil)
    recount(transaction)
    remember(end, of: transaction.id)
    if let runs = transaction.runs {
      runs.abandon(from: 0)
      lane.tasks.soon { runs.wakeWaiter() }
    }
    let waiting = transaction.waitingForEnd
    transaction.waitingForEnd = []
    done?(end)
    for other in waiting { other(end) }
  }

  private func remember(_ end: TransactionEnd, of id: TransactionID) {
    switch end {
    case .inDoubt, .notExecuted: break
    case .committed, .rolledBack, .aborted: ended.add(end, of: id)
    }
  }

  /// Tells the leaders of the locked shards to release locks. Those that the message does not reach expire.
  ///
  /// Nil for `generations` reports the transaction's end. The shards in which it has only intents get that message too.
  func unlock(_ transaction: Transaction, generations: Range<UInt32>?) {
    for locked in transaction.lockedShards { unlock(transaction.id, in: locked.shard, generations: generations) }
    guard generations == nil else { return }
    for (shard, _) in transaction.participants where !transaction.lockedShards.contains(where: { $0.shard == shard }) {
      unlock(transaction.id, in: shard, generations: nil)
    }
  }

  @inline(__always) private func unlock(_ id: TransactionID, in shard: ShardID, generations: Range<UInt32>?) {
    guard let replica = replicaSet.replica(shard), let leader = replica.leader else { return }
    if leader == lane.settings.me.node {
      participant.unlock(replica, id, generations: generations)
    } else {
      peerSet.send(.transactions(.unlock(shard, id, generations: generations)), to: leader)
    }
  }

  /// Drops the completions of running commits, which hold references to the components that are waiting.
  package func cancelAll() {
    for transaction in active.values {
      transaction.waitingForEnd = []
      transaction.runs?.waiter = nil
    }
  }

  package func checkInvariants() {
    precondition(pool.count == active.count, "each active transaction holds one unit of the pool")
    precondition(active.values.allSatisfy { $0.end == nil }, "an active transaction has not ended")
    precondition(memoryBytes == active.values.reduce(0) { $0 + $1.countedBytes }, "the memory of transactions adds up")
  }
}
