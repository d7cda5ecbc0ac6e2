import FSEncoding
import FSPrimitives
import FSTables

/// Which transactions hold which row locks in one shard, and which requests are queued for each.
///
/// A *lock* exists while it has a holder or a queue. A *grant* is one transaction's hold on one lock. Both are slots in arrays that
/// are reused, so taking a free lock allocates nothing, and they are linked by their indexes:
///
///     bucket of the key's hash ─► lock ─► lock            the locks of one bucket
///                                  │
///                                grant ◄─► grant          the holders of one lock, newest first
///                                  ▲
///                                  ▼
///     holder ─────────────────►  grant                    the grants of one transaction, highest generation first
///
/// Releasing follows the holder's list, so it hashes no key and visits only what it releases.
///
/// An upgrade in a later generation adds a second grant, so releasing that generation restores the earlier mode. A holder's newest
/// grant on a lock covers its older ones, and comes first in both lists.
final class RowLocks {
  /// Identifies a lock for as long as it exists.
  typealias Index = Int32

  /// A transaction that has acquired locks in this shard.
  final class Holder {
    let id: TransactionID
    /// Whether a command of the transaction may be on its way through the log.
    var hasProposed = false
    /// Whether the locks stay until the transaction's intents are resolved.
    var isPrepared = false
    /// Whether the coordinator has reported the end of a prepared transaction, whose client may already have continued.
    var hasEnded = false
    /// Whether the transaction has kept its locks throughout an attempt of `LockDrain`.
    var hasOutlastedDrain = false
    /// Nil if the transaction cannot reclaim its locks at the next leader.
    var lockTerm: LockTerm?
    /// Whether the abort that precedes the release of a silent transaction's locks is under way.
    var isExpiring = false
    var silentChecks = 0
    /// When a sweep first saw the holder.
    var noticedAt = Instant.never
    fileprivate var newestGrant: Index?
    fileprivate(set) var grantCount = 0

    init(_ id: TransactionID) { self.id = id }
  }

  /// A request in the queue of a lock.
  struct Queued {
    let handle: RequestHandle
    let mode: LockMode
    /// Whether the transaction already held the lock in another mode. It then waits only for holders.
    let isUpgrade: Bool
  }

  private struct Lock {
    var key: [UInt8] = []
    var hash: UInt64 = 0
    /// The modes of all grants, and perhaps of some that have been revoked.
    var modes = LockModes()
    var firstGrant: Index?
    /// The next lock of the bucket or, in an unused slot, the next unused one.
    var next: Index?
    var queue: [Queued] = []
  }

  private struct Grant {
    let holder: TransactionID
    let lock: Index
    /// The holder's generation when it acquired the lock.
    let generation: UInt32
    var mode: LockMode
    var previousOfLock: Index?
    /// In an unused slot, the next unused one.
    var nextOfLock: Index?
    var newerOfHolder: Index?
    var olderOfHolder: Index?
  }

  private var locks: [Lock] = []
  private var grants: [Grant] = []
  /// Their number is a power of two, and at least that of the locks.
  private var buckets = [Index?](repeating: nil, count: RowLocks.bucketsMin)
  private var unusedLock: Index?
  private var unusedGrant: Index?
  private(set) var count = 0
  private let seed: UInt64

  private static let bucketsMin = 64
  /// Larger arrays are freed when the last lock is gone.
  private static let idleSlotsMax = 1_024

  /// Clients must not be able to learn `seed`, or they could choose keys that share a bucket.
  init(seed: UInt64) { self.seed = seed }

  /// The construction of `stableHash`, but with the seed in both factors of each product. A key could otherwise make one factor
  /// zero, which erases the seed.
  private func hash(of key: UnsafeRawBufferPointer) -> UInt64 {
    let secret = foldedMultiply(seed ^ 0x8bb8_4b93_962e_acc9, 0x4b33_a62e_d433_d4a3)
    var state = seed ^ 0x2d35_8dcc_aa6c_78a5
    var offset = 0
    while offset + 8 < key.count {
      state = foldedMultiply(key.littleEndian(offset, as: UInt64.self) ^ secret, state ^ 0x4d5a_2da5_1de1_aa47)
      offset += 8
    }
    // The last word may overlap the one before it.
    var last: UInt64 = 0
    if key.count >= 8 {
      last = key.littleEndian(key.count - 8)
    } else {
      for byte in key { last = last << 8 | UInt64(byte) }
    }
    state = foldedMultiply(last ^ secret, state ^ 0x4d5a_2da5_1de1_aa47)
    return foldedMultiply(state ^ UInt64(key.count), 0x9e37_79b9_7f4a_7c15)
  }

  // MARK: Locks

  func find(_ key: UnsafeRawBufferPointer) -> Index? { find(key, hash: hash(of: key)) }

  private func find(_ key: UnsafeRawBufferPointer, hash: UInt64) -> Index? {
    var next = buckets[bucket(of: hash)]
    while let lock = next {
      if locks[Int(lock)].hash == hash, locks[Int(lock)].key.withBytes({ $0.equals(key) }) { return lock }
      next = locks[Int(lock)].next
    }
    return nil
  }

  /// Returns the key's lock. If it is new, the caller must grant it.
  func findOrAdd(_ key: [UInt8]) -> Index {
    let (hash, found) = key.withBytes { key -> (UInt64, Index?) in
      let hash = self.hash(of: key)
      return (hash, find(key, hash: hash))
    }
    if let found { return found }
    if count == buckets.count { doubleBuckets() }
    let lock = unusedLock ?? Index(locks.count)
    if unusedLock == nil { locks.append(Lock()) }
    unusedLock = locks[Int(lock)].next
    locks[Int(lock)].key = key
    locks[Int(lock)].hash = hash
    addToBucket(lock)
    count += 1
    return lock
  }

  /// Removes a lock if it has neither a holder nor a queue.
  func removeIfUnused(_ lock: Index) {
    guard locks[Int(lock)].firstGrant == nil, locks[Int(lock)].queue.isEmpty else { return }
    let bucket = bucket(of: locks[Int(lock)].hash)
    let following = locks[Int(lock)].next
    if buckets[bucket] == lock {
      buckets[bucket] = following
    } else {
      var previous = buckets[bucket]
      while let current = previous, locks[Int(current)].next != lock { previous = locks[Int(current)].next }
      guard let previous else { preconditionFailure("a lock is in its bucket") }
      locks[Int(previous)].next = following
    }
    locks[Int(lock)].key = []
    locks[Int(lock)].next = unusedLock
    unusedLock = lock
    count -= 1
    if count == 0, max(locks.count, grants.count) > Self.idleSlotsMax { freeSlots() }
  }

  private func freeSlots() {
    locks = []
    grants = []
    buckets = [Index?](repeating: nil, count: Self.bucketsMin)
    unusedLock = nil
    unusedGrant = nil
  }

  @inline(__always) private func bucket(of hash: UInt64) -> Int { Int(truncatingIfNeeded: hash) & (buckets.count - 1) }

  private func addToBucket(_ lock: Index) {
    let bucket = bucket(of: locks[Int(lock)].hash)
    locks[Int(lock)].next = buckets[bucket]
    buckets[bucket] = lock
  }

  /// There are never more slots than buckets, so every slot is in use when this is needed.
  private func doubleBuckets() {
    precondition(locks.count == count, "no slot is unused when the buckets are full")
    buckets = [Index?](repeating: nil, count: 2 * buckets.count)
    for lock in locks.indices { addToBucket(Index(lock)) }
  }

  func key(of lock: Index) -> [UInt8] { locks[Int(lock)].key }

  /// The requests that wait for a lock, in the order in which they will get it.
  subscript(queueOf lock: Index) -> [Queued] {
    @inline(__always) _read { yield locks[Int(lock)].queue }
    @inline(__always) _modify { yield &locks[Int(lock)].queue }
  }

  // MARK: Grants

  func hasHolders(_ lock: Index) -> Bool { locks[Int(lock)].firstGrant != nil }
  func isHeld(_ lock: Index, by holder: Holder) -> Bool { grant(of: lock, to: holder) != nil }

  /// Returns nil if the holder does not hold the lock.
  func mode(of lock: Index, heldBy holder: Holder) -> LockMode? {
    grant(of: lock, to: holder).map { grants[Int($0)].mode }
  }

  /// Returns the grants of a lock, oldest first. A holder that has upgraded may have several.
  func grants(of lock: Index) -> [(holder: TransactionID, mode: LockMode)] {
    var found: [(holder: TransactionID, mode: LockMode)] = []
    var next = locks[Int(lock)].firstGrant
    while let grant = next {
      found.append((grants[Int(grant)].holder, grants[Int(grant)].mode))
      next = grants[Int(grant)].nextOfLock
    }
    found.reverse()
    return found
  }

  /// A descriptor has many holders, and a large transaction many locks. Both lists are therefore searched side by side, until the
  /// shorter one ends.
  private func grant(of lock: Index, to holder: Holder) -> Index? {
    var nextOfLock = locks[Int(lock)].firstGrant
    var nextOfHolder = holder.newestGrant
    while let ofLock = nextOfLock, let ofHolder = nextOfHolder {
      if grants[Int(ofHolder)].lock == lock { return ofHolder }
      if grants[Int(ofLock)].holder == holder.id { return ofLock }
      nextOfLock = grants[Int(ofLock)].nextOfLock
      nextOfHolder = grants[Int(ofHolder)].olderOfHolder
    }
    return nil
  }

  /// Returns whether no other holder conflicts with a mode. `id` is nil for a write outside a transaction.
  func admits(_ id: TransactionID?, _ wanted: LockMode, to lock: Index) -> Bool {
    guard locks[Int(lock)].modes.conflict(with: wanted) else { return true }
    var modes = LockModes()
    var next = locks[Int(lock)].firstGrant
    while let grant = next {
      let mode = grants[Int(grant)].mode
      if mode.conflicts(with: wanted), grants[Int(grant)].holder != id { return false }
      modes.insert(mode)
      next = grants[Int(grant)].nextOfLock
    }
    // The next request need not visit the grants for a mode that has been revoked.
    locks[Int(lock)].modes = modes
    return true
  }

  /// Grants or upgrades a lock that admits the holder. Existing grants take the new generation unless `keepsGeneration` is set.
  func grant(_ lock: Index, _ wanted: LockMode, to holder: Holder, generation: UInt32, keepsGeneration: Bool) {
    let existing = grant(of: lock, to: holder)
    let mode = existing.map { grants[Int($0)].mode.joined(with: wanted) } ?? wanted
    locks[Int(lock)].modes.insert(mode)
    if let existing {
      if !keepsGeneration {
        _ = revoke(lock, from: holder)
      } else if mode == grants[Int(existing)].mode || generation <= grants[Int(existing)].generation {
        grants[Int(existing)].mode = mode
        return
      }
    }
    // Only a delayed request has a lower generation than the holder's newest grant.
    var newer: Index?
    var older = holder.newestGrant
    while let other = older, grants[Int(other)].generation > generation {
      newer = other
      older = grants[Int(other)].olderOfHolder
    }
    let first = locks[Int(lock)].firstGrant
    let grant = Grant(
      holder: holder.id, lock: lock, generation: generation, mode: mode, previousOfLock: nil, nextOfLock: first,
      newerOfHolder: newer, olderOfHolder: older)
    let index = unusedGrant ?? Index(grants.count)
    if unusedGrant == nil {
      grants.append(grant)
    } else {
      unusedGrant = grants[Int(index)].nextOfLock
      grants[Int(index)] = grant
    }
    locks[Int(lock)].firstGrant = index
    if let first { grants[Int(first)].previousOfLock = index }
    if let older { grants[Int(older)].newerOfHolder = index }
    if let newer { grants[Int(newer)].olderOfHolder = index } else { holder.newestGrant = index }
    holder.grantCount += 1
  }

  /// Weakens a holder's grants on a lock to at most `mode`.
  func downgrade(_ lock: Index, of id: TransactionID, to mode: LockMode) {
    var next = locks[Int(lock)].firstGrant
    while let grant = next {
      if grants[Int(grant)].holder == id, grants[Int(grant)].mode.covers(mode) { grants[Int(grant)].mode = mode }
      next = grants[Int(grant)].nextOfLock
    }
  }

  /// Takes a lock from a holder. Returns false if it did not hold it. The lock itself remains until `removeIfUnused`.
  func revoke(_ lock: Index, from holder: Holder) -> Bool {
    var wasHeld = false
    while let grant = grant(of: lock, to: holder) {
      remove(grant, of: holder)
      wasHeld = true
    }
    return wasHeld
  }

  /// Like `revoke`, for the holder's newest grant among those of these generations, or of all. Returns nil if there is none.
  func revokeNewest(from holder: Holder, in generations: Range<UInt32>?) -> Index? {
    var next = holder.newestGrant
    while let grant = next, let generations, grants[Int(grant)].generation >= generations.upperBound {
      next = grants[Int(grant)].olderOfHolder
    }
    guard let grant = next, grants[Int(grant)].generation >= generations?.lowerBound ?? 0 else { return nil }
    remove(grant, of: holder)
    return grants[Int(grant)].lock
  }

  /// Returns the lock of each of the holder's grants, newest first.
  func locks(of holder: Holder) -> [Index] {
    var held: [Index] = []
    var next = holder.newestGrant
    while let grant = next {
      held.append(grants[Int(grant)].lock)
      next = grants[Int(grant)].olderOfHolder
    }
    return held
  }

  /// Returns whether the holder has a lock whose key matches, or more than `countMax` locks.
  func mayHaveLock(_ holder: Holder, examining countMax: Int, where matches: ([UInt8]) -> Bool) -> Bool {
    var next = holder.newestGrant
    for _ in 0..<countMax {
      guard let grant = next else { return false }
      if matches(key(of: grants[Int(grant)].lock)) { return true }
      next = grants[Int(grant)].olderOfHolder
    }
    return next != nil
  }

  private func remove(_ index: Index, of holder: Holder) {
    let grant = grants[Int(index)]
    if let previous = grant.previousOfLock {
      grants[Int(previous)].nextOfLock = grant.nextOfLock
    } else {
      locks[Int(grant.lock)].firstGrant = grant.nextOfLock
    }
    if let next = grant.nextOfLock { grants[Int(next)].previousOfLock = grant.previousOfLock }
    if let newer = grant.newerOfHolder {
      grants[Int(newer)].olderOfHolder = grant.olderOfHolder
    } else {
      holder.newestGrant = grant.olderOfHolder
    }
    if let older = grant.olderOfHolder { grants[Int(older)].newerOfHolder = grant.newerOfHolder }
    grants[Int(index)].nextOfLock = unusedGrant
    unusedGrant = index
    holder.grantCount -= 1
  }

  /// All locks, in an order that depends on the seed.
  var all: [Index] {
    var found: [Index] = []
    for var next in buckets {
      while let lock = next {
        found.append(lock)
        next = locks[Int(lock)].next
      }
    }
    return found
  }

  func checkInvariants(holders: some Sequence<Holder>) {
    let all = all
    precondition(all.count == count, "every lock is in a bucket")
    var grantCount = 0
    for lock in all {
      let held = grants(of: lock)
      for (holder, mode) in held {
        precondition(
          held.allSatisfy { $0.holder == holder || !$0.mode.conflicts(with: mode) }, "no two holders of a lock conflict"
        )
      }
      grantCount += held.count
    }
    precondition(holders.reduce(0) { $0 + locks(of: $1).count } == grantCount, "every holder lists its locks")
  }
}
