import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// Runs the protocols that `CommitProtocol` chooses, and stores and discards intents.
///
/// It has no state of its own.
///
/// Invariant: once a commit, a decision or all parts of a parallel commit may have reached their logs, the end is reported only as the
/// shards have confirmed it.
final class TransactionCommitter {
  typealias Ending = (TransactionEnd) -> Void
  /// Returns the idempotency record for a commit timestamp.
  typealias Recording = (Timestamp) -> RecordedResult

  private let lane: Lane
  private let client: ShardClient

  /// The timeout of a decision or a cleanup, which does not depend on how long the client waits.
  private static let requestTimeout = Nanoseconds.seconds(5)
  /// How long an outcome in doubt is pursued. A client can still ask for it afterwards.
  private static let doubtTimeout = Nanoseconds.seconds(60)

  private static let retryPause = Nanoseconds.milliseconds(20)

  /// How long a decision, or the repetition of a commit, waits for the anchor's next leader.
  private var failoverTime: Nanoseconds { Self.requestTimeout + lane.settings.raft.electionTimeoutMax }
  /// The writes that are taken from the buffer at once, and the locks that are validated at once. They bound the work of a turn.
  private var stepRows: Int { lane.budget.bufferRows }

  init(lane: Lane, client: ShardClient) {
    self.lane = lane
    self.client = client
  }

  func commit(
    _ transaction: Transaction, until deadline: Instant, result: Recording?, then done: @escaping Ending
  ) {
    // A standby applies schema changes without raising any epoch.
    if transaction.linkEpoch != lane.catalog.linkEpoch,
      transaction.buffer.containsKey(where: { SchemaEpoch.isSchemaKey($0) })
    {
      return done(.aborted(.expired("began before a change of the link to another datacenter")))
    }
    let shape = CommitShape(of: transaction, recordsResult: result != nil, lane)
    attempt(CommitProtocol(for: shape), transaction, until: deadline, result: result, then: done)
  }

  private func attempt(
    _ chosen: CommitProtocol, _ transaction: Transaction, until deadline: Instant, result: Recording?,
    then done: @escaping Ending
  ) {
    do throws(CommitRefusal) {
      switch chosen {
      case .onePhase: try commitInOnePhase(transaction, until: deadline, result: result, then: done)
      case .onePhaseWithDeadline: try commitWithDeadline(transaction, until: deadline, result: result, then: done)
      case .parallel, .lastAgent: try commitInParts(transaction, by: chosen, until: deadline, then: done)
      case .twoPhase: commitInTwoPhases(transaction, until: deadline, result: result, then: done)
      case .lockReferencesAndChooseAgain:
        lane.hooks.cachedReferences.lockAll(of: transaction, bySchemaKeys: false, until: deadline) { [self] problem in
          if let problem { return done(.aborted(problem)) }
          transaction.leased = nil
          commit(transaction, until: deadline, result: result, then: done)
        }
      case .lockReferencesAndTwoPhase(let bySchemaKeys):
        lane.hooks.cachedReferences.lockAll(of: transaction, bySchemaKeys: bySchemaKeys, until: deadline) {
          [self] problem in
          if let problem { return done(.aborted(problem)) }
          commitInTwoPhases(transaction, until: deadline, result: result, then: done)
        }
      }
    } catch {
      fallBack(from: chosen, after: error, transaction, until: deadline, result: result, then: done)
    }
  }

  @inline(never) private func fallBack(
    from refused: CommitProtocol, after refusal: CommitRefusal, _ transaction: Transaction, until deadline: Instant,
    result: Recording?, then done: @escaping Ending
  ) {
    let shape = CommitShape(of: transaction, recordsResult: result != nil, lane)
    attempt(refused.next(after: refusal, for: shape), transaction, until: deadline, result: result, then: done)
  }

  private struct Plan {
    let transaction: Transaction
    let anchor: [UInt8]
    let writes: [SizedWrite]
    let checks: LockChecks
    let result: Recording?

    var ranges: [KeyRange] { transaction.reads.ranges }
  }

  /// A search for the transaction's status may have run before the anchor's table existed. It leaves a record in the
  /// system shard for this case.
  private func isNew(anchor: [UInt8], of transaction: Transaction) -> Bool {
    StateKey.table(of: anchor) >= transaction.firstNewTable
  }

  // MARK: - One shard

  private func commitInOnePhase(
    _ transaction: Transaction, until deadline: Instant, result: Recording?, then done: @escaping Ending
  ) throws(CommitRefusal) {
    let request = try onePhaseCommit(of: transaction)
    let anchor = request.key
    client.send(request, until: deadline) { [self] response in
      if case .success(.status(.committed, _)) = response { transaction.noteLocksReleasedByCommit() }
      guard case .success(.commitDeclined(let reason)) = response else {
        return conclude(transaction, at: anchor, response, until: deadline, then: done)
      }
      fallBack(
        from: .onePhase, after: .declinedByShard(reason), transaction, until: deadline, result: result, then: done)
    }
  }

  @inline(never) private func commitWithDeadline(
    _ transaction: Transaction, until deadline: Instant, result: Recording?, then done: @escaping Ending
  ) throws(CommitRefusal) {
    guard let leased = transaction.leased else { preconditionFailure("a commit with a deadline relies on a lease") }
    let plain = try onePhaseCommit(of: transaction)
    let issued = max(transaction.id.begin, client.latestTimestamp(inShardOf: plain.key))
    let request = try leased.addingDeadline(to: plain, after: issued, client)
    client.send(request, until: deadline) { [self] response in
      if case .success(.status(.committed, _)) = response { transaction.noteLocksReleasedByCommit() }
      guard case .success(.commitDeclined(let reason)) = response else {
        return conclude(transaction, at: request.key, response, decision: request, until: deadline, then: done)
      }
      lane.statistics.lateCommits += 1
      fallBack(
        from: .onePhaseWithDeadline, after: .declinedByShard(reason), transaction, until: deadline, result: result,
        then: done)
    }
  }

  /// Builds the command of an unanswered commit in one phase again. Returns nil if that protocol is no longer possible.
  private func repeatedOnePhaseCommit(of transaction: Transaction) -> ShardRequest? {
    guard CommitShape(of: transaction, recordsResult: false, lane).refusalOfOnePhase == nil else { return nil }
    return try? onePhaseCommit(of: transaction)
  }

  /// Returns the command that commits the transaction alone. `CommitShape.refusalOfOnePhase` must be nil.
  private func onePhaseCommit(of transaction: Transaction) throws(CommitRefusal) -> ShardRequest {
    let count = transaction.buffer.count
    var writes: [RowWrite] = []
    var checks: [RowCheck] = []
    var weight = 0
    writes.reserveCapacity(count)
    checks.reserveCapacity(count)
    transaction.buffer.forEach { sized in
      weight += sized.weight
      writes.append(sized.write)
    } locked: { sized in
      weight += sized.weight
      checks.append(sized.check)
    }
    let reads = transaction.reads.checks { transaction.buffer.validatesVersion(of: $0) }
    if !reads.isEmpty {
      weight += reads.reduce(0) { $0 + $1.weight }
      checks += reads.map(\.check)
      checks.sort { [UInt8].precedes($0.key, $1.key) }
    }
    let total = count + reads.count
    guard total <= lane.settings.transactions.commandRows else { throw .tooManyRows }
    guard total == 1 || weight <= ShardClient.requestBytes else { throw .tooManyBytes }
    guard !isNew(anchor: writes[0].key, of: transaction) else { throw .anchorIsNew }
    // The rows were in one shard when they were locked. If they no longer are, that shard declines with `keysMoved`.
    if transaction.lockedShards.count != 1 || !reads.isEmpty {
      let shard = client.shard(of: writes[0].key)
      // Each shard of a table can check its schema epoch.
      let schemaKey = SchemaEpoch.schemaKey(of: StateKey.table(of: writes[0].key))
      guard writes.allSatisfy({ client.shard(of: $0.key) == shard }),
        checks.allSatisfy({ $0.key == schemaKey || client.shard(of: $0.key) == shard })
      else { throw .severalShards }
    }
    return transaction.request(.commit(writes, checks))
  }

  // MARK: - Several shards

  /// Runs `parallel` or `lastAgent`. Neither records a result.
  @inline(never) private func commitInParts(
    _ transaction: Transaction, by chosen: CommitProtocol, until deadline: Instant, then done: @escaping Ending
  ) throws(CommitRefusal) {
    let plan = try ParallelCommitPlan(transaction, usesLastAgent: chosen == .lastAgent, lane: lane, client: client)
    ParallelCommit(plan, of: transaction, lane: lane, client: client).run(until: deadline) { [self] outcome in
      switch outcome {
      case .prepared(let timestamp):
        if var request = plan.lastAgentCommit {
          request.preparedParts?.timestamp = timestamp
          return commit(transaction, byLastAgent: request, until: deadline, then: done)
        }
        lane.statistics.twoPhaseCommits += 1
        lane.statistics.parallelCommits += 1
        done(.committed(timestamp))
      case .declined(let reason):
        fallBack(from: chosen, after: .declinedByShard(reason), transaction, until: deadline, result: nil, then: done)
      case .rejected(let problem): done(.aborted(problem))
      case .unknown(let problem):
        // Prepared parts alone commit nothing if there is a last agent.
        guard plan.lastAgentCommit == nil else { return done(.aborted(problem)) }
        let abort = ShardRequest(transaction.id, .forceAbort(plan.parts[0].anchor))
        settleDoubt(by: abort, problem, until: lane.now + Self.doubtTimeout, then: done)
      }
    }
  }

  /// Sends the command that decides for the shards that have prepared their parts. It is treated like a commit in one phase.
  private func commit(
    _ transaction: Transaction, byLastAgent request: ShardRequest, until deadline: Instant, then done: @escaping Ending
  ) {
    client.send(request, until: deadline) { [self] response in
      if case .success(.commitDeclined(let reason)) = response {
        return fallBack(
          from: .lastAgent, after: .declinedByShard(reason), transaction, until: deadline, result: nil, then: done)
      }
      conclude(transaction, at: request.key, response, decision: request, until: deadline) { [self] end in
        if case .committed = end {
          lane.statistics.twoPhaseCommits += 1
          lane.statistics.lastAgentCommits += 1
        }
        done(end)
      }
    }
  }

  private func commitInTwoPhases(
    _ transaction: Transaction, until deadline: Instant, result: Recording?, then done: @escaping Ending
  ) {
    let writes = transaction.buffer.writes
    var checks = transaction.buffer.lockChecks(from: [], countMax: stepRows)
    guard let anchor = transaction.anchor ?? writes.first?.write.key else {
      // Without writes, the transaction is serialized at its snapshot. Only its locks must still be held.
      return validate(checks, ranges: [], of: transaction, through: nil, until: deadline) { problem in
        done(problem.map { .aborted($0) } ?? .committed(transaction.id.begin))
      }
    }
    let reads = transaction.reads.checks { transaction.buffer.validatesVersion(of: $0) }
    if !reads.isEmpty {
      checks.rows += reads
      checks.rows.sort { [UInt8].precedes($0.check.key, $1.check.key) }
    }
    let plan = Plan(transaction: transaction, anchor: anchor, writes: writes, checks: checks, result: result)
    prepare(plan, until: deadline, then: done)
  }

  private func prepare(_ plan: Plan, until deadline: Instant, then done: @escaping Ending) {
    let transaction = plan.transaction
    // Shards that already have intents must be prepared too, and the anchor must take part even without a write.
    var others = transaction.participants.map(\.key)
    // The run that chose the anchor may have been rolled back before it stored anything.
    let mayLackAnchor = transaction.runs == nil ? others.isEmpty : !others.contains(StateKey.routingPrefix(plan.anchor))
    if mayLackAnchor, !plan.writes.contains(where: { $0.write.key == plan.anchor }) { others.append(plan.anchor) }
    transaction.anchor = plan.anchor
    var timestamp = Timestamp.zero
    store(plan.writes, alsoIn: others, of: transaction, prepares: true, until: deadline) { prepared in
      timestamp = max(timestamp, prepared)
      #if PLANTED_BUGS
        if PlantedBug.commitTimestampTooLow.isPlanted { timestamp = prepared }
      #endif
    } then: { [self] problem in
      if let problem { return done(.aborted(problem)) }
      validate(plan, through: timestamp, until: deadline) { [self] problem in
        if let problem { return done(.aborted(problem)) }
        // The next holder of the session's advisory locks finds the prepared intents, and waits for their outcome.
        if transaction.leased?.advisory?.isValid() == false { return done(.aborted(AdvisoryAcquisition.leaseLost)) }
        lane.statistics.twoPhaseCommits += 1
        let request = transaction.request(
          .decide(
            CommitDecision(
              anchor: plan.anchor, timestamp: timestamp, participants: transaction.participants.map(\.key),
              result: plan.result?(timestamp))))
        transaction.isDeciding = true
        client.send(request, until: lane.now + failoverTime) {
          self.conclude(transaction, at: plan.anchor, $0, decision: request, until: .never, then: done)
        }
      }
    }
  }

  /// Stores the buffered writes as intents that do not block readers yet.
  func storeBufferedWrites(
    _ transaction: Transaction, until deadline: Instant, then done: @escaping ShardClient.Completion
  ) {
    let rounds = transaction.buffer.takeWrites(countMax: stepRows)
    let hasMore = transaction.buffer.writeBytes > 0
    transaction.anchor = transaction.anchor ?? rounds.first?.first?.write.key
    for write in rounds.first ?? [] { transaction.expectIntents(in: StateKey.table(of: write.write.key)) }
    client.forEach(rounds, width: 1) { writes, next in
      self.store(writes, alsoIn: [], of: transaction, prepares: false, until: deadline, noting: { _ in }, then: next)
    } then: { [self] problem in
      transaction.buffer.noteWritesStored()
      guard problem == nil, hasMore, transaction.end == nil else { return done(problem) }
      storeBufferedWrites(transaction, until: deadline, then: done)
    }
  }

  /// Sends writes to their shards, and a request without writes to the shard of each key in `others`. `noting` gets each
  /// command's timestamp.
  private func store(
    _ writes: [SizedWrite], alsoIn others: [[UInt8]], of transaction: Transaction, prepares: Bool,
    until deadline: Instant,
    noting: @escaping (Timestamp) -> Void, then done: @escaping ShardClient.Completion
  ) {
    guard let anchor = transaction.anchor else { preconditionFailure("the anchor is chosen before the first intent") }
    lane.budget.spend(rows: writes.count)
    let slices = client.partition(
      writes, countMax: lane.settings.transactions.commandRows, key: \.write.key, bytes: \.weight)
    let parts = slices.map { (key: $0[0].write.key, rows: $0.map(\.write)) } + others.map { (key: $0, rows: []) }
    client.forEach(parts) { [self] part, next in
      client.sendAll(part.rows, until: deadline) { rows in
        var write = WriteRequest(key: rows.first?.key ?? part.key, rows: rows, anchor: anchor, prepares: prepares)
        write.isReplicated = transaction.isReplicated
        return transaction.request(.write(write))
      } take: { response, rows in
        guard case .written(let count, let shard, let timestamp) = response else { return nil }
        transaction.noteIntents(in: shard, key: rows.first?.key ?? part.key)
        noting(timestamp)
        return count
      } then: { problem in
        let isTooWide = transaction.participants.count > TransactionLimits.participantsMax
        next(isTooWide ? .transactionTooLarge("write to \(TransactionLimits.participantsMax) shards") : problem)
      }
    } then: {
      done($0)
    }
  }

  /// Asks the shards to discard the intents of a transaction that cannot commit any more. A shard that the request does
  /// not reach finds out from the anchor.
  func discardIntents(of transaction: Transaction) {
    client.forEach(transaction.participants) { [self] participant, next in
      let request = ShardRequest(transaction.id, .resolve(participant.key, committedAt: nil))
      client.send(request, until: lane.now + Self.requestTimeout) { _ in next(nil) }
    } then: { _ in
    }
  }

  // MARK: - Validation

  private func validate(
    _ plan: Plan, through timestamp: Timestamp, until deadline: Instant, then done: @escaping ShardClient.Completion
  ) {
    validate(plan.checks, ranges: plan.ranges, of: plan.transaction, through: timestamp, until: deadline) {
      [self] problem in
      guard problem == nil, isNew(anchor: plan.anchor, of: plan.transaction) else { return done(problem) }
      let request = plan.transaction.request(.checkActive(StateKey.systemShardKey))
      client.send(request, until: deadline) {
        done($0 == .success(.done) ? nil : self.client.problem($0, for: request))
      }
    }
  }

  /// Confirms that what the transaction has read is still current at its commit timestamp. Each shard first closes that
  /// timestamp, so no later write can precede the transaction, and reads need no locks.
  private func validate(
    _ checks: LockChecks, ranges: [KeyRange], of transaction: Transaction, through timestamp: Timestamp?,
    until deadline: Instant, then done: @escaping ShardClient.Completion
  ) {
    let since = transaction.tracksReads ? transaction.firstSnapshot : nil
    let slices = client.partition(
      checks.rows.map { $0.check }, countMax: TransactionLimits.keysMax, key: { $0.key }, bytes: { $0.key.count })
    client.forEach(slices) { [self] slice, next in
      client.sendAll(slice, until: deadline) {
        transaction.request(.check($0, since: since, through: timestamp))
      } take: { response, _ in
        if case .checked(let count) = response { count } else { nil }
      } then: {
        next($0)
      }
    } then: { [self] problem in
      if problem == nil, let rest = checks.rest {
        let more = transaction.buffer.lockChecks(from: rest, countMax: stepRows)
        return validate(more, ranges: ranges, of: transaction, through: timestamp, until: deadline, then: done)
      }
      guard problem == nil, let timestamp else { return done(problem) }
      client.forEach(ranges) {
        self.validate($0, of: transaction, through: timestamp, until: deadline, then: $1)
      } then: {
        done($0)
      }
    }
  }

  private func validate(
    _ range: KeyRange, of transaction: Transaction, through timestamp: Timestamp, until deadline: Instant,
    then done: @escaping ShardClient.Completion
  ) {
    let request = transaction.request(.checkRange(range, since: transaction.firstSnapshot, through: timestamp))
    client.send(request, until: deadline) { [self] result in
      guard case .success(.page(_, let covered)) = result else { return done(client.problem(result, for: request)) }
      guard let rest = range.rest(after: covered) else { return done(nil) }
      validate(rest, of: transaction, through: timestamp, until: deadline, then: done)
    }
  }

  // MARK: - The outcome

  /// Interprets the response to a commit in one phase, or to `decision`, which may be a commit with a deadline. An
  /// unanswered one is repeated at most until `deadline`.
  private func conclude(
    _ transaction: Transaction, at anchor: [UInt8], _ result: Result<ShardResponse, Problem>,
    decision: ShardRequest? = nil, until deadline: Instant, then done: @escaping Ending
  ) {
    if case .success(.status(.committed(let timestamp, _), _)) = result { return done(.committed(timestamp)) }
    let abort = ShardRequest(transaction.id, .abort(anchor))
    switch result {
    case .success(.status): done(.aborted(Problem(Conflict(.aborted, key: anchor), lane.catalog)))
    case .success(.notExecuted(let reply)): done(.notExecuted(reply))
    case .failure(let problem) where problem.retry == .unknown:
      let limit = lane.now + Self.doubtTimeout
      guard lane.settings.transactions.reclaimsLocks(at: lane.catalog.clusterVersion),
        let request = decision ?? repeatedOnePhaseCommit(of: transaction)
      else { return settleDoubt(by: abort, problem, until: limit, then: done) }
      let end = min(deadline, lane.now + failoverTime)
      let settle: (Problem?) -> Void = { self.settleDoubt(by: abort, $0 ?? problem, until: limit, then: done) }
      sendAgain(request, until: end, then: done) { [self] conflict in
        guard conflict == nil, case .commit = request.action, let leased = transaction.leased else {
          return settle(conflict)
        }
        sendWithNewDeadline(transaction, under: leased, until: end, then: done, orElse: settle)
      }
    default: done(.aborted(client.problem(result, for: abort)))
    }
  }

  /// Repeats an unanswered commit or decision under the same ID. The anchor's record makes a second copy harmless.
  ///
  /// A new leader lacks the commit's locks, so `ShardClient` first reclaims them. That reads the record without aborting the
  /// transaction, and fails if the first copy has committed. No rejection is therefore final, and each one goes to `settle`.
  private func sendAgain(
    _ request: ShardRequest, until deadline: Instant, then done: @escaping Ending,
    orElse settle: @escaping (_ conflict: Problem?) -> Void
  ) {
    lane.resume(at: lane.now + Self.retryPause) { [self] in
      client.send(request, until: deadline) { [self] result in
        switch result {
        case .success(.status(.committed(let timestamp, _), _)): done(.committed(timestamp))
        case .success(.notExecuted(let reply)): done(.notExecuted(reply))
        case .success(.conflict(let conflict)): settle(Problem(conflict, lane.catalog))
        case .failure(let problem) where problem.retry == .unknown && lane.now < deadline:
          sendAgain(request, until: deadline, then: done, orElse: settle)
        default: settle(nil)
        }
      }
    }
  }

  /// Like `sendAgain`, for a commit under leases. A new leader of the system shard issues timestamps beyond any earlier `CommitDeadline`.
  private func sendWithNewDeadline(
    _ transaction: Transaction, under leased: LeasedState, until deadline: Instant, then done: @escaping Ending,
    orElse settle: @escaping (_ conflict: Problem?) -> Void
  ) {
    guard lane.now < deadline else { return settle(nil) }
    client.takeTimestamp(until: deadline) { [self] result in
      guard case .success(let issued) = result, let plain = repeatedOnePhaseCommit(of: transaction),
        let request = try? leased.addingDeadline(to: plain, after: issued, client)
      else { return settle(nil) }
      sendAgain(request, until: deadline, then: done, orElse: settle)
    }
  }

  /// Aborts the transaction at its anchor unless it has committed. Either way, the outcome is then final.
  private func settleDoubt(
    by abort: ShardRequest, _ cause: Problem, until deadline: Instant, then done: @escaping Ending
  ) {
    client.send(abort, until: lane.now + Self.requestTimeout) {
      [self] result in
      switch result {
      case .success(.status(.committed(let timestamp, _), _)): done(.committed(timestamp))
      case .success(.status(.aborted, _)): done(.aborted(cause))
      // The anchor still has its part of a parallel commit that another shard has declined.
      case .success(.undecided(let commit)):
        settleDoubt(by: ShardRequest(abort.transaction, .forceAbort(commit.anchor)), cause, until: deadline, then: done)
      // A removed node cannot reach the anchor again.
      case .failure(let problem) where lane.now < deadline && problem != .removed:
        lane.resume(at: lane.now + .milliseconds(50)) {
          self.settleDoubt(by: abort, cause, until: deadline, then: done)
        }
      default: done(.inDoubt)
      }
    }
  }
}
