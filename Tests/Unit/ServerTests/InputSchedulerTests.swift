import FSNode
import FSPrimitives
import Testing

@testable import FSServer

/// An event loop in virtual time, with clients that replace each response by a new request at once. A rejection takes
/// as long as a get.
private final class Model {
  struct Client {
    var streams: Int
    var timeout = Nanoseconds.seconds(10)
    var cost = RequestCost.get
    var isEssential = false
    /// The requests that were admitted and answered in time.
    var served = 0
    var shed = 0
    var longestDelay = Nanoseconds.zero
  }

  let scheduler = InputScheduler(defaultTimeout: .seconds(10))
  private(set) var clients: [Client]
  private var now = Instant(nanoseconds: 1)
  private let slowdown: UInt64
  private var arriving: [Int]

  /// Work takes `slowdown` times its cost.
  init(_ clients: [Client], slowdown: UInt64) {
    (self.clients, self.slowdown, arriving) = (clients, slowdown, Array(clients.indices))
    for slot in clients.indices { scheduler.open(slot: slot) }
  }

  /// Warms up for `seconds`, and then measures for as long. Returns the share of the time that went into served
  /// requests.
  @discardableResult func run(seconds: UInt64) -> Double {
    let start = now + .seconds(seconds)
    while now < start { turn() }
    for slot in clients.indices { (clients[slot].served, clients[slot].longestDelay) = (0, .zero) }
    while now < start + .seconds(seconds) { turn() }
    let useful = clients.reduce(0) { $0 + UInt64($1.served) * $1.cost.serving.rawValue * slowdown }
    return Double(useful) / Double((now - start).rawValue)
  }

  private func turn() {
    let began = now
    for slot in exchange(&arriving, with: []) { scheduler.add(slot: slot, byteCount: 1, at: began) }
    while now < began + NodeLimits().turnWork.time, let input = scheduler.begin(at: began) {
      var client = clients[input.slot]
      for _ in 0..<client.streams {
        let verdict = scheduler.admit(client.cost, timeout: client.timeout, isEssential: client.isEssential)
        if case .shed = verdict {
          now = now + Nanoseconds(client.cost.rejecting.rawValue * slowdown)
          client.shed += 1
        } else {
          now = now + Nanoseconds(client.cost.serving.rawValue * slowdown)
          if now - input.arrivedAt <= client.timeout { client.served += 1 }
        }
      }
      client.longestDelay = max(client.longestDelay, began - input.arrivedAt)
      clients[input.slot] = client
      scheduler.end(input, requests: UInt64(client.streams))
      arriving.append(input.slot)
    }
  }
}

@Suite struct InputSchedulerTests {
  private func flood(_ count: Int = 1000, streams: Int = 128, timeout: Nanoseconds = .seconds(10)) -> [Model.Client] {
    Array(repeating: Model.Client(streams: streams, timeout: timeout), count: count)
  }

  @Test(arguments: [(32, 32), (1000, 1), (60, 128)])
  func mereSaturationOfASlowMachineShedsNothing(connections: Int, streams: Int) {
    let model = Model(flood(connections, streams: streams), slowdown: 100)
    #expect(model.run(seconds: 10) > 0.99)
    #expect(model.clients.allSatisfy { $0.shed == 0 && $0.served > 0 })
  }

  @Test func connectionsWithOneLargeRequestAtATimeAreNotShed() {
    let loader = Model.Client(streams: 1, cost: .write(rows: 500, bytes: 100_000))
    let model = Model(Array(repeating: loader, count: 200), slowdown: 4)
    model.run(seconds: 3)
    #expect(model.clients.allSatisfy { $0.shed == 0 && $0.longestDelay > InputScheduler.targetDelay })
  }

  @Test func aStandingQueueIsShedWithoutLosingThroughputOrHurtingLightClients() {
    let model = Model([.init(streams: 1), .init(streams: 128, isEssential: true)] + flood(), slowdown: 4)
    #expect(model.run(seconds: 6) > 0.95)
    #expect(model.scheduler.shedCount(.standingQueue) > 10_000 && model.scheduler.shedCount(.deadline) == 0)
    #expect(model.clients[0].shed == 0 && model.clients[1].shed == 0)
    let delays = model.clients.map(\.longestDelay.rawValue).sorted()
    #expect(model.clients[0].longestDelay.rawValue < delays[500] / 10)
    #expect(model.clients.allSatisfy { $0.served > 0 })
  }

  @Test(arguments: [50, 200, 1000] as [UInt64])
  func goodputSurvivesAQueueThatIsLongerThanTheDeadline(milliseconds: UInt64) {
    let model = Model(flood(timeout: .milliseconds(milliseconds)), slowdown: 4)
    #expect(model.run(seconds: 6) > 0.9)
    #expect(model.scheduler.shedCount(.deadline) > 0)
  }

  @Test func connectionsGetEqualSharesOfTheCost() {
    let writer = Model.Client(streams: 4, cost: .write(rows: 50, bytes: 10_000))
    let model = Model(flood(20) + flood(20, streams: 32) + Array(repeating: writer, count: 20), slowdown: 10)
    model.run(seconds: 5)
    let shares = model.clients.map { UInt64($0.served) * $0.cost.serving.rawValue }.sorted()
    #expect(shares[0] > shares[59] / 4 * 3)
  }

  @Test func theDeadlineCountsTheDelayAndTheCost() throws {
    let scheduler = InputScheduler(defaultTimeout: .seconds(10))
    scheduler.open(slot: 0)
    scheduler.add(slot: 0, byteCount: 1, at: .zero)
    let input = try #require(scheduler.begin(at: .zero + .milliseconds(80)))
    let timeout = Nanoseconds.milliseconds(100)
    #expect(scheduler.admit(.get, timeout: timeout) == .admitted(.milliseconds(20)))
    #expect(scheduler.admit(.get, timeout: .milliseconds(82)) == .shed(.deadline))
    #expect(scheduler.admit(.write(rows: 10_000, bytes: 1 << 20), timeout: timeout) == .shed(.deadline))
    #expect(scheduler.admit(.get, timeout: timeout, furtherDelay: .milliseconds(20)) == .shed(.deadline))
    #expect(scheduler.admit(.get, timeout: .milliseconds(1), isEssential: true) == .admitted(.milliseconds(1)))
    scheduler.end(input, requests: 5)
    // Without a delay, the node decides whether the time suffices.
    #expect(scheduler.admit(.statement(bytes: 1 << 20), timeout: .milliseconds(1)) == .admitted(.milliseconds(1)))
    #expect(scheduler.begin(at: .never) == nil)
  }

  @Test func requestsThatNeverReachAdmissionAreChargedToo() throws {
    let scheduler = InputScheduler(defaultTimeout: .seconds(10))
    for (slot, requests) in [UInt64(100), 1].enumerated() {
      scheduler.open(slot: slot)
      scheduler.add(slot: slot, byteCount: 1, at: .zero)
      scheduler.end(try #require(scheduler.begin(at: .zero)), requests: requests)
    }
    for slot in 0..<2 { scheduler.add(slot: slot, byteCount: 1, at: .zero) }
    #expect(scheduler.begin(at: .zero)?.slot == 1)
  }
}
