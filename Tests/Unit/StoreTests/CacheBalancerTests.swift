import FSPrimitives
import Testing

@testable import FSStore

/// Four lanes with real stores, whose messages take a millisecond. Each step checks that no frame is lost or invented.
private final class LaneWorld {
  static let shares = CacheShares(lanes: 4, equal: 1_024)

  private enum Message {
    case request(CacheRequest, from: Int)
    case chunk(FrameChunk, from: LaneID, to: Int)
  }

  let lanes: [Harness]
  let balancers: [CacheBalancer]
  /// The lanes that do not read their messages.
  var hung: Set<Int> = []
  private var offers: [CacheOffer?]
  private var messages: [Message] = []
  private var now = Instant.zero + .seconds(1_000)

  init(numaNodes: [Int] = [0, 0, 0, 0]) throws {
    let frames = Self.shares.equal
    lanes = try numaNodes.map {
      try PagedRows.open(frames: frames, memory: LaneMemory(frames: frames, numaNode: $0).forPages)
    }
    balancers = lanes.enumerated().map { CacheBalancer($1.cache, lane: LaneID(index: $0), shares: Self.shares) }
    offers = balancers.map(\.offer)
  }

  var capacities: [Int] { lanes.map(\.cache.capacity) }

  func step(_ time: Nanoseconds = .milliseconds(1)) {
    now = now + time
    let arriving = messages
    messages = []
    for message in arriving { deliver(message) }
    for (lane, balancer) in balancers.enumerated() where !hung.contains(lane) && balancer.isDue(at: now) {
      if balancer.observe(at: now) { offers[lane] = balancer.offer }
      if let request = balancer.request(among: offers, at: now) { messages.append(.request(request, from: lane)) }
    }
    var total = capacities.reduce(0, +)
    for case .chunk(let chunk, _, _) in messages { total += chunk.count }
    precondition(total == 4 * Self.shares.equal, "the caches and the chunks in transit add up to the node's cache")
    precondition(capacities.allSatisfy { $0 >= Self.shares.minimum }, "a lane keeps its minimum")
  }

  private func deliver(_ message: Message) {
    switch message {
    case .request(let request, _) where hung.contains(request.lender.index): messages.append(message)
    case .request(let request, let borrower):
      let lender = balancers[request.lender.index]
      messages.append(.chunk(lender.lend(request, at: now).overwritten(), from: request.lender, to: borrower))
      offers[request.lender.index] = lender.offer
    case .chunk(let chunk, let lender, let borrower):
      balancers[borrower].receive(chunk, from: lender, at: now)
      offers[borrower] = balancers[borrower].offer
    }
  }

  func rest(seconds: Int) { for _ in 0..<10 * seconds { step(.milliseconds(100)) } }

  /// Reads the first `rows[lane]` rows in each lane, side by side, in 200 steps. Returns the pages that each lane has loaded.
  @discardableResult
  func scan(_ rows: [Int], pace: Nanoseconds = .milliseconds(2)) throws -> [Int] {
    var loads = rows.map { _ in 0 }
    for part in 0..<200 {
      for (lane, count) in rows.enumerated() {
        loads[lane] += try lanes[lane].read(count * part / 200..<count * (part + 1) / 200)
      }
      step(pace)
    }
    return loads
  }
}

/// How the page cache follows demand between lanes.
@Suite struct CacheBalancerTests {
  @Test func aBusyLaneBorrowsBeforeItEvictsAndTheCacheFollowsTheLoad() throws {
    let world = try LaneWorld()
    try world.scan([2_300, 0, 0, 0])
    #expect(try world.scan([2_300, 0, 0, 0]) == [0, 0, 0, 0], "\(world.capacities)")
    world.rest(seconds: 2)
    for _ in 0..<3 { try world.scan([0, 0, 2_300, 0], pace: .milliseconds(5)) }
    #expect(try world.scan([0, 0, 2_300, 0]) == [0, 0, 0, 0], "\(world.capacities)")
    for lane in world.lanes { lane.store.checkInvariants() }
  }

  @Test func occasionalMissesDoNotKeepTheCacheFromFollowingTheLoad() throws {
    let world = try LaneWorld()
    try world.scan([2_400, 0, 0, 0])
    var loads: [Int] = []
    for round in 0..<16 {
      // Each of these rows needs a new frame.
      try world.lanes[0].put(numbered(PagedRows.count + round), PagedRows.value(round))
      loads.append(try world.scan([0, 0, 1_900, 0], pace: .milliseconds(1))[2])
    }
    #expect(loads.last == 0, "\(loads) \(world.capacities)")
  }

  @Test func lanesThatAllLackFramesGetEqualShares() throws {
    let world = try LaneWorld()
    try world.scan([2_400, 0, 0, 0])
    #expect(world.capacities[0] > 2_400)
    try world.scan([2_400, 2_400, 2_400, 2_400])
    #expect(world.capacities == [1_024, 1_024, 1_024, 1_024])
    let borrowed = world.balancers.map(\.framesBorrowed)
    try world.scan([1_500, 1_500, 1_500, 1_500])
    #expect(world.balancers.map(\.framesBorrowed) == borrowed, "no frames move back and forth")
  }

  @Test func twoLanesThatLackFramesShareThoseOfTheOthers() throws {
    let world = try LaneWorld()
    try world.scan([2_400, 0, 0, 0])
    try world.scan([2_400, 2_400, 0, 0])
    #expect(world.capacities[2...] == [512, 512] && abs(world.capacities[0] - world.capacities[1]) < 256)
  }

  @Test func aScanDoesNotTakeThePagesThatAnotherLaneKeepsUsing() throws {
    let world = try LaneWorld()
    try world.scan([1_500, 0, 0, 0])
    world.rest(seconds: 2)
    for _ in 0..<4 {
      let loads = try world.scan([1_500, 2_400, 0, 0], pace: .milliseconds(4))
      #expect(loads[0] == 0 && loads[1] > 0, "\(world.capacities)")
    }
  }

  @Test func aLaneThatUsesItsPagesRarelyLearnsToKeepThem() throws {
    let world = try LaneWorld()
    var loads: [Int] = []
    for _ in 0..<6 { loads.append(try world.scan([900, 2_400, 0, 0], pace: .milliseconds(15))[0]) }
    #expect(loads.dropFirst().contains { $0 > 0 } && loads.suffix(2) == [0, 0], "\(loads)")
    #expect(world.balancers[0].idleTime > .seconds(1))
  }

  @Test func aLaneBorrowsOnItsOwnNUMANodeFirst() throws {
    let world = try LaneWorld(numaNodes: [0, 1, 1, 0])
    try world.scan([1_100, 0, 0, 0])
    #expect(world.capacities[1...2] == [1_024, 1_024] && world.capacities[3] < 1_024)
    try world.scan([2_000, 0, 0, 0])
    #expect(try world.scan([2_000, 0, 0, 0]) == [0, 0, 0, 0], "remote frames are better than none")
  }

  @Test func aHungLaneDoesNotKeepTheOthersFromLending() throws {
    let world = try LaneWorld()
    world.hung = [1]
    for _ in 0..<2 { try world.scan([1_900, 0, 0, 0]) }
    #expect(try world.scan([1_900, 0, 0, 0]) == [0, 0, 0, 0], "\(world.capacities)")
  }

  @Test func dirtyPagesMakeALaneBorrow() throws {
    let world = try LaneWorld()
    for row in 0..<500 {
      try world.lanes[0].put(numbered(row), PagedRows.value(row))
      world.step()
      #expect(world.lanes[0].store.statistics.dirtyPages < world.lanes[0].store.dirtyPagesMax)
    }
  }

  @Test(arguments: [false, true])
  func aLargeBatchWaitsForLentFramesUnlessTheyDoNotReturn(isLenderHung: Bool) throws {
    let world = try LaneWorld()
    try world.scan([2_400, 0, 0, 0])
    let lane = world.lanes[1]
    func prepareBatch() throws {
      defer { lane.store.endWrite() }
      for row in 0..<100 {
        try numbered(row).withUnsafeBytes { key in
          try lane.prepare { () throws(PrepareFailure) in try lane.store.prepareWrite(shard, key, valueCount: 4_000) }
        }
      }
    }
    if isLenderHung { world.hung = [0] }
    #expect(throws: PrepareFailure.outOfMemory) { try prepareBatch() }
    #expect(!lane.store.allowLargeBatch())
    for _ in 0..<10 { world.step() }
    guard isLenderHung else {
      try prepareBatch()
      world.rest(seconds: 1)
      #expect(lane.cache.capacity < LaneWorld.shares.equal && !lane.store.allowLargeBatch(), "the next batch waits too")
      return
    }
    #expect(!lane.store.allowLargeBatch())
    world.step(CacheBalancer.growthTimeout)
    #expect(lane.store.allowLargeBatch())
  }
}
