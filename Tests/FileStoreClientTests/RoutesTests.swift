import Primitives
import Testing

@testable import FileStoreClient

@Suite struct RoutesTests {
  private var routes = Routes([Endpoint(host: "a", port: 1)])
  private func second(_ count: UInt64) -> Instant { .zero + .seconds(count) }

  private func map(leader: String) -> Routes.Map {
    .init(shards: [.init(leader: leader)], nodes: ["a", "c"].map { .init(id: $0, address: "https://\($0):1") })
  }

  init() {
    _ = routes.beginMap(of: "t", second(1))
    _ = routes.mend("t", leader: "http://b:1", second(2))
  }

  @Test func noAnswerLeadsIntoPlainText() { #expect(routes.endpoints[1].description == "https://b:1") }

  @Test mutating func anOlderMapDoesNotUndoWhatAnAnswerSaid() {
    routes.take(map(leader: "c"), of: "t", askedAt: second(1))
    #expect(routes.way(to: "t") == .leader(1))
    routes.take(map(leader: "c"), of: "t", askedAt: second(3))
    #expect(routes.way(to: "t") == .leader(2))
  }

  @Test mutating func aNodeThatLeftIsNotTried() {
    routes.take(map(leader: "a"), of: "t", askedAt: second(3))
    #expect([0, 2].map(routes.endpoint(after:)) == [2, 0])
  }

  @Test mutating func anAvoidedLeaderIsLookedAfterEachSecond() {
    routes.avoid(1, second(2))
    let asked = [2, 2, 3].map { routes.beginMap(of: "t", second($0)) }
    #expect(routes.way(to: "t") == .forwarded && asked == [true, false, true])
    #expect([2, 3].map { routes.leaderToProbe(of: "t", second($0)) } == [nil, 1])
  }
}
