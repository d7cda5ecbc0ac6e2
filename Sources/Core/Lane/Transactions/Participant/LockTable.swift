import DequeModule
import FSEncoding
import FSPrimitives
import FSTables

/// A request that waits for a row lock or for another transaction's intent.
package struct LockWait {
  let replica: Replica
  let handle: RequestHandle
  /// Nil for a request outside a transaction.
  package let transaction: TransactionID?
  package let key: [UInt8]
  /// The requested mode. Nil for a wait for an intent or a stored lock.
  package let mode: LockMode?
  /// The transactions that the request waits for.
  package let holders: [TransactionID]
  package let since: Instant

  var edges: [TransactionReport.Wait] {
    transaction.map { waiter in holders.map { TransactionReport.Wait(waiter: waiter.begin, holder: $0.begin) } } ?? []
  }
}

/// The number of row locks in all lock tables of a lane.
final class LockCounter {
  private(set) var count = 0
  private var shares = LockShares()

  /// Returns whether a transaction may take this many more locks. `replicas` are those with lock tables.
  @inline(__always) func admits(_ more: Int, for id: TransactionID, in replicas: [Replica], _ lane: Lane) -> Bool {
    count + more <= lane.settings.transactions.locksMax || shares.take(more, for: id, in: replicas, lane)
  }

  fileprivate func add(_ change: Int) { count += change }
}

/// The row locks of one shard and the requests that wait there, in the leader's memory.
///
/// A request is granted once it conflicts with no holder and no earlier waiter. A holder that upgrades its lock waits only for the
/// other holders. The dictionaries are iterated only in sorted order, so that simulations are repeatable.
package final class LockTable {
  typealias Holder = RowLocks.Holder

  struct Waiter {
    enum Cause: Equatable {
      case lock(LockMode, generation: UInt32)
      /// The intent of the transaction with this begin, whose ID may not be known.
      case intent(Timestamp, TransactionID?)
      /// The transactions whose locks conflicted with the mode when the request arrived. It is in no queue.
      case holders([TransactionID], LockMode)
      /// The shard is about to be split, merged or closed.
      case drain
    }

    let transaction: TransactionID?
    let key: [UInt8]
    let cause: Cause
    let since: Instant

    /// The mode that the request wants, if it waits for a lock in memory.
    var mode: LockMode? {
      switch cause {
      case .lock(let mode, _), .holders(_, let mode): mode
      case .intent, .drain: nil
      }
    }
  }

  private let locks: RowLocks
  private let counter: LockCounter
  private(set) var holders: [TransactionKey: Holder] = [:]
  /// The result of the last lookup in `holders`. A transaction usually takes several locks in a row.
  private var recentHolder: Holder?
  private(set) var waiters: [RequestHandle: Waiter] = [:]
  /// The waiters for each transaction's intents.
  private var parked: [Timestamp: [RequestHandle]] = [:]
  /// The keys for which a waiter may be able to proceed.
  private var released: Deque<[UInt8]> = []
  /// Lock requests that have their locks and wait for earlier writes to be applied.
  var barriers: [(handle: RequestHandle, barrier: WriteBarrier)] = []
  /// The transactions with intents at the last sweep, by their begin. It names those that waiters know only by that.
  var writers: [Timestamp: TransactionID] = [:]
  /// The transactions that have ended at their coordinators, and may still have intents here, by their begin. Never iterated.
  var endedWriters: Set<Timestamp> = []
  /// The epoch of the span for which the locks were granted.
  var epoch: UInt64
  /// No further transaction may store intents until this time.
  var drainUntil = Instant.zero
  var runDrain = RunDrain()
  /// Whether a transaction has taken its first lock since the last sweep.
  var hasHadNewHolder = false
  /// The leader's term, if new holders can reclaim their locks at the next leader.
  var term: Term?
  /// Remembers the grants for as long as locks of the previous leader can be reclaimed.
  var reclaimWindow: ReclaimWindow?

  /// The table's locks count in `counter` until `close`. See `RowLocks` for the seed.
  init(epoch: UInt64, seed: UInt64, counter: LockCounter) {
    self.epoch = epoch
    self.counter = counter
    locks = RowLocks(seed: seed)
  }

  /// Ends the table's use.
  func close() { counter.add(-locks.count) }

  var count: Int { locks.count }
  var isEmpty: Bool {
    locks.count == 0 && holders.isEmpty && waiters.isEmpty && barriers.isEmpty && endedWriters.isEmpty
  }
  var hasReleased: Bool { !released.isEmpty }

  private func find(_ key: [UInt8]) -> RowLocks.Index? { key.withBytes { locks.find($0) } }

  func isHeld(_ key: UnsafeRawBufferPointer) -> Bool { locks.find(key).map { locks.hasHolders($0) } ?? false }
  func isHeld(_ key: [UInt8], by id: TransactionID) -> Bool { find(key).map { isHeld($0, by: id) } ?? false }
  /// Returns the mode in which a transaction holds a lock, or nil if it does not.
  func mode(of key: [UInt8], heldBy holder: Holder?) -> LockMode? {
    guard let holder, let lock = find(key) else { return nil }
    return locks.mode(of: lock, heldBy: holder)
  }
  private func isHeld(_ lock: RowLocks.Index, by id: TransactionID) -> Bool {
    holder(id).map { locks.isHeld(lock, by: $0) } ?? false
  }
  /// Whether no other transaction holds a lock on the key.
  func isFree(_ key: UnsafeRawBufferPointer, for id: TransactionID) -> Bool {
    locks.count == 0 || locks.find(key).map { locks.admits(id, .update, to: $0) } ?? true
  }

  /// Returns the first `countMax` holders whose modes conflict with `mode`, oldest grant first.
  func holders(
    of key: [UInt8], conflictingWith mode: LockMode = .update, besides own: TransactionID? = nil, countMax: Int = .max
  ) -> [TransactionID] {
    guard let lock = find(key) else { return [] }
    var found: [TransactionID] = []
    for grant in locks.grants(of: lock) where found.count < countMax && grant.mode.conflicts(with: mode) {
      if grant.holder != own, !found.contains(grant.holder) { found.append(grant.holder) }
    }
    return found
  }

  /// Returns a holder that conflicts with `mode`, if all such holders have ended and only await their resolution. Even a request with
  /// NOWAIT waits for them, because their clients regard the locks as released.
  func endedBlocker(of key: [UInt8], _ mode: LockMode, for id: TransactionID) -> TransactionID? {
    let blockers = holders(of: key, conflictingWith: mode, besides: id)
    return blockers.allSatisfy { holder($0)?.hasEnded == true } ? blockers.first : nil
  }

  /// Returns at most `countMax` transactions that a request for a lock waits for.
  ///
  /// Earlier waiters count only if no holder conflicts. Otherwise each waiter in the queue of a deadlocked row would be part of a cycle.
  func blockers(of handle: RequestHandle, countMax: Int) -> [TransactionID] {
    if let waiter = waiters[handle], case .holders(let awaited, let wanted) = waiter.cause {
      let remaining = awaited.filter { mode(of: waiter.key, heldBy: holder($0))?.conflicts(with: wanted) == true }
      return Array(remaining.prefix(countMax))
    }
    guard let waiter = waiters[handle], case .lock(let mode, _) = waiter.cause, let lock = find(waiter.key) else {
      return []
    }
    let holding = holders(of: waiter.key, conflictingWith: mode, besides: waiter.transaction, countMax: countMax)
    guard holding.isEmpty else { return holding }
    let earlier = locks[queueOf: lock].prefix { $0.handle != handle }.filter { $0.mode.conflicts(with: mode) }
    let waiting = earlier.prefix(countMax).compactMap { waiters[$0.handle]?.transaction }
    guard waiting.isEmpty else { return waiting.filter { $0 != waiter.transaction } }
    // A write outside a transaction is not in the wait graph. It waits for all holders.
    return earlier.isEmpty ? [] : holders(of: waiter.key, besides: waiter.transaction, countMax: countMax)
  }

  /// Returns the grants on the keys that match, in an order that depends on the seed.
  func grants(where matches: ([UInt8]) -> Bool) -> [(key: [UInt8], transaction: TransactionID, mode: LockMode)] {
    locks.all.filter { matches(locks.key(of: $0)) }.flatMap { lock in
      locks.grants(of: lock).map { (key: locks.key(of: lock), transaction: $0.holder, mode: $0.mode) }
    }
  }

  /// Returns nil if the transaction has acquired no lock here.
  func holder(_ id: TransactionID) -> Holder? {
    if let recentHolder, recentHolder.id == id { return recentHolder }
    guard let holder = holders[TransactionKey(id)] else { return nil }
    recentHolder = holder
    return holder
  }

  /// See `RowLocks.mayHaveLock`.
  func mayHaveLock(_ holder: Holder, examining countMax: Int, where matches: ([UInt8]) -> Bool) -> Bool {
    locks.mayHaveLock(holder, examining: countMax, where: matches)
  }

  /// Returns one of the holder's keys that matches.
  func anyKey(of holder: Holder, where matches: ([UInt8]) -> Bool) -> [UInt8]? {
    locks.locks(of: holder).first { matches(locks.key(of: $0)) }.map { locks.key(of: $0) }
  }

  // MARK: Reclaiming

  /// See `Holder.lockTerm`.
  func lockTerm(of id: TransactionID) -> LockTerm? { holder(id)?.lockTerm }

  /// Whether the next leader would give the holder its locks again.
  func canReclaim(_ holder: Holder) -> Bool { holder.lockTerm?.keepsRows(through: epoch) == true }

  func admits(_ claim: LockClaim, for id: TransactionID) -> Bool {
    find(claim.key).map { locks.admits(id, claim.mode, to: $0) } ?? true
  }

  /// Grants a claim that the table `admits`. It passes the queue, because the transaction had the lock before any waiter came.
  func restore(_ claim: LockClaim, for id: TransactionID) {
    locks.grant(
      findOrAdd(claim.key), claim.mode, to: activeHolder(id), generation: claim.generation, keepsGeneration: true)
  }

  // MARK: Acquiring

  /// Acquires or upgrades a lock if that needs no wait.
  func acquire(_ row: LockRequest.Row, _ mode: LockMode, for id: TransactionID, generation: UInt32) -> Bool {
    let lock = findOrAdd(row.key)
    let followsWaiter = locks[queueOf: lock].contains { $0.mode.conflicts(with: mode) }
    guard !followsWaiter || isHeld(lock, by: id), locks.admits(id, mode, to: lock) else { return false }
    // A lock that the coordinator does not know of is left from a failed statement, perhaps before a savepoint.
    grant(lock, mode, to: id, generation: generation, keepsGeneration: row.isHeld)
    return true
  }

  /// Like `acquire`, but it passes the queue if the first waiter is blocked by a holder anyway.
  func acquirePastQueue(_ row: LockRequest.Row, _ mode: LockMode, for id: TransactionID, generation: UInt32) -> Bool {
    guard let lock = find(row.key), locks.admits(id, mode, to: lock), let first = locks[queueOf: lock].first,
      !locks.admits(waiters[first.handle]?.transaction, first.mode, to: lock)
    else { return false }
    grant(lock, mode, to: id, generation: generation, keepsGeneration: row.isHeld)
    return true
  }

  @inline(__always) private func grant(
    _ lock: RowLocks.Index, _ mode: LockMode, to id: TransactionID, generation: UInt32, keepsGeneration: Bool
  ) {
    reclaimWindow?.noteGrant(locks.key(of: lock), mode)
    locks.grant(lock, mode, to: activeHolder(id), generation: generation, keepsGeneration: keepsGeneration)
  }

  private func findOrAdd(_ key: [UInt8]) -> RowLocks.Index {
    let countBefore = locks.count
    let lock = locks.findOrAdd(key)
    counter.add(locks.count - countBefore)
    return lock
  }

  /// Returns the holder for a transaction that is being granted a lock.
  private func activeHolder(_ id: TransactionID) -> Holder {
    if let holder = holder(id) {
      holder.silentChecks = 0
      return holder
    }
    let holder = Holder(id)
    holder.lockTerm = term.map { LockTerm(term: $0, spanEpoch: epoch) }
    holders[TransactionKey(id)] = holder
    hasHadNewHolder = true
    recentHolder = holder
    return holder
  }

  func add(_ handle: RequestHandle, _ waiter: Waiter) {
    removeWaiter(handle)
    waiters[handle] = waiter
    switch waiter.cause {
    case .lock(let mode, _):
      // The lock is gone if it was free, and only this request was queued for it.
      let lock = findOrAdd(waiter.key)
      if !locks.hasHolders(lock) { released.append(waiter.key) }
      let isUpgrade = waiter.transaction.map { isHeld(lock, by: $0) } ?? false
      let position = isUpgrade ? locks[queueOf: lock].prefix { $0.isUpgrade }.count : locks[queueOf: lock].count
      locks[queueOf: lock].insert(RowLocks.Queued(handle: handle, mode: mode, isUpgrade: isUpgrade), at: position)
    case .intent(let begin, _): parked[begin, default: []].append(handle)
    case .holders, .drain: break
    }
  }

  func removeWaiter(_ handle: RequestHandle) {
    guard let waiter = waiters.removeValue(forKey: handle) else { return }
    if case .intent(let begin, _) = waiter.cause {
      parked[begin]?.removeAll { $0 == handle }
      if parked[begin]?.isEmpty == true { parked[begin] = nil }
    } else if let lock = find(waiter.key), let index = locks[queueOf: lock].firstIndex(where: { $0.handle == handle }) {
      locks[queueOf: lock].remove(at: index)
      settle(lock)
    }
  }

  /// Returns whether a request of another transaction, or of none, waits for an intent or a lock of this one.
  func isAwaited(_ id: TransactionID) -> Bool {
    guard !waiters.isEmpty else { return false }
    return parked[id.begin] != nil || waiters.values.contains { $0.transaction != id && isHeld($0.key, by: id) }
  }

  /// Returns the waiters that match, oldest first.
  func handles(where matches: (Waiter) -> Bool) -> [RequestHandle] {
    var found: [(since: Instant, handle: RequestHandle)] = []
    for (handle, waiter) in waiters where matches(waiter) { found.append((waiter.since, handle)) }
    guard !found.isEmpty else { return [] }
    found.sort { $0.since != $1.since ? $0.since < $1.since : $0.handle.rawValue < $1.handle.rawValue }
    return found.map { $0.handle }
  }

  /// Returns the waiters for a transaction's intents, in order of arrival.
  func handles(behind begin: Timestamp) -> [RequestHandle] { parked[begin] ?? [] }

  /// Removes the next waiter that can proceed and grants it its lock. A write outside a transaction gets no lock, and
  /// the caller must propose it before calling again. Waiters for which `isWaiting` is false are dropped.
  func nextGranted(isWaiting: (RequestHandle) -> Bool) -> RequestHandle? {
    while let key = released.first {
      let found = find(key)
      guard let lock = found, let position = firstReady(in: lock, isWaiting: isWaiting) else {
        released.removeFirst()
        if let found { removeIfUnused(found) }
        continue
      }
      let handle = locks[queueOf: lock].remove(at: position).handle
      guard let waiter = waiters.removeValue(forKey: handle), case .lock(let mode, let generation) = waiter.cause,
        isWaiting(handle)
      else { continue }
      if let id = waiter.transaction { grant(lock, mode, to: id, generation: generation, keepsGeneration: true) }
      return handle
    }
    return nil
  }

  /// Returns the position of the first request in a lock's queue that can be granted or dropped.
  private func firstReady(in lock: RowLocks.Index, isWaiting: (RequestHandle) -> Bool) -> Int? {
    var earlier = LockModes()
    for (position, queued) in locks[queueOf: lock].enumerated() {
      if queued.isUpgrade || !earlier.conflict(with: queued.mode),
        !isWaiting(queued.handle) || locks.admits(waiters[queued.handle]?.transaction, queued.mode, to: lock)
      {
        return position
      }
      earlier.insert(queued.mode)
    }
    return nil
  }

  // MARK: Releasing

  func release(_ keys: some Sequence<[UInt8]>, of id: TransactionID) {
    guard let holder = holder(id) else { return }
    for key in keys {
      if let lock = find(key), locks.revoke(lock, from: holder) { settle(lock) }
    }
  }

  /// Takes back the locks and upgrades that a request has been granted for these rows.
  func undo(_ rows: [LockRequest.Row], of id: TransactionID) {
    release(rows.lazy.filter { !$0.isHeld }.map { $0.key }, of: id)
    for row in rows {
      guard let mode = row.upgradedMode, let lock = find(row.key) else { continue }
      locks.downgrade(lock, of: id, to: mode)
      settle(lock)
    }
  }

  /// Releases the locks that a transaction has acquired in these generations, and undoes its upgrades in them.
  func release(of id: TransactionID, generations: Range<UInt32>) {
    guard let holder = holder(id) else { return }
    while let lock = locks.revokeNewest(from: holder, in: generations) { settle(lock) }
  }

  /// Releases the transaction's locks on the keys for which `matches` is true.
  func release(of id: TransactionID, where matches: ([UInt8]) -> Bool) {
    guard let holder = holder(id) else { return }
    release(locks.locks(of: holder).map { locks.key(of: $0) }.filter(matches), of: id)
  }

  func releaseAll(of id: TransactionID) {
    guard let holder = holders.removeValue(forKey: TransactionKey(id)) else { return }
    if recentHolder === holder { recentHolder = nil }
    while let lock = locks.revokeNewest(from: holder, in: nil) { settle(lock) }
  }

  private func settle(_ lock: RowLocks.Index) {
    if locks[queueOf: lock].isEmpty { removeIfUnused(lock) } else { released.append(locks.key(of: lock)) }
  }

  private func removeIfUnused(_ lock: RowLocks.Index) {
    let countBefore = locks.count
    locks.removeIfUnused(lock)
    counter.add(locks.count - countBefore)
  }

  /// The transactions with locks, oldest first.
  var sortedHolders: [TransactionID] { holders.keys.map(\.id).sorted { $0.begin < $1.begin } }

  func checkInvariants() {
    locks.checkInvariants(holders: holders.values)
    for lock in locks.all {
      let key = locks.key(of: lock)
      precondition(
        locks[queueOf: lock].allSatisfy { waiters[$0.handle]?.key == key }, "every queued request is a waiter")
    }
  }
}
