import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// Runs a `LeaseKeeper` while this lane leads the shard with the leases of clients (Docs/Decisions/0222).
///
/// A *tenure* lasts while nobody else can have written a lease that has not ended. It therefore ends with the leader's term, when
/// the table moves to another shard, when the cluster stops being the primary, around a restore, and with the cluster's generation.
///
/// Invariant: the writes of a keeper are proposed only in its tenure. A later leader that has acknowledged renewals from memory thus
/// never applies an earlier one's decision that the lease was silent or has expired.
package final class ClientLeaseService {
  /// A tenure lasts while all of this stays the same.
  private struct Conditions: Equatable {
    let table: TableID
    let shard: ShardID
    let term: Term
    let linkEpoch: UInt64
    let generation: Generation
    let isRestoring: Bool
  }

  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let router: RequestRouter
  private let writePath: WritePath
  private let client: ShardClient
  private let sqlTables: SQLTableRequests

  private var current: (conditions: Conditions, keeper: LeaseKeeper)?
  private var lastTenure: UInt64 = 0
  package private(set) var catalogSeen: UInt64 = .max
  private var timerAt = Instant.never

  /// The period of the timer while there is no lease. No lease is silent sooner after its grant.
  private static let idleInterval = Nanoseconds.milliseconds(500)

  package init(
    lane: Lane, replicaSet: ReplicaSet, router: RequestRouter, writePath: WritePath, client: ShardClient,
    sqlTables: SQLTableRequests
  ) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.router = router
    self.writePath = writePath
    self.client = client
    self.sqlTables = sqlTables
  }

  package var gauges: ClientLeaseGauges {
    ClientLeaseGauges(leases: current?.keeper.ledger?.count ?? 0, ended: current?.keeper.ledger?.endedCount ?? 0)
  }

  /// The member `stuck_leases` of `GET /v1/diagnostics`, as JSON objects.
  package var stuckLeases: [[UInt8]] { current?.keeper.stuckLeases ?? [] }

  package var usage: [LimitUsage] { current?.keeper.usage ?? [] }

  // MARK: - Tenures

  /// Called when the catalog has changed, and when a replica has gained or lost its leadership.
  @inline(never) package func reviewSoon() {
    catalogSeen = lane.catalog.generation
    if current != nil || ledReplica() != nil { setTimer(at: lane.now) }
  }

  private func ledReplica() -> (table: Table, replica: Replica)? {
    guard let table = lane.catalog.table(named: ClientLeaseTable.name),
      let replica = replicaSet.replica(lane.catalog.firstShard(of: table.id)), replica.isLeader
    else { return nil }
    return (table, replica)
  }

  /// Returns nil unless the replica can keep the leases now.
  private func conditions(of replica: Replica, _ table: Table) -> Conditions? {
    guard replica.isLeader, !replica.lacksState, replica.machine.ownsWhole(table.id), !lane.rejectsClientWrites,
      !lane.isClosing
    else { return nil }
    return Conditions(
      table: table.id, shard: replica.shard, term: replica.raft.term, linkEpoch: lane.catalog.linkEpoch,
      generation: lane.appliedGeneration, isRestoring: lane.catalog.table(named: Catalog.restoreMarker) != nil)
  }

  /// Ends and begins tenures as necessary. Returns the keeper, if this lane has one now.
  private func review() -> LeaseKeeper? {
    let led = ledReplica()
    let found = led.flatMap { conditions(of: $0.replica, $0.table) }
    if let current, current.conditions == found { return current.keeper }
    current.take()?.keeper.stop()
    guard let led, let found else { return nil }
    lastTenure += 1
    let tenure = ClientLeaseTenure(shard: found.shard, term: found.term, number: lastTenure)
    // A restore has yet to write the epoch of its backup.
    let writesEpoch = lane.catalog.clusterVersion >= .fourth && !found.isRestoring
    let log = LeaseLog(
      lane: lane, client: client, table: led.table, tenure: tenure, generation: writesEpoch ? found.generation : nil)
    let keeper = LeaseKeeper(
      lane: lane, router: router, replica: led.replica, log: log, linkTerm: lane.catalog.link?.term ?? 0)
    current = (found, keeper)
    lane.tasks.soon(keeper.load)
    setTimer(at: lane.now + LeaseLedger.tick)
    return keeper
  }

  private func setTimer(at time: Instant) {
    guard time < timerAt else { return }
    timerAt = time
    lane.tasks.at(time) { [self] in
      guard timerAt == time else { return }
      timerAt = .never
      let keeper = review()
      keeper?.tick()
      guard ledReplica() != nil else { return }
      let isIdle = keeper.map { $0.ledger?.count == 0 } ?? lane.rejectsClientWrites
      setTimer(at: lane.now + (isIdle ? Self.idleInterval : LeaseLedger.tick))
    }
  }

  // MARK: - Requests

  /// Executes a call that has been routed to this leader.
  package func handle(_ handle: RequestHandle, _ request: RoutedRequest, _ call: ClientLeaseCall, at replica: Replica) {
    guard lane.settings.servesSQLTables else {
      return router.finish(handle, Reply(Problem(.notSupported, "Leases need an SQL session.")))
    }
    switch call.action {
    case .log: writePath.plan(replica, handle, request)
    case .delete: sqlTables.run(handle)
    default:
      guard let keeper = review() else {
        return router.finish(handle, lane.rejectsClientWrites ? Reply(.standby(lane.catalog.link)) : .staleRoute)
      }
      keeper.handle(handle, call)
    }
  }

  /// Encodes a keeper's write into `Lane.commands`. Throws `conflict` unless its tenure still lasts on this replica.
  package func encode(_ call: ClientLeaseCall, for replica: Replica) throws(Rejection) {
    guard case .log(let write, let tenure) = call.action else {
      preconditionFailure("only a keeper's rows are planned")
    }
    guard let current, current.keeper.log.tenure == tenure,
      current.conditions == conditions(of: replica, current.keeper.log.table)
    else { throw Rejection(.conflict, "The leader has changed, and nothing was executed: retry.") }
    try lane.commands.write(write, catalog: replica.machine.catalog)
    // Leases must expire on a full disk too. Only a grant adds a row, and it does not write the clock.
    lane.commands.usesReserve = write.count > 1 || !write.first.key.starts(with: ClientLeaseTable.leasePrefix.utf8)
  }
}

/// What the lane that keeps the leases of clients knows about them, for `/metrics`. Other lanes report zero.
package struct ClientLeaseGauges: Sendable {
  package var leases: Int
  /// Those of them that have ended, and whose rows are not deleted yet.
  package var ended: Int
}
