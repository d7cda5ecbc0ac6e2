import FSPrimitives
import FSSchema
import FSTables

/// Holds this lane's leases on the versions of catalogs in other lanes' shards. `CatalogLeaseGrantor` describes the protocol.
///
/// A lease is requested in the background when a statement could have used it, or has used more than half of it. No statement
/// waits for one, and an idle lane has none.
package final class CatalogLeaseHolder {
  private final class Lease {
    var row: [UInt8]?
    /// The timestamp at which the row was written.
    var version = Timestamp.zero
    var holder = RevocableLease.Holder()
  }

  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let peerSet: PeerSet
  private let client: ShardClient
  /// By the catalog's table. Never iterated.
  private var leases: [TableID: Lease] = [:]

  private static let leasesMax = 4_096
  /// The pause after a lease was declined or revoked.
  private static let retryPause = Nanoseconds.milliseconds(20)

  init(lane: Lane, replicaSet: ReplicaSet, peerSet: PeerSet, client: ShardClient) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.peerSet = peerSet
    self.client = client
  }

  /// Returns true if a lease shows that a catalog's version has this row, and requests a lease if one is due.
  ///
  /// - Parameter snapshot: Nil for the latest version. It must have been taken already, because a change that commits after
  ///   this call gets a later timestamp only then.
  func confirm(_ key: [UInt8], hasRow row: [UInt8]?, at snapshot: Timestamp?) -> Bool {
    guard row != nil else { return false }
    let lease = lease(on: StateKey.table(of: key))
    if lease.holder.isDue(at: lane.now) { renew(lease, on: key) }
    guard lease.holder.isValid(at: lane.now), lease.row == row else { return false }
    #if PLANTED_BUGS
      if PlantedBug.catalogLeaseForOldSnapshot.isPlanted { return true }
    #endif
    return lease.version <= snapshot ?? lease.version
  }

  private func lease(on table: TableID) -> Lease {
    if let lease = leases[table] { return lease }
    // Forgetting a lease is always safe.
    if leases.count == Self.leasesMax { leases = [:] }
    let lease = Lease()
    leases[table] = lease
    return lease
  }

  private func renew(_ lease: Lease, on key: [UInt8]) {
    guard lane.mayHoldLeases, replicaSet.replica(client.shard(of: key))?.isLeader != true else {
      return lease.holder.pause(until: lane.now + Self.retryPause)
    }
    let sent = lease.holder.beginRequest(at: lane.now)
    let request = ShardRequest(.placeholder(on: lane.settings.me.node), .leaseVersion(key))
    client.send(request, until: sent.expiry) { [lane] response in
      guard case .success(.rows(let states, _)) = response, let version = states[0].version, lease.holder.accept(sent)
      else {
        // A standby declines every lease.
        let pause = lane.catalog.rejectsClientWrites ? RevocableLease.renewalTime : Self.retryPause
        return lease.holder.pause(until: lane.now + pause)
      }
      lease.row = states[0].row
      lease.version = version
    }
  }

  package func revoke(_ revocation: LeaseRevocation, by leader: NodeID) {
    leases[revocation.table]?.holder.revoke(pausingUntil: lane.now + Self.retryPause)
    peerSet.send(.transactions(.leaseRevoked(revocation)), to: leader)
  }
}
