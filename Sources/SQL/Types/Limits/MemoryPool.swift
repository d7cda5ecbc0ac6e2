import Synchronization

/// What all statements of a node may hold together. The engines of its lanes share one budget.
package struct StatementBudget: Sendable {
  package let memory: MemoryPool
  package let spillSpace: MemoryPool

  /// Statements may hold `bytes` in memory, and spill 64 times as much. Superusers get `superuserBytes` more.
  package init(bytes: Int, superuserBytes: Int = 0) {
    memory = MemoryPool(limit: bytes, superuserBytes: superuserBytes)
    spillSpace = MemoryPool(limit: 64 * bytes)
  }
}

/// The bytes that all statements on a node may hold together, in memory or on disk, and who holds them.
///
/// Each role and each database is limited to its share (`PoolUsage`). Sessions take bytes through a `PoolClaim`, in pieces that are
/// large enough for one lock to serve all lanes. The counters are atomic only so that they can be read without that lock.
///
/// Invariant: `PoolClaim.take` never raises the total above `limit`. Only `overdraw` and the superusers' reserve can.
package final class MemoryPool: Sendable {
  /// For reports: the largest of the roles that are near their shares, or else of all roles.
  package struct LargestHolder: Sendable {
    package let role: String
    /// As one of the role's largest sessions sees it.
    package let usage: PoolUsage
    /// Whether the role holds nine tenths of its share, or has been rejected and has held half of its share ever since.
    package let isNearShare: Bool
    /// The role's sessions that hold anything, largest first.
    package let sessions: [(owner: PoolOwner, bytes: Int)]
  }

  fileprivate enum Holder: Hashable {
    case role(String)
    case database(String)
    case session(PoolOwner)
  }

  /// What one holder has. It is changed only under the pool's lock.
  fileprivate final class Counter: Sendable {
    let bytes = Atomic(0)
    /// Used for roles. See `LargestHolder.isNearShare`.
    let wasRejected = Atomic(false)

    var value: Int { bytes.load(ordering: .relaxed) }
  }

  /// A counter exists for as long as a claim refers to it.
  private struct Entry {
    let counter: Counter
    var claimCount = 0
  }

  package let limit: Int
  /// The most that one role can hold, which it gets while the others hold nothing.
  package let shareMax: Int
  /// The size of a reserve beyond `limit`, which only superusers get.
  let superuserBytes: Int
  /// Excludes the reserve.
  fileprivate let total = Atomic(0)
  private let usedReserve = Atomic(0)
  /// The part of `total` that `addCached` has counted.
  private let cached = Atomic(0)
  /// Iterated only if followed by a sort.
  private let entries = SessionMutex([Holder: Entry]())

  private let caches = SessionMutex([@Sendable () -> Bool]())

  init(limit: Int, superuserBytes: Int = 0) {
    self.limit = limit
    self.superuserBytes = superuserBytes
    shareMax = PoolUsage(limit: limit, total: 0, database: 0, role: 0).roleShare
  }

  /// Excludes the caches, which give way to statements.
  package var reservedBytes: Int {
    max(0, total.load(ordering: .relaxed) + usedReserve.load(ordering: .relaxed) - cached.load(ordering: .relaxed))
  }

  /// A lower bound on what any role can still take, or nil if the pool is so full that it depends much on the role.
  var availableToAnyRole: Int? {
    let total = total.load(ordering: .relaxed)
    return total <= limit / 4 ? shareMax - total : nil
  }

  /// Counts memory that is already in use and has no owner, also beyond the limit. A negative number releases it.
  package func overdraw(_ bytes: Int) { total.add(bytes, ordering: .relaxed) }

  /// Like `overdraw`, for the memory of a cache that `addCache` has registered.
  package func addCached(_ bytes: Int) {
    guard bytes != 0 else { return }
    overdraw(bytes)
    cached.add(bytes, ordering: .relaxed)
  }

  /// Registers a cache that has overdrawn the pool. Before a session fails for lack of memory, `empty` is called on that session's
  /// thread, and returns whether it has released anything.
  package func addCache(_ empty: @escaping @Sendable () -> Bool) { caches.withLock { $0.append(empty) } }

  func emptyCaches() -> Bool { caches.withLock { $0 }.map { $0() }.contains(true) }

  // MARK: - The superusers' reserve

  func takeFromReserve(_ bytes: Int) -> Bool {
    guard usedReserve.add(bytes, ordering: .relaxed).newValue > superuserBytes else { return true }
    giveToReserve(bytes)
    return false
  }

  func giveToReserve(_ bytes: Int) { usedReserve.subtract(bytes, ordering: .relaxed) }

  // MARK: - Holders

  fileprivate func locked<Result: Sendable>(_ body: () -> Result) -> Result { entries.withLock { _ in body() } }

  fileprivate func retainCounter(of holder: Holder) -> Counter {
    entries.withLock { entries in
      var entry = entries[holder] ?? Entry(counter: Counter())
      entry.claimCount += 1
      entries[holder] = entry
      return entry.counter
    }
  }

  fileprivate func releaseCounter(of holder: Holder) {
    entries.withLock { entries in
      guard var entry = entries[holder] else { preconditionFailure("a claim has retained its counters") }
      entry.claimCount -= 1
      assert(entry.claimCount > 0 || entry.counter.value == 0, "the last claim of a holder has returned all bytes")
      entries[holder] = entry.claimCount == 0 ? nil : entry
    }
  }

  /// The sessions that hold anything, largest first.
  package var sessions: [(owner: PoolOwner, bytes: Int)] { Self.sessions(among: entries.withLock { $0 }) }

  private static func sessions(among entries: [Holder: Entry]) -> [(owner: PoolOwner, bytes: Int)] {
    var sessions: [(owner: PoolOwner, bytes: Int)] = []
    for case (.session(let owner), let entry) in entries where entry.counter.value > 0 {
      sessions.append((owner, entry.counter.value))
    }
    sessions.sort { ($1.bytes, $0.owner.processID) < ($0.bytes, $1.owner.processID) }
    return sessions
  }

  /// Nil if no role holds anything. The numbers need not be from the same instant.
  package var largestHolder: LargestHolder? {
    let entries: [Holder: Entry] = entries.withLock { $0 }
    func bytes(of holder: Holder) -> Int { entries[holder]?.counter.value ?? 0 }
    let holders = Dictionary(grouping: Self.sessions(among: entries)) { $0.owner.role }.map { role, sessions in
      let usage = PoolUsage(
        limit: limit, total: total.load(ordering: .relaxed), database: bytes(of: .database(sessions[0].owner.database)),
        role: bytes(of: .role(role)))
      let wasRejected = entries[.role(role)]?.counter.wasRejected.load(ordering: .relaxed) == true
      return LargestHolder(
        role: role, usage: usage, isNearShare: wasRejected || usage.role >= usage.roleShare / 10 * 9, sessions: sessions
      )
    }
    let near = holders.filter { $0.isNearShare }
    return (near.isEmpty ? holders : near).max { ($0.usage.role, $0.role) < ($1.usage.role, $1.role) }
  }
}

/// The session to which a pool charges bytes.
package struct PoolOwner: Hashable, Sendable {
  /// The role that has logged in, so that SET ROLE gives no further share.
  package let role: String
  package let database: String
  /// Zero for the node's own sessions, including those of the row API.
  package let processID: Int32

  package init(role: String, database: String, processID: Int32) {
    self.role = role
    self.database = database
    self.processID = processID
  }
}

/// Takes bytes from a pool for one owner. Any thread may use it. All bytes must be returned before it is released.
package final class PoolClaim: Sendable {
  package let pool: MemoryPool
  package let owner: PoolOwner
  private let role: MemoryPool.Counter
  private let database: MemoryPool.Counter
  private let session: MemoryPool.Counter

  package init(on pool: MemoryPool, for owner: PoolOwner) {
    self.pool = pool
    self.owner = owner
    role = pool.retainCounter(of: .role(owner.role))
    database = pool.retainCounter(of: .database(owner.database))
    session = pool.retainCounter(of: .session(owner))
  }

  deinit {
    pool.releaseCounter(of: .role(owner.role))
    pool.releaseCounter(of: .database(owner.database))
    pool.releaseCounter(of: .session(owner))
  }

  /// It takes no lock, and writes nothing.
  package var usage: PoolUsage {
    PoolUsage(limit: pool.limit, total: pool.total.load(ordering: .relaxed), database: database.value, role: role.value)
  }

  /// Returns nil if the bytes fit in the owner's share, and were taken. Otherwise it returns the usage that has prevented that.
  package func take(_ bytes: Int) -> PoolUsage? {
    pool.locked { () -> PoolUsage? in
      let usage = self.usage
      guard bytes <= usage.available else {
        if usage.holdsHalfOfShare { role.wasRejected.store(true, ordering: .relaxed) }
        return usage
      }
      count(bytes)
      return nil
    }
  }

  package func give(_ bytes: Int) { pool.locked { count(-bytes) } }

  /// Counts bytes that are already in use, also beyond the share. A negative number releases them.
  package func overdraw(_ bytes: Int) { pool.locked { count(bytes) } }

  /// Charges bytes of this claim to another one, also beyond its share.
  func transfer(_ bytes: Int, to other: PoolClaim) {
    precondition(pool === other.pool, "bytes stay in their pool")
    pool.locked {
      count(-bytes)
      other.count(bytes)
    }
  }

  /// Requires the pool's lock.
  private func count(_ bytes: Int) {
    pool.total.add(bytes, ordering: .relaxed)
    role.bytes.add(bytes, ordering: .relaxed)
    database.bytes.add(bytes, ordering: .relaxed)
    session.bytes.add(bytes, ordering: .relaxed)
    if role.wasRejected.load(ordering: .relaxed), !usage.holdsHalfOfShare {
      role.wasRejected.store(false, ordering: .relaxed)
    }
  }
}
