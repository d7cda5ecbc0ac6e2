import DequeModule
import FSAPI
import FSPrimitives

/// The leases of clients during one tenure: when each was renewed, what is due next, and what the log still has to learn.
///
/// All times are on the *lease clock*. A tenure continues it from the last value in the log, so across tenures it never runs faster
/// than real time.
///
///     renewed ── no renewal for half of its time ──► silent ── no renewal for all of it ──► ended
///        ▲                                             │
///        └─────────────────── renewal ─────────────────┘
///
/// Only these transitions are logged, and the clock while some lease is silent. The next tenure continues to count for a silent
/// lease, and gives any other its whole time. It declares those silent after `inheritedSilence`, so that a series of short tenures
/// adds up too.
///
/// Invariants:
/// - A lease that has not ended is in `due` under its `dueTick`.
/// - A lease is in `unlogged` exactly if `isQueued` is set.
/// - `ended` is final.
final class LeaseLedger {
  final class Lease {
    let id: ClientLeaseID
    let claimant: Claimant
    fileprivate(set) var record: ClientLeaseRecord
    fileprivate(set) var renewedAt: Instant
    /// Counts the changes of `record`. The log has those through `loggedVersion`.
    fileprivate(set) var version = 0
    fileprivate(set) var loggedVersion = 0
    /// Whether the lease is from an earlier tenure, and has not been renewed in this one.
    fileprivate var isInherited = false
    fileprivate var isQueued = false
    fileprivate var dueTick = UInt64.max

    fileprivate init(_ id: ClientLeaseID, _ record: ClientLeaseRecord, of claimant: Claimant, renewedAt: Instant) {
      self.id = id
      self.claimant = claimant
      self.record = record
      self.renewedAt = renewedAt
    }

    var isLogged: Bool { loggedVersion == version }
    var hasEnded: Bool { record.state == .ended }
    fileprivate var isSilent: Bool { if case .silent = record.state { true } else { false } }
  }

  /// A state of a lease that is on its way to the log.
  struct Change {
    let lease: Lease
    let record: ClientLeaseRecord
    let version: Int
  }

  /// The term of the link to another datacenter, or zero.
  let epoch: UInt64
  /// Iterated only if followed by a sort.
  private var leases: [ClientLeaseID: Lease] = [:]
  /// Includes the grants in progress.
  private(set) var pool = FairPool(
    PoolLimit("leases", unit: "leases", shared: ClientLeaseLimits.leasesMax, reserved: 1_024))
  /// The leases to examine at each tick. A renewal leaves its lease where it is. Never iterated.
  private var due: [UInt64: [Lease]] = [:]
  private var lastTick: UInt64
  private var unlogged: Deque<Lease> = []
  private(set) var silentCount = 0
  private(set) var endedCount = 0

  static let tick = Nanoseconds.milliseconds(100)
  private static let inheritedSilence = Nanoseconds.milliseconds(500)
  /// A lease lasts longer by this fraction of its time, because a node's clock may be fast.
  private static let driftDivisor: UInt64 = 50

  init(epoch: UInt64, startingAt start: Instant) {
    self.epoch = epoch
    lastTick = start.nanoseconds / Self.tick.rawValue
  }

  var count: Int { leases.count }
  var hasUnloggedChanges: Bool { !unlogged.isEmpty }
  subscript(id: ClientLeaseID) -> Lease? { leases[id] }

  /// Returns the leases of one role or of all, in the order of their IDs.
  func leases(of owner: String?, after: ClientLeaseID) -> [Lease] {
    leases.values.filter { $0.id > after && $0.belongs(to: owner) }.sorted { $0.id < $1.id }
  }

  // MARK: - Adding and removing

  /// Adds a stored lease. `start` is the time at which the tenure began.
  @discardableResult func inherit(
    _ id: ClientLeaseID, _ stored: ClientLeaseRecord, of claimant: Claimant, at start: Instant
  ) -> Lease {
    let lease = Lease(id, stored, of: claimant, renewedAt: start)
    lease.isInherited = true
    if case .silent(let since, let known) = stored.state {
      // No tenure of this epoch believes the other one's record, so it need not be replaced.
      if known == epoch { lease.renewedAt = min(since, start) } else { lease.record.state = .renewed }
    }
    pool.add(1, for: claimant)
    insert(lease)
    return lease
  }

  /// Counts a lease that is about to be granted. Throws `too-large` at a limit.
  func reserve(for claimant: Claimant) throws(Problem) {
    guard pool.held(by: claimant) < ClientLeaseLimits.leasesOfOwnerMax else {
      throw Problem(
        .tooLarge, "A role has at most \(ClientLeaseLimits.leasesOfOwnerMax) leases. Revoke some, or share a lease.")
    }
    guard pool.take(for: claimant) else {
      throw pool.rejection(of: claimant, .tooLarge, remedy: "Revoke some, or share a lease.")
    }
  }

  func cancelReservation(for claimant: Claimant) { pool.release(for: claimant) }

  /// Adds a lease for which `reserve` has succeeded.
  func add(_ id: ClientLeaseID, _ record: ClientLeaseRecord, of claimant: Claimant, at now: Instant) -> Lease {
    let lease = Lease(id, record, of: claimant, renewedAt: now)
    insert(lease)
    return lease
  }

  /// Forgets a lease whose rows have been deleted.
  func remove(_ lease: Lease) {
    precondition(lease.hasEnded && lease.isLogged, "only a lease whose end is in the log is deleted")
    leases[lease.id] = nil
    endedCount -= 1
    pool.release(for: lease.claimant)
  }

  private func insert(_ lease: Lease) {
    let previous = leases.updateValue(lease, forKey: lease.id)
    precondition(previous == nil, "the ID of a lease is unique")
    if lease.isSilent { silentCount += 1 }
    if lease.hasEnded { endedCount += 1 } else { schedule(lease) }
  }

  // MARK: - Transitions

  /// The renewal may be acknowledged once the lease `isLogged`.
  func renew(_ lease: Lease, at now: Instant) {
    precondition(!lease.hasEnded, "an ended lease is not renewed")
    lease.renewedAt = now
    lease.isInherited = false
    guard lease.isSilent else { return }
    #if PLANTED_BUGS
      if PlantedBug.clientLeaseRenewalNotLogged.isPlanted { return }
    #endif
    change(lease, to: .renewed)
    schedule(lease)
  }

  func end(_ lease: Lease) { if !lease.hasEnded { change(lease, to: .ended) } }

  /// Makes the transitions that are due. Returns the number of leases that have expired.
  func advance(to now: Instant) -> Int {
    let endedBefore = endedCount
    let current = now.nanoseconds / Self.tick.rawValue
    while lastTick < current {
      lastTick = due.isEmpty ? current : lastTick + 1
      for lease in due.removeValue(forKey: lastTick) ?? [] where lease.dueTick == lastTick && !lease.hasEnded {
        examine(lease, at: now)
      }
    }
    return endedCount - endedBefore
  }

  private func examine(_ lease: Lease, at now: Instant) {
    guard now < expiry(of: lease) else { return end(lease) }
    if !lease.isSilent, now >= nextTransition(of: lease) {
      change(lease, to: .silent(since: lease.renewedAt, epoch: epoch))
    }
    schedule(lease)
  }

  private func expiry(of lease: Lease) -> Instant {
    let time = lease.record.timeToLive.rawValue
    return lease.renewedAt + Nanoseconds(time + time / Self.driftDivisor)
  }

  private func nextTransition(of lease: Lease) -> Instant {
    #if PLANTED_BUGS
      if PlantedBug.clientLeaseSilenceNotLogged.isPlanted { return expiry(of: lease) }
    #endif
    guard !lease.isSilent else { return expiry(of: lease) }
    return lease.renewedAt
      + (lease.isInherited ? Self.inheritedSilence : Nanoseconds(lease.record.timeToLive.rawValue / 2))
  }

  private func schedule(_ lease: Lease) {
    let tick = max(lastTick + 1, (nextTransition(of: lease).nanoseconds + Self.tick.rawValue - 1) / Self.tick.rawValue)
    guard tick != lease.dueTick else { return }
    lease.dueTick = tick
    due[tick, default: []].append(lease)
  }

  private func change(_ lease: Lease, to state: ClientLeaseRecord.State) {
    precondition(!lease.hasEnded, "the end of a lease is final")
    if lease.isSilent { silentCount -= 1 }
    lease.record.state = state
    lease.version += 1
    if lease.isSilent { silentCount += 1 }
    if lease.hasEnded {
      endedCount += 1
      unschedule(lease)
    }
    enqueue(lease)
  }

  /// Otherwise each revoked lease would stay in memory for the rest of its time.
  private func unschedule(_ lease: Lease) {
    due[lease.dueTick]?.removeAll { $0 === lease }
    if due[lease.dueTick]?.isEmpty == true { due[lease.dueTick] = nil }
  }

  // MARK: - Logging

  private func enqueue(_ lease: Lease) {
    guard !lease.isQueued else { return }
    lease.isQueued = true
    unlogged.append(lease)
  }

  /// Returns the oldest changes. `noteLogged` or `noteFailed` must follow before the next call.
  func takeChanges(countMax: Int) -> [Change] {
    var changes: [Change] = []
    while changes.count < countMax, let lease = unlogged.popFirst() {
      lease.isQueued = false
      changes.append(Change(lease: lease, record: lease.record, version: lease.version))
    }
    return changes
  }

  func noteLogged(_ changes: [Change]) { for change in changes { change.lease.loggedVersion = change.version } }
  func noteFailed(_ changes: [Change]) { for change in changes { enqueue(change.lease) } }
}

extension LeaseLedger.Lease {
  /// Nil stands for any role. Names are compared byte by byte.
  func belongs(to owner: String?) -> Bool { owner.map { record.owner.utf8.elementsEqual($0.utf8) } ?? true }
}
