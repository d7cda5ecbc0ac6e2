import FSPlacement
import FSPrimitives
import FSRaft
import Testing

private func members(_ names: String...) -> [Member] {
  names.compactMap { NodeID(laneName: $0) }.map { Member(node: $0, incarnation: Incarnation(1)) }.sorted()
}

/// A cluster that applies every decision immediately. Initially lane 0 of n1, n2 and n3 has all shards.
private struct World {
  var nodes: [NodeView]
  var shards: [ShardView]
  var settings = PlacementSettings()

  init(lanes: [Int], shards: UInt64) {
    nodes = lanes.enumerated().map { index, count in
      var node = NodeView(members("n\(index + 1)")[0])
      node.lanes = (0..<count).map { LaneView(members("n\(index + 1).\($0)")[0]) }
      return node
    }
    self.shards = (0..<shards).map { ShardView(ShardID($0), voters: members("n1", "n2", "n3"), leader: NodeID(1)) }
  }

  var decisions: [Decision] { LaneScheduler(nodes: nodes, shards: shards, settings: settings).decisions(countMax: 200) }

  mutating func converge() {
    for _ in 0..<200 {
      let taken = decisions
      if taken.isEmpty { return }
      for decision in taken {
        let i = Int(decision.shard.rawValue)
        if case .lead(let member) = decision.action {
          #expect(shards[i].voters.contains(member))
          shards[i].leader = member.node
        }
        guard case .move(let voters) = decision.action else { continue }
        #expect(Set(voters.map(\.node.host)).count == voters.count)
        shards[i].voters = voters
        shards[i].leader = (voters.first { $0.node.host == shards[i].leader?.host } ?? voters[0]).node
      }
    }
    Issue.record("the scheduler does not converge")
  }

  /// The number of replicas in each lane of each node.
  var counts: [[Int]] { nodes.map { $0.lanes.map { lane in shards.count { $0.voters.contains(lane.member) } } } }
}

@Suite struct LaneSchedulerTests {
  @Test func replicasSpreadOverTheLanesOfEachNode() {
    var world = World(lanes: [4, 2, 1], shards: 8)
    world.converge()
    #expect(world.counts == [[2, 2, 2, 2], [4, 4], [8]])
  }

  @Test func theLeaderOfALongTransactionStaysInItsLane() {
    var world = World(lanes: [2, 2, 2], shards: 8)
    for i in world.shards.indices { world.shards[i].hasLongTransaction = true }
    world.converge()
    #expect(world.counts == [[8, 0], [4, 4], [4, 4]])
  }

  /// Each node has two shards of 30 % of its disk, except that the disk of n3 is four times as large.
  @Test func aShardStaysInItsLaneWithoutSpaceForASecondCopy() {
    var world = World(lanes: [2, 2, 2], shards: 2)
    for i in world.shards.indices { world.shards[i].bytes = 30 << 20 }
    for i in world.nodes.indices {
      world.nodes[i].disk = i < 2 ? DiskUse(percent: 60, scale: 20) : DiskUse(percent: 15, scale: 22)
    }
    world.converge()
    #expect(world.counts == [[2, 0], [2, 0], [1, 1]])
  }

  @Test func aNewNodeGetsItsShareInAllLanes() {
    var world = World(lanes: [2, 2, 2, 2], shards: 40)
    world.converge()
    #expect(world.counts.joined().allSatisfy { (13...17).contains($0) }, "\(world.counts)")
  }

  @Test func busyShardsGetLanesOfTheirOwn() {
    var world = World(lanes: [2, 2, 2], shards: 4)
    for i in 2..<4 { world.shards[i].voters = members("n1.1", "n2.1", "n3.1") }
    for i in 2..<4 { world.shards[i].leader = world.shards[i].voters[0].node }
    for i in 0..<2 { world.shards[i].load = 5_000 }
    world.converge()
    #expect(Set(world.shards[0].voters).isDisjoint(with: world.shards[1].voters))
    #expect(world.counts == [[2, 2], [2, 2], [2, 2]])
  }

  @Test func theMainDatabaseSharesTheLaneOfTheOracle() {
    var world = World(lanes: [4, 4, 4], shards: 4)
    #expect(
      LaneScheduler.initialVoters(3, among: world.nodes, turn: 1, isFirstDatabase: true) == members("n1", "n2", "n3"))
    for i in 0..<2 { world.shards[i].isDatabase = true }
    world.shards[0].bytes = 1 << 20
    world.converge()
    #expect(world.counts == [[1, 1, 1, 1], [1, 1, 1, 1], [1, 1, 1, 1]])
    #expect(world.shards[0].voters == members("n1", "n2", "n3"))

    // A large database is not copied for this.
    (world.shards[1].load, world.shards[1].bytes) = (5_000, 1 << 30)
    world.converge()
    #expect(!world.shards[1].voters.contains { $0.node.isHost })
    world.shards[1].bytes = 0
    world.converge()
    #expect(world.shards[1].voters == members("n1", "n2", "n3"))

    // It stays between two bursts of load.
    (world.shards[1].load, world.shards[1].sinceBusy) = (0, .seconds(60))
    world.converge()
    #expect(world.shards[1].voters == members("n1", "n2", "n3"))
    world.shards[1].load = 5_000

    // A second busy database gets a lane of its own, also if it is the busier one.
    world.shards[0].load = 6_000
    world.converge()
    #expect(Set(world.shards[0].voters).isDisjoint(with: world.shards[1].voters))
  }

  @Test func aLaneThatHasLeftIsReplacedOnItsNodeEvenWithoutBalancing() {
    var world = World(lanes: [1, 2, 1, 1], shards: 1)
    world.settings.balances = false
    world.shards[0].voters = members("n1", "n2.1", "n3.3")
    #expect(world.decisions.map(\.action) == [.move(voters: members("n1", "n2.1", "n3"))])
  }

  @Test func aShardKeepsOneLaneOnEachNode() {
    var world = World(lanes: [2, 2, 2], shards: 1)
    (world.shards[0].voters, world.shards[0].leader) = (members("n1", "n1.1", "n2"), NodeID(laneName: "n1.1"))
    #expect(world.decisions.map(\.action) == [.move(voters: members("n1.1", "n2"))])
    world.converge()
    #expect(world.shards[0].voters.count == 3)
  }

  @Test func anUnavailableLaneGetsNothing() {
    var world = World(lanes: [2, 2, 2], shards: 6)
    world.nodes[0].lanes[1].isAvailable = false
    world.converge()
    #expect(world.counts == [[6, 0], [3, 3], [3, 3]])
    #expect(LaneScheduler.initialVoters(3, among: world.nodes, turn: 1) == members("n1", "n2.1", "n3.1"))
  }

  @Test func namesOfLanes() {
    #expect(NodeID(laneName: "n2.3")?.description == "n2.3" && NodeID(laneName: "n2.0") == NodeID(2))
    #expect(NodeID(laneName: "n2.3")?.host == NodeID(2) && NodeID(laneName: "n2.3")?.lane == LaneID(3))
    for name in ["n2.", "n2.03", "n2.32", "n2.1.1", ".1", "n16777216"] { #expect(NodeID(laneName: name) == nil) }
    #expect(NodeID(name: "n2.1") == nil)
  }
}
