import FSPrimitives
import FSTables

/// Takes a cluster through the witness to its promotion. The candidacy is durable, so this cluster grants no further lease.
///
///     read ─► claim the next epoch ─► wait until all leases have expired ─► promote
///       └─► abandon
///
/// An automatic candidate also waits before it claims, and yields to a primary that turns out to be alive. Abandoning is safe
/// even if a claim is still on its way: it changes the link's record, on which the promotion is conditional.
final class PromotionCandidate {
  private let tenure: FailoverTenure
  private let candidacy: FailoverRecord.Candidacy
  private let grantor: LeaseGrantor
  /// The first version of the witness's record that this candidate has seen.
  private var firstETag: Timestamp?

  /// How long a manual candidate tries to reach the witness. A primary that is alive can do without this cluster for so long.
  private static let manualTime = Nanoseconds.seconds(2)

  init(_ tenure: FailoverTenure, _ candidacy: FailoverRecord.Candidacy, grantor: LeaseGrantor) {
    self.tenure = tenure
    self.candidacy = candidacy
    self.grantor = grantor
  }

  func step() {
    switch candidacy {
    case .automatic where grantor.lastRequest.receivedAt > tenure.startedAt: abandon("The primary is back.")
    case .manual where tenure.problem != nil && tenure.lane.now > tenure.startedAt + Self.manualTime:
      abandon("The witness is unavailable.")
    default: tenure.read(then: claim, orElse: step)
    }
  }

  private func claim(_ row: WitnessRow?) {
    guard let row else { return abandon(WitnessRecord.missing) }
    tenure.noteWitness(problem: nil)
    // The reply to the claim was lost, or went to an earlier leader.
    if row.record.isClaimed(by: tenure.clusterID, with: tenure.record) { return promote(afterLeasesThrough: row) }
    if candidacy == .automatic {
      if let obstacle = row.record.obstacleToFailover(of: tenure.record) { return abandon(obstacle) }
      firstETag = firstETag ?? row.etag
      guard row.etag == firstETag else { return abandon("The primary has renewed its lease at the witness.") }
      guard tenure.lane.now >= grantor.endOfLeases(through: row) else { return tenure.after(Failover.interval, step) }
    }
    guard let claimed = row.record.claimed(by: tenure.clusterID, with: tenure.record) else {
      return abandon(row.record.mismatch)
    }
    tenure.replace(row, with: claimed, then: { _ in self.promote(afterLeasesThrough: row) }, orElse: step)
  }

  private func promote(afterLeasesThrough row: WitnessRow) {
    #if PLANTED_BUGS
      if PlantedBug.primaryLeaseNotAwaited.isPlanted { return promote() }
    #endif
    tenure.after(grantor.endOfLeases(through: row) - tenure.lane.now) { self.promote() }
  }

  private func promote() {
    tenure.change(
      because: "The witness has recorded this cluster as the primary, and all earlier leases have expired.",
      { $0.promote() }, orElse: step)
  }

  private func abandon(_ reason: String) {
    tenure.change(because: "The promotion was abandoned. \(reason)", { $0.failover?.candidacy = nil }, orElse: step)
  }
}
