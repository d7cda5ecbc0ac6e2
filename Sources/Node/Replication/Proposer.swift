import DequeModule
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
final class Proposer {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let spaceBudget: SpaceBudget
  private let activity: ShardActivity
  private let renderer: ReplyRenderer
  private let router: RequestRouter
  private let raftDriver: RaftDriver
  private let timestamps: TimestampClient

  private(set) var staged = StagedWrites()

  init(
    lane: Lane, replicaSet: ReplicaSet, spaceBudget: SpaceBudget, activity: ShardActivity, renderer: ReplyRenderer,
    router: RequestRouter, raftDriver: RaftDriver, timestamps: TimestampClient
  ) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.spaceBudget = spaceBudget
    self.activity = activity
    self.renderer = renderer
    self.router = router
    self.raftDriver = raftDriver
    self.timestamps = timestamps
  }

  // MARK: - Batching and proposing

  /// This node will not learn what became of the commands that it has appended.
  func abandonAppended(_ replica: Replica, _ why: String) {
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
  func forgetPatchedPages(of replica: Replica) {
    (replica.proposals.patchedPages, replica.proposals.batchPatchedPages) = (0, 0)
  }

  /// Routes the requests again whose commands have not reached the log.
  func rerouteBatched(of replica: Replica) {
    for case .some(let handle) in replica.takeBatched() {
      router.setStage(.waitingForLeader, of: handle)
      router.route(handle)
    }
  }

  func append(_ replica: Replica, _ handle: RequestHandle) {
    // Applying decides; this keeps tries that are bound to fail out of the log.
    if !replica.machine.span.isPristine, lane.commands.bytes.withBytes({ replica.machine.belongsToAnotherShard($0) }) {
      return router.finish(handle, .staleRoute)
    }
    activity.countLoad(replica, bytes: lane.commands.bytes.count)
    let patchedPages = lane.commands.hasPatches ? spaceBudget.patchedPages(replica) : 0
    if lane.commands.needsStaging(partOperations: lane.settings.limits.partOperations) {
      return queueToStage(replica, handle, patchedPages)
    }
    if isTaken(replica, handle, patchedPages) { batchCommand(replica, handle, patchedPages) }
  }

  /// Whether there is room for the command in `commands`. If not, its request is answered.
  private func isTaken(_ replica: Replica, _ handle: RequestHandle, _ patchedPages: Int) -> Bool {
    if let problem = spaceBudget.wantOfRoom(replica, patchedPages) {
      router.finish(handle, Reply(problem))
      return false
    }
    guard isFlooded(replica) else { return true }
    lane.statistics.overloaded += 1
    router.finish(handle, Reply(.overloaded))
    return false
  }

  private func batchCommand(_ replica: Replica, _ handle: RequestHandle, _ patchedPages: Int) {
    if !replica.proposals.batch.hasRoom(for: lane.commands.bytes) { proposeBatch(replica) }
    replica.proposals.batch.append(lane.commands.bytes)
    replica.proposals.batchHandles.append(handle)
    replica.proposals.batchPatchedPages += patchedPages
    replicaSet.noteClaim(of: replica)
    replicaSet.touch(replica)
    router.setStage(.batched, of: handle)
  }

  /// Ends the batch, and appends to the log what has its timestamps. Its requests are then `.appended`.
  func proposeBatch(_ replica: Replica) {
    if !replica.proposals.batch.isEmpty {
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
    while let count = replica.proposals.unstamped.first?.handles.count, replicaSet.windowRoom(of: replica) > 0 {
      guard let first = timestamps.takeTimestamps(count, for: replica) else {
        return timestamps.awaitTimestamps(replica)
      }
      // What an answer may still bring for those behind it is older.
      if replica.proposals.unstamped[0].isAsked { replica.forgetAsked() }
      proposeFirst(of: replica, first)
    }
  }

  /// The commands of its first batch have these timestamps.
  private func proposeFirst(of replica: Replica, _ first: Timestamp) {
    var batch = replica.proposals.unstamped.removeFirst()
    replica.proposals.unstampedBytes -= batch.payload.count
    EntryBuilder.stamp(&batch.payload, first)
    timestamps.countOwnDemand(batch.handles.count)
    do throws(ProposalError) {
      let proposal = try raftDriver.propose(batch.payload, to: replica)
      for case .some(let handle) in batch.handles { router.setStage(.appended(proposal.index), of: handle) }
      replica.proposals.appended.append(
        AppendedEntry(
          index: proposal.index, term: proposal.term, handles: batch.handles, patchedPages: batch.patchedPages))
      raftDriver.carryOutRaft(replica)
    } catch {
      replica.proposals.patchedPages -= batch.patchedPages
      notProposed(replica, batch.handles, error)
    }
  }

  private func notProposed(_ replica: Replica, _ handles: [RequestHandle?], _ rejection: ProposalError) {
    let hasOwn = handles.contains { $0 == nil }
    if hasOwn { lane.hooks.ownCommandsRejected() }
    replica.history.advanceInFlight = replica.history.advanceInFlight && !hasOwn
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

  /// The command in `commands`, which nobody waits for.
  func proposeOwn(_ replica: Replica) {
    batchOwn(replica)
    proposeBatch(replica)
  }

  /// The same, with the other commands of this turn.
  func batchOwn(_ replica: Replica) {
    if !replica.proposals.batch.hasRoom(for: lane.commands.bytes) { proposeBatch(replica) }
    replica.proposals.batch.append(lane.commands.bytes)
    replica.proposals.batchHandles.append(nil)
    replicaSet.touch(replica)
  }

  /// Proposes the batches that a timestamp request counted. Returns the first timestamp that is left over.
  func proposeGranted(_ grant: TimestampGrant) -> Timestamp {
    let replicas = grant.replicas
    var next = grant.first
    replicaSet.prefetchProposing(replicas)
    for replica in replicas {
      replica.proposals.awaitsTimestamps = false
      if replica.isGone { continue }
      while let batch = replica.proposals.unstamped.first, batch.isAsked {
        proposeFirst(of: replica, next)
        next = next + UInt64(batch.handles.count)
      }
      if !replica.proposals.unstamped.isEmpty { timestamps.awaitTimestamps(replica) }
    }
    return next
  }

  // MARK: - Fairness between shards

  // A shard that is flooded leaves room for the others. The log, the links and the disk serve whoever comes first, so a leader lets only
  // a window of each shard's entries come at a time; further commands wait in front of the log, without timestamps (Docs/Decisions/0031).

  /// At the end of a turn. A batch that would only wait behind others stays open, and fills.
  func proposeWithinWindow(_ replica: Replica) {
    if !replica.proposals.unstamped.isEmpty { proposeUnstamped(replica) }
    if !replica.proposals.batch.isEmpty, replicaSet.windowRoom(of: replica) > replica.proposals.unstampedBytes {
      proposeBatch(replica)
    }
    let isHeldBack = replica.batchedBytes > 0 && replicaSet.windowRoom(of: replica) <= replica.proposals.unstampedBytes
    if isHeldBack, !replica.proposals.isHeldBack { lane.statistics.writesHeldBack += 1 }
    replica.proposals.isHeldBack = isHeldBack
  }

  /// Room has come behind the turn's last look at it.
  func isLetThrough(_ replica: Replica) -> Bool {
    replica.proposals.isHeldBack && !replica.proposals.awaitsTimestamps && replicaSet.windowRoom(of: replica) > 0
  }

  /// No further command is taken. What waits in front of the log counts as in its queue, for which its reserve is made; a third of
  /// that, and of the requests that may wait, is left to other shards.
  private func isFlooded(_ replica: Replica) -> Bool {
    let (queueMax, limits) = (lane.journal.waitingBytesMax, lane.settings.limits)
    if lane.journal.waitingBytes + replicaSet.attention.claims.batchedBytes >= queueMax { return true }
    guard replica.proposals.isHeldBack else { return false }
    return replica.batchedBytes >= queueMax / 3 * 2 || router.requests.count >= limits.requestsMax / 3 * 2
      || router.requests.bytes >= limits.requestBytesMax / 3 * 2
  }

  // MARK: - Staged batches

  /// True when the request is a long batch, and has to wait for another one.
  func waitsToStage(_ handle: RequestHandle, _ operation: Operation) -> Bool {
    if case .once(_, let write) = operation { return waitsToStage(handle, write) }
    guard case .batch(let body) = operation, body.count > TableLimits.partBytesMax else { return false }
    staged.planned.removeAll { $0.handle == handle }
    guard staged.hasLong else { return false }
    staged.waiting.append(handle)
    router.setStage(.waitingToStage, of: handle)
    return true
  }

  /// Takes the batch in `commands`, if there is room for its parts and for its rows.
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
    guard isTaken(replica, handle, write.pages + batch.byteCount / Store.pageBytes) else { return }
    staged.planned.append(write)
    router.setStage(.waitingToStage, of: handle)
  }

  /// What the request has in the log, or on its way there, is parts, which change no row.
  func isStaging(_ handle: RequestHandle, at replica: Replica?) -> Bool {
    router.requests[handle]?.stage.isProposed == true
      && staged.planned.contains { $0.handle == handle && $0.replica === replica }
  }

  /// At the end of a turn: the first of each shard takes its next step, if its last one is applied.
  func goOnStaging() {
    if !staged.hasLong {
      while let first = staged.waiting.first, router.requests[first]?.stage != .waitingToStage {
        staged.waiting.removeFirst()
      }
      if let next = staged.waiting.popFirst() { router.route(next) }
    }
    var taken: [ShardID] = []
    for write in staged.planned {
      let shard = write.replica.shard
      if goesOn(write, hasTurn: !taken.contains(shard)) {
        taken.append(shard)
      } else {
        staged.planned.removeAll { $0 === write }
      }
    }
  }

  /// False: its last entry is made, or it is answered, or it is for another leader.
  private func goesOn(_ write: StagedWrite, hasTurn: Bool) -> Bool {
    let (replica, batch, stage) = (write.replica, write.batch, router.requests[write.handle]?.stage)
    if stage?.isProposed == true { return true }
    guard replica.isLeader, !replica.isGone, !replica.hasLostState, !replica.raft.isTransferring else {
      if stage == .waitingToStage { router.route(write.handle) }
      return false
    }
    guard stage == .waitingToStage else { return giveUp(write) }
    guard hasTurn, !isFlooded(replica) else { return true }
    guard write.partsProposed < batch.partCount else {
      lane.commands.conclude(batch)
      guard isTaken(replica, write.handle, write.pages) else { return giveUp(write) }
      proposeLastEntry(of: write)
      return false
    }
    let keep = lane.settings.limits.deadlineMax + expiryInterval
    lane.commands.stage(part: write.partsProposed, of: batch, ttlMilliseconds: keep.wholeMilliseconds)
    guard isTaken(replica, write.handle, 0) else { return giveUp(write) }
    write.partsProposed += 1
    batchCommand(replica, write.handle, 0)
    return true
  }

  /// Without a conclusion before it, the write of a part only removes it. Returns false, for `goesOn`.
  private func giveUp(_ write: StagedWrite) -> Bool {
    for part in 0..<write.partsProposed where spaceBudget.hasRoomForOwnWork(of: write.replica) {
      lane.commands.write(part: part, of: write.batch)
      batchOwn(write.replica)
    }
    return false
  }

  private func proposeLastEntry(of write: StagedWrite) {
    let (replica, batch) = (write.replica, write.batch)
    // An entry of its own has room for all.
    proposeBatch(replica)
    for part in 0..<batch.partCount {
      lane.commands.check(part: part, of: batch)
      batchOwn(replica)
    }
    lane.commands.conclude(batch)
    batchCommand(replica, write.handle, write.pages)
    for part in 0..<batch.partCount {
      lane.commands.write(part: part, of: batch)
      batchOwn(replica)
    }
    lane.statistics.batchesStaged += 1
  }

  // MARK: - Idempotency keys

  /// A minute of a day: the group sleeps in between.
  private var expiryInterval: Nanoseconds {
    max(.seconds(1), Nanoseconds(lane.settings.limits.idempotencyTime.rawValue / 1440))
  }

  /// Of the command in `commands`. The first interval that counts for its record has begun before it.
  func makeIdempotent(_ key: IdempotencyKey) {
    let keep = lane.settings.limits.idempotencyTime + expiryInterval
    lane.commands.makeIdempotent(
      key, ttlMilliseconds: keep.wholeMilliseconds, bytesMax: lane.settings.limits.idempotencyBytesMax)
  }

  /// An interval that cannot be proposed is not counted: records are kept longer, never shorter.
  func proposeExpiry(_ replica: Replica) {
    let expiry = replica.proposals.expiry
    guard lane.now >= expiry.deadline else { return }
    let hasPassed = lane.now >= expiry.dueAt
    replica.proposals.expiry = KeyExpiry(dueAt: hasPassed ? lane.now + expiryInterval : expiry.dueAt)
    guard expiry.dueAt > .zero, !replica.raft.isTransferring, spaceBudget.hasRoomForOwnWork(of: replica) else { return }
    lane.commands.expire(elapsed: hasPassed ? expiryInterval.wholeMilliseconds : 0)
    proposeOwn(replica)
  }

  func checkInvariants() {
    precondition(
      staged.planned.allSatisfy { $0.partsProposed <= $0.batch.partCount }, "each staged part is proposed once")
  }

  func checkInvariants(of replica: Replica) {
    let proposals = replica.proposals
    precondition(proposals.batch.count == proposals.batchHandles.count, "every command of the batch has its handle")
    precondition(
      proposals.unstampedBytes == proposals.unstamped.reduce(0) { $0 + $1.payload.count }, "unstamped bytes add up")
    precondition(
      zip(proposals.appended, proposals.appended.dropFirst()).allSatisfy { $0.index < $1.index },
      "appended entries are in log order")
  }
}
