import FSPrimitives
import FSStore
import FSTables

/// Runs the `SplitCopy` of each split and detach in the background, on every replica (Docs/Decisions/0190).
///
///     waiting for the tally ─► copying ─► following ─► `takeCopy`: the split is applied
///               ▲                 │           │
///               └─────────────────┴───────────┘  the tally ends, a tree is replaced or damaged, or space runs out
///
/// It owns `ReplicaApply.copy`.
///
/// Invariants:
/// - A copy is used only while both the parent's machine and the child refer to it. Whatever replaces or damages either tree
///   clears one of these references.
/// - The backlog of a copy is bounded: while it is long and cannot be worked off, the parent applies nothing.
package final class SplitCopier {
  enum Status: Equatable {
    /// The split has only a bounded amount of work left.
    case ready
    case copying(bytes: UInt64)
    /// There is no space for the copy, but the shard has large intents, which will be freed.
    case awaitsIntents
    /// Several attempts have found no space for the copy.
    case lacksSpace
  }

  private final class Preparation {
    let parent: Replica
    let child: Replica
    /// The state key of the first departing row, or a prefix of it.
    let from: [UInt8]
    var status = Status.ready
    var dueAt = Instant.zero
    var awaitedPage: PageID?
    /// Since when the store has had no pages for the copy.
    var diskFullSince: Instant?
    /// The number of attempts that have lacked space, and the time of the next one.
    var failedAttempts = 0
    var retryAt = Instant.zero

    init(parent: Replica, child: Replica, from: [UInt8]) {
      self.parent = parent
      self.child = child
      self.from = from
    }

    var copy: SplitCopy? { child.apply.copy === parent.machine.splitCopy ? child.apply.copy : nil }
  }

  private static let stepInterval = Nanoseconds.milliseconds(1)
  private static let idleInterval = Nanoseconds.milliseconds(10)
  /// How long the page file may take to grow, and how long a copy that lacked space waits for its next attempt.
  private static let spaceTimeout = Nanoseconds.seconds(1)
  /// A larger copy gives its space back when the lane has to reject writes.
  private static let negligibleBytes: UInt64 = 1 << 20
  private static let attemptsMax = 3
  private static let readAheadMax = 64

  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let pageLoader: PageLoader
  private let spaceBudget: SpaceBudget
  private let applier: Applier
  private let checkpointer: Checkpointer

  private var preparations: [Preparation] = []
  private var timerAt = Instant.never

  package init(
    lane: Lane, replicaSet: ReplicaSet, pageLoader: PageLoader, spaceBudget: SpaceBudget, applier: Applier,
    checkpointer: Checkpointer
  ) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.pageLoader = pageLoader
    self.spaceBudget = spaceBudget
    self.applier = applier
    self.checkpointer = checkpointer
  }

  /// Whether this placeholder gets its rows from the local replica of its parent.
  func isAwaitingSplit(_ child: Replica) -> Bool {
    child.isPlaceholder && child.appliedIndex == .zero && !child.isRemovedFromShard
      && lane.catalog.shard(child.shard).map {
        !$0.startsEmpty && $0.initialVoters.contains(lane.settings.me.initialVoter)
      }
        == true
  }

  /// Starts to prepare the running splits and detaches whose new shard has a replica here. Called once the replicas match the
  /// catalog.
  func followCatalog() {
    for job in lane.catalog.jobs where job.createsShard && job.state == .running {
      guard let parent = replicaSet.replica(job.shard), let child = replicaSet.replica(job.other),
        isAwaitingSplit(child), !preparations.contains(where: { $0.child === child }),
        let table = lane.catalog.shard(job.shard)?.table
      else { continue }
      let from = job.kind == .detach ? job.key : StateKey.rowPrefix(table) + job.key
      preparations.append(Preparation(parent: parent, child: child, from: from))
    }
    setTimer()
  }

  /// Returns whether the leader can propose the split. It first takes a step, so that a small shard does not wait for the timer.
  func status(of parent: Replica) -> Status {
    followCatalog()
    guard let preparation = preparations.last(where: { $0.parent === parent }) else { return .ready }
    advance(preparation)
    setTimer()
    return preparation.status
  }

  /// Whether the split of this shard has to be cancelled.
  func lacksSpace(toSplit parent: Replica) -> Bool {
    preparations.contains { $0.parent === parent && $0.status == .lacksSpace }
  }

  /// Returns the copy for a split that the parent begins to apply: the prepared one, or else an empty one.
  func takeCopy(from start: [UInt8], of parent: Replica, into child: Replica) throws(PrepareFailure) -> SplitCopy {
    if let copy = child.apply.copy, copy === parent.machine.splitCopy, copy.from == start { return copy }
    return try begin(from: start, of: parent, into: child)
  }

  private func begin(from start: [UInt8], of parent: Replica, into child: Replica) throws(PrepareFailure) -> SplitCopy {
    try pageLoader.discardRows(of: child.shard)
    let copy = parent.machine.beginSplitCopy(from: start, into: child.shard)
    child.apply.copy = copy
    return copy
  }

  // MARK: Steps

  private func setTimer() {
    guard let dueAt = preparations.map({ $0.dueAt }).min(), dueAt < timerAt else { return }
    timerAt = dueAt
    lane.tasks.at(dueAt) { [self] in
      guard timerAt == dueAt else { return }
      timerAt = .never
      for preparation in preparations where lane.now >= preparation.dueAt { advance(preparation) }
      setTimer()
    }
  }

  private func advance(_ preparation: Preparation) {
    let parent = preparation.parent
    preparation.dueAt = lane.now + Self.idleInterval
    if parent.isGone || preparation.child.isGone || !isAwaitingSplit(preparation.child) {
      endCopy(preparation)
      preparation.status = .ready
      preparations.removeAll { $0 === preparation }
    } else if parent.lacksState || !parent.machine.isPreparingSplit(from: preparation.from) {
      // Only a replica that has lost its tally is asked to split now. It does all the work when it applies the split.
      endCopy(preparation)
      preparation.status = .ready
    } else if parent.apply.cut == nil, lane.now >= preparation.retryAt, lane.isOpen, lane.fault == nil {
      continueCopy(preparation)
    }
    let isBacklogLong = parent.machine.splitCopy?.backlogCount ?? 0 > lane.settings.limits.splitCopyBacklogMax
    if !parent.isGone { applier.setStalledBySplitCopy(isBacklogLong && parent.apply.cut == nil, at: parent) }
  }

  private func continueCopy(_ preparation: Preparation) {
    if let page = preparation.awaitedPage, pageLoader.isLoading(page) {
      preparation.dueAt = lane.now + Self.stepInterval
      return
    }
    guard isUrgent(at: preparation.parent) || lane.budget.admits(.splitCopy) else {
      preparation.dueAt = lane.now
      return
    }
    preparation.awaitedPage = nil
    guard hasSpace(for: preparation) else { return releaseSpace(of: preparation) }
    do throws(SplitCopy.Stall) {
      if try step(preparation) { preparation.dueAt = lane.now + Self.stepInterval }
      preparation.diskFullSince = nil
    } catch {
      guard wait(for: error, preparation) else { return releaseSpace(of: preparation) }
    }
    let copy = preparation.copy
    for page in copy?.missingPagesAhead(lane.store) ?? [] {
      pageLoader.load(page, for: .shard(preparation.parent.shard))
    }
    if copy?.hasReadAll == true { preparation.failedAttempts = 0 }
    preparation.status = copy?.hasReadAll == true ? .ready : .copying(bytes: copy?.copiedBytes ?? 0)
  }

  /// Returns false if there was nothing to do.
  private func step(_ preparation: Preparation) throws(SplitCopy.Stall) -> Bool {
    let copy: SplitCopy
    do throws(PrepareFailure) {
      copy = try takeCopy(from: preparation.from, of: preparation.parent, into: preparation.child)
    } catch { throw SplitCopy.Stall(failure: error, shard: preparation.child.shard) }
    guard !copy.hasReadAll || copy.backlogCount > 0 else { return false }
    spaceBudget.noteChange()
    let hasFrames = !checkpointer.isShortOfFrames
    let bytesBefore = copy.copiedBytes
    defer { lane.budget.spendInBackground(.entries(bytes: max(0, Int(copy.copiedBytes) - Int(bytesBefore)))) }
    _ = try copy.step(lane.store, bytesMax: hasFrames ? stepBytes(at: preparation.parent) : 0)
    return true
  }

  /// Returns whether the shard's commands would soon have to wait for the copy. See also `stepBytes`.
  private func isUrgent(at parent: Replica) -> Bool {
    !parent.isLeader || parent.machine.splitCopy?.backlogCount ?? 0 > lane.settings.limits.splitCopyBacklogMax / 4
  }

  /// Only the leader slows down for its clients. A follower that fell behind it would block its own when it applies the split.
  private func stepBytes(at parent: Replica) -> Int {
    let fullBytes = lane.settings.limits.splitCopyStepBytes
    guard parent.isLeader else { return fullBytes }
    return lane.budget.backgroundStep(of: fullBytes, costing: .entries(bytes: fullBytes))
  }

  /// Requests what a step has lacked. Returns false if the disk stays full.
  private func wait(for stall: SplitCopy.Stall, _ preparation: Preparation) -> Bool {
    switch stall.failure {
    case .missing(let missing):
      for page in [missing] + lane.store.takeReadAhead() { pageLoader.load(page, for: .shard(stall.shard)) }
      if pageLoader.count < Self.readAheadMax, let copy = preparation.copy {
        let pages = copy.missingPages(lane.store)
        for page in pages + lane.store.takeReadAhead() { pageLoader.load(page, for: .shard(copy.child)) }
      }
      preparation.awaitedPage = missing.page
      preparation.dueAt = lane.now + Self.stepInterval
    case .outOfMemory:
      if !lane.store.allowLargeBatch(), !lane.store.isCheckpointing { checkpointer.requestCheckpoints(1) }
    case .diskFull:
      let since = preparation.diskFullSince ?? lane.now
      preparation.diskFullSince = since
      return lane.now - since < Self.spaceTimeout
    }
    return true
  }

  // MARK: Space

  /// A new copy needs twice its estimated size, which covers the tombstones and leaves space for writes.
  private func hasSpace(for preparation: Preparation) -> Bool {
    if let copy = preparation.copy { return !spaceBudget.lacksDiskSpace || copy.copiedBytes <= Self.negligibleBytes }
    let bytes = SplitCopy.estimatedBytes(of: preparation.parent.machine.totals)
    return !spaceBudget.lacksSpace(for: 2 * bytes) && (!spaceBudget.lacksDiskSpace || bytes <= Self.negligibleBytes)
  }

  private func releaseSpace(of preparation: Preparation) {
    endCopy(preparation)
    // After a failure, the next attempt or the removal of the shard discards the entries.
    try? pageLoader.discardRows(of: preparation.child.shard)
    preparation.diskFullSince = nil
    preparation.retryAt = lane.now + Self.spaceTimeout
    if preparation.parent.machine.totals.transactions.pendingBytes > Self.negligibleBytes {
      preparation.failedAttempts = 0
      preparation.status = .awaitsIntents
    } else {
      preparation.failedAttempts += 1
      preparation.status = preparation.failedAttempts < Self.attemptsMax ? .copying(bytes: 0) : .lacksSpace
    }
  }

  private func endCopy(_ preparation: Preparation) {
    let machine = preparation.parent.machine
    if machine.splitCopy?.child == preparation.child.shard { machine.endSplitCopy() }
    preparation.child.apply.copy = nil
  }
}
