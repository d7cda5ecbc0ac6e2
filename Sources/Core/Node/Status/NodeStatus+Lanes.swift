import FSAPI
import FSPrimitives
import FSRaft

extension NodeStatus {
  /// Combines the statuses of lanes into one for each node whose lane 0 has responded. `cluster` is the system shard's
  /// configuration.
  static func merging(lanes: [NodeStatus], in cluster: Configuration) -> [NodeStatus] {
    lanes.filter(\.node.isHost).map { first in
      var status = first
      let others = lanes.filter { $0.node.host == first.node && !$0.node.isHost }.sorted { $0.node < $1.node }
      for other in others { status.add(other) }
      let registered = cluster.lanes(of: first.node).map(\.node)
      for lane in registered where !others.contains(where: { $0.node == lane }) {
        status.limits.append("\(first.node): lane \(lane.lane.rawValue) is not responding")
      }
      status.laneCount = 1 + registered.count
      if !others.isEmpty { status.keepOneReplicaPerShard() }
      return status
    }
  }

  private mutating func add(_ other: NodeStatus) {
    if other.state == "failed" || other.state != "up" && NodeHealth.isVoting(in: state) { state = other.state }
    limits += other.limits.filter { !limits.contains($0) }
    for var replica in other.replicas where replica.shard != .system {
      replica.lane = other.node.lane
      replicas.append(replica)
    }
    for part in [\DiskStatus.data, \.garbage, \.free, \.log, \.limit] {
      disk[keyPath: part] += other.disk[keyPath: part]
    }
    // The lane that is furthest behind determines the progress.
    let (damage, rewritten) = (scrub.damage + other.scrub.damage, scrub.rewritten + other.scrub.rewritten)
    if (other.scrub.passes, other.scrub.percent) < (scrub.passes, scrub.percent) { scrub = other.scrub }
    (scrub.damage, scrub.rewritten) = (damage, rewritten)
    replicated = replicated ?? other.replicated
  }

  /// A shard is in two lanes while it moves between them.
  private mutating func keepOneReplicaPerShard() {
    func rank(_ replica: ReplicaStatus) -> (Int, LogIndex) {
      (replica.role == RaftGroup.Role.leader.text ? 1 : 0, replica.appliedIndex)
    }
    let sorted = replicas.sorted { $0.shard != $1.shard ? $0.shard < $1.shard : rank($0) > rank($1) }
    replicas = []
    for replica in sorted where replica.shard != replicas.last?.shard { replicas.append(replica) }
  }
}
