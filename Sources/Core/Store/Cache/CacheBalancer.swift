import FSPrimitives

/// Moves page frames between one lane and the other lanes of its node, so that the cache follows demand.
///
/// Each lane has a balancer, and there is no coordinator. The driver publishes the lane's `offer`, and carries two messages:
///
///     borrower                                      lender
///     request(among:at:) ───── CacheRequest ─────►  lend(_:at:)
///     receive(_:from:at:) ◄──── FrameChunk ───────
///
/// A lane that is short of frames (`CacheDemand`) asks for the cheapest `CacheRequest.Source` that any lane offers, and prefers
/// a lender on its own NUMA node. Pages that a lane keeps using are thus taken only for fairness, and a scan in one lane cannot
/// push another lane below its equal share. See Docs/Decisions/0187.
///
/// Invariants:
/// - A frame belongs to one lane or to one chunk, so the capacities and the chunks in transit add up to the node's cache.
/// - A lane keeps `CacheShares.minimum`.
/// - A lane has at most one unanswered request at each other lane.
package final class CacheBalancer {
  /// The time between two observations of the cache.
  private static let observeInterval = Nanoseconds.milliseconds(1)
  /// The pause after no lane had anything to offer.
  private static let retryInterval = Nanoseconds.milliseconds(5)
  /// The time after which a borrower stops waiting for one lender and asks another.
  private static let replyTimeout = Nanoseconds.milliseconds(20)
  /// How long a lane counts as short after its last deficit.
  private static let shortTime = Nanoseconds.milliseconds(500)
  /// How long a batch waits for the lane's equal share before it may exceed the capacity.
  static let growthTimeout = Nanoseconds.milliseconds(500)
  /// The limits of `idleTime`, and the time after its last increase at which it returns to the lower one.
  private static let idleTimeRange = Nanoseconds.seconds(1)...Nanoseconds.seconds(32)
  private static let idleTimeMemory = Nanoseconds.seconds(300)

  private let cache: PageCache
  private let own: LaneID
  package let shares: CacheShares
  private var demand: CacheDemand
  private var observeAt = Instant.zero
  private var shortUntil = Instant.zero

  // As a borrower
  private var requestAt = Instant.zero
  /// For each lane, whether it has yet to answer a request.
  private var isAwaited: [Bool]
  /// Whether the last request was answered without frames.
  private var wasDeclined = false
  /// Since when a batch has been short of frames without any arriving.
  private var shortageSince: Instant?

  // As a lender
  /// How long a page must not have been accessed to count as idle. It doubles whenever the lane becomes short soon after it
  /// has lent idle pages, because it then uses its pages less often than that.
  private(set) var idleTime = CacheBalancer.idleTimeRange.lowerBound
  private var idleTimeRaisedAt = Instant.zero
  private var idlePagesLentAt: Instant?
  /// When the search for idle pages last completed a revolution.
  private var revolutionEndedAt: Instant?

  /// The frames that have arrived so far.
  package private(set) var framesBorrowed: UInt64 = 0

  package init(_ cache: PageCache, lane: LaneID, shares: CacheShares) {
    self.cache = cache
    self.shares = shares
    own = lane
    demand = CacheDemand(cache, reserveMax: shares.reserveMax)
    isAwaited = Array(repeating: false, count: shares.lanes)
  }

  package var offer: CacheOffer {
    let kept = max(shares.minimum, cache.capacityMin)
    let unneeded = max(0, cache.capacity - max(kept, demand.capacityForWrites(cache)))
    // Some unused frames stay, so that background work does not make the lane borrow them back.
    let unused = max(0, min(unneeded, cache.unusedFrames - max(demand.reserve, CacheShares.step)))
    return CacheOffer(
      capacity: cache.capacity, numaNode: cache.numaNode, unused: unused, idleMax: unneeded,
      idleAt: revolutionEndedAt.map { $0 + idleTime } ?? .zero, excessMax: max(0, cache.capacity - kept),
      shortUntil: shortUntil)
  }

  /// Whether `observe` should be called. An idle lane needs no timer for it, because only activity creates demand.
  package func isDue(at now: Instant) -> Bool { now >= observeAt }

  /// Updates the lane's demand. Returns whether the driver should publish `offer` again, which it must also do after `lend`
  /// and `receive`.
  package func observe(at now: Instant) -> Bool {
    observeAt = now + Self.observeInterval
    let beginsWindow = demand.observe(cache, at: now)
    if demand.shortage > cache.capacity, shortageSince == nil { shortageSince = now }
    updateExpectedGrowth(at: now)
    if now >= idleTimeRaisedAt + Self.idleTimeMemory { idleTime = Self.idleTimeRange.lowerBound }
    guard demand.deficit(of: cache) > 0 else { return beginsWindow }
    // An occasional miss must not let a lane hold on to what it has borrowed for an earlier load.
    if cache.capacity > shares.equal, demand.isLight(for: cache) { return beginsWindow }
    let becomesShort = now >= shortUntil
    shortUntil = now + Self.shortTime
    if let lentAt = idlePagesLentAt.take(), now < lentAt + idleTime + idleTime {
      idleTime = min(idleTime + idleTime, Self.idleTimeRange.upperBound)
      idleTimeRaisedAt = now
    }
    return beginsWindow || becomesShort
  }

  /// A lane that has lent frames takes them back for a large batch, instead of allocating memory beyond the node's cache. The
  /// timeout covers lenders that cannot shrink, as on a full disk.
  private func updateExpectedGrowth(at now: Instant) {
    let hasTimedOut = shortageSince.map { now >= $0 + Self.growthTimeout } ?? false
    cache.setExpectsGrowth(cache.capacity < shares.equal && !hasTimedOut)
  }

  // MARK: - Borrowing

  /// Returns a request to send, if the lane lacks frames and another one offers some.
  /// - Parameter offers: The latest offer of each lane, or nil for a lane that is not running yet.
  package func request(among offers: @autoclosure () -> [CacheOffer?], at now: Instant) -> CacheRequest? {
    let deficit = demand.deficit(of: cache)
    guard deficit > 0, now >= requestAt else { return nil }
    let offers = offers()
    // A long search for idle pages must not keep a lane from its fair share.
    let sources: [CacheRequest.Source] = wasDeclined ? [.unused, .excess, .idle] : [.unused, .idle, .excess]
    for source in sources {
      guard let lender = bestLender(of: source, among: offers, at: now) else { continue }
      isAwaited[lender] = true
      requestAt = now + Self.replyTimeout
      return CacheRequest(
        lender: LaneID(index: lender), source: source,
        frames: min(max(deficit, CacheShares.step), CacheShares.chunkMax),
        capacity: cache.capacity, numaNode: cache.numaNode)
    }
    requestAt = now + Self.retryInterval
    return nil
  }

  /// Returns the index of the lane that offers the most, among those on this NUMA node if any of them offers frames.
  private func bestLender(of source: CacheRequest.Source, among offers: [CacheOffer?], at now: Instant) -> Int? {
    var best: (lane: Int, rank: (nearness: Int, frames: Int))?
    for (lane, offer) in offers.enumerated() where lane != own.index && !isAwaited[lane] {
      guard let offer else { continue }
      let frames = offer.frames(from: source, borrowerCapacity: cache.capacity, shares, at: now)
      let rank = (nearness: offer.numaNode == cache.numaNode ? 1 : 0, frames: frames)
      if frames > 0, best.map({ rank > $0.rank }) ?? true { best = (lane, rank) }
    }
    return best?.lane
  }

  /// Takes the reply to a request. The chunk is empty if the lender has declined.
  package func receive(_ chunk: FrameChunk, from lender: LaneID, at now: Instant) {
    precondition(isAwaited[lender.index], "a chunk answers a request")
    isAwaited[lender.index] = false
    wasDeclined = chunk.count == 0
    requestAt = wasDeclined ? now + Self.observeInterval : now
    guard !wasDeclined else { return }
    cache.grow(by: chunk)
    framesBorrowed += UInt64(chunk.count)
    shortageSince = nil
    observeAt = now
    updateExpectedGrowth(at: now)
  }

  // MARK: - Lending

  /// Returns the reply to a request, which the driver must deliver even if it is empty.
  package func lend(_ request: CacheRequest, at now: Instant) -> FrameChunk {
    _ = observe(at: now)
    let offered = offer.frames(from: request.source, borrowerCapacity: request.capacity, shares, at: now)
    var count = min(request.frames, offered)
    if request.source == .idle, count > 0 { count = evictIdlePages(atMost: count, at: now) }
    let chunk = cache.shrink(by: count, for: request.numaNode)
    if chunk.count > 0 { shortageSince = nil }
    updateExpectedGrowth(at: now)
    return chunk
  }

  private func evictIdlePages(atMost count: Int, at now: Instant) -> Int {
    let (evicted, endsRevolution) = cache.evictIdlePages(atMost: count)
    if endsRevolution { revolutionEndedAt = now }
    if evicted > 0 { idlePagesLentAt = now }
    return evicted
  }
}
