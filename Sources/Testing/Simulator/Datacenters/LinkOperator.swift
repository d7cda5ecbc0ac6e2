import FSAPI
import FSNode
import FSPrimitives
import FSTables

/// Links two clusters, and then cuts and pauses the link, switches over, promotes and fails back. A third of the seeds only
/// follow, and another third never promote.
///
/// After a promotion, it checks that the new primary started with exactly the state that it reports to have kept.
final class LinkOperator {
  private unowned let first: Site
  private let workload: LinkedWorkload
  /// The term of the last change of roles that was seen to be complete, or of a promotion that is in progress.
  private var term: UInt64 = 0
  private var isIdle = false
  private(set) var hasPromoted = false

  /// The time in which a healed standby must make progress, and the time in which it must work off its whole backlog.
  private static let stallTimeMax = Nanoseconds.seconds(60)
  private static let catchUpTimeMax = Nanoseconds.seconds(300)

  init(_ first: Site) { (self.first, workload) = (first, LinkedWorkload(first)) }

  private var world: Simulation { first.world }
  /// Valid once one site follows the other.
  private var primary: Site { first.record.phase.isStandby ? first.other : first }

  func start() {
    workload.start()
    first.after(.milliseconds(1000 + first.random.below(8000))) { [self] in
      // Linked clusters start at the newest version.
      first.insist(.link(.attach(first.other.peer, token: "1", standbyVersion: VersionRange.release.newest))) {
        [self] _ in
        first.other.insist(.link(.follow(first.peer, bytesPerSecond: world.options.seed % 7 == 0 ? 50_000 : 0))) { _ in
          self.actLater()
        }
      }
    }
  }

  private func actLater() { first.after(.milliseconds(first.random.below(world.isHealing ? 500 : 4000)), act) }

  private func send(_ call: LinkCall, to site: Site) {
    site.call(.link(call), at: site.anyNode()) { _ in self.actLater() }
  }

  private func act() {
    let sites = [first, first.other]
    if let old = sites.first(where: { $0.record.phase == .deposed }) { return failBack(old) }
    isIdle = false
    guard let standby = sites.first(where: { $0.record.phase == .following }), standby.other.record.phase == .primary,
      standby.record.term == standby.other.record.term
    else { return actLater() }
    if standby.record.isPaused { return send(.pause(false), to: standby) }
    if standby.record.term > term {
      term = standby.record.term
      world.counters.count(workload.mayDiverge ? .failedBack : .switchedOver)
      if workload.mayDiverge { workload.advanceEra() }
    }
    guard !world.isHealing else {
      isIdle = true
      return actLater()
    }
    switch first.random.below(4 + 3 * (world.options.seed % 3)) {
    case 0: send(.pause(true), to: standby)
    case 1:
      cut(first.pick([[standby], [standby.other], sites]))
      actLater()
    case 2, 3: actLater()
    case 4..<7:
      if first.random.chance(1, outOf: 4) { first.after(.milliseconds(first.random.below(300))) { self.cut(sites) } }
      send(.switchOver, to: standby)
    default:
      if first.random.chance(1, outOf: 2) { cut(sites) }
      first.after(.milliseconds(first.random.below(2000))) { self.promote(standby) }
    }
  }

  private func cut(_ sites: [Site]) {
    let end = world.now + .milliseconds(first.random.below(10_000))
    for site in sites { site.cutUntil = end }
  }

  private func promote(_ standby: Site) {
    // An earlier request to switch over may still take effect.
    guard standby.record.phase == .following, standby.record.term == term, !workload.mayDiverge else {
      return actLater()
    }
    workload.advanceEra()
    hasPromoted = true
    standby.insist(.link(.promote(force: false))) { _ in self.actLater() }
  }

  private func failBack(_ old: Site) {
    guard let handover = old.record.handover else { return send(.follow(old.other.peer, bytesPerSecond: 0), to: old) }
    if !workload.mayDiverge { world.fail("only a promotion deposes a primary", "term \(old.record.term)") }
    workload.compare(old.other, at: handover.start, with: handover.kept.timestamp) { [self] result in
      if result != nil { world.counters.count(.promotionChecked) }
      send(.follow(old.other.peer, bytesPerSecond: 0), to: old)
    }
  }

  /// Waits until one site follows the other and has caught up. Both clusters must be healed.
  func finish() {
    isIdle = false
    first.after(.seconds(20), first.cancelMembershipChanges)
    first.wait(for: "one site follows the other (\(first.summary); \(first.other.summary))", within: .seconds(90)) {
      isIdle
    }
    workload.isWriting = false
    guard let latest = waitForBacklog() else { return }
    first.wait(for: "the standby has all tables of the primary (\(primary.other.summary))", within: .seconds(60)) {
      guard let audited = workload.audited else { return false }
      return audited.site != primary.world.clusterID && audited.primary > latest && audited.hasSameTables
    }
  }

  /// Waits until the standby has applied the primary's changes up to the present. Returns that timestamp, or nil if the run has failed.
  ///
  /// A standby that `appliesSlowly` stores about 20 rows in a second, so SQL can leave it a backlog of minutes. It must keep advancing.
  @discardableResult
  func waitForBacklog() -> Timestamp? {
    let standby = primary.other
    var latest: Timestamp?
    primary.insist(.takeTimestamps(1)) { latest = $0.snapshot }
    var position = Timestamp.zero
    var copiedRows: UInt64?
    var advancedAt = world.now
    first.wait(for: "the standby has applied its backlog (\(standby.summary))", within: Self.catchUpTimeMax) {
      for machine in standby.world.machines {
        guard let activity = machine.node?.linkActivity else { continue }
        if let applied = activity.position?.timestamp, applied > position {
          position = applied
          copiedRows = nil
          advancedAt = world.now
        }
        if let copied = activity.copiedRows, copied > copiedRows ?? 0 {
          copiedRows = copied
          advancedAt = world.now
        }
      }
      if world.now - advancedAt > Self.stallTimeMax {
        world.fail("liveness", "after healing, the standby has stayed at \(position) (\(standby.summary))")
        return true
      }
      return latest.map { position > $0 } ?? false
    }
    return world.violation == nil ? latest : nil
  }
}
