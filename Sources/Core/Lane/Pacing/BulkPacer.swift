import DequeModule
import FSPrimitives
import FSRaft
import FSStore
import FSTables

/// Decides when a shard's leader proposes the commands of large work, and how large they are (Docs/Decisions/0276).
///
/// The log is applied in order, so a small command waits for every command before it. A `BulkCommand` therefore waits outside the log:
///
///     queued ─► a place in the window ─► its pages are loaded ─► reduced to one step, and proposed ─► applied: the place is free
///
/// The window counts commands in the log, and not their requests. A sender that times out and sends its request again thus adds
/// nothing to the log while the first command is unapplied. The window is closed while followers lag in applying, or while the cache
/// is short of clean frames.
///
/// It owns `Replica.bulk`.
///
/// Invariants:
/// - A shard's unapplied bulk commands never exceed `idleWindow`.
/// - Nothing holds back a shard's bulk commands for longer than `holdTimeMax`, apart from their window and their pages.
/// - A request that waits here has not been executed.
package final class BulkPacer {
  private let lane: Lane
  private let store: Store
  private let pageLoader: PageLoader
  private let router: RequestRouter

  /// The replicas that have a `BulkQueue`.
  private var paced: [Replica] = []
  private var hasTimer = false

  /// The unapplied bulk commands of a shard, while clients are active and otherwise. Several hide the time of a Raft round. The
  /// first grows by one for each further large transaction, up to the second.
  private static let activeWindow = 3
  private static let idleWindow = 8
  /// One command is proposed after this time in any case, so that large work ends also beside a replica that is stuck.
  private static let holdTimeMax = Nanoseconds.milliseconds(500)
  /// How often waiting requests are looked at if no event causes a turn.
  package static let retryInterval = Nanoseconds.milliseconds(10)
  /// Each round of reads reveals one more level of the tree. Applying reads whatever is still missing.
  private static let readRoundsMax = 4
  /// A command of the full size needs a cache of about this many frames, so as not to wait for checkpoints.
  private static let framesForFullCommand = 2_048
  /// A command may use this fraction of the cache's pages. Each of them takes up to three frames while it is applied.
  private static let cacheDivisor = 24
  /// The leaves that a commit in one phase may change beside clients, if it has many rows. A disk reads them in about four rounds.
  private static let commitLeavesMax = 128

  package init(lane: Lane, pageLoader: PageLoader, router: RequestRouter) {
    self.lane = lane
    store = lane.store
    self.pageLoader = pageLoader
    self.router = router
  }

  // MARK: - Commands of transactions

  /// Returns how many rows the request's command may store, or how many intents it may resolve, if it is proposed now. Returns nil
  /// if the request has to wait, and will then be routed again.
  ///
  /// - Parameter isAwaited: Whether other requests wait for the transaction's intents. Its commands then keep their full size.
  @inline(__always)
  func admit(_ handle: RequestHandle, _ request: ShardRequest, at replica: Replica, isAwaited: @autoclosure () -> Bool)
    -> Int?
  {
    guard let command = BulkCommand(request, at: replica, store) else { return .max }
    #if PLANTED_BUGS
      if PlantedBug.bulkCommandsMissSerially.isPlanted { return .max }
    #endif
    switch request.action {
    // A decision must not wait. The commands that follow it resolve the intents.
    case .decide, .abort, .forceAbort: return 1
    default: return admit(handle, request, stepSize(of: command, isAwaited: isAwaited()), command, replica)
    }
  }

  /// Returns whether a commit in one phase may be proposed. It cannot be divided, and followers have none of its pages. If its rows
  /// are many and scattered, its transaction must therefore store them as intents, whose commands are paced.
  @inline(__always) func admitsCommit(of writes: [RowWrite], at replica: Replica) -> Bool {
    writes.count <= TransactionLimits.resolvedIntentsMax || !isScattered(writes, at: replica)
  }

  @inline(never) private func isScattered(_ writes: [RowWrite], at replica: Replica) -> Bool {
    guard lane.budget.areClientsActive, store.mayMissPages else { return false }
    var leaves = PagePrefetch(store, replica.shard, pagesMax: min(Self.commitLeavesMax, store.usableFrames / 6 + 1))
    for write in writes where !leaves.isFull { write.key.withBytes { leaves.add($0, for: .inserting) } }
    lane.budget.spend(.examining(pages: leaves.pageCount))
    return leaves.isFull
  }

  private func admit(
    _ handle: RequestHandle, _ request: ShardRequest, _ stepSize: Int, _ command: BulkCommand, _ replica: Replica
  ) -> Int? {
    let queue = queue(of: replica)
    removeFinished(from: queue, of: replica, besides: handle)
    queue.add(handle, of: request.transaction)
    guard
      let position = queue.waiters.prefix(freePlaces(in: queue, of: replica)).firstIndex(where: { $0.handle == handle })
    else { return hold(handle) }
    var waiter = queue.waiters[position]
    if !waiter.hasAllPages, waiter.readRounds < Self.readRoundsMax, store.mayMissPages {
      loadPages(of: request, command, stepSize: stepSize, for: &waiter, in: replica)
      queue.waiters[position] = waiter
      guard waiter.pages.isEmpty else { return hold(handle) }
    }
    queue.waiters.remove(at: position)
    queue.batches.append(replica.proposals.finishedBatches + 1)
    queue.lastAdmittedAt = lane.now
    queue.lastTransaction = request.transaction
    return min(stepSize, waiter.countMax)
  }

  private func stepSize(of command: BulkCommand, isAwaited: Bool) -> Int {
    guard lane.budget.areClientsActive else { return command.entryCount }
    let forTurn =
      isAwaited ? command.fullCount : lane.budget.backgroundStep(of: command.fullCount, costing: command.fullWork)
    let forCache = command.fullCount * store.usableFrames / Self.framesForFullCommand
    let size = max(1, min(forTurn, forCache))
    // The sender has sized its rows in the same way, and a small remainder would cost it another request.
    return !command.resolves && command.entryCount <= size + size / 2
      ? command.entryCount : min(size, command.entryCount)
  }

  /// Requests the pages that the command lacks, and limits it to those that the cache can spare.
  private func loadPages(
    of request: ShardRequest, _ command: BulkCommand, stepSize: Int, for waiter: inout BulkQueue.Waiter,
    in replica: Replica
  ) {
    // The intents of a resolving command follow those of the commands in the window.
    let commandCount = command.resolves ? CommandReadAhead.commandsCovered : 1
    let pagesMax = commandCount * max(8, store.usableFrames / Self.cacheDivisor)
    let found = replica.machine.pages(
      for: request, entriesMax: stepSize * commandCount, pagesMax: pagesMax, store: store)
    for missing in found.pages.missing { pageLoader.load(missing, for: .shard(replica.shard)) }
    lane.budget.spend(.examining(pages: found.pages.pageCount))
    waiter.pages = found.pages.missing.map(\.page)
    waiter.hasAllPages = found.pages.isComplete
    waiter.readRounds += 1
    let isLimited = found.pages.isComplete && found.pages.isFull
    waiter.countMax = isLimited ? max(1, found.entryCount / commandCount) : stepSize
  }

  private func hold(_ handle: RequestHandle) -> Int? {
    router.setStage(.waitingForPacer, of: handle)
    startTimer()
    return nil
  }

  private func startTimer() {
    guard !hasTimer else { return }
    hasTimer = true
    // The turn that runs this task also calls `resumeWaiters`.
    lane.tasks.at(lane.now + Self.retryInterval) { [self] in
      hasTimer = false
      if paced.contains(where: { $0.bulk?.waiters.isEmpty == false }) { startTimer() }
    }
  }

  /// Routes the requests that may continue. Called at the end of each turn, before the commands of the turn are proposed.
  @inline(__always) package func resumeWaiters() { if !paced.isEmpty { resumeWaitersOfAll() } }

  @inline(never) private func resumeWaitersOfAll() {
    for replica in paced {
      guard let queue = replica.bulk else { continue }
      removeFinished(from: queue, of: replica, besides: nil)
      // `Rerouter` takes the requests of a replica that no longer leads.
      let isUnused =
        queue.waiters.isEmpty && queue.batches.isEmpty
        && lane.now >= max(queue.lastAdmittedAt, queue.seriesAdmittedAt) + Self.holdTimeMax
      guard replica.isLeader, !replica.isGone, !isUnused else {
        replica.bulk = nil
        for waiter in queue.waiters where isHeld(waiter.handle) { router.route(waiter.handle) }
        continue
      }
      guard !queue.waiters.isEmpty else { continue }
      for waiter in Array(queue.waiters.prefix(freePlaces(in: queue, of: replica)))
      where isHeld(waiter.handle) && !waiter.pages.contains(where: pageLoader.isLoading) {
        router.route(waiter.handle)
      }
    }
    paced.removeAll { $0.bulk == nil }
  }

  private func isHeld(_ handle: RequestHandle) -> Bool { router.requests[handle]?.stage == .waitingForPacer }

  // MARK: - Other background commands

  /// Returns whether the leader may propose the next command of a series that it runs by itself, one at a time, such as garbage
  /// collection. If not, the caller asks again after `retryInterval`.
  package func admitsNextCommand(at replica: Replica) -> Bool {
    guard replica.bulk != nil || obstacle(at: replica) != nil else { return true }
    let queue = queue(of: replica)
    guard !isClosed(queue, of: replica, lastAdmittedAt: queue.seriesAdmittedAt) else { return false }
    queue.seriesAdmittedAt = lane.now
    return true
  }

  // MARK: - The window

  private func queue(of replica: Replica) -> BulkQueue {
    if let queue = replica.bulk { return queue }
    let queue = BulkQueue(at: lane.now)
    replica.bulk = queue
    if !paced.contains(where: { $0 === replica }) { paced.append(replica) }
    return queue
  }

  /// Forgets the commands that have been applied or dropped, and the requests that have ended or wait for something else.
  private func removeFinished(from queue: BulkQueue, of replica: Replica, besides current: RequestHandle?) {
    while let batch = queue.batches.first, !replica.proposals.isUnapplied(batch: batch) { queue.batches.removeFirst() }
    queue.waiters.removeAll { waiter in
      waiter.handle != current && !isHeld(waiter.handle)
        && router.requests[waiter.handle]?.stage != .waitingForTurn(isReadable: false)
    }
  }

  private func freePlaces(in queue: BulkQueue, of replica: Replica) -> Int {
    guard !isClosed(queue, of: replica, lastAdmittedAt: queue.lastAdmittedAt) else { return 0 }
    guard lane.budget.areClientsActive else { return max(0, Self.idleWindow - queue.batches.count) }
    let others = max(0, queue.countTransactions(upTo: Self.idleWindow - Self.activeWindow + 1) - 1)
    return max(0, Self.activeWindow + others - queue.batches.count)
  }

  private enum Obstacle {
    /// Further commands would make applying wait for a checkpoint.
    case dirtyPages
    /// Without the followers that lag, the replicas are no majority. None of them could then take over quickly.
    case laggingMajority
    /// Some followers lag, and so cannot serve reads.
    case laggingMinority
  }

  private func obstacle(at replica: Replica) -> Obstacle? {
    guard !store.isShortOfCleanFrames else { return .dirtyPages }
    var current = 1
    var lagging = 0
    replica.raft.forEachResponsiveVoter { _, capacity in
      if capacity == .applying || capacity == .busy { lagging += 1 } else { current += 1 }
    }
    guard lagging > 0 else { return nil }
    return current > replica.raft.configuration.voters.count / 2 ? .laggingMinority : .laggingMajority
  }

  private func isClosed(_ queue: BulkQueue, of replica: Replica, lastAdmittedAt: Instant) -> Bool {
    let obstacle = obstacle(at: replica)
    let waitsForMinority = queue.waitCredit.waits(
      if: obstacle == .laggingMinority && lane.budget.areClientsActive, at: lane.now)
    guard obstacle == .dirtyPages || obstacle == .laggingMajority else { return waitsForMinority }
    return lane.now < lastAdmittedAt + Self.holdTimeMax
  }

  package func checkInvariants(of replica: Replica) {
    guard let queue = replica.bulk else { return }
    precondition(queue.batches.count <= Self.idleWindow, "the bulk commands in the log fit into their window")
    precondition(paced.contains { $0 === replica }, "a replica with bulk commands is listed")
  }
}
