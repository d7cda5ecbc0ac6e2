import FSTables
import FSTransport
import FileStoreClient
import Foundation
import TestNodes
import Testing

@Suite struct DatacenterTests {
  @Test func aClientFollowsThePrimaryThroughASwitchoverAndAPromotion() async throws {
    try await withCluster { east, direct in
      let west = try TestCluster(nodes: 1)
      defer { west.destroy() }
      try west.start()
      try await link(west, to: east)
      // The standby comes first.
      var configuration = FileStore.Configuration(
        endpoints: west.endpoints, authority: west.authority, identity: .token(try east.token()))
      configuration.otherDatacenter = .init(endpoints: east.endpoints, authority: east.authority)
      let client = try await Observed(configuration)
      try await client.counters.put(1, CounterRow(count: 1))
      #expect(client.calls.last?.node == east.endpoints[0])

      var runs = 0
      try await client.store.transaction { transaction in
        runs += 1
        let counters = transaction.table("counters", of: CounterRow.self)
        let count = try await counters.get(1)?.row.count ?? 0
        try await counters.put(1, CounterRow(count: count + 1))
        if runs == 1 { try await change("switchover", at: west) }
      }
      #expect(runs == 2)
      #expect(try await client.counters.get(1)?.row.count == 2)
      #expect(client.calls.last?.node == west.endpoints[0])
      #expect(await failure { try await direct.counters.put(1, CounterRow(count: 9)) }?.problem?.code == "standby")

      try await eventually { try await direct.counters.get(1)?.row.count == 2 }
      west.node(1).stop()
      async let read = client.counters.get(1)
      try await change("promote", at: east)
      #expect(try await read?.row.count == 2)
      #expect(client.calls.last?.node == east.endpoints[0])
      await client.store.close()
    }
  }

  @Test func aClientFindsAStandbyThatHasPromotedItself() async throws {
    try await withCluster { east, _ in
      let west = try TestCluster(nodes: 1)
      defer { west.destroy() }
      let witness = try TestCluster(nodes: 1)
      defer { witness.destroy() }
      for cluster in [west, witness] { try cluster.start() }
      try await link(west, to: east)
      try await enableFailover(at: [east, west], with: witness)
      var configuration = FileStore.Configuration(
        endpoints: east.endpoints, authority: east.authority, identity: .token(try east.token()))
      configuration.otherDatacenter = .init(endpoints: west.endpoints, authority: west.authority)
      configuration.timeout = .seconds(100)
      let client = try await Observed(configuration)
      try await client.counters.put(1, CounterRow(count: 1))
      east.node(1).stop()
      try await client.counters.put(1, CounterRow(count: 2))
      #expect(client.calls.last?.node == west.endpoints[0])
      await client.store.close()
    }
  }

  private func enableFailover(at clusters: [TestCluster], with witness: TestCluster) async throws {
    let client = try await Observed(
      .init(endpoints: witness.endpoints, authority: witness.authority, identity: .token(try witness.token())))
    _ = try await client.store.send(
      "create", ClientRequest(.post, "/v1/tables", body: Array(FailoverRecord.Witness.tableDescription.utf8)))
    var fields = try JSONDecoder().decode([String: String].self, from: Data(await call(.get, "/identity", at: witness)))
    for name in ["cluster_version", "clients_authority"] { fields[name] = nil }
    fields["token"] = try witness.token()
    fields["max_data_loss"] = "1h"
    for cluster in clusters { try await call(.post, "/witness", Array(JSONEncoder().encode(fields)), at: cluster) }
    for cluster in clusters {
      try await eventually {
        String(decoding: try await call(.get, "", at: cluster), as: UTF8.self).contains(#""state":"ready""#)
      }
    }
  }

  private func link(_ standby: TestCluster, to primary: TestCluster) async throws {
    var claims = TokenClaims(user: "link", cluster: primary.id, expires: UInt64(Date().timeIntervalSince1970) + 3600)
    (claims.isForLinking, claims.joinAuthority) = (true, "unused")
    let token = try TokenAuthority(key: .text(primary.clientAuthority.credentials.key)).issue(claims)
    try await call(.post, "/standby", call(.get, "/identity", at: standby), at: primary, token: token)
    try await call(.post, "/primary", call(.get, "/identity", at: primary), at: standby)
    try await wait(for: "following", at: standby)
  }

  private func change(_ action: String, at standby: TestCluster) async throws {
    try await call(.post, "/" + action, at: standby)
    try await wait(for: "primary", at: standby)
  }

  private func wait(for state: String, at cluster: TestCluster) async throws {
    struct Status: Decodable { var state: String }
    try await eventually {
      try JSONDecoder().decode(Status.self, from: Data(await call(.get, "", at: cluster))).state == state
    }
  }

  @discardableResult private func call(
    _ method: ClientRequest.Method, _ path: String, _ body: [UInt8] = [], at cluster: TestCluster, token: String? = nil
  ) async throws -> [UInt8] {
    let client = try await Observed(
      .init(endpoints: cluster.endpoints, authority: cluster.authority, identity: .token(try token ?? cluster.token())))
    return try await client.store.send(
      "link", ClientRequest(method, "/v1/replication" + path, body: body, isSafeToRetry: true)
    ).body
  }
}

extension TestCluster {
  fileprivate var authority: String { directory + "/ca/nodes.pem" }
}
