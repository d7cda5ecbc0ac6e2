import FSAPI
import FSNode
import FSPrimitives
import FSTables

/// Links two clusters, turns automatic failover on, and then runs one episode after another: a site is lost, the sites are
/// partitioned, or the roles are changed by hand. After a promotion, it fails back.
final class FailoverOperator {
  private enum Episode: CaseIterable {
    case standbyLost, witnessLost, primaryLost, primaryLostAfterLink, partitions, promotion, switchover
  }

  private unowned let first: Site
  private unowned let witness: Site
  /// Whether the episodes are the only faults, so that availability can be checked.
  private let isCalm: Bool
  let workload: FailoverWorkload
  private var isIdle = false

  init(_ first: Site, witness: Site, isCalm: Bool) {
    self.first = first
    self.witness = witness
    self.isCalm = isCalm
    workload = FailoverWorkload(first)
  }

  private var world: Simulation { first.world }
  private var sites: [Site] { [first, first.other] }

  // MARK: - Setting up

  func start() {
    witness.insist(.createTable(body: Array(FailoverRecord.Witness.tableDescription.utf8))) { [self] _ in
      first.insist(.link(.attach(first.other.peer, token: "1", standbyVersion: VersionRange.release.newest))) {
        [self] _ in
        first.other.insist(.link(.follow(first.peer, bytesPerSecond: 0))) { _ in self.enable() }
      }
    }
  }

  private func enable() {
    guard let site = sites.first(where: { $0.record.failover?.stage != .active }) else {
      workload.start()
      return act()
    }
    let address = FailoverRecord.Witness(clusterID: witness.world.clusterID, endpoints: [], authority: "", token: "")
    let settings = FailoverRecord(witness: address, maxDataLoss: FailoverWorkload.maxDataLoss)
    site.call(.link(.failover(.enable(settings))), at: site.anyNode()) { [self] _ in
      first.after(.milliseconds(300), enable)
    }
  }

  // MARK: - Episodes

  private func actLater() { first.after(.milliseconds(200 + first.random.below(600)), act) }

  private func send(_ call: LinkCall, to site: Site) {
    site.call(.link(call), at: site.anyNode()) { _ in self.actLater() }
  }

  private func act() {
    workload.check()
    isIdle = false
    if let old = sites.first(where: { $0.record.phase == .deposed }) { return failBack(old) }
    guard let standby = sites.first(where: { $0.record.phase == .following }), standby.other.record.phase == .primary,
      standby.record.term == standby.other.record.term, standby.record.failover?.candidacy == nil
    else { return actLater() }
    checkReadiness(of: sites[...]) { [self] isReady in
      isIdle = isReady && world.isHealing
      guard !world.isHealing, isReady || !isCalm && first.random.chance(1, outOf: 8) else { return actLater() }
      // In turn, so that a few consecutive seeds begin with every episode.
      let isFirst = world.now < Instant.zero + .seconds(12)
      let opening = Episode.allCases[Int(world.options.seed % UInt64(Episode.allCases.count))]
      run(isFirst ? opening : first.pick(Episode.allCases), primary: standby.other, standby: standby)
    }
  }

  private func checkReadiness(of sites: ArraySlice<Site>, then done: @escaping (Bool) -> Void) {
    guard let site = sites.first else { return done([first, first.other, witness].allSatisfy(isUndisturbed)) }
    site.call(.link(.status(at: nil)), at: site.anyNode()) { [self] reply in
      guard reply.flatMap(TransactionClients.json)?["failover"]?["state"]?.text == "ready" else { return done(false) }
      checkReadiness(of: sites.dropFirst(), then: done)
    }
  }

  /// Whether the previous episode of a calm run has had time to wear off.
  private func isUndisturbed(_ site: Site) -> Bool {
    !isCalm || world.now > max(site.cutUntil, site.witnessCutUntil, site.downUntil) + .seconds(3)
  }

  private func run(_ episode: Episode, primary: Site, standby: Site) {
    world.trace.log(world.now, "episode \(episode); the primary is \(primary.world.clusterID)")
    switch episode {
    case .standbyLost, .witnessLost:
      if isCalm { workload.outage = episode == .standbyLost ? .standby : .witness }
      if episode == .standbyLost, first.random.chance(1, outOf: 3) {
        cutLink(for: .seconds(10))
      } else {
        lose(episode == .standbyLost ? standby : witness, for: .seconds(10))
      }
      first.after(.seconds(12)) { [self] in
        if let outage = workload.outage.take() {
          world.counters.count(outage == .standby ? .standbyLost : .witnessLost)
        }
        act()
      }
    case .primaryLost: losePrimary(primary)
    case .primaryLostAfterLink:
      // The standby may or may not have been marked as behind by then.
      let delay = Nanoseconds.milliseconds(2000 + first.random.below(6000))
      cutLink(for: delay + .seconds(9))
      first.after(delay) { [self] in primary.witnessCutUntil = world.now + .seconds(9) }
      first.after(delay + .seconds(9), act)
    case .partitions:
      for _ in 0..<6 { first.after(.milliseconds(first.random.below(5000)), disturb) }
      first.after(.seconds(10), act)
    case .promotion:
      if first.random.chance(3, outOf: 4) { cutLink(for: .seconds(10)) }
      if first.random.chance(1, outOf: 3) { first.after(.milliseconds(first.random.below(150)), disturb) }
      workload.manualTerms.append(standby.record.term + 1)
      send(.promote(force: false), to: standby)
    case .switchover:
      if first.random.chance(1, outOf: 2) { first.after(.milliseconds(first.random.below(400)), disturb) }
      send(.switchOver, to: standby)
    }
  }

  /// In half of the episodes, the primary returns at about the time of the standby's claim.
  private func losePrimary(_ primary: Site) {
    let isBrief = first.random.chance(1, outOf: 2)
    let length = Nanoseconds.milliseconds(isBrief ? 4500 + first.random.below(2500) : 10_000)
    let term = primary.record.term
    lose(primary, for: length)
    first.after(length) { [self] in
      if isCalm, !isBrief, !world.isHealing, workload.history.successes.last?.term ?? 0 <= term {
        world.fail("writes resume within 10 s", "at \(world.now): \(primary.other.summary)")
      }
      act()
    }
  }

  private func failBack(_ old: Site) {
    guard world.isHealing || !first.random.chance(1, outOf: 8) else {
      workload.manualTerms.append(old.record.term + 2)
      return send(.promote(force: true), to: old)
    }
    guard old.record.failover?.candidacy == nil else { return actLater() }
    guard let handover = old.record.handover else { return send(.follow(old.other.peer, bytesPerSecond: 0), to: old) }
    // The history relies on the handover to tell which writes were lost.
    LinkedWorkload(first).compare(old.other, at: handover.start, with: handover.kept.timestamp) { [self] result in
      if result != nil { world.counters.count(.promotionChecked) }
      send(.follow(old.other.peer, bytesPerSecond: 0), to: old)
    }
  }

  // MARK: - Faults of whole sites

  private func cutLink(for length: Nanoseconds) {
    for site in sites { site.cutUntil = max(site.cutUntil, world.now + length) }
  }

  /// Crashes or pauses all nodes of a site, or cuts it off from the other two.
  private func lose(_ site: Site, for length: Nanoseconds) {
    site.downUntil = max(site.downUntil, world.now + length)
    switch first.random.below(4) {
    case 0: site.world.inject(.crashAll(restartAfter: length))
    case 1:
      for machine in site.world.machines where !world.isHealing { site.world.pause(machine, length) }
    default:
      if site !== witness { cutLink(for: length) }
      for cut in site === witness ? sites : [site] { cut.witnessCutUntil = world.now + length }
    }
  }

  /// Cuts one direction between two sites, or loses a site.
  private func disturb() {
    let length = Nanoseconds.milliseconds(500 + first.random.below(8000))
    let site = first.pick(sites + [witness])
    switch first.random.below(4) {
    case 0: lose(site, for: length)
    case 1: site.cutUntil = world.now + length
    default: site.witnessCutUntil = world.now + length
    }
  }

  // MARK: - The end

  /// Waits until one site follows the other and could take over again. All three clusters must be healed.
  func finish() {
    isIdle = false
    first.after(.seconds(20), first.cancelMembershipChanges)
    first.wait(for: "failover is ready (\(first.summary); \(first.other.summary))", within: .seconds(120)) { isIdle }
    workload.isRunning = false
    workload.check()
  }
}
