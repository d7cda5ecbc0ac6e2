import FSJournal
import FSPrimitives
import FSRaft
import FSStore
import TestScale
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Behavior when disks are full or data reaches its size limit, on some nodes or on all.
@Suite struct ShortageTests {
  private static let createWide = Operation.createTable(
    body: Array(
      #"{"name":"w","columns":[{"name":"k","type":"int64"},{"name":"s","type":"text"}],"primary_key":["k"]}"#.utf8))
  private static func path(_ key: Int) -> RowPath { RowPath(table: "w", key: Array("\(key)".utf8)) }
  /// Returns a put of a row that fills about `pages` pages.
  private static func wide(_ key: Int, pages: Int = 1) -> Operation {
    let text = String(repeating: String(repeating: "x", count: 150), count: 100 * pages)
    return .put(path(key), body: Array("{\"s\":\"\(text)\"}".utf8), .none)
  }

  private func text(_ reply: Reply?) -> String { String(decoding: reply?.body ?? [], as: UTF8.self) }
  private struct WritesDidNotResumeError: Error {}

  /// Writes until a write is rejected. Returns the number of accepted writes and the error, if any.
  private func fill(
    _ world: Harness, rows: Int, from first: Int = 0, _ write: (Int) -> Operation = { wide($0) }
  ) throws -> (taken: Int, problem: Problem?) {
    for row in first..<first + rows {
      var problem = try attempt(world, write(row))
      // If only the leader is out of space, it transfers leadership and the retry reaches the new leader.
      for _ in 0..<2 where problem?.code == .diskFull {
        world.pass(.milliseconds(500))
        problem = try attempt(world, write(row))
      }
      if let problem { return (row - first, problem) }
    }
    return (rows, nil)
  }

  private func attempt(_ world: Harness, _ write: Operation) throws -> Problem? {
    let id = world.request(try world.leader(), write)
    if world.reply(id) == nil { world.pass(.milliseconds(500)) }
    return try #require(world.reply(id)).problem
  }

  private func waitUntilWritesResume(_ world: Harness, within limit: Nanoseconds = .seconds(5)) throws {
    let end = world.now + limit
    while world.now < end {
      if world.reply(world.request(try world.leader(), Self.wide(100_000)))?.problem == nil { return }
      world.pass(.milliseconds(100))
    }
    throw WritesDidNotResumeError()
  }

  private func expectReplicasAgree(_ world: Harness) {
    world.pass(.seconds(3))
    #expect(Set(world.machines.map(\.node.rows.appliedIndex)).count == 1)
    #expect(Set(world.machines.map(\.node.rows.stateHash)).count == 1)
    #expect(world.machines.allSatisfy { $0.node.failure == nil })
  }

  @Test func aTableThatQuiescedWhileDisksWereFullAcceptsWritesAgain() throws {
    let world = try Harness(3)
    world.request(try world.elect(), Self.createWide)
    let leader = try world.elect()
    let followers = world.machines.filter { $0 !== leader }
    for machine in followers { machine.node.raftDriver.stepRaft(machine.node.rows, .capacityChanged(.scarce)) }
    world.pass(.seconds(3))
    #expect(world.reply(world.request(leader, Self.wide(1)))?.problem?.code == .diskFull)
    #expect(leader.node.rows.raft.isQuiescent)
    for machine in followers { machine.node.raftDriver.stepRaft(machine.node.rows, .capacityChanged(.ample)) }
    world.pass(.milliseconds(100))
    #expect(world.reply(world.request(leader, Self.wide(1)))?.status == 201)
  }

  /// Once the batch is in the log, even the smallest node must be able to apply it.
  @Test(arguments: [Nanoseconds.zero, .seconds(60)])
  func aBatchLargerThanMemoryIsApplied(retention: Nanoseconds) throws {
    let world = try Harness(3, resources: .init(logBytesMax: 64 << 20, pagesMax: { _ in 30_000 }), retention: retention)
    let node = try world.elect()
    world.request(node, Harness.createTable)
    func batch(_ first: Int, _ operation: (Int) -> String) throws {
      let operations = (first..<first + 400).map(operation).joined(separator: ",")
      let id = world.request(node, .batch(body: Array("{\"operations\":[\(operations)]}".utf8)))
      world.pass(.seconds(1))
      #expect(world.reply(id)?.status == 200, "\(first): \(text(world.reply(id)))")
    }
    for first in stride(from: 0, to: 4000, by: 400) {
      try batch(first) { #"{"op":"put","table":"t","key":"k\#($0 * 7919 % 4000)","row":{"v":\#($0)}}"# }
    }
    for first in stride(from: 0, to: 4000, by: 400) {
      try batch(first) { #"{"op":"delete","table":"t","key":"k\#($0 * 31 % 4000)"}"# }
    }
    expectReplicasAgree(world)
  }

  /// A patch of a few bytes creates a row of many pages, and the previous version is retained. If patches were admitted
  /// by request size, a few dozen committed ones would need more pages than exist and block all later entries.
  @Test func patchesOfLongRowsAreAdmittedByTheirResultSize() throws {
    let world = try Harness(3, resources: .init(frames: 2048, logBytesMax: 64 << 20), retention: .seconds(3600))
    let node = try world.elect()
    world.request(
      node,
      .createTable(
        body: Array(
          (#"{"name":"w","columns":[{"name":"k","type":"int64"},{"name":"s","type":"text"},"#
            + #"{"name":"n","type":"int64","nullable":true}],"primary_key":["k"]}"#).utf8)))
    let leader = try world.leader()
    var rows = 0
    while leader.node.storeFreeSpace.total > leader.node.storeFreeSpace.low + 60 {
      #expect(try attempt(world, Self.wide(rows, pages: 40)) == nil)
      world.pass(.milliseconds(100))
      rows += 1
      try #require(rows < 100)
    }
    let patches = (0..<rows).map {
      world.begin(leader, .patch(Self.path($0), body: Array(#"{"n":1}"#.utf8), .none), timeout: .seconds(5))
    }
    world.pass(.seconds(8))
    let rejected = patches.filter { world.reply($0)?.problem?.code == .diskFull }
    #expect(patches.allSatisfy { world.reply($0)?.status == 200 || rejected.contains($0) })
    #expect(!rejected.isEmpty)
    #expect(world.reply(world.request(try world.leader(), .delete(Self.path(5), .none)))?.status == 204)
    expectReplicasAgree(world)
  }

  // MARK: The log

  /// Retaining the entries that an absent node lacks would pin the whole log, so that node gets a snapshot instead.
  @Test func onAFullDiskTheLogIsNotRetainedForAnAbsentNode() throws {
    let world = try Harness(3)
    let node = try world.elect()
    world.request(node, Harness.createTable)
    let other = try #require(world.machines.first { $0 !== node })
    world.isolated = [other.identity.node.rawValue]
    for machine in world.machines { machine.isDiskFull = true }
    let (written, problem) = try fill(world, rows: 2000) { Harness.put($0) }
    #expect(problem?.code == .diskFull && problem?.detail.contains("Free disk space") == true)
    #expect(node.node.lane.journal.shortage == .disk, "the log is retained during a short absence")
    #expect(node.notices.contains(.shortage(.disk)))
    #expect(text(world.reply(world.request(node, Harness.get))).contains("\"v\""))
    let delete = Operation.delete(RowPath(table: "t", key: Array("a".utf8)), .none)
    #expect(world.reply(world.request(node, delete))?.status == 204)
    let status = world.request(node, .clusterStatus)
    world.pass(.seconds(1))
    #expect(text(world.reply(status)).contains("\(node.identity.node): the disk is full"))
    world.pass(.seconds(5))
    #expect(try fill(world, rows: 2000, from: written) { Harness.put($0) }.problem == nil)
    #expect(node.node.lane.journal.fileCount <= 5)
    world.isolated = []
    world.pass(.seconds(3))
    #expect(node.node.shortage == nil)
    #expect(try attempt(world, Harness.put(2001)) == nil)
    expectReplicasAgree(world)
  }

  /// A lack of pages blocks the checkpoint, so the log fills too. Deletes still succeed and free space. A node that
  /// returns earlier may have no space for a snapshot either, which must not stop any node.
  @Test(arguments: [false, true])
  func deletesFreeSpaceOnFullDisksWhileANodeIsAbsent(comesBackEarly: Bool) throws {
    let world = try Harness(3)
    let node = try world.elect()
    world.request(node, Self.createWide)
    let other = try #require(world.machines.first { $0 !== node })
    #expect(try fill(world, rows: 200).problem == nil)
    world.isolated = [other.identity.node.rawValue]
    for machine in world.machines { machine.isDiskFull = true }
    let (written, problem) = try fill(world, rows: 2000, from: 200)
    #expect(problem?.code == .diskFull && problem?.retry == .later)
    #expect(node.notices.contains(.shortage(.disk)))
    if comesBackEarly {
      world.pass(.seconds(6))
      world.isolated = []
      world.pass(.seconds(3))
    }
    for row in 0..<200 + written {
      let reply = try #require(world.reply(world.request(try world.leader(), .delete(Self.path(row), .none))))
      #expect(reply.status == 204, "\(row): \(reply.problem?.detail ?? "")")
    }
    try waitUntilWritesResume(world)
    world.isolated = []
    expectReplicasAgree(world)
  }

  @Test func onAFullDiskTheLogReusesItsSegments() throws {
    let world = try Harness(1)
    let node = try world.elect()
    world.request(node, Harness.createTable)
    node.isDiskFull = true
    #expect(try fill(world, rows: 1500) { Harness.put($0) }.problem == nil)
    #expect(node.checkpoints > 0 && node.node.lane.journal.fileCount <= 5)
    try world.restart(0)
    #expect(text(world.reply(world.request(try world.elect(), Harness.get))).contains("\"v\":1499"))
  }

  @Test func onAFullDiskANodeCanRestartRepeatedly() throws {
    let world = try Harness(1)
    let node = try world.elect()
    world.request(node, Harness.createTable)
    node.isDiskFull = true
    for _ in 0..<5 {
      try world.restart(0)
      _ = try world.elect()
    }
    #expect(node.node.failure == nil)
  }

  /// Entries that only this node has pin its log, so no segment can be reused.
  @Test func startupWithoutFreeSpaceWaitsAndReportsIt() throws {
    let world = try Harness(3)
    let node = try world.elect()
    world.request(node, Self.createWide)
    world.isolated = [node.identity.node.rawValue]
    for row in 0..<20 { world.request(node, Self.wide(row)) }
    node.isDiskFull = true
    let position = Int(node.identity.node.rawValue) - 1
    // The first restart uses the spare segment.
    try world.restart(position)
    node.notices = []
    try world.restart(position)
    world.pass(.seconds(3))
    #expect(!node.node.isOpen && node.node.failure == nil)
    #expect(node.notices == [.shortage(.disk)])
    node.isDiskFull = false
    world.isolated = []
    world.pass(.seconds(3))
    #expect(world.reply(world.request(try world.leader(), Self.wide(1000)))?.status == 201)
    expectReplicasAgree(world)
  }

  // MARK: The pages

  /// The nodes that run out of space, and whether they hit a configured limit or a full disk.
  struct FullNodes: Sendable {
    var nodes: Set<UInt32>
    var byLimit: Bool

    /// All combinations if FILESTORE_LONG_TESTS is set, otherwise one.
    static let cases: [FullNodes] =
      scaled(
        [FullNodes(nodes: [1, 3], byLimit: true)],
        long: [[1], [2], [3], [1, 2], [1, 3], [2, 3], [1, 2, 3]].flatMap { nodes in
          [false, true].map { FullNodes(nodes: nodes, byLimit: $0) }
        })
  }

  @Test(arguments: FullNodes.cases)
  func fullNodesRejectWritesAndRecoverAutomatically(scenario: FullNodes) throws {
    let (full, byLimit) = (scenario.nodes, scenario.byLimit)
    var resources = Harness.Resources()
    resources.pagesMax = { byLimit && full.contains($0) ? 300 : 640 }
    let world = try Harness(3, resources: resources)
    world.request(try world.elect(), Self.createWide)
    if !byLimit { for machine in world.machines { machine.isDiskFull = full.contains(machine.identity.node.rawValue) } }
    let (written, problem) = try fill(world, rows: 330)
    if full.count == 1 {
      #expect(problem == nil, "the other nodes continue")
      let stuck = world.machines[Int(full.first!) - 1]
      #expect(!stuck.node.rows.isLeader && stuck.node.shortage != nil && stuck.node.rows.apply.applyStall == .space)
      let checkpoints = stuck.checkpoints
      world.pass(.seconds(20))
      #expect(stuck.checkpoints <= checkpoints + 2, "checkpoints that free nothing are not retried")
      guard !byLimit else { return }
      stuck.isDiskFull = false
      world.pass(.seconds(2))
      return expectReplicasAgree(world)
    }
    #expect(problem?.code == .diskFull && problem?.retry == .later && written > 20 && written < 330)
    let leader = try world.leader()
    #expect(text(world.reply(world.request(leader, .get(Self.path(0), columns: nil)))).contains("xxx"))
    for row in 0..<written {
      let reply = try #require(world.reply(world.request(try world.leader(), .delete(Self.path(row), .none))))
      #expect(reply.status == 204, "\(row): \(reply.problem?.detail ?? "")")
    }
    // Only the deletes have freed space.
    try waitUntilWritesResume(world)
    expectReplicasAgree(world)
    for machine in world.machines { machine.isDiskFull = false }
    for index in 0..<3 { try world.restart(index) }
    _ = try world.elect()
    expectReplicasAgree(world)
  }

  /// The same rows are overwritten repeatedly, so only the versions retained for the snapshots grow.
  @Test func pinnedSnapshotsAreReleasedWhenWritesRunOutOfSpace() throws {
    var resources = Harness.Resources()
    resources.pagesMax = { _ in 1280 }
    let world = try Harness(1, resources: resources)
    let node = try world.elect()
    world.request(node, Self.createWide)
    #expect(try fill(world, rows: 20, { Self.wide($0, pages: 8) }).problem == nil)
    for _ in 0..<2 {
      #expect(world.reply(world.request(node, .pinSnapshot(owner: "ada", milliseconds: 600_000_000)))?.status == 201)
    }
    _ = try fill(world, rows: 150) { Self.wide($0 % 20, pages: 8) }
    world.pass(.seconds(12))
    let released = node.notices.compactMap {
      if case .pinnedSnapshotReleased(let snapshot, _) = $0 { snapshot } else { nil }
    }
    #expect(released.count == 2 && released == released.sorted())
    #expect(try fill(world, rows: 150) { Self.wide($0 % 20, pages: 8) }.problem == nil)
    #expect(node.node.pinnedSnapshotCount == 0 && node.node.failure == nil)
  }

  /// Otherwise a new leader would release pinned snapshots before the first replies arrive.
  @Test func aVoterThatHasNotRepliedIsNotConsideredLowOnSpace() {
    var space = VoterSpace()
    space.hasMajority = false
    #expect(!space.isMajorityShort)
    space.short = [NodeID(2)]
    #expect(space.isMajorityShort)
  }

  /// A dropped table is emptied in the background, which frees space as deletes do.
  @Test func aDroppedTableIsEmptiedWhileWritesAreRejected() throws {
    var resources = Harness.Resources()
    resources.pagesMax = { _ in 1280 }
    let world = try Harness(3, resources: resources)
    let node = try world.elect()
    world.request(node, Self.createWide)
    #expect(try fill(world, rows: 300, { Self.wide($0, pages: 8) }).problem?.code == .diskFull)
    #expect(world.reply(world.request(try world.leader(), Self.createWide))?.problem?.code == .diskFull)
    #expect(world.reply(world.request(try world.leader(), .dropTable("w")))?.status == 204)
    world.pass(.seconds(3))
    for machine in world.machines {
      let node = machine.node
      #expect(
        node.shortage == nil && node.replicaSet.replica(Harness.rows) == nil,
        "\(node.lane.store.freeSpace) \(node.rows.totals.rows) rows")
    }
    #expect(world.reply(world.request(try world.leader(), Self.createWide))?.status == 201)
    expectReplicasAgree(world)
  }

  /// Retained versions occupy pages too. They expire and are garbage collected while writes are rejected.
  @Test func oldVersionsAreCollectedWhileWritesAreRejected() throws {
    var resources = Harness.Resources()
    resources.pagesMax = { _ in 1280 }
    let world = try Harness(1, resources: resources, retention: .seconds(60))
    world.request(try world.elect(), Self.createWide)
    let (written, problem) = try fill(world, rows: 1000) { Self.wide($0 % 20, pages: 8) }
    #expect(problem?.code == .diskFull && written > 20)
    world.pass(.seconds(90))
    #expect(world.machines[0].node.shortage == nil && world.machines[0].node.rows.totals.history.records == 0)
    try waitUntilWritesResume(world)
  }

  /// The end of the page file is returned to the file system, and the truncated file can still be opened.
  @Test func unusedPagesAreReturnedToTheFileSystem() throws {
    var limits = NodeLimits()
    limits.checkpointLogBytes = 40_000
    let world = try Harness(1, limits: limits)
    let node = try world.elect()
    world.request(node, Self.createWide)
    #expect(try fill(world, rows: 700).problem == nil)
    world.pass(.seconds(1))
    let largest = node.files.pages.count
    for row in 0..<700 { world.request(node, .delete(Self.path(row), .none)) }
    for row in 0..<40 { world.request(node, Self.wide(row)) }
    world.pass(.seconds(2))
    #expect(node.shrinks > 0 && node.files.pages.count < largest * 3 / 5)
    #expect(node.node.lane.store.statistics.filePages * Store.pageBytes == node.files.pages.count)
    try world.restart(0)
    let again = try world.elect()
    for row in [0, 39] {
      #expect(text(world.reply(world.request(again, .get(Self.path(row), columns: nil)))).contains("xxx"))
    }
    #expect(try fill(world, rows: 300, from: 2000).problem == nil)
  }
}
