import FSAPI
import FSTables

extension LinkRecord.Phase {
  /// A fenced primary keeps its lease, because the switchover may be rolled back.
  var holdsLease: Bool { self == .primary || self == .fenced }
}

extension LinkRecord {
  /// The term in which this cluster would be the primary after a promotion. A former primary skips the term that the other cluster
  /// may have taken meanwhile.
  var termAfterPromotion: UInt64 { term + (phase == .following || phase == .switching ? 1 : 2) }

  /// Starts the promotion of a standby, or gives a former primary its role back. If the other cluster returns, the higher term
  /// deposes it.
  mutating func promote() {
    failover?.candidacy = nil
    if phase != .following, phase != .switching { handover = nil }
    // The end of the phase `promoting` increments the term.
    term = phase.isStandby ? termAfterPromotion - 1 : termAfterPromotion
    phase = phase.isStandby ? .promoting : .primary
  }

  /// Like `promote`, but goes through the witness if there is one.
  mutating func requestPromotion() {
    if failover == nil { promote() } else { failover?.candidacy = .manual }
  }

  /// Returns the record after an operator's change. Throws `conflict` if the link's state rules the change out.
  func applying(_ change: FailoverChange, in clusterID: String) throws(Problem) -> LinkRecord {
    func conflict(_ detail: String) -> Problem { Problem(.conflict, detail, retry: .never) }
    guard let peer else { throw conflict("This cluster is not linked to another one. See `fscluster dc link --help`.") }
    var next = self
    switch change {
    case .setSequenceMargin(let margin): next.sequenceMargin = margin
    case .enable(let wanted):
      guard ![clusterID, peer.clusterID].contains(wanted.witness.clusterID) else {
        throw Problem(.invalidArgument, "The witness must be a third cluster. Create one with `fscluster init`.")
      }
      guard phase == .primary || phase == .following else {
        throw conflict("Automatic failover can be turned on only in the states `primary` and `following`.")
      }
      let known = failover ?? wanted
      guard known.witness == wanted.witness, known.maxDataLoss == wanted.maxDataLoss, known.stage != .stopping else {
        throw conflict("Automatic failover is already on. Run `fscluster dc witness --off` first.")
      }
      next.failover = known
    case .disable(let force):
      guard force || failover?.candidacy == nil && phase != .promoting else {
        throw conflict("This cluster is being promoted. Try again when that has ended.")
      }
      if !force, phase.holdsLease, failover?.stage != .starting {
        next.failover?.stage = .stopping
      } else {
        next.failover = nil
      }
    }
    return next
  }
}
