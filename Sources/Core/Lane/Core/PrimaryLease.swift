import FSAPI
import FSEncoding
import FSPrimitives
import FSTables

/// What a lane knows about its cluster's right to act as the primary. `Failover` describes the protocol. The times are those of
/// the lane's own clock.
package struct PrimaryLease: Equatable {
  /// The link's term for which the lease was granted.
  var term: UInt64 = 0
  package var expiry = Instant.zero
  /// The standby has every write that was acknowledged before this time. Nil if no such time is known.
  var replicatedAt: Instant?

  package init(term: UInt64 = 0, expiry: Instant = .zero, replicatedAt: Instant? = nil) {
    self.term = term
    self.expiry = expiry
    self.replicatedAt = replicatedAt
  }

  /// Combines two pieces of knowledge. Neither time ever goes back within a term.
  package mutating func merge(_ other: PrimaryLease) {
    if other.term > term { self = other }
    guard other.term == term else { return }
    expiry = max(expiry, other.expiry)
    if let time = other.replicatedAt { replicatedAt = max(replicatedAt ?? time, time) }
  }

  package func isLag(within limit: Nanoseconds, at now: Instant) -> Bool {
    replicatedAt.map { now - $0 <= limit } ?? false
  }

  /// Encodes the times relative to `now`, because the clocks of two machines are never compared.
  package func encoded(at now: Instant) -> [UInt8] {
    var writer = ByteWriter()
    writer.write(term)
    writer.write((expiry - now).rawValue)
    writer.write(replicatedAt.map { (now - $0).rawValue } ?? UInt64.max)
    return writer.bytes
  }
}

extension PrimaryLease {
  /// Decodes the reply to a request that was sent at `sentAt`. Counting from then makes both times early rather than late.
  package init(from reader: inout ByteReader, sentAt: Instant) throws(DecodeError) {
    term = try reader.read()
    expiry = sentAt + min(Nanoseconds(try reader.read()), FailoverRecord.leaseTime)
    let age: UInt64 = try reader.read()
    replicatedAt = age <= sentAt.nanoseconds ? Instant(nanoseconds: sentAt.nanoseconds - age) : nil
  }
}

// The lease is enforced in three places. A lane without it rejects new requests. The oracle marks its timestamps, so that writes
// fail in the log, wherever they were admitted. And a lane withholds the success of a write that got its timestamp in time.

extension Lane {
  /// Whether automatic failover is on, and this lane has no valid lease. A standby never has one.
  @inline(__always) package var lacksLease: Bool {
    catalog.leaseTerm.map { lease.term != $0 || now >= lease.expiry } ?? false
  }

  /// Whether clients may not write, because the cluster is not the primary or may have been replaced.
  @inline(__always) package var rejectsClientWrites: Bool {
    catalog.wasLinked && (catalog.rejectsClientWrites || lacksLease)
  }

  /// Whether this lane is in the role of a primary, whose reads are linearizable, but may have been replaced.
  @inline(__always) package var isPrimaryWithoutLease: Bool { lacksLease && !catalog.rejectsClientWrites }

  /// Returns what a lane without a lease replies in place of a success, or nil if the operation is not a client's write.
  @inline(never) func problem(acknowledging operation: Operation) -> Problem? {
    guard case .transaction(let call) = operation.unscoped else {
      return operation.unscoped.needsPrimary ? .leaseEnded : nil
    }
    // The transactions of a standby only read.
    guard case .on(_, let step) = call.action, catalog.link?.phase.isStandby == false else { return nil }
    return step == .commit || call.commitsAfterStatement || step == .status && !catalog.rejectsClientWrites
      ? .leaseEnded : nil
  }
}

extension Operation {
  /// Whether a primary without a lease rejects the operation. Reads of a snapshot or of a follower accept old rows.
  var needsLease: Bool {
    guard case .transaction(let call) = self else { return needsPrimary || supportsSnapshots }
    switch call.action {
    // A rejection would tell the client that an earlier attempt to commit has failed too.
    case .list, .on(_, .rollback), .on(_, .commit), .on(_, .status): return false
    default: return true
    }
  }
}

extension Origin {
  /// A peer that has just restarted may not know yet that it needs a lease, so its requests are checked again.
  var speaksForClient: Bool {
    switch self {
    case .client, .peer: true
    default: false
    }
  }
}

extension Problem {
  static let leaseEnded = Problem.outcomeUnknown(
    "This cluster's lease as the primary ended during the write, which is lost if the standby takes over without it.")
}
