import FSNode
import FSPrimitives
import FSTables

/// The summaries that the alert rules in Deploy/monitoring are based on.
struct HealthMetrics {
  let host: NodeID
  let node: Node
  let links: LinkTable
  let diskSpace: DiskSpace
  let undecidedDivergences: UInt64
  let now: Instant

  func addHealth(_ page: inout Exposition, replicas: [ReplicaStatus]) {
    page.gauge(
      "info", "Always 1. The labels give the node's name and version.",
      by: [("node_id=\"\(host)\",version=\"\(node.settings.version)\"", 1)])
    let members = node.raft.configuration
    page.gauge("members", "Voting members of the cluster.", UInt64(members.voters.count), across: .first)
    page.gauge(
      "membership_changing", "1 while a node is joining or leaving.", members.isSettled ? 0 : 1, across: .first)
    addShards(&page, replicas: replicas)
    addJobs(&page)
    if let bytes = diskSpace.availableBytes {
      page.gauge(
        "disk_available_bytes", "Bytes by which the data can grow before the disk is full or disk-limit is reached.",
        bytes, across: .min)
    }
  }

  private func addShards(_ page: inout Exposition, replicas: [ReplicaStatus]) {
    let health = ShardHealth(node, now: now) {
      $0.host == host || links.link(to: $0.host)?.isOpen == true
    }
    page.gauge("shards", "Shards of the whole cluster.", health.shards, across: .first)
    page.gauge("shards_led", "Shards that this node leads.", health.led)
    page.gauge(
      "shards_under_replicated", "Shards that this node leads and that have too few working replicas.",
      health.underReplicated)
    page.gauge(
      "replication_lag_entries", "The most log entries that a connected follower of this node lacks.",
      health.lagEntries, across: .max)
    page.gauge(
      "replicas_without_leader", "Replicas on this node that know no leader.",
      UInt64(replicas.count { $0.leader == nil }))
    page.counter(
      "undecided_divergences_total", "Times that the replicas of a shard differed and no majority agreed.",
      undecidedDivergences)
  }

  private func addJobs(_ page: inout Exposition) {
    // A drain runs until it is cancelled, so it is never stuck.
    let jobs = node.catalog.jobs.filter { !$0.isOver && $0.kind != .drain }
    page.gauge(
      "jobs_running", "Splits, merges, moves and leadership transfers in progress.", UInt64(jobs.count), across: .first)
    page.gauge(
      "oldest_job_id", "ID of the oldest of those jobs; 0 if there is none.", jobs.first?.id ?? 0, across: .first)
  }
}
