import FSPrimitives

// Chooses the node for each attempt, and updates the routes from its outcome. Shard map fetches and probes run in the
// background, so no request waits for them.

extension Client {
  /// Returns the endpoint for the next attempt.
  func route(_ exchange: Exchange, _ now: Instant) -> Int {
    if let named = exchange.request.endpoint { return named }
    guard let table = exchange.request.table else { return exchange.preferred ?? current }
    let shard = routes.shard(of: table, key: exchange.request.pathKey)
    if let leader = routes.leaderToProbe(of: table, shard: shard, now) { probe(leader, now) }
    if routes.beginMap(of: table, shard: shard, now) { fetchMap(of: table, now) }
    // The request's own redirect takes precedence over the map. While the map lacks a split and redirects have no range,
    // requests to the two halves keep overwriting each other's leader.
    exchange.routing =
      exchange.redirectedTo.map { routes.routing(toLeader: $0) } ?? routes.routing(to: table, shard: shard)
    exchange.lane = nil
    guard case .leader(let leader) = exchange.routing else { return current }
    exchange.lane = routes.lane(of: table, shard: shard, at: leader)
    return leader
  }

  func updateRoute(of exchange: Exchange, _ outcome: AttemptOutcome, _ now: Instant) {
    guard let table = exchange.request.table, let requested = exchange.preferred else { return }
    exchange.redirectedTo = nil
    if case .responded(let response) = outcome {
      if let lane = response.servingLane, let shard = routes.shard(of: table, key: exchange.request.pathKey) {
        routes.updateLane(table, shard: shard, to: lane, at: requested, now)
      }
      guard let problem = response.problem, problem.isNodeSpecific else { return }
      if problem.isFromStandby { return routes.forgetLeaders() }
      if problem.status == 421, let address = problem.leader {
        exchange.metrics.redirections += 1
        let named = Routes.RedirectedRange.decode(problem: response.body).flatMap { routes.take($0, of: table) }
        let shard = named ?? routes.shard(of: table, key: exchange.request.pathKey)
        exchange.redirectedTo = routes.updateLeader(table, shard: shard, leader: address, now)
        if exchange.redirectedTo != requested { return }
      }
    }
    routes.avoid(requested, now)
  }

  /// Probes an avoided node. Requests return to it only once a connection is open.
  private func probe(_ endpoint: Int, _ now: Instant) {
    if byEndpoint[endpoint]?.state == .open { return routes.stopAvoiding(endpoint) }
    routes.avoid(endpoint, now)
    if byEndpoint[endpoint] == nil { _ = connect(to: endpoint, now) }
  }

  private func fetchMap(of table: String, _ now: Instant) {
    fetch("/v1/shards?table=" + table.percentEncoded) { [unowned self] body in
      guard let map = try? Routes.Map.decode(body) else { return }
      routes.take(map, of: table, requestedAt: now)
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
