import FSPrimitives
import FSRaft
import FSSchema
import FSStore
import FSTables

// Every SQL statement checks the row with its catalog's version. A lane that does not lead that row's shard avoids the round trip
// with a `RevocableLease` on the row.
//
//     holder                      leader of the catalog's shard              schema change
//       │── lease? ──────────────────────►│                                      │
//       │◄─ the row and its timestamp ────│                                      │
//       │                                 │◄─ lock the row ──────────────────────│   no more grants
//       │◄─ revoke ───────────────────────│◄─ are the leases gone? ──────────────│
//       │── revoked ─────────────────────►│                                      │
//       │                                 │◄─ are the leases gone? ──────────────│   yes
//       │                                 │◄─ commit ────────────────────────────│   grants resume once it is resolved
//
// If the schema change loses its lock, it cannot commit.

/// The leases that one leader has granted on one catalog.
final class CatalogGrants {
  fileprivate var leases = RevocableLease.Grantor()
  /// The `InheritedLeases` that end at this time are known not to include one on this catalog.
  fileprivate var exemptUntil = Instant.zero
}

/// What a replica knows about leases since it last became the leader.
struct ReplicaLeases {
  var inherited = InheritedLeases()
  /// By the catalog's table. Never iterated.
  fileprivate var catalogs: [TableID: CatalogGrants] = [:]
  /// `TableLeaseGrantor` owns it. Iterated only where the order does not matter.
  var tables: [TableID: TableGrants] = [:]
}

/// Grants and revokes the leases on the catalogs in the shards that this lane leads.
///
/// It owns `Replica.leases`.
///
/// Invariant: no lease is granted while the row is locked, has an intent, or may have a write that is not applied.
package final class CatalogLeaseGrantor {
  private let lane: Lane
  private let peerSet: PeerSet
  private var lastGrant: UInt64 = 0

  /// The encoded key of the version in every catalog.
  private static let versionKey = Array("version".utf8) + KeyValueTable.keyTerminator

  init(lane: Lane, peerSet: PeerSet) {
    self.lane = lane
    self.peerSet = peerSet
  }

  private static func isVersion(_ key: [UInt8]) -> Bool {
    key.count == StateKey.rowPrefixBytes + versionKey.count
      && key.dropFirst(StateKey.rowPrefixBytes).elementsEqual(versionKey)
  }

  package func becameLeader(_ replica: Replica) {
    replica.leases = ReplicaLeases()
    replica.leases.inherited.note(spanEpoch: replica.machine.spanEpoch, at: lane.now)
  }

  /// Returns the leases on a catalog, without those that have expired.
  private func grants(on table: TableID, in replica: Replica) -> CatalogGrants {
    let catalog = replica.leases.catalogs[table] ?? CatalogGrants()
    replica.leases.catalogs[table] = catalog
    replica.leases.inherited.note(spanEpoch: replica.machine.spanEpoch, at: lane.now)
    catalog.leases.removeExpired(at: lane.now)
    return catalog
  }

  /// Whether any lane may have a lease on a catalog, from this leader or from an earlier one.
  func hasLeases(on table: TableID, in replica: Replica) -> Bool {
    let catalog = grants(on: table, in: replica)
    #if PLANTED_BUGS
      if PlantedBug.catalogLeaseForgotten.isPlanted { return catalog.leases.hasGrants }
    #endif
    return catalog.leases.hasGrants || mayHaveInheritedLeases(catalog, in: replica)
  }

  private func mayHaveInheritedLeases(_ catalog: CatalogGrants, in replica: Replica) -> Bool {
    let end = replica.leases.inherited.end(inSpanEpoch: replica.machine.spanEpoch, at: lane.now)
    return lane.now < end && catalog.exemptUntil != end
  }

  private func latestRow(_ key: [UInt8], in replica: Replica, for id: TransactionID) throws(PageMissing) -> RowState? {
    let response = try replica.machine.read(ShardRequest(id, .get([key], at: nil)), store: lane.store)
    guard case .rows(let states, _) = response else { return nil }
    return states[0]
  }

  // MARK: - Granting

  /// Executes `ShardRequest.Action.leaseVersion` for the lane that coordinates `id`. The shard owns the key.
  func grant(on key: [UInt8], in replica: Replica, to id: TransactionID) throws(PageMissing) -> ShardResponse {
    guard Self.isVersion(key), mayGrant, replica.canRead(at: lane.now), try !mayBeChanging(key, in: replica),
      let state = try latestRow(key, in: replica, for: id), state.row != nil
    else { return .declined }
    let catalog = grants(on: StateKey.table(of: key), in: replica)
    // A schema change that has revoked the previous leader's leases must not get its lock back after this one.
    replica.reclaims.window?.noteGrant(key, .update)
    lastGrant += 1
    catalog.leases.grant(to: id.coordinator, number: lastGrant, at: lane.now)
    return .rows([state], replica.shard)
  }

  /// A standby and a restore write the catalog without revoking leases.
  private var mayGrant: Bool {
    #if PLANTED_BUGS
      if PlantedBug.catalogLeaseOnStandby.isPlanted { return true }
    #endif
    return !lane.catalog.rejectsClientWrites && lane.catalog.table(named: Catalog.restoreMarker) == nil
  }

  private func mayBeChanging(_ key: [UInt8], in replica: Replica) throws(PageMissing) -> Bool {
    #if PLANTED_BUGS
      if PlantedBug.catalogLeaseDuringChange.isPlanted { return false }
    #endif
    guard replica.reclaims.window?.isHolding != true else { return true }
    var barrier = replica.proposals.unlockedWrites
    guard replica.hasPassed(&barrier), replica.locks?.holders(of: key).isEmpty ?? true else { return true }
    return try replica.machine.hasIntent(on: key, lane.store)
  }

  // MARK: - Revoking

  /// Executes `ShardRequest.Action.revokeLeases` for a transaction that has locked the key.
  func revoke(on key: [UInt8], in replica: Replica, for id: TransactionID) throws(PageMissing) -> ShardResponse {
    #if PLANTED_BUGS
      if PlantedBug.catalogLeaseNotRevoked.isPlanted { return .done }
    #endif
    let table = StateKey.table(of: key)
    let catalog = grants(on: table, in: replica)
    // No leader grants a lease on a missing row, so a new database need not wait.
    if mayHaveInheritedLeases(catalog, in: replica), let state = try latestRow(key, in: replica, for: id),
      state.version == nil
    {
      catalog.exemptUntil = replica.leases.inherited.end(inSpanEpoch: replica.machine.spanEpoch, at: lane.now)
    }
    for (holder, revocation) in catalog.leases.revocations(on: table, in: replica.shard, term: replica.raft.term) {
      peerSet.send(.transactions(.revokeLease(revocation)), to: holder)
    }
    return hasLeases(on: table, in: replica) ? .declined : .done
  }

  /// Handles a holder's confirmation.
  package func revoked(_ revocation: LeaseRevocation, in replica: Replica) {
    replica.leases.catalogs[revocation.table]?.leases.revoked(revocation, term: replica.raft.term)
  }

  /// Whether another datacenter's changes can be stored.
  enum Admission {
    case admitted
    /// This lane does not know the cluster to be a standby, so it may still grant leases.
    case notStandby
    /// Leases from before the switchover have not expired yet.
    case tooEarly
  }

  func admission(ofReplicated rows: [RowWrite], in replica: Replica) -> Admission {
    #if PLANTED_BUGS
      if PlantedBug.catalogLeaseOnStandby.isPlanted { return .admitted }
    #endif
    for row in rows where Self.isVersion(row.key) {
      guard lane.catalog.rejectsClientWrites else { return .notStandby }
      if hasLeases(on: StateKey.table(of: row.key), in: replica) { return .tooEarly }
    }
    return .admitted
  }
}
