import Primitives
import Raft
import Tables

// `GET /v1/shards`: which node leads the rows of a table, for clients that send their requests there.

extension Node {
  /// A client that routes itself has asked the wrong node.
  func redirect(_ handle: RequestHandle, _ operation: Operation, to leader: NodeID) {
    statistics.redirected += 1
    var problem = Problem(
      .wrongNode, "Nothing was executed. Ask \(leader), or leave `fs-route` out to have it sent there.")
    (problem.leader, problem.table, problem.epoch) = (
      leader.description, operation.table, system.presentVersion.rawValue
    )
    finish(handle, Reply(problem))
  }

  /// As this node knows them now, without asking anybody: of all tables, or of one, which need not exist.
  package func knownShardsJSON(table name: String?) -> [UInt8] {
    guard let name else { return shardsJSON(of: system.machine.catalog.userTables) }
    return shardsJSON(of: system.machine.catalog.table(named: name).map { [$0] } ?? [])
  }

  /// How long after a restart or a new shard a listing waits to learn the replicas of shards that other nodes hold.
  private static let membersTimeout = Nanoseconds.seconds(3)

  /// Lists the shards of one table, or of all. While their replicas are about to become known, the request is retried.
  func listShards(of table: Table?) -> Reply {
    let catalog = system.machine.catalog
    let listed = table.map { [$0] } ?? catalog.userTables
    if tables.catalogSeen != catalog.generation || now < tables.replicaAddedAt + Self.membersTimeout {
      let shards = listed.lazy.filter { !$0.id.isSystem }.flatMap { catalog.shards(of: $0.id) }
      if shards.contains(where: { !$0.isPending && self.knownMembers(of: $0.id) == nil }) { return .staleRoute }
    }
    return Reply(status: 200, body: shardsJSON(of: listed))
  }

  /// Returns nil if this node holds no replica of the shard and has not heard from its leader since it started.
  private func knownMembers(of shard: ShardID) -> Configuration? {
    replica(shard).map(\.members).flatMap { $0.members.isEmpty ? nil : $0 }
  }

  private func shardsJSON(of tables: [Table]) -> [UInt8] {
    var json = JSONObjectWriter()
    // The catalog's last change: whoever has an older one may know less.
    json.add("epoch", system.presentVersion.rawValue)
    json.add("shards", tables.flatMap(shardsJSON(in:)))
    json.add(
      "nodes",
      nodeDirectory.addresses.map { node, address in
        var json = JSONObjectWriter()
        json.add("id", node.description)
        json.add("address", "\(settings.scheme)://\(address)")
        return json.finish()
      })
    return json.finish()
  }

  private func shardsJSON(in table: Table) -> [[UInt8]] {
    guard !table.id.isSystem else { return [shardJSON(system.shard, ShardSpan(), table)] }
    return system.machine.catalog.shards(of: table.id).filter { !$0.isPending }.map { shardJSON($0.id, $0.span, table) }
  }

  private func shardJSON(_ shard: ShardID, _ span: ShardSpan, _ table: Table) -> [UInt8] {
    var json = JSONObjectWriter()
    json.add("id", shard.rawValue)
    json.add("table", table.name)
    json.add("start", ShardSpan.text(span.start))
    json.add("end", ShardSpan.text(span.end))
    json.add("leader", replica(shard)?.leaderName)
    if let members = knownMembers(of: shard) {
      json.add("replicas", members.members.map { replicaJSON($0, members) })
    } else {
      json.add("replicas", String?.none)
    }
    json.add("epoch", span.epoch)
    return json.finish()
  }

  private func replicaJSON(_ member: Member, _ configuration: Configuration?) -> [UInt8] {
    var json = JSONObjectWriter()
    json.add("node", member.node.description)
    json.add("role", configuration?.isVoter(member) == true ? "voter" : "learner")
    return json.finish()
  }
}
