import FSPrimitives
import Logging

/// Detects and logs the loss and the return of the system shard's quorum, as this node sees it.
struct QuorumMonitor {
  private var outage = Outage()
  private var leaderlessSince: Instant?
  private var hasHadLeader = false

  /// Whether the node has known no leader for much longer than an election takes.
  var isLost: Bool { outage.isLasting }

  /// Takes a sample, about once a second. Each change is logged once.
  mutating func observe(leader: NodeID?, electionTimeout: Nanoseconds, at now: Instant, log: Logger) {
    let wasLost = isLost
    outage.observe(isPresent: leader == nil, electionTimeout: electionTimeout, at: now)
    if let leader {
      if wasLost, let since = leaderlessSince {
        log.info(
          hasHadLeader ? "quorum restored" : "quorum reached",
          metadata: ["leader": "\(leader)", "seconds": "\((now - since).rawValue / 1_000_000_000)"])
      }
      leaderlessSince = nil
      hasHadLeader = true
      return
    }
    leaderlessSince = leaderlessSince ?? now
    guard isLost, !wasLost else { return }
    log.warning(
      hasHadLeader ? "quorum lost: this node knows no leader" : "waiting for a quorum",
      metadata: ["hint": "a majority of the nodes must be running and reachable; see `fscluster status`"])
  }
}
