import FSAPI
import FSPrimitives

/// Checks the guarantees of clients' leases (Docs/API/Leases.md) against what the clients have seen. All times are the world's.
///
/// - No lease expires early: nothing shows its end before its time has passed since the request of an acknowledged renewal.
/// - No lease outlives its time by more than the documented bound.
/// - The rows of a lease vanish together.
/// - Fencing tokens increase, and each is the etag of the row that its holder has written.
final class LeaseChecker {
  /// What is known about one lease.
  final class Lease {
    let id: ClientLeaseID
    let timeToLive: Nanoseconds
    /// Whether a revocation has been sent.
    var mayBeRevoked = false
    /// When the last renewal was certainly over. Nil if one has failed, and so may still be executed.
    fileprivate var renewedBy: Instant?
    fileprivate var guaranteedUntil = Instant.zero
    fileprivate var endedBy = Instant.never
    /// The rows that are certainly attached, and since when.
    fileprivate var rows: [(name: String, since: Instant)] = []

    fileprivate init(_ id: ClientLeaseID, _ timeToLive: Nanoseconds) {
      self.id = id
      self.timeToLive = timeToLive
    }
  }

  /// An acknowledged acquisition of the lock.
  final class Acquisition {
    let token: Timestamp
    fileprivate let lease: Lease
    fileprivate let sentAt: Instant
    fileprivate let repliedAt: Instant
    var mayBeReleased = false

    fileprivate init(token: Timestamp, lease: Lease, sentAt: Instant, repliedAt: Instant) {
      self.token = token
      self.lease = lease
      self.sentAt = sentAt
      self.repliedAt = repliedAt
    }
  }

  private unowned let world: Simulation
  private var leases: [Lease] = []
  private var acquisitions: [Acquisition] = []
  /// The periods in which the leases' shard had one leader, which committed writes promptly. In order.
  private var steadyPeriods: [ClosedRange<Instant>] = []

  /// The terms of the documented bound: the timer's period with a commit, and the loss with each interruption.
  private static let steadyDelay = Nanoseconds.milliseconds(250)
  private static let interruptionLoss = Nanoseconds.seconds(1)

  init(_ world: Simulation) { self.world = world }

  // MARK: - No lease expires early

  func granted(_ id: ClientLeaseID, timeToLive: Nanoseconds, sentAt: Instant) -> Lease {
    if leases.contains(where: { $0.id == id }) { world.fail("the ID of a lease is unique", "\(id)") }
    let lease = Lease(id, timeToLive)
    lease.renewedBy = world.now
    leases.append(lease)
    renewed(lease, sentAt: sentAt)
    return lease
  }

  func renewed(_ lease: Lease, sentAt: Instant) {
    if lease.endedBy < sentAt {
      world.fail("the end of a lease is final", "lease \(lease.id) had ended by \(lease.endedBy), and was renewed")
    }
    lease.guaranteedUntil = max(lease.guaranteedUntil, sentAt + lease.timeToLive)
    if lease.renewedBy != nil { lease.renewedBy = world.now }
    checkNotEarly(lease, "a renewal")
  }

  func renewalFailed(_ lease: Lease) { lease.renewedBy = nil }

  /// Notes that something shows the end of a lease. `time` is when the client received it.
  func ended(_ lease: Lease, by time: Instant, _ evidence: String) {
    if lease.endedBy == .never, !lease.mayBeRevoked { world.counters.count(.clientLeaseExpired) }
    lease.endedBy = min(lease.endedBy, time)
    checkNotEarly(lease, evidence)
  }

  private func checkNotEarly(_ lease: Lease, _ evidence: String) {
    guard lease.endedBy < lease.guaranteedUntil, !lease.mayBeRevoked else { return }
    world.fail(
      "no lease expires early",
      "lease \(lease.id) lasts until \(lease.guaranteedUntil), but had ended by \(lease.endedBy): see \(evidence)")
  }

  // MARK: - No lease outlives its time

  /// Notes that the leases' shard has served without interruption from `start` until now.
  func noteSteady(since start: Instant) {
    if steadyPeriods.last?.lowerBound == start { steadyPeriods.removeLast() }
    steadyPeriods.append(start...world.now)
  }

  /// Checks a lease that was still active at `time` or later, and then had some time `remaining`.
  ///
  /// The bound must also hold in the future in which the leader stays and lets that time pass. A run is rarely long enough for
  /// a lease to exceed the bound across leaders, but the remaining time shows early that it would.
  func checkActive(_ lease: Lease, at time: Instant, remaining: Nanoseconds) {
    guard let start = lease.renewedBy else { return }
    let periods = steadyPeriods.filter { $0.upperBound > start && $0.lowerBound < time }
    let isUninterrupted = periods.first.map { $0.lowerBound <= start && periods.count == 1 } ?? false
    var lengths = periods.map { min($0.upperBound, time) - max($0.lowerBound, start) }
    if !isUninterrupted { lengths.append(remaining) }
    let loss = isUninterrupted ? 0 : Self.interruptionLoss.rawValue
    let counted = lengths.reduce(0) { $0 + $1.rawValue - min($1.rawValue, loss) }
    // The lease's 2 % are measured on a clock that can be 1 % slow.
    let own = lease.timeToLive.rawValue
    let bound = own + own * 31 / 1_000 + Self.steadyDelay.rawValue + (isUninterrupted ? 0 : own / 2)
    if periods.count > 1 { world.counters.count(.clientLeaseCheckedAcrossLeaders) }
    guard counted > bound else { return }
    world.fail(
      "no lease outlives its time by more than the bound",
      "lease \(lease.id) for \(lease.timeToLive.wholeMilliseconds) ms was last renewed by \(start), and is active at \(time) "
        + "with \(remaining.wholeMilliseconds) ms left, after the steady periods \(periods)")
  }

  // MARK: - Rows vanish together

  func attached(_ rows: [String], to lease: Lease) { lease.rows += rows.map { ($0, world.now) } }

  /// Notes that a write without the lease has been sent.
  func mayBeDetached(_ row: String, from lease: Lease) { lease.rows.removeAll { $0.name == row } }

  /// Checks the attached rows of one snapshot, which was requested at `sentAt`.
  func check(rows: [(lease: ClientLeaseID, name: String)], sentAt: Instant) {
    for lease in leases where !lease.rows.isEmpty {
      let present = rows.filter { $0.lease == lease.id }.map(\.name)
      guard let missing = lease.rows.first(where: { $0.since < sentAt && !present.contains($0.name) }) else { continue }
      guard present.isEmpty else {
        return world.fail(
          "the rows of a lease vanish together", "lease \(lease.id) has \(present), but not \(missing.name)")
      }
      ended(lease, by: world.now, "the row \(missing.name)")
    }
  }

  // MARK: - Fencing tokens increase

  func acquired(token: Timestamp, under lease: Lease, sentAt: Instant) -> Acquisition {
    let new = Acquisition(token: token, lease: lease, sentAt: sentAt, repliedAt: world.now)
    for other in acquisitions {
      if other.token == token || other.repliedAt < sentAt && other.token > token {
        world.fail("fencing tokens increase", "\(other.token) at \(other.repliedAt), and then \(token) at \(world.now)")
      }
      let (earlier, later) = other.token < token ? (other, new) : (new, other)
      if !earlier.mayBeReleased {
        ended(earlier.lease, by: later.repliedAt, "the lock's next holder \(later.lease.id)")
      }
    }
    if !acquisitions.isEmpty { world.counters.count(.fencingTokenChecked) }
    acquisitions.append(new)
    return new
  }

  /// Checks a read of the lock's row that has followed an acquisition.
  ///
  /// Concurrent acquisitions can succeed in either order, so their requests say nothing about their tokens. The row's etags do.
  func checkRow(after acquisition: Acquisition, holder: ClientLeaseID, etag: Timestamp) {
    let isOwn = holder == acquisition.lease.id
    guard isOwn ? etag != acquisition.token : etag <= acquisition.token else { return }
    world.fail(
      "a fencing token is the etag of its holder's row",
      "lease \(acquisition.lease.id) got the token \(acquisition.token), and the row then had lease \(holder) and the etag \(etag)"
    )
  }
}
