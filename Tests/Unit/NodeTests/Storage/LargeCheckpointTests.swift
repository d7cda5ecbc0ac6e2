import FSPrimitives
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Checkpoints that write many pages.
@Suite struct LargeCheckpointTests {
  /// Returns a node with one table and the given memory and log sizes.
  private func makeWorld(
    logBytes: UInt64 = .max, frames: Int = 2_048,
    segmentBytes: UInt64 = 16 << 20
  ) throws -> (Harness, Harness.Machine) {
    var limits = NodeLimits()
    limits.checkpointLogBytes = logBytes
    limits.checkpointPagesAtOnce = 4
    return try Harness.withTextTable(limits, frames: frames, segmentBytes: segmentBytes)
  }

  private func put(_ world: Harness, _ node: Harness.Machine, _ row: Int, _ count: Int) throws {
    let reply = try #require(world.reply(submitPut(world, node, row, count)))
    #expect(reply.status == 200 || reply.status == 201)
  }

  @discardableResult
  private func submitPut(_ world: Harness, _ node: Harness.Machine, _ row: Int, _ count: Int) -> UInt64 {
    let body = #"{"v":""# + String(repeating: "x", count: count) + #""}"#
    return world.request(node, .put(RowPath(table: "t", key: Array("\(row)".utf8)), body: Array(body.utf8), .none))
  }

  private func dirty(_ node: Harness.Machine) -> Int { node.node.storeStatistics.dirtyPages }
  private func frozen(_ node: Harness.Machine) -> Int { node.node.storeStatistics.frozenPages }

  @Test func pagesAreWrittenWhileTheLogGrows() throws {
    let (world, node) = try makeWorld(logBytes: 4_000_000)
    var row = 0
    while frozen(node) == 0 {
      try put(world, node, row, 30_000)
      row += 1
      try #require(row < 300)
    }
    let pages = node.pagesWritten + frozen(node)
    #expect(pages > 200 && node.pagesWritten < 10)
    let begin = node.node.journalStatistics.bytesWritten
    var shares: [Double] = []
    while node.checkpoints == 0 {
      try put(world, node, row, 30_000)
      row += 1
      try #require(row < 300)
      shares.append(
        Double(node.pagesWritten) / Double(pages)
          / (Double(node.node.journalStatistics.bytesWritten - begin) / 2_000_000))
    }
    #expect(shares.count > 50)
    #expect(shares.dropFirst(5).allSatisfy { $0 > 0.8 && $0 < 1.2 }, "\(shares)")
    #expect(row < 220, "the checkpoint ends within half the interval")
  }

  /// A checkpoint takes half the time since the previous one began, and at most 10 s.
  @Test func withoutNewLogACheckpointEndsInTime() throws {
    let (world, node) = try makeWorld(logBytes: 2_000_000)
    for (wait, length) in [(22, 10), (1, 6)] as [(UInt64, UInt64)] {
      world.pass(.seconds(wait))
      let done = (checkpoints: node.checkpoints, pages: node.pagesWritten)
      try fill(world, node)
      let pages = node.pagesWritten - done.pages + frozen(node)
      #expect(node.node.checkpointer.checkpoint.paceAt == world.now + .milliseconds(5))
      #expect(node.node.nextDeadline <= node.node.checkpointer.checkpoint.paceAt, "the loop wakes for the next write")
      world.pass(.milliseconds(500 * length))
      #expect(node.checkpoints == done.checkpoints)
      #expect(abs(2 * (node.pagesWritten - done.pages) - pages) < pages / 10)
      world.pass(.milliseconds(500 * length + 1_000))
      #expect(node.checkpoints == done.checkpoints + 1)
      #expect(node.node.checkpointer.checkpoint.paceAt == .never, "nothing is left to do")
    }
  }

  /// Writes until a checkpoint has begun.
  private func fill(_ world: Harness, _ node: Harness.Machine) throws {
    var row = 0
    while frozen(node) == 0 {
      try put(world, node, row, 30_000)
      row += 1
      try #require(row < 300)
    }
  }

  @Test func aLongLogSpeedsUpACheckpoint() throws {
    let (world, node) = try makeWorld(segmentBytes: 512 << 10)
    var row = 0
    while node.pagesWritten == 0 {
      try put(world, node, row, 30_000)
      row += 1
      try #require(row < 300)
    }
    // The second checkpoint frees the log that the older superblock still needed after the first.
    #expect(node.checkpoints == 2 && node.pagesWritten > 80 && row > 40)
    #expect(node.node.journalStatistics.segmentsFreed > 0)
  }

  @Test func aClosingNodeAbandonsItsCheckpoint() throws {
    let (world, node) = try makeWorld(logBytes: 2_000_000)
    world.pass(.seconds(22))
    try fill(world, node)
    world.deliver(node, .closeRequested)
    world.pass(.seconds(1))
    #expect(node.node.isClosed && node.checkpoints == 0)
    #expect(node.node.nextDeadline > world.now, "the loop may sleep")
  }

  /// About 380 of the 512 frames hold pages, and 3/8 of those (142) may be dirty.
  @Test func dataThatFitsInMemoryDoesNotTriggerACheckpoint() throws {
    let (world, node) = try makeWorld(frames: 512)
    node.holdsPages = true
    for round in 0..<40 { try put(world, node, round % 3, 700_000) }
    #expect(dirty(node) > 128 && node.node.statistics.checkpoints == 0 && frozen(node) == 0)
    try put(world, node, 3, 700_000)
    #expect(frozen(node) > 150, "one more row does not fit")
  }

  @Test func aCommandStalledOnMemoryResumesBeforeTheCheckpointEnds() throws {
    let (world, node) = try makeWorld(frames: 512)
    node.holdsPages = true
    var requests: [UInt64] = []
    while requests.allSatisfy({ world.reply($0) != nil }) {
      requests.append(submitPut(world, node, requests.count, 700_000))
      try #require(requests.count < 20)
    }
    let stalled = frozen(node)
    #expect(stalled > 142 && node.heldPages.count == 32, "only the in-flight limit restricts page writes")
    while world.reply(requests[requests.count - 1]) == nil {
      try #require(!node.heldPages.isEmpty)
      world.releasePages(1, of: node)
    }
    #expect(frozen(node) > 0 && frozen(node) <= stalled - 64 && node.checkpoints == 0)
    // The stall lifted the pacing for all pages, so the checkpoint finishes without more log or time.
    while node.checkpoints < 1 {
      try #require(!node.heldPages.isEmpty)
      world.releasePages(32, of: node)
    }
    while node.checkpoints < 2 {
      world.releasePages(100, of: node)
      world.pass(.seconds(1))
    }
    for row in requests.indices { try put(world, node, row, 10) }
  }
}
