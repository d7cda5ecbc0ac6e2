import FSAPI
import FSPrimitives
import FSSchema
import FSStore
import FSTables

/// Executes the requests of transactions on a shard's leader, and makes requests wait for locks and intents.
///
/// It owns `Replica.locks`.
///
/// Invariants:
/// - Only a leader has a lock table, and every replica with one is listed.
/// - A lock request reads its rows only after the earlier writes that took no locks are applied.
/// - A transaction's command is proposed only while all its locks in the shard are held.
/// - A transaction that has ended never makes a request fail with a lock conflict. The request waits for its intents instead.
/// - A run is proposed only while no other transaction has locked its rows, and counts as a write that took no locks.
package final class TransactionParticipant {
  let lane: Lane
  private let spaceBudget: SpaceBudget
  let router: RequestRouter
  private let readPath: ReadPath
  private let proposer: Proposer
  private let pacer: BulkPacer
  let client: ShardClient
  private let leases: CatalogLeaseGrantor
  private let tableLeases: TableLeaseGrantor
  private let reclaims: ReclaimGrantor

  private var locking: [Replica] = []
  private let counter = LockCounter()

  /// How long new intents are held back so that a split, merge or drop can proceed, and the pause between two attempts.
  private static let drainTime = Nanoseconds.milliseconds(600)
  private static let drainPause = Nanoseconds.seconds(2)
  private static let resolutionRetryTime = Nanoseconds.milliseconds(10)
  /// A transaction is long once it has held locks for this time.
  private static let longTransactionTime = Nanoseconds.seconds(1)
  /// How long the leader stays afterwards. In a restore or a migration, the next long statement follows at once.
  private static let longTransactionGrace = Nanoseconds.seconds(5)
  /// The holders of a shared lock that a wait names. A deadlock with a later one is found when these have ended.
  private static let holdersMax = 6

  init(
    lane: Lane, spaceBudget: SpaceBudget, router: RequestRouter, readPath: ReadPath, proposer: Proposer,
    pacer: BulkPacer, client: ShardClient, leases: CatalogLeaseGrantor, tableLeases: TableLeaseGrantor,
    reclaims: ReclaimGrantor
  ) {
    self.lane = lane
    self.spaceBudget = spaceBudget
    self.router = router
    self.readPath = readPath
    self.proposer = proposer
    self.pacer = pacer
    self.client = client
    self.leases = leases
    self.tableLeases = tableLeases
    self.reclaims = reclaims
  }

  var isIdle: Bool { locking.isEmpty }
  package var lockCount: Int { counter.count }
  var gates: [LockGate] { locking.compactMap { $0.lockGate } }

  /// Returns the shard's lock table, without the locks on rows that it no longer owns.
  private func locks(of replica: Replica) -> LockTable {
    let epoch = replica.machine.spanEpoch
    guard let locks = replica.locks else {
      let locks = LockTable(epoch: epoch, seed: lane.settings.seed, counter: counter)
      locks.reclaimWindow = replica.reclaims.window
      locks.term = reclaims.reclaimableTerm(of: replica)
      replica.locks = locks
      locking.append(replica)
      lane.hooks.startTransactionTimer()
      return locks
    }
    guard locks.epoch != epoch else { return locks }
    // After two changes, a row may have left and returned.
    let keepsOwned = locks.epoch + 1 == epoch
    locks.epoch = epoch
    locks.drainUntil = .zero
    locks.runDrain = RunDrain()
    for id in locks.sortedHolders { locks.release(of: id) { !keepsOwned || !replica.machine.owns($0) } }
    grantSoon(replica)
    return locks
  }

  package func execute(_ replica: Replica, _ handle: RequestHandle, _ request: ShardRequest) {
    if request.isWrite {
      if takeTurn(handle, request, at: replica) { propose(replica, handle, request) }
    } else if case .lock(let lock) = request.action, replica.machine.misrouting(of: request) == nil,
      !isBehindFence(request, at: replica)
    {
      guard takeTurn(handle, request, at: replica) else { return }
      lane.budget.spend(request.work)
      acquire(replica, handle, lock, for: request.transaction)
    } else {
      readPath.read(replica, handle)
    }
  }

  @inline(__always) private func isBehindFence(_ request: ShardRequest, at replica: Replica) -> Bool {
    request.obeysFences && replica.machine.hasRaisedFences && replica.machine.fenceCovers(request.action)
  }

  /// Returns false if a request has to wait for the budget of a later turn, and will then be routed again.
  private func takeTurn(_ handle: RequestHandle, _ request: ShardRequest, at replica: Replica) -> Bool {
    guard lane.budget.defers(request, at: replica) else { return true }
    let stage = RequestStage.waitingForTurn(isReadable: false)
    router.setStage(stage, of: handle)
    lane.tasks.inBackground { [router] in if router.requests[handle]?.stage == stage { router.route(handle) } }
    return false
  }

  // MARK: - Locks

  private func acquire(_ replica: Replica, _ handle: RequestHandle, _ lock: LockRequest, for id: TransactionID) {
    if reclaims.holdsBack(handle, at: replica) { return }
    if case .outsideQueue = lock.queueing { return awaitHolders(replica, handle, lock, for: id) }
    if replica.machine.hasCachedTables, tableLeases.holdsBack(handle, lock, at: replica) { return }
    let (locks, rows) = (locks(of: replica), lock.rows.prefix { replica.machine.owns($0.key) })
    if let lost = rows.first(where: { $0.isHeld && !locks.isHeld($0.key, by: id) }) {
      return router.finish(handle, Reply(.conflict(Conflict(.lockLost, key: lost.key))))
    }
    if replica.lockGate?.holds(handle, of: id, locks) == true { return router.setStage(.waitingForLock, of: handle) }
    guard locks.isHeld(lock.rows[0].key, by: id) || counter.admits(rows.count, for: id, in: locking, lane) else {
      lane.statistics.overloaded += 1
      return router.finish(handle, Reply(.overloaded))
    }
    for row in rows {
      guard let mode = row.mode(in: lock.mode), !locks.acquire(row, mode, for: id, generation: lock.generation) else {
        continue
      }
      if mayPassQueue(row.key, mode), locks.acquirePastQueue(row, mode, for: id, generation: lock.generation) {
        continue
      }
      guard lock.mayWait else {
        if let ended = locks.endedBlocker(of: row.key, mode, for: id) {
          return wait(replica, handle, id, row.key, .intent(ended.begin, ended))
        }
        // These rows were to be released again once they had been read.
        locks.undo(rows.filter { $0.options.contains(.skipsExisting) }, of: id)
        grantSoon(replica)
        return router.finish(handle, Reply(.conflict(Conflict(.locked, key: row.key))))
      }
      wait(replica, handle, id, row.key, .lock(mode, generation: lock.generation))
      return limitWait(replica, handle, lock, on: row.key)
    }
    var barrier = replica.proposals.unlockedWrites
    if replica.hasPassed(&barrier) { return readPath.read(replica, handle) }
    locks.barriers.append((handle, barrier))
    router.setStage(.waitingForLock, of: handle)
  }

  /// Takes the locks that a command brings along. Returns false if it has to wait, and will then be routed again.
  private func acquire(deferred lock: LockRequest, _ replica: Replica, _ handle: RequestHandle, for id: TransactionID)
    -> Bool
  {
    if reclaims.holdsBack(handle, at: replica) || tableLeases.holdsBack(handle, lock, at: replica) { return false }
    let locks = locks(of: replica)
    for row in lock.rows where !locks.acquire(row, row.mode ?? lock.mode, for: id, generation: lock.generation) {
      wait(replica, handle, id, row.key, .lock(row.mode ?? lock.mode, generation: lock.generation))
      return false
    }
    return true
  }

  /// Whether a lock can be granted without a request, in a shard that can serve reads. The applied state must have all earlier
  /// writes that took no locks.
  func canLockDirectly(in replica: Replica) -> Bool {
    guard lockCount < lane.settings.transactions.locksMax, replica.lockGate == nil else { return false }
    guard replica.reclaims.window?.isHolding != true else { return false }
    #if PLANTED_BUGS
      if PlantedBug.directLockSkipsBarrier.isPlanted { return true }
    #endif
    var barrier = replica.proposals.unlockedWrites
    return replica.hasPassed(&barrier)
  }

  /// Grants a lock without a request, after `canLockDirectly`. Returns false, without an effect, if another transaction holds the
  /// lock or waits for it, or if the transaction has lost it.
  func acquireDirectly(
    _ row: LockRequest.Row, _ mode: LockMode, for id: TransactionID, generation: UInt32, in replica: Replica
  ) -> Bool {
    let locks = locks(of: replica)
    if replica.machine.hasCachedTables, tableLeases.prevents(row.key, mode, in: replica) { return false }
    guard !row.isHeld || locks.isHeld(row.key, by: id) else { return false }
    return locks.acquire(row, mode, for: id, generation: generation)
  }

  /// Whether `ShardRequest.Action.revokeLeases` would succeed without revoking anything.
  func isLockedWithoutLeases(_ key: [UInt8], by id: TransactionID, in replica: Replica) -> Bool {
    held(by: id, in: replica).firstLost(among: [(key: key, mode: LockMode.share)]) == nil
      && !leases.hasLeases(on: StateKey.table(of: key), in: replica)
  }

  /// Continues the lock requests whose earlier writes are applied. Called at the end of each turn in which the shard was
  /// active.
  package func passBarriers(_ replica: Replica) {
    guard let locks = replica.locks, !locks.barriers.isEmpty else { return }
    let waiting = locks.barriers
    locks.barriers = []
    for (handle, var barrier) in waiting where isWaiting(handle) {
      if replica.hasPassed(&barrier) {
        readPath.read(replica, handle)
      } else {
        locks.barriers.append((handle, barrier))
      }
    }
  }

  /// Makes the write in `Lane.commands`, which is not part of a transaction, wait if one of its rows is locked. Returns
  /// true if it waits.
  package func waitsForLock(_ replica: Replica, _ handle: RequestHandle) -> Bool {
    if replica.machine.hasCachedTables, tableLeases.holdsBackWrite(handle, at: replica) { return true }
    guard let key = firstLockedKey(in: replica) else { return reclaims.holdsBackWrite(handle, at: replica) }
    wait(replica, handle, nil, key, .lock(.update, generation: 0))
    return true
  }

  private func firstLockedKey(in replica: Replica) -> [UInt8]? {
    guard replica.locks != nil, case let locks = locks(of: replica), locks.count > 0 else { return nil }
    return lane.commands.firstRowKey { locks.isHeld($0) }
  }

  /// Makes a request outside a transaction wait until the transaction that began at `begin` has no intents here.
  package func waitForIntents(_ replica: Replica, _ handle: RequestHandle, of begin: Timestamp) {
    guard let table = router.requests[handle].flatMap({ replica.machine.catalog.table(of: $0.operation) }) else {
      return router.route(handle)
    }
    wait(replica, handle, nil, StateKey.rowPrefix(table.id), .intent(begin, nil))
  }

  func wait(
    _ replica: Replica, _ handle: RequestHandle, _ id: TransactionID?, _ key: [UInt8], _ cause: LockTable.Waiter.Cause
  ) {
    guard router.requests[handle] != nil else { return }
    guard replica.isLeader else { return router.route(handle) }
    lane.statistics.lockWaits += 1
    locks(of: replica).add(handle, LockTable.Waiter(transaction: id, key: key, cause: cause, since: lane.now))
    router.setStage(.waitingForLock, of: handle)
    if case .intent = cause { lane.hooks.watchIntents(replica) }
  }

  func isWaiting(_ handle: RequestHandle) -> Bool { router.requests[handle]?.stage == .waitingForLock }

  private func grantSoon(_ replica: Replica) {
    guard replica.locks?.hasReleased == true else { return }
    lane.tasks.soon { [self] in
      while let handle = replica.locks?.nextGranted(isWaiting: isWaiting) { router.route(handle) }
    }
  }

  private func wake(_ handles: [RequestHandle], in replica: Replica) {
    for handle in handles {
      replica.locks?.removeWaiter(handle)
      if isWaiting(handle) { router.route(handle) }
    }
  }

  /// Handles a coordinator's message that a transaction has ended, or has rolled back to a savepoint.
  package func unlock(_ replica: Replica, _ id: TransactionID, generations: Range<UInt32>?) {
    if generations == nil, replica.machine.totals.transactions.participants > 0 { noteEnd(of: id, in: replica) }
    guard let locks = replica.locks else { return }
    if let generations {
      withdrawRequests(of: id, generations: generations, in: replica)
      locks.release(of: id, generations: generations)
      return grantSoon(replica)
    }
    if let holder = locks.holder(id) {
      if holder.isPrepared { holder.hasEnded = true } else { releaseEarly(id, in: replica) }
    }
    guard !locks.waiters.isEmpty else { return }
    for handle in locks.handles(where: { $0.transaction == id }) {
      guard let key = locks.waiters[handle]?.key else { continue }
      fail(replica, handle, Conflict(.aborted, key: key))
    }
  }

  /// Remembers that a transaction has ended, because the shard may apply its outcome much later than its client learns it.
  private func noteEnd(of id: TransactionID, in replica: Replica) {
    // A prepared holder keeps its locks and its own mark until the shard has the outcome.
    guard replica.isLeader, replica.locks?.holder(id)?.isPrepared != true else { return }
    locks(of: replica).endedWriters.insert(id.begin)
    lane.hooks.watchIntents(replica)
  }

  /// Whether a transaction that has intents or stored locks in the shard only awaits their resolution.
  private func hasEnded(_ id: TransactionID, in replica: Replica) throws(PageMissing) -> Bool {
    let locks = locks(of: replica)
    if locks.endedWriters.contains(id.begin) || locks.holder(id)?.hasEnded == true { return true }
    return try replica.machine.participant(id, lane.store)?.isDecided == true
  }

  /// Releases locks although a command that relies on them may not be applied yet.
  private func releaseEarly(_ id: TransactionID, in replica: Replica) {
    if replica.locks?.holder(id)?.hasProposed == true { replica.noteUnlockedWrites() }
    replica.locks?.releaseAll(of: id)
    grantSoon(replica)
  }

  /// Releases a transaction's locks and wakes those who waited for it, now that it has no intents in the shard.
  func finished(_ id: TransactionID, in replica: Replica) {
    guard let locks = replica.locks else { return }
    locks.releaseAll(of: id)
    wake(locks.handles(behind: id.begin), in: replica)
    grantSoon(replica)
  }

  /// Like `finished`, for a decided transaction whose runs or stored locks may take long to resolve. Its remaining intents protect
  /// their rows without locks. Waiters try again from time to time, because their rows may be free long before the last one.
  func resolvingRuns(of id: TransactionID, in replica: Replica) {
    guard let locks = replica.locks else { return }
    locks.releaseAll(of: id)
    grantSoon(replica)
    let due = locks.handles(behind: id.begin).filter { handle in
      locks.waiters[handle].map { lane.now - $0.since >= Self.resolutionRetryTime } ?? false
    }
    wake(due, in: replica)
  }

  /// Whether the shard's disk space is so short that commands must not count on the same free pages.
  func isShortOfSpace(_ replica: Replica) -> Bool { spaceBudget.isShortOfPages(replica) }

  /// Wakes the requests that wait for a transaction that is not among `writers`, which have intents in the shard.
  func wakeWaiters(in replica: Replica, unlessBehind writers: [TransactionID]) {
    guard let locks = replica.locks else { return }
    if !locks.endedWriters.isEmpty {
      locks.endedWriters = Set(writers.lazy.map { $0.begin }.filter(locks.endedWriters.contains))
    }
    guard !locks.waiters.isEmpty else { return }
    locks.writers = Dictionary(writers.map { ($0.begin, $0) }) { first, _ in first }
    wake(
      locks.handles { if case .intent(let begin, _) = $0.cause { locks.writers[begin] == nil } else { false } },
      in: replica)
  }

  /// Drops the locks of a replica that no longer leads. The router reroutes the waiting requests.
  package func lostLeadership(_ replica: Replica) {
    guard let locks = replica.locks.take() else { return }
    locks.close()
    locking.removeAll { $0 === replica }
  }

  /// Removes expired locks and waiters, and unused lock tables. Called once per `TransactionMonitor.interval`.
  func sweep(silentChecksMax: Int, isActive: (TransactionID) -> Bool) {
    for replica in locking {
      guard !replica.isGone, replica.locks != nil else {
        lostLeadership(replica)
        continue
      }
      let locks = locks(of: replica)
      locks.term = reclaims.reclaimableTerm(of: replica)
      for id in locks.sortedHolders {
        guard let holder = locks.holders[TransactionKey(id)] else { continue }
        if !locks.canReclaim(holder) { noteAge(of: holder, in: replica) }
        holder.silentChecks = isActive(id) ? 0 : holder.silentChecks + 1
        guard holder.silentChecks > silentChecksMax else { continue }
        reclaims.revokeClaims(of: holder, in: replica, locks) { self.releaseEarly(id, in: replica) }
      }
      for handle in locks.handles(where: { _ in true }) where !isWaiting(handle) { locks.removeWaiter(handle) }
      if lane.now >= locks.drainUntil { wake(locks.handles { $0.cause == .drain }, in: replica) }
      passBarriers(replica)
      grantSoon(replica)
      // A table that is empty only between two transactions keeps its buffers.
      let isInUse = exchange(&locks.hasHadNewHolder, with: false)
      if locks.isEmpty, !isInUse, lane.now >= max(locks.drainUntil, locks.runDrain.requestedAt) + Self.drainPause {
        lostLeadership(replica)
      }
    }
  }

  /// Makes the scheduler keep the shard's leader while a transaction holds locks for long, because a transfer would have to wait.
  private func noteAge(of holder: LockTable.Holder, in replica: Replica) {
    holder.noticedAt = min(holder.noticedAt, lane.now)
    guard lane.now - holder.noticedAt >= Self.longTransactionTime else { return }
    replica.place.longTransactionUntil = lane.now + Self.longTransactionGrace
  }

  // MARK: - Waits

  /// The requests that wait for another transaction, oldest first in each shard.
  package var waits: [LockWait] {
    locking.flatMap { replica -> [LockWait] in
      guard let locks = replica.locks else { return [] }
      return locks.handles { $0.cause != .drain }.filter(isWaiting).compactMap { handle in
        guard let waiter = locks.waiters[handle] else { return nil }
        var holders = queuesBriefly(handle) ? [] : locks.blockers(of: handle, countMax: Self.holdersMax)
        if case .intent(let begin, let id) = waiter.cause { holders = (id ?? locks.writers[begin]).map { [$0] } ?? [] }
        return LockWait(
          replica: replica, handle: handle, transaction: waiter.transaction, key: waiter.key, mode: waiter.mode,
          holders: holders, since: waiter.since)
      }
    }
  }

  /// Returns the locks in memory on the keys that match, in all shards that this lane leads.
  package func grants(where matches: ([UInt8]) -> Bool) -> [(key: [UInt8], transaction: TransactionID, mode: LockMode)]
  {
    locking.flatMap { $0.locks?.grants(where: matches) ?? [] }
  }

  func fail(_ wait: LockWait, _ conflict: Conflict) { fail(wait.replica, wait.handle, conflict) }

  func fail(_ replica: Replica, _ handle: RequestHandle, _ conflict: Conflict) {
    replica.locks?.removeWaiter(handle)
    if isWaiting(handle) { router.finish(handle, Reply(.conflict(conflict))) }
    grantSoon(replica)
  }

  // MARK: - Reads

  /// Runs a read on the applied state. Throws if a page has to be loaded first.
  package func read(_ replica: Replica, _ request: ShardRequest) throws(PageMissing) -> ShardResponse {
    if let response = Misrouting.response(to: request, at: replica, in: lane) { return response }
    if isBehindFence(request, at: replica) { return .tableDropped }
    var request = request
    let id = request.transaction
    switch request.action {
    case .lock(var lock):
      let locks = locks(of: replica)
      let requested = lock.rows
      lock.rows = Array(lock.rows.prefix { $0.options.contains(.onlyReads) || locks.isHeld($0.key, by: id) })
      guard !lock.rows.isEmpty else { return .wrongShard }
      request.action = .lock(lock)
      let response = try replica.machine.read(request, store: lane.store)
      if case .blocked(let other, let key) = response, !lock.mayWait, try !hasEnded(other, in: replica) {
        locks.undo(requested, of: id)
        grantSoon(replica)
        return .conflict(Conflict(.locked, key: key, other: other))
      }
      guard case .rows(let states, _) = response else { return response }
      for (row, state) in zip(lock.rows, states) where row.isSkipped(state) { locks.release([row.key], of: id) }
      grantSoon(replica)
      return response
    case .reclaim(let reclaim):
      return replica.isLeader ? try reclaims.grant(reclaim, to: id, in: replica, locks(of: replica)) : .wrongShard
    case .check(let checks, _, _):
      let owned = checks.prefix { replica.machine.owns($0.key) }
      let locked = owned.compactMap { check in check.mode.map { (key: check.key, mode: $0) } }
      if !locked.isEmpty, let conflict = held(by: id, in: replica).firstLost(among: locked) { return conflict }
    case .takeSnapshot(var read):
      guard !lane.catalog.rejectsClientWrites else { return .declined }
      // Only this lane's sessions read a follower, and they follow an index by direct calls.
      if !replica.isLeader { read.indexedTable = nil }
      let latest = replica.latestTimestamp()
      guard !lane.catalog.arrives(anyOf: read.tables, after: latest) else { return .declined }
      replica.machine.trackChanges(after: latest)
      return try replica.machine.read(
        read, for: id, at: latest, latestVersion: replica.latestVersion, store: lane.store)
    case .evaluate: request.effortPercent = UInt8(lane.budget.effortPercent(for: request))
    case .leaseVersion(let key): return try leases.grant(on: key, in: replica, to: id)
    case .leaseTable: return try tableLeases.grant(on: request.table, in: replica, to: id.coordinator)
    case .revokeLeases(let key):
      if let conflict = held(by: id, in: replica).firstLost(among: [(key: key, mode: LockMode.share)]) {
        return conflict
      }
      return try leases.revoke(on: key, in: replica, for: id)
    default: break
    }
    // After a quorum recovery, results that were read before it may be newer than the last command.
    if let timestamp = request.readTimestamp {
      replica.machine.trackChanges(after: max(replica.latestVersion, timestamp))
    }
    return try replica.machine.read(request, store: lane.store)
  }

  /// Makes a transaction's request wait for another transaction's intent.
  package func blocked(_ replica: Replica, _ handle: RequestHandle, by other: TransactionID, on key: [UInt8]) {
    guard case .shard(let request)? = router.requests[handle]?.operation else { return }
    // The other transaction may need the lock again to rewrite its row.
    if case .lock(let lock) = request.action {
      replica.locks?.undo(lock.rows, of: request.transaction)
      grantSoon(replica)
    }
    switch request.action {
    case .lockTable, .changeFence: if replica.isLeader { drain(replica) }
    default: break
    }
    wait(replica, handle, request.transaction, key, .intent(other.begin, other))
    if case .lock(let lock) = request.action { limitWait(replica, handle, lock, on: key) }
  }

  private func held(by id: TransactionID, in replica: Replica) -> HeldLocks {
    HeldLocks(of: id, in: locks(of: replica))
  }

  // MARK: - Commands

  private func propose(_ replica: Replica, _ handle: RequestHandle, _ request: ShardRequest) {
    guard !replica.raft.isTransferring else { return router.setStage(.waitingForLeader, of: handle) }
    if let response = Misrouting.response(to: request, at: replica, in: lane) {
      return client.respond(to: handle, with: response)
    }
    let id = request.transaction
    if replica.machine.hasCachedTables, tableLeases.intercepts(handle, request, at: replica) { return }
    guard let stepSize = pacer.admit(handle, request, at: replica, isAwaited: replica.locks?.isAwaited(id) == true)
    else {
      return
    }
    // The pacer may route a request several times, which costs little until now.
    lane.budget.spend(request.work)
    var request = request
    var obstacle: ShardResponse?
    switch request.action {
    case .stage(let run): return propose(run, countMax: stepSize, replica, handle, request)
    case .write(var write):
      let countMax = min(stepSize, spaceBudget.storableRows(of: request, wanted: write.rowCount, at: replica))
      if write.part == nil {
        write.rows = Array(write.rows.prefix(countMax).prefix { replica.machine.owns($0.key) })
        request.action = .write(write)
      }
      if isDrained(id, from: replica), !write.rows.isEmpty || write.part != nil {
        return wait(replica, handle, id, write.key, .drain)
      }
      if write.isReplicated {
        if let other = write.predecessor(of: id, among: (try? replica.machine.participants(lane.store)) ?? []) {
          return blocked(replica, handle, by: other, on: write.key)
        }
        switch leases.admission(ofReplicated: write.rows, in: replica) {
        case .admitted: break
        case .notStandby: obstacle = .fenced
        case .tooEarly: return router.finish(handle, Reply(.overloaded))
        }
      } else {
        guard write.rowCount <= countMax else { return client.respond(to: handle, with: .commitDeclined(.lacksSpace)) }
        obstacle = held(by: id, in: replica).obstacle(to: write, in: replica.machine)
      }
    case .commit(let writes, let checks):
      if request.preparedParts != nil, isDrained(id, from: replica) {
        return wait(replica, handle, id, writes[0].key, .drain)
      }
      let halved = (writes.count + 1) / 2  // A row of a commit needs half the pages of an intent.
      let fits =
        writes.count == 1
        || halved <= spaceBudget.storableRows(of: request, wanted: halved, at: replica)
          && pacer.admitsCommit(of: writes, at: replica)
      guard fits else { return client.respond(to: handle, with: .commitDeclined(.lacksSpace)) }
      obstacle = held(by: id, in: replica).obstacleToCommit(writes, checks, in: replica.machine)
    // A status search aborts in every shard. If an unapplied write stores intents, `TransactionResolver` discards them.
    case .abort where (try? replica.machine.participant(id, lane.store)) == nil: request.intentsMax = 1
    default: request.intentsMax = spaceBudget.resolvableIntents(upTo: min(request.intentsMax, stepSize), at: replica)
    }
    if let obstacle { return client.respond(to: handle, with: obstacle) }
    if let lock = request.deferredLocks, !acquire(deferred: lock, replica, handle, for: id) { return }
    replica.locks?.holder(id)?.hasProposed = true
    lane.commands.transaction(request)
    lane.commands.usesReserve = request.freesSpace && request.addsOnlyMetadata(in: replica.machine.catalog)
    proposer.appendTransaction(replica, handle, holdsLocks: true)
  }

  /// Proposes the entries of a run up to the first one that is in another shard or locked. Applying checks the intents and rows.
  ///
  /// A lock that is requested later waits until the command is applied, and then finds the intent.
  private func propose(
    _ run: RunRequest, countMax: Int, _ replica: Replica, _ handle: RequestHandle, _ request: ShardRequest
  ) {
    if reclaims.holdsBack(handle, at: replica) { return }
    let id = request.transaction
    let machine = replica.machine
    let locks = locks(of: replica)
    if lane.now < locks.drainUntil || locks.runDrain.holdsRuns(at: lane.now),
      (try? machine.participant(id, lane.store)) == nil, !isAwaited(id, in: replica)
    {
      return wait(replica, handle, id, request.key, .drain)
    }
    #if PLANTED_BUGS
      let checksLocks = !PlantedBug.runIgnoresLocks.isPlanted
      let holdsLocks = PlantedBug.runSkipsBarrier.isPlanted
    #else
      let checksLocks = true
      let holdsLocks = false
    #endif
    let ownsAll = machine.owns(run.entries.lastKey)
    let free = run.entries.countWhile {
      (ownsAll || machine.owns($0.key)) && (!checksLocks || locks.isFree($0.key, for: id))
    }
    guard free > 0 else {
      return client.respond(to: handle, with: .staged(RunResponse(replica.shard, count: 0, isBlocked: true)))
    }
    var request = request
    let count = min(free, countMax, spaceBudget.storableRows(of: request, wanted: min(free, countMax), at: replica))
    if count < run.entries.count {
      var part = run
      part.entries = run.entries.part(from: 0, countMax: count)
      request.action = .stage(part)
    }
    replica.reclaims.window?.noteRun(in: run.entries.range)
    lane.commands.transaction(request)
    proposer.appendTransaction(replica, handle, holdsLocks: holdsLocks)
  }

  /// Replies to the request whose command was applied, unless it has to wait.
  package func commandApplied(
    _ replica: Replica, _ handle: RequestHandle, _ id: TransactionID, _ response: ShardResponse
  ) {
    if case .blocked(let other, let key) = response { return blocked(replica, handle, by: other, on: key) }
    if case .written(let count, _, _) = response, case .shard(let request)? = router.requests[handle]?.operation,
      case .write(let write) = request.action
    {
      if write.prepares { replica.locks?.holder(id)?.isPrepared = true }
      replica.locks?.release(write.rows.prefix(count).filter(\.releasesLock).map(\.key), of: id)
      grantSoon(replica)
    }
    client.respond(to: handle, with: response)
  }

  /// Whether a command that would make the transaction a participant has to wait for a `drain`.
  private func isDrained(_ id: TransactionID, from replica: Replica) -> Bool {
    let locks = locks(of: replica)
    return lane.now < locks.drainUntil && locks.holder(id)?.hasProposed != true && !isAwaited(id, in: replica)
  }

  private func isAwaited(_ id: TransactionID, in replica: Replica) -> Bool {
    replica.lockGate?.awaited.contains(id) == true
  }

  /// Briefly delays new intents, because a split, merge, drop, table lock or fence waits for the existing ones to be resolved.
  package func drain(_ replica: Replica) {
    let locks = locks(of: replica)
    // A load does not end within that time, so delaying the other transactions would gain nothing.
    if let load = (try? replica.machine.participants(lane.store))?.first(where: { $0.hasRuns }) {
      return locks.runDrain.request(oldestLoad: load.id.begin, at: lane.now)
    }
    guard lane.now >= locks.drainUntil + Self.drainPause else { return }
    locks.drainUntil = lane.now + Self.drainTime
  }

  package func checkInvariants(of replica: Replica) {
    guard let locks = replica.locks else { return }
    precondition(replica.isLeader && locking.contains { $0 === replica }, "only listed leaders have a lock table")
    locks.checkInvariants()
  }
}
