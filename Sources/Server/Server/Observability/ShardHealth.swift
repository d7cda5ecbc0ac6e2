import FSNode
import FSPrimitives
import FSTables

/// The state of replication as one node sees it, summed over all shards, so that alerts need no series per shard.
///
/// Only a leader knows its followers, so each node judges the shards that it leads.
struct ShardHealth {
  /// A follower that lacks entries counts as unresponsive once it has not replied for this long.
  private static let replyTimeout = Nanoseconds.seconds(5)

  /// The shards of the whole cluster that serve rows, and the system shard.
  private(set) var shards: UInt64 = 0
  private(set) var led: UInt64 = 0
  /// The led shards that have fewer working voters than their table asks for and the cluster has members for.
  private(set) var underReplicated: UInt64 = 0
  /// The most log entries that a connected voter of a led shard lacks.
  private(set) var lagEntries: UInt64 = 0

  init(_ node: Node, now: Instant, isConnected: (NodeID) -> Bool) {
    let catalog = node.catalog
    let members = node.raft.configuration.voters.count
    add(node.view(of: Node.systemShard), wanted: members, now, isConnected)
    let targets = ReplicaTargets(catalog)
    for shard in catalog.servingShards where shard.id != Node.systemShard {
      let replicas = catalog.table(shard.table).map { targets.count(of: $0.description) } ?? 0
      add(node.view(of: shard.id), wanted: min(replicas, members), now, isConnected)
    }
  }

  private mutating func add(_ replica: ReplicaView?, wanted: Int, _ now: Instant, _ isConnected: (NodeID) -> Bool) {
    shards += 1
    guard let replica, replica.isLeader else { return }
    led += 1
    let raft = replica.raft
    var working = 1
    for follower in raft.followers where raft.configuration.isVoter(follower.member) {
      // A new leader does not know how much of the log a follower has until the follower replies.
      guard isConnected(follower.member.node), follower.ackedSentAt > .zero else { continue }
      let lag = raft.lastIndex.rawValue - min(raft.lastIndex, follower.match).rawValue
      lagEntries = max(lagEntries, lag)
      // The followers of an idle shard have nothing to reply to.
      let isResponsive = lag == 0 || now < follower.ackedSentAt + Self.replyTimeout
      // A quiescent leader is not notified when a follower has finished restoring.
      let isRestoring = follower.awaitsSnapshot || (follower.capacity == .restoring && !raft.isQuiescent)
      if isResponsive, !isRestoring, follower.capacity != .exhausted { working += 1 }
    }
    if working < wanted { underReplicated += 1 }
  }
}
