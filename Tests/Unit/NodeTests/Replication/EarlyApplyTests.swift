import FSPrimitives
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Startup applies committed log entries up to a limit, and the event loop continues from there.
@Suite struct EarlyApplyTests {
  private func makeWorld(logBytes: UInt64, frames: Int) throws -> (Harness, Harness.Machine) {
    var limits = NodeLimits()
    limits.checkpointLogBytes = logBytes
    return try Harness.withTextTable(limits, frames: frames, segmentBytes: 16 << 20)
  }

  private func put(_ row: Int, _ text: String) -> Operation {
    let key = Array(String(row + 10_000).utf8)
    return .put(RowPath(table: "t", key: key), body: Array(#"{"v":"\#(text)"}"#.utf8), .none)
  }

  @Test func applyingStopsWhenACheckpointWouldBeDue() throws {
    let (world, node) = try makeWorld(logBytes: .max, frames: 8_192)
    for row in 0..<300 { world.request(node, put(row, String(repeating: "x", count: 30_000))) }
    let (totals, last) = (node.node.rows.totals, node.node.rows.appliedIndex)
    world.resources.frames = 1_024
    try world.restart(0)
    // Each row takes two pages of its own.
    let pages = 2 * Int(node.node.rows.appliedIndex.rawValue)
    #expect(abs(pages - node.node.lane.store.dirtyPagesMax) < 10, "\(pages) of \(node.node.lane.store.dirtyPagesMax)")
    #expect(node.node.rows.appliedIndex.rawValue > 50 && node.node.rows.appliedIndex.rawValue + 50 < last.rawValue)
    _ = try world.elect()
    world.pass(.seconds(30))
    #expect(node.node.rows.totals == totals && node.node.rows.appliedIndex > last)
  }

  /// Startup stops in the middle of an entry.
  @Test func applyingStopsAfterManyPageMisses() throws {
    let (world, node) = try makeWorld(logBytes: 1_500_000, frames: 4_096)
    for row in 0..<600 { world.request(node, put(row, String(repeating: "x", count: 3_000))) }
    let filled = node.checkpoints
    // Append more rows until the earlier ones are in a checkpoint and no checkpoint is due.
    var row = 600
    while node.checkpoints < filled + 2 {
      world.request(node, put(row, String(repeating: "x", count: 3_000)))
      row += 1
      try #require(row < 3_000)
    }
    let checkpoints = node.checkpoints
    let before = node.node.rows.appliedIndex
    let writes = (0..<100).map { world.begin(node, put(6 * $0, String(repeating: "y", count: 3_000))) }
    world.settle()
    world.request(node, put(1, "z"))
    #expect(writes.allSatisfy { world.reply($0)?.status == 200 } && node.node.rows.appliedIndex == before + 2)
    let totals = node.node.rows.totals
    #expect(node.checkpoints == checkpoints)
    try world.restart(0)
    #expect(node.node.rows.appliedIndex == before)
    #expect(!node.node.rows.isBetweenEntries)
    _ = try world.elect()
    #expect(node.node.rows.totals == totals)
  }
}
