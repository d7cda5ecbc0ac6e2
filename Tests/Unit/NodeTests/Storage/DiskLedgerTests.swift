import FSPrimitives
import Testing

@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// The accounts of the disk space that a node's lanes share.
@Suite struct DiskLedgerTests {
  private func request(keeping kept: Int, wanting wanted: Int) -> DiskLedger.Request {
    DiskLedger.Request(kept: kept, wanted: wanted)
  }

  @Test func nothingIsLentBeforeEveryLaneHasReportedItsFile() {
    var ledger = DiskLedger(laneCount: 2, pages: 1000)
    #expect(ledger.settle(request(keeping: 100, wanting: 500), for: 0).held == 100)
    #expect(ledger.settle(request(keeping: 700, wanting: 700), for: 1).free == 200)
    let statement = ledger.settle(request(keeping: 100, wanting: 500), for: 0)
    #expect(statement.held == 300 && statement.free == 0 && statement.isScarce)
  }

  @Test func repaymentsCoverAnOverdraftBeforeAnythingIsLent() {
    var ledger = DiskLedger(laneCount: 2, pages: 1000)
    _ = ledger.settle(request(keeping: 1200, wanting: 1200), for: 0)
    #expect(ledger.settle(request(keeping: 100, wanting: 300), for: 1).free == -300)
    #expect(ledger.settle(request(keeping: 950, wanting: 950), for: 0).free == -50)
    #expect(ledger.settle(request(keeping: 100, wanting: 300), for: 1).held == 100)
    _ = ledger.settle(request(keeping: 800, wanting: 800), for: 0)
    #expect(ledger.settle(request(keeping: 100, wanting: 300), for: 1).held == 200)
  }

  @Test func theHoldingsNeverExceedTheLimit() {
    var random = SeededRandom(seed: 1)
    var ledger = DiskLedger(laneCount: 8, pages: 4000)
    var held = [Int](repeating: 100, count: 8)
    for lane in held.indices { _ = ledger.settle(request(keeping: 100, wanting: 100), for: lane) }
    for _ in 0..<2000 {
      let (lane, wanted) = (Int(random.below(8)), Int(random.below(1500)))
      let kept = Int(random.below(UInt64(held[lane] + 1)))
      let possible = held[lane] + 4000 - held.reduce(0, +)
      let statement = ledger.settle(request(keeping: kept, wanting: wanted), for: lane)
      held[lane] = statement.held
      #expect(statement.held == max(kept, min(wanted, possible)))
      #expect(statement.free >= 0 && statement.free == 4000 - held.reduce(0, +))
    }
  }
}
