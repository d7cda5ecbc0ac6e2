/// The state of the page cache on which the time of the next checkpoint depends. All counts are pages or frames.
package struct CacheUsage: Equatable, Sendable {
  /// Pages changed since the last freeze.
  package var dirtyPages: Int
  /// The dirty pages that are copies of older ones. The others are new.
  package var rewrittenPages: Int
  /// See `Store.dirtyPagesMax` and `Store.usableFrames`.
  package var dirtyPagesMax: Int
  package var usableFrames: Int
  /// The frames that have been taken for loaded and new pages since the store was opened.
  package var framesTaken: Int
  /// Whether the cache has borrowed frames from other lanes, or has lent them some. It cannot give up a frame that is dirty.
  package var sharesFrames: Bool

  package init(
    dirtyPages: Int, rewrittenPages: Int, dirtyPagesMax: Int, usableFrames: Int, framesTaken: Int, sharesFrames: Bool
  ) {
    self.dirtyPages = dirtyPages
    self.rewrittenPages = rewrittenPages
    self.dirtyPagesMax = dirtyPagesMax
    self.usableFrames = usableFrames
    self.framesTaken = framesTaken
    self.sharesFrames = sharesFrames
  }
}

extension Store {
  @inline(__always) package var cacheUsage: CacheUsage {
    CacheUsage(
      dirtyPages: dirtyCount, rewrittenPages: state.pointee.rewrittenCount, dirtyPagesMax: dirtyPagesMax,
      usableFrames: usableFrames, framesTaken: state.pointee.framesTaken,
      sharesFrames: frames.pointee.framesMax != limits.framesMax)
  }
}
