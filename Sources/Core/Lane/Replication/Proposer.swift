import DequeModule
import FSAPI
import FSJournal
import FSPrimitives
import FSRaft
import FSSchema
import FSStore
import FSTables

/// Collects commands into batches, stamps them, and proposes them within each shard's window. Stages large batches.
///
/// It owns `Replica.proposals`.
///
/// Invariants:
/// - Every command of the open batch has a handle.
/// - `unstampedBytes` is the size of the batches that wait for timestamps.
/// - Appended entries are listed in log order.
/// - A staged batch never proposes more parts than it has.
package final class Proposer {
  private let lane: Lane
  private let journal: Journal
  private let replicaSet: ReplicaSet
  private let spaceBudget: SpaceBudget
  private let activity: ShardActivity
  private let renderer: ReplyRenderer
  private let router: RequestRouter
  private let raftDriver: RaftDriver
  private let timestamps: TimestampClient

  package private(set) var staged = StagedWrites()

  package init(
    lane: Lane, replicaSet: ReplicaSet, spaceBudget: SpaceBudget, activity: ShardActivity, renderer: ReplyRenderer,
    router: RequestRouter, raftDriver: RaftDriver, timestamps: TimestampClient
  ) {
    self.lane = lane
    journal = lane.journal
    self.replicaSet = replicaSet
    self.spaceBudget = spaceBudget
    self.activity = activity
    self.renderer = renderer
    self.router = router
    self.raftDriver = raftDriver
    self.timestamps = timestamps
  }

  // MARK: - Batching and proposing

  /// Fails the appended requests with an unknown outcome, because this node will not learn their results. Requests that
  /// have appended only staged parts go back to waiting.
  package func abandonAppended(_ replica: Replica, _ why: String) {
    for entry in replica.proposals.appended {
      replica.proposals.patchedPages -= entry.patchedPages
      for case .some(let handle) in entry.handles {
        if isStaging(handle, at: replica), router.requests[handle]?.stage == .appended(entry.index) {
          router.setStage(.waitingToStage, of: handle)
        } else {
          router.finish(handle, Reply(.outcomeUnknown(why)))
        }
      }
    }
    replica.proposals.appended.removeAll()
  }

  /// Releases the pages that were reserved for the patches of a replica that no longer leads.
  package func forgetPatchedPages(of replica: Replica) {
    (replica.proposals.patchedPages, replica.proposals.batchPatchedPages) = (0, 0)
  }

  /// Reroutes the requests whose commands have not reached the log.
  package func rerouteBatched(of replica: Replica) {
    for case .some(let handle) in replica.takeBatched() {
      router.setStage(.waitingForLeader, of: handle)
      router.route(handle)
    }
  }

  package func append(_ replica: Replica, _ handle: RequestHandle) {
    // Applying makes the final decision. This check only keeps commands that are certain to fail out of the log.
    if !replica.machine.span.isPristine, leavesShard(replica, handle) { return }
    if replica.locks != nil || replica.reclaims.window != nil || replica.machine.hasCachedTables,
      lane.hooks.waitsForLock(replica, handle)
    {
      return
    }
    activity.countLoad(replica, bytes: lane.commands.bytes.count)
    let copiesRows = lane.commands.hasPatches || replica.machine.totals.changes.isCapturing
    let patchedPages = copiesRows ? spaceBudget.patchedPages(replica) : 0
    if lane.commands.needsStaging(partOperations: lane.settings.limits.partOperations) {
      return queueToStage(replica, handle, patchedPages)
    }
    if admitCommand(replica, handle, patchedPages) { batchCommand(replica, handle, patchedPages) }
  }

  /// Passes on a request whose rows are not all in this shard. Returns false if they are.
  private func leavesShard(_ replica: Replica, _ handle: RequestHandle) -> Bool {
    let (machine, span) = (replica.machine, replica.machine.span)
    if lane.commands.bytes.withBytes({ machine.belongsToAnotherShard($0) }) {
      router.finish(handle, .staleRoute)
    } else if lane.commands.isBatch,
      lane.commands.firstRowKey(where: { !span.holds($0.dropFirst(StateKey.rowPrefixBytes)) }) != nil
    {
      lane.hooks.runAcrossShards(handle)
    } else {
      return false
    }
    return true
  }

  /// Like `append`, for a transaction's command. If it `holdsLocks` on its rows, lock requests need not wait for it.
  func appendTransaction(_ replica: Replica, _ handle: RequestHandle, holdsLocks: Bool) {
    activity.countLoad(replica, bytes: lane.commands.bytes.count)
    let copiedPages = replica.machine.totals.changes.isCapturing ? spaceBudget.patchedPages(replica) : 0
    guard admitCommand(replica, handle, copiedPages) else { return }
    batchCommand(replica, handle, copiedPages, holdsLocks: holdsLocks)
  }

  /// Returns whether there is capacity for the command in `Lane.commands`. If not, rejects its request.
  private func admitCommand(_ replica: Replica, _ handle: RequestHandle, _ patchedPages: Int) -> Bool {
    if let problem = spaceBudget.spaceProblem(replica, patchedPages) {
      router.finish(handle, Reply(problem))
      return false
    }
    guard isFlooded(replica) else { return true }
    lane.statistics.overloaded += 1
    router.finish(handle, Reply(.overloaded))
    return false
  }

  private func batchCommand(_ replica: Replica, _ handle: RequestHandle, _ patchedPages: Int, holdsLocks: Bool = false)
  {
    let role = lane.commands.groupCommitRole
    if !replica.proposals.batch.canAppend(lane.commands.bytes) { proposeBatch(replica) }
    if !holdsLocks { replica.proposals.unlockedWrites.batch = replica.proposals.finishedBatches &+ 1 }
    replica.proposals.batch.append(lane.commands.bytes)
    replica.proposals.batchHandles.append(handle)
    if role != .other {
      replica.proposals.batchCommits += 1
      if role == .commit { replica.proposals.batchIsAwaited = true }
    }
    replica.proposals.batchPatchedPages += patchedPages
    replicaSet.noteClaim(of: replica)
    replicaSet.touch(replica)
    router.setStage(.batched, of: handle)
  }

  /// Finishes the open batch and appends the batches that can get timestamps. Their requests become `.appended`.
  package func proposeBatch(_ replica: Replica) {
    if !replica.proposals.batch.isEmpty {
      replica.proposals.finishedBatches &+= 1
      if replica.proposals.batchCommits > 0 { noteCommitsFinished(replica) }
      replica.proposals.unstampedBytes += replica.proposals.batch.byteCount
      replica.proposals.unstamped.append(
        UnstampedBatch(
          payload: replica.proposals.batch.finish(), handles: replica.proposals.batchHandles,
          patchedPages: replica.proposals.batchPatchedPages))
      replica.proposals.batchHandles.removeAll(keepingCapacity: replica.proposals.batchHandles.count > 1)
      replica.proposals.patchedPages += replica.proposals.batchPatchedPages
      replica.proposals.batchPatchedPages = 0
    }
    proposeUnstamped(replica)
  }

  private func proposeUnstamped(_ replica: Replica) {
    while let count = replica.proposals.unstamped.first?.handles.count, replicaSet.windowCredit(of: replica) > 0 {
      guard let first = timestamps.takeTimestamps(count, for: replica) else {
        return timestamps.awaitTimestamps(replica)
      }
      // A request in flight would give the following batches older timestamps than this one.
      if replica.proposals.unstamped[0].request != 0 { replica.clearTimestampRequests() }
      proposeFirst(of: replica, first, rejectsClientWrites: lane.rejectsClientWrites)
    }
  }

  /// Proposes the replica's first batch, with consecutive timestamps starting at `first`.
  private func proposeFirst(of replica: Replica, _ first: Timestamp, rejectsClientWrites: Bool) {
    var batch = replica.proposals.unstamped.removeFirst()
    replica.proposals.unstampedBytes -= batch.payload.count
    EntryBuilder.stamp(&batch.payload, first, rejectsClientWrites: rejectsClientWrites)
    timestamps.countOwnDemand(batch.handles.count)
    do throws(ProposalError) {
      let proposal = try raftDriver.propose(batch.payload, to: replica)
      if replica.proposals.proposedBatches <= replica.proposals.unlockedWrites.batch {
        replica.proposals.unlockedWrites.index = proposal.index
      }
      for case .some(let handle) in batch.handles { router.setStage(.appended(proposal.index), of: handle) }
      replica.proposals.appended.append(
        AppendedEntry(
          index: proposal.index, term: proposal.term, handles: batch.handles, patchedPages: batch.patchedPages))
      raftDriver.performRaftEffects(replica)
    } catch {
      replica.proposals.patchedPages -= batch.patchedPages
      notProposed(replica, batch.handles, error)
    }
  }

  private func notProposed(_ replica: Replica, _ handles: [RequestHandle?], _ rejection: ProposalError) {
    let hasInternal = handles.contains { $0 == nil }
    if hasInternal { lane.hooks.internalCommandsRejected() }
    replica.history.advanceInFlight = replica.history.advanceInFlight && !hasInternal
    for case .some(let handle) in handles {
      switch rejection {
      case .notLeader, .transferring: router.setStage(.waitingForLeader, of: handle)
      case .overloaded, .tooLarge:
        lane.statistics.overloaded += 1
        router.finish(handle, Reply(.overloaded))
      }
    }
    if case .notLeader = rejection { router.routeWaiting(replica) }
  }

  /// Proposes the internal command in `Lane.commands` immediately.
  package func proposeInternal(_ replica: Replica) {
    batchInternal(replica)
    proposeBatch(replica)
  }

  /// Adds the internal command in `Lane.commands` to this turn's batch.
  package func batchInternal(_ replica: Replica) {
    if !replica.proposals.batch.canAppend(lane.commands.bytes) { proposeBatch(replica) }
    replica.proposals.batch.append(lane.commands.bytes)
    replica.proposals.batchHandles.append(nil)
    replicaSet.touch(replica)
  }

  /// Commits an entry on the system shard when the oracle is low on timestamps, because only that opens a new window. Writes
  /// to user tables commit nothing there. The entry must not be a command, which would itself need a timestamp.
  package func renewTimestamps() {
    let system = lane.system
    guard let committed = system.raft.committedInTerm, timestamps.isLow(at: committed),
      system.raft.lastIndex == committed, spaceBudget.hasSpaceForInternalCommands(of: system)
    else { return }
    // After a refusal, a later turn tries again.
    guard (try? raftDriver.proposeNoOp(to: system)) != nil else { return }
    raftDriver.performRaftEffects(system)
  }

  /// Proposes the batches that a timestamp request counted. Returns the first timestamp that is left over.
  package func proposeGranted(_ grant: TimestampGrant) -> Timestamp {
    let replicas = grant.replicas
    var next = grant.first
    replicaSet.prefetchProposing(replicas)
    for replica in replicas {
      replica.proposals.awaitsTimestamps = false
      if replica.isGone { continue }
      while let batch = replica.proposals.unstamped.first, batch.request == grant.request {
        proposeFirst(of: replica, next, rejectsClientWrites: grant.rejectsClientWrites)
        next = next + UInt64(batch.handles.count)
      }
      if !replica.proposals.unstamped.isEmpty { timestamps.awaitTimestamps(replica) }
    }
    return next
  }

  // MARK: - Fairness between shards

  // A flooded shard must not starve the others. The log, the links and the disk are first come, first served, so a
  // leader allows only a window of unapplied entries per shard. Further commands wait outside the log, without
  // timestamps (Docs/Decisions/0031).

  /// Proposes as much as the window allows, at the end of a turn. A batch that would only queue stays open and grows.
  package func proposeWithinWindow(_ replica: Replica) {
    if !replica.proposals.unstamped.isEmpty { proposeUnstamped(replica) }
    if !replica.proposals.batch.isEmpty, replicaSet.windowCredit(of: replica) > replica.proposals.unstampedBytes,
      !waitsForGroupCommit(replica)
    {
      proposeBatch(replica)
    }
    let isThrottled =
      replica.batchedBytes > 0 && replicaSet.windowCredit(of: replica) <= replica.proposals.unstampedBytes
    if isThrottled, !replica.proposals.isThrottled { lane.statistics.writesThrottled += 1 }
    replica.proposals.isThrottled = isThrottled
  }

  /// Returns whether a throttled replica has gained credit since this turn last checked its window.
  package func canResumeProposing(_ replica: Replica) -> Bool {
    replica.proposals.isThrottled && !replica.proposals.awaitsTimestamps && replicaSet.windowCredit(of: replica) > 0
  }

  /// Returns whether further commands must be rejected. Batched commands count towards the journal's queue, for which
  /// its reserve is sized. A throttled shard leaves a third of that queue, and of the request table, to other shards.
  private func isFlooded(_ replica: Replica) -> Bool {
    let (queueMax, limits) = (journal.waitingBytesMax, lane.settings.limits)
    if journal.waitingBytes + replicaSet.readySet.claims.batchedBytes >= queueMax { return true }
    guard replica.proposals.isThrottled else { return false }
    return replica.batchedBytes >= queueMax / 3 * 2 || router.requests.count >= limits.requestsMax / 3 * 2
      || router.requests.bytes >= limits.requestBytesMax / 3 * 2
  }

  // MARK: - Group commit

  // A Raft round costs a log write on every replica and two messages for each follower, which is more than a short transaction
  // costs. Sessions commit at unrelated times, so each commit would get a turn and a round of its own. Therefore a commit that
  // finds earlier commits on their way waits for them, and then shares one entry with all that have arrived meanwhile:
  //
  //     commits     a    b  c   d      e
  //     rounds      [ a ───────── ][ b c d ───── ][ e ──────── ]
  //
  // A lone commit never waits. Where a round takes long, because the replicas are far apart, the wait ends early and rounds overlap
  // (Docs/Decisions/0088). The commands that complete a commit across shards travel with the commits.

  private func noteCommitsFinished(_ replica: Replica) {
    replica.proposals.batchCommits = 0
    guard replica.proposals.batchIsAwaited else { return }
    replica.proposals.batchIsAwaited = false
    replica.proposals.lastCommits.batch = replica.proposals.finishedBatches
    replica.proposals.lastCommits.awaitedUntil = lane.now + lane.settings.limits.groupCommitTimeMax
  }

  /// Returns whether the open batch stays open for further commits. Any other command ends the wait.
  private func waitsForGroupCommit(_ replica: Replica) -> Bool {
    let count = replica.proposals.batchCommits
    guard count > 0, count == replica.proposals.batch.count, lane.now < replica.proposals.lastCommits.awaitedUntil,
      count < lane.settings.limits.groupCommitCountMax,
      replica.proposals.batch.byteCount < lane.settings.limits.groupCommitBytesMax
    else { return false }
    return replica.proposals.isUnapplied(batch: replica.proposals.lastCommits.batch)
  }

  /// Returns when the commits of the open batch have to be proposed. A batch that the window holds back has no deadline.
  package func groupCommitDeadline(_ replica: Replica) -> Instant {
    guard replica.proposals.batchCommits > 0, !replica.proposals.isThrottled else { return .never }
    return waitsForGroupCommit(replica) ? replica.proposals.lastCommits.awaitedUntil : lane.now
  }

  // MARK: - Staged batches

  /// Queues a large batch unparsed if another one is being staged. Returns true if it did.
  func waitsToStage(_ handle: RequestHandle, _ operation: Operation) -> Bool {
    if case .idempotent(_, let write) = operation { return waitsToStage(handle, write) }
    guard operation.isRowWrite, operation.kind == nil, operation.byteCount > TableLimits.partBytesMax else {
      return false
    }
    staged.planned.removeAll { $0.handle == handle }
    guard staged.hasLong else { return false }
    staged.waiting.append(handle)
    router.setStage(.waitingToStage, of: handle)
    return true
  }

  /// Queues the batch in `Lane.commands` for staging, if there is space for both its parts and its rows.
  private func queueToStage(_ replica: Replica, _ handle: RequestHandle, _ patchedPages: Int) {
    staged.planned.removeAll { $0.handle == handle }
    let bytes = staged.planned.reduce(lane.commands.bytes.count) { $0 + $1.batch.byteCount }
    let batch: StagedBatch
    do throws(Rejection) {
      batch = try lane.commands.takeBatch(partOperations: lane.settings.limits.partOperations)
    } catch {
      if let request = router.requests[handle] {
        router.finish(handle, Reply(renderer.problem(error, of: request.operation)))
      }
      return
    }
    guard staged.planned.isEmpty || bytes <= lane.settings.limits.stagedBytesMax else {
      lane.statistics.overloaded += 1
      return router.finish(handle, Reply(.overloaded))
    }
    let write = StagedWrite(batch, of: handle, at: replica, patchedPages: patchedPages)
    lane.commands.conclude(batch)
    guard admitCommand(replica, handle, write.pages + batch.byteCount / Store.pageBytes) else { return }
    staged.planned.append(write)
    router.setStage(.waitingToStage, of: handle)
  }

  /// Returns whether the request has proposed only staged parts, which change no rows.
  package func isStaging(_ handle: RequestHandle, at replica: Replica?) -> Bool {
    router.requests[handle]?.stage.isProposed == true
      && staged.planned.contains { $0.handle == handle && $0.replica === replica }
  }

  /// Advances the first staged batch of each shard if its previous step is applied. Called at the end of a turn.
  package func continueStaging() {
    if !staged.hasLong {
      while let first = staged.waiting.first, router.requests[first]?.stage != .waitingToStage {
        staged.waiting.removeFirst()
      }
      if let next = staged.waiting.popFirst() { router.route(next) }
    }
    var taken: [ShardID] = []
    for write in staged.planned {
      let shard = write.replica.shard
      if advanceStaging(write, hasTurn: !taken.contains(shard)) {
        taken.append(shard)
      } else {
        staged.planned.removeAll { $0 === write }
      }
    }
  }

  /// Takes a batch's next step. Returns false once its final entry is batched, or its request has ended or was
  /// rerouted.
  private func advanceStaging(_ write: StagedWrite, hasTurn: Bool) -> Bool {
    let (replica, batch, stage) = (write.replica, write.batch, router.requests[write.handle]?.stage)
    if stage?.isProposed == true { return true }
    guard replica.isLeader, !replica.isGone, !replica.lacksState, !replica.raft.isTransferring else {
      if stage == .waitingToStage { router.route(write.handle) }
      return false
    }
    guard stage == .waitingToStage else { return abortStaging(write) }
    guard hasTurn, !isFlooded(replica) else { return true }
    guard write.partsProposed < batch.partCount else {
      lane.commands.conclude(batch)
      guard admitCommand(replica, write.handle, write.pages) else { return abortStaging(write) }
      proposeLastEntry(of: write)
      return false
    }
    let ttl = lane.settings.limits.deadlineMax + expiryInterval
    lane.commands.stage(part: write.partsProposed, of: batch, ttlMilliseconds: ttl.wholeMilliseconds)
    guard admitCommand(replica, write.handle, 0) else { return abortStaging(write) }
    write.partsProposed += 1
    batchCommand(replica, write.handle, 0)
    return true
  }

  /// Removes the staged parts: without a preceding conclusion, writing a part only deletes it. Always returns false,
  /// for `advanceStaging`.
  private func abortStaging(_ write: StagedWrite) -> Bool {
    for part in 0..<write.partsProposed where spaceBudget.hasSpaceForInternalCommands(of: write.replica) {
      lane.commands.write(part: part, of: write.batch)
      batchInternal(write.replica)
    }
    return false
  }

  private func proposeLastEntry(of write: StagedWrite) {
    let (replica, batch) = (write.replica, write.batch)
    // Start a new entry, so that all of these commands fit into it.
    proposeBatch(replica)
    for part in 0..<batch.partCount {
      lane.commands.check(part: part, of: batch)
      batchInternal(replica)
    }
    lane.commands.conclude(batch)
    batchCommand(replica, write.handle, write.pages)
    for part in 0..<batch.partCount {
      lane.commands.write(part: part, of: batch)
      batchInternal(replica)
    }
    lane.statistics.batchesStaged += 1
  }

  // MARK: - Idempotency keys

  /// 1/1440 of the retention time (a minute per day), so that the group can quiesce in between.
  private var expiryInterval: Nanoseconds {
    max(.seconds(1), Nanoseconds(lane.settings.limits.idempotencyTime.rawValue / 1440))
  }

  /// Adds an idempotency key to the command in `Lane.commands`. The TTL includes an extra interval, because the first
  /// interval counted against the record began before the write.
  func makeIdempotent(_ key: IdempotencyKey) {
    let ttl = lane.settings.limits.idempotencyTime + expiryInterval
    lane.commands.makeIdempotent(
      key, ttlMilliseconds: ttl.wholeMilliseconds, bytesMax: lane.settings.limits.idempotencyBytesMax)
  }

  /// Proposes an expiry command when one is due. An interval that cannot be proposed is not counted, so records may
  /// expire late but never early.
  package func proposeExpiry(_ replica: Replica) {
    let expiry = replica.proposals.expiry
    guard lane.now >= expiry.deadline else { return }
    let hasPassed = lane.now >= expiry.dueAt
    replica.proposals.expiry = KeyExpiry(dueAt: hasPassed ? lane.now + expiryInterval : expiry.dueAt)
    guard expiry.dueAt > .zero, !replica.raft.isTransferring, spaceBudget.hasSpaceForInternalCommands(of: replica)
    else { return }
    lane.commands.expire(elapsed: hasPassed ? expiryInterval.wholeMilliseconds : 0)
    proposeInternal(replica)
  }

  package func checkInvariants() {
    precondition(
      staged.planned.allSatisfy { $0.partsProposed <= $0.batch.partCount }, "each staged part is proposed once")
  }

  package func checkInvariants(of replica: Replica) {
    let proposals = replica.proposals
    precondition(proposals.batch.count == proposals.batchHandles.count, "every command of the batch has a handle")
    precondition(proposals.batchCommits <= proposals.batch.count, "only commands of the batch count as its commits")
    precondition(
      proposals.unstampedBytes == proposals.unstamped.reduce(0) { $0 + $1.payload.count }, "unstamped bytes add up")
    precondition(
      zip(proposals.appended, proposals.appended.dropFirst()).allSatisfy { $0.index < $1.index },
      "appended entries are in log order")
  }
}
