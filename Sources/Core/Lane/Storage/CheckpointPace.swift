import FSPrimitives
import FSStore

/// The rate at which a checkpoint writes its pages.
///
///     pages
///      all │            ┌────────  after half of the log that triggers the next checkpoint, or half of the time
///          │         ┌──┘          since the previous one began; sooner when several nodes take turns
///          │      ┌──┘
///          │   ┌──┘
///          │───┘ an initial burst
///          └───────────────────── log, or time
///
/// The disk also has to sync the log. Pacing gives it a few pages between two log writes instead of all at once, and
/// leaves at least half of the time free of page writes. Memory pressure speeds a checkpoint up: dirty and frozen pages
/// together stay below twice `dirtyPagesMax`. So do new pages: the checkpoint ends before they alone make the next one due.
struct CheckpointPace: Equatable {
  var begunAt: Instant
  var logBytesAtBegin: UInt64
  /// The total number of pages to write.
  var pages: Int
  /// All pages are due once the log has grown by this many bytes.
  var logBytes: UInt64
  /// All pages are due after this time at the latest.
  var time: Nanoseconds
  /// The time since which a snapshot has been waiting for this checkpoint, and the number of pages that were due then.
  private(set) var awaitedSince = Instant.never
  private(set) var pagesWhenAwaited = 0

  /// The current measurements on which the pace depends.
  struct Facts: Equatable {
    var now: Instant
    var logBytes: UInt64
    var dirtyPages: Int
    var dirtyPagesMax: Int
    /// The dirty pages that are not copies of older ones. As in `CheckpointPolicy`, a moved page counts twice.
    var newPages = 0
  }

  /// Returns the number of page writes that may have been issued by now.
  func due(_ facts: Facts, _ limits: NodeLimits) -> Int {
    let byLog = share(facts.logBytes - logBytesAtBegin, of: logBytes)
    let byTime = share((facts.now - begunAt).rawValue, of: time.rawValue)
    let byMemory = pages + facts.dirtyPages - 2 * facts.dirtyPagesMax
    // Resolving a load moves its rows to new pages with little log. The old ones are free only after two more checkpoints, so the file
    // grows by three intervals.
    let byNewPages = share(UInt64(facts.newPages), of: UInt64(facts.dirtyPagesMax))
    return max(limits.checkpointPagesAtOnce, byLog, byTime, byMemory, byNewPages, dueAsAwaited(facts.now, limits))
  }

  /// Raises the rate to at least `checkpointAwaitedBytesPerSecond` from now on.
  mutating func noteAwaited(_ facts: Facts, _ limits: NodeLimits) {
    if awaitedSince == .never { (pagesWhenAwaited, awaitedSince) = (due(facts, limits), facts.now) }
  }

  private func dueAsAwaited(_ now: Instant, _ limits: NodeLimits) -> Int {
    guard now >= awaitedSince else { return 0 }
    let bytes = Double((now - awaitedSince).rawValue) / 1e9 * Double(limits.checkpointAwaitedBytesPerSecond)
    return pagesWhenAwaited + Int(bytes) / Store.pageBytes
  }

  private func share(_ part: UInt64, of whole: UInt64) -> Int {
    part < whole ? Int(Double(pages) * Double(part) / Double(whole)) : pages
  }
}
