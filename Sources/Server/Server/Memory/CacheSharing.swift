import FSPrimitives
import FSRing
import FSStore
import Synchronization

/// Drives a lane's `CacheBalancer`: publishes its offers, and carries requests and chunks of frames through the mailboxes.
final class CacheSharing {
  private let cache: PageCache
  private let balancer: CacheBalancer
  private let lanes: Lanes
  private let inbox: Inbox
  private let ring: Ring

  /// `cache` must still have the size with which every lane starts.
  init(cache: PageCache, lanes: Lanes, inbox: Inbox, ring: Ring) {
    self.cache = cache
    self.lanes = lanes
    self.inbox = inbox
    self.ring = ring
    balancer = CacheBalancer(cache, lane: lanes.own, shares: CacheShares(lanes: lanes.count, equal: cache.capacity))
  }

  /// Requests frames if the lane lacks some. Call it in every turn, once the lane reads its mailbox.
  func update(at now: Instant) {
    guard lanes.count > 1, balancer.isDue(at: now) else { return }
    if balancer.observe(at: now) { publishOffer() }
    guard let request = balancer.request(among: lanes.group.cacheOffers.withLock { $0 }, at: now) else { return }
    lanes.run(in: request.lender) { [borrower = lanes.own] in $0.cacheSharing.lend(request, to: borrower) }
  }

  private func lend(_ request: CacheRequest, to borrower: LaneID) {
    let chunk = balancer.lend(request, at: ring.now())
    didExchange(chunk)
    lanes.run(in: borrower) { $0.cacheSharing.receive(chunk, from: request.lender) }
  }

  private func receive(_ chunk: FrameChunk, from lender: LaneID) {
    balancer.receive(chunk, from: lender, at: ring.now())
    didExchange(chunk)
  }

  private func didExchange(_ chunk: FrameChunk) {
    publishOffer()
    if chunk.count > 0 { inbox.put(.cacheResized) }
  }

  private func publishOffer() {
    let (offer, index) = (balancer.offer, lanes.own.index)
    lanes.group.cacheOffers.withLock { $0[index] = offer }
  }

  func addMetrics(to page: inout Exposition) {
    let (lane, frameBytes) = ("\(lanes.own.rawValue)", UInt64(Store.pageBytes))
    let label = "lane=\"\(lane)\""
    page.gauge(
      "lane_cache_bytes", "Each lane's share of the page cache.", by: [(label, UInt64(cache.capacity) * frameBytes)])
    page.gauge(
      "lane_cache_unused_bytes", "The part of each lane's share that holds no pages.",
      by: [(label, UInt64(cache.unusedFrames) * frameBytes)])
    page.counter(
      "lane_cache_borrowed_bytes_total", "Page cache that each lane has received from other lanes.", by: "lane",
      [(lane, balancer.framesBorrowed * frameBytes)])
  }
}
