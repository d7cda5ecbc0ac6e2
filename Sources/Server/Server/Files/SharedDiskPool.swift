import FSNode
import FSPrimitives

/// The ledger of the space for pages, behind the lock through which the lanes within `cores` share it (Docs/Decisions/0188).
///
/// A lane takes the lock ten times a second, once for each step by which its file grows, and for each write while it is
/// short of space. The lock is held only for a sum over the lanes.
final class SharedDiskPool: Sendable {
  private final class Access: DiskPool {
    private let pool: SharedDiskPool
    private let lane: Int

    init(_ pool: SharedDiskPool, lane: Int) { (self.pool, self.lane) = (pool, lane) }

    func settle(_ request: DiskLedger.Request) -> DiskLedger.Statement {
      pool.ledger.withLock { $0.settle(request, for: lane) }
    }
  }

  private let laneCount: Int
  private let ledger: SharedValue<DiskLedger>

  init(laneCount: Int, pagesPerLane: UInt32) {
    let pages = laneCount * Int(pagesPerLane)
    self.laneCount = laneCount
    ledger = SharedValue(DiskLedger(laneCount: laneCount, pages: pages))
  }

  /// Returns nil for a node's only lane, and for a lane beyond `cores`, whose files do not count toward the limit.
  func access(for lane: LaneID) -> (any DiskPool)? {
    laneCount > 1 && lane.index < laneCount ? Access(self, lane: lane.index) : nil
  }
}
