import FSPrimitives
import FSRaft

/// One scheduling pass over a cluster whose nodes may have several lanes (Docs/Decisions/0068).
///
/// `Scheduler` decides on which nodes a shard is, and knows nothing of lanes. This type first replaces the lanes that have left
/// their nodes, then chooses a lane for each new replica, and finally balances the lanes of each node.
///
/// A busy shard counts with its load and a quiet one with its size, so neither kind of balancing disturbs the other. The load
/// counts on every replica, because otherwise the leadership change of one move would cause the next.
///
/// Every commit needs a timestamp from the oracle, which is in lane 0 of its node. So a node's *main database*, the busiest or else
/// the largest, belongs in lane 0. Balancing leaves it there, and it moves there while it is small (Docs/Decisions/0186). The further
/// groups of a database are not candidates, because they exist to use other lanes.
package struct LaneScheduler {
  private struct Share {
    var load = 0
    var weight = 0
  }

  private let nodes: [NodeView]
  private let settings: PlacementSettings
  private var shards: [ShardView]
  /// The totals of each lane, including the effect of running jobs. Never iterated.
  private var shares: [Member: Share] = [:]
  private var taken: [Decision] = []

  /// The moves between lanes that may run on one node. Each is a snapshot that the node's own disk also writes.
  private static let movesPerNode = 8
  /// A database that was busy within this time is expected to be busy again.
  private static let quietTime = Nanoseconds.seconds(3_600)

  /// `shards` must be sorted by table and then by key.
  package init(nodes: [NodeView], shards: [ShardView], settings: PlacementSettings) {
    (self.nodes, self.shards, self.settings) = (nodes, shards, settings)
  }

  /// Returns at most `countMax` decisions, most urgent first.
  package consuming func decisions(countMax: Int) -> [Decision] {
    if nodes.allSatisfy({ $0.lanes.count == 1 }), shards.allSatisfy({ $0.voters.allSatisfy(\.node.isHost) }) {
      return Scheduler(nodes: nodes, shards: shards, settings: settings).decisions(countMax: countMax)
    }
    for shard in shards { count(shard, 1) }
    for i in shards.indices where taken.count < countMax && isFree(i) { repair(i) }
    let positions = Dictionary(shards.indices.map { (shards[$0].id, $0) }) { first, _ in first }
    let scheduler = Scheduler(nodes: nodes, shards: shards.map(onNodes), settings: settings)
    for decision in scheduler.decisions(countMax: countMax - taken.count) {
      if let i = positions[decision.shard] { decide(i, inLanes(decision.action, i), decision.reason) }
    }
    guard settings.balances else { return taken }
    // A degraded node is included, because only one of its lanes may be short of space.
    for node in nodes where node.state < .down && node.lanes.count > 1 {
      let running = shards.count { $0.arriving.contains(where: node.has) }
      for _ in 0..<max(0, min(Self.movesPerNode - running, countMax - taken.count)) {
        guard moveToOracleLane(within: node) || moveLoad(within: node) || moveWeight(within: node) else { break }
      }
    }
    return taken
  }

  /// Returns whether no replica or leader would move, now or after the cool-downs and long transactions. Splits and
  /// merges are ignored.
  package static func isBalanced(_ shards: [ShardView], among nodes: [NodeView], settings: PlacementSettings) -> Bool {
    let cooledDown = shards.map { shard in
      var shard = shard
      (shard.sinceJob, shard.splitKey, shard.plannedKey, shard.mayMerge) = (settings.coolDown, [], [], false)
      shard.hasLongTransaction = false
      shard.busyFor = max(shard.busyFor, settings.coolDown)
      return shard
    }
    // A swap takes two decisions.
    return LaneScheduler(nodes: nodes, shards: cooledDown, settings: settings).decisions(countMax: 2).isEmpty
  }

  /// Returns the voters for a new table. `turn` rotates the nodes and the lanes, so that tables created together are spread
  /// out. The first database gets the first available lane instead.
  package static func initialVoters(_ count: Int, among nodes: [NodeView], turn: Int, isFirstDatabase: Bool = false)
    -> [Member]
  {
    Scheduler.initialVoters(count, among: nodes, turn: turn).map { host in
      let lanes = nodes.host(of: host)?.lanes.filter(\.isAvailable) ?? []
      return lanes.isEmpty ? host : lanes[isFirstDatabase ? 0 : turn % lanes.count].member
    }.sorted()
  }

  // MARK: The model

  private func isFree(_ i: Int) -> Bool { !shards[i].hasJob && shards[i].leader != nil }
  private func isBusy(_ shard: ShardView) -> Bool { shard.load >= settings.busyLoad }
  /// The constant makes small shards balance by their number.
  private func weight(_ shard: ShardView) -> Int { Int(shard.bytes + settings.bytesSlack) }
  private func share(_ lane: Member) -> Share { shares[lane] ?? Share() }

  private mutating func count(_ shard: ShardView, _ sign: Int) {
    for voter in shard.voters {
      shares[voter, default: Share()].weight += sign * weight(shard)
      if isBusy(shard) { shares[voter, default: Share()].load += sign * Int(shard.load) }
    }
  }

  private mutating func decide(_ i: Int, _ action: Decision.Action, _ reason: String) {
    if case .move(let voters) = action {
      count(shards[i], -1)
      shards[i].move(to: voters)
      count(shards[i], 1)
    }
    if case .merge = action { shards[i + 1].hasJob = true }
    shards[i].hasJob = true
    taken.append(Decision(shard: shards[i].id, action: action, reason: reason))
  }

  // MARK: Between nodes

  private func onNodes(_ shard: ShardView) -> ShardView {
    var view = shard
    let before = nodes.hosts(of: shard.voters.filter { !shard.arriving.contains($0) } + shard.leaving)
    (view.voters, view.leader) = (before, shard.leader?.host)
    view.move(to: nodes.hosts(of: shard.voters))
    return view
  }

  private func inLanes(_ action: Decision.Action, _ i: Int) -> Decision.Action {
    func lane(on host: Member) -> Member {
      let node = nodes.host(of: host)
      return shards[i].voters.first { nodes.hosts(of: [$0]) == [host] } ?? node.flatMap { target(on: $0, for: i) }
        ?? host
    }
    return switch action {
    case .move(let hosts): .move(voters: hosts.map(lane).sorted())
    case .lead(let host): .lead(lane(on: host))
    case .split, .detach, .merge: action
    }
  }

  /// Returns the emptiest available lane. Among equal ones it prefers the number that the shard has on other nodes.
  private func target(on node: NodeView, for i: Int) -> Member? {
    func rank(_ lane: Member) -> (Int, Int, Int) {
      (isBusy(shards[i]) ? share(lane).load : 0, share(lane).weight, -alignment(i, with: lane))
    }
    return node.lanes.filter(\.isAvailable).map(\.member).min { rank($0) < rank($1) }
  }

  private func alignment(_ i: Int, with lane: Member) -> Int {
    shards[i].voters.count { $0.node.lane == lane.node.lane }
  }

  // MARK: Within a node

  /// Gives the shard exactly one lane on each of its nodes. A quorum recovery can leave it with several.
  private mutating func repair(_ i: Int) {
    let voters = shards[i].voters
    var goal = voters.filter { nodes.host(of: $0) == nil }
    for node in nodes {
      let own = voters.filter { nodes.host(of: $0)?.member == node.member }
      guard let first = own.first else { continue }
      let staying = own.filter(node.has)
      let replacement = node.state < .down ? target(on: node, for: i) : nil
      goal.append(staying.first { $0.node == shards[i].leader } ?? staying.first ?? replacement ?? first)
    }
    let dropped = voters.filter { !goal.contains($0) }
    // With a voter that has left the cluster, `Scheduler` goes first.
    guard !dropped.isEmpty, goal.allSatisfy({ nodes.host(of: $0) != nil }) else { return }
    decide(i, .move(voters: goal.sorted()), "\(dropped) must be replaced by one lane in use on each node")
  }

  private func mainDatabase(on node: NodeView) -> Int? {
    func rank(_ i: Int) -> (UInt64, UInt64) { (isBusy(shards[i]) ? shards[i].load : 0, shards[i].bytes) }
    return shards.indices.filter { shards[$0].holdsCatalog && shards[$0].voters.contains(where: node.has) }
      .max { rank($0) < rank($1) }
  }

  /// It waits until lane 0 has no busy shard, so two databases never take turns.
  private mutating func moveToOracleLane(within node: NodeView) -> Bool {
    let oracleLane = node.lanes[0]
    guard oracleLane.isAvailable, share(oracleLane.member).load == 0, let i = mainDatabase(on: node), isBusy(shards[i]),
      shards[i].bytes <= settings.splitBytes, let from = shards[i].voters.first(where: node.has),
      from != oracleLane.member, movable(from: from, within: node).contains(i)
    else { return false }
    move(i, from, oracleLane.member, "\(oracleLane.member.laneName) can be the lane of the timestamp oracle")
    return true
  }

  /// Whether the next burst of load would bring a shard back to this lane.
  private func wouldReturn(_ i: Int, to lane: Member) -> Bool {
    lane.node.isHost && shards[i].holdsCatalog && shards[i].bytes <= settings.splitBytes
      && shards[i].sinceBusy < Self.quietTime
  }

  /// Returns the shards that balancing may move away from a lane of this node.
  private func balanced(from lane: Member, of node: NodeView) -> [Int] {
    let staying = lane == node.member ? mainDatabase(on: node) : nil
    return movable(from: lane, within: node).filter { $0 != staying }
  }

  private mutating func moveLoad(within node: NodeView) -> Bool {
    guard let (from, to) = extremes(of: node, \.load), case let gap = share(from).load - share(to).load,
      gap > max(2 * Int(settings.busyLoad), share(from).load / 4),
      let i = balanced(from: from, of: node).filter({ isBusy(shards[$0]) && shards[$0].load <= gap * 2 / 3 })
        .max(by: { shards[$0].load < shards[$1].load })
    else { return false }
    move(
      i, from, to,
      "\(from.laneName) gets \(share(from).load) requests per second, \(to.laneName) gets \(share(to).load)")
    return true
  }

  private mutating func moveWeight(within node: NodeView) -> Bool {
    guard let (from, to) = extremes(of: node, \.weight), case let gap = share(from).weight - share(to).weight,
      gap > share(from).weight / 10,
      let i = balanced(from: from, of: node).filter({
        !isBusy(shards[$0]) && weight(shards[$0]) <= gap * 2 / 3 && !wouldReturn($0, to: from)
      })
      .max(by: { (alignment($0, with: to), shards[$0].bytes) < (alignment($1, with: to), shards[$1].bytes) })
    else { return false }
    move(i, from, to, "\(from.laneName) has more replicas or bytes than \(to.laneName)")
    return true
  }

  private func extremes(of node: NodeView, _ measure: (Share) -> Int) -> (from: Member, to: Member)? {
    func isLess(_ a: LaneView, _ b: LaneView) -> Bool { measure(share(a.member)) < measure(share(b.member)) }
    guard let from = node.lanes.max(by: isLess), let to = node.lanes.filter(\.isAvailable).min(by: isLess) else {
      return nil
    }
    return (from.member, to.member)
  }

  private func movable(from lane: Member, within node: NodeView) -> [Int] {
    let bytesMax = copyBytesMax(on: node)
    return shards.indices.filter { i in
      shards[i].voters.contains(lane) && isFree(i) && !shards[i].isUnsettled && shards[i].sinceJob >= settings.coolDown
        && shards[i].bytes <= bytesMax && (!isBusy(shards[i]) || shards[i].busyFor >= settings.coolDown)
        && (!shards[i].hasLongTransaction || shards[i].leader != lane.node)
        && shards[i].voters.allSatisfy { nodes.host(of: $0)?.state ?? .dead < .down }
    }
  }

  /// Returns the size of the largest shard that may exist twice on the node, beside the copies of running moves. The copy's pages
  /// may be half full. Copies of one percent of the disk are allowed even on a full node.
  private func copyBytesMax(on node: NodeView) -> UInt64 {
    guard let disk = node.disk else { return .max }
    let arriving = shards.reduce(UInt64(0)) { $0 + ($1.arriving.contains(where: node.has) ? $1.bytes : 0) }
    let bytes = (UInt64(max(1, settings.diskShedsFrom - Int(disk.percent))) << disk.scale) / 2
    return bytes - min(bytes, arriving)
  }

  private mutating func move(_ i: Int, _ from: Member, _ to: Member, _ reason: String) {
    decide(i, .move(voters: shards[i].voters.map { $0 == from ? to : $0 }.sorted()), reason)
  }
}

extension Member {
  /// The name with the lane's number, even for lane 0.
  fileprivate var laneName: String { "\(node.host).\(node.lane.rawValue)" }
}
