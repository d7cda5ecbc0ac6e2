import FSPrimitives
import FSStore
import Testing

import struct Foundation.Data

@testable import FSNode

/// A replica that cannot read its tree gets the leader's, keeps its log, and answers nothing meanwhile.
@Suite struct LostStateTests {
  /// Some hundred rows in pages on the disk.
  private func makeWorld(
    _ count: Int = 3, checkpointLogBytes: UInt64 = 100_000, scrubEvery: Nanoseconds = .zero
  ) throws -> Harness {
    var limits = NodeLimits()
    limits.checkpointLogBytes = checkpointLogBytes
    var room = Harness.Room(frames: 512, segmentBytes: 64 << 10)
    room.scrubEvery = scrubEvery
    let world = try Harness(count, limits: limits, room: room)
    let table = #"{"name":"t","columns":[{"name":"k","type":"text"},{"name":"v","type":"text"}],"primary_key":["k"]}"#
    world.request(try world.elect(), .createTable(body: Array(table.utf8)))
    for row in 0..<300 { try put(world, row) }
    world.pass(.seconds(1))
    return world
  }

  private func path(_ row: Int) -> RowPath { RowPath(table: "t", key: Array("row-\(1000 + row)".utf8)) }

  private func put(_ world: Harness, _ row: Int) throws {
    let body = "{\"v\":\"\(String(repeating: "\(row % 10)", count: 5000))\"}"
    let reply = world.reply(world.request(try world.leader(), .put(path(row), body: Array(body.utf8), .none)))
    try #require(
      reply?.status == 201 || reply?.status == 200, "row \(row): \(reply.map(String.init(describing:)) ?? "-")")
  }

  /// Turns a bit over in a leaf, and takes all out of memory. What reads all rows meets it.
  private func rot(_ machine: Harness.Machine) throws {
    for page in 2..<machine.node.storeStatistics.pages where machine.node.isCleanInMemory(PageID(UInt32(page))) {
      machine.node.lane.store.evict(PageID(UInt32(page)))
    }
    for count in 0..<200 {
      guard let (shard, page) = machine.node.pageOnDiskOnly(after: count), shard == Harness.rows else { continue }
      machine.files.pages[Int(page.fileOffset) + 9000] ^= 16
      return
    }
    Issue.record("no page of the table is on the disk only")
  }

  private func lost(_ machine: Harness.Machine) -> Bool {
    machine.notices.contains { if case .stateLost(Harness.rows, _) = $0 { true } else { false } }
  }

  private func restored(_ machine: Harness.Machine) -> Bool {
    machine.notices.contains { if case .stateRestored(Harness.rows, _) = $0 { true } else { false } }
  }

  private func expectEqual(_ world: Harness) throws {
    world.pass(.seconds(1))
    #expect(Set(world.machines.map { $0.node.rows.totals.stateHash }).count == 1)
    #expect(Set(world.machines.map(\.node.rows.appliedIndex)).count == 1)
    #expect(world.machines.allSatisfy { $0.node.failure == nil && $0.node.lostStates == 0 })
  }

  @Test func aFollowerWhoseTreeIsDamagedGetsAnother() throws {
    let world = try makeWorld()
    let leader = try world.leader()
    let follower = try #require(world.machines.first { $0 !== leader })
    try rot(follower)
    let last = follower.node.rows.raft.lastIndex
    for row in 0..<300 where !lost(follower) { try put(world, row) }
    try #require(lost(follower))
    #expect(follower.node.rows.raft.lastIndex > last, "it goes on to keep the log")
    let read = world.request(follower, .follower(.get(path(1), columns: nil)))
    #expect(world.reply(read)?.problem?.code == .notReady || restored(follower))
    for row in 0..<20 { try put(world, row) }
    world.pass(.seconds(5))
    #expect(restored(follower))
    #expect(follower.node.rows.installed == 0, "its log goes on")
    try expectEqual(world)
  }

  @Test func aLeaderWhoseTreeIsDamagedHandsOverAndItsReadsAreAnswered() throws {
    let world = try makeWorld()
    let leader = try world.leader()
    try rot(leader)
    for row in 0..<300 where !lost(leader) {
      let reply = world.reply(world.request(leader, .get(path(row), columns: nil)))
      world.pass(.milliseconds(300))
      #expect(reply?.status == 200 || lost(leader))
    }
    try #require(lost(leader))
    world.pass(.seconds(5))
    #expect(leader.replies.allSatisfy { [200, 201].contains($0.reply.status) }, "the new leader answers for it")
    #expect(restored(leader))
    try expectEqual(world)
  }

  /// The damage is found again by whoever reads there.
  @Test func aRestartBeforeTheOtherTreeIsHereBeginsAnew() throws {
    let world = try makeWorld()
    let leader = try world.leader()
    let index = try #require(world.machines.firstIndex { $0 !== leader })
    let follower = world.machines[index]
    try rot(follower)
    for row in 0..<300 where !lost(follower) { try put(world, row) }
    try #require(lost(follower))
    try world.restart(index)
    follower.notices = []
    for row in 0..<300 { try put(world, row) }
    world.pass(.seconds(5))
    try expectEqual(world)
  }

  /// Nobody uses the table, and all its replicas sleep.
  @Test func scrubbingMendsAnIdleTable() throws {
    let world = try makeWorld(scrubEvery: .seconds(10))
    let leader = try world.leader()
    let follower = try #require(world.machines.first { $0 !== leader })
    world.pass(.seconds(5))
    #expect(follower.node.rows.raft.isQuiescent)
    try rot(follower)
    world.pass(.seconds(40))
    #expect(lost(follower) && restored(follower))
    #expect(world.machines.allSatisfy { $0.node.failure == nil && $0.node.lostStates == 0 })
  }

  /// Turns a bit over in every page of the file that has these bytes, and takes all out of memory.
  private func rot(_ machine: Harness.Machine, pagesWith text: String) {
    let mark = Array(text.utf8)
    for number in 2..<machine.node.storeStatistics.pages {
      let page = PageID(UInt32(number))
      if machine.node.isCleanInMemory(page) { machine.node.lane.store.evict(page) }
      let start = Int(page.fileOffset)
      if Data(machine.files.pages[start..<start + Store.pageBytes]).range(of: Data(mark)) != nil {
        machine.files.pages[start + 9000] ^= 16
      }
    }
  }

  /// Rows 20, 120 and 220 get values by which their pages are found, of so many bytes.
  private func makeMarkedWorld(valueBytes: Int) throws -> Harness {
    let world = try makeWorld(scrubEvery: .seconds(2))
    for row in 0..<300 {
      let body = "{\"v\":\"mark-\(row)-\(String(repeating: "m", count: row % 100 == 20 ? valueBytes : 1000))\"}"
      world.request(try world.leader(), .put(path(row), body: Array(body.utf8), .none))
    }
    for machine in world.machines { machine.node.checkpointer.requestCheckpoints(2) }
    world.pass(.seconds(3))
    return world
  }

  private func saw(_ step: SalvageStep, _ world: Harness) -> Bool {
    world.machines.contains { $0.notices.contains(.salvage(Harness.rows, step)) }
  }

  /// In a leaf, and in the pages of a long value.
  @Test(arguments: [1000, 40_000]) func whereEachReplicaLostAnotherPageTheyPutThemTogether(valueBytes: Int) throws {
    let world = try makeMarkedWorld(valueBytes: valueBytes)
    let hash = world.machines[0].node.rows.totals.stateHash
    for (machine, row) in zip(world.machines, [20, 120, 220]) { rot(machine, pagesWith: "mark-\(row)-") }
    world.pass(.seconds(15))
    #expect(world.machines.allSatisfy(lost) && saw(.fits, world))
    try expectEqual(world)
    #expect(world.machines[0].node.rows.totals.stateHash == hash)
    for row in [20, 120, 220] {
      #expect(world.reply(world.request(try world.leader(), .get(path(row), columns: nil)))?.status == 200)
    }
  }

  @Test func aRangeThatIsAdoptedLosesWhatTheOtherLacks() throws {
    let node = try makeWorld(1).machines[0].node
    let before = node.rows.totals
    func leaf(from start: [UInt8]) throws -> SalvagedRange {
      try node.lane.store.salvage(Harness.rows, from: start, before: nil, damaged: [])
    }
    let first = try leaf(from: [0])
    let second = try leaf(from: try #require(first.end))
    try RangeAdoption(from: [0], rows: [], before: second.end).carryOut(on: node.rows.machine, node.lane.store)
    #expect((1..<before.rows).contains(node.rows.totals.rows))
    let rows = try #require(first.rows) + #require(second.rows)
    try RangeAdoption(from: [0], rows: rows, before: second.end).carryOut(on: node.rows.machine, node.lane.store)
    #expect(node.rows.totals == before)
  }

  @Test func whatAllReplicasLostIsNotMadeUpAndIsReadAgainLater() throws {
    let world = try makeMarkedWorld(valueBytes: 1000)
    for machine in world.machines { rot(machine, pagesWith: "mark-120-") }
    world.pass(.seconds(10))
    let read = world.request(world.machines[0], .get(path(120), columns: nil), timeout: .seconds(1))
    world.pass(.seconds(2))
    #expect(world.reply(read)?.problem?.retry == .later)
    #expect(saw(.began, world) && world.machines.allSatisfy { $0.node.lostStates == 1 && $0.node.failure == nil })
    // The same bit turns back.
    rot(world.machines[1], pagesWith: "mark-120-")
    world.pass(.seconds(20))
    #expect(saw(.doesNotFit, world))
    try expectEqual(world)
  }

  /// A block of the log that others say was durable.
  private func loseLogBlock(_ machine: Harness.Machine, back: Int = 4) throws {
    func blocks(_ bytes: [UInt8]) -> [(use: UInt64, offset: Int)] {
      var (found, offset): ([(use: UInt64, offset: Int)], Int) = ([], 0)
      while offset + 4096 <= bytes.count, bytes[offset..<offset + 4].elementsEqual("FSJB".utf8) {
        let (length, use) = bytes.withUnsafeBytes { raw in
          (
            raw.load(fromByteOffset: offset + 12, as: UInt32.self),
            raw.load(fromByteOffset: offset + 40, as: UInt64.self)
          )
        }
        if let first = found.first, first.use != use { break }
        found.append((use, offset))
        offset += Int(length)
      }
      return found
    }
    let found = machine.files.segments.map { blocks($0.bytes) }
    let newest = try #require(found.indices.max { (found[$0].first?.use ?? 0) < (found[$1].first?.use ?? 0) })
    let block = try #require(found[newest].suffix(back).first)
    machine.files.segments[newest].bytes[block.offset + 300] ^= 1
  }

  @Test func aNodeThatLostPartOfItsLogGetsItFromTheLeader() throws {
    let world = try makeWorld(checkpointLogBytes: 1 << 30)
    let leader = try world.leader()
    let index = try #require(world.machines.firstIndex { $0 !== leader })
    let follower = world.machines[index]
    for row in 0..<5 { try put(world, row) }
    try loseLogBlock(follower)
    try world.restart(index)
    #expect(follower.node.losses.count == 1 && follower.node.lostLogs > 0)
    let installed = follower.node.rows.installed
    world.pass(.milliseconds(200))
    // Others lead, and requests that come here get there.
    let body = Array(#"{"v":"through the one that has lost some"}"#.utf8)
    let reply = world.reply(world.request(follower, .put(path(1), body: body, .none)))
    #expect(reply?.status == 200)
    world.pass(.seconds(5))
    #expect(follower.node.lostLogs == 0 && follower.node.rows.installed == installed, "entries are enough")
    try expectEqual(world)
    // The next start finds the damage, and what came behind it.
    try world.restart(index)
    #expect(follower.node.losses.count == 1 && follower.node.lostLogs == 0)
    try put(world, 7)
    try expectEqual(world)
  }

  @Test func whereAMajorityLostPartOfItsLogTheOneThatHasAllLeads() throws {
    let world = try makeWorld(checkpointLogBytes: 1 << 30)
    for row in 0..<5 { try put(world, row) }
    world.pass(.seconds(1))
    for index in 0..<2 { try loseLogBlock(world.machines[index]) }
    for index in world.machines.indices { try world.restart(index) }
    #expect(world.machines.map { $0.node.lostLogs > 0 } == [true, true, false])
    world.pass(.seconds(5))
    let leader = try world.leader()
    #expect(leader === world.machines[2] && world.machines.allSatisfy { $0.node.lostLogs == 0 })
    try put(world, 7)
    try expectEqual(world)
  }

  @Test func whereEachReplicaLostAnotherPartTheyPutItTogether() throws {
    let world = try makeWorld(checkpointLogBytes: 1 << 30)
    for row in 0..<20 { try put(world, row) }
    world.pass(.seconds(1))
    for (index, back) in [5, 9, 13].enumerated() { try loseLogBlock(world.machines[index], back: back) }
    for index in world.machines.indices { try world.restart(index) }
    #expect(world.machines.allSatisfy { $0.node.lostLogs > 0 })
    world.pass(.seconds(8))
    #expect(world.machines.allSatisfy { $0.node.lostLogs == 0 })
    try put(world, 7)
    try expectEqual(world)
  }

  @Test func theOnlyReplicaThatLostPartOfItsLogDoesNotStart() throws {
    let world = try makeWorld(1, checkpointLogBytes: 1 << 30)
    try loseLogBlock(world.machines[0])
    #expect(throws: OpenError.self) { try world.restart(0) }
  }

  @Test func theOnlyReplicaEndsTheNode() throws {
    let world = try makeWorld(1)
    let node = world.machines[0]
    try rot(node)
    for row in 0..<300 where node.node.failure == nil { world.request(node, .get(path(row), columns: nil)) }
    #expect(node.node.failure?.text.contains("is damaged") == true)
  }
}
