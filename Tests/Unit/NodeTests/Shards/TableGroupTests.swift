import FSPrimitives
import FSRaft
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Each table has its own Raft group, which is created and dropped with the table and is quiescent while idle.
@Suite struct TableGroupTests {
  private let world: Harness

  init() throws {
    world = try Harness(3)
    _ = try world.elect()
  }

  private func creation(_ name: String) -> Operation {
    let text =
      #"{"name":"\#(name)","columns":[{"name":"k","type":"text"},{"name":"v","type":"int64"}],"primary_key":["k"]}"#
    return .createTable(body: Array(text.utf8))
  }

  private func create(_ name: String, at machine: Int = 0) {
    let id = world.request(world.machines[machine], creation(name))
    world.pass(.milliseconds(50))
    #expect(world.reply(id)?.status == 201)
  }

  private func drop(_ name: String, at machine: Int = 0) {
    let id = world.request(world.machines[machine], .dropTable(name))
    world.pass(.milliseconds(50))
    #expect(world.reply(id)?.status == 204)
  }

  private func put(_ name: String, _ value: Int, at machine: Int = 0) -> NodeReply? {
    let path = RowPath(table: name, key: Array("a".utf8))
    let id = world.request(world.machines[machine], .put(path, body: Array("{\"v\":\(value)}".utf8), .none))
    world.pass(.milliseconds(50))
    return world.reply(id)
  }

  private func get(_ name: String, at machine: Int = 0) -> NodeReply? {
    let id = world.request(world.machines[machine], .get(RowPath(table: name, key: Array("a".utf8)), columns: nil))
    world.pass(.milliseconds(50))
    return world.reply(id)
  }

  private func raft(_ machine: Harness.Machine, _ name: String) throws -> RaftGroup {
    let table = try #require(machine.node.lane.system.machine.catalog.table(named: name))
    return try #require(machine.node.replicaSet.replica(table.id.shard)).raft
  }

  /// The followers learn of the drop only with the next heartbeat.
  @Test func aTableThatWasJustDroppedIsNotFoundAtAnyNode() {
    create("t")
    let dropped = world.request(world.machines[0], .dropTable("t"))
    for _ in 0..<20 where world.reply(dropped) == nil { world.pass(.milliseconds(5)) }
    let requests = world.machines.map { world.request($0, Harness.put(1)) }
    world.pass(.milliseconds(500))
    #expect(requests.allSatisfy { world.reply($0)?.problem?.code == .tableNotFound })
  }

  @Test func aHundredTablesAreCreatedAtOnceAndDroppedAtOnce() {
    func all(_ operation: (String) -> Operation) -> [UInt16?] {
      let requests = (0..<100).map { world.begin(world.machines[$0 % 3], operation("t\($0)")) }
      world.pass(.seconds(1))
      return requests.map { world.reply($0)?.status }
    }
    #expect(all(creation).allSatisfy { $0 == 201 })
    #expect(world.machines.allSatisfy { $0.node.shards.count == 101 })
    #expect(all(Operation.dropTable).allSatisfy { $0 == 204 })
    #expect(world.machines.allSatisfy { $0.node.shards == [Node.systemShard] })
  }

  @Test func aTableCanBeUsedEverywhereOnceItIsCreated() {
    for (number, name) in ["a", "b", "c"].enumerated() {
      create(name, at: number)
      for machine in 0..<3 { #expect(put(name, machine, at: machine).map { $0.status / 100 } == 2) }
    }
    #expect(world.machines.allSatisfy { $0.node.shards.count == 4 })
  }

  @Test func aDroppedTableLeavesNothing() throws {
    create("a")
    create("b")
    #expect(put("a", 1)?.status == 201)
    drop("a", at: 1)
    world.pass(.milliseconds(100))
    #expect(world.machines.allSatisfy { $0.node.shards.count == 2 })
    #expect(put("a", 1, at: 2)?.problem?.code == .tableNotFound)
    // A restart neither restores the dropped table nor fails because it is missing.
    world.pass(.seconds(2))
    try world.restart(0)
    world.pass(.seconds(2))
    #expect(world.machines.allSatisfy { $0.node.shards.count == 2 })
    #expect(put("b", 1)?.status == 201)
  }

  @Test func aTableSurvivesARestartWithoutACheckpoint() throws {
    create("a")
    #expect(put("a", 5)?.status == 201)
    for machine in 0..<3 { try world.restart(machine) }
    world.pass(.seconds(2))
    #expect(get("a")?.body.contains(UInt8(ascii: "5")) == true)
  }

  @Test func etagsIncreaseAcrossTables() throws {
    create("a")
    create("b")
    var etags: [Timestamp] = []
    for step in 0..<12 { etags.append(try #require(put(step % 2 == 0 ? "a" : "b", step, at: step % 3)?.etag)) }
    #expect(etags == etags.sorted() && Set(etags).count == etags.count)
  }

  @Test func aBatchOverTwoTablesIsAppliedEntirelyOrNotAtAll() {
    create("a")
    create("b")
    func batch(endingWith second: String) -> NodeReply? {
      let body = #"{"operations":[{"op":"put","table":"a","key":"a","row":{"v":1}},\#(second)]}"#
      let id = world.request(world.machines[1], .batch(body: Array(body.utf8)))
      world.pass(.milliseconds(200))
      return world.reply(id)
    }
    let problem = batch(endingWith: #"{"op":"delete","table":"b","key":"a"}"#)?.problem
    #expect(problem?.code == .rowNotFound && problem?.table == "b" && problem?.operation == 1)
    #expect(get("a")?.problem?.code == .rowNotFound)
    #expect(batch(endingWith: #"{"op":"put","table":"b","key":"a","row":{"v":1}}"#)?.status == 200)
    let (first, second) = (get("a")?.etag, get("b")?.etag)
    #expect(first != nil && first == second)
  }

  // MARK: Quiescence

  @Test func anIdleTableQuiescesAndWakesOnUse() throws {
    create("a")
    #expect(put("a", 1)?.status == 201)
    world.pass(.seconds(3))
    #expect(try world.machines.allSatisfy { try raft($0, "a").isQuiescent })
    #expect(world.machines.allSatisfy { !$0.node.raft.isQuiescent })
    // No replica campaigns, however long the group is quiescent.
    let term = try raft(world.machines[0], "a").term
    world.pass(.seconds(20))
    #expect(try world.machines.allSatisfy { try raft($0, "a").term == term && raft($0, "a").isQuiescent })
    #expect(get("a", at: 2)?.status == 200)
    #expect(put("a", 2, at: 1)?.status == 200)
    #expect(try world.machines.contains { try !raft($0, "a").isQuiescent })
  }

  @Test func aQuiescentTableElectsANewLeaderWhenItsLeaderIsSilent() throws {
    create("a")
    world.pass(.seconds(3))
    let leader = try #require(try world.machines.first { try raft($0, "a").isLeader })
    world.isolated = [leader.identity.node.rawValue]
    world.pass(.milliseconds(1500))
    let others = world.machines.filter { $0 !== leader }
    #expect(try others.contains { try raft($0, "a").isLeader })
    // The group becomes quiescent again without the isolated node.
    world.pass(.seconds(3))
    #expect(try others.allSatisfy { try raft($0, "a").isQuiescent })
    world.isolated = []
    world.pass(.seconds(1))
    #expect(try !raft(leader, "a").isLeader)
    #expect(put("a", 1, at: 0)?.status == 201)
  }

  @Test func aTableThatIsReadStaysAwake() throws {
    create("a")
    #expect(put("a", 1)?.status == 201)
    for _ in 0..<60 { #expect(get("a")?.status == 200) }
    #expect(try !raft(world.machines[0], "a").isQuiescent)
  }

  @Test func aFormerLeaderHasNoMembershipWorkPending() throws {
    create("a")
    world.pass(.seconds(3))
    let leader = try #require(try world.machines.first { try raft($0, "a").isLeader })
    let system = try #require(world.machines.first { $0.node.isLeader })
    let gone = try #require(world.machines.first { $0 !== leader && $0 !== system })
    _ = world.request(system, .changeMembers(.nodes(add: [], remove: [gone.identity.node])))
    // The leader has woken the followers and is about to change the configuration.
    #expect(try !raft(leader, "a").isQuiescent && raft(leader, "a").configuration.voters.count == 3)
    world.isolated = [leader.identity.node.rawValue]
    world.pass(.seconds(3))
    #expect(try !raft(leader, "a").isLeader)
    #expect(leader.node.nextDeadline > world.now)
  }

  @Test func quiescentTablesFollowMembershipChanges() throws {
    create("a")
    world.pass(.seconds(3))
    let leader = try world.leader()
    let gone = try #require(world.machines.first { $0 !== leader && !$0.node.isLeader })
    let system = try #require(world.machines.first { $0.node.isLeader })
    let id = world.request(system, .changeMembers(.nodes(add: [], remove: [gone.identity.node])))
    #expect(world.reply(id)?.status == 202)
    world.pass(.seconds(2))
    #expect(try raft(system, "a").configuration.voters.count == 2)
  }
}
