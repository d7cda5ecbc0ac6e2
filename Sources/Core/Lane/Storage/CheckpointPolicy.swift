import FSStore

/// Decides when the growth of the log or of the dirty pages makes a checkpoint due (Docs/Decisions/0359).
///
/// A new page is written once, whenever the checkpoint comes. A *rewritten* page is written by every checkpoint in whose interval it has
/// changed, so it pays to wait while further changes share that write:
///
/// | Limit | Usually | While pages are rewritten |
/// |---|---|---|
/// | Dirty pages | `Store.dirtyPagesMax`, three eighths of the cache | Two thirds of the cache |
/// | Log | `checkpointLogBytes` | `checkpointLogBytesMax` |
///
/// The higher limits never apply beyond `recoveryPagesMax`. The one for pages also ends when reads or other lanes need the frames.
///
/// A *moved* page is a new one that takes the place of a freed one, as when the intents of a load become rows. It counts twice, because the
/// file holds both until two more checkpoints have finished.
///
/// Invariant: the limit for pages is below twice `Store.dirtyPagesMax`, to which `CheckpointPace` holds dirty and frozen pages together.
/// Reads and reservations therefore have the same quarter of the cache under either limit.
struct CheckpointPolicy {
  enum Need: Equatable {
    case notDue
    /// The checkpoint begins when it is this node's turn.
    case due
    /// The checkpoint begins at once.
    case urgent
  }

  /// After a crash, recovery reads every rewritten page again. These are 1 GiB.
  static let recoveryPagesMax = 65_536

  private let logBytesUsual: UInt64
  private let logBytesMax: UInt64
  /// `CacheUsage.framesTaken` when the dirty pages exceeded their usual limit. Nil until they do so in this interval.
  private var framesTakenAtExcess: Int?
  /// Whether no checkpoint has begun since startup.
  private var isFirst = true

  init(_ limits: NodeLimits) {
    logBytesUsual = limits.checkpointLogBytes
    logBytesMax = max(limits.checkpointLogBytes, limits.checkpointLogBytesMax)
  }

  /// Returns how much a checkpoint is needed. This runs in every turn that writes.
  ///
  /// - Parameters:
  ///   - logBytes: The log that has been written since the last checkpoint began.
  ///   - seat: The node's place among the voters. It is evaluated only if a checkpoint is nearly due.
  @inline(__always) mutating func need(logBytes: UInt64, _ cache: CacheUsage, seat: () -> VoterSeat?) -> Need {
    let divisor = isFirst ? 8 : 1
    let pages = cache.dirtyPages + Self.movedPages(cache)
    guard logBytes >= logBytesUsual / UInt64(divisor) || pages > cache.dirtyPagesMax / 8 * 7 / divisor else {
      return .notDue
    }
    return needNearLimit(logBytes: logBytes, pages: pages, cache, seat: seat())
  }

  /// Returns the number of moved pages, less the rewritten ones, which an earlier checkpoint would write more often.
  @inline(__always) static func movedPages(_ cache: CacheUsage) -> Int {
    max(0, min(cache.newPages, cache.freedPages - cache.rewrittenPages) - cache.rewrittenPages)
  }

  private mutating func needNearLimit(logBytes: UInt64, pages: Int, _ cache: CacheUsage, seat: VoterSeat?) -> Need {
    if framesTakenAtExcess == nil, cache.dirtyPages > cache.dirtyPagesMax { framesTakenAtExcess = cache.framesTaken }
    let pagesLimit = dirtyPagesLimit(cache)
    guard pages <= pagesLimit else { return .urgent }
    guard logBytes > 0 else { return .notDue }
    // One usual interval is the time to wait for a turn.
    if logBytes >= logBytesUsual, logBytes - logBytesUsual >= logBytesToShare(cache) { return .urgent }
    let logLimit = logBytesLimit(cache)
    guard let seat, seat.voters > 1 else { return logBytes >= logLimit ? .due : .notDue }
    // Stagger the first checkpoints of nodes that start together: each comes after a different fraction of the interval.
    let (part, parts) = isFirst ? (seat.number + 1, seat.voters) : (1, 1)
    let isLogDue = logBytes >= logLimit / UInt64(parts) * UInt64(part)
    // For pages, the last eighth is the time to wait.
    let arePagesDue = pages > pagesLimit / 8 * 7 / parts * part
    return isLogDue || arePagesDue ? .due : .notDue
  }

  /// Returns the number of dirty pages above which a checkpoint is urgent. New pages alone never exceed the usual limit.
  func dirtyPagesLimit(_ cache: CacheUsage) -> Int {
    // Since the dirty pages have displaced clean ones, the lane has read a whole cache of pages.
    let isReadHeavy = framesTakenAtExcess.map { cache.framesTaken - $0 > cache.usableFrames } ?? false
    guard !isReadHeavy, !cache.sharesFrames else { return cache.dirtyPagesMax }
    let raised = min(cache.dirtyPagesMax + cache.rewrittenPages, cache.usableFrames * 2 / 3, Self.recoveryPagesMax)
    return max(cache.dirtyPagesMax, raised)
  }

  /// Returns the bytes of log at which a checkpoint is due.
  func logBytesLimit(_ cache: CacheUsage) -> UInt64 {
    cache.rewrittenPages <= Self.recoveryPagesMax ? logBytesToShare(cache) : logBytesUsual
  }

  /// Returns the bytes of log to which the rewritten pages would add only half, within both limits.
  private func logBytesToShare(_ cache: CacheUsage) -> UInt64 {
    let rewrittenBytes = UInt64(cache.rewrittenPages * Store.pageBytes)
    return min(max(logBytesUsual, 2 * rewrittenBytes), logBytesMax)
  }

  /// Starts the next interval.
  mutating func checkpointBegan() {
    framesTakenAtExcess = nil
    isFirst = false
  }
}
