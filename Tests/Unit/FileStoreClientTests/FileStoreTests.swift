import FileStoreClient
import Foundation
import TestNodes
import Testing

@Suite(.serialized) struct FileStoreTests {
  /// Calls `body` with a write that was executed but whose response was dropped.
  private func withLostResponse(
    _ body: (Task<FileStore.Version, any Error>, Relay, _ writer: Observed, _ other: Observed) async throws -> Void
  ) async throws {
    try await withCluster { cluster, other in
      let relay = try Relay(to: cluster.ports[0])
      defer { relay.stop() }
      let writer = try await Observed(cluster, through: relay)
      _ = try await writer.counters.get(1)
      relay.dropResponses()
      let write = Task { try await writer.counters.put(1, CounterRow(count: 1)) }
      try await eventually { try await other.counters.get(1) != nil }
      try await body(write, relay, writer, other)
      await writer.store.close()
    }
  }

  @Test func aWriteWhoseResponseIsLostTakesEffectOnce() async throws {
    try await withLostResponse { write, relay, writer, other in
      let version = try await other.counters.get(1)?.version
      try await other.counters.put(1, CounterRow(count: 2))
      relay.cut()
      #expect(try await write.value == version)
      #expect(writer.calls.last?.isReplayed == true)
      #expect(try await other.counters.get(1)?.row.count == 2)
    }
  }

  @Test func aWriteThatIsCancelledInFlightMayHaveBeenExecuted() async throws {
    try await withLostResponse { write, relay, writer, other in
      write.cancel()
      #expect(await failure { try await write.value }?.mayHaveExecuted == true)
      relay.cut()
      try await writer.counters.put(1, CounterRow(count: 3))
      #expect(try await other.counters.get(1)?.row.count == 3)
    }
  }

  @Test func closingEndsOpenCallsAndLaterOnes() async throws {
    try await withLostResponse { write, _, writer, _ in
      await writer.store.close()
      #expect(await failure { try await write.value }?.mayHaveExecuted == true)
      #expect(await failure { try await writer.counters.delete(1) } == .closed)
    }
  }

  @Test func anUnsentWriteIsKnownNotToHaveExecuted() async throws {
    let client = try await Observed(plain: freePorts(1)[0])
    let write = Task { try await client.counters.delete(1) }
    let error = await failure { try await client.counters.withTimeout(.milliseconds(100)).delete(2) }
    #expect(error?.description.hasPrefix("not served in time") == true)
    write.cancel()
    #expect(await failure { try await write.value } == .cancelled)
    await client.store.close()
  }

  @Test func aRejectedRetryLeavesTheOutcomeUnknown() async throws {
    let isFirst = Locked(true)
    let server = try LoopbackServer { request in
      if request.path.hasSuffix("/1"), isFirst.withLock({ exchange(&$0, with: false) }) { return nil }
      return .init(status: 401, body: #"{"code":"unauthenticated","retry":"never"}"#)
    }
    defer { server.stop() }
    let client = try await Observed(plain: server.port)
    #expect(await failure { try await client.counters.delete(1) }?.mayHaveExecuted == true)
    #expect(await failure { try await client.counters.delete(1) }?.problem?.code == "unauthenticated")
    await client.store.close()
  }

  @Test func requestsForAnUnreachableLeaderAreForwarded() async throws {
    let problem = #"{"retry":"elsewhere","leader_address":"http://127.0.0.1:\#(try freePorts(1)[0])"}"#
    let server = try LoopbackServer { $0.isDirect ? .init(status: 421, body: problem) : .init(status: 204, body: "") }
    defer { server.stop() }
    let client = try await Observed(plain: server.port)
    for key in 1...2 { try await client.counters.delete(key) }
    #expect(client.calls.map(\.redirections) == [1, 0] && client.calls.map(\.isDirect) == [false, false])
    await client.store.close()
  }

  @Test func anInvalidConfigurationFailsImmediately() async throws {
    let environment = ["FS_ENDPOINTS": "a:1,b:2", "FS_TOKEN": "t", "FS_CA": "/nowhere"]
    let error = await failure { try await FileStore(.fromEnvironment(environment)) }
    #expect(error?.description.contains("/nowhere") == true)
  }

  @Test func callsFollowTheLeaderAndSurviveLosingTheSeedNode() async throws {
    try await withCluster(nodes: 3) { cluster, client in
      let isOver = Locked(false)
      defer { isOver.withLock { $0 = true } }
      // A duplicated or lost write would fail its own condition or that of the next write.
      let writers = (1...4).map { key in
        Task {
          var version = try await client.counters.put(key, CounterRow(count: 0), if: .absent)
          repeat {
            version = try await client.counters.patch(key, ["count": 1], if: .version(version))
            try await Task.sleep(for: .milliseconds(2))
          } while !isOver.withLock({ $0 })
        }
      }
      for node in [2, 3, 1] {
        try await eventually {
          try await transferLeadership(to: node, client.store)
          return try await nodeReachedDirectly(client) == cluster.endpoints[node - 1]
        }
      }
      cluster.node(1).signal()
      try await eventually { cluster.node(1).end != nil }
      try await eventually { try await nodeReachedDirectly(client) != nil }
      isOver.withLock { $0 = true }
      for writer in writers { try await writer.value }
    }
  }

  @Test func manyRowsGoToTheirShardsAndComeBackInOrder() async throws {
    try await withCluster { _, client in
      let (counters, keys) = (client.counters, [30, 1, 20, 2])
      try await counters.put(0, CounterRow(count: 0))
      // Split the shard without updating the client's map.
      let shard = try await firstShard(client.store)
      _ = try await client.store.send(
        "split", ClientRequest(.post, "/v1/shards/\(shard)/split", body: Array(#"{"at":"10"}"#.utf8)))
      try await eventually {
        try await client.store.send("shards", ClientRequest(.get, "/v1/jobs")).body.starts(with: #"{"jobs":[],"#.utf8)
      }
      try await counters.batch(keys.map { .put($0, CounterRow(count: $0)) })
      let error = await failure { try await counters.batch([.delete(30), .delete(1), .delete(21)]) }
      #expect(error?.problem?.operation == 2)

      let other = try await FileStore(client.store.configuration).table("counters", of: CounterRow.self)
      try await eventually {
        let before = client.calls.count
        _ = await other.batchByShard(keys.map { .put($0, CounterRow(count: $0)) })
        return client.calls.count == before + 2
      }
      let before = client.calls.count
      #expect(try await other.lookup(keys).map { $0?.count } == [30, 1, 20, 2])
      #expect(client.calls.count == before + 1, "one request reads both shards at one timestamp")
      let half = await other.batchByShard([.delete(30), .delete(1), .delete(21)])
      let failed = half.map { result -> Int? in
        guard case .failure(let error) = result else { return nil }
        return error.problem?.operation
      }
      #expect(failed == [2, nil, 2])
      #expect(try await counters.lookup(keys).map { $0?.count } == [30, nil, 20, 2])
    }
  }

  private func nodeReachedDirectly(_ client: Observed) async throws -> Endpoint? {
    try await client.counters.delete(0)
    return client.calls.last { $0.operation == "delete" }.flatMap { $0.isDirect && $0.sends == 1 ? $0.node : nil }
  }

  private func firstShard(_ store: FileStore) async throws -> Int {
    struct Shard: Decodable { var id: Int }
    struct Map: Decodable { var shards: [Shard] }
    let map = try await store.send("shards", ClientRequest(.get, "/v1/shards?table=counters"))
    return try JSONDecoder().decode(Map.self, from: Data(map.body)).shards[0].id
  }

  private func transferLeadership(to node: Int, _ store: FileStore) async throws {
    let shard = try await firstShard(store)
    let body = Array(#"{"to":"n\#(node)"}"#.utf8)
    _ = try await store.send(
      "leader", ClientRequest(.post, "/v1/shards/\(shard)/leader", body: body, isSafeToRetry: true))
  }
}
