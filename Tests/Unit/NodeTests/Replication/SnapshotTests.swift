import FSEncoding
import FSPrimitives
import FSRaft
import FSStore
import FSTables
import TestScale
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// A node that was absent for too long receives a snapshot while traffic continues, and survives a crash at any point.
@Suite struct SnapshotTests {
  private func makeWorld(_ change: (inout NodeLimits) -> Void = { _ in }) throws -> Harness {
    var limits = NodeLimits()
    limits.checkpointLogBytes = 100_000
    limits.logRetainedBytesMax = 0
    limits.payloadBytes = 4 << 10
    change(&limits)
    let resources = Harness.Resources(segmentBytes: 64 << 10, logBytesMax: 2 << 20, cacheBytesMax: 0)
    let world = try Harness(3, limits: limits, resources: resources)
    world.request(try world.elect(), Harness.createTable)
    return world
  }

  private func path(_ row: Int) -> RowPath {
    RowPath(table: "t", key: Array("row-\(row)-".utf8) + [UInt8](repeating: UInt8(ascii: "k"), count: 200))
  }

  private func put(_ world: Harness, _ rows: Range<Int>) throws {
    for row in rows {
      let leader = try world.leader()
      let reply = world.reply(world.request(leader, .put(path(row), body: Array("{\"v\":\(row)}".utf8), .none)))
      try #require(reply?.status == 201 || reply?.status == 200)
    }
    world.pass(.milliseconds(300))
  }

  /// Isolates a follower and writes until no log has the entries that it lacks. Returns the follower.
  private func makeLaggingFollower(_ world: Harness, rows: Int = 150) throws -> Harness.Machine {
    let leader = try world.elect()
    let away = try #require(world.machines.first { $0 !== leader })
    world.isolated = [away.identity.node.rawValue]
    try put(world, 0..<rows)
    let missing = away.node.rows.raft.lastIndex.next
    for machine in world.machines where machine !== away {
      try #require(machine.node.lane.journal.firstIndex(of: Harness.rows) > missing)
    }
    return away
  }

  private func expectEqual(_ world: Harness, sourceLocation: SourceLocation = #_sourceLocation) throws {
    try put(world, 5000..<5001)
    world.pass(.seconds(1))
    let hashes = world.machines.map { $0.node.rows.totals.stateHash }
    let applied = world.machines.map(\.node.rows.appliedIndex)
    #expect(Set(hashes).count == 1, sourceLocation: sourceLocation)
    #expect(Set(applied).count == 1, sourceLocation: sourceLocation)
  }

  private func installed(_ machine: Harness.Machine) -> Int {
    machine.notices.count { if case .snapshotInstalled = $0 { true } else { false } }
  }

  @Test func aReturningNodeInstallsASnapshotAndContinues() throws {
    let world = try makeWorld()
    let away = try makeLaggingFollower(world)
    world.isolated = []
    world.pass(.seconds(3))
    #expect(installed(away) == 1)
    #expect(world.machines.allSatisfy { !$0.node.rows.raft.hasFollowerAwaitingSnapshot })
    try expectEqual(world)
    // The old state's pages are free again, and no pages are held for the snapshot.
    world.pass(.seconds(5))
    #expect(try away.node.lane.store.shards() == [Node.systemShard, Harness.rows])
    #expect(world.machines.allSatisfy { $0.node.lane.store.heldBytes == 0 })
    for machine in world.machines { machine.node.lane.store.checkInvariants() }
  }

  /// The installed catalog has the same change count as the one it replaces. State derived from the old catalog must
  /// still be rebuilt.
  @Test func theNodeDirectoryInASnapshotTakesEffect() throws {
    let world = try makeWorld()
    let leader = try world.elect()
    func set(_ address: String) throws {
      let record = NodeRecord(node: NodeID(9), incarnation: Incarnation(9), address: address)
      try #require(world.reply(world.request(leader, .setNode(record)))?.status == 204)
      world.pass(.milliseconds(300))
    }
    func address(_ machine: Harness.Machine) -> String? {
      machine.node.nodeDirectory.addresses.first { $0.node == NodeID(9) }?.address
    }
    try set("old:1")
    let away = try #require(world.machines.first { $0 !== leader })
    #expect(address(away) == "old:1")
    let generation = away.node.catalogGeneration
    world.isolated = [away.identity.node.rawValue]
    // Write more entries than the journal would relocate.
    for number in 0..<300 {
      let record = NodeRecord(node: NodeID(9), incarnation: Incarnation(9), address: "other:\(number + 1)")
      try #require(world.reply(world.request(leader, .setNode(record)))?.status == 204)
    }
    try set("new:1")
    try #require(try makeLaggingFollower(world) === away)
    world.isolated = []
    world.pass(.seconds(3))
    #expect(away.node.lane.system.installed == 1 && away.node.catalogGeneration == generation)
    #expect(address(away) == "new:1" && address(leader) == "new:1")
  }

  @Test func aSnapshotRemovesRowsDeletedWhileTheNodeWasAbsent() throws {
    let world = try makeWorld()
    try put(world, 0..<50)
    let away = try makeLaggingFollower(world)
    for row in 0..<50 {
      let reply = world.reply(world.request(try world.leader(), .delete(path(row), .none)))
      try #require(reply?.status == 204)
    }
    world.isolated = []
    world.pass(.seconds(3))
    #expect(installed(away) >= 1)
    try expectEqual(world)
    #expect(away.node.rows.totals.rows == world.machines.first { $0 !== away }?.node.rows.totals.rows)
  }

  /// The ways in which a faulty sender can corrupt rows that still have a valid checksum.
  enum Fault: CaseIterable {
    case changedValue, keysOutOfOrder, missingRow, garbage
  }

  private func changed(_ rows: SnapshotRows, _ fault: Fault) throws -> SnapshotRows {
    var rows = rows
    switch fault {
    case .changedValue: rows.payload[rows.payload.count - 1] ^= 1
    case .keysOutOfOrder: rows.payload += rows.payload
    case .missingRow:
      let first = try rows.payload.withUnsafeBytes { bytes in
        var reader = ByteReader(bytes)
        _ = (try reader.readSized(limit: 1000), try reader.readSized(limit: 1000))
        return reader.offset
      }
      rows.payload.removeFirst(first)
    case .garbage: rows.payload = [0xFF, 0xFF, 0xFF, 0xFF, 0x0F]
    }
    rows.checksum = crc32c(rows.payload)
    return rows
  }

  private func tamper(_ payload: [UInt8], _ fault: Fault, _ count: inout Int) throws -> [UInt8] {
    var writer = ByteWriter()
    for message in try PeerMessage.decodeAll(payload, from: PayloadEnvelope.byteCount) {
      guard case .snapshot(let shard, .rows(let id, let rows)) = message, !rows.payload.isEmpty, count == 0 else {
        message.encode(into: &writer)
        continue
      }
      count += 1
      PeerMessage.snapshot(shard, .rows(id: id, try changed(rows, fault))).encode(into: &writer)
    }
    return Array(payload[..<PayloadEnvelope.byteCount]) + writer.bytes
  }

  /// The receiver discards the snapshot, reports it and requests another. It keeps its old state meanwhile.
  @Test(arguments: Fault.allCases) func aSnapshotThatDoesNotMatchItsOfferIsRejected(fault: Fault) throws {
    let world = try makeWorld()
    let away = try makeLaggingFollower(world)
    let before = away.node.rows.totals.stateHash
    var count = 0
    world.interceptor = { to, payload in
      to == away.identity.node ? try self.tamper(payload, fault, &count) : payload
    }
    world.isolated = []
    for _ in 0..<400 where away.node.statistics.snapshotsRejected == 0 { world.pass(.milliseconds(5)) }
    #expect(count == 1 && away.node.statistics.snapshotsRejected == 1 && installed(away) == 0)
    #expect(away.node.rows.totals.stateHash == before)
    #expect(away.notices.contains { if case .snapshotRejected = $0 { true } else { false } })
    // The sender creates another snapshot after a delay.
    world.pass(.seconds(12))
    #expect(installed(away) == 1 && away.node.statistics.snapshotsRejected == 1)
    try expectEqual(world)
    #expect(try away.node.lane.store.shards() == [Node.systemShard, Harness.rows])
  }

  @Test func aTransferResumesFromALostPart() throws {
    let world = try makeWorld()
    let away = try makeLaggingFollower(world)
    // The key after which each part begins.
    var parts: [[UInt8]?] = []
    world.interceptor = { _, payload in
      let before = parts.count
      for case .snapshot(Harness.rows, .rows(_, let rows)) in try PeerMessage.decodeAll(
        payload, from: PayloadEnvelope.byteCount)
      {
        parts.append(rows.after)
      }
      return before <= 3 && parts.count > 3 ? Array(payload[..<PayloadEnvelope.byteCount]) : payload
    }
    world.isolated = []
    for _ in 0..<400 where parts.count < 4 { world.pass(.milliseconds(5)) }
    // The following parts reveal the gap.
    world.pass(.milliseconds(500))
    try #require(installed(away) == 1 && parts.count > 4)
    #expect(parts[...3].map { part in parts.count { $0 == part } } == [1, 1, 1, 2])
    try expectEqual(world)
  }

  @Test func aSnapshotIsSentInSmallPartsAtTheConfiguredRate() throws {
    let world = try makeWorld { ($0.snapshotBytesPerSecond, $0.snapshotPartBytes) = (5_000, 1_000) }
    let away = try makeLaggingFollower(world)
    var longest = 0
    world.interceptor = { _, payload in
      for case .snapshot(Harness.rows, .rows(_, let rows)) in try PeerMessage.decodeAll(
        payload, from: PayloadEnvelope.byteCount)
      {
        longest = max(longest, rows.payload.count)
      }
      return payload
    }
    world.isolated = []
    for _ in 0..<400 where longest == 0 { world.pass(.milliseconds(5)) }
    let before = away.node.statistics.snapshotBytesReceived
    world.pass(.seconds(4))
    #expect((18_000...22_000).contains(away.node.statistics.snapshotBytesReceived - before))
    #expect((700...1_020).contains(longest) && away.node.isOnlyCatchingUp)
    // Once a write depends on the receiver, parts fill whole payloads.
    let leader = try world.leader()
    world.isolated = [try #require(world.machines.first { $0 !== leader && $0 !== away }).identity.node.rawValue]
    world.request(leader, .put(path(0), body: Array(#"{"v":1}"#.utf8), .none))
    world.pass(.seconds(1))
    #expect(longest > 3_000)
  }

  @Test func catchUpRatesDeriveFromTheSnapshotRate() {
    var limits = NodeLimits()
    limits.setCatchUpRate(2 << 20)
    #expect(limits.snapshotBytesPerSecond == 2 << 20 && limits.catchUpBytesPerSecond == 1 << 20)
    #expect(limits.snapshotPartBytes == 4 << 10)
    #expect(limits.replayBytesPerSecond == 6 << 20 && limits.checkpointAwaitedBytesPerSecond == 4 << 20)
  }

  @Test func writesContinueDuringATransfer() throws {
    let world = try makeWorld { $0.snapshotBytesPerSecond = 20_000 }
    let away = try makeLaggingFollower(world)
    world.isolated = []
    try put(world, 150..<170)
    #expect(installed(away) == 0)
    world.pass(.seconds(20))
    #expect(installed(away) >= 1)
    try expectEqual(world)
  }

  @Test func aWriteThatNeedsTheReceiverBypassesTheRateLimit() throws {
    let world = try makeWorld { $0.snapshotBytesPerSecond = 4_000 }
    let away = try makeLaggingFollower(world)
    world.isolated = []
    world.pass(.seconds(2))
    let leader = try world.leader()
    try #require(installed(away) == 0 && !leader.node.rows.raft.needsSnapshotToCommit)
    world.isolated = [try #require(world.machines.first { $0 !== leader && $0 !== away }).identity.node.rawValue]
    let write = world.request(leader, .put(path(0), body: Array(#"{"v":1}"#.utf8), .none))
    world.pass(.seconds(3))
    #expect(world.reply(write)?.status == 200 && installed(away) >= 1)
  }

  /// Restarts the receiver before and during the transfer, after the log record, and before and after the next
  /// checkpoints.
  @Test(
    arguments: scaled([20, 200, 600, 1500], long: [0, 20, 60, 100, 150, 200, 250, 300, 400, 600, 900, 1500, 2500]))
  func aRestartAtAnyTimeLosesNothing(milliseconds: UInt64) throws {
    let world = try makeWorld { $0.snapshotBytesPerSecond = 60_000 }
    let away = try makeLaggingFollower(world)
    world.isolated = []
    world.pass(.milliseconds(milliseconds))
    try world.restart(try #require(world.machines.firstIndex { $0 === away }))
    world.pass(.seconds(5))
    try expectEqual(world)
    try world.restart(try #require(world.machines.firstIndex { $0 === away }))
    try expectEqual(world)
    world.pass(.seconds(3))
    #expect(try away.node.lane.store.shards() == [Node.systemShard, Harness.rows])
  }

  @Test func aRestartedReceiverIsOfferedTheSnapshotAgain() throws {
    let world = try makeWorld { $0.snapshotBytesPerSecond = 4_000 }
    let away = try makeLaggingFollower(world)
    world.isolated = []
    for _ in 0..<400 where away.node.statistics.snapshotBytesReceived == 0 { world.pass(.milliseconds(5)) }
    try #require(away.node.rows.receiving.hasIncoming)
    try world.restart(try #require(world.machines.firstIndex { $0 === away }))
    // The rows that it requested before the restart take longer than this.
    world.pass(.seconds(4))
    #expect(away.node.rows.receiving.hasIncoming && away.node.statistics.snapshotBytesReceived > 0)
  }

  /// At the lower rate, the transfer takes longer than the other follower has to wait.
  @Test(arguments: [(45_000, true), (10_000, false)] as [(UInt64, Bool)])
  func aTransferMayFinishWhenAnotherFollowerNeedsANewerSnapshot(rate: UInt64, isFinished: Bool) throws {
    let world = try makeWorld { $0.snapshotBytesPerSecond = rate }
    let away = try makeLaggingFollower(world)
    let leader = try world.leader()
    let other = try #require(world.machines.first { $0 !== leader && $0 !== away })
    world.isolated = []
    for _ in 0..<400 where away.node.statistics.snapshotBytesReceived == 0 { world.pass(.milliseconds(5)) }
    let first = try #require(leader.node.rows.sending.outgoing).record.appliedIndex
    try put(world, 0..<1)
    try #require(installed(away) == 0)
    for _ in 0..<7 {
      leader.node.snapshotSender.snapshotNeeded(leader.node.rows, leader.node.rows.position, by: other.identity.node)
      world.pass(.seconds(1))
    }
    let hasFirst = away.notices.contains {
      if case .snapshotInstalled(Harness.rows, first) = $0 { true } else { false }
    }
    #expect(hasFirst == isFinished)
    #expect(try #require(leader.node.rows.sending.outgoing).record.appliedIndex > first)
  }

  /// The log records the snapshot as installed, but no checkpoint has followed, so startup completes the installation.
  @Test func aRestartRightAfterTheLogRecordCompletesTheInstallation() throws {
    let world = try makeWorld()
    let away = try makeLaggingFollower(world)
    world.isolated = []
    for _ in 0..<2000 where installed(away) == 0 { world.pass(.milliseconds(5)) }
    let index = try #require(world.machines.firstIndex { $0 === away })
    away.holdsPages = true
    let applied = away.node.rows.appliedIndex
    try world.restart(index)
    #expect(away.node.beganWithSnapshot)
    #expect(away.node.rows.appliedIndex >= applied)
    away.holdsPages = false
    // Recovery from either superblock reaches the snapshot.
    try expectEqual(world)
  }

  @Test func aTransferSurvivesALeaderChange() throws {
    let world = try makeWorld { $0.snapshotBytesPerSecond = 60_000 }
    let away = try makeLaggingFollower(world)
    world.isolated = []
    world.pass(.milliseconds(200))
    let leader = try world.leader()
    let other = try #require(world.machines.first { $0 !== leader && $0 !== away })
    world.request(leader, .transferLeadership(Harness.rows, to: other.identity.node))
    world.pass(.seconds(10))
    #expect(installed(away) >= 1)
    try expectEqual(world)
    world.pass(.seconds(3))
    #expect(world.machines.allSatisfy { $0.node.lane.store.heldBytes == 0 })
  }

  @Test func aSnapshotFromALostMajorityIsDiscarded() throws {
    let world = try makeWorld()
    let away = try makeLaggingFollower(world)
    (world.isolated, away.holdsPages) = ([], true)
    world.pass(.seconds(2))
    try #require(away.node.rows.receiving.isSettling)
    let lost = world.machines.filter { $0 !== away }.map(\.identity.node)
    world.isolated = Set(lost.map(\.rawValue))
    world.pass(.seconds(2))
    let request = world.request(away, .recover(lost: lost))
    for _ in 0..<100 where world.reply(request) == nil { world.pass(.milliseconds(10)) }
    #expect(world.reply(request)?.status == 202 && !away.node.rows.receiving.hasIncoming)
  }

  /// The entries after the first snapshot are truncated before it arrives. Those after the second are retained.
  @Test func steadyWritesDoNotCauseEndlessSnapshots() throws {
    let world = try makeWorld { $0.snapshotBytesPerSecond = 10_000 }
    let away = try makeLaggingFollower(world)
    world.isolated = []
    for _ in 0..<50 { try put(world, 0..<10) }
    #expect(installed(away) == 2)
    #expect(try away.node.rows.appliedIndex == world.leader().node.rows.appliedIndex)
  }

  @Test func anAbsentNodeDoesNotCauseAFullLogToRejectWrites() throws {
    let world = try makeWorld { $0.logRetainedBytesMax = 512 << 10 }
    let leader = try world.elect()
    let away = try #require(world.machines.first { $0 !== leader })
    world.isolated = [away.identity.node.rawValue]
    try put(world, 0..<600)
    #expect(leader.node.shortage == nil)
    #expect(leader.node.lane.journal.liveBytes <= 1 << 20)
  }

  /// Checkpoints cannot shorten a log that is retained for other nodes.
  @Test func anAbsentNodeCausesNoExtraCheckpoints() throws {
    let world = try makeWorld { $0.logRetainedBytesMax = 1 << 20 }
    let leader = try world.elect()
    world.isolated = [try #require(world.machines.first { $0 !== leader }).identity.node.rawValue]
    let before = (leader.node.statistics.checkpoints, leader.node.journalStatistics.bytesWritten)
    try put(world, 0..<200)
    let (checkpoints, bytes) = (
      leader.node.statistics.checkpoints - before.0, leader.node.journalStatistics.bytesWritten - before.1
    )
    #expect(leader.node.lane.journal.segmentCount > 4)
    #expect(checkpoints <= bytes / 100_000 + 2, "\(bytes) bytes of log")
  }

  @Test func theStatusReportsTransferProgress() throws {
    let world = try makeWorld { $0.snapshotBytesPerSecond = 20_000 }
    let away = try makeLaggingFollower(world)
    world.isolated = []
    world.pass(.milliseconds(500))
    let leader = try world.leader()
    let limitsText = leader.node.ownStatus().limits.joined()
    #expect(limitsText.contains("needs entries that are no longer in the log"))
    #expect(limitsText.contains("sending a snapshot"))
    #expect(away.node.ownStatus().limits.joined().contains("receiving a snapshot from"))
  }
}
