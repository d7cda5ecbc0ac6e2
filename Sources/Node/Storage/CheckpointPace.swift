import FSPrimitives
import FSStore

/// How fast a checkpoint writes its pages.
///
///     pages
///      all │            ┌────────  after half of the log that makes the next one due, or half of the time
///          │         ┌──┘          since the one before began; less when several nodes take turns
///          │      ┌──┘
///          │   ┌──┘
///          │───┘ some at once
///          └───────────────────── log, or time
///
/// So the disk, which has to make the log durable meanwhile, gets a few pages between two writes of the log and not all at
/// once, and half of the time or more remains without any. A checkpoint hurries as far as memory makes it: dirty and frozen pages
/// together stay below `dirtyPagesMax` twice.
struct CheckpointPace: Equatable {
  var begunAt: Instant
  var logBytesAtBegin: UInt64
  /// All that it writes.
  var pages: Int
  /// With so much more log it has written them all,
  var logBytes: UInt64
  /// and at the latest after so long.
  var time: Nanoseconds
  /// Since then a snapshot waits for its end, and so many pages were due then.
  private(set) var awaitedSince = Instant.never
  private(set) var pagesWhenAwaited = 0

  /// What the world has come to.
  struct Facts: Equatable {
    var now: Instant
    var logBytes: UInt64
    var dirtyPages: Int
    var dirtyPagesMax: Int
  }

  /// How many pages may have been ordered by now.
  func due(_ facts: Facts, _ limits: NodeLimits) -> Int {
    let byLog = share(facts.logBytes - logBytesAtBegin, of: logBytes)
    let byTime = share((facts.now - begunAt).rawValue, of: time.rawValue)
    let byMemory = pages + facts.dirtyPages - 2 * facts.dirtyPagesMax
    return max(limits.checkpointPagesAtOnce, byLog, byTime, byMemory, dueAsAwaited(facts.now, limits))
  }

  /// From now on it goes on at `checkpointAwaitedBytesPerSecond` at least.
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
