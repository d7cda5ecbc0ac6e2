import FSPrimitives
import Foundation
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
    _ = routes.updateLeader("t", leader: "http://b:1", second(2))
  }

  @Test func aRedirectCannotDowngradeToPlainText() { #expect(routes.endpoints[1].description == "https://b:1") }

  @Test mutating func anOlderMapDoesNotOverrideARedirect() {
    routes.take(map(leader: "c"), of: "t", requestedAt: second(1))
    #expect(routes.routing(to: "t") == .leader(1))
    routes.take(map(leader: "c"), of: "t", requestedAt: second(3))
    #expect(routes.routing(to: "t") == .leader(2))
  }

  @Test mutating func aNodeThatLeftIsNotTried() {
    routes.take(map(leader: "a"), of: "t", requestedAt: second(3))
    #expect([0, 2].map(routes.endpoint(after:)) == [2, 0])
  }

  @Test mutating func anAvoidedLeaderIsProbedEverySecond() {
    routes.avoid(1, second(2))
    let requested = [2, 2, 3].map { routes.beginMap(of: "t", second($0)) }
    #expect(routes.routing(to: "t") == .forwarded && requested == [true, false, true])
    #expect([2, 3].map { routes.leaderToProbe(of: "t", second($0)) } == [nil, 1])
  }

  /// Keys below 10 are led by a, the others by c.
  private mutating func split(id: UInt64 = 100, isDescribed: Bool = true) {
    let ten = Data([0x80, 0, 0, 0, 0, 0, 0, 10])
    var halves = map(leader: "a")
    halves.shards = [.init(id: id, end: ten, leader: "a"), .init(id: id + 1, start: ten, leader: "c")]
    routes.take(halves, of: "t", requestedAt: second(1))
    let description = #"{"name":"t","columns":[{"name":"k","type":"int64"}],"primary_key":["k"]}"#
    if isDescribed { routes.take(description: Array(description.utf8), of: "t") }
  }

  private func routings(_ endings: String...) -> [Routes.Routing] {
    endings.map {
      routes.routing(to: "t", shard: routes.shard(of: "t", key: ClientRequest(.get, "/v1/tables/t/rows" + $0).pathKey))
    }
  }

  @Test mutating func aKeyGoesToTheLeaderOfItsShard() {
    split()
    #expect(routings("/-20", "/9", "/10", "/100?columns=k") == [.leader(0), .leader(0), .leader(2), .leader(2)])
  }

  @Test mutating func unroutableRequestsAreForwardedAfterASplit() {
    #expect(routings("?start=1", "/x") == [.leader(1), .leader(1)])
    #expect(!routes.needsDescription(of: "t"))
    split()
    #expect(routings("?start=1", "/x") == [.forwarded, .forwarded])
    let requested = routes.beginMap(of: "t", shard: nil, second(9))
    #expect(!requested)
  }

  @Test mutating func aRedirectUpdatesOneShardAndRefreshesTheMapOnce() {
    split()
    _ = routes.updateLeader("t", shard: 1, leader: "https://b:1", second(3))
    #expect(routings("/9", "/10") == [.leader(0), .leader(1)])
    let requested = [1, 3, 4].map { routes.beginMap(of: "t", second($0)) }
    #expect(requested == [false, true, false])
  }

  @Test mutating func theRangeOfARedirectSplitsAShard() throws {
    split()
    // The keys from 20 to 30.
    let problem = #"{"code":"wrong-node","shard":{"id":102,"start":"gAAAAAAAABQ=","end":"gAAAAAAAAB4="}}"#
    let range = try #require(Routes.RedirectedRange.decode(problem: Array(problem.utf8)))
    let shard = routes.take(range, of: "t")
    _ = routes.updateLeader("t", shard: shard, leader: "https://b:1", second(3))
    #expect(routings("/9", "/19", "/20", "/29", "/30") == [.leader(0), .leader(2), .leader(1), .leader(1), .leader(2)])
  }

  @Test(arguments: [#"{"code":"wrong-node"}"#, #"{"shard":{"start":"Ag==","end":"AQ=="}}"#])
  func aMissingOrEmptyRangeIsIgnored(problem: String) {
    #expect(Routes.RedirectedRange.decode(problem: Array(problem.utf8)) == nil)
  }

  @Test mutating func aRecreatedTableNeedsANewDescription() {
    split()
    split(isDescribed: false)
    #expect(!routes.needsDescription(of: "t"))
    split(id: 200, isDescribed: false)
    #expect(routes.needsDescription(of: "t"))
    #expect(routings("/9") == [.forwarded])
  }
}
