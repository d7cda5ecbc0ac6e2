import FSAPI
import FSPrimitives
import FSTables

/// Sends the runs of transactions to their shards, while their sessions continue (Docs/Decisions/0102).
///
///     send a part ─► all entries stored or rejected ─► the next part
///        ▲     ├───► some are left ──────────────────────────────────┐
///        │     ├───► blocked ─► lock that row, like any other writer ┤
///        │     ├───► no response ─► raise the attempt ───────────────┤
///        │     └───► any other failure ─► abort the transaction      │
///        └───────────────────────────────────────────────────────────┘
///
/// It has no state of its own. A transaction keeps nothing for the runs that are finished.
package final class RunSender {
  private let lane: Lane
  private let client: ShardClient
  private let coordinator: TransactionCoordinator
  private let committer: TransactionCommitter

  private static let requestTime = Nanoseconds.seconds(10)
  /// How long a part is repeated without progress. It covers a failover, and `RunDrain`.
  private static let retryTime = Nanoseconds.seconds(60)
  private static let retryPause = Nanoseconds.milliseconds(20)
  /// A lock wait is renewed after this time.
  private static let lockTime = Nanoseconds.seconds(30)
  /// How often a waiting call checks its statement's timeout. A timer for the timeout itself would outlive most calls by far.
  private static let timerInterval = Nanoseconds.milliseconds(100)

  init(lane: Lane, client: ShardClient, coordinator: TransactionCoordinator, committer: TransactionCommitter) {
    self.lane = lane
    self.client = client
    self.coordinator = coordinator
    self.committer = committer
  }

  // MARK: - The session's calls

  /// Queues runs. `lockTimeout` limits each of their waits for another transaction, and `deadline` the storing of the buffer.
  func stage(
    _ runs: [SortedRun], firstNumber: Int, in transaction: Transaction, lockTimeout: Nanoseconds?,
    until deadline: Instant,
    then done: @escaping ShardClient.Completion
  ) {
    // A shard has to see the transaction's earlier writes to tell whether a row exists.
    guard !runs.contains(where: { !$0.isEmpty && transaction.buffer.hasWrites(in: $0.range) }) else {
      return coordinator.storeBuffer(of: transaction, until: deadline) { [self] problem in
        guard problem == nil, transaction.end == nil else { return done(problem) }
        stage(runs, firstNumber: firstNumber, in: transaction, lockTimeout: lockTimeout, until: deadline, then: done)
      }
    }
    for (offset, run) in runs.enumerated() where !run.isEmpty {
      let queue = transaction.runs ?? RunQueue(intentsMax: lane.settings.transactions.runIntentsMax)
      transaction.runs = queue
      transaction.anchor = transaction.anchor ?? run.firstKey
      transaction.expectIntents(in: run.table)
      let generation = transaction.buffer.takeGeneration()
      queue.append(RunQueue.Run(run, number: firstNumber + offset, generation: generation, lockTimeout: lockTimeout))
    }
    sendParts(of: transaction)
    done(nil)
  }

  /// Waits until all runs are finished, or else until the rest fits into the window. It also succeeds if the transaction ends.
  func wait(
    forAll: Bool, in transaction: Transaction, _ limits: SessionCalls.Limits,
    then done: @escaping (SessionFailure?) -> Void
  ) {
    guard limits.isWanted() else { return done(.cancelled) }
    guard let queue = transaction.runs, !queue.isEmpty else { return done(nil) }
    if let failure = queue.failedWait { return done(failure) }
    let settings = lane.settings.transactions
    let hasSpace = queue.byteCount <= 2 * settings.bufferBytes && coordinator.memoryBytes <= settings.memoryBytes
    guard forAll || !hasSpace else { return done(nil) }
    guard lane.now < limits.statement else { return done(.problem(.deadlinePassed(executed: false))) }
    queue.waiter = { [self] in wait(forAll: forAll, in: transaction, limits, then: done) }
    // A rollback to a savepoint may have freed the capacity for earlier runs.
    sendParts(of: transaction)
    guard limits.statement != .never, !queue.hasTimer else { return }
    queue.hasTimer = true
    lane.resume(at: min(limits.statement, lane.now + Self.timerInterval)) {
      queue.hasTimer = false
      queue.wakeWaiter()
    }
  }

  // MARK: - Parts

  private func sendParts(of transaction: Transaction) {
    let countMax = lane.budget.requestRows(of: lane.settings.transactions.commandRows)
    while let part = transaction.runs?.nextPart(countMax: countMax, shardEnd: shardEnd) {
      send(part, in: transaction, until: lane.now + Self.retryTime)
    }
  }

  /// The catalog may be out of date. A shard then stores only its own entries.
  private func shardEnd(in range: KeyRange) -> [UInt8] { lane.catalog.divide(range, countMax: 2)[0].upper }

  private func send(_ part: RunQueue.Part, in transaction: Transaction, until limit: Instant) {
    guard !part.run.isAbandoned, let queue = transaction.runs, let anchor = transaction.anchor else { return }
    var run = RunRequest(
      part.entries, generation: part.run.generation, attempt: queue.attempt, anchor: StateKey.routingPrefix(anchor))
    run.isFill = part.run.mayBeFill && lane.catalog.clusterVersion >= .fourth
    let request = transaction.request(.stage(run))
    client.send(request, until: lane.now + Self.requestTime) { [self] result in
      if case .success(.staged(let response)) = result, response.count > 0 {
        noteIntents(in: response.shard, key: request.key, of: transaction)
      }
      guard !part.run.isAbandoned else { return }
      switch result {
      case .success(.staged(let response)): handle(response, to: part, in: transaction, queue)
      case .failure(let problem) where Self.isTransient(problem) && lane.now < limit:
        if problem.retry == .unknown { queue.attempt += 1 }
        lane.resume(at: lane.now + Self.retryPause) { self.send(part, in: transaction, until: limit) }
      default: coordinator.abort(transaction, because: client.problem(result, for: request))
      }
    }
  }

  private static func isTransient(_ problem: Problem) -> Bool {
    [.outcomeUnknown, .deadlineExceeded, .noQuorum, .overloaded].contains(problem.code)
  }

  /// Only a run that was rolled back can be in flight during the commit. Its shard then learns the outcome from the anchor.
  private func noteIntents(in shard: ShardID, key: [UInt8], of transaction: Transaction) {
    guard !transaction.isCommitting else { return }
    transaction.noteIntents(in: shard, key: key)
    transaction.progressAt = lane.now
    if transaction.end != nil {
      committer.discardIntents(of: transaction)
    } else if transaction.participants.count > TransactionLimits.participantsMax {
      coordinator.abort(
        transaction, because: .transactionTooLarge("write to \(TransactionLimits.participantsMax) shards"))
    }
  }

  private func handle(_ response: RunResponse, to part: RunQueue.Part, in transaction: Transaction, _ queue: RunQueue) {
    guard let rest = queue.record(response, to: part) else {
      coordinator.recount(transaction)
      sendParts(of: transaction)
      return queue.wakeWaiter()
    }
    if response.isBlocked {
      lockFirstRow(of: rest, in: transaction, until: rest.run.lockTimeout.map { lane.now + $0 } ?? .never)
    } else {
      send(rest, in: transaction, until: lane.now + Self.retryTime)
    }
  }

  /// Waits for another transaction by locking the row, which gives the wait a place in the queue and in the detection of
  /// deadlocks. The lock is not needed afterwards, and ends with the transaction or with a rollback of the run.
  private func lockFirstRow(of part: RunQueue.Part, in transaction: Transaction, until limit: Instant) {
    let key = part.entries.firstKey
    let row = LockRequest.Row(key: key, isHeld: transaction.buffer[key] != nil)
    let lock = LockRequest(rows: [row], mode: .update, generation: part.run.generation, since: nil, returnsRows: false)
    let request = transaction.request(.lock(lock))
    transaction.noteLocks(in: client.shard(of: key))
    client.send(request, until: min(limit, lane.now + Self.lockTime)) { [self] result in
      if case .success(.rows(_, let shard)) = result {
        transaction.noteLocks(in: shard)
        // The rollback's message may have arrived before the request.
        if transaction.end != nil { coordinator.unlock(transaction, generations: nil) }
        return send(part, in: transaction, until: lane.now + Self.retryTime)
      }
      guard !part.run.isAbandoned else { return }
      let problem = client.problem(result, for: request)
      switch problem.code {
      case .deadlineExceeded where lane.now < limit: return lockFirstRow(of: part, in: transaction, until: limit)
      case .deadlineExceeded: part.run.failedWait = .locked
      case .deadlock: part.run.failedWait = .problem(problem)
      default: return coordinator.abort(transaction, because: problem)
      }
      transaction.runs?.wakeWaiter()
    }
  }
}
