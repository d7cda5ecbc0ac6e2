import FSPrimitives
import FSSchema

/// The promise of a shard's leader that some rows will not change until it has revoked the promise or has waited it out. The catalog's
/// version and cached tables are leased in this way (Docs/Internals/Leases.md).
///
///     holder                         leader                          writer
///       │── lease? ─────────────────►│                                  │
///       │◄─ granted ─────────────────│                                  │
///       │                            │◄─ wants to write ────────────────│   no more grants
///       │◄─ revoke ──────────────────│                                  │
///       │── revoked ────────────────►│── continues ────────────────────►│   or once the lease has expired
///
/// A holder counts from the time at which it asked, and the leader counts longer, from the grant. A holder that does not reply is
/// therefore waited out. A leader does not know the leases of its predecessors, so it waits those out too.
enum RevocableLease {
  /// How long a holder may use a lease.
  static var duration: Nanoseconds { .milliseconds(500) }
  /// A lease that is in use is requested again after this time.
  static var renewalTime: Nanoseconds { .milliseconds(250) }
  /// Exceeds `duration` by more than the drift between two nodes' clocks.
  static var expiryTime: Nanoseconds { .milliseconds(625) }

  /// A lane's side of one lease.
  ///
  /// Invariant: a grant is used only if no revocation has arrived since it was requested.
  struct Holder {
    struct Request {
      fileprivate let sentAt: Instant
      fileprivate let revocations: Int

      /// The end of the lease that the request may get.
      var expiry: Instant { sentAt + RevocableLease.duration }
    }

    private var expiry = Instant.zero
    /// Never while a request is in flight.
    private(set) var renewAt = Instant.zero
    private var revocations = 0

    var isRequesting: Bool { renewAt == .never }
    @inline(__always) func isValid(at now: Instant) -> Bool { now < expiry }
    @inline(__always) func isDue(at now: Instant) -> Bool { now >= renewAt }

    /// `accept` or `pause` must follow.
    mutating func beginRequest(at now: Instant) -> Request {
      renewAt = .never
      return Request(sentAt: now, revocations: revocations)
    }

    /// Notes a grant. Returns false, without an effect, if a revocation may have overtaken it.
    mutating func accept(_ request: Request) -> Bool {
      guard request.revocations == revocations else { return false }
      expiry = request.expiry
      renewAt = request.sentAt + RevocableLease.renewalTime
      return true
    }

    /// Delays the next request. The present lease stays valid.
    mutating func pause(until time: Instant) { renewAt = time }

    /// Ends the lease, including one that has been requested but not yet received.
    mutating func revoke(pausingUntil time: Instant) {
      expiry = .zero
      revocations += 1
      if !isRequesting { renewAt = time }
    }
  }

  /// A leader's side of the leases on one table.
  struct Grantor {
    /// At most one for each lane.
    private var grants: [(holder: NodeID, number: UInt64, expiry: Instant)] = []

    /// Whether any lease may be in use, as of the last `removeExpired`.
    var hasGrants: Bool { !grants.isEmpty }

    /// - Parameter number: The leader uses it only once in its term.
    mutating func grant(to holder: NodeID, number: UInt64, at now: Instant) {
      grants.removeAll { $0.holder == holder }
      grants.append((holder, number, now + RevocableLease.expiryTime))
    }

    mutating func removeExpired(at now: Instant) { grants.removeAll { $0.expiry <= now } }

    /// Returns the message for each holder.
    func revocations(on table: TableID, in shard: ShardID, term: Term) -> [(holder: NodeID, LeaseRevocation)] {
      grants.map { ($0.holder, LeaseRevocation(shard: shard, table: table, term: term, number: $0.number)) }
    }

    /// Handles a holder's confirmation. It may be late, and must not end a newer lease.
    mutating func revoked(_ revocation: LeaseRevocation, term: Term) {
      if revocation.term == term { grants.removeAll { $0.number == revocation.number } }
    }
  }
}
