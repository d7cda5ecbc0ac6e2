import FSPrimitives
import Logging

/// Detects and logs the loss and the return of the system shard's quorum, as this node sees it.
struct QuorumMonitor {
  /// Whether the node has known no leader for much longer than an election takes.
  private(set) var isLost = false
  private var leaderlessSince: Instant?
  private var hasHadLeader = false

  private static let leaderlessMax = Nanoseconds.seconds(3)

  /// Takes a sample, about once a second. Each change is logged once.
  mutating func observe(leader: NodeID?, at now: Instant, log: Logger) {
    if let leader {
      if isLost, let since = leaderlessSince {
        log.info(
          hasHadLeader ? "quorum restored" : "quorum reached",
          metadata: ["leader": "\(leader)", "seconds": "\((now - since).rawValue / 1_000_000_000)"])
      }
      (isLost, leaderlessSince, hasHadLeader) = (false, nil, true)
      return
    }
    let since = leaderlessSince ?? now
    leaderlessSince = since
    guard !isLost, now - since >= Self.leaderlessMax else { return }
    isLost = true
    log.warning(
      hasHadLeader ? "quorum lost: this node knows no leader" : "waiting for a quorum",
      metadata: ["hint": "a majority of the nodes must be running and reachable; see `fscluster status`"])
  }
}
