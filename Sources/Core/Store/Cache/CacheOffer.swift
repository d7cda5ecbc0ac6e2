import FSPrimitives

/// How a node's page cache is divided between its lanes, in frames.
package struct CacheShares: Equatable, Sendable {
  package let lanes: Int
  /// What each lane starts with, and what it gets back whenever it needs it.
  package let equal: Int
  /// What a lane keeps even while it is idle: an eighth of the equal share, and at least 8 MiB.
  package var minimum: Int { min(equal, max(equal / 8, 512)) }

  package init(lanes: Int, equal: Int) {
    self.lanes = lanes
    self.equal = equal
  }

  /// The smallest number of frames that is worth a request.
  static let step = FrameArenas.chunkFrames
  /// The largest chunk, which a lane can evict in a fraction of a millisecond.
  static let chunkMax = 4 * step
  /// The most unused frames that a lane borrows ahead of its need.
  var reserveMax: Int { max(Self.step, min(4_096, lanes * equal / 16)) }
}

/// A request for frames, from one lane to another.
package struct CacheRequest: Equatable, Sendable {
  /// The frames that the lender may use for it, from the cheapest to the most expensive.
  enum Source: Sendable {
    /// Frames that hold no page.
    case unused
    /// Pages that were not accessed for a while.
    case idle
    /// Any clean pages, because the lender has more than its fair share.
    case excess
  }

  package let lender: LaneID
  let source: Source
  let frames: Int
  /// The borrower's capacity and NUMA node.
  let capacity: Int
  let numaNode: Int
}

/// What a lane could lend. The other lanes choose a lender by it. It may be stale, so the lender decides again.
package struct CacheOffer: Equatable, Sendable {
  var capacity: Int
  var numaNode: Int
  /// The unused frames that the lane does not need.
  var unused: Int
  /// The frames that it could free by evicting idle pages, and when it looks for those again.
  var idleMax: Int
  var idleAt: Instant
  /// The frames that it could free by evicting any clean pages.
  var excessMax: Int
  /// The lane counts as short of frames until this time.
  var shortUntil: Instant

  /// Returns how many frames of `source` a borrower that has `borrowerCapacity` frames may get.
  func frames(from source: CacheRequest.Source, borrowerCapacity: Int, _ shares: CacheShares, at now: Instant) -> Int {
    let isShort = now < shortUntil
    switch source {
    case .unused: return isShort ? 0 : unused
    case .idle: return isShort || now < idleAt ? 0 : idleMax
    case .excess:
      // Lanes that are both short end up with the same capacity (max-min fairness).
      let half = (capacity - borrowerCapacity) / 2
      let owed = max(shares.equal - borrowerCapacity, isShort && half >= CacheShares.step ? half : 0)
      return max(0, min(owed, capacity - shares.equal, excessMax))
    }
  }
}
