import FSPrimitives

/// Estimates from a cache's recent activity how many frames it needs.
///
/// | Activity | Need |
/// |---|---|
/// | Pages are loaded or created | As many unused frames as it has recently taken, so that more arrive before it must evict |
/// | Pages become dirty | A capacity at which they do not force a checkpoint |
/// | A batch does not fit | A capacity at which it does |
///
/// "Recently" is the current window and the one before it, so a need ends soon after its cause.
struct CacheDemand {
  private struct Activity {
    var framesTaken = 0
    var pagesDirtied = 0
    /// See `PageCache.takeShortage`.
    var shortage = 0
  }

  static let window = Nanoseconds.milliseconds(250)
  /// Fewer new dirty pages than this are background writes, for which an occasional checkpoint is cheap.
  private static let pagesDirtiedMin = 16

  private let reserveMax: Int
  private var current = Activity()
  private var previous = Activity()
  private var windowEnd = Instant.zero
  /// The cache's counters at the last observation.
  private var framesTaken: Int
  private var dirtyPages: Int

  init(_ cache: PageCache, reserveMax: Int) {
    self.reserveMax = reserveMax
    framesTaken = cache.framesTaken
    dirtyPages = cache.dirtyPages
  }

  /// Records the activity since the last call. Returns whether a new window has begun.
  mutating func observe(_ cache: PageCache, at now: Instant) -> Bool {
    let beginsWindow = now >= windowEnd
    if beginsWindow {
      previous = now < windowEnd + Self.window ? current : Activity()
      current = Activity()
      windowEnd = now + Self.window
    }
    current.framesTaken += cache.framesTaken - framesTaken
    current.pagesDirtied += max(0, cache.dirtyPages - dirtyPages)
    current.shortage = max(current.shortage, cache.takeShortage())
    framesTaken = cache.framesTaken
    dirtyPages = cache.dirtyPages
    return beginsWindow
  }

  /// The largest capacity that a batch has recently needed in vain, or zero.
  var shortage: Int { max(current.shortage, previous.shortage) }

  /// The number of frames that should stay unused.
  var reserve: Int { min(reserveMax, current.framesTaken + previous.framesTaken) }

  /// Returns the capacity that the recent writes need, or zero.
  func capacityForWrites(_ cache: PageCache) -> Int {
    let isWriting = current.pagesDirtied + previous.pagesDirtied >= Self.pagesDirtiedMin
    // A batch fails at its first reservation that does not fit, so it probably needs more than it has asked for.
    return max(isWriting ? cache.capacityForDirtyPages : 0, shortage * 3 / 2)
  }

  /// Returns whether the cache replaces so few of its pages that it could do with fewer.
  func isLight(for cache: PageCache) -> Bool {
    let framesTakenMax = min(CacheShares.step, max(16, cache.capacity / 256))
    return current.framesTaken + previous.framesTaken < framesTakenMax && capacityForWrites(cache) <= cache.capacity
  }

  /// Returns the number of frames that the cache lacks.
  func deficit(of cache: PageCache) -> Int {
    max(0, reserve - cache.unusedFrames, capacityForWrites(cache) - cache.capacity)
  }
}
