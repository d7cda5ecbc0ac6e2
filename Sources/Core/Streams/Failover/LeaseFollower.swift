import FSAPI
import FSEncoding
import FSPrimitives

/// Keeps copying the lease from the system shard's leader, on every lane of a primary with automatic failover.
///
/// The copy includes what the leader knows about the lag, so a new leader need not mark the standby as behind.
final class LeaseFollower {
  private let lane: Lane
  private let client: ShardClient
  private var isRunning = false
  private var hadLease = false

  init(lane: Lane, client: ShardClient) {
    self.lane = lane
    self.client = client
  }

  private var isWanted: Bool { lane.catalog.link.map { $0.failover != nil && $0.phase.holdsLease } ?? false }

  /// Does nothing if it is already running, or if the cluster is not such a primary.
  func start() {
    guard !isRunning, isWanted else { return }
    isRunning = true
    hadLease = false
    lane.tasks.soon(poll)
  }

  private func poll() {
    isRunning = isWanted
    guard isRunning else { return }
    let sentAt = lane.now
    client.call(.lease(.share), until: sentAt + .seconds(1)) { [self] reply in
      let lease = try? decode(reply.body) { (reader) throws(DecodeError) in
        try PrimaryLease(from: &reader, sentAt: sentAt)
      }
      if let lease { lane.lease.merge(lease) }
      if hadLease, lane.isPrimaryWithoutLease {
        lane.effects.notices.append(.failover("The primary's lease has expired. This node rejects reads and writes."))
      }
      hadLease = !lane.lacksLease
      let isUrgent = lane.lease.expiry - lane.now < .seconds(2)
      lane.tasks.at(sentAt + (isUrgent ? Failover.urgentInterval : Failover.interval), poll)
    }
  }
}
