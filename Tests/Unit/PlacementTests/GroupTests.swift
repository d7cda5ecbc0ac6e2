import FSPlacement
import FSPrimitives
import FSRaft
import Testing

/// A cluster that applies every decision immediately. Shard 0 has a database's catalog, and n1 leads it.
private struct World {
  var nodes: [NodeView] = []
  var shards: [ShardView] = []
  let settings = PlacementSettings()

  init(nodes count: Int, lanes: Int = 1, groups: Int = 0) {
    grow(to: count, lanes: lanes)
    shards = [ShardView(ShardID(0), voters: nodes.prefix(3).map(\.member), leader: NodeID(1))]
    shards[0].isDatabase = true
    create(groups, of: "hash")
  }

  mutating func grow(to count: Int, lanes: Int = 1) {
    for number in nodes.count..<count {
      let ids = (0..<lanes).compactMap { NodeID(laneName: "n\(number + 1).\($0)") }
      let members = ids.map { Member(node: $0, incarnation: Incarnation(1)) }
      var node = NodeView(members[0])
      node.lanes = members.map { LaneView($0) }
      nodes.append(node)
    }
  }

  mutating func create(_ count: Int, of family: String) {
    for _ in 0..<count {
      let voters = NewGroup(family: family, among: nodes, beside: shards).voters(3)
      var shard = ShardView(ShardID(UInt64(shards.count)), voters: voters.sorted(), leader: voters[0].node)
      shard.isDatabase = true
      shard.family = family
      shards.append(shard)
    }
  }

  mutating func setLoads(_ load: (Int) -> UInt64) {
    for i in shards.indices.dropFirst() { shards[i].load = load(i) }
  }

  /// Applies decisions until there are none, and returns the number of moves.
  @discardableResult
  mutating func converge() -> Int {
    var moves = 0
    for _ in 0..<200 {
      let taken = decisions
      if taken.isEmpty { return moves }
      for decision in taken {
        let i = Int(decision.shard.rawValue)
        if case .lead(let member) = decision.action { shards[i].leader = member.node }
        guard case .move(let voters) = decision.action else { continue }
        moves += 1
        shards[i].voters = voters
        shards[i].leader = (voters.first { $0.node.host == shards[i].leader?.host } ?? voters[0]).node
      }
    }
    Issue.record("the scheduler does not converge")
    return moves
  }

  var decisions: [Decision] { LaneScheduler(nodes: nodes, shards: shards, settings: settings).decisions(countMax: 200) }

  func leaders(of family: String = "hash") -> [Int] {
    nodes.map { node in shards.count { $0.family == family && $0.leader?.host == node.member.node } }
  }

  func replicas(of family: String = "hash") -> [Int] {
    nodes.map { node in shards.count { $0.family == family && $0.voters.contains(where: node.has) } }
  }
}

private func gap(_ counts: [Int]) -> Int { (counts.max() ?? 0) - (counts.min() ?? 0) }

@Suite struct GroupTests {
  @Test(arguments: [3, 4, 6, 12]) func newGroupsNeedNoBalancing(nodes: Int) {
    let world = World(nodes: nodes, groups: 12)
    #expect(world.leaders() == Array(repeating: 12 / nodes, count: nodes))
    #expect(world.replicas() == Array(repeating: 36 / nodes, count: nodes))
    #expect(world.decisions.isEmpty)
  }

  @Test func everyLaneLeadsOneGroupAndKeepsItUnderLoad() {
    var world = World(nodes: 3, lanes: 8, groups: 24)
    for lane in world.nodes.flatMap(\.lanes).map(\.member) {
      #expect(world.shards.dropFirst().count { $0.leader == lane.node } == 1)
      #expect(world.shards.dropFirst().count { $0.voters.contains(lane) } == 3)
    }
    world.setLoads { 2_000 + UInt64($0) }
    #expect(world.decisions.isEmpty)
  }

  @Test func aBusyGroupIsNotDrawnToTheLaneOfTheOracle() {
    var world = World(nodes: 3, lanes: 4, groups: 1)
    world.setLoads { _ in 5_000 }
    #expect(world.decisions.isEmpty && !world.shards[1].voters.contains { $0.node.isHost })
  }

  @Test(arguments: [0, 300, 600, 9_000] as [UInt64]) func newNodesLeadTheirShareAndGiveItBack(load: UInt64) {
    var world = World(nodes: 3, groups: 12)
    world.setLoads { load + load * UInt64($0 % 3) / 50 }
    world.grow(to: 6)
    #expect(world.converge() <= 20, "an even placement needs 18 moves")
    #expect(world.leaders() == [2, 2, 2, 2, 2, 2] && world.replicas() == [6, 6, 6, 6, 6, 6])
    for n in 3..<6 { world.nodes[n].state = .drained }
    world.converge()
    world.nodes.removeLast(3)
    world.converge()
    #expect(world.leaders() == [4, 4, 4] && world.replicas() == [12, 12, 12])
  }

  @Test func aLeaderPassesThroughAThirdNodeIfTwoShareNoGroup() {
    var world = World(nodes: 4, groups: 4)
    let placement: [(voters: [Int], leader: Int)] = [([0, 1], 0), ([0, 2], 0), ([1, 3], 1), ([2, 3], 2)]
    for (i, group) in placement.enumerated() {
      world.shards[i + 1].voters = group.voters.map { world.nodes[$0].member }
      world.shards[i + 1].leader = world.nodes[group.leader].member.node
      world.shards[i + 1].replicasWanted = 2
    }
    // Otherwise the catalog's shard would make n1 give a leader to a neighbor in any case.
    world.shards[0].leader = nil
    #expect(world.converge() == 0)
    #expect(world.leaders() == [1, 1, 1, 1])
  }

  @Test func anOverloadedNodeShedsGroupsOnlyAfterAWhile() {
    var world = World(nodes: 3, groups: 12)
    world.shards[0].load = 12_000
    world.shards[0].clientHome = ClientHome(node: NodeID(1), percent: 100, rate: 900, attractsLeader: true)
    world.setLoads { _ in 2_000 }
    for i in world.shards.indices { world.shards[i].busyFor = .seconds(10) }
    #expect(world.decisions.isEmpty)
    for i in world.shards.indices { world.shards[i].busyFor = .seconds(60) }
    world.converge()
    #expect(world.shards[0].leader == NodeID(1) && world.leaders()[0] == 1)
    world.shards[0].load = 0
    world.converge()
    #expect(world.leaders() == [4, 4, 4])
  }

  @Test func aBurstDoesNotTakeADatabaseFromClientsThatAreNotKnownYet() {
    var world = World(nodes: 3, groups: 12)
    world.shards[0].load = 1_000
    for i in world.shards.indices where world.shards[i].family != nil && world.shards[i].leader == NodeID(1) {
      world.shards[i].load = 450
    }
    world.shards[0].busyFor = .seconds(10)
    #expect(world.decisions.isEmpty)
    world.shards[0].busyFor = .seconds(60)
    #expect(world.decisions.first?.shard == world.shards[0].id)
  }

  @Test func largeGroupsAreExchangedForSmallOnes() {
    var world = World(nodes: 6, groups: 12)
    let first = world.nodes[0].member
    for i in world.shards.indices.dropFirst() where world.shards[i].voters.contains(first) {
      world.shards[i].bytes = 100 << 20
    }
    world.converge()
    let large = world.nodes.map { node in world.shards.count { $0.bytes > 0 && $0.voters.contains(node.member) } }
    #expect(gap(large) <= 1 && gap(world.replicas()) == 0 && gap(world.leaders()) == 0)
  }

  @Test(arguments: 0..<60 as Range<UInt64>) func anyClusterConvergesAndIsEvenWhenIdle(seed: UInt64) {
    var random = SeededRandom(seed: seed)
    var world = World(nodes: 3, groups: 1 + Int(random.below(30)))
    world.create(Int(random.below(30)), of: "schema")
    world.grow(to: 3 + Int(random.below(8)))
    for i in world.shards.indices {
      world.shards[i].bytes = 1 << random.below(26)
      world.shards[i].load = 1 << random.below(14)
    }
    world.converge()
    for i in world.shards.indices { world.shards[i].load = 0 }
    world.converge()
    for family in ["hash", "schema"] {
      #expect(gap(world.replicas(of: family)) <= 1 && gap(world.leaders(of: family)) <= 1)
    }
  }
}
