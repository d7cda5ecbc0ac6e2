import FSPrimitives
import FSTables

/// Requests and renews this lane's lease, and judges the leases of others.
///
/// A request carries the time at which it was sent, and has no reply. The lane finds that time in its own replica of the system
/// shard once the renewal has committed, and counts from it.
///
/// Invariant: a lease that `validLease` has ceased to return is never returned again.
final class LaneLeaseHolder {
  private let lane: Lane
  private let peerSet: PeerSet
  private let grantor: LaneLeaseGrantor
  private let leaseTime: Nanoseconds

  /// Nil between the end of a lease and the request for the next one.
  private var holder: LaneLease.Holder?
  /// Nil until the holder's lease has been seen.
  private var grantedID: Timestamp?
  /// The leases that this process has relied on. Expired ones are dropped at each grant.
  private var usedIDs: [Timestamp] = []
  private var nextRequestAt = Instant.zero

  static let retryInterval = Nanoseconds.milliseconds(200)

  init(lane: Lane, peerSet: PeerSet, grantor: LaneLeaseGrantor) {
    self.lane = lane
    self.peerSet = peerSet
    self.grantor = grantor
    leaseTime = lane.settings.transactions.laneLeaseTime
  }

  /// Returns the lane's lease if the cluster cannot have expired it yet, and otherwise abandons it. A fenced cluster has no valid
  /// leases, because the other datacenter may be granting locks.
  func validLease() -> LaneLease? {
    let lease = lane.catalog.laneLeases.first { $0.holder == holder }
    if let lease, lease.id == grantedID ?? lease.id, lane.now < lease.renewedAt + leaseTime, !lane.rejectsClientWrites {
      if grantedID == nil { usedIDs = ownLeases + [lease.id] }
      grantedID = lease.id
      return lease
    }
    if grantedID.take() != nil { holder = nil }
    return nil
  }

  /// Requests a lease, or its renewal after a quarter of its time. Returns its ID if at least half of its time is left.
  @discardableResult func renew() -> Timestamp? {
    let lease = validLease()
    let age = lease.map { lane.now - $0.renewedAt } ?? leaseTime
    if age.rawValue >= leaseTime.rawValue / 4 { sendRequest() }
    return age.rawValue <= leaseTime.rawValue / 2 ? lease?.id : nil
  }

  private func sendRequest() {
    guard lane.now >= nextRequestAt, !lane.catalog.rejectsClientWrites, let leader = lane.system.leader else { return }
    nextRequestAt = lane.now + Self.retryInterval
    let holder = holder ?? LaneLease.Holder(node: lane.settings.me.node, boot: lane.boot, startedAt: lane.now)
    self.holder = holder
    let command = LaneLeaseCommand(.renew, holder, renewedAt: lane.now)
    if leader == lane.settings.me.node {
      grantor.propose(command)
    } else {
      peerSet.send(.transactions(.laneLease(command)), to: leader)
    }
  }

  /// Whether the cluster has expired a lease. One that the local catalog cannot know yet has not expired.
  func hasExpired(_ id: Timestamp) -> Bool {
    id <= lane.system.latestVersion && !lane.catalog.laneLeases.contains { $0.id == id }
  }

  /// The leases of this process that the cluster has not expired, including abandoned ones.
  var ownLeases: [Timestamp] { usedIDs.filter { !hasExpired($0) } }
}
