// A small table that rarely changes is copied to the lanes whose transactions use it from other shards (Docs/Internals/Leases.md).
//
//     holder                       leader of the table's shard                         writer
//       │── lease? ───────────────────►│  watches the table                               │
//       │── lease? ───────────────────►│  it was quiet: logs the mark                     │
//       │── lease? ───────────────────►│  no writer is left: grants                       │
//       │── scan at the floor ────────►│                                                  │
//       │                              │◄─ lock a row, stage a run, or write ─────────────│  held back; no more grants
//       │◄─ revoke ────────────────────│                                                  │
//       │── lock the referenced rows ─►│                                                  │
//       │── revoked ──────────────────►│  passes `CommitDeadline`, and removes the mark   │
//       │                              │── continues ────────────────────────────────────►│
//
// The *mark* (`TableFence.cachedAt`) is replicated. A new leader therefore knows which tables may have leases, and only their writers
// wait for those to expire. Otherwise these are `RevocableLease`s like the catalog's.

import FSAPI
import FSPrimitives
import FSSchema
import FSStore
import FSTables

/// What one leader knows about a table whose lease has been requested, or that has a mark.
final class TableGrants {
  fileprivate enum Phase: Equatable {
    /// The table has no mark.
    case unused
    /// No change has been seen since this time, at which the shard was at this timestamp.
    case watching(since: Instant, Timestamp)
    /// The writers that preceded the mark have ended.
    case granting(TableLease.Period, since: Instant)
    /// No lease is granted under this mark any more.
    case revoking(Timestamp)
    /// All leases are gone, and the deadlines of their commits are being passed.
    case passingDeadlines(Timestamp)
    /// The mark is being removed.
    case ending(Timestamp)
  }

  fileprivate var phase = Phase.unused
  /// How long the table must be unchanged before it is marked.
  fileprivate var quietTime: Nanoseconds
  fileprivate var leases = RevocableLease.Grantor()
  /// The writers' requests, in order of arrival. One may have expired since.
  fileprivate var heldRequests: [RequestHandle] = []

  fileprivate init(quietTime: Nanoseconds) { self.quietTime = quietTime }

  /// The mark that is being revoked.
  fileprivate var revokedMark: Timestamp? {
    switch phase {
    case .revoking(let mark), .passingDeadlines(let mark), .ending(let mark): mark
    case .unused, .watching, .granting: nil
    }
  }
}

/// Grants and revokes the leases on the tables in the shards that this lane leads.
///
/// It owns `ReplicaLeases.tables`.
///
/// Invariants:
/// - A lease is granted only on a table with a mark, and only after all who could write it without passing `holdsBack` have ended.
/// - A mark is removed only by the leader that has seen all its leases end, and that has then passed their `CommitDeadline`.
/// - A revocation waits for no transaction for longer than a lease lasts, so it is never part of a deadlock.
package final class TableLeaseGrantor {
  private let lane: Lane
  private let peerSet: PeerSet
  private let router: RequestRouter
  private let proposer: Proposer
  private let client: ShardClient
  private var lastGrant: UInt64 = 0

  private static let checkInterval = Nanoseconds.milliseconds(5)
  private static let requestTime = Nanoseconds.seconds(2)
  private static let retryPause = Nanoseconds.milliseconds(50)
  /// A table that has been cached for this long was worth its revocation.
  private static let worthwhileTime = Nanoseconds.seconds(60)
  /// The tables of a shard that are watched, and the locks that are examined before a first grant.
  private static let tablesMax = 1_024
  private static let examinedLocksMax = 10_000

  init(lane: Lane, peerSet: PeerSet, router: RequestRouter, proposer: Proposer, client: ShardClient) {
    self.lane = lane
    self.peerSet = peerSet
    self.router = router
    self.proposer = proposer
    self.client = client
  }

  private var settings: TransactionSettings { lane.settings.transactions }

  private func state(of table: TableID, in replica: Replica) -> TableGrants {
    if let known = replica.leases.tables[table] { return known }
    if replica.leases.tables.count >= Self.tablesMax {
      replica.leases.tables = replica.leases.tables.filter {
        $0.value.revokedMark != nil || replica.machine.cachedAt(of: $0.key) != nil
      }
    }
    let state = TableGrants(quietTime: settings.cacheQuietTime.lowerBound)
    replica.leases.tables[table] = state
    return state
  }

  /// Returns a request to the replica's own shard. After a split, each shard of the table has its own mark.
  private func request(_ change: TableFence.Change, of table: TableID, in replica: Replica) -> ShardRequest {
    let key = StateKey.rowPrefix(table) + replica.machine.span.start
    return ShardRequest(.placeholder(on: lane.settings.me.node), .changeFence(key, change))
  }

  // MARK: - Granting

  /// Executes `ShardRequest.Action.leaseTable` for a lane.
  func grant(on table: TableID, in replica: Replica, to holder: NodeID) throws(PageMissing) -> ShardResponse {
    guard settings.cachesTables(at: lane.catalog.clusterVersion), !lane.rejectsClientWrites,
      replica.canRead(at: lane.now),
      replica.machine.ownsWhole(table), lane.catalog.mayCache(table)
    else { return .declined }
    replica.leases.inherited.note(spanEpoch: replica.machine.spanEpoch, at: lane.now)
    let state = state(of: table, in: replica)
    guard state.revokedMark == nil else { return .declined }
    guard let mark = replica.machine.cachedAt(of: table) else {
      markIfQuiet(table, state, in: replica)
      return .declined
    }
    let period = TableLease.Period(shard: replica.shard, spanEpoch: replica.machine.spanEpoch, cachedAt: mark)
    switch state.phase {
    case .granting(period, _): break
    default:
      guard try !mayHaveWriters(table, in: replica) else { return .declined }
      state.phase = .granting(period, since: lane.now)
    }
    lastGrant += 1
    state.leases.grant(to: holder, number: lastGrant, at: lane.now)
    return .tableLeased(TableLease(period, floor: replica.latestTimestamp()))
  }

  /// This is a heuristic. No guarantee depends on when a table is marked.
  private func markIfQuiet(_ table: TableID, _ state: TableGrants, in replica: Replica) {
    let latest = replica.latestTimestamp()
    replica.machine.trackChanges(after: latest)
    let reader = replica.machine.directReader(store: lane.store, latestVersion: replica.latestVersion)
    if case .watching(let since, let timestamp) = state.phase {
      guard let isUnchanged = reader.isUnchanged(table, during: timestamp...timestamp) else { return }
      if isUnchanged {
        guard lane.now - since >= state.quietTime else { return }
        let marking = request(.beginCaching, of: table, in: replica)
        lane.tasks.soon { [self] in client.send(marking, until: lane.now + Self.requestTime) { _ in } }
      }
    }
    state.phase = .watching(since: lane.now, latest)
  }

  /// Whether anything that began before the mark was applied can still change the table.
  private func mayHaveWriters(_ table: TableID, in replica: Replica) throws(PageMissing) -> Bool {
    var barrier = replica.proposals.unlockedWrites
    guard replica.reclaims.window == nil, replica.hasPassed(&barrier), proposer.staged.isEmpty else { return true }
    if let locks = replica.locks {
      guard locks.count <= Self.examinedLocksMax, locks.handles(where: { StateKey.table(of: $0.key) == table }).isEmpty
      else { return true }
      let grants = locks.grants { StateKey.table(of: $0) == table }
      if grants.contains(where: { Self.excludesCopies($0.key, $0.mode) }) { return true }
    }
    return try replica.machine.participants(lane.store).contains { $0.mayChange(table) }
  }

  // MARK: - Holding writers back

  /// Whether a lock lets its holder change a row, or conflicts with the check of a foreign key.
  private static func excludesCopies(_ key: [UInt8], _ mode: LockMode) -> Bool {
    SchemaEpoch.isSchemaKey(key) ? mode.conflicts(with: .keyShare) : !LockMode.share.covers(mode)
  }

  private func isMarked(_ table: TableID, in replica: Replica) -> Bool {
    #if PLANTED_BUGS
      if PlantedBug.cachedTableNotRevoked.isPlanted { return false }
    #endif
    return replica.machine.cachedAt(of: table) != nil
  }

  /// Whether the leases have to be revoked before this lock is granted.
  @inline(never) func prevents(_ key: [UInt8], _ mode: LockMode, in replica: Replica) -> Bool {
    Self.excludesCopies(key, mode) && isMarked(StateKey.table(of: key), in: replica)
  }

  /// Makes a lock request wait for a revocation if it needs one. Returns true if it waits.
  @inline(never) func holdsBack(_ handle: RequestHandle, _ lock: LockRequest, at replica: Replica) -> Bool {
    let prevented = lock.rows.first { row in
      row.mode(in: lock.mode).map { prevents(row.key, $0, in: replica) } ?? false
    }
    return prevented.map { holdsBack(handle, writing: StateKey.table(of: $0.key), at: replica) } ?? false
  }

  /// Like the other `holdsBack`, for the command in `Lane.commands`, which takes no locks.
  @inline(never) func holdsBackWrite(_ handle: RequestHandle, at replica: Replica) -> Bool {
    let key = lane.commands.firstRowKey { isMarked(StateKey.table(of: $0), in: replica) }
    return key.map { holdsBack(handle, writing: StateKey.table(of: $0), at: replica) } ?? false
  }

  /// Examines a transaction's command before it is proposed. Returns true if it waits or has been declined.
  ///
  /// Runs and another datacenter's rows take no locks. The removal of a mark may have been rerouted from an earlier leader.
  @inline(never) func intercepts(_ handle: RequestHandle, _ request: ShardRequest, at replica: Replica) -> Bool {
    switch request.action {
    case .stage: return holdsBack(handle, writing: request.table, at: replica)
    case .write(let write) where write.isReplicated:
      return write.rows.contains { holdsBack(handle, writing: StateKey.table(of: $0.key), at: replica) }
    case .changeFence(_, .endCaching(let mark)) where replica.leases.tables[request.table]?.phase != .ending(mark):
      client.respond(to: handle, with: .declined)
      return true
    default: return false
    }
  }

  private func holdsBack(_ handle: RequestHandle, writing table: TableID, at replica: Replica) -> Bool {
    guard isMarked(table, in: replica), let mark = replica.machine.cachedAt(of: table) else { return false }
    let state = state(of: table, in: replica)
    state.heldRequests.append(handle)
    router.setStage(.waitingForLock, of: handle)
    guard state.revokedMark == nil else { return true }
    var quietTime = min(state.quietTime + state.quietTime, settings.cacheQuietTime.upperBound)
    if case .granting(_, let since) = state.phase, lane.now - since >= Self.worthwhileTime {
      quietTime = settings.cacheQuietTime.lowerBound
    }
    state.quietTime = quietTime
    state.phase = .revoking(mark)
    lane.statistics.tableCacheRevocations += 1
    lane.tasks.soon { self.advance(table, state, in: replica) }
    return true
  }

  // MARK: - Revoking

  /// Takes the next step of a revocation. Exactly one call is pending for as long as it lasts.
  private func advance(_ table: TableID, _ state: TableGrants, in replica: Replica) {
    // After a change of leader, the router reroutes the requests.
    guard replica.isLeader, !replica.isGone, replica.leases.tables[table] === state, let mark = state.revokedMark else {
      return
    }
    func resume(after pause: Nanoseconds) {
      lane.tasks.at(lane.now + pause) { self.advance(table, state, in: replica) }
    }
    state.heldRequests.removeAll { router.requests[$0]?.stage != .waitingForLock }
    // The table may also have been dropped or detached.
    guard replica.machine.cachedAt(of: table) == mark else {
      state.phase = .unused
      for handle in exchange(&state.heldRequests, with: []) where router.requests[handle]?.stage == .waitingForLock {
        router.route(handle)
      }
      return
    }
    if case .revoking = state.phase {
      guard !revokeLeases(on: table, state, in: replica) else { return resume(after: Self.checkInterval) }
      state.phase = .passingDeadlines(mark)
    }
    guard case .ending = state.phase else {
      return client.call(.takeTimestamps(UInt32(CommitDeadline.span)), until: lane.now + Self.requestTime) { reply in
        if reply.snapshot != nil { state.phase = .ending(mark) }
        resume(after: reply.snapshot == nil ? Self.retryPause : .zero)
      }
    }
    var unmarking = request(.endCaching(mark), of: table, in: replica)
    // Deletes must be possible on a full disk.
    unmarking.freesSpace = true
    client.send(unmarking, until: lane.now + Self.requestTime) { _ in
      resume(after: replica.machine.cachedAt(of: table) == mark ? Self.retryPause : .zero)
    }
  }

  /// Asks the holders to release their leases. Returns whether any may be left.
  private func revokeLeases(on table: TableID, _ state: TableGrants, in replica: Replica) -> Bool {
    state.leases.removeExpired(at: lane.now)
    for (holder, revocation) in state.leases.revocations(on: table, in: replica.shard, term: replica.raft.term) {
      if holder != lane.settings.me.node {
        peerSet.send(.transactions(.revokeTableLease(revocation)), to: holder)
      } else if lane.hooks.tableLeaseHolder.revoke(table) {
        revoked(revocation, in: replica)
      }
    }
    let inheritedUntil = replica.leases.inherited.end(inSpanEpoch: replica.machine.spanEpoch, at: lane.now)
    return state.leases.hasGrants || lane.now < inheritedUntil
  }

  /// Handles a holder's confirmation.
  package func revoked(_ revocation: LeaseRevocation, in replica: Replica) {
    replica.leases.tables[revocation.table]?.leases.revoked(revocation, term: replica.raft.term)
  }
}

extension Catalog {
  /// Whether this is the unsplit key-value storage of a table or an index of SQL.
  func mayCache(_ id: TableID) -> Bool {
    guard let table = table(id), table.description.isInSQLDatabase, !table.description.isParent, !isSplit(id) else {
      return false
    }
    return table.name.utf8.starts(with: KeyValueTable.namePrefix.utf8) && !KeyValueTable.isMetadata(table.name)
      && KeyValueTable.matches(table.description)
  }
}
