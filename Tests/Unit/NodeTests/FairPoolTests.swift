import FSPrimitives
import Testing

@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// A pool as a list with one holder for each unit.
private struct PoolModel {
  let limit: PoolLimit
  var holders: [Claimant] = []

  func count(of rank: Claimant.Rank) -> Int { holders.count { $0.rank == rank } }

  /// Each rank fills its reserve first, and then the shared part.
  func allows(_ claimant: Claimant, units: Int) -> Bool {
    let overflow = max(0, count(of: .superuser) - limit.reserved) + max(0, count(of: .system) - limit.reserved)
    let reserve = claimant.rank == .ordinary ? 0 : max(0, limit.reserved - count(of: claimant.rank))
    let free = limit.shared - count(of: .ordinary) - overflow + reserve
    let held = holders.count { $0 == claimant }
    return (0..<units).allSatisfy { held + $0 < 3 * (free - $0) }
  }
}

@Suite struct FairPoolTests {
  private static let limit = PoolLimit("things", unit: "things", shared: 64, reserved: 8)

  private func fill(_ pool: inout FairPool, for claimant: Claimant) -> Int {
    while pool.take(for: claimant) {}
    return pool.held(by: claimant)
  }

  @Test(arguments: 0..<10 as Range<UInt64>) func agreesWithAListOfHolders(seed: UInt64) {
    var random = SeededRandom(seed: seed)
    var pool = FairPool(Self.limit)
    var model = PoolModel(limit: Self.limit)
    let ranks: [Claimant.Rank] = [.ordinary, .ordinary, .superuser, .system]
    for _ in 0..<2000 {
      // A few claimants are greedy, and the many others make the pool remove empty accounts.
      let number = Int.random(in: 0..<(Bool.random(using: &random) ? 4 : 100), using: &random)
      let claimant = Claimant("r\(number)", ranks[number % 4])
      let units = Int.random(in: 1...5, using: &random)
      #expect(pool.allows(claimant, units: units) == model.allows(claimant, units: units))
      if Int.random(in: 0..<5, using: &random) < 2, let position = model.holders.indices.randomElement(using: &random) {
        pool.release(for: model.holders.remove(at: position))
      } else {
        let isTaken = pool.take(for: claimant)
        #expect(isTaken == model.allows(claimant, units: 1))
        if isTaken { model.holders.append(claimant) }
      }
      let held = model.holders.count { $0 == claimant }
      #expect(pool.held(by: claimant) == held)
      #expect(pool.count == model.holders.count && pool.count <= Self.limit.capacity)
    }
  }

  @Test func rolesThatTakeAllTheyCanLeaveTheReserves() {
    var pool = FairPool(Self.limit)
    let counts = ["a", "b", "c", "d", "e"].map { fill(&pool, for: Claimant($0, .ordinary)) }
    #expect(counts == [48, 12, 3, 1, 0])
    #expect(pool.largestAtShare == Claimant("a", .ordinary))
    let reserves = [Claimant("admin", .superuser), .system].map { fill(&pool, for: $0) }
    #expect(reserves == [6, 6])
  }

  @Test func claimantsTakeTurnsAndOneAtItsShareKeepsItsPlace() {
    let greedy = Claimant("greedy", .ordinary)
    let modest = Claimant("modest", .ordinary)
    var queue = ClaimQueue<Int>()
    for number in 1...4 { queue.append(number, for: greedy, at: .zero) }
    for number in 11...13 { queue.append(number, for: modest, at: .zero) }
    #expect(!queue.isStalled(at: .zero) && queue.isStalled(at: Instant.zero + .seconds(2)))
    let skipping = queue.popFirst { $0 != greedy }
    #expect(skipping?.element == 11)
    let removed = queue.removeAll { $0 == 2 }
    #expect(removed == [2])
    var order: [Int] = []
    while let next = queue.popFirst(where: { _ in true }) { order.append(next.element) }
    #expect(order == [1, 12, 3, 13, 4] && queue.isEmpty)
  }
}
