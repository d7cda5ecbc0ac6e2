import FSNode
import FSPrimitives
import FSStore

/// The space for pages that the lanes of one simulated process share.
///
/// The ledger has one account more than there are lanes. It stands for a lane with a large database, which would take too long
/// to simulate: it can hold so much that the rest is scarce, and it takes all that is left while `isExhausted`.
final class SimulatedDiskPool {
  /// The simulator has only one thread.
  private final class Access: DiskPool, @unchecked Sendable {
    private let pool: SimulatedDiskPool
    private let lane: Int

    init(_ pool: SimulatedDiskPool, lane: Int) { (self.pool, self.lane) = (pool, lane) }

    func settle(_ request: DiskLedger.Request) -> DiskLedger.Statement { pool.settle(request, for: lane) }
  }

  private(set) var ledger: DiskLedger
  var isExhausted = false
  /// Set when a lane gets less than it wants from an exhausted pool.
  var hasRefused = false
  private let laneCount: Int
  private let largeLanePages: Int

  /// Returns nil for a single lane.
  init?(laneCount: Int, _ traits: Traits) {
    guard laneCount > 1 else { return nil }
    let pages = laneCount * Int(traits.pagesMax)
    self.laneCount = laneCount
    largeLanePages = traits.isDiskContended ? 16 * pages : 0
    ledger = DiskLedger(laneCount: laneCount + 1, pages: pages + largeLanePages)
  }

  /// Returns nil for a lane beyond `cores`.
  func access(for lane: LaneID) -> (any DiskPool)? { lane.index < laneCount ? Access(self, lane: lane.index) : nil }

  private func settle(_ request: DiskLedger.Request, for lane: Int) -> DiskLedger.Statement {
    let wanted = isExhausted ? ledger.pages : largeLanePages
    _ = ledger.settle(DiskLedger.Request(kept: largeLanePages, wanted: wanted), for: laneCount)
    let statement = ledger.settle(request, for: lane)
    if isExhausted, statement.held < request.wanted { hasRefused = true }
    return statement
  }
}

extension Simulation {
  /// Checks that the lane's page file on the disk is within what the ledger has lent to the lane. Called after each turn.
  func checkDiskLoan(of machine: Machine, _ node: Node) {
    guard let pool = machines[machine.host].diskPool, machine.node === node, node.pooledSpace != nil else { return }
    pool.isExhausted = traits.fullDiskEmptiesPool && machines[machine.host].isDiskFull
    if exchange(&pool.hasRefused, with: false) { counters.count(.diskLoanRefused) }
    let (file, held) = (
      machine.disk.size(Machine.pagesName) / Store.pageBytes, pool.ledger.held(by: machine.id.lane.index) ?? 0
    )
    if file > held { fail("a page file stays within its loan", "\(machine.id) has \(file) pages, and holds \(held)") }
  }
}
