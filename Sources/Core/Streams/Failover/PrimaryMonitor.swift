import FSPrimitives
import FSTables

/// Watches the witness's record on the system leader of a cluster that is not the primary. It makes a standby a candidate once
/// the primary has renewed no lease, here or at the witness, for as long as a lease lasts.
final class PrimaryMonitor {
  private let tenure: FailoverTenure
  private let grantor: LeaseGrantor

  init(_ tenure: FailoverTenure, grantor: LeaseGrantor) {
    self.tenure = tenure
    self.grantor = grantor
  }

  func step() {
    let isSilent = tenure.lane.now > max(grantor.lastRequest.receivedAt, tenure.startedAt) + FailoverRecord.leaseTime
    tenure.notePeer(problem: isSilent ? "The primary does not renew its lease at this cluster." : nil)
    tenure.read(then: decide, orElse: step)
  }

  private func decide(_ row: WitnessRow?) {
    if let restored = row?.record.withoutAbandonedClaim(of: tenure.clusterID, with: tenure.record) {
      return tenure.replace(row, with: restored, then: decide, orElse: step)
    }
    let request = grantor.lastRequest
    if tenure.settings.stage == .starting, request.isEnforced, request.receivedAt > tenure.startedAt {
      return tenure.change(because: "Automatic failover is on.", { $0.failover?.stage = .active }, orElse: step)
    }
    let obstacle =
      if let row { row.record.obstacleToFailover(of: tenure.record) } else { String?(WitnessRecord.missing) }
    tenure.noteWitness(problem: obstacle)
    guard let row, obstacle == nil, grantor.applied != nil, tenure.settings.stage == .active,
      tenure.record.phase == .following
    else {
      return tenure.after(Failover.interval, step)
    }
    let timeLeft = grantor.endOfLeases(through: row) - tenure.lane.now
    guard timeLeft == .zero else { return tenure.after(min(timeLeft, Failover.interval), step) }
    tenure.change(
      because: "The primary has stopped renewing its lease. This standby claims its role at the witness.",
      { $0.failover?.candidacy = .automatic }, orElse: step)
  }
}
