import FSPrimitives
import FSRaft

extension Scheduler {
  mutating func balance() {
    let before = budget
    for member in shares.map(\.member) { shed(member) }
    equalize(\.ungrouped.replicas, slack: 1, percent: 4) { $0.moveReplica(from: $1, to: $2) }
    let families = GroupBalancer.all(of: shards)
    for family in families { family.spreadReplicas(in: &self) }
    // Swaps and leader balancing depend on the final replica placement, so they wait for moves to finish.
    let isSettled = budget == before && shares.allSatisfy { $0.arriving == 0 }
    if isSettled {
      equalize(\.bytes, slack: Int(settings.bytesSlack), percent: 6) { $0.swapReplicas(from: $1, to: $2) }
    }
    equalize(\.load, slack: 2 * Int(settings.busyLoad), percent: 25) { $0.moveLoad(from: $1, to: $2) }
    if isSettled {
      equalize(\.ungrouped.leaders, slack: settings.leadersSlack, percent: 4) { $0.moveLeader(from: $1, to: $2) }
    }
    // Groups do not wait, so that a new node takes load as soon as it has one of them.
    for family in families { family.spreadLeaders(in: &self) }
  }

  var loadBand: LoadBand {
    let loads = shares.filter { $0.node.state == .up }.map(\.load)
    return LoadBand(mean: loads.reduce(0, +) / max(1, loads.count), busyLoad: Int(settings.busyLoad))
  }

  /// Moves the largest replicas off a nearly full disk, to the emptiest disks that have space for them.
  private mutating func shed(_ member: Member) {
    while budget > 0, let from = share(member), from.diskPercent >= settings.diskShedsFrom {
      let targets = shares.filter { $0.node.state <= .suspect }.sorted { $0.diskPercent < $1.diskPercent }
      let moves = targets.compactMap { to in
        movable(from: from, to: to, near: .max, isUrgent: true, inFamily: { _ in true }).map { (shard: $0, to: to) }
      }
      guard let (i, to) = moves.first(where: { shards[$0.shard].storedBytes > 0 }) else { return }
      decide(
        i, .move(voters: voters(i, from, to)),
        "the disk of \(member) is \(from.diskPercent) % full, that of \(to.member) \(to.diskPercent) %")
    }
  }

  /// Repeatedly tries `move` between two nodes that differ by more than `slack`, one of which is more than `percent`
  /// from the mean. It starts with the most distant pair and stops when no pair has anything to move.
  private mutating func equalize(
    _ measure: (Share) -> Int, slack: Int, percent: Int, _ move: (inout Scheduler, Share, Share) -> Bool
  ) {
    while budget > 0 {
      let nodes = shares.filter { $0.node.state == .up }.sorted { measure($0) > measure($1) }
      let sum = nodes.reduce(0) { $0 + measure($1) }
      func isOff(_ share: Share) -> Bool { abs(measure(share) * nodes.count - sum) * 100 > sum * percent }
      let (before, budgetBefore) = (imbalance(measure), budget)
      let hasMoved = nodes.contains { from in
        nodes.reversed().contains { to in
          measure(from) - measure(to) > slack && (isOff(from) || isOff(to)) && move(&self, from, to)
        }
      }
      guard hasMoved else { return }
      explain(last: budgetBefore - budget, "; this changes the imbalance from \(before) % to \(imbalance(measure)) %")
    }
  }

  /// Returns the score for a balancing decision: the standard deviation over the nodes that are up, as a percentage of
  /// the mean, with one decimal.
  private func imbalance(_ measure: (Share) -> Int) -> String {
    let values = shares.filter { $0.node.state == .up }.map { Double(measure($0)) }
    let mean = values.reduce(0, +) / Double(values.count)
    guard mean > 0 else { return "0.0" }
    let deviation = (values.reduce(0) { $0 + ($1 - mean) * ($1 - mean) } / Double(values.count)).squareRoot()
    let tenths = Int((1000 * deviation / mean).rounded())
    return "\(tenths / 10).\(tenths % 10)"
  }

  func voters(_ i: Int, _ from: Share, _ to: Share) -> [Member] {
    shards[i].voters.map { $0 == from.member ? to.member : $0 }.sorted()
  }

  /// Only an urgent move may abort a long transaction, or take a replica from its clients.
  func mayMove(_ i: Int, from: Share, to: Share, isUrgent: Bool = false) -> Bool {
    shards[i].voters.contains(from.member) && !shards[i].voters.contains(to.member) && isCooledDown(i)
      && (isUrgent || !shards[i].hasLongTransaction || shards[i].leader != from.member.node)
      && (isUrgent || shards[i].clientHome?.node != from.member.node) && hasSpace(to, for: shards[i].storedBytes)
      && (from.node.labels.isInSameZone(to.node.labels) || spread(voters(i, from, to)) >= spread(shards[i].voters))
  }

  /// Returns the shard closest in size to `bytes` whose replica may move between these nodes, preferring one that
  /// `from` does not lead.
  private func movable(
    from: Share, to: Share, near bytes: Int, isUrgent: Bool = false, inFamily isWanted: (String?) -> Bool
  ) -> Int? {
    guard acceptsMoves(to.member) else { return nil }
    func rank(_ i: Int) -> (Int, Int) {
      (abs(Int(shards[i].bytes) - bytes), shards[i].leader == from.member.node ? 1 : 0)
    }
    return shards.indices.filter { isWanted(shards[$0].family) && mayMove($0, from: from, to: to, isUrgent: isUrgent) }
      .min { rank($0) < rank($1) }
  }

  private mutating func moveReplica(from: Share, to: Share) -> Bool {
    let (more, fewer) = (from.ungrouped.replicas, to.ungrouped.replicas)
    guard let i = movable(from: from, to: to, near: (from.bytes - to.bytes) / (more - fewer), inFamily: { $0 == nil })
    else { return false }
    decide(i, .move(voters: voters(i, from, to)), "\(from.member) has \(more) replicas, \(to.member) has \(fewer)")
    return true
  }

  /// Both replicas have the same family or none, so that no count changes.
  private mutating func swapReplicas(from: Share, to: Share) -> Bool {
    if swapReplicas(from: from, to: to, of: nil) { return true }
    let group = movable(from: from, to: to, near: (from.bytes - to.bytes) / 2, inFamily: { $0 != nil })
    guard let group else { return false }
    return swapReplicas(from: from, to: to, of: shards[group].family)
  }

  private mutating func swapReplicas(from: Share, to: Share, of family: String?) -> Bool {
    let gap = from.bytes - to.bytes
    guard budget > 1, let small = movable(from: to, to: from, near: 0, inFamily: { $0 == family }),
      let large = movable(from: from, to: to, near: Int(shards[small].bytes) + gap / 2, inFamily: { $0 == family }),
      case let gain = Int(shards[large].bytes) - Int(shards[small].bytes), gain > shards[large].bytes / 4,
      gain < gap / 4 * 3
    else { return false }
    let reason = "\(from.member) has \(from.bytes) bytes, \(to.member) has \(to.bytes): swapping two replicas"
    decide(large, .move(voters: voters(large, from, to)), reason)
    decide(small, .move(voters: voters(small, to, from)), reason)
    return true
  }

  func mayLead(_ i: Int, from: Share, to: Share) -> Bool {
    shards[i].leader == from.member.node && shards[i].voters.contains(to.member) && isCooledDown(i)
      && !shards[i].hasLongTransaction && from.node.labels.mayTransferLeadership(to: to.node.labels)
      && shards[i].clientHome?.node != from.member.node
  }

  /// Returns false for a shard that has only just become busy. A long transaction that causes its load may not be reported yet.
  func hasLastingLoad(_ i: Int) -> Bool { shards[i].load < settings.busyLoad || shards[i].busyFor >= settings.coolDown }

  private mutating func moveLoad(from: Share, to: Share) -> Bool {
    let shedsGroups = from.load > loadBand.shedsAbove
    let loads = settings.busyLoad...UInt64(from.load - to.load) * 2 / 3
    let busy = shards.indices.filter { i in
      loads.contains(shards[i].load) && hasLastingLoad(i) && mayLead(i, from: from, to: to)
        && (!shards[i].isDatabase || shards[i].busyFor >= settings.databaseBusyFor)
        && (shards[i].family == nil || shedsGroups)
    }
    guard let i = busy.max(by: { shards[$0].load < shards[$1].load }) else { return false }
    decide(i, .lead(to.member), "\(from.member) gets \(from.load) requests per second, \(to.member) gets \(to.load)")
    return true
  }

  /// Returns a rank that scatters neighboring shards evenly (Fibonacci hashing; Knuth, volume 3, section 6.4). Shards
  /// created together tend to be used together, and may add up to a load that none shows alone, so leaders are moved in
  /// this order.
  private static func rank(_ shard: ShardID) -> UInt64 { shard.rawValue &* 0x9e37_79b9_7f4a_7c15 }

  private mutating func moveLeader(from: Share, to: Share) -> Bool {
    var first: (place: Int, rank: UInt64)?
    for i in shards.indices {
      let rank = Self.rank(shards[i].id)
      guard rank <= first?.rank ?? .max, shards[i].load < settings.busyLoad, shards[i].family == nil,
        mayLead(i, from: from, to: to)
      else { continue }
      first = (i, rank)
    }
    guard let i = first?.place else { return false }
    let (more, fewer) = (from.ungrouped.leaders, to.ungrouped.leaders)
    decide(i, .lead(to.member), "\(from.member) leads \(more) shards, \(to.member) leads \(fewer)")
    return true
  }
}
