import DequeModule
import FSAPI
import FSEncoding
import FSPrimitives
import FSTables

/// Renews the lease on the primary's system leader. The standby and the witness each have a loop, so neither delays the other.
///
/// The lag is measured without comparing clocks. The leader notes the time before it takes a timestamp. Once the standby has
/// applied that timestamp, it has every write that was acknowledged before that time.
///
/// Each renewal first needs a quorum of the system shard, so a primary that has lost its quorum is replaced too.
final class LeaseRenewer {
  private let tenure: FailoverTenure
  private let lane: Lane
  /// The timestamps that the standby has not applied yet, oldest first. Those beyond the limit on the lag are useless.
  private var samples: Deque<(timestamp: Timestamp, takenAfter: Instant)> = []
  private var witnessGrants = 0

  /// By then, the other lanes have copied the lease, so that turning failover on stops no write.
  private static let grantsBeforeEnforcing = 3

  init(_ tenure: FailoverTenure) {
    self.tenure = tenure
    lane = tenure.lane
  }

  func start() {
    lane.lease.merge(PrimaryLease(term: term))
    sample()
    renewAtStandby()
    readWitness()
  }

  private var term: UInt64 { tenure.record.term }
  private var stage: FailoverRecord.Stage { tenure.settings.stage }

  private func isLagWithinLimit(at time: Instant) -> Bool {
    #if PLANTED_BUGS
      if PlantedBug.primaryLeaseIgnoresLag.isPlanted { return true }
    #endif
    return lane.lease.isLag(within: tenure.settings.maxDataLoss, at: time)
  }

  private func extendLease(from sentAt: Instant) {
    lane.lease.merge(PrimaryLease(term: term, expiry: sentAt + FailoverRecord.leaseTime))
  }

  private func turnOff(orElse retry: @escaping () -> Void) {
    tenure.change(because: "Automatic failover is off.", { $0.failover = nil }, orElse: retry)
  }

  // MARK: - The standby

  private func sample() {
    let startedAt = lane.now
    tenure.takeTimestamp { [self] timestamp in
      samples.append((timestamp, startedAt))
      while let oldest = samples.first, lane.now - oldest.takenAfter > tenure.settings.maxDataLoss {
        samples.removeFirst()
      }
      tenure.after(Failover.interval, sample)
    }
  }

  private func renewAtStandby() {
    tenure.takeTimestamp { [self] _ in
      let sentAt = lane.now
      tenure.witness.send(.renew(tenure.peer, .renew(term: term, isEnforced: stage == .active))) { [self] reply in
        guard tenure.isCurrent else { return }
        let grant = try? decode(reply.body) { (reader) throws(DecodeError) in try LeaseGrant(from: &reader) }
        switch grant?.outcome {
        case nil: tenure.notePeer(problem: "The standby is unavailable. \(reply.problem?.detail ?? "")")
        case .declined?: tenure.notePeer(problem: "The other cluster does not follow this one, and renews no lease.")
        case .failoverIsOff? where stage == .stopping: return turnOff(orElse: renewAtStandby)
        case .failoverIsOff?: tenure.notePeer(problem: "Automatic failover is off at the standby.")
        case .granted?: acceptGrant(applied: grant?.applied ?? .zero, sentAt: sentAt)
        }
        tenure.after((sentAt + Failover.interval) - lane.now, renewAtStandby)
      }
    }
  }

  private func acceptGrant(applied: Timestamp, sentAt: Instant) {
    tenure.notePeer(problem: nil)
    while let oldest = samples.first, oldest.timestamp <= applied {
      lane.lease.merge(PrimaryLease(term: term, replicatedAt: oldest.takenAfter))
      samples.removeFirst()
    }
    #if PLANTED_BUGS
      if PlantedBug.primaryLeaseNeedsWitness.isPlanted { return }
    #endif
    if isLagWithinLimit(at: sentAt) { extendLease(from: sentAt) }
  }

  // MARK: - The witness

  private func readWitness() { tenure.read(then: renewAtWitness(replacing:), orElse: readWitness) }

  private func mayReplace(_ known: WitnessRecord?) -> Bool {
    #if PLANTED_BUGS
      if PlantedBug.primaryLeaseIgnoresEpoch.isPlanted { return true }
    #endif
    // An empty witness grants nothing, unless the operator is turning failover on.
    guard let known else { return stage == .starting }
    return known.names(tenure.clusterID, in: term) || stage == .starting && known.epoch < term
  }

  /// The tenure is confirmed, and the lag is judged, after the replaced version is known. A delayed write therefore cannot
  /// withdraw a later mark.
  private func renewAtWitness(replacing row: WitnessRow?) {
    if let restored = row?.record.withoutAbandonedClaim(of: tenure.clusterID, with: tenure.record) {
      return tenure.replace(row, with: restored, then: renewAtWitness(replacing:), orElse: readWitness)
    }
    guard mayReplace(row?.record) else {
      tenure.noteWitness(problem: row?.record.mismatch ?? WitnessRecord.missing)
      return tenure.after(Failover.interval, readWitness)
    }
    tenure.takeTimestamp { [self] _ in
      let sentAt = lane.now
      let isBehind = stage != .active || !isLagWithinLimit(at: sentAt)
      let renewal = WitnessRecord(primary: tenure.clusterID, epoch: term, isStandbyBehind: isBehind)
      tenure.replace(row, with: renewal, then: { self.acceptGrant($0, sentAt: sentAt) }, orElse: readWitness)
    }
  }

  private func acceptGrant(_ row: WitnessRow, sentAt: Instant) {
    extendLease(from: sentAt)
    witnessGrants += 1
    tenure.noteWitness(problem: row.record.isStandbyBehind && stage == .active ? WitnessRecord.behind : nil)
    switch stage {
    // Nothing will withdraw the mark.
    case .stopping: turnOff(orElse: readWitness)
    case .starting where witnessGrants >= Self.grantsBeforeEnforcing:
      tenure.change(because: "Automatic failover is on.", { $0.failover?.stage = .active }, orElse: readWitness)
    case .starting, .active: tenure.after(Failover.interval) { self.renewAtWitness(replacing: row) }
    }
  }
}
