import DequeModule
import FSPrimitives
import FSTables

/// A request that waits for a row lock or for another transaction's intent.
struct LockWait {
  let replica: Replica
  let handle: RequestHandle
  /// Nil for a request outside a transaction.
  let transaction: TransactionID?
  let key: [UInt8]
  let holders: [TransactionID]
  let since: Instant

  var edges: [TransactionReport.Wait] {
    transaction.map { waiter in holders.map { TransactionReport.Wait(waiter: waiter.begin, holder: $0.begin) } } ?? []
  }
}

/// The row locks of one shard and the requests that wait there, in the leader's memory.
///
/// Requests for a row are granted in order of arrival, except that a holder who upgrades its lock goes first. The
/// dictionaries are iterated only in sorted order, so that simulations are repeatable.
final class LockTable {
  /// A transaction that has acquired locks in this shard.
  final class Holder {
    /// The locked keys, with the generation in which each was acquired.
    fileprivate var keys: [[UInt8]: UInt32] = [:]
    /// Whether a command of the transaction may be on its way through the log.
    var hasProposed = false
    /// Whether the locks stay until the transaction's intents are resolved.
    var isPrepared = false
    var silentChecks = 0
  }

  struct Waiter {
    enum Cause: Equatable {
      case lock(LockMode, generation: UInt32)
      /// The intent of the transaction with this begin, whose ID may not be known.
      case intent(Timestamp, TransactionID?)
      /// The shard is about to be split, merged or closed.
      case drain
    }

    let transaction: TransactionID?
    let key: [UInt8]
    let cause: Cause
    let since: Instant
  }

  private final class Lock {
    var holders: [TransactionID] = []
    var mode = LockMode.share
    var queue: Deque<RequestHandle> = []

    func admits(_ id: TransactionID?, _ wanted: LockMode) -> Bool {
      holders.allSatisfy { $0 == id } || mode == .share && wanted == .share
    }
  }

  private var locks: [[UInt8]: Lock] = [:]
  private(set) var holders: [TransactionID: Holder] = [:]
  private(set) var waiters: [RequestHandle: Waiter] = [:]
  /// The waiters for each transaction's intents.
  private var parked: [Timestamp: [RequestHandle]] = [:]
  /// The keys whose first waiter may be able to proceed.
  private var released: Deque<[UInt8]> = []
  /// Lock requests that have their locks and wait for earlier writes to be applied.
  var barriers: [(handle: RequestHandle, barrier: WriteBarrier)] = []
  /// The transactions with intents at the last sweep, by their begin. It names those that waiters know only by that.
  var writers: [Timestamp: TransactionID] = [:]
  /// The epoch of the span for which the locks were granted.
  var epoch: UInt64
  /// No further transaction may store intents until this time.
  var drainUntil = Instant.zero

  init(epoch: UInt64) { self.epoch = epoch }

  var count: Int { locks.count }
  var isEmpty: Bool { locks.isEmpty && holders.isEmpty && waiters.isEmpty && barriers.isEmpty }
  var hasReleased: Bool { !released.isEmpty }

  func isHeld(_ key: [UInt8], by id: TransactionID) -> Bool { holders[id]?.keys[key] != nil }
  func holders(of key: [UInt8]) -> [TransactionID] { locks[key]?.holders ?? [] }

  // MARK: Acquiring

  /// Acquires or upgrades a lock if that needs no wait.
  func acquire(_ row: LockRequest.Row, _ mode: LockMode, for id: TransactionID, generation: UInt32) -> Bool {
    let lock = locks[row.key] ?? Lock()
    let isHolder = lock.holders.contains(id)
    guard isHolder || lock.queue.isEmpty, lock.admits(id, mode) else { return false }
    locks[row.key] = lock
    // A lock that the coordinator does not know of is left from a failed statement, perhaps before a savepoint.
    grant(lock, row.key, mode, to: id, generation: row.isHeld ? nil : generation)
    return true
  }

  private func grant(_ lock: Lock, _ key: [UInt8], _ mode: LockMode, to id: TransactionID, generation: UInt32?) {
    let holder = holders[id] ?? Holder()
    (holders[id], holder.silentChecks) = (holder, 0)
    if let generation { holder.keys[key] = generation }
    if lock.holders.isEmpty || mode == .update { lock.mode = mode }
    if !lock.holders.contains(id) { lock.holders.append(id) }
  }

  func add(_ handle: RequestHandle, _ waiter: Waiter) {
    removeWaiter(handle)
    waiters[handle] = waiter
    switch waiter.cause {
    case .lock:
      guard let lock = locks[waiter.key] else { preconditionFailure("a request waits only for a lock that exists") }
      let isUpgrade = waiter.transaction.map(lock.holders.contains) ?? false
      if isUpgrade { lock.queue.prepend(handle) } else { lock.queue.append(handle) }
    case .intent(let begin, _): parked[begin, default: []].append(handle)
    case .drain: break
    }
  }

  func removeWaiter(_ handle: RequestHandle) {
    guard let waiter = waiters.removeValue(forKey: handle) else { return }
    if case .intent(let begin, _) = waiter.cause {
      parked[begin]?.removeAll { $0 == handle }
      if parked[begin]?.isEmpty == true { parked[begin] = nil }
    } else if let lock = locks[waiter.key], let index = lock.queue.firstIndex(of: handle) {
      lock.queue.remove(at: index)
      settle(waiter.key, lock)
    }
  }

  /// Returns the waiters that match, oldest first.
  func handles(where matches: (Waiter) -> Bool) -> [RequestHandle] {
    waiters.filter { matches($0.value) }.sorted {
      ($0.value.since, $0.key.rawValue) < ($1.value.since, $1.key.rawValue)
    }
    .map(\.key)
  }

  /// Returns the waiters for a transaction's intents, in order of arrival.
  func handles(behind begin: Timestamp) -> [RequestHandle] { parked[begin] ?? [] }

  /// Removes the next waiter that can proceed and grants it its lock. A write outside a transaction gets no lock, and
  /// the caller must propose it before calling again. Waiters for which `isWaiting` is false are dropped.
  func nextGranted(isWaiting: (RequestHandle) -> Bool) -> RequestHandle? {
    while let key = released.first {
      guard let lock = locks[key], let handle = lock.queue.first, let waiter = waiters[handle],
        case .lock(let mode, let generation) = waiter.cause, !isWaiting(handle) || lock.admits(waiter.transaction, mode)
      else {
        released.removeFirst()
        if let lock = locks[key], lock.holders.isEmpty, lock.queue.isEmpty { locks[key] = nil }
        continue
      }
      (waiters[handle], _) = (nil, lock.queue.removeFirst())
      guard isWaiting(handle) else { continue }
      if let id = waiter.transaction {
        grant(lock, key, mode, to: id, generation: isHeld(key, by: id) ? nil : generation)
      }
      return handle
    }
    return nil
  }

  // MARK: Releasing

  func release(_ keys: some Sequence<[UInt8]>, of id: TransactionID) {
    guard let holder = holders[id] else { return }
    for key in keys {
      guard holder.keys.removeValue(forKey: key) != nil, let lock = locks[key] else { continue }
      lock.holders.removeAll { $0 == id }
      settle(key, lock)
    }
  }

  /// Releases the transaction's locks for which `matches`, given the key and the generation, is true.
  func release(of id: TransactionID, where matches: ([UInt8], UInt32) -> Bool) {
    let keys = holders[id]?.keys.filter { matches($0.key, $0.value) }.map(\.key) ?? []
    let (contended, free) = (keys.filter(hasWaiters), keys.filter { !hasWaiters($0) })
    release(free + contended.sorted { $0.lexicographicallyPrecedes($1) }, of: id)
  }

  func releaseAll(of id: TransactionID) {
    release(of: id) { _, _ in true }
    holders[id] = nil
  }

  private func hasWaiters(_ key: [UInt8]) -> Bool { locks[key]?.queue.isEmpty == false }

  private func settle(_ key: [UInt8], _ lock: Lock) {
    if !lock.queue.isEmpty { released.append(key) } else if lock.holders.isEmpty { locks[key] = nil }
  }

  /// The transactions with locks, oldest first.
  var sortedHolders: [TransactionID] { holders.keys.sorted { $0.begin < $1.begin } }

  func checkInvariants() {
    for (key, lock) in locks {
      precondition(lock.mode == .share || lock.holders.count <= 1, "an update lock has one holder")
      precondition(lock.holders.allSatisfy { isHeld(key, by: $0) }, "every holder lists its locks")
      precondition(lock.queue.allSatisfy { waiters[$0]?.key == key }, "every queued request is a waiter")
    }
  }
}
