import FSAPI
import FSJournal
import FSPrimitives
import FSRaft
import FSStore
import FSTables

/// The replicas of a lane, with the ready set and the timers that decide which of them a turn visits.
///
/// Invariants:
/// - The system replica comes first, and `byShard` maps exactly the replicas in the list.
/// - A replica is in the touched or snapshot list only while its flag for that list is set.
/// - The number of corrupt replicas and the space claims are the sums over all replicas.
@usableFromInline package final class ReplicaSet {
  private let lane: Lane

  /// All replicas, in order of creation.
  package private(set) var replicas: [Replica]
  /// An index into `replicas`. The references are unmanaged, so that a lookup does not touch the replica's memory.
  private var byShard = ShardMap<Unmanaged<Replica>>()
  @usableFromInline package private(set) var readySet = ReadySet()
  /// The catalog generation for which the replicas were last reconciled.
  package private(set) var catalogSeen: UInt64?
  /// When the node started, or last created a replica.
  private(set) var replicaAddedAt: Instant
  /// The shards whose replicas were active, added or removed since `takeUnreported`. Nil stands for all.
  private var unreported: [ShardID]?
  /// A scratch buffer, empty between steps.
  private var prefetchQueue: [(shard: ShardID, replica: Unmanaged<Replica>)] = []

  package init(lane: Lane, replicas: [Replica]) {
    self.lane = lane
    self.replicas = replicas
    replicaAddedAt = lane.now
    for replica in replicas { byShard[replica.shard] = .passUnretained(replica) }
    readySet.corruptReplicas = replicas.count { $0.isDamaged }
    for replica in replicas { touch(replica) }
  }

  package func replica(_ shard: ShardID) -> Replica? { byShard[shard]?.takeUnretainedValue() }

  package func add(_ replica: Replica) {
    if replica.isDamaged { readySet.corruptReplicas += 1 }
    if !canGetLog(of: replica) {
      lane.fail("the log of shard \(replica.shard.rawValue) is damaged, and no other replica has a copy")
    }
    replicas.append(replica)
    noteUnreported(replica)
    byShard[replica.shard] = .passUnretained(replica)
    touch(replica)
  }

  package func remove(_ replica: Replica) {
    replica.isGone = true
    noteUnreported(replica)
    if replica.isDamaged { readySet.corruptReplicas -= 1 }
    replica.releaseClaim(in: &readySet.claims)
    replicas.removeAll { $0 === replica }
    byShard[replica.shard] = nil
  }

  /// Marks an intact replica as corrupt.
  func markCorrupt(_ corruption: ReplicaCorruption, of replica: Replica) {
    replica.corruption = corruption
    readySet.corruptReplicas += 1
  }

  /// Removes the mark of a corrupt replica, if it has one.
  package func clearCorruption(of replica: Replica) {
    if replica.corruption.take() != nil { readySet.corruptReplicas -= 1 }
  }

  /// Records that there is a replica for every shard in this generation of the catalog.
  package func noteCatalogFollowed(_ generation: UInt64) { catalogSeen = generation }

  /// Makes the next turn compare the replicas with the catalog again.
  package func forgetCatalog() { catalogSeen = nil }

  package func noteReplicasAdded() { replicaAddedAt = lane.now }

  /// Marks the replica as active, so that the end of the turn visits it.
  package func touch(_ replica: Replica) {
    // Checked separately, because a checkpoint may have cleared this flag since the replica was touched in this turn.
    if !replica.scheduling.isChanged {
      replica.scheduling.isChanged = true
      readySet.changed.append(replica)
    }
    guard !replica.scheduling.isTouched else { return }
    replica.scheduling.isTouched = true
    readySet.touched.append(replica)
    lane.noteWork()
  }

  /// Visits the touched replicas, including those that `body` touches.
  @inlinable package func forEachTouched(_ body: (Replica) -> Void) {
    var position = 0
    while position < readySet.touched.count {
      let replica = readySet.touched[position]
      if !replica.isGone { body(replica) }
      position += 1
    }
  }

  /// Ends the turn for one touched replica. Returns false if the replica is gone and needs no timer.
  package func settle(_ replica: Replica) -> Bool {
    replica.scheduling.isTouched = false
    guard !replica.isGone else { return false }
    if replica.scheduling.isReported { noteUnreported(replica) }
    if replica.raft.isQuiescent { replica.releaseBuffers() }
    replica.raft.evictHeldByAll()
    noteClaim(of: replica)
    noteSnapshotWork(replica)
    return true
  }

  @inline(never) private func noteUnreported(_ replica: Replica) {
    replica.scheduling.isReported = false
    unreported?.append(replica.shard)
    if unreported?.count ?? 0 > 2 * replicas.count { unreported = nil }
  }

  /// Returns the shards whose replicas may have changed since the previous call, or nil if all may have.
  func takeUnreported() -> [ShardID]? {
    for replica in readySet.touched where replica.scheduling.isReported { noteUnreported(replica) }
    return exchange(&unreported, with: [])
  }

  /// Ends the turn, after `settle` has been called for every touched replica.
  package func finishTurn() {
    readySet.settle()
    if readySet.claims.cachedBytes > lane.settings.raft.cacheBytesMax { trimCaches() }
  }

  /// Sets the replica's timer, unless an earlier one is set.
  package func schedule(_ replica: Replica, at due: Instant) { readySet.schedule(replica, at: due) }

  /// Removes and returns the next replica whose timer has expired.
  package func takeDue() -> Replica? { readySet.takeDue(at: lane.now) }

  /// Empties the list of changed replicas, because a checkpoint has captured them.
  func clearChanged() {
    for replica in readySet.changed where !replica.isGone { replica.scheduling.isChanged = false }
    readySet.changed.removeAll(keepingCapacity: true)
  }

  /// Trims the largest entry caches. All groups share one budget for the entries that they cache for slightly lagging
  /// followers.
  private func trimCaches() {
    let budget = lane.settings.raft.cacheBytesMax / 2
    let large = replicas.filter { $0.raft.cachedBytes > budget / replicas.count }
    for replica in large {
      replica.raft.trimCache(to: budget / large.count)
      noteClaim(of: replica)
    }
  }

  package func noteSnapshotWork(_ replica: Replica) {
    guard replica.hasSnapshotWork, !replica.scheduling.isListedForSnapshotWork else { return }
    replica.scheduling.isListedForSnapshotWork = true
    readySet.withSnapshotWork.append(replica)
  }

  /// Removes the replicas whose snapshot work has finished from the list.
  func pruneSnapshotWork() {
    readySet.withSnapshotWork.removeAll { replica in
      if replica.hasSnapshotWork, !replica.isGone { return false }
      replica.scheduling.isListedForSnapshotWork = false
      return true
    }
  }

  /// Updates the space claimed by the replica's commands that are batched or logged but not yet applied.
  func noteClaim(of replica: Replica) {
    let claim = SpaceClaim(
      bytes: replica.raft.unappliedBytes + replica.batchedBytes, batchedBytes: replica.batchedBytes,
      cachedBytes: replica.raft.cachedBytes,
      patchedPages: replica.proposals.patchedPages + replica.proposals.batchPatchedPages)
    guard claim != replica.scheduling.claim else { return }
    readySet.claims.bytes += claim.bytes - replica.scheduling.claim.bytes
    readySet.claims.batchedBytes += claim.batchedBytes - replica.scheduling.claim.batchedBytes
    readySet.claims.cachedBytes += claim.cachedBytes - replica.scheduling.claim.cachedBytes
    readySet.claims.patchedPages += claim.patchedPages - replica.scheduling.claim.patchedPages
    replica.scheduling.claim = claim
  }

  // MARK: - Prefetching

  // With a thousand busy groups, a group is evicted from the CPU caches before its next entry arrives, and its objects
  // would miss one after another. The groups that are next are therefore prefetched together. This does not affect
  // behaviour.

  /// Prefetching does not pay off for fewer replicas.
  private static let prefetchedMin = 4

  package func prefetchReplicas(of messages: [PeerMessage]) {
    guard messages.count >= Self.prefetchedMin else { return }
    for case .raft(let message) in messages { enqueuePrefetch(message.shard) }
    prefetchQueued(applying: true)
  }

  /// Prefetches the replicas that are about to propose their batches.
  package func prefetchProposing(_ replicas: [Replica]) {
    guard replicas.count >= Self.prefetchedMin else { return }
    for replica in replicas where replica.batchedBytes > 0 { enqueuePrefetch(replica.shard) }
    prefetchQueued(applying: false)
  }

  private func enqueuePrefetch(_ shard: ShardID) {
    guard shard != prefetchQueue.last?.shard, let replica = byShard[shard] else { return }
    prefetch(replica.toOpaque(), bytes: 1024)
    prefetchQueue.append((shard, replica))
  }

  private func prefetchQueued(applying: Bool) {
    prefetchQueued(.first, applying) { replica in
      prefetch(object: replica.raft, bytes: 768)
      prefetch(object: replica.machine, bytes: 128)
      prefetch(list: &replica.apply.committed)
      prefetch(list: &replica.proposals.unstamped)
      prefetch(list: &replica.proposals.appended)
    }
    prefetchQueued(.second, applying) { replica in
      replica.raft.prefetchLists()
      replica.machine.prefetchState()
    }
    prefetchQueued(.third, applying) { replica in
      replica.raft.prefetchInflight()
      if applying { replica.machine.prefetchTable() }
    }
    prefetchQueue.removeAll(keepingCapacity: true)
  }

  @inline(__always) private func prefetchQueued(_ depth: PrefetchDepth, _ applying: Bool, _ more: (Replica) -> Void) {
    for (shard, replica) in prefetchQueue {
      replica._withUnsafeGuaranteedRef(more)
      lane.journal.prefetch(shard, depth)
      if applying { lane.store.prefetchRoot(shard, depth) }
    }
  }

  // MARK: - Queries about shards

  /// Returns the shard for an operation according to the local catalog. Unknown tables and shards map to the system
  /// shard.
  package func shard(of operation: Operation) -> ShardID {
    switch operation {
    case .transferLeadership(let shard, _), .shardAdmin(let shard, _):
      return replica(shard) == nil ? lane.system.shard : shard
    case .readIndex(let request): return replica(request.shard) == nil ? lane.system.shard : request.shard
    default:
      let catalog = lane.catalog
      guard let table = catalog.table(of: operation) else { return lane.system.shard }
      guard catalog.isSplit(table.id), let place = table.place(of: operation) else {
        return catalog.firstShard(of: table.id)
      }
      return catalog.shard(of: table.id, place)
    }
  }

  /// Returns the bytes that the replica may still propose before it has to apply more. The system shard is unlimited,
  /// because all other shards depend on its commits.
  func windowCredit(of replica: Replica) -> Int {
    replica === lane.system ? .max : lane.settings.limits.windowBytes - replica.raft.unappliedBytes
  }

  /// Whether every damaged log can be repaired from another replica.
  package var canGetLostLogs: Bool { replicas.allSatisfy(canGetLog) }

  private func canGetLog(of replica: Replica) -> Bool {
    replica.raft.hardState.promised == nil || replica.raft.hasRepairSource
  }

  /// Creates the state machine for a shard state that was received from another node.
  package func machine(of shard: ShardID, _ record: ReplicaRecord) -> ShardMachine {
    Startup.machine(of: shard, record, beside: lane.system.machine)
  }

  /// Returns the key and value bytes in the shard's tree, split into rows with tombstones, and everything else.
  package func bytes(of replica: Replica) -> (rows: UInt64, rest: UInt64) {
    let (all, totals) = ((try? lane.store.statistics(of: replica.shard))?.bytes ?? 0, replica.machine.totals)
    let rest = min(
      all, totals.history.bytes + totals.idempotency.bytes + totals.transactions.bytes + totals.changes.bytes)
    return (all - rest, rest)
  }

  package func status(of replica: Replica) -> ReplicaStatus {
    let raft = replica.raft
    return ReplicaStatus(
      shard: replica.shard, role: raft.role.text, term: raft.term, leader: raft.leader?.node,
      commitIndex: raft.commitIndex, appliedIndex: replica.appliedIndex, lastIndex: raft.lastIndex,
      heldByAll: raft.heldByAll, stateHash: replica.stateHash, rows: replica.machine.totals.rows,
      logBytes: lane.journal.liveBytes, logBytesMax: lane.journal.capBytes,
      latestVersion: replica.lacksState ? .zero : replica.latestVersion)
  }

  /// Returns the part of a leader's report that follows from its replica alone.
  package func report(of replica: Replica) -> ShardReport {
    let (raft, size) = (replica.raft, bytes(of: replica))
    return ShardReport(
      shard: replica.shard, term: raft.term, configuration: raft.configuration,
      configurationIndex: raft.configurationIndex,
      isCommitted: raft.configurationIndex <= raft.commitIndex, bytes: size.rows,
      load: UInt64(replica.place.load), retainedBytes: size.rest,
      epoch: replica.machine.span.epoch)
  }

  /// The number and size of the old row versions, and the size of the change indexes, in all replicas. The system shard's
  /// index has only time marks, which do not count.
  package var retained: (versions: UInt64, versionBytes: UInt64, changeBytes: UInt64) {
    var sums = (versions: UInt64(0), versionBytes: UInt64(0), changeBytes: UInt64(0))
    for replica in replicas {
      let totals = replica.machine.totals
      sums.versions += totals.history.records
      sums.versionBytes += totals.history.bytes
      if replica !== lane.system { sums.changeBytes += totals.changes.bytes }
    }
    return sums
  }

  /// The size of the intents and stored locks in all replicas.
  package var intentBytes: UInt64 { replicas.reduce(0) { $0 + $1.machine.totals.transactions.pendingBytes } }

  /// Returns whether the followers of a shard serve linearizable reads at all (Docs/Decisions/0196).
  package func offersReads(_ replica: Replica) -> Bool {
    lane.catalog.clusterVersion >= .third && replica !== lane.system && !lane.rejectsClientWrites
  }

  /// Returns whether a follower's applied state can be read now. That says nothing about how current the state is.
  package func canReadFollower(_ replica: Replica) -> Bool {
    guard offersReads(replica), !replica.isLeader, !replica.isGone, replica.isReadable, !replica.lacksState,
      !replica.receiving.hasIncoming, !replica.apply.isInBatch, replica.apply.cut == nil, lane.fault == nil,
      !lane.isClosing
    else { return false }
    // After a quorum recovery, the shard may have missed a split or a merge for good. See `isUnrecoverable`.
    return Generation(of: replica.raft.term) == .zero || replica.machine.isShared
      || replica.machine.span.epoch >= lane.catalog.shard(replica.shard)?.span.epoch ?? 0
  }

  /// Returns whether this leader's shard is unrecoverable: no survivor had its rows, or the last split or merge that
  /// the catalog records. Its table cannot be scanned but can be dropped.
  package func isUnrecoverable(_ replica: Replica) -> Bool {
    guard Generation(of: replica.raft.term) > .zero, replica.isLeader,
      let record = lane.catalog.shard(replica.shard), !record.isPending
    else { return false }
    if replica.isPlaceholder { return replica.raft.followers.allSatisfy { $0.capacity == .restoring } }
    // A shared shard is not divided by key, so the tables that it has are complete.
    return !replica.machine.isShared && replica.raft.committedInTerm.map { replica.appliedIndex >= $0 } == true
      && replica.machine.span.epoch < record.span.epoch
  }

  /// Returns whether the shard's leader, on any node, has reported that no replica has the rows.
  package func isReportedLost(_ shard: ShardID) -> Bool { replica(shard)?.place.report?.isLost == true }

  /// Returns whether a split's job, or the creation of the table with this number, was lost with the tail of the
  /// catalog's log. Every replica and every replay skips the command that names it: none has applied the command, because
  /// applying waits for the catalog, and another table may have reused the ID.
  package func wasNeverCreated(_ child: ShardID, namedIn generation: Generation) -> Bool {
    generation < lane.appliedGeneration && child >= lane.catalog.nextTable(after: generation).shard
  }

  /// Returns whether a state results from a split, a detach or a new table that the local catalog does not know yet. A
  /// snapshot waits for the catalog in that case, as the command does.
  func isAheadOfCatalog(_ state: ReplicaRecord, of shard: ShardID) -> Bool {
    let (catalog, span, tables) = (lane.catalog, state.span, state.totals.tables)
    for case let id? in [tables.lastDefined?.shard, tables.lastChild] where id >= catalog.nextTable.shard {
      return true
    }
    guard let record = catalog.shard(shard), span.epoch > record.span.epoch, !span.end.isEmpty,
      record.span.holds(span.end), !catalog.dropping.contains(record.table)
    else { return false }
    return !catalog.jobs.contains { !$0.isOver && $0.kind == .split && $0.shard == shard && $0.key == span.end }
  }

  package func checkInvariants(visitingAll: Bool) {
    precondition(replicas.first === lane.system, "the system replica comes first")
    precondition(readySet.touched.allSatisfy(\.scheduling.isTouched), "touched replicas are flagged")
    precondition(
      readySet.withSnapshotWork.allSatisfy(\.scheduling.isListedForSnapshotWork), "listed replicas are flagged")
    guard visitingAll else { return }
    precondition(replicas.allSatisfy { replica($0.shard) === $0 && !$0.isGone }, "every replica is found by its shard")
    precondition(readySet.corruptReplicas == replicas.count(where: \.isDamaged), "corrupt replicas are counted")
    precondition(readySet.claims.bytes == replicas.reduce(0) { $0 + $1.scheduling.claim.bytes }, "space claims add up")
  }
}

extension Replica {
  fileprivate func releaseClaim(in claims: inout SpaceClaim) {
    claims.bytes -= scheduling.claim.bytes
    claims.batchedBytes -= scheduling.claim.batchedBytes
    claims.cachedBytes -= scheduling.claim.cachedBytes
    claims.patchedPages -= scheduling.claim.patchedPages
    scheduling.claim = SpaceClaim()
  }
}
