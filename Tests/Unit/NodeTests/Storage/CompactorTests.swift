import FSPrimitives
import FSStore
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// An idle node returns disk space.
@Suite struct CompactorTests {
  private func put(_ rows: Range<Int>, into table: String, bytes: Int, _ world: Harness, _ node: Harness.Machine) {
    for row in rows {
      let body = Array(#"{"v":"\#(String(repeating: "x", count: bytes))"}"#.utf8)
      let id = world.request(node, .put(RowPath(table: table, key: Array("\(row)".utf8)), body: body, .none))
      #expect(world.reply(id)?.problem == nil)
    }
  }

  /// A node with a large table `dropped`, and a table `t` whose pages come after it in the file.
  private func makeNode() throws -> (Harness, Harness.Machine) {
    var limits = NodeLimits()
    limits.compaction.pagesMin = 32
    let (world, node) = try Harness.withTextTable(limits, frames: 2048, segmentBytes: 4 << 20)
    let table =
      #"{"name":"dropped","columns":[{"name":"k","type":"text"},{"name":"v","type":"text"}],"primary_key":["k"]}"#
    world.request(node, .createTable(body: Array(table.utf8)))
    world.pass(.seconds(1))
    put(0..<100, into: "dropped", bytes: 130_000, world, node)
    put(0..<40, into: "t", bytes: 1000, world, node)
    put(40..<43, into: "t", bytes: 40_000, world, node)
    return (world, node)
  }

  @Test func thePageFileShrinksAfterATableIsDropped() throws {
    let (world, node) = try makeNode()
    let before = node.node.storeStatistics.filePages
    world.request(node, .dropTable("dropped"))
    world.pass(.seconds(90))
    let after = node.node.storeStatistics
    #expect(after.pages < 100 && after.garbagePages < 32 && after.filePages < before - 400)
    #expect(node.files.pages.count == after.filePages * Store.pageBytes)

    try world.restart(0)
    _ = try world.elect()
    for row in [0, 39, 42] {
      let id = world.request(node, .get(RowPath(table: "t", key: Array("\(row)".utf8)), columns: nil))
      #expect(world.reply(id)?.status == 200)
    }
  }

  /// The moved pages would occupy their old places too, for as long as a snapshot is being sent.
  @Test func noPagesAreMovedWhileATreeIsPinned() throws {
    let (world, node) = try makeNode()
    world.request(node, .dropTable("dropped"))
    let store = node.node.lane.store
    for _ in 0..<900 where store.usage.free < 400 { world.pass(.milliseconds(100)) }
    let pinned = try store.pinTree(Harness.rows)
    let end = UInt32(store.usage.live + 400)
    world.pass(.seconds(60))
    #expect(store.hasLivePage(from: end))
    store.releaseTree(pinned)
    world.pass(.seconds(60))
    #expect(!store.hasLivePage(from: end))
  }

  @Test func checkpointsStopWhenNothingIsLeftToReturn() throws {
    let (world, node) = try makeNode()
    world.request(node, .dropTable("dropped"))
    world.pass(.seconds(90))
    let checkpoints = node.node.statistics.checkpoints
    world.pass(.seconds(120))
    #expect(node.node.statistics.checkpoints == checkpoints)
  }
}
