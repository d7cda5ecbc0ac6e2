import FSJournal
import FSPrimitives
import FSStore

/// When and how eagerly a node returns disk space to the file system.
package struct CompactionSettings: Sendable {
  /// The time between two checks, and so between two of the compactor's checkpoints.
  package var interval = Nanoseconds.seconds(5)
  /// A node that writes more bytes of log in one interval is busy: it checkpoints anyway, and reuses its free pages.
  package var busyLogBytes: UInt64 = 4 << 20
  /// Under light load, the compactor acts only in one of this many intervals, because every write leaves garbage.
  package var intervalsUnderLoad = 12
  /// Fewer pages of garbage or of free space are not worth a checkpoint.
  package var pagesMin = 256

  package init() {}
}

/// Returns disk space on a node that writes little or nothing (Docs/Decisions/0039).
///
/// Checkpoints normally follow the growth of the log, and only checkpoints free pages. At each interval the compactor
/// takes the first of these steps that applies:
/// 1. If there is garbage, it requests a checkpoint.
/// 2. If the free pages exceed a quarter of the live ones, it moves live pages from the end of the file into them.
/// 3. If the end of the file is free, it requests checkpoints until neither superblock includes it. The store then
///    truncates the file.
///
/// A pass that moves pages is abandoned when the node becomes busy or starts to send a snapshot.
///
/// While the lanes contend for their node's last disk space (`DiskLoan`), the compactor returns much smaller amounts. It then
/// also works on a busy lane, and checks more often on the others.
///
/// Invariants:
/// - At most `passesMax` passes run without a long pause between them, unless space is freed meanwhile.
/// - The next step is due within one interval.
package final class Compactor {
  private struct Pass {
    /// The trees that are not finished; the last one is the current one.
    var trees: [TreeCompaction]
    var moves = 0
  }

  private static let passesMax = 3
  private static let leavesPerStep = 32
  private static let stepInterval = Nanoseconds.milliseconds(1)
  /// The number of intervals without writes after which recycled log segments are deleted.
  private static let idleIntervalsForLog = 12
  /// The number of intervals to wait after passes that could not clear the end of the file.
  private static let backoffIntervals: UInt64 = 720
  /// The checks in each interval while space is contended and the lane is not busy.
  private static let contendedChecks: UInt64 = 5

  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let pageLoader: PageLoader
  private let spaceBudget: SpaceBudget
  private let raftDriver: RaftDriver
  private let checkpointer: Checkpointer

  private let settings: CompactionSettings
  /// When `step` has to be called next.
  package private(set) var dueAt: Instant
  private var logBytesAtLastCheck: UInt64 = 0
  private var checkedAt: Instant
  private var checks = 0
  private var idleIntervals = 0
  /// Whether the lane was busy in the last interval.
  private var isBusy = false
  private var pass: Pass?
  /// The number of consecutive passes after which live pages remained at the end of the file.
  private var passes = 0
  private var nextPassAt = Instant.zero
  /// The most live pages since the last long pause began.
  private var peakLivePages = 0
  /// The page below which the last pass has tried to move the others.
  private var lastEnd: UInt32 = 0

  package init(
    lane: Lane, replicaSet: ReplicaSet, pageLoader: PageLoader, spaceBudget: SpaceBudget, raftDriver: RaftDriver,
    checkpointer: Checkpointer
  ) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.pageLoader = pageLoader
    self.spaceBudget = spaceBudget
    self.raftDriver = raftDriver
    self.checkpointer = checkpointer
    settings = lane.settings.limits.compaction
    checkedAt = lane.now
    dueAt = lane.now + settings.interval
  }

  package var isMovingPages: Bool { pass != nil }

  /// Does a bounded amount of work.
  package func step() {
    spaceBudget.noteChange()
    if pass == nil && !isContended || lane.now >= checkedAt + settings.interval { measureLoad() }
    dueAt = lane.now + checkInterval
    peakLivePages = max(peakLivePages, lane.store.usage.live)
    guard !isBusy || isContended else { return abandonPass() }
    if lane.store.hasPinnedTrees { abandonPass() }
    if let current = pass.take() {
      movePages(current)
    } else if isContended {
      checkWhileContended()
    } else {
      check()
    }
  }

  private var isContended: Bool { lane.store.quota.isContended }

  private var checkInterval: Nanoseconds {
    isContended && !isBusy ? Nanoseconds(settings.interval.rawValue / Self.contendedChecks) : settings.interval
  }

  /// Ends an interval.
  private func measureLoad() {
    let logBytes = lane.journal.statistics.bytesWritten
    let written = logBytes - logBytesAtLastCheck
    (logBytesAtLastCheck, checkedAt) = (logBytes, lane.now)
    checks += 1
    idleIntervals = written <= settings.busyLogBytes / 64 ? idleIntervals + 1 : 0
    isBusy = written > settings.busyLogBytes
  }

  private func abandonPass() {
    guard let current = pass.take() else { return }
    passes = 0
    finish(current)
  }

  private func check() {
    let store = lane.store
    guard idleIntervals > 0 || checks % settings.intervalsUnderLoad == 0 else { return }
    guard !store.isCheckpointing, !store.mayHaveDiscarded else { return }
    let usage = store.usage
    if usage.garbage >= max(settings.pagesMin, idleIntervals > 0 ? 0 : usage.live / 4) {
      return checkpointer.requestCheckpoints(1)
    }
    if !store.hasPinnedTrees, usage.free >= max(settings.pagesMin, usage.live / 4) {
      let end = UInt32(usage.live + usage.live / 16 + settings.pagesMin / 2)
      guard store.hasLivePage(from: end) else {
        passes = 0
        return checkpointer.requestCheckpoints(1)
      }
      if lane.now >= nextPassAt || beginsSeries(end: end) { return startPass(end: end) }
      if endsWithUnusedPages(usage, count: settings.pagesMin) { return checkpointer.requestCheckpoints(1) }
    }
    if idleIntervals >= Self.idleIntervalsForLog { raftDriver.removeUnusedSegments() }
  }

  /// A lane that writes needs about as many free pages as it has garbage, for its next checkpoint. It keeps those, and the pages
  /// that its store preallocates.
  private func checkWhileContended() {
    let store = lane.store
    guard !store.isCheckpointing, !store.mayHaveDiscarded else { return }
    let usage = store.usage
    let least = max(settings.pagesMin, usage.live / 32)
    if !store.hasPinnedTrees, min(usage.free, store.fileDemand.surplus) >= max(least, usage.garbage) {
      let end = UInt32(usage.live + usage.garbage + least / 2)
      guard store.hasLivePage(from: end) else {
        passes = 0
        return checkpointer.requestCheckpoints(1)
      }
      // Space that has been freed since the pause began must not wait for its end.
      if lane.now >= nextPassAt || usage.live + least <= peakLivePages || beginsSeries(end: end) {
        return startPass(end: end)
      }
      if endsWithUnusedPages(usage, count: least) { return checkpointer.requestCheckpoints(1) }
    }
    if usage.garbage >= least { return checkpointer.requestCheckpoints(1) }
    if idleIntervals >= Self.idleIntervalsForLog { raftDriver.removeUnusedSegments() }
  }

  /// Whether the file can now become much shorter than the last pass has tried, as during the purge of a dropped table. The earlier
  /// passes then show nothing about pages that cannot move.
  private func beginsSeries(end: UInt32) -> Bool { end < lastEnd / 2 }

  /// Whether checkpoints alone would shorten the file by `count` pages. The last pass of a series leaves its garbage there.
  private func endsWithUnusedPages(_ usage: PageFileUsage, count: Int) -> Bool {
    !lane.store.hasLivePage(from: UInt32(usage.live + usage.garbage + usage.held + usage.free - count))
  }

  /// The first pass reads only the pages that it moves. Later passes read every leaf, to find overflow pages. A page
  /// that no tree leads to can never be moved, so the third pass is followed by a long pause.
  private func startPass(end: UInt32) {
    if beginsSeries(end: end) {
      passes = 0
      nextPassAt = .zero
    }
    lastEnd = end
    let shards = [nil] + replicaSet.replicas.map { Optional($0.shard) }
    pass = Pass(trees: shards.map { TreeCompaction(shard: $0, end: end, readsEveryLeaf: passes > 0) })
    passes += 1
    if passes == Self.passesMax {
      passes = 0
      nextPassAt = lane.now + Nanoseconds(settings.interval.rawValue * Self.backoffIntervals)
      peakLivePages = lane.store.usage.live
    }
    dueAt = lane.now + Self.stepInterval
    // Dirty pages cannot move.
    checkpointer.requestCheckpoints(1)
  }

  private func movePages(_ pending: Pass) {
    guard !lane.store.hasManyDirtyPages else {
      pass = pending
      return awaitCheckpoint()
    }
    guard lane.budget.admits(.compaction) else {
      pass = pending
      dueAt = lane.now
      return
    }
    var current = pending
    dueAt = lane.now + Self.stepInterval
    for _ in 0..<lane.budget.backgroundStep(of: Self.leavesPerStep, costing: .pages(Self.leavesPerStep)) {
      lane.budget.spendInBackground(.pages(1))
      guard var tree = current.trees.popLast() else { return finish(current) }
      if let shard = tree.shard, replicaSet.replica(shard)?.lacksState != false { continue }
      do throws(PrepareFailure) { try lane.store.compactNextLeaf(&tree) } catch {
        current.trees.append(tree)
        if case .diskFull = error { return finish(current) }
        pass = current
        if case .missing(let page) = error {
          return pageLoader.load(page, for: tree.shard.map(PageUser.shard) ?? .store)
        }
        return awaitCheckpoint()
      }
      if tree.isFinished { current.moves += tree.moves } else { current.trees.append(tree) }
    }
    pass = current
  }

  /// Pauses the pass until a checkpoint has written the dirty pages.
  private func awaitCheckpoint() {
    dueAt = lane.now + Nanoseconds(settings.interval.rawValue / 10)
    if !lane.store.isCheckpointing { checkpointer.requestCheckpoints(1) }
  }

  private func finish(_ pass: Pass) {
    dueAt = lane.now + checkInterval
    if pass.moves > 0 { lane.effects.notices.append(.compacted(moves: pass.moves)) }
  }

  package func checkInvariants() {
    precondition(passes < Self.passesMax, "the last pass of a series starts a long pause")
    precondition(dueAt <= lane.now + max(settings.interval, Self.stepInterval), "a step is due within one interval")
  }
}
