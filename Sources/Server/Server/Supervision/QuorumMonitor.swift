import FSPrimitives
import Logging

/// Detects and logs the loss and the return of the system shard's quorum, as this node sees it.
package struct QuorumMonitor {
  package enum State {
    /// There is a leader, or an ordinary election.
    case available
    /// The node has known no leader for much longer than an election takes.
    case leaderless
    /// For that long, the node has not heard a majority either, so a slow election is not the cause.
    case cutOff
  }

  private(set) var state = State.available
  var isLost: Bool { state != .available }
  private var isolatedSince: Instant?
  private var leaderlessSince: Instant?
  private var hasHadLeader = false

  private static let leaderlessMax = Nanoseconds.seconds(3)

  /// Takes a sample, about once a second. Each change is logged once.
  ///
  /// - Parameter delay: How much longer an election takes than with the standard election timeout.
  mutating func observe(leader: NodeID?, hearsQuorum: Bool, at now: Instant, delay: Nanoseconds = .zero, log: Logger) {
    isolatedSince = leader != nil || hearsQuorum ? nil : isolatedSince ?? now
    if let leader {
      if isLost, let since = leaderlessSince {
        log.info(
          hasHadLeader ? "quorum restored" : "quorum reached",
          metadata: ["leader": "\(leader)", "seconds": "\((now - since).rawValue / 1_000_000_000)"])
      }
      state = .available
      leaderlessSince = nil
      hasHadLeader = true
      return
    }
    let since = leaderlessSince ?? now
    leaderlessSince = since
    guard now - since >= Self.leaderlessMax + delay else { return }
    let wasLost = isLost
    state = now - (isolatedSince ?? now) >= Self.leaderlessMax ? .cutOff : .leaderless
    guard !wasLost else { return }
    log.warning(
      hasHadLeader ? "quorum lost: this node knows no leader" : "waiting for a quorum",
      metadata: ["hint": "a majority of the nodes must be running and reachable; see `fscluster status`"])
  }
}
