import Foundation
import Primitives

// Where an attempt goes, and what its end teaches. No request waits for a map or a probe: they run beside it.

extension Client {
  /// The endpoint for the next attempt.
  func route(_ exchange: Exchange, _ now: Instant) -> Int {
    if let named = exchange.request.endpoint { return named }
    guard let table = exchange.request.table else { return exchange.preferred ?? current }
    if let leader = routes.leaderToProbe(of: table, now) { probe(leader, now) }
    if routes.beginMap(of: table, now) { askForMap(of: table, now) }
    exchange.way = routes.way(to: table)
    if case .leader(let leader) = exchange.way { return leader }
    return current
  }

  func mendRoute(of exchange: Exchange, _ outcome: AttemptOutcome, _ now: Instant) {
    guard let table = exchange.request.table, let asked = exchange.preferred else { return }
    if case .answered(let response) = outcome {
      guard let problem = response.problem, problem.isOfTheNode else { return }
      if problem.status == 421, let address = problem.leader {
        exchange.metrics.redirections += 1
        if routes.mend(table, leader: address, now) != asked { return }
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
    var request = ClientRequest(.get, "/v1/shards?table=" + table.percentEncoded)
    request.timeoutMilliseconds = 5000
    submit(request) { [unowned self] result in
      guard case .success(let response) = result, response.isSuccess,
        let map = try? JSONDecoder().decode(Routes.Map.self, from: Data(response.body))
      else { return }
      routes.take(map, of: table, askedAt: now)
    }
  }
}
