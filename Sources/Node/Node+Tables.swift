import Journal
import Primitives
import Raft
import Store
import Tables

// Tables and their shards.
//
//     created   in the catalog ─► each node that applies it makes a replica ─► the node that leads the system campaigns there
//     dropped   nobody finds it ─► its shard is closed: it takes no command any more ─► out of the catalog ─► replicas go
//
// The first replicas are named with the table, by data directory. Whoever else applies it makes one that knows of no members: it
// hears of them from the table's leader when it is to join. A table's first shard has its number; no number ever comes
// again, so what
// is said to or of one that is gone reaches nobody.
//
// A table is closed in its own shard's log before it is gone, since some node may still lead that shard and not know of the drop:
// what it acknowledges would be lost. Whoever leads the system's shard sees to all of it, also to what its predecessor began.

/// What there is to do about tables on this node.
struct TableWork {
  /// The generation of the catalog that the replicas are of.
  var catalogSeen: UInt64?
  /// Of shards that the start found in the log, and whose tables it has not met yet.
  var logs: [ShardID: RecoveredShard]
  /// Trees that nobody reads any more, as soon as there is room to say so.
  var discards: [ShardID]
  /// Shards that are gone, and the checkpoints that have to end before no start needs their log.
  var gone: [(shard: ShardID, checkpoints: Int)] = []
  /// Those whose closing is asked for, by this leader of the system's shard.
  var closing: Set<ShardID> = []
  /// When one that could not be closed is tried again.
  var closeAgainAt = Instant.zero
  /// When the node started, or last created a replica.
  var replicaAddedAt: Instant

  /// So far the catalog was known before this start, which may have left some of that for later.
  var catalogCommitted: LogPosition?

  init(_ opened: OpenedShards, now: Instant) {
    replicaAddedAt = now
    (logs, discards, catalogCommitted) = (opened.logs, opened.leftovers, opened.catalogCommitted)
  }
}

extension Node {
  // MARK: Replicas come and go

  /// When the log has opened. Shards that this node has voted in do not wait for a leader of the system's shard.
  func resumeCatalog() {
    if let position = tables.catalogCommitted.take() { stepRaft(system, .knownCommitted(position)) }
  }

  /// At the end of each turn, with nearly always nothing to do.
  func followTables() {
    if !tables.discards.isEmpty { discardTrees() }

    guard tables.catalogSeen != system.machine.catalog.generation else { return }
    let catalog = system.machine.catalog
    for replica in replicas where replica !== system && catalog.shard(replica.shard) == nil { forget(replica) }
    var made: [Replica] = []
    for home in catalog.shards(where: { replica($0) == nil }) {
      guard let table = catalog.table(home.table), let replica = make(home, table) else { return begin(made) }
      made.append(replica)
    }
    for shard in tables.logs.keys.sorted() where shard.rawValue < UInt64(catalog.nextTable.rawValue) {
      noteGone(shard)
      tables.logs[shard] = nil
    }
    tables.catalogSeen = catalog.generation
    begin(made)
    applyAgain { $0 == .catalog }
    awaitRoutes()
  }

  /// Others make theirs as soon as they know of the table, and a group begins with a majority.
  private func begin(_ made: [Replica]) {
    guard !made.isEmpty else { return }
    tables.replicaAddedAt = now
    if system.isLeader { stepRaft(system, .commitUrgent) }
    for replica in made {
      if firstLeader(of: replica) == settings.me.node, replica.raft.term == .zero { stepRaft(replica, .leaderWanted) }
      routeWaiting(replica)
    }
  }

  /// Who leads the shard that it is split from, which has its rows first; or is next to the timestamps.
  private func firstLeader(of new: Replica) -> NodeID? {
    let catalog = system.machine.catalog
    let parent = catalog.shard(new.shard).flatMap {
      $0.isPending ? replica(catalog.shard(of: $0.table, .at($0.span.start))) : nil
    }
    let voters = new.raft.configuration.voters.map(\.node)
    return voters.first { $0 == (parent ?? system).leader } ?? voters.first
  }

  /// Nil when it is to be tried again.
  private func make(_ home: ShardRecord, _ table: Table) -> Replica? {
    let shard = home.id
    do throws(PrepareFailure) { try store.prepareShard(shard) } catch {
      store.endWrite()
      if case .missing(let missing) = error { load(missing, for: .store) }
      return nil
    }
    store.createShard(shard)
    store.endWrite()
    let log = tables.logs.removeValue(forKey: shard)
    var record = ReplicaRecord.founding(home, on: settings.me)
    // Mostly the members of the one before: one list for all.
    if let last = replicas.last?.raft.configuration, last == record.configuration { record.configuration = last }
    let state = RestoredState(record: record, machine: ShardMachine(table, shard: shard, beside: system.machine))
    let replica = Node.makeReplica(settings, shard, state, log, checkpointed: nil, now)
    add(replica)
    if let early = reporting.early.removeValue(forKey: shard) { take(early.report, of: replica, by: early.leader) }
    tellRoom(to: replica)
    return replica
  }

  /// What executes a shard's commands, for a state that came from elsewhere.
  func machine(of shard: ShardID, _ record: ReplicaRecord) -> ShardMachine {
    Node.machine(of: shard, record, beside: system.machine)
  }

  /// Its table is gone.
  private func forget(_ replica: Replica) {
    endSending(replica)
    replica.isGone = true
    if replica.isDamaged { attention.lostStates -= 1 }
    replica.claimNothing(in: &attention.claims)
    remove(replica)
    tables.discards.append(replica.shard)
    noteGone(replica.shard)
    let why = "The shard was dropped or merged after the request had reached its leader."
    for handle in requests.handles(where: { $0.shard == replica.shard }) {
      guard let request = requests[handle], !maybeResend(handle, request) else { continue }
      if case .gathering = request.stage { continue }
      if request.stage.mayHaveExecuted(write: request.operation.isWrite) {
        finish(handle, Reply(.outcomeUnknown(why)))
      } else {
        requests.setStage(.waitingForLeader, of: handle)
        route(handle)
      }
    }
    // Those wait there that came when its name was nobody's already.
    routeWaiting(system)
  }

  /// Its log is needed as long as a superblock speaks of the shard. One that is being written may.
  private func noteGone(_ shard: ShardID) { tables.gone.append((shard, store.isCheckpointing ? 3 : 2)) }

  /// What the page file has of tables that are gone, and of snapshots for them.
  private func discardTrees() {
    while let shard = tables.discards.last {
      do throws(PrepareFailure) {
        for id in [shard, shard.incoming] { try discardTree(id) }
      } catch {
        store.endWrite()
        if case .missing(let missing) = error { load(missing, for: .store) }
        return
      }
      tables.discards.removeLast()
    }
  }

  func discardTree(_ id: ShardID) throws(PrepareFailure) {
    do throws(PageMissing) { guard try store.shardExists(id) else { return } } catch { throw .missing(error) }
    try store.prepareReplace(id)
    store.discardShard(id)
    store.endWrite()
  }

  /// The log of a shard that is gone has become durable, as a checkpoint that began before may wait for it.
  func persistedOfGone(_ shard: ShardID, _ id: PersistID) {
    guard let replica = attention.checkpointing.first(where: { $0.shard == shard }) else { return }
    var ignored = RaftEffects()
    replica.raft.step(.persisted(id), at: now, into: &ignored)
  }

  /// A checkpoint has ended.
  func forgetLogsOfGone() {
    for position in tables.gone.indices { tables.gone[position].checkpoints -= 1 }
    for gone in tables.gone where gone.checkpoints <= 0 { journal.forget(gone.shard) }
    tables.gone.removeAll { $0.checkpoints <= 0 }
  }

  // MARK: The leader of the system's shard

  /// At the end of each turn.
  func leadSystem() {
    guard system.isLeader else {
      if !tables.closing.isEmpty { tables.closing.removeAll() }
      return
    }
    giveUpKeptWhenShort(system)
    renewTimestamps()
    if now >= jobs.dueAt { runJobs() }
    let leaving = system.machine.catalog.leaving
    guard !leaving.isEmpty, now >= tables.closeAgainAt else { return }
    // A shard that no checkpoint holds yet is made anew from its parent's log after a crash: it goes first.
    let parents = system.machine.catalog.jobs.filter {
      $0.kind == .split && $0.state != .done && system.machine.catalog.shard($0.other) != nil
    }.map(\.shard)
    for table in leaving {
      // Its first shard goes last.
      let shards = system.machine.catalog.shards(of: table)
      let due = shards.dropFirst(shards.count > 1 ? 1 : 0).lazy.filter { !parents.contains($0.id) }
      for shard in due.prefix(64) where tables.closing.insert(shard.id).inserted {
        guard !shard.isPending else {
          shardClosed(shard.id, Reply(status: 204))
          continue
        }
        admit(
          PendingRequest(
            origin: .closing(shard.id), deadline: now + .seconds(10), shard: shard.id,
            operation: .steer(shard.id, .close), stage: .waitingForLeader))
      }
    }
  }

  /// A shard of a table that is being dropped has answered.
  func shardClosed(_ shard: ShardID, _ reply: Reply) {
    guard system.isLeader, tables.closing.contains(shard) else { return }
    guard reply.problem == nil || reply.problem?.code == .tableNotFound else {
      tables.closing.remove(shard)
      tables.closeAgainAt = now + .milliseconds(100)
      return
    }
    commands.removeTable(TableID(of: shard))
    proposeOwn(system)
  }

  /// Another one goes on with what is being dropped.
  func lostSystem() {
    tables.closing.removeAll()
    let why = "The table is being dropped, and the leader that saw to it changed. It goes on by itself."
    for handle in requests.handles(where: { $0.stage.mayHaveExecuted(write: true) }) {
      switch requests[handle]?.stage {
      case .waitingForRemoval: finish(handle, Reply(.outcomeUnknown(why)))
      case .waitingForTable(let table): finish(handle, created(table))
      default: break
      }
    }
  }

  /// Somebody leads the table: whoever created it can write to it.
  func tableLed(_ replica: Replica) {
    guard requests.count > 0, replica !== system else { return }
    let table = TableID(of: replica.shard)
    for handle in requests.handles(where: { $0.stage == .waitingForTable(table) }) {
      finish(handle, created(table))
    }
  }

  func created(_ id: TableID) -> Reply {
    guard let table = system.machine.catalog.table(id) else {
      return Reply(.outcomeUnknown("The table was created, and dropped meanwhile."))
    }
    return created(table.description)
  }

  /// Who asked for it waits until it is gone.
  func tableRemoved(_ table: TableID) {
    tables.closing.remove(table.shard)
    for handle in requests.handles(where: { $0.stage == .waitingForRemoval(table) }) {
      finish(handle, Reply(status: 204))
    }
    routeWaiting(system)
  }
}

extension Replica {

  fileprivate func claimNothing(in claims: inout RoomClaim) {
    claims.bytes -= claim.bytes
    claims.batchedBytes -= claim.batchedBytes
    claims.cachedBytes -= claim.cachedBytes
    claims.patchedPages -= claim.patchedPages
    claim = RoomClaim()
  }
}

extension TableID {
  /// The shard's number: that of its table, if it is the first one.
  init(of shard: ShardID) { self.init(UInt32(truncatingIfNeeded: shard.rawValue)) }
}

extension ReplicaRecord {
  /// Of a shard that is only now made, on a node that has applied its table's creation.
  static func founding(_ home: ShardRecord, on me: Member) -> ReplicaRecord {
    let founders = home.founders.map(Member.init)
    var record = ReplicaRecord(
      appliedIndex: .zero, appliedTerm: .zero, totals: ShardTotals(), configurationIndex: .zero,
      configuration: founders.contains(me) ? Configuration(voters: founders) : .unknown, hardState: HardState())
    record.isVacant = !home.isFirst
    return record
  }
}
