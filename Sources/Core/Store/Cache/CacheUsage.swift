/// The state of the page cache on which the time of the next checkpoint depends. All counts are pages or frames.
package struct CacheUsage: Equatable, Sendable {
  /// Pages changed since the last freeze.
  package var dirtyPages: Int
  /// The dirty pages that are copies of older ones.
  package var rewrittenPages: Int
  /// Pages of earlier checkpoints that have been freed since the last freeze, including the originals of the rewritten ones.
  package var freedPages: Int
  /// See `Store.dirtyPagesMax` and `Store.usableFrames`.
  package var dirtyPagesMax: Int
  package var usableFrames: Int
  /// The frames that have been taken for loaded and new pages since the store was opened.
  package var framesTaken: Int
  /// Whether the cache has borrowed frames from other lanes, or has lent them some. It cannot give up a frame that is dirty.
  package var sharesFrames: Bool

  package init(
    dirtyPages: Int, rewrittenPages: Int, freedPages: Int, dirtyPagesMax: Int, usableFrames: Int, framesTaken: Int,
    sharesFrames: Bool
  ) {
    self.dirtyPages = dirtyPages
    self.rewrittenPages = rewrittenPages
    self.freedPages = freedPages
    self.dirtyPagesMax = dirtyPagesMax
    self.usableFrames = usableFrames
    self.framesTaken = framesTaken
    self.sharesFrames = sharesFrames
  }

  /// The dirty pages that are not copies of older ones.
  @inline(__always) package var newPages: Int { dirtyPages - rewrittenPages }
}

extension Store {
  @inline(__always) package var cacheUsage: CacheUsage {
    CacheUsage(
      dirtyPages: dirtyCount, rewrittenPages: state.pointee.rewrittenCount, freedPages: space.pointee.freedCurrentCount,
      dirtyPagesMax: dirtyPagesMax, usableFrames: usableFrames, framesTaken: state.pointee.framesTaken,
      sharesFrames: frames.pointee.framesMax != limits.framesMax)
  }
}
