import FSJournal
import FSPrimitives
import FSRaft
import FSStore
import FSTables

/// The replicas of a lane, with the ready set and the timers that decide which of them a turn visits.
///
/// Invariants:
/// - The system replica comes first, and `byShard` maps exactly the replicas in the list.
/// - A replica is in the touched or moving list only while its flag for that list is set.
/// - The number of corrupt replicas and the space claims are the sums over all replicas.
final class ReplicaSet {
  private let lane: Lane

  /// In the order in which they were made.
  private(set) var replicas: [Replica]
  /// The same, which `replicas` keeps alive: here one is found without touching its memory.
  private var byShard = ShardMap<Unmanaged<Replica>>()
  private(set) var attention = Attention()
  /// The generation of the catalog that the replicas are of.
  private(set) var catalogSeen: UInt64?
  /// When the node started, or last created a replica.
  private(set) var replicaAddedAt: Instant
  /// Reused from step to step: empty in between.
  private var coming: [(shard: ShardID, replica: Unmanaged<Replica>)] = []

  init(lane: Lane, replicas: [Replica]) {
    self.lane = lane
    self.replicas = replicas
    replicaAddedAt = lane.now
    for replica in replicas { byShard[replica.shard] = .passUnretained(replica) }
    attention.lostStates = replicas.count { $0.isDamaged }
    for replica in replicas { touch(replica) }
  }

  func replica(_ shard: ShardID) -> Replica? { byShard[shard]?.takeUnretainedValue() }

  func add(_ replica: Replica) {
    if replica.isDamaged { attention.lostStates += 1 }
    if !canGetLog(of: replica) {
      lane.fail("the log of shard \(replica.shard.rawValue) is damaged, and nobody else has it")
    }
    replicas.append(replica)
    byShard[replica.shard] = .passUnretained(replica)
    touch(replica)
  }

  func remove(_ replica: Replica) {
    replica.isGone = true
    if replica.isDamaged { attention.lostStates -= 1 }
    replica.claimNothing(in: &attention.claims)
    replicas.removeAll { $0 === replica }
    byShard[replica.shard] = nil
  }

  /// Marks an intact replica as corrupt.
  func setLostState(_ lost: LostState, of replica: Replica) {
    replica.lost = lost
    attention.lostStates += 1
  }

  /// Removes the mark of a corrupt replica, if it has one.
  func clearLostState(of replica: Replica) { if replica.lost.take() != nil { attention.lostStates -= 1 } }

  /// Records that there is a replica for every shard in this generation of the catalog.
  func noteCatalogFollowed(_ generation: UInt64) { catalogSeen = generation }

  /// Makes the next turn compare the replicas with the catalog again.
  func forgetCatalog() { catalogSeen = nil }

  func noteReplicasAdded() { replicaAddedAt = lane.now }

  /// Something happened to the replica: the end of the turn looks at it.
  func touch(_ replica: Replica) {
    // A checkpoint may have begun in this turn, since it was touched.
    if !replica.scheduling.isChanged {
      replica.scheduling.isChanged = true
      attention.changed.append(replica)
    }
    guard !replica.scheduling.isTouched else { return }
    replica.scheduling.isTouched = true
    attention.touched.append(replica)
  }

  /// Those who are touched meanwhile come too.
  func forEachTouched(_ body: (Replica) -> Void) {
    var position = 0
    while position < attention.touched.count {
      let replica = attention.touched[position]
      if !replica.isGone { body(replica) }
      position += 1
    }
  }

  /// Ends the turn for one touched replica. Returns false if the replica is gone and needs no timer.
  func settle(_ replica: Replica) -> Bool {
    replica.scheduling.isTouched = false
    guard !replica.isGone else { return false }
    if replica.raft.isQuiescent { replica.rest() }
    replica.raft.evictHeldByAll()
    noteClaim(of: replica)
    noteMoving(replica)
    return true
  }

  /// Ends the turn, after `settle` has been called for every touched replica.
  func finishTurn() {
    attention.settle()
    if attention.claims.cachedBytes > lane.settings.raft.cacheBytesMax { trimCaches() }
  }

  /// Sets the replica's timer, unless an earlier one is set.
  func schedule(_ replica: Replica, at due: Instant) { attention.schedule(replica, at: due) }

  /// Removes and returns the next replica whose timer has expired.
  func takeDue() -> Replica? { attention.takeDue(at: lane.now) }

  /// Empties the list of changed replicas, because a checkpoint has captured them.
  func clearChanged() {
    for replica in attention.changed where !replica.isGone { replica.scheduling.isChanged = false }
    attention.changed.removeAll(keepingCapacity: true)
  }

  /// The entries that all groups keep in memory, for followers that are a little behind, have one budget: those with most of them give
  /// some up.
  private func trimCaches() {
    let budget = lane.settings.raft.cacheBytesMax / 2
    let large = replicas.filter { $0.raft.cachedBytes > budget / replicas.count }
    for replica in large {
      replica.raft.trimCache(to: budget / large.count)
      noteClaim(of: replica)
    }
  }

  func noteMoving(_ replica: Replica) {
    guard replica.isMoving, !replica.scheduling.isNotedAsMoving else { return }
    replica.scheduling.isNotedAsMoving = true
    attention.moving.append(replica)
  }

  /// Those whose snapshots have come to an end.
  func forgetMoved() {
    attention.moving.removeAll { replica in
      if replica.isMoving, !replica.isGone { return false }
      replica.scheduling.isNotedAsMoving = false
      return true
    }
  }

  /// What the replica has in its log, or will have soon, and not in its tree.
  func noteClaim(of replica: Replica) {
    let claim = RoomClaim(
      bytes: replica.raft.unappliedBytes + replica.batchedBytes, batchedBytes: replica.batchedBytes,
      cachedBytes: replica.raft.cachedBytes,
      patchedPages: replica.proposals.patchedPages + replica.proposals.batchPatchedPages)
    guard claim != replica.scheduling.claim else { return }
    attention.claims.bytes += claim.bytes - replica.scheduling.claim.bytes
    attention.claims.batchedBytes += claim.batchedBytes - replica.scheduling.claim.batchedBytes
    attention.claims.cachedBytes += claim.cachedBytes - replica.scheduling.claim.cachedBytes
    attention.claims.patchedPages += claim.patchedPages - replica.scheduling.claim.patchedPages
    replica.scheduling.claim = claim
  }

  // MARK: - Prefetching

  // Among a thousand busy groups each has left the processor's caches before its next entry comes, and what it consists of would come from
  // memory piece by piece. So those that are next are asked for together. Nothing here changes what a node does.

  /// For fewer it is not worth while.
  private static let prefetchedMin = 4

  func prefetchReplicas(of messages: [PeerMessage]) {
    guard messages.count >= Self.prefetchedMin else { return }
    for case .raft(let message) in messages { noteComing(message.shard) }
    prefetchComing(applying: true)
  }

  /// Those whose batches are about to become entries.
  func prefetchProposing(_ replicas: [Replica]) {
    guard replicas.count >= Self.prefetchedMin else { return }
    for replica in replicas where replica.batchedBytes > 0 { noteComing(replica.shard) }
    prefetchComing(applying: false)
  }

  private func noteComing(_ shard: ShardID) {
    guard shard != coming.last?.shard, let replica = byShard[shard] else { return }
    prefetch(replica.toOpaque(), bytes: 1024)
    coming.append((shard, replica))
  }

  private func prefetchComing(applying: Bool) {
    prefetchComing(.first, applying) { replica in
      prefetch(object: replica.raft, bytes: 768)
      prefetch(object: replica.machine, bytes: 256)
      prefetch(list: &replica.apply.committed)
      prefetch(list: &replica.proposals.unstamped)
      prefetch(list: &replica.proposals.appended)
    }
    prefetchComing(.second, applying) { replica in
      replica.raft.prefetchLists()
      if applying { replica.machine.prefetchTable() }
    }
    prefetchComing(.third, applying) { $0.raft.prefetchInflight() }
    coming.removeAll(keepingCapacity: true)
  }

  @inline(__always) private func prefetchComing(_ depth: PrefetchDepth, _ applying: Bool, _ more: (Replica) -> Void) {
    for (shard, replica) in coming {
      replica._withUnsafeGuaranteedRef(more)
      lane.journal.prefetch(shard, depth)
      if applying { lane.store.prefetchRoot(shard, depth) }
    }
  }

  // MARK: - Queries about shards

  /// The shard that an operation is about, as far as this node knows the tables. Whatever it does not know is for the system's.
  func shard(of operation: Operation) -> ShardID {
    switch operation {
    case .transferLeadership(let shard, _), .steer(let shard, _):
      return replica(shard) == nil ? lane.system.shard : shard
    default:
      let catalog = lane.catalog
      guard let table = catalog.table(of: operation) else { return lane.system.shard }
      guard catalog.isSplit(table.id), let place = table.place(of: operation) else { return table.id.shard }
      return catalog.shard(of: table.id, place)
    }
  }

  /// Bytes that it may propose before it has applied more. The system's shard has no window: what it commits, all others wait for.
  func windowRoom(of replica: Replica) -> Int {
    replica === lane.system ? .max : lane.settings.limits.windowBytes - replica.raft.unappliedBytes
  }

  /// Nobody can replace what the only replica of a shard has lost.
  var canGetLostLogs: Bool { replicas.allSatisfy(canGetLog) }

  private func canGetLog(of replica: Replica) -> Bool {
    replica.raft.hardState.promised == nil || replica.raft.hasRepairSource
  }

  /// What executes a shard's commands, for a state that came from elsewhere.
  func machine(of shard: ShardID, _ record: ReplicaRecord) -> ShardMachine {
    Startup.machine(of: shard, record, beside: lane.system.machine)
  }

  /// Of the shard's tree: keys and values of its rows, and of all else.
  func bytes(of replica: Replica) -> (rows: UInt64, rest: UInt64) {
    let (all, totals) = ((try? lane.store.statistics(of: replica.shard))?.bytes ?? 0, replica.machine.totals)
    let rest = min(all, totals.history.bytes + totals.idempotency.bytes)
    return (all - rest, rest)
  }

  /// At its leader: no survivor had its rows, or the last split or merge of it that the catalog knows. Its table cannot be scanned, and can be dropped.
  func isForfeit(_ replica: Replica) -> Bool {
    guard Generation(of: replica.raft.term) > .zero, replica.isLeader,
      let record = lane.catalog.shard(replica.shard), !record.isPending
    else { return false }
    if replica.isVacant { return replica.raft.followers.allSatisfy { $0.capacity == .restoring } }
    return replica.raft.committedInTerm.map { replica.appliedIndex >= $0 } == true
      && replica.machine.span.epoch < record.span.epoch
  }

  /// Its job was lost with the end of the catalog's log. The split is passed over, at every replica and in every replay: none has applied it, as
  /// that waits for the catalog, and the number may be another table's by now.
  func wasNeverMade(_ child: ShardID, namedIn generation: Generation) -> Bool {
    generation < lane.appliedGeneration && child >= lane.catalog.nextTable(after: generation).shard
  }

  /// A state with this span is from behind a split that the catalog here has not heard of. As the command does, a snapshot waits for that.
  func isBehindUnknownSplit(_ span: ShardSpan, of shard: ShardID) -> Bool {
    let catalog = lane.catalog
    guard let record = catalog.shard(shard), span.epoch > record.span.epoch, !span.end.isEmpty,
      record.span.holds(span.end), !catalog.dropping.contains(record.table)
    else { return false }
    return !catalog.jobs.contains { !$0.isOver && $0.kind == .split && $0.shard == shard && $0.key == span.end }
  }

  func checkInvariants(visitingAll: Bool) {
    precondition(replicas.first === lane.system, "the system replica comes first")
    precondition(attention.touched.allSatisfy(\.scheduling.isTouched), "touched replicas are flagged")
    precondition(attention.moving.allSatisfy(\.scheduling.isNotedAsMoving), "moving replicas are flagged")
    guard visitingAll else { return }
    precondition(replicas.allSatisfy { replica($0.shard) === $0 && !$0.isGone }, "every replica is found by its shard")
    precondition(attention.lostStates == replicas.count(where: \.isDamaged), "corrupt replicas are counted")
    precondition(attention.claims.bytes == replicas.reduce(0) { $0 + $1.scheduling.claim.bytes }, "space claims add up")
  }
}

extension Replica {
  fileprivate func claimNothing(in claims: inout RoomClaim) {
    claims.bytes -= scheduling.claim.bytes
    claims.batchedBytes -= scheduling.claim.batchedBytes
    claims.cachedBytes -= scheduling.claim.cachedBytes
    claims.patchedPages -= scheduling.claim.patchedPages
    scheduling.claim = RoomClaim()
  }
}
