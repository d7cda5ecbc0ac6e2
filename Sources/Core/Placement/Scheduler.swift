import FSPrimitives
import FSRaft

/// One scheduling pass over the cluster.
package struct Scheduler {
  struct Count {
    var replicas = 0
    var leaders = 0

    mutating func add(_ sign: Int, isLeader: Bool) {
      replicas += sign
      if isLeader { leaders += sign }
    }
  }

  /// A node's totals, including the effect of running jobs.
  struct Share {
    let node: NodeView
    var all = Count()
    /// The shards of each family, and those without one. Never iterated.
    var families: [String: Count] = [:]
    var ungrouped = Count()
    var bytes = 0
    var load = 0
    /// The total weight of the moves to this node.
    var arriving = 0
    /// The bytes that moves will add and remove.
    var bytesArriving = 0
    var bytesLeaving = 0

    var member: Member { node.member }
    var replicas: Int { all.replicas }
    var leaders: Int { all.leaders }

    /// Returns zeros for nil.
    func count(of family: String?) -> Count { family.flatMap { families[$0] } ?? Count() }

    /// The disk usage after outgoing moves finish. Incoming moves are already partly included.
    var diskPercent: Int { diskPercent(after: -bytesLeaving) }

    /// Returns an upper bound on the disk usage after all moves and one of `more` bytes, given that pages may be half
    /// empty.
    func diskPercent(with more: UInt64) -> Int { diskPercent(after: 2 * (bytesArriving + Int(more)) - bytesLeaving) }

    private func diskPercent(after change: Int) -> Int {
      node.disk.map { Int($0.percent) + change / (1 << Int($0.scale)) } ?? 0
    }
  }

  let settings: PlacementSettings
  /// The spread of the whole cluster.
  private let widest: Spread
  private(set) var shares: [Share]
  private(set) var shards: [ShardView]
  private var taken: [Decision] = []
  private(set) var budget = 0

  /// Creates a scheduler. `shards` must be sorted by table and then by key.
  package init(nodes: [NodeView], shards: [ShardView], settings: PlacementSettings) {
    (self.settings, self.shards, shares) = (settings, shards, nodes.map { Share(node: $0) })
    widest = Spread(nodes.map(\.labels))
    for shard in shards { count(shard, 1) }
  }

  /// Returns at most `countMax` decisions, most urgent first.
  package consuming func decisions(countMax: Int) -> [Decision] {
    budget = countMax
    for i in shards.indices where isFree(i) { repair(i) }
    for i in shards.indices where isFree(i) { drain(i) }
    for i in shards.indices
    where !shards[i].plannedKey.isEmpty && isFree(i) && !shards[i].isUnsettled && shards[i].sinceJob > .zero {
      if shards[i].voters.allSatisfy({ state($0) != .dead }) {
        decide(i, .split(at: shards[i].plannedKey), "its table requires more shards")
      }
    }
    guard settings.balances else { return taken }
    for i in shards.indices where isCooledDown(i) { splitOrMerge(i) }
    if shares.contains(where: \.node.labels.prefersLeading) {
      for i in shards.indices where isCooledDown(i) { prefer(i) }
    }
    for i in shards.indices where shards[i].clientHome != nil && isCooledDown(i) { followClients(i) }
    balance()
    return taken
  }

  /// Returns the voters for a new table. `turn` rotates the starting node, so that tables created together are spread
  /// out too.
  package static func initialVoters(_ count: Int, among nodes: [NodeView], turn: Int) -> [Member] {
    let rotated = nodes.indices.map { nodes[($0 + turn) % nodes.count] }
    return Scheduler(nodes: rotated, shards: [], settings: PlacementSettings()).filled(
      [], to: count, bytes: 0, family: nil, isEager: true)
  }

  /// Returns the voters for a new group of a family. The first one should lead.
  func newVoters(_ count: Int, of family: String) -> [Member] {
    func rank(_ share: Share) -> (NodeView.State, Int, Int, Int, Int, Int) {
      let own = share.count(of: family)
      return (
        share.node.state, hasSpace(share, for: 0) ? 0 : 1, own.leaders, own.replicas, share.leaders, share.replicas
      )
    }
    guard let leader = shares.min(by: { rank($0) < rank($1) })?.member else { return [] }
    return [leader] + filled([leader], to: count, bytes: 0, family: family, isEager: true).filter { $0 != leader }
  }

  /// Returns whether the `voters` that are not in `nodes` can be removed now, either because other nodes have space to
  /// replace them or because the cluster is so small that the shard should have fewer replicas.
  package static func hasPlace(for voters: [Member], wanted: Int, among nodes: [NodeView]) -> Bool {
    let voters = nodes.hosts(of: voters)
    let able = nodes.count { voters.contains($0.member) || $0.state <= .suspect || $0.state == .drained }
    return able >= min(wanted, nodes.count, voters.count)
  }

  // MARK: The cluster model

  func share(_ member: Member) -> Share? { shares.first { $0.member == member } }
  func state(_ member: Member) -> NodeView.State { share(member)?.node.state ?? .dead }
  func spread(_ voters: [Member]) -> Spread { Spread(voters.compactMap { share($0)?.node.labels }) }
  func isFree(_ i: Int) -> Bool { budget > 0 && !shards[i].hasJob && shards[i].leader != nil }

  /// Returns whether the shard is healthy and past its cool-down.
  func isCooledDown(_ i: Int) -> Bool {
    isFree(i) && !shards[i].isUnsettled && shards[i].sinceJob >= settings.coolDown
      && shards[i].voters.allSatisfy { state($0) < .down }
  }

  func acceptsMoves(_ member: Member) -> Bool { share(member).map { $0.arriving < settings.movesPerNode } ?? false }

  func hasSpace(_ share: Share, for bytes: UInt64) -> Bool { share.diskPercent(with: bytes) < settings.diskTakesUpTo }

  private func wouldShed(_ share: Share, with bytes: UInt64) -> Bool {
    share.diskPercent(with: bytes) >= settings.diskShedsFrom
  }

  private mutating func count(_ shard: ShardView, _ sign: Int) {
    for n in shares.indices {
      if shard.leaving.contains(shares[n].member) { shares[n].bytesLeaving += sign * Int(shard.storedBytes) }
      guard shard.voters.contains(shares[n].member) else { continue }
      let isLeader = shard.leader == shares[n].member.node
      shares[n].all.add(sign, isLeader: isLeader)
      if let family = shard.family {
        shares[n].families[family, default: Count()].add(sign, isLeader: isLeader)
      } else {
        shares[n].ungrouped.add(sign, isLeader: isLeader)
      }
      shares[n].bytes += sign * Int(shard.bytes)
      if shard.arriving.contains(shares[n].member) {
        shares[n].arriving += sign * (1 + Int(shard.bytes >> 22))
        shares[n].bytesArriving += sign * Int(shard.storedBytes)
      }
      if isLeader { shares[n].load += sign * Int(shard.load) }
    }
  }

  mutating func decide(_ i: Int, _ action: Decision.Action, _ reason: String) {
    count(shards[i], -1)
    switch action {
    case .move(let voters):
      shards[i].move(to: voters)
    case .lead(let member): shards[i].leader = member.node
    case .merge: shards[i + 1].hasJob = true
    case .split, .detach: break
    }
    shards[i].hasJob = true
    count(shards[i], 1)
    taken.append(Decision(shard: shards[i].id, action: action, reason: reason))
    budget -= 1
  }

  /// Appends `text` to the reasons of the last `count` decisions.
  mutating func explain(last count: Int, _ text: String) {
    for index in taken.indices.suffix(count) { taken[index].reason += text }
  }

  // MARK: Repair

  private mutating func repair(_ i: Int) {
    let shard = shards[i]
    let (lost, wanted) = (shard.voters.filter { state($0) == .dead }, min(shard.replicasWanted, shares.count))
    guard !lost.isEmpty || shard.voters.count != wanted || shard.isUnsettled else { return diversify(i) }
    var goal = filled(
      shard.voters.filter { !lost.contains($0) }, to: wanted, bytes: shard.storedBytes, family: shard.family,
      isEager: false)
    // Keep a dead member that cannot be replaced, because it may still return.
    goal += lost.filter { share($0) != nil }.prefix(max(0, wanted - goal.count))
    while goal.count > wanted, let spare = mostDispensable(of: goal, sparing: shard.leader) {
      goal.removeAll { $0 == spare }
    }
    goal.sort()
    guard goal.count >= min(wanted, shard.voters.count), goal != shard.voters || shard.isUnsettled,
      goal.allSatisfy({ shard.voters.contains($0) || acceptsMoves($0) })
    else { return }
    var reasons = lost.map {
      share($0) == nil
        ? "\($0) has left the cluster" : "\($0) has been down for \(settings.deadAfter.wholeMilliseconds / 1000) s"
    }
    if shard.voters.count != wanted {
      reasons.append("it has \(shard.voters.count) replicas and should have \(wanted)")
    }
    decide(
      i, .move(voters: goal),
      reasons.isEmpty ? "a membership change was left unfinished" : reasons.joined(separator: "; "))
  }

  /// Returns `voters` filled up to `count` with the best responsive nodes for a shard of `bytes`. If `isEager`,
  /// unresponsive nodes are used too.
  private func filled(_ voters: [Member], to count: Int, bytes: UInt64, family: String?, isEager: Bool) -> [Member] {
    var goal = voters
    func rank(_ share: Share) -> (NodeView.State, Int, Int, Int, Int, Int) {
      let isSuspect = share.node.state == .suspect
      return (
        isSuspect ? .up : share.node.state, wouldShed(share, with: bytes) ? 1 : 0,
        -spread(goal + [share.member]).score, hasSpace(share, for: bytes) && !isSuspect ? 0 : 1,
        share.count(of: family).replicas, share.replicas
      )
    }
    while goal.count < count {
      let others = shares.filter { !goal.contains($0.member) && (isEager || $0.node.state < .down) }
      guard let best = others.min(by: { rank($0) < rank($1) }) else { break }
      goal.append(best.member)
    }
    return goal.sorted()
  }

  /// `leader` is chosen only for the sake of availability, because its removal would also be a leadership transfer.
  private func mostDispensable(of voters: [Member], sparing leader: NodeID? = nil) -> Member? {
    func rank(_ member: Member) -> (NodeView.State, Int, Int, Int) {
      (
        state(member), spread(voters.filter { $0 != member }).score, member.node == leader ? 0 : 1,
        share(member)?.replicas ?? 0
      )
    }
    return voters.max { rank($0) < rank($1) }
  }

  private mutating func diversify(_ i: Int) {
    let voters = shards[i].voters
    guard shares.count > voters.count, widest.zones > 1, isCooledDown(i),
      spread(voters) < widest.limited(to: voters.count),
      let spare = mostDispensable(of: voters)
    else { return }
    let goal = filled(
      voters.filter { $0 != spare }, to: voters.count, bytes: shards[i].storedBytes, family: shards[i].family,
      isEager: false)
    let new = goal.filter { !voters.contains($0) }.compactMap(share)
    guard spread(goal) > spread(voters), goal.allSatisfy(acceptsMoves),
      new.allSatisfy({ $0.node.state != .suspect && !wouldShed($0, with: shards[i].storedBytes) })
    else { return }
    decide(i, .move(voters: goal), "its replicas are in \(spread(voters)) and can be in \(spread(goal))")
  }

  private mutating func drain(_ i: Int) {
    guard let from = shares.first(where: { $0.member.node == shards[i].leader }), from.node.state == .drained else {
      return
    }
    let others = shards[i].voters.compactMap(share).filter { $0.node.state <= .suspect }
    let family = shards[i].family
    func rank(_ share: Share) -> (NodeView.State, Int, Int) {
      (share.node.state, share.count(of: family).leaders, share.leaders)
    }
    guard let to = others.min(by: { rank($0) < rank($1) }) else { return }
    decide(i, .lead(to.member), "\(from.member) is drained")
  }

  private mutating func prefer(_ i: Int) {
    let preferred = shards[i].voters.compactMap(share).filter(\.node.labels.prefersLeading)
    guard !preferred.contains(where: { $0.member.node == shards[i].leader }),
      let to = preferred.filter({ $0.node.state == .up }).min(by: { $0.leaders < $1.leaders })
    else { return }
    decide(i, .lead(to.member), "\(to.member) has prefer-leading set and the current leader does not")
  }

  // MARK: Following clients

  /// Moves a database's leader to the node of its clients, after giving that node a replica if necessary. It makes no move
  /// that `prefer`, `diversify` or shedding would undo.
  private mutating func followClients(_ i: Int) {
    let shard = shards[i]
    guard let home = shard.clientHome, home.attractsLeader, shard.leader != home.node, !shard.hasLongTransaction,
      let to = shares.first(where: { $0.member.node == home.node }), to.node.state == .up,
      shard.voters.compactMap(share).allSatisfy({ $0.node.labels.mayTransferLeadership(to: to.node.labels) })
    else { return }
    let reason = "\(to.member) runs \(home.percent) % of the database's transactions (\(home.rate) per second)"
    guard !shard.voters.contains(to.member) else { return decide(i, .lead(to.member), reason) }
    let enlarged = shard.voters + [to.member]
    func rank(_ member: Member) -> (Int, Int, Int) {
      (
        spread(enlarged.filter { $0 != member }).score, member.node == shard.leader ? 0 : 1,
        share(member)?.replicas ?? 0
      )
    }
    guard shard.storedBytes <= settings.clientMoveBytes, acceptsMoves(to.member), hasSpace(to, for: shard.storedBytes),
      let spare = shard.voters.max(by: { rank($0) < rank($1) }), case let goal = enlarged.filter({ $0 != spare }),
      spread(goal) >= spread(shard.voters)
    else { return }
    decide(i, .move(voters: goal.sorted()), reason + " and has no replica")
  }

  // MARK: Splits and merges

  private mutating func splitOrMerge(_ i: Int) {
    let shard = shards[i]
    guard !shard.splitKey.isEmpty || i + 1 < shards.count && shards[i + 1].mayMerge,
      shard.voters.allSatisfy({ state($0) != .degraded })
    else { return }
    if shard.isShared, !shard.splitKey.isEmpty {
      let reason =
        shard.isDatabase
        ? "the database is too large for one shard (\(shard.bytes) bytes) or saturates its lane "
          + "(\(shard.load) requests per second)"
        : "the table has reached \(settings.splitBytes) bytes or \(settings.splitLoad) requests per second"
      return decide(i, .detach(shard.splitKey), reason)
    }
    if !shard.splitKey.isEmpty { return decide(i, .split(at: shard.splitKey), reasonToSplit(shard)) }
    let right = shards[i + 1]
    guard isCooledDown(i + 1), right.bytes <= settings.mergeBytes, shard.bytes + right.bytes <= settings.splitBytes / 2,
      min(shard.sinceJob, shard.sinceBusy, right.sinceJob, right.sinceBusy) >= settings.mergeAfter
    else { return }
    decide(i, .merge(right: right.id), "both shards are quiet and have \(shard.bytes + right.bytes) bytes together")
  }

  private func reasonToSplit(_ shard: ShardView) -> String {
    let limit = shard.splitBytes ?? settings.splitBytes
    if shard.bytes >= limit { return "it has \(shard.bytes) bytes, the limit is \(limit)" }
    if shard.bytes >= settings.splitBytes, shard.load < settings.splitLoad {
      return "it has \(shard.bytes) bytes in several parts that an earlier split or detach has counted"
    }
    return "it gets \(shard.load) requests per second, the limit is \(settings.splitLoad)"
  }
}
