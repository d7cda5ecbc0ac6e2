import FSAPI
import FSEncoding
import FSPrimitives
import FSTables

/// The standby's reply to `LeaseCall.renew`.
struct LeaseGrant: Equatable {
  enum Outcome: UInt8 {
    case granted = 1
    /// The cluster does not follow the sender in that term, or is a candidate.
    case declined
    /// The cluster follows the sender, and cannot promote itself.
    case failoverIsOff
  }

  var outcome: Outcome
  /// The standby has durably applied the primary's changes up to this timestamp. Zero if that is not known.
  var applied = Timestamp.zero

  var encoded: [UInt8] {
    var writer = ByteWriter()
    writer.write(outcome.rawValue)
    writer.write(applied.rawValue)
    return writer.bytes
  }
}

extension LeaseGrant {
  init(from reader: inout ByteReader) throws(DecodeError) {
    guard let outcome = Outcome(rawValue: try reader.read()) else { throw .invalid("an unknown reply to a renewal") }
    self.init(outcome: outcome, applied: Timestamp(try reader.read()))
  }
}

/// Grants the primary's leases on the standby's system leader.
///
/// Invariant: on the leader, every lease that this cluster has granted was requested before `grantedAt`.
final class LeaseGrantor {
  private let lane: Lane
  private let runner: LinkRunner

  private var leaderTerm = Term.zero
  private var grantedAt = Instant.zero
  /// When the primary last requested a lease, even one that was declined, and whether it said that it enforces the lease.
  private(set) var lastRequest = (receivedAt: Instant.zero, isEnforced: false)

  init(lane: Lane, runner: LinkRunner) {
    self.lane = lane
    self.runner = runner
  }

  /// The primary's timestamp whose complete state this standby is known to have.
  var applied: Timestamp? { runner.activity.mayLackRows ? nil : runner.activity.position?.timestamp }

  /// Grants are not stored, so a new leader assumes that its predecessor has just made one.
  func assumeGrant(in term: Term) {
    guard term != leaderTerm else { return }
    leaderTerm = term
    grantedAt = lane.now
  }

  /// Returns the time by which this cluster's leases have expired, and those of the witness up to a version of its record.
  func endOfLeases(through row: WitnessRow) -> Instant { max(grantedAt, row.seenAt) + Failover.expiryWait }

  /// Confirms the leadership first. A later leader then takes office after the request was sent.
  func renew(term: UInt64, isEnforced: Bool, until deadline: Instant, then done: @escaping (Reply) -> Void) {
    let arrivalTerm = lane.system.raft.term
    runner.client.refreshCatalog(until: deadline) { [self] problem in
      guard problem == nil, lane.leadsCatalog, lane.system.raft.term == arrivalTerm else {
        return done(Reply(problem ?? Problem(.notReady, "The leader has changed.")))
      }
      done(Reply(outcome: .linkPage, body: grant(term: term, isEnforced: isEnforced).encoded))
    }
  }

  private func grant(term: UInt64, isEnforced: Bool) -> LeaseGrant {
    guard let record = lane.catalog.link, record.term == term, record.phase == .following || record.phase == .switching
    else { return LeaseGrant(outcome: .declined) }
    guard let settings = record.failover else { return LeaseGrant(outcome: .failoverIsOff) }
    lastRequest = (lane.now, isEnforced)
    guard settings.candidacy == nil else { return LeaseGrant(outcome: .declined) }
    grantedAt = lane.now
    return LeaseGrant(outcome: .granted, applied: applied ?? .zero)
  }
}
