import FSJournal
import FSPrimitives
import FSStore

/// The pace of re-encryption.
package struct ReencryptionSettings: Sendable {
  /// The rate at which pages are visited or erased, and log files are recreated.
  package var bytesPerSecond: UInt64 = 32 << 20
  /// A checkpoint is requested after this many pages. The page file grows by about three times as many.
  package var pagesPerCheckpoint = 16_384
  /// After this time, old log entries are no longer retained for followers that do not respond.
  package var logRetention = Nanoseconds.seconds(60)

  package init() {}
}

/// The state of a re-encryption pass.
package struct ReencryptionStatus: Equatable, Sendable {
  package enum Stage: String, Sendable {
    /// Live pages are being rewritten.
    case rewriting
    /// A superblock or a snapshot that is being sent still references old pages.
    case checkpointing
    /// Free pages are being overwritten.
    case erasing
    /// Only log files remain to be replaced.
    case log
    /// The page file and the log contain nothing from before the pass.
    case finished
  }

  /// A condition outside the pass that keeps it from continuing.
  package enum Obstacle: String, Sendable {
    case diskSpace = "disk space"
    case snapshot = "a snapshot transfer"
    case repair = "the repair of a replica"
    case followers = "followers that need the old log"
  }

  package var stage: Stage
  package var obstacle: Obstacle?
  /// An estimate from 0 to 100, which is 100 only when the pass has finished.
  package var percent: UInt64
}

/// Removes everything that was written before a key rotation from the page file and the log (Docs/Decisions/0065).
///
/// It knows nothing about keys. The driver encrypts every write with the current key, and may destroy the other keys
/// when the pass has finished.
///
///     pages   rewrite the live ones ─► two checkpoints, and no pinned tree ─► erase the free ones ─┬─► finished
///     log     close the segment ─► checkpoints and followers release it ─► recreate every file ────┘
///
/// Nothing is recorded on disk. After a restart the driver starts the pass again, and new pages are only read.
///
/// Invariants:
/// - Free pages are erased only when no old page is live, in a superblock or in a pinned tree.
/// - A step is scheduled exactly while a pass is unfinished.
package final class Reencryptor {
  private enum PageStage: Equatable {
    case starting(cutoff: Epoch)
    case rewriting
    /// The checkpoint of this epoch is the second one without old pages.
    case checkpointing(through: Epoch)
    case erasing
    case finished
  }

  private struct Pass {
    var stage: PageStage
    let begunAt: Instant
    var walk = OldPageWalk()
    /// The amounts of work when each part began.
    var pages = 0
    var pagesToErase = 0
    let files: Int
    /// `Store.oldPageCount` when a checkpoint was last requested.
    var pagesAtCheckpoint = 0
    var awaitedPage: PageID?
    var obstacle: ReencryptionStatus.Obstacle?
    /// Whether the log had no old file at the previous step.
    var wasLogReplaced = false
    /// The earliest times for more work on pages and on log files, and for releasing the log again.
    var pagesAt = Instant.zero
    var filesAt = Instant.zero
    var releaseAt = Instant.zero
  }

  private static let leavesPerStep = 16
  private static let pollInterval = Nanoseconds.milliseconds(50)
  /// The time that the journal gets to carry the last entries of idle shards. Those that remain are too large for that.
  private static let carryTime = Nanoseconds.seconds(2)
  /// How much unused time the pace may make up for.
  private static let burstTime = Nanoseconds.milliseconds(10)

  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let pageLoader: PageLoader
  private let spaceBudget: SpaceBudget
  private let raftDriver: RaftDriver
  private let checkpointer: Checkpointer
  private let spaceManager: SpaceManager

  private let settings: ReencryptionSettings
  /// When `step` has to be called next.
  package private(set) var dueAt = Instant.never
  private var pass: Pass?
  private var hasFinished = false

  package init(
    lane: Lane, replicaSet: ReplicaSet, pageLoader: PageLoader, spaceBudget: SpaceBudget, raftDriver: RaftDriver,
    checkpointer: Checkpointer, spaceManager: SpaceManager
  ) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.pageLoader = pageLoader
    self.spaceBudget = spaceBudget
    self.raftDriver = raftDriver
    self.checkpointer = checkpointer
    self.spaceManager = spaceManager
    settings = lane.settings.limits.reencryption
  }

  /// Starts a pass over the pages born before `cutoff` and over the whole log. It replaces an unfinished pass.
  package func begin(before cutoff: Epoch) {
    lane.journal.beginReplacingFiles()
    // A crash may have undone the checkpoint that preceded the cutoff.
    pass = Pass(
      stage: .starting(cutoff: min(cutoff, lane.store.epoch)), begunAt: lane.now, files: lane.journal.oldFileCount)
    (dueAt, hasFinished) = (lane.now, false)
  }

  /// Does a bounded amount of work.
  package func step() {
    guard var current = pass else { return }
    spaceBudget.noteChange()
    dueAt = lane.now + Self.pollInterval
    (current.obstacle, current.awaitedPage) = (nil, nil)
    advancePages(&current)
    if lane.now >= current.filesAt { advanceLog(&current) }
    // The last old file may have been freed in this turn. The driver deletes it only when the turn ends.
    let isLogReplaced = current.wasLogReplaced
    current.wasLogReplaced = lane.journal.oldFileCount == 0
    pass = current
    guard current.stage == .finished, isLogReplaced else { return }
    (pass, dueAt, hasFinished) = (nil, .never, true)
    lane.effects.notices.append(.reencrypted(after: lane.now - current.begunAt))
  }

  package func pageArrived(_ page: PageID) {
    guard dueAt != .never, let pass, pass.awaitedPage == page else { return }
    dueAt = min(dueAt, max(lane.now, pass.pagesAt))
  }

  // MARK: Pages

  private func advancePages(_ pass: inout Pass) {
    let store = lane.store
    switch pass.stage {
    case .starting(let cutoff):
      do throws(PageMissing) { try store.trackOldPages(before: cutoff) } catch { return load(error, &pass) }
      (pass.stage, pass.pages, pass.pagesAtCheckpoint) = (.rewriting, store.oldPageCount, store.oldPageCount)
      dueAt = lane.now
    case .rewriting where store.oldPageCount == 0: pass.stage = .checkpointing(through: store.epoch.next)
    case .rewriting: rewrite(&pass)
    case .checkpointing(let epoch):
      if store.epoch <= epoch { checkpointer.requestCheckpoints(1) }
      guard store.durableEpoch >= epoch else { return }
      guard !store.hasPinnedTrees else { return pass.obstacle = .snapshot }
      store.beginErasing()
      (pass.stage, pass.pagesToErase) = (.erasing, store.pagesToErase)
    case .erasing: erase(&pass)
    case .finished: break
    }
  }

  private func rewrite(_ pass: inout Pass) {
    let store = lane.store
    pass.obstacle = obstacleToRewriting
    guard pass.obstacle == nil else { return }
    guard lane.now >= pass.pagesAt else { return dueAt = min(dueAt, pass.pagesAt) }
    if store.hasManyDirtyPages || pass.pagesAtCheckpoint - store.oldPageCount >= settings.pagesPerCheckpoint {
      return awaitCheckpoint(&pass)
    }
    guard lane.budget.admits(.reencryption) else { return dueAt = lane.now }
    let leaves = lane.budget.backgroundStep(of: Self.leavesPerStep, costing: .pages(Self.leavesPerStep))
    for _ in 0..<leaves where store.oldPageCount > 0 {
      lane.budget.spendInBackground(.pages(1))
      do throws(PrepareFailure) { guard try store.rewriteOldPages(&pass.walk) else { return } } catch {
        if case .missing(let page) = error { return load(page, &pass) }
        // The file is about to grow, or the store asks for a checkpoint itself.
        if case .diskFull = error { return pass.obstacle = store.freeSpace.more > 0 ? nil : .diskSpace }
        return awaitCheckpoint(&pass)
      }
      charge(pages: 1, to: &pass)
    }
    dueAt = min(dueAt, max(lane.now, pass.pagesAt))
  }

  private var obstacleToRewriting: ReencryptionStatus.Obstacle? {
    // A damaged tree cannot be walked.
    if replicaSet.readySet.corruptReplicas > 0 { return .repair }
    // A rewritten page would occupy its old place too.
    if lane.store.hasPinnedTrees { return .snapshot }
    // The remaining space is for clients' writes.
    return lane.store.freeSpace.isTight ? .diskSpace : nil
  }

  private func erase(_ pass: inout Pass) {
    let store = lane.store
    guard !store.hasErased else { return pass.stage = .finished }
    guard store.pagesToErase > 0, lane.now >= pass.pagesAt, !store.isCheckpointing else { return }
    let count = min(settings.pagesPerCheckpoint, store.pagesToErase)
    store.eraseInNextCheckpoint(count)
    checkpointer.requestCheckpoints(1)
    charge(pages: count, to: &pass)
  }

  private func awaitCheckpoint(_ pass: inout Pass) {
    guard !lane.store.isCheckpointing else { return }
    checkpointer.requestCheckpoints(1)
    pass.pagesAtCheckpoint = lane.store.oldPageCount
  }

  private func load(_ missing: PageMissing, _ pass: inout Pass) {
    pass.awaitedPage = missing.page
    pageLoader.load(missing, for: pass.walk.shard.map(PageUser.shard) ?? .store)
  }

  private func charge(pages: Int, to pass: inout Pass) {
    let start = lane.now - pass.pagesAt > Self.burstTime ? lane.now : pass.pagesAt
    pass.pagesAt = start + Nanoseconds(bytes: pages * Store.pageBytes, perSecond: settings.bytesPerSecond)
  }

  // MARK: Log

  private func advanceLog(_ pass: inout Pass) {
    let bytes = raftDriver.replaceNextLogFile()
    pass.filesAt = lane.now + max(Self.pollInterval, Nanoseconds(bytes: Int(bytes), perSecond: settings.bytesPerSecond))
    guard lane.journal.hasClosedOldSegment, lane.now >= pass.releaseAt else { return }
    let elapsed = lane.now - pass.begunAt
    if elapsed >= Self.carryTime { spaceManager.releaseLogOfIdleShards() }
    if elapsed >= settings.logRetention { spaceManager.releaseLogOfAbsentFollowers() }
    checkpointer.requestCheckpoints(2)
    // Back off, because the checkpoints are useless while a follower retains the segment.
    pass.releaseAt = lane.now + min(max(.seconds(1), Nanoseconds(elapsed.rawValue / 4)), .seconds(60))
  }

  // MARK: Status

  /// Nil if no pass has begun since startup.
  package var status: ReencryptionStatus? {
    guard let pass else { return hasFinished ? ReencryptionStatus(stage: .finished, percent: 100) : nil }
    func part(_ percent: Int, left: Int, of total: Int) -> Int { percent - percent * min(left, total) / max(1, total) }
    let (stage, percent): (ReencryptionStatus.Stage, Int) =
      switch pass.stage {
      case .starting: (.rewriting, 0)
      case .rewriting: (.rewriting, part(80, left: lane.store.oldPageCount, of: pass.pages))
      case .checkpointing: (.checkpointing, 80)
      case .erasing: (.erasing, 80 + part(10, left: lane.store.pagesToErase, of: pass.pagesToErase))
      case .finished: (.log, 90)
      }
    return ReencryptionStatus(
      stage: stage, obstacle: stage == .log ? obstacleToReplacing(pass) : pass.obstacle,
      percent: UInt64(percent + part(9, left: lane.journal.oldFileCount, of: pass.files)))
  }

  private func obstacleToReplacing(_ pass: Pass) -> ReencryptionStatus.Obstacle? {
    if lane.journal.lacksSpaceToReplace { return .diskSpace }
    return lane.journal.hasClosedOldSegment && lane.now - pass.begunAt > .seconds(5) ? .followers : nil
  }

  package func checkInvariants() {
    precondition((pass == nil) == (dueAt == .never), "a step is scheduled exactly while a pass is unfinished")
    if pass?.stage == .erasing { precondition(lane.store.oldPageCount == 0, "no old page is live while erasing") }
  }
}
