import FSPlacement
import FSPrimitives
import FSRaft
import Testing

private func members(_ numbers: UInt32...) -> [Member] {
  numbers.map { Member(node: NodeID($0), incarnation: Incarnation(1)) }
}

/// A cluster that applies every decision immediately. Initially n1, n2 and n3 have all shards, and n1 leads them.
private struct World {
  var nodes: [NodeView]
  var shards: [ShardView]
  var settings = PlacementSettings()
  /// The disk size of each node in bytes, if reported. Rows take 1.5 times their size on disk.
  var disks: [UInt64] = []

  init(nodes: UInt32, shards: UInt64) {
    self.nodes = (1...nodes).map { NodeView(members($0)[0]) }
    self.shards = (0..<shards).map { ShardView(ShardID($0), voters: members(1, 2, 3), leader: NodeID(1)) }
  }

  var decisions: [Decision] { Scheduler(nodes: nodes, shards: shards, settings: settings).decisions(countMax: 200) }

  mutating func measureDisks() {
    for (n, size) in disks.enumerated() {
      let used = shards.filter { $0.voters.contains(nodes[n].member) }.reduce(0) {
        $0 + ($1.bytes + $1.retainedBytes) * 3 / 2
      }
      nodes[n].disk = DiskUse(used: used, free: size - min(size, used))
    }
  }

  /// Applies decisions until there are none, and returns the number of replicas moved.
  @discardableResult
  mutating func converge() -> Int {
    var moves = 0
    for _ in 0..<100 {
      measureDisks()
      let taken = decisions
      if taken.isEmpty { return moves }
      for decision in taken {
        let i = Int(decision.shard.rawValue)
        if case .lead(let member) = decision.action { shards[i].leader = member.node }
        guard case .move(let voters) = decision.action else { continue }
        (shards[i].voters, moves) = (voters, moves + 1)
        if !voters.contains(where: { $0.node == shards[i].leader }) { shards[i].leader = voters[0].node }
      }
    }
    Issue.record("the scheduler does not converge")
    return moves
  }

  /// Returns the largest deviation of a node from the mean, as a fraction of the mean.
  func deviation(_ measure: (ShardView, Member) -> UInt64) -> Double {
    let sums = nodes.map { node in Double(shards.reduce(0) { $0 + measure($1, node.member) }) }
    let mean = sums.reduce(0, +) / Double(sums.count)
    return sums.map { abs($0 - mean) / mean }.max() ?? 0
  }
}

@Suite struct SchedulerTests {
  @Test func aBalancingDecisionReportsItsGain() {
    // 4, 4, 4 and 0 replicas become 3, 4, 4 and 1.
    let reason = World(nodes: 4, shards: 4).decisions.first?.reason
    #expect(reason == "n1 has 4 replicas, n4 has 0; this changes the imbalance from 57.7 % to 40.8 %")
  }

  @Test func isBalancedIgnoresCoolDownsAndSplits() {
    var world = World(nodes: 4, shards: 4)
    var isBalanced: Bool { LaneScheduler.isBalanced(world.shards, among: world.nodes, settings: world.settings) }
    for i in world.shards.indices { world.shards[i].sinceJob = .zero }
    #expect(world.decisions.isEmpty && !isBalanced)
    for i in world.shards.indices { world.shards[i].sinceJob = .seconds(10) }
    world.converge()
    world.shards[0].splitKey = [1]
    #expect(!world.decisions.isEmpty && isBalanced)
  }

  @Test func aSuspectNodeReceivesReplicasOnlyForRepair() {
    var world = World(nodes: 4, shards: 4)
    world.nodes[3].state = .suspect
    #expect(world.decisions.isEmpty)
    world.nodes[2].state = .dead
    #expect(world.decisions.map(\.action) == Array(repeating: .move(voters: members(1, 2, 4)), count: 4))
  }

  @Test func aNodeIsSuspectFromItsSecondOutageUntilItIsStable() {
    var silences = FlapDetector()
    let story: [(second: UInt64, NodeView.State, isSuspect: Bool)] = [
      (0, .down, false), (1, .up, false), (2, .down, false), (3, .up, false), (33, .down, false), (34, .up, false),
      (63, .down, true), (200, .down, true), (201, .up, true), (230, .up, true), (231, .up, false),
    ]
    for (second, state, isSuspect) in story {
      silences.observe([NodeView(members(1)[0], state)], at: .zero + .seconds(second), period: .seconds(30))
      #expect(silences.isSuspect(members(1)[0]) == isSuspect, "at \(second) s")
    }
  }

  @Test func twoNewNodesGetTheirShareWithFewMoves() {
    var (world, random) = (World(nodes: 5, shards: 300), SeededRandom(seed: 1))
    world.settings.leadersSlack = 2
    for i in world.shards.indices { world.shards[i].bytes = random.below(1 << (14 + random.below(9))) }
    #expect(world.converge() < 400, "a perfect balance needs at least 360 moves")
    #expect(world.deviation { $0.voters.contains($1) ? 1 : 0 } < 0.1)
    #expect(world.deviation { $0.voters.contains($1) ? $0.bytes : 0 } < 0.1)
    #expect(world.deviation { $0.leader == $1.node ? 1 : 0 } < 0.1)
  }

  @Test func shardsCreatedTogetherAreLedByAllNodes() {
    var world = World(nodes: 3, shards: 600)
    world.converge()
    for first in stride(from: 0, to: 600, by: 100) {
      for node in world.nodes {
        let led = world.shards[first..<first + 100].count { $0.leader == node.member.node }
        #expect((20...50).contains(led), "\(node.member) leads \(led) of the hundred from \(first) on")
      }
    }
  }

  @Test(arguments: 0..<40 as Range<UInt64>) func anyClusterConvergesWithMaximalZoneSpread(seed: UInt64) {
    var random = SeededRandom(seed: seed)
    var world = World(nodes: 3 + UInt32(random.below(5)), shards: 1 + random.below(40))
    world.settings.leadersSlack = 1
    for n in world.nodes.indices { world.nodes[n].labels.zone = "\(random.below(3))" }
    for i in world.shards.indices {
      (world.shards[i].bytes, world.shards[i].load) = (1 << random.below(28), 1 << random.below(14))
    }
    world.converge()
    for shard in world.shards {
      #expect(
        Set(world.nodes.filter { shard.voters.contains($0.member) }.map(\.labels.zone))
          == Set(world.nodes.map(\.labels.zone)))
    }
  }

  @Test(arguments: 0..<40 as Range<UInt64>) func replicasSpreadOverDatacentersAndLeadersGoWherePreferred(seed: UInt64) {
    var random = SeededRandom(seed: seed)
    var world = World(nodes: 4 + UInt32(random.below(5)), shards: 1 + random.below(40))
    world.settings.leadersSlack = 1
    for n in world.nodes.indices {
      world.nodes[n].labels = NodeLabels(
        datacenter: "\(random.below(3))", zone: "\(random.below(3))", prefersLeading: random.chance(1, outOf: 3))
    }
    for i in world.shards.indices { world.shards[i].load = 1 << random.below(14) }
    world.converge()
    for shard in world.shards {
      let voters = world.nodes.filter { shard.voters.contains($0.member) }
      #expect(Set(voters.map(\.labels.datacenter)) == Set(world.nodes.map(\.labels.datacenter)))
      let preferred = voters.filter(\.labels.prefersLeading).map(\.member.node)
      #expect(preferred.isEmpty || preferred.contains { $0 == shard.leader })
    }
  }

  @Test func aPreferredNodeThatIsDrainedOrDegradedGetsNoLeaders() {
    var world = World(nodes: 3, shards: 1)
    world.nodes[2].labels.prefersLeading = true
    #expect(world.decisions.map(\.action) == [.lead(members(3)[0])])
    for state in [NodeView.State.drained, .degraded] {
      world.nodes[2].state = state
      #expect(world.decisions.isEmpty)
    }
  }

  @Test func aSilentNodeIsReplacedOnlyWhenDeadAndAReplacementExists() {
    var world = World(nodes: 4, shards: 1)
    world.nodes[2].state = .down
    #expect(world.decisions.isEmpty)
    world.nodes[2].state = .dead
    #expect(
      world.decisions == [
        Decision(shard: ShardID(0), action: .move(voters: members(1, 2, 4)), reason: "n3 has been down for 300 s")
      ])
    world.nodes[3].state = .down
    #expect(world.decisions.isEmpty)
    world.nodes.removeLast(2)
    #expect(world.decisions.map(\.action) == [.move(voters: members(1, 2))])
  }

  @Test func aNodeGetsFewLargeShardsAtATime() {
    var world = World(nodes: 4, shards: 100)
    #expect(world.decisions.count == 48)
    for i in world.shards.indices { world.shards[i].bytes = 60 << 20 }
    #expect(world.decisions.count == 3)
    world.nodes[3].state = .degraded
    #expect(world.converge() == 0)
  }

  @Test(arguments: 0..<40 as Range<UInt64>) func smallDisksAreRelievedAndGetNoMoreThanFits(seed: UInt64) {
    var random = SeededRandom(seed: seed)
    var world = World(nodes: 6, shards: 20 + random.below(60))
    for i in world.shards.indices { world.shards[i].bytes = random.below(1 << (16 + random.below(11))) }
    for i in stride(from: 0, to: world.shards.count, by: 5) { world.shards[i].retainedBytes = random.below(1 << 26) }
    let all = world.shards.reduce(0) { $0 + ($1.bytes + $1.retainedBytes) * 3 / 2 }
    world.disks = [all, 4 * all, 4 * all, all / (3 + random.below(20)), 4 * all, 4 * all]
    world.measureDisks()
    #expect(world.decisions.first?.reason.hasPrefix("the disk of n1 is 100 % full") == true)
    world.converge()
    #expect(world.nodes.allSatisfy { $0.disk?.percent ?? 100 < 90 } && world.nodes[3].disk?.percent ?? 100 <= 80)
  }

  @Test func aNearlyFullDiskGetsAReplicaOnlyAsALastResort() {
    var world = World(nodes: 5, shards: 1)
    (world.nodes[2].state, world.nodes[3].disk) = (.dead, DiskUse(percent: 85, scale: 30))
    #expect(world.decisions.map(\.action) == [.move(voters: members(1, 2, 5))])
    #expect(Scheduler.initialVoters(3, among: world.nodes, turn: 3) == members(1, 2, 5))
    world.nodes.removeLast()
    #expect(world.decisions.map(\.action) == [.move(voters: members(1, 2, 4))])
  }

  @Test func aZoneGetsReplicasUntilItsDiskWouldShedThem() {
    var world = World(nodes: 4, shards: 0)
    for (n, zone) in ["a", "a", "b", "c"].enumerated() { world.nodes[n].labels.zone = zone }
    for (percent, initialVoters) in [(UInt8(85), members(1, 3, 4)), (90, members(1, 2, 3))] {
      world.nodes[3].disk = DiskUse(percent: percent, scale: 30)
      #expect(Scheduler.initialVoters(3, among: world.nodes, turn: 0) == initialVoters)
    }
  }

  @Test func incomingMovesDoNotTriggerShedding() {
    var world = World(nodes: 4, shards: 2)
    (world.shards[0].bytes, world.shards[1].bytes, world.shards[1].hasJob) = (1 << 20, 9 << 20, true)
    world.shards[1].arriving = members(1)
    world.nodes[0].disk = DiskUse(percent: 73, scale: 20)
    #expect(!world.decisions.contains { $0.reason.contains("disk") })
  }

  @Test func busyShardsGetDifferentLeadersButASingleOneStays() {
    var world = World(nodes: 3, shards: 3)
    world.shards[0].load = 9000
    #expect(world.decisions.isEmpty)
    (world.shards[1].load, world.shards[2].load) = (8000, 7000)
    world.converge()
    #expect(Set(world.shards.map(\.leader)).count == 3)
  }

  @Test func aLeaderMovesOnlyForALoadThatHasLasted() {
    var world = World(nodes: 3, shards: 3)
    for i in world.shards.indices {
      world.shards[i].load = 9000
      world.shards[i].busyFor = .seconds(1)
    }
    world.converge()
    #expect(world.shards.allSatisfy { $0.leader == NodeID(1) })
    for i in world.shards.indices { world.shards[i].busyFor = world.settings.coolDown }
    world.converge()
    #expect(Set(world.shards.map(\.leader)).count == 3)
  }

  @Test func onlyADrainMovesTheLeaderOfALongTransaction() {
    var world = World(nodes: 4, shards: 40)
    for i in world.shards.indices {
      world.shards[i].load = i < 3 ? 9000 : 0
      world.shards[i].hasLongTransaction = true
    }
    #expect(world.converge() > 0, "followers still move")
    #expect(world.shards.allSatisfy { $0.leader == NodeID(1) })
    world.nodes[0].state = .drained
    world.converge()
    #expect(world.shards.allSatisfy { $0.leader != NodeID(1) })
  }

  @Test func aDrainedNodeLeadsNothingEvenWithBalancingOff() {
    var world = World(nodes: 4, shards: 50)
    world.settings.balances = false
    #expect(world.decisions.isEmpty)
    world.nodes[0].state = .drained
    #expect(world.converge() == 0)
    #expect(world.shards.count { $0.leader == NodeID(2) } == 25 && world.shards.count { $0.leader == NodeID(3) } == 25)
  }

  @Test func neighboursMergeWhenSmallAndQuietForLong() {
    var world = World(nodes: 3, shards: 2)
    world.shards[1].mayMerge = true
    #expect(world.decisions.map(\.action) == [.merge(right: ShardID(1))])
    let hindrances: [(inout [ShardView]) -> Void] = [
      { $0[0].sinceBusy = .seconds(60) }, { $0[1].sinceJob = .seconds(60) }, { $0[0].bytes = 33 << 20 },
      { $0[1].bytes = 5 << 20 },
    ]
    for hinder in hindrances {
      var other = world
      hinder(&other.shards)
      #expect(other.decisions.isEmpty)
    }
  }

  @Test func aSampleYieldsASplitKeyOnlyIfItDividesTheLoad() {
    func splitKey(_ key: (Int) -> Int) -> [UInt8]? {
      var sample = LoadSample()
      for number in 0..<200 { sample.add([UInt8(key(number))]) }
      return sample.splitKey
    }
    #expect(splitKey { $0 % 8 } == [4])
    #expect(splitKey { $0 % 10 == 0 ? $0 : 100 } == nil, "one hot key")
    #expect(splitKey { $0 } == nil, "keys that only grow")
  }

  @Test func aTableIsBusyOnItsOwnUnlessRequestsSpanTables() {
    func busiest(load: UInt64, _ key: (Int) -> [UInt8]) -> [UInt8]? {
      var sample = LoadSample()
      for number in 0..<200 { sample.add(key(number)) }
      return sample.busiestKey(load: load, loadMin: 1000)
    }
    #expect(busiest(load: 1400) { $0 % 4 == 0 ? [1] : [2] } == [2])
    #expect(busiest(load: 1200) { $0 % 4 == 0 ? [1] : [2] } == nil, "its share is below the limit")
    #expect(busiest(load: 9000) { $0 % 10 == 0 ? LoadSample.undivided : [2] } == nil)
  }
}

@Suite struct FollowingClientsTests {
  private func home(_ node: UInt32, attractsLeader: Bool = true) -> ClientHome {
    ClientHome(node: NodeID(node), percent: 97, rate: 40, attractsLeader: attractsLeader)
  }

  @Test func theLeaderMovesToItsClientsWithAReason() {
    var world = World(nodes: 3, shards: 1)
    world.shards[0].clientHome = home(2)
    #expect(world.decisions.map(\.action) == [.lead(members(2)[0])])
    #expect(world.decisions.first?.reason == "n2 runs 97 % of the database's transactions (40 per second)")
  }

  @Test func theLeaderStaysIfAnythingObjects() {
    let objections: [(inout World) -> Void] = [
      { $0.settings.balances = false }, { $0.nodes[1].state = .suspect }, { $0.nodes[1].state = .drained },
      { $0.nodes[0].labels.prefersLeading = true }, { $0.shards[0].hasLongTransaction = true },
      { $0.shards[0].sinceJob = .zero }, { $0.shards[0].clientHome?.attractsLeader = false },
    ]
    for (number, object) in objections.enumerated() {
      var world = World(nodes: 3, shards: 1)
      world.shards[0].clientHome = home(2)
      object(&world)
      #expect(world.decisions.isEmpty, "objection \(number)")
    }
  }

  @Test func balancingLeavesLeadersAndReplicasWithTheirClients() {
    var world = World(nodes: 5, shards: 60)
    for i in 0..<50 {
      world.shards[i].clientHome = home(4)
      world.shards[i].load = i < 10 ? 5_000 : 0
    }
    world.converge()
    #expect(world.shards.prefix(50).allSatisfy { $0.leader == NodeID(4) && $0.voters.count == 3 })
    for i in 0..<50 { world.shards[i].clientHome = nil }
    world.converge()
    #expect(world.shards.count { $0.leader == NodeID(4) } < 30)
  }

  @Test func aReplicaMovesToTheClientsOnlyIfItIsSmallAndKeepsItsZones() {
    var world = World(nodes: 4, shards: 1)
    for (n, zone) in ["a", "b", "c", "a"].enumerated() { world.nodes[n].labels.zone = zone }
    world.shards[0].clientHome = home(4)
    #expect(world.decisions.map(\.action) == [.move(voters: members(2, 3, 4))])
    world.shards[0].bytes = 2 << 30
    #expect(world.decisions.isEmpty)
  }

  @Test func fewerReplicasKeepTheLeader() {
    for leader: UInt32 in 1...5 {
      var world = World(nodes: 5, shards: 1)
      world.shards[0] = ShardView(ShardID(0), voters: members(1, 2, 3, 4, 5), leader: NodeID(leader))
      world.shards[0].replicasWanted = 1
      #expect(world.decisions.map(\.action) == [.move(voters: members(leader))])
    }
  }
}
