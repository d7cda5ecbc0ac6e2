import FSJournal
import FSPrimitives
import FSStore
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// After a re-encryption pass, a node's files hold no page or log block from before it.
@Suite struct ReencryptorTests {
  /// The last epoch and sequence that would use an old key.
  private struct Rotation {
    let epoch: Epoch
    let sequence: UInt64
  }

  private static let table =
    #"{"name":"t","columns":[{"name":"k","type":"text"},{"name":"v","type":"text"}],"primary_key":["k"]}"#

  private func makeWorld(nodes: Int = 1, bytesPerSecond: UInt64 = 32 << 20) throws -> (Harness, Harness.Machine) {
    var limits = NodeLimits()
    (limits.reencryption.pagesPerCheckpoint, limits.reencryption.logRetention) = (32, .seconds(10))
    limits.reencryption.bytesPerSecond = bytesPerSecond
    let world = try Harness(nodes, limits: limits)
    world.request(try world.elect(), .createTable(body: Array(Self.table.utf8)))
    let node = try world.elect()
    put(0..<30, world, node)
    node.node.checkpointer.requestCheckpoints(1)
    world.pass(.seconds(2))
    return (world, node)
  }

  private func value(_ row: Int) -> String { String(repeating: "\(row % 10)", count: row % 3 == 0 ? 40_000 : 1000) }
  private func path(_ row: Int) -> RowPath { RowPath(table: "t", key: Array("\(row)".utf8)) }

  private func put(_ rows: Range<Int>, _ world: Harness, _ node: Harness.Machine) {
    for row in rows {
      let id = world.request(node, .put(path(row), body: Array(#"{"v":"\#(value(row))"}"#.utf8), .none))
      #expect(world.reply(id)?.status == 201)
    }
  }

  private func expectRows(_ count: Int, _ world: Harness) throws {
    let node = try world.elect()
    for row in 0..<count {
      let body = world.reply(world.request(node, .get(path(row), columns: nil)))?.body ?? []
      #expect(body.suffix(value(row).utf8.count + 2).dropLast(2).elementsEqual(value(row).utf8), "row \(row)")
    }
  }

  private func rotate(_ world: Harness, _ node: Harness.Machine) -> Rotation {
    node.node.beginReencryption(before: node.node.currentEpoch, at: world.now)
    return Rotation(epoch: Epoch(node.node.currentEpoch.rawValue - 1), sequence: node.node.durableSequence)
  }

  /// Counts the old pages and blocks anywhere in the files, whether they are live or not.
  private func leftovers(_ node: Harness.Machine, _ rotation: Rotation) -> (pages: Int, blocks: Int) {
    func count(_ bytes: [UInt8], from: Int, by size: Int, order offset: Int, upTo last: UInt64, magic: String) -> Int {
      stride(from: from, to: bytes.count, by: size).count { start in
        let order = bytes.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: start + offset, as: UInt64.self) }
        return bytes[start...].starts(with: magic.utf8) && order <= last
      }
    }
    let size = Store.pageBytes
    return (
      count(node.files.pages, from: 2 * size, by: size, order: 8, upTo: rotation.epoch.rawValue, magic: "FP"),
      node.files.segments.reduce(0) {
        $0 + count($1.bytes, from: 0, by: 4096, order: 48, upTo: rotation.sequence, magic: "FSJB")
      }
    )
  }

  private func finish(
    _ world: Harness, _ node: Harness.Machine, _ rotation: Rotation, within seconds: Int = 8, meanwhile: () -> Void = {}
  ) throws {
    for _ in 0..<seconds * 20 where node.node.reencryption?.stage != .finished {
      meanwhile()
      world.pass(.milliseconds(50))
    }
    try #require(node.node.reencryption?.stage == .finished, "\(String(describing: node.node.reencryption))")
    #expect(leftovers(node, rotation) == (0, 0))
  }

  @Test(arguments: [0, 1]) func anIdleNodeFinishesAndStartsFromEitherSuperblock(damaged: Int) throws {
    let (world, node) = try makeWorld()
    let rotation = rotate(world, node)
    let before = leftovers(node, rotation)
    #expect(before.pages > 30 && before.blocks > 30)
    try finish(world, node, rotation)
    node.files.pages[damaged * Store.pageBytes + 20] ^= 1
    try world.restart(0)
    try expectRows(30, world)
  }

  @Test func aSecondRotationStartsThePassAgainWhileWritesContinue() throws {
    let (world, node) = try makeWorld()
    _ = rotate(world, node)
    for _ in 0..<100 where node.node.reencryption?.stage != .erasing { world.pass(.milliseconds(20)) }
    let second = rotate(world, node)
    #expect(node.node.reencryption?.percent == 0)
    var rows = 30
    try finish(world, node, second) {
      put(rows..<rows + 1, world, node)
      rows += 1
    }
    try world.restart(0)
    try expectRows(rows, world)
  }

  @Test func aPassResumesAfterCrashes() throws {
    let (world, node) = try makeWorld()
    let rotation = rotate(world, node)
    for milliseconds: UInt64 in [10, 60, 150, 300, 500] {
      world.pass(.milliseconds(milliseconds))
      try world.restart(0)
      node.node.beginReencryption(before: rotation.epoch.next, at: world.now)
    }
    try finish(world, node, rotation)
    try world.restart(0)
    try expectRows(30, world)
  }

  @Test func thePaceIsLimited() throws {
    let (world, node) = try makeWorld(bytesPerSecond: UInt64(10 * Store.pageBytes))
    _ = rotate(world, node)
    world.pass(.seconds(1))
    #expect(node.node.reencryption?.stage == .rewriting && node.node.lane.store.oldPageCount > 15)
  }

  @Test func aFullDiskDelaysThePass() throws {
    let (world, node) = try makeWorld()
    node.isDiskFull = true
    let rotation = rotate(world, node)
    world.pass(.seconds(10))
    #expect(node.node.reencryption?.obstacle == .diskSpace && node.node.failure == nil)
    node.isDiskFull = false
    try finish(world, node, rotation)
    try expectRows(30, world)
  }

  @Test func aPinnedTreeDelaysThePass() throws {
    let (world, node) = try makeWorld()
    let store = node.node.lane.store
    let pinned = try store.pinTree(Harness.rows)
    let rotation = rotate(world, node)
    world.pass(.milliseconds(100))
    #expect(node.node.reencryption?.obstacle == .snapshot)
    // Clients' writes could replace all old pages in the meantime.
    var walk = OldPageWalk()
    while store.oldPageCount > 0 { try #require(try store.rewriteOldPages(&walk)) }
    world.pass(.seconds(5))
    #expect(node.node.reencryption?.stage == .checkpointing && node.node.reencryption?.obstacle == .snapshot)
    store.releaseTree(pinned)
    try finish(world, node, rotation)
  }

  @Test func idleShardsOfAHealthyClusterDoNotRetainTheLog() throws {
    let (world, _) = try makeWorld(nodes: 3)
    let rotations = world.machines.map { rotate(world, $0) }
    for (node, rotation) in zip(world.machines, rotations) { try finish(world, node, rotation) }
  }

  @Test(arguments: [1, 3]) func aLastEntryThatIsTooLargeToCarryDoesNotRetainTheLog(nodes: Int) throws {
    let (world, leader) = try makeWorld(nodes: nodes)
    // The row has 40 000 bytes, and the harness's journal carries at most 16 KiB.
    put(30..<31, world, leader)
    world.pass(.seconds(2))
    let rotations = world.machines.map { rotate(world, $0) }
    for (node, rotation) in zip(world.machines, rotations) { try finish(world, node, rotation) }
    try world.restart(0)
    try expectRows(31, world)
  }

  @Test func anAbsentFollowerLosesTheOldLogAndGetsASnapshot() throws {
    let (world, leader) = try makeWorld(nodes: 3)
    let absent = try #require(world.machines.first { $0 !== leader && !$0.node.isLeader })
    world.isolated = [absent.identity.node.rawValue]
    put(30..<40, world, leader)
    let rotation = rotate(world, leader)
    world.pass(.seconds(8))
    #expect(leader.node.reencryption?.obstacle == .followers)
    try finish(world, leader, rotation, within: 15)
    world.isolated = []
    world.connect()
    put(40..<41, world, try world.elect())
    world.pass(.seconds(10))
    #expect(absent.node.rows.installed == 1 && absent.node.rows.stateHash == leader.node.rows.stateHash)
  }
}
