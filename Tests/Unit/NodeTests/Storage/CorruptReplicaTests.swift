import FSPrimitives
import FSStore
import Testing

import struct Foundation.Data

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// A replica whose tree is corrupt fetches the leader's tree. Meanwhile it keeps its log and serves no requests.
@Suite struct CorruptReplicaTests {
  /// Returns a cluster with a few hundred rows in pages on disk.
  private func makeWorld(
    _ count: Int = 3, checkpointLogBytes: UInt64 = 100_000, scrubEvery: Nanoseconds = .zero
  ) throws -> Harness {
    var limits = NodeLimits()
    limits.checkpointLogBytes = checkpointLogBytes
    var resources = Harness.Resources(frames: 512, segmentBytes: 64 << 10)
    resources.scrubEvery = scrubEvery
    let world = try Harness(count, limits: limits, resources: resources)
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

  /// Evicts all clean pages and flips a bit in one leaf on disk. Reading all rows hits the corruption.
  private func corrupt(_ machine: Harness.Machine) throws {
    for page in 2..<machine.node.storeStatistics.pages where machine.node.isCleanInMemory(PageID(UInt32(page))) {
      machine.node.lane.store.evict(PageID(UInt32(page)))
    }
    for count in 0..<200 {
      guard let (shard, page) = machine.node.pageOnDiskOnly(after: count), shard == Harness.rows else { continue }
      machine.files.pages[Int(page.fileOffset) + 9000] ^= 16
      return
    }
    Issue.record("every page of the table is in memory")
  }

  private func wasFoundCorrupt(_ machine: Harness.Machine) -> Bool {
    machine.notices.contains { if case .replicaCorrupt(Harness.rows, _) = $0 { true } else { false } }
  }

  private func restored(_ machine: Harness.Machine) -> Bool {
    machine.notices.contains { if case .replicaRestored(Harness.rows, _) = $0 { true } else { false } }
  }

  private func expectEqual(_ world: Harness) throws {
    world.pass(.seconds(1))
    #expect(Set(world.machines.map { $0.node.rows.totals.stateHash }).count == 1)
    #expect(Set(world.machines.map(\.node.rows.appliedIndex)).count == 1)
    #expect(world.machines.allSatisfy { $0.node.failure == nil && $0.node.corruptReplicas == 0 })
  }

  @Test func aFollowerWithACorruptTreeIsRebuilt() throws {
    let world = try makeWorld()
    let leader = try world.leader()
    let follower = try #require(world.machines.first { $0 !== leader })
    try corrupt(follower)
    let last = follower.node.rows.raft.lastIndex
    for row in 0..<300 where !wasFoundCorrupt(follower) { try put(world, row) }
    try #require(wasFoundCorrupt(follower))
    #expect(follower.node.rows.raft.lastIndex > last, "the follower continues to append entries")
    let read = world.request(follower, .follower(.get(path(1), columns: nil)))
    #expect(world.reply(read)?.problem?.code == .notReady || restored(follower))
    for row in 0..<20 { try put(world, row) }
    world.pass(.seconds(5))
    #expect(restored(follower))
    #expect(follower.node.rows.installed == 0, "the follower keeps its log")
    try expectEqual(world)
  }

  @Test func aLeaderWithACorruptTreeTransfersLeadershipAndItsReadsSucceed() throws {
    let world = try makeWorld()
    let leader = try world.leader()
    try corrupt(leader)
    for row in 0..<300 where !wasFoundCorrupt(leader) {
      let reply = world.reply(world.request(leader, .get(path(row), columns: nil)))
      world.pass(.milliseconds(300))
      #expect(reply?.status == 200 || wasFoundCorrupt(leader))
    }
    try #require(wasFoundCorrupt(leader))
    world.pass(.seconds(5))
    #expect(leader.replies.allSatisfy { [200, 201].contains($0.reply.status) }, "the new leader serves the requests")
    #expect(restored(leader))
    try expectEqual(world)
  }

  /// The next read of the page detects the corruption again.
  @Test func repairStartsOverAfterARestart() throws {
    let world = try makeWorld()
    let leader = try world.leader()
    let index = try #require(world.machines.firstIndex { $0 !== leader })
    let follower = world.machines[index]
    try corrupt(follower)
    for row in 0..<300 where !wasFoundCorrupt(follower) { try put(world, row) }
    try #require(wasFoundCorrupt(follower))
    try world.restart(index)
    follower.notices = []
    for row in 0..<300 { try put(world, row) }
    world.pass(.seconds(5))
    try expectEqual(world)
  }

  /// The table is idle and all its replicas are quiescent.
  @Test func scrubbingRepairsAnIdleTable() throws {
    let world = try makeWorld(scrubEvery: .seconds(10))
    let leader = try world.leader()
    let follower = try #require(world.machines.first { $0 !== leader })
    world.pass(.seconds(5))
    #expect(follower.node.rows.raft.isQuiescent)
    try corrupt(follower)
    world.pass(.seconds(40))
    #expect(wasFoundCorrupt(follower) && restored(follower))
    #expect(world.machines.allSatisfy { $0.node.failure == nil && $0.node.corruptReplicas == 0 })
  }

  /// Evicts all clean pages and flips a bit in every page on disk that contains `text`.
  private func corrupt(_ machine: Harness.Machine, pagesWith text: String) {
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

  /// Gives rows 20, 120 and 220 values of `valueBytes` bytes, with markers that identify their pages.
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

  /// The corruption is in a leaf, or in the pages of a long value.
  @Test(arguments: [1000, 40_000]) func replicasThatLostDifferentPagesRepairEachOther(valueBytes: Int) throws {
    let world = try makeMarkedWorld(valueBytes: valueBytes)
    let hash = world.machines[0].node.rows.totals.stateHash
    for (machine, row) in zip(world.machines, [20, 120, 220]) { corrupt(machine, pagesWith: "mark-\(row)-") }
    world.pass(.seconds(15))
    #expect(world.machines.allSatisfy(wasFoundCorrupt) && saw(.matched, world))
    try expectEqual(world)
    #expect(world.machines[0].node.rows.totals.stateHash == hash)
    for row in [20, 120, 220] {
      #expect(world.reply(world.request(try world.leader(), .get(path(row), columns: nil)))?.status == 200)
    }
  }

  @Test func adoptingARangeDeletesRowsThatTheSourceLacks() throws {
    let node = try makeWorld(1).machines[0].node
    let before = node.rows.totals
    func leaf(from start: [UInt8]) throws -> SalvagedRange {
      try node.lane.store.salvage(Harness.rows, from: start, before: nil, damaged: [])
    }
    let first = try leaf(from: [0])
    let second = try leaf(from: try #require(first.end))
    try RangeInstallation(from: [0], rows: [], before: second.end).apply(on: node.rows.machine, node.lane.store)
    #expect((1..<before.rows).contains(node.rows.totals.rows))
    let rows = try #require(first.rows) + #require(second.rows)
    try RangeInstallation(from: [0], rows: rows, before: second.end).apply(on: node.rows.machine, node.lane.store)
    #expect(node.rows.totals == before)
  }

  @Test func aPageLostOnAllReplicasIsUnavailableAndIsRereadLater() throws {
    let world = try makeMarkedWorld(valueBytes: 1000)
    for machine in world.machines { corrupt(machine, pagesWith: "mark-120-") }
    world.pass(.seconds(10))
    let read = world.request(world.machines[0], .get(path(120), columns: nil), timeout: .seconds(1))
    world.pass(.seconds(2))
    #expect(world.reply(read)?.problem?.retry == .later)
    #expect(saw(.began, world) && world.machines.allSatisfy { $0.node.corruptReplicas == 1 && $0.node.failure == nil })
    // Flip the same bit back.
    corrupt(world.machines[1], pagesWith: "mark-120-")
    world.pass(.seconds(20))
    #expect(saw(.mismatched, world))
    try expectEqual(world)
  }

  /// Corrupts a log block that later blocks record as durable.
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
    // The node forwards requests to the leader.
    let body = Array(#"{"v":"through the one that has lost some"}"#.utf8)
    let reply = world.reply(world.request(follower, .put(path(1), body: body, .none)))
    #expect(reply?.status == 200)
    world.pass(.seconds(5))
    #expect(follower.node.lostLogs == 0 && follower.node.rows.installed == installed, "no snapshot is needed")
    try expectEqual(world)
    // The next startup finds the corrupt block and also the entries that were written after it.
    try world.restart(index)
    #expect(follower.node.losses.count == 1 && follower.node.lostLogs == 0)
    try put(world, 7)
    try expectEqual(world)
  }

  @Test func theReplicaWithAnIntactLogLeadsWhenAMajorityLostEntries() throws {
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

  @Test func replicasThatLostDifferentLogBlocksRepairEachOther() throws {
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

  @Test func corruptionOfTheOnlyReplicaStopsTheNode() throws {
    let world = try makeWorld(1)
    let node = world.machines[0]
    try corrupt(node)
    for row in 0..<300 where node.node.failure == nil { world.request(node, .get(path(row), columns: nil)) }
    #expect(node.node.failure?.text.contains("is damaged") == true)
  }
}
