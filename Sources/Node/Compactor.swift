import Primitives
import Store

/// When and how eagerly a node returns disk space to the file system.
package struct CompactionSettings: Sendable {
  /// The time between two checks, and so between two of the compactor's checkpoints.
  package var interval = Nanoseconds.seconds(5)
  /// A node that writes more bytes of log in one interval is busy: it checkpoints anyway, and reuses its free pages.
  package var busyLogBytes: UInt64 = 4 << 20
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
struct Compactor {
  /// What the node has to do for the compactor.
  enum Effect {
    case checkpoint
    /// Load a page of the given shard's tree, or of the directory.
    case load(PageMissing, ShardID?)
    case removeUnusedSegments
    /// A pass has ended after this many moves.
    case finishedPass(moves: Int)
  }

  private struct Pass {
    /// The trees that are not finished; the last one is the current one.
    var trees: [TreeCompaction]
    var moves = 0
  }

  private static let leavesPerStep = 32
  private static let stepInterval = Nanoseconds.milliseconds(1)
  /// The number of intervals without writes after which recycled log segments are deleted.
  private static let idleIntervalsForLog = 12
  /// The number of intervals to wait after passes that could not clear the end of the file.
  private static let backoffIntervals: UInt64 = 720

  private let settings: CompactionSettings
  /// When `step` has to be called next.
  private(set) var dueAt: Instant
  private var logBytesAtLastCheck: UInt64 = 0
  private var idleIntervals = 0
  private var pass: Pass?
  /// The number of consecutive passes after which live pages remained at the end of the file.
  private var passes = 0
  private var nextPassAt = Instant.zero

  init(_ settings: CompactionSettings, now: Instant) {
    self.settings = settings
    dueAt = now + settings.interval
  }

  var isMovingPages: Bool { pass != nil }

  /// Does a bounded amount of work.
  /// - Parameters:
  ///   - logBytes: the bytes of log written since the node started.
  ///   - shards: returns the shards of this lane.
  ///   - isReadable: returns whether a shard still exists and has an intact tree.
  mutating func step(
    _ store: Store, at now: Instant, logBytes: UInt64, shards: () -> [ShardID], isReadable: (ShardID) -> Bool
  ) -> Effect? {
    if pass != nil { return movePages(store, at: now, isReadable) }
    dueAt = now + settings.interval
    let written = logBytes - logBytesAtLastCheck
    logBytesAtLastCheck = logBytes
    idleIntervals = written <= settings.busyLogBytes / 64 ? idleIntervals + 1 : 0
    guard written <= settings.busyLogBytes, !store.isCheckpointing, !store.mayHaveDiscarded else { return nil }
    let usage = store.usage
    // Under light load every changed page leaves garbage, which must not cause a checkpoint in each interval.
    if usage.garbage >= max(settings.pagesMin, idleIntervals > 0 ? 0 : usage.live / 16) { return .checkpoint }
    if usage.held == 0, usage.free >= max(settings.pagesMin, usage.live / 4) {
      let end = UInt32(usage.live + usage.live / 16 + settings.pagesMin / 2)
      guard store.hasLivePage(from: end) else {
        passes = 0
        return .checkpoint
      }
      if now >= nextPassAt { return startPass(store, end: end, shards: shards(), at: now) }
    }
    return idleIntervals >= Self.idleIntervalsForLog ? .removeUnusedSegments : nil
  }

  /// The first pass reads only the pages that it moves. Later passes read every leaf, to find overflow pages. A page
  /// that no tree leads to can never be moved, so the third pass is followed by a long pause.
  private mutating func startPass(_ store: Store, end: UInt32, shards: [ShardID], at now: Instant) -> Effect? {
    let trees = ([nil] + shards).map { TreeCompaction(shard: $0, end: end, readsEveryLeaf: passes > 0) }
    pass = Pass(trees: trees)
    passes += 1
    if passes == 3 { (passes, nextPassAt) = (0, now + Nanoseconds(settings.interval.rawValue * Self.backoffIntervals)) }
    dueAt = now + Self.stepInterval
    // Dirty pages cannot move.
    return .checkpoint
  }

  private mutating func movePages(_ store: Store, at now: Instant, _ isReadable: (ShardID) -> Bool) -> Effect? {
    guard var current = pass.take() else { return nil }
    dueAt = now + Self.stepInterval
    for _ in 0..<Self.leavesPerStep {
      guard var tree = current.trees.popLast() else { return finish(current, at: now) }
      if let shard = tree.shard, !isReadable(shard) { continue }
      do throws(PrepareFailure) { try store.compactNextLeaf(&tree) } catch {
        current.trees.append(tree)
        if case .diskFull = error { return finish(current, at: now) }
        pass = current
        if case .missing(let page) = error { return .load(page, tree.shard) }
        // Memory is full of dirty pages.
        dueAt = now + settings.interval
        return .checkpoint
      }
      if tree.isFinished { current.moves += tree.moves } else { current.trees.append(tree) }
    }
    pass = current
    return nil
  }

  private mutating func finish(_ pass: Pass, at now: Instant) -> Effect {
    dueAt = now + settings.interval
    return .finishedPass(moves: pass.moves)
  }
}
