import FSAPI
import FSNode
import FSPrimitives
import Logging

/// Watches what keeps a lane from serving: exhausted limits, hung lanes and disks, the loss of the quorum or of the primary's role,
/// and the node's removal.
final class HealthMonitor {
  private let node: Node
  private let lanes: Lanes
  private let clients: Clients
  private let links: LinkTable
  private let lifecycle: Lifecycle
  private let log: Logger
  /// Whether this node's removal has been logged.
  private var hasLoggedRemoval = false
  private(set) var limitMonitor: LimitMonitor
  private var quorumMonitor = QuorumMonitor()
  private var missingLease = Outage()

  init(node: Node, lanes: Lanes, clients: Clients, links: LinkTable, lifecycle: Lifecycle, log: Logger) {
    self.node = node
    self.lanes = lanes
    self.clients = clients
    self.links = links
    self.lifecycle = lifecycle
    self.log = log
    limitMonitor = LimitMonitor(limits: clients.limits)
  }

  var isQuorumLost: Bool { quorumMonitor.isLost }

  /// Logs a lane that has begun to hang. Call it once a second.
  func checkOtherLanes(at now: Instant) {
    let wasHung = lanes.hung
    lanes.checkOthers(at: now)
    guard lanes.isFirst, let hung = lanes.hung, hung != wasHung else { return }
    log.error("a lane does not respond; restart the node if this lasts", metadata: ["hung-lane": "\(hung.rawValue)"])
  }

  /// Checks the limits, the disk and the sessions, and in lane 0 also the quorum. Call it once a second.
  func observe(at now: Instant) {
    let rejections: [Limit: UInt64] = [
      .queues: node.statistics.overloaded, .peerBuffer: links.all.reduce(lanes.dropped) { $0 + $1.dropped },
      .cpu: ShedReason.allCases.reduce(0) { $0 + clients.scheduler.shedCount($1) },
    ]
    limitMonitor.observe(
      reached: clients.takeLimitsReached(), rejections: rejections, at: now, log: log.recording(.limit))
    guard lifecycle.phase != .opening else { return }
    observeDisk()
    reviewSessions(at: now)
    clients.keyWatches.endUnservedWatches()
    guard lanes.isFirst, node.failure == nil, !hasLoggedRemoval else { return }
    quorumMonitor.observe(leader: node.leader, electionTimeout: electionTimeout, at: now, log: log.recording(.quorum))
    // A node leaves the system shard before its record is marked as removed, and so may never see that mark.
    let cause: Availability.Isolation = node.hasLeftSystemShard ? .removed : .quorumLost
    let isolation: Availability.Isolation? = quorumMonitor.isLost ? cause : nil
    guard isolation != clients.availability.isolation else { return }
    lanes.runInAll {
      $0.clients.availability.isolation = isolation
      $0.clients.sql.endUnservedSessions()
      $0.clients.keyWatches.endUnservedWatches()
    }
  }

  private var electionTimeout: Nanoseconds { node.settings.raft.electionTimeoutMin }

  /// Ends the SQL sessions that this lane cannot serve. Also call it when the cluster's role may have changed.
  func reviewSessions(at now: Instant) {
    missingLease.observe(isPresent: node.isPrimaryWithoutLease, electionTimeout: electionTimeout, at: now)
    clients.availability.isStandby = node.catalog.rejectsClientWrites || missingLease.isLasting
    clients.sql.endUnservedSessions()
  }

  /// Any lane may serve a probe, so all of them learn of this one's disk.
  private func observeDisk() {
    let (isHanging, own) = (node.health.isDiskHanging, lanes.own)
    guard isHanging != clients.availability.stalledLanes.contains(own) else { return }
    if isHanging { log.error("the disk hangs; the node is not ready") } else { log.info("the disk responds again") }
    lanes.runInAll { server in
      let availability = server.clients.availability
      if isHanging { availability.stalledLanes.insert(own) } else { availability.stalledLanes.remove(own) }
    }
  }

  /// The line that the service manager shows.
  var serviceStatus: String {
    if lifecycle.phase != .serving { return "Stopping" }
    if let failure = node.failure { return "Failed: \(failure.text)" }
    if hasLoggedRemoval { return "Removed from the cluster" }
    return node.isReady ? (["Serving"] + limitMonitor.problems).joined(separator: "; ") : "Waiting for a quorum"
  }

  /// Logs once that this node is no longer a member.
  func noteRemoval(of host: NodeID) {
    guard !hasLoggedRemoval else { return }
    hasLoggedRemoval = true
    log.error(
      "this node was removed from the cluster and the other nodes ignore it; shut it down",
      metadata: ["node": "\(host)"])
  }
}
