import FSRaft

/// Chooses the nodes, the lanes and the leader of a new colocation group, so that balancing has nothing to move (Docs/Decisions/0209).
package struct NewGroup {
  private let family: String
  private let nodes: [NodeView]
  private let shards: [ShardView]

  /// `shards` are the shared shards that exist or are being created. Only their voters, leaders and families count.
  package init(family: String, among nodes: [NodeView], beside shards: [ShardView]) {
    self.family = family
    self.nodes = nodes
    self.shards = shards
  }

  /// Returns up to `count` voters. The first one should lead.
  package func voters(_ count: Int) -> [Member] {
    let onNodes = shards.map { shard in
      var view = shard
      view.voters = nodes.hosts(of: shard.voters)
      view.leader = shard.leader?.host
      return view
    }
    // Rotating the nodes varies the sets of voters, so that the load of a failed node is divided among many.
    let turn = shards.count { $0.family != nil }
    let rotated = nodes.indices.map { nodes[($0 + turn) % nodes.count] }
    let hosts = Scheduler(nodes: rotated, shards: onNodes, settings: PlacementSettings()).newVoters(count, of: family)
    return hosts.map { lane(on: $0, isLeader: $0 == hosts.first) }
  }

  /// Returns the lane with the fewest replicas of the family. A follower joins a leader rather than take the place of a later one.
  /// Lane 0 comes last, because it has the system shard and the main database.
  private func lane(on host: Member, isLeader: Bool) -> Member {
    func rank(_ lane: Member) -> (Int, Int, Int, Int) {
      let own = shards.filter { $0.voters.contains(lane) }
      let leaders = own.count { $0.family == family && $0.leader == lane.node }
      return (own.count { $0.family == family }, isLeader ? leaders : -leaders, own.count, lane == host ? 1 : 0)
    }
    let lanes = (nodes.host(of: host)?.lanes ?? []).filter(\.isAvailable).map { ($0.member, rank($0.member)) }
    return lanes.min { $0.1 < $1.1 }?.0 ?? host
  }
}
