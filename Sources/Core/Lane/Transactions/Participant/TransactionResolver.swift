import FSAPI
import FSPrimitives
import FSSchema
import FSStore
import FSTables

/// Completes the transactions that have intents in the shards that this node leads.
///
///     decided, with intents        resolve them, with a few commands in flight (`ResolutionWindow`)
///     committed, at the anchor     tell the other participants, then forget them
///     undecided and abandoned      abort at the anchor (`CommitRecovery`), and discard the intents unless it has committed
///     committed, with a table lock drop the table in the catalog, then release the lock
///
/// Invariants:
/// - Everything that it needs is in the shard's tree, so a new leader continues where its predecessor stopped.
/// - Each `Step` runs at most once at a time.
package final class TransactionResolver {
  private struct Step: Hashable {
    enum Kind: Hashable {
      /// One of the commands in flight. Each resolves the intents that are first when it is applied.
      case resolve(slot: Int)
      case notify, abort, drop
    }

    let kind: Kind
    let shard: ShardID
    let transaction: TransactionID
  }

  private struct Resolution: Hashable {
    let shard: ShardID
    let transaction: TransactionID
  }

  private let lane: Lane
  private let pageLoader: PageLoader
  private let client: ShardClient
  private let participant: TransactionParticipant

  /// The leading replicas that have, or recently had, participants.
  private var watched: [Replica] = []
  /// Neither is iterated.
  private var running: Set<Step> = []
  private var silentChecks: [TransactionID: Int] = [:]
  /// Only the transactions that need more commands than a full window have one. It is filtered, but never iterated.
  private var windows: [Resolution: ResolutionWindow] = [:]
  private var forgettable = ForgetBatches()

  private static let requestTimeout = Nanoseconds.seconds(2)

  init(lane: Lane, pageLoader: PageLoader, client: ShardClient, participant: TransactionParticipant) {
    self.lane = lane
    self.pageLoader = pageLoader
    self.client = client
    self.participant = participant
  }

  var isIdle: Bool { watched.isEmpty }

  /// Examines the shard's participants periodically, until it has none or no longer leads.
  package func watch(_ replica: Replica) {
    guard !watched.contains(where: { $0 === replica }) else { return }
    watched.append(replica)
    lane.hooks.startTransactionTimer()
  }

  /// Continues a transaction after one of its commands was applied.
  package func commandApplied(_ replica: Replica, _ id: TransactionID, _ response: ShardResponse) {
    let hasParticipants = replica.machine.totals.transactions.participants > 0
    if hasParticipants { watch(replica) }
    switch response {
    case .written, .staged, .blocked, .wrongShard, .commitDeclined, .schemaEpochRaised, .fenceChanged, .declined,
      .undecided:
      break
    // If this response is lost, the transaction repeats its command, and may reclaim its locks for that. Its coordinator releases them.
    case .conflict, .tableDropped, .fenced: break
    // A shard without participants has nothing to examine. Waiters for intents must not run while a command is being applied.
    case _ where !hasParticipants && replica.locks?.handles(behind: id.begin).isEmpty != false:
      participant.finished(id, in: replica)
    default: examineSoon(replica, id)
    }
  }

  private func examineSoon(_ replica: Replica, _ id: TransactionID) { lane.tasks.soon { self.examine(replica, id) } }

  private func examine(_ replica: Replica, _ id: TransactionID) {
    guard isServing(replica) else { return }
    do throws(PageMissing) {
      let found = try replica.machine.participant(id, lane.store)
      if found.map({ $0.isDecided && $0.intents == 0 }) ?? true { participant.finished(id, in: replica) }
      if let found, found.isDecided { complete(found, in: replica) }
      try dropSealedTables(of: replica)
    } catch {
      pageLoader.load(error, for: .shard(replica.shard))
      lane.tasks.at(lane.now + .milliseconds(1)) { self.examine(replica, id) }
    }
  }

  private func isServing(_ replica: Replica) -> Bool { replica.isLeader && !replica.isGone && !replica.lacksState }

  /// Examines all participants. Called once per `TransactionMonitor.interval`.
  func sweep(silentChecksMax: Int, isActive: (TransactionID) -> Bool) {
    var silent: [TransactionID: Int] = [:]
    for replica in watched where isServing(replica) {
      let all: [Participant]
      do throws(PageMissing) {
        all = try replica.machine.participants(lane.store)
        try dropSealedTables(of: replica)
      } catch {
        pageLoader.load(error, for: .shard(replica.shard))
        // An incomplete sweep must not restart the count of any transaction.
        silent.merge(silentChecks) { new, _ in new }
        continue
      }
      participant.wakeWaiters(in: replica, unlessBehind: all.filter { $0.intents > 0 }.map(\.id))
      for found in all {
        #if PLANTED_BUGS
          if PlantedBug.liveTransactionAborted.isPlanted, !found.isDecided {
            send(found.id, .resolve(found.lowest, committedAt: nil)) { _ in }
          }
        #endif
        if found.isDecided {
          complete(found, in: replica)
        } else if found.isPartOfParallelCommit, lane.settings.transactions.parallelCommitStall != nil {
          abort(found, in: replica)
        } else if !isActive(found.id) {
          silent[found.id] = silentChecks[found.id, default: 0] + 1
          if silent[found.id, default: 0] > silentChecksMax { abort(found, in: replica) }
        }
      }
    }
    silentChecks = silent
    if !windows.isEmpty { forgetFinishedWindows() }
    watched.removeAll {
      !$0.isLeader || $0.isGone || $0.machine.totals.transactions.participants == 0 && $0.locks == nil
    }
  }

  // MARK: - Steps

  /// Runs a step unless it is running. A successful one is followed by the next, and a failed one by a later sweep.
  private func run(
    _ kind: Step.Kind, _ id: TransactionID, in replica: Replica, _ body: (@escaping ShardClient.Completion) -> Void
  ) {
    let step = Step(kind: kind, shard: replica.shard, transaction: id)
    guard running.insert(step).inserted else { return }
    let changes = replica.machine.changes
    body { [self] problem in
      running.remove(step)
      // Without a change, a shard that has become unreachable by its own keys would be asked in a tight loop.
      if problem == nil, replica.machine.changes != changes { examine(replica, id) }
    }
  }

  private func send(
    _ id: TransactionID, _ action: ShardRequest.Action, intentsMax: Int = TransactionLimits.resolvedIntentsMax,
    then done: @escaping ShardClient.Completion
  ) {
    var request = ShardRequest(id, action)
    request.intentsMax = intentsMax
    client.send(request, until: lane.now + Self.requestTimeout) { [self, request] result in
      switch result {
      // A shard is closed only when it has no participants.
      case .success(.done), .success(.tableDropped): done(nil)
      case .success(.shardLost):
        lane.effects.notices.append(
          .transactionDamaged(id, lostShard: client.shard(of: request.key), isCommitted: true))
        done(nil)
      default: done(client.problem(result, for: request))
      }
    }
  }

  private func complete(_ found: Participant, in replica: Replica) {
    let id = found.id
    let intentsMax = found.hasRuns ? lane.settings.transactions.runIntentsMax : TransactionLimits.resolvedIntentsMax
    if found.intents > 0 { resolveIntents(of: found, intentsMax: intentsMax, in: replica) }
    guard !found.others.isEmpty else { return }
    run(.notify, id, in: replica) { done in
      client.forEach(found.others) { [committedAt = found.committedAt] key, next in
        self.send(id, .resolve(key, committedAt: committedAt), intentsMax: intentsMax, then: next)
      } then: { [key = found.lowest] problem in
        guard problem == nil else { return done(problem) }
        guard self.lane.economizesOnCommits else { return self.send(id, .forget(key), then: done) }
        self.forgetSoon(id, at: key, in: replica.shard)
      }
    }
  }

  /// Continues the step `notify`, which ends with the command of its batch.
  private func forgetSoon(_ id: TransactionID, at key: [UInt8], in shard: ShardID) {
    switch forgettable.add(id, at: key, to: shard) {
    case .opened: lane.tasks.at(lane.now + ForgetBatches.delay) { self.sendBatch(of: shard) }
    case .joined: break
    case .filled: sendBatch(of: shard)
    }
  }

  private func sendBatch(of shard: ShardID) {
    guard let batch = forgettable.take(from: shard) else { return }
    send(batch.transactions[0], .forgetAll(batch.key, batch.transactions)) { [self] _ in
      for id in batch.transactions { running.remove(Step(kind: .notify, shard: shard, transaction: id)) }
    }
  }

  /// Fills the transaction's window with commands. `intentsMax` is that of a full one.
  private func resolveIntents(of found: Participant, intentsMax: Int, in replica: Replica) {
    let id = found.id
    let resolution = Resolution(shard: replica.shard, transaction: id)
    let perCommand = UInt64(intentsMax * (found.hasRuns ? TransactionLimits.sweptPerListedIntent : 1))
    let commandsNeeded = Int((found.intents - 1) / perCommand) + 1
    if windows[resolution] == nil, commandsNeeded > ResolutionWindow.commandsMax {
      windows[resolution] = ResolutionWindow(commandSize: intentsMax)
    }
    let window = windows[resolution]
    let slotsMax = participant.isShortOfSpace(replica) ? 1 : window?.commandCount ?? ResolutionWindow.commandsMax
    let resolve = ShardRequest.Action.resolve(found.lowest, committedAt: found.committedAt)
    for slot in 0..<min(slotsMax, commandsNeeded) {
      run(.resolve(slot: slot), id, in: replica) { done in
        send(id, resolve, intentsMax: window?.intentsMax ?? intentsMax) { [self] problem in
          if window != nil, case let demand = demand(beside: id, in: replica) { windows[resolution]?.grow(demand) }
          done(problem)
        }
      }
    }
    if found.hasRuns || found.storedLocks > 0 { participant.resolvingRuns(of: id, in: replica) }
  }

  private func demand(beside id: TransactionID, in replica: Replica) -> ResolutionWindow.Demand {
    // The intents of one load after another would otherwise accumulate.
    if replica.machine.totals.transactions.participants > 1 { return .waitsForIntents }
    guard let locks = replica.locks else { return .idle }
    if !locks.handles(behind: id.begin).isEmpty || !locks.barriers.isEmpty || lane.now < locks.drainUntil {
      return .waitsForIntents
    }
    return locks.holder(id) == nil && locks.count > 0 ? .otherTransactions : .idle
  }

  /// A transaction that is being resolved has a command in flight nearly always. If it loses its window, it only starts slowly again.
  private func forgetFinishedWindows() {
    windows = windows.filter { resolution, _ in
      (0..<ResolutionWindow.commandsMax).contains { slot in
        running.contains(Step(kind: .resolve(slot: slot), shard: resolution.shard, transaction: resolution.transaction))
      }
    }
  }

  private func dropSealedTables(of replica: Replica) throws(PageMissing) {
    for lock in try replica.machine.tableLocks(lane.store) where lock.state == .sealed {
      let key = StateKey.rowPrefix(lock.table) + replica.machine.span.start
      run(.drop, lock.holder, in: replica) { done in
        client.call(.subscription(.replace(lock.table, at: lock.committedAt)), until: lane.now + Self.requestTimeout) {
          guard $0.problem?.code ?? .tableNotFound == .tableNotFound else { return done($0.problem) }
          self.send(lock.holder, .releaseTable(key), then: done)
        }
      }
    }
  }

  private func abort(_ found: Participant, in replica: Replica) {
    let (id, request) = (found.id, ShardRequest(found.id, .abort(found.anchor)))
    run(.abort, id, in: replica) { done in
      let recovery = CommitRecovery(lane: lane, client: client)
      recovery.abort(id, at: found.anchor, until: lane.now + Self.requestTimeout) { [self] result in
        switch result {
        // The anchor has not finished telling the participants.
        case .success(.status(.committed(_, isResolving: true), _)): return done(nil)
        // A finished anchor has already notified this shard, so these intents come from a delayed duplicate.
        case .success(.status), .success(.tableDropped): break
        case .success(.shardLost):
          lane.effects.notices.append(
            .transactionDamaged(id, lostShard: client.shard(of: found.anchor), isCommitted: false))
        default: return done(client.problem(result, for: request))
        }
        lane.statistics.transactionsAbandoned += 1
        send(id, .resolve(found.lowest, committedAt: nil), then: done)
      }
    }
  }
}
