import FSAPI
import FSPrimitives
import FSRaft
import FSTables

// Pinned snapshots (`/v1/snapshots`) are timestamps whose versions are retained on request, each with an owner and an
// age. They cover all tables, and the system shard stores the list (`Tables/MVCC/PinCommands.swift`):
//
//     request ─► every user shard holds, retaining replaced versions from now on ─► pin at a later timestamp
//
// From then on, each shard's leader includes the oldest pinned timestamp in its advance commands. The snapshots of
// transactions need no log entry: coordinators report them (`TransactionMonitor`), and the same commands carry the oldest.

/// Garbage-collects old MVCC versions through the log, and protects the versions that pinned snapshots need.
///
/// It owns `Replica.history`.
///
/// Invariant: only a leader has an advance command in flight.
package final class HistoryGC {
  private let lane: Lane
  private let system: Replica
  private let spaceBudget: SpaceBudget
  private let budget: HistoryBudget
  private let router: RequestRouter
  private let readPath: ReadPath
  private let proposer: Proposer
  private let pacer: BulkPacer

  package init(
    lane: Lane, spaceBudget: SpaceBudget, budget: HistoryBudget, router: RequestRouter, readPath: ReadPath,
    proposer: Proposer, pacer: BulkPacer
  ) {
    self.lane = lane
    system = lane.system
    self.spaceBudget = spaceBudget
    self.budget = budget
    self.router = router
    self.readPath = readPath
    self.proposer = proposer
    self.pacer = pacer
  }

  /// The duration of a hold: the longest request deadline, plus a minute for every leader to learn of the pin.
  private var holdMilliseconds: UInt32 {
    min(lane.settings.limits.deadlineMax + .seconds(60), .seconds(600)).wholeMilliseconds
  }

  /// Makes every user shard retain versions, which is the first step of pinning a snapshot.
  package func holdTables(_ handle: RequestHandle, _ request: RoutedRequest) {
    let shards = lane.catalog.servingShards.filter { lane.catalog.placement($0.table)?.droppedAt == nil }
    router.setStage(.waitingForParts(shards.count), of: handle)
    guard !shards.isEmpty else { return resume(handle) }
    for shard in shards {
      router.admit(
        RoutedRequest(
          origin: .whole(handle), deadline: request.deadline, shard: shard.id,
          operation: .shardAdmin(shard.id, .hold(milliseconds: holdMilliseconds, epoch: shard.span.epoch)),
          stage: .waitingForLeader))
    }
  }

  package func handleHoldReply(_ handle: RequestHandle, _ reply: Reply) {
    guard case .waitingForParts(let count) = router.requests[handle]?.stage else { return }
    // A shard that has since been dropped has nothing to retain.
    if let problem = reply.problem, problem.code != .tableNotFound {
      let why =
        "No snapshot was pinned: a shard did not confirm in time that it retains versions. Retry. (\(problem.detail))"
      return router.finish(handle, Reply(Problem(.notReady, why)))
    }
    router.setStage(.waitingForParts(count - 1), of: handle)
    if count == 1 { resume(handle) }
  }

  private func resume(_ handle: RequestHandle) {
    router.setPrepared(handle)
    router.route(handle)
  }

  /// Releases pinned snapshots, oldest first, while space is short. Accepting writes takes priority over a pin.
  package func releaseOldestPinIfShortOfSpace(_ replica: Replica) {
    guard spaceBudget.isShortOfPages(replica), let oldest = replica.machine.catalog.pins.first, replica.isLeader,
      lane.now >= replica.history.nextPinReleaseAt, !replica.raft.isTransferring,
      spaceBudget.hasSpaceForInternalCommands(of: replica)
    else { return }
    replica.history.nextPinReleaseAt = lane.now + Self.pinReleaseInterval
    lane.effects.notices.append(.pinnedSnapshotReleased(oldest.version, owner: oldest.owner))
    lane.commands.release(oldest.version)
    proposer.proposeInternal(replica)
  }

  /// The time allowed for reclaiming a released snapshot's space before the next one is released.
  private static let pinReleaseInterval = Nanoseconds.seconds(5)

  // MARK: - Garbage collection

  /// Proposes an advance command when one is due. Versions age through the log: each command carries the elapsed time
  /// and collects a bounded number of old versions. Nothing is proposed while there are no old versions.
  package func proposeAdvance(_ replica: Replica) {
    guard lane.now >= replica.history.advanceAt || shouldStartCuts(replica), replica.isLeader else { return }
    let interval = lane.settings.systemAdvanceInterval
    replica.history.advanceAt = lane.now + interval
    guard !replica.raft.isTransferring, !replica.history.advanceInFlight,
      spaceBudget.hasSpaceForInternalCommands(of: replica)
    else { return }
    // All local snapshots of a shard without writes have the same timestamp. If they overlap, they would stop garbage
    // collection in the whole cluster. A command gives the next ones a newer timestamp.
    let hasOldestSnapshot = !replica.isPlaceholder && lane.hooks.oldestSnapshot == replica.latestTimestamp()
    guard isHistoryAging(replica) else {
      _ = replica.takeElapsed(lane.now)
      if hasOldestSnapshot { proposeAdvanceNow(replica) }
      return
    }
    let areRecordsDue = replica.machine.totals.transactions.records > 0 && lane.now >= replica.history.recordsAt
    guard hasAgingVersions(replica) && isCollectionDue(replica) || hasOldestSnapshot || areRecordsDue else {
      replica.history.advanceAt = nextMultiple(of: interval)
      return replica.history.isClockLagging = true
    }
    // Garbage collection relies on the local list of pins, which may be stale after a restart or during a partition.
    guard replica === system || readPath.staleness(of: system) != nil else {
      replica.history.advanceAt = lane.now + .seconds(1)
      return readPath.requestFreshness(system)
    }
    guard replica === system || pacer.admitsNextCommand(at: replica) else {
      return replica.history.advanceAt = lane.now + BulkPacer.retryInterval
    }
    proposeAdvanceNow(replica)
  }

  /// Returns whether a shard with aging versions needs a command before `advanceInterval` has passed. A quiet shard would otherwise
  /// write its log every other second for the whole retention.
  private func isCollectionDue(_ replica: Replica) -> Bool {
    let history = replica.machine.totals.history
    guard !hasTimers(replica), let last = replica.history.advancedAt, history.records > 0, !history.isHeld else {
      return true
    }
    return lane.now >= last + lane.settings.advanceInterval || history.openBytes >= Self.chunkBytes
      || budget.retention(of: replica) < lane.settings.historyRetention || shouldStartCuts(replica)
  }

  /// A chunk is collected as a whole, so one of this size is closed early.
  private static let chunkBytes: UInt64 = 1 << 20

  /// Returns whether the shard may have a long version chain, and does not cut its chains yet although it could. A user shard does
  /// not know the cluster version, so a command switches all its replicas at the same log position.
  @inline(__always) private func shouldStartCuts(_ replica: Replica) -> Bool {
    !replica.machine.totals.history.cutsChains && replica.machine.totals.history.records >= HistoryTotals.chainLength
      && lane.catalog.clusterVersion >= .fourth
  }

  private func proposeAdvanceNow(_ replica: Replica) {
    replica.history.advanceInFlight = true
    // The time that has accumulated may precede a new pin or hold, and must not count against it.
    let mayHaveNewPin = hasTimers(replica) || replica === system && replica.appliedIndex < replica.raft.lastIndex
    if replica.history.isClockLagging, mayHaveNewPin || replica.machine.totals.history.isHeld {
      _ = replica.takeElapsed(lane.now)
    }
    replica.history.isClockLagging = false
    replica.history.advancedAt = lane.now
    if replica.machine.totals.history.isHeld, spaceBudget.isShortOfPages(replica), lane.catalog.pins.isEmpty {
      lane.commands.hold(milliseconds: 0)
      proposer.proposeInternal(replica)
    }
    lane.commands.advance(
      elapsed: replica.takeElapsed(lane.now), retention: budget.retention(of: replica).wholeMilliseconds,
      pinned: oldestSnapshot(for: replica), startsCuts: shouldStartCuts(replica))
    proposer.proposeInternal(replica)
    if lane.now >= replica.history.recordsAt { proposeRecordExpiry(replica) }
  }

  /// Returns the oldest timestamp that must stay readable, besides the pins that the system shard knows itself. Accepting
  /// writes takes priority over a transaction's snapshot.
  private func oldestSnapshot(for replica: Replica) -> Timestamp? {
    let isProtected = lane.settings.historyRetention > .zero && !spaceBudget.isShortOfPages(replica)
    let pinned = replica === system ? nil : lane.catalog.pins.first?.version
    return [pinned, isProtected ? lane.hooks.oldestSnapshot : nil].compactMap { $0 }.min()
  }

  private func proposeRecordExpiry(_ replica: Replica) {
    let retention = lane.settings.transactions.statusRetention
    guard replica.machine.totals.transactions.records > 0, replica.isLeader else { return }
    replica.history.recordsAt = nextMultiple(of: Nanoseconds(retention.rawValue / 20))
    lane.commands.expireRecords(retention: retention.wholeMilliseconds, oldestActive: lane.hooks.oldestTransaction)
    proposer.proposeInternal(replica)
  }

  /// A shard keeps its transaction records for minutes after its last commit. With the same deadlines, all such shards of a node share
  /// one turn and one round of messages, and the node is idle in between.
  private func nextMultiple(of interval: Nanoseconds) -> Instant {
    lane.now + Nanoseconds(interval.rawValue - lane.now.nanoseconds % max(1, interval.rawValue))
  }

  /// Continues with the next expired transaction records if the last command left some.
  package func recordsExpired(_ replica: Replica, isFinished: Bool) {
    if !isFinished { (replica.history.recordsAt, replica.history.advanceAt) = (lane.now, lane.now) }
  }

  /// Returns whether the shard's clock has to advance.
  package func isHistoryAging(_ replica: Replica) -> Bool {
    hasAgingVersions(replica) || replica.machine.totals.transactions.records > 0
  }

  /// Returns whether the shard has old versions, or its retention state needs to change.
  private func hasAgingVersions(_ replica: Replica) -> Bool {
    // The log of a new shard must have no command that is older than its rows.
    guard !replica.isPlaceholder else { return false }
    let history = replica.machine.totals.history
    let isWanted = lane.settings.historyRetention > .zero || !lane.catalog.pins.isEmpty
    return history.records > 0 || history.isRetained != isWanted || hasTimers(replica)
  }

  /// Returns whether pins or temporary subscriptions expire on the shard's clock.
  private func hasTimers(_ replica: Replica) -> Bool {
    replica === system && (!lane.catalog.pins.isEmpty || lane.catalog.subscriptions.contains(where: \.isTemporary))
  }

  /// Notes that an advance command was applied. If it left old versions behind, the next one is due at once.
  package func advanceApplied(_ replica: Replica, isFinished: Bool) {
    replica.history.advanceInFlight = false
    guard !isFinished else { return }
    replica.history.advanceAt = lane.now
    replica.history.advancedAt = nil
  }

  package func checkInvariants(of replica: Replica) {
    precondition(!replica.history.advanceInFlight || replica.isLeader, "only a leader has an advance command in flight")
  }
}
