import Foundation
import Primitives

// Where an attempt goes, and what its end teaches. No request waits for a map or a probe: they run beside it.

extension Client {
  /// The endpoint for the next attempt.
  func route(_ exchange: Exchange, _ now: Instant) -> Int {
    if let named = exchange.request.endpoint { return named }
    guard let table = exchange.request.table else { return exchange.preferred ?? current }
    let shard = routes.shard(of: table, key: exchange.request.pathKey)
    if let leader = routes.leaderToProbe(of: table, shard: shard, now) { probe(leader, now) }
    if routes.beginMap(of: table, shard: shard, now) { askForMap(of: table, now) }
    // Its own answer counts over the map: while that lacks a split, requests to the two halves mend it against each other.
    exchange.way = exchange.redirectedTo.map { routes.way(toLeader: $0) } ?? routes.way(to: table, shard: shard)
    if case .leader(let leader) = exchange.way { return leader }
    return current
  }

  func mendRoute(of exchange: Exchange, _ outcome: AttemptOutcome, _ now: Instant) {
    guard let table = exchange.request.table, let asked = exchange.preferred else { return }
    exchange.redirectedTo = nil
    if case .answered(let response) = outcome {
      guard let problem = response.problem, problem.isOfTheNode else { return }
      if problem.status == 421, let address = problem.leader {
        exchange.metrics.redirections += 1
        let shard = routes.shard(of: table, key: exchange.request.pathKey)
        exchange.redirectedTo = routes.mend(table, shard: shard, leader: address, now)
        if exchange.redirectedTo != asked { return }
      }
    }
    routes.avoid(asked, now)
  }

  /// Requests return to a node only when a connection to it is open.
  private func probe(_ endpoint: Int, _ now: Instant) {
    if byEndpoint[endpoint]?.state == .open { return routes.stopAvoiding(endpoint) }
    routes.avoid(endpoint, now)
    if byEndpoint[endpoint] == nil { _ = connect(to: endpoint, now) }
  }

  private func askForMap(of table: String, _ now: Instant) {
    fetch("/v1/shards?table=" + table.percentEncoded) { [unowned self] body in
      guard let map = try? JSONDecoder().decode(Routes.Map.self, from: Data(body)) else { return }
      routes.take(map, of: table, askedAt: now)
      guard routes.needsDescription(of: table) else { return }
      fetch("/v1/tables/" + table.percentEncoded) { [unowned self] in routes.take(description: $0, of: table) }
    }
  }

  private func fetch(_ path: String, _ take: @escaping ([UInt8]) -> Void) {
    var request = ClientRequest(.get, path)
    request.timeoutMilliseconds = 5000
    submit(request) { result in
      if case .success(let response) = result, response.isSuccess { take(response.body) }
    }
  }
}
