import FSEncoding
import FSPrimitives
import FSRaft
import FSStore
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Transfers at cluster version 3: they have rounds, they resume, and they reuse what a returning replica has.
@Suite struct RoundsTests {
  private static let rowBytes = 2_000
  private static let rows = 300
  private static let shardBytes = UInt64(rows * rowBytes)

  /// A cluster with one follower, `away`, that can be isolated while the table changes.
  private final class World {
    let harness: Harness
    private(set) var away: Harness.Machine
    private var writes = 0

    init(isFinalized: Bool = true, _ change: (inout NodeLimits) -> Void = { _ in }) throws {
      var limits = NodeLimits()
      (limits.checkpointLogBytes, limits.logRetainedBytesMax) = (60_000, 0)
      (limits.payloadBytes, limits.snapshotPatchBytes, limits.snapshotScanBytes) = (8 << 10, 8 << 10, 16 << 10)
      change(&limits)
      let harness = try Harness(
        3, limits: limits, resources: .init(segmentBytes: 64 << 10, logBytesMax: 4 << 20, cacheBytesMax: 0))
      _ = try harness.elect()
      if isFinalized { harness.finalize() }
      let table =
        #"{"name":"t","columns":[{"name":"k","type":"text"},{"name":"v","type":"text"}],"primary_key":["k"],"replicas":9}"#
      harness.request(try harness.elect(), .createTable(body: Array(table.utf8)))
      let leader = try harness.elect()
      self.harness = harness
      away = try #require(harness.machines.first { $0 !== leader })
    }

    func path(_ row: Int) -> RowPath { RowPath(table: "t", key: Array("row-\(10_000 + row)".utf8)) }

    func put(_ rows: some Sequence<Int>, bytes: Int = rowBytes) throws {
      for row in rows {
        writes += 1
        let body = #"{"v":"\#(writes)\#(String(repeating: "x", count: bytes))"}"#
        let reply = harness.reply(harness.request(try harness.leader(), .put(path(row), body: Array(body.utf8), .none)))
        try #require(reply?.status == 201 || reply?.status == 200)
      }
    }

    func delete(_ rows: Range<Int>) throws {
      for row in rows {
        try #require(harness.reply(harness.request(try harness.leader(), .delete(path(row), .none)))?.status == 204)
      }
    }

    /// Runs `body` while the follower is isolated, and rewrites a row until no log has the entries that it lacks.
    func withoutFollower(_ body: () throws -> Void) throws {
      harness.pass(.milliseconds(300))
      harness.isolated = [away.identity.node.rawValue]
      try body()
      let missing = away.node.rows.raft.lastIndex.next
      let others = harness.machines.filter { $0 !== away }
      try wait {
        try put([0])
        return others.allSatisfy { $0.node.lane.journal.firstIndex(of: Harness.rows) > missing }
      }
      harness.isolated = []
    }

    func wait(seconds: Int = 40, sourceLocation: SourceLocation = #_sourceLocation, until condition: () throws -> Bool)
      throws
    {
      for _ in 0..<50 * seconds {
        if try condition() { return }
        harness.pass(.milliseconds(20))
      }
      try #require(
        Bool(false), "\(away.node.ownStatus().limits) \(away.notices.suffix(8))", sourceLocation: sourceLocation)
    }

    /// Adds a fourth node, which takes the place of `away`.
    func addNode() throws {
      away = try harness.join(4)
      let record = NodeRecord(node: away.identity.node, incarnation: away.identity.incarnation, address: "n4:1")
      try #require(harness.reply(harness.request(try harness.leader(), .setNode(record)))?.status == 204)
      harness.pass(.milliseconds(100))
      harness.connect()
      let change = Operation.changeMembers(.nodes(add: [record.node], remove: []))
      try #require(harness.reply(harness.request(try harness.leader(), change))?.status == 202)
    }

    func restart(_ machine: Harness.Machine) throws {
      try harness.restart(try #require(harness.machines.firstIndex { $0 === machine }))
    }

    var received: UInt64 { away.node.statistics.snapshotBytesReceived }
    var installed: Int {
      away.notices.count { if case .snapshotInstalled(Harness.rows, _) = $0 { true } else { false } }
    }
    var reused: [ReusedEntries] { Self.reused(by: away) }

    static func reused(by machine: Harness.Machine) -> [ReusedEntries] {
      machine.notices.compactMap { if case .snapshotReuses(Harness.rows, let entries) = $0 { entries } else { nil } }
    }

    /// Waits until the follower has caught up, and checks its rows and that nothing is left of the transfer.
    func expectCaughtUp(rejections: Int = 0, sourceLocation: SourceLocation = #_sourceLocation) throws {
      try wait(sourceLocation: sourceLocation) {
        Set(harness.machines.map(\.node.rows.appliedIndex)).count == 1
          && harness.machines.allSatisfy { !$0.node.lane.store.hasPinnedTrees && !$0.node.rows.receiving.hasLeftover }
      }
      #expect(Set(harness.machines.map(\.node.rows.totals.stateHash)).count == 1, sourceLocation: sourceLocation)
      let rejected = away.notices.filter { if case .snapshotRejected = $0 { true } else { false } }
      #expect(rejected.count == rejections, "\(rejected)", sourceLocation: sourceLocation)
      #expect(try hashOfRows(at: away) == away.node.rows.totals.stateHash, sourceLocation: sourceLocation)
      #expect(try away.node.lane.store.shards() == [Node.systemShard, Harness.rows], sourceLocation: sourceLocation)
      for machine in harness.machines { machine.node.lane.store.checkInvariants() }
    }

    private func hashOfRows(at machine: Harness.Machine) throws -> UInt64 {
      let store = machine.node.lane.store
      var (scan, hash, budget) = (TreeScan(), UInt64(0), ScanBudget(bytesMax: .max))
      while true {
        do throws(PageMissing) {
          _ = try scan.read(try store.cursor(Harness.rows), &budget) { key, value in
            hash &+= entryHash(key: key, value: value)
            return true
          }
          return hash
        } catch {
          let read = store.pageRead(for: error)
          try machine.files.pages[Int(read.fileOffset)...].prefix(read.count).withUnsafeBytes {
            try store.pageLoaded(read, $0)
          }
        }
      }
    }

    /// Passes each snapshot message to the follower through `change`, which drops it by returning nil.
    func intercept(_ change: @escaping (SnapshotMessage) -> SnapshotMessage?) {
      harness.interceptor = { [away] to, payload in
        guard to == away.identity.node else { return payload }
        var writer = ByteWriter(continuing: Array(payload[..<PayloadEnvelope.byteCount]))
        for message in try PeerMessage.decodeAll(payload, from: PayloadEnvelope.byteCount) {
          guard case .snapshot(let shard, let part) = message else {
            message.encode(into: &writer)
            continue
          }
          if let part = change(part) { PeerMessage.snapshot(shard, part).encode(into: &writer) }
        }
        return writer.bytes
      }
    }
  }

  /// Returns a world whose follower has returned without any of the rows, which take six seconds to send.
  private func joining(isFinalized: Bool = true) throws -> World {
    let world = try World(isFinalized: isFinalized) { $0.snapshotBytesPerSecond = Self.shardBytes / 6 }
    try world.withoutFollower { try world.put(0..<Self.rows) }
    return world
  }

  /// Inserts, updates and deletes rows on both sides of the transfer's position, until the log after the snapshot is gone.
  private func outrunTheLog(_ world: World) throws {
    try world.wait { world.received > Self.shardBytes / 4 }
    try world.delete(10..<30)
    try world.delete(280..<Self.rows)
    try world.put([15, 200, 400])
    try world.put([50], bytes: 40_000)
    let leader = try world.harness.leader()
    let index = try #require(leader.node.rows.sending.outgoing).record.appliedIndex
    try world.wait {
      try world.put(60..<65)
      return leader.node.lane.journal.firstIndex(of: Harness.rows) > index.next
    }
    try #require(world.installed == 0)
  }

  @Test func theChangesDuringATransferAreSentInAnotherRound() throws {
    let world = try joining()
    let before = (world.away.node.rows.appliedIndex, world.away.node.rows.totals.stateHash)
    try outrunTheLog(world)
    try world.wait {
      try world.put([100])
      // Between two states, the replica keeps its old one.
      if world.installed == 0 {
        #expect((world.away.node.rows.appliedIndex, world.away.node.rows.totals.stateHash) == before)
      }
      return world.installed > 0
    }
    try world.expectCaughtUp()
    #expect(world.installed == 1 && world.reused == [.previousRound], "\(world.reused)")
    #expect(world.received < Self.shardBytes + 90_000)
  }

  @Test func beforeClusterVersion3OnlyTheOldMessagesAreSent() throws {
    let world = try joining(isFinalized: false)
    world.intercept { message in
      if case .offer(let offer) = message { #expect(offer.round == nil) }
      return message
    }
    try outrunTheLog(world)
    try world.expectCaughtUp()
    #expect(world.installed == 2 && world.reused.isEmpty)
  }

  @Test(arguments: [false, true]) func aTransferResumesAfterARestart(ofSender: Bool) throws {
    let world = try joining()
    try world.wait { world.received > Self.shardBytes * 2 / 3 }
    try world.delete(20..<23)
    try world.put([100])
    try world.restart(ofSender ? try world.harness.leader() : world.away)
    let before = world.received
    try world.expectCaughtUp()
    #expect(world.reused.first == .interruptedTransfer)
    #expect(world.received - before < Self.shardBytes * 3 / 5)
  }

  @Test func aJoiningNodeResumesAfterItsRestartAndThatOfTheSender() throws {
    let world = try World { $0.snapshotBytesPerSecond = Self.shardBytes / 6 }
    try world.put(0..<Self.rows)
    try world.addNode()
    try world.wait { world.received > Self.shardBytes / 3 }
    try world.restart(try world.harness.leader())
    try world.wait { world.received > Self.shardBytes * 3 / 4 }
    try world.restart(world.away)
    try world.expectCaughtUp()
    #expect(world.reused.count { $0 == .interruptedTransfer } >= 2, "\(world.reused)")
    #expect(world.received < Self.shardBytes / 2)
  }

  @Test(arguments: [false, true]) func aLaterRoundResumesAfterARestart(ofSender: Bool) throws {
    let world = try joining()
    var patches = 0
    world.intercept { message in
      guard case .patch = message else { return message }
      patches += 1
      return patches > 1 ? nil : message
    }
    try outrunTheLog(world)
    try world.wait { patches > 1 }
    world.harness.interceptor = nil
    try world.restart(ofSender ? try world.harness.leader() : world.away)
    let before = world.received
    try world.expectCaughtUp()
    #expect(world.reused.prefix(2) == [.previousRound, .interruptedTransfer], "\(world.reused)")
    #expect(world.received - before < Self.shardBytes / 3)
  }

  @Test(arguments: [false, true]) func aReturningReplicaGetsOnlyWhatHasChanged(afterRestarts: Bool) throws {
    // Each range has one row, because the shard is small.
    let world = try World { $0.snapshotRangeBytes = Self.rowBytes / 2 }
    try world.put(0..<Self.rows)
    try world.withoutFollower {
      try world.put(100..<103)
      try world.delete(200..<240)
      try world.delete(290..<Self.rows)
      guard afterRestarts else { return }
      for machine in world.harness.machines { try world.restart(machine) }
    }
    try world.expectCaughtUp()
    #expect(world.installed == 1 && world.reused == [.ownState], "\(world.reused)")
    #expect(world.received < 6 * Self.rowBytes)
    #expect(world.harness.machines.map(\.node.statistics.snapshotBytesMatched).reduce(0, +) > Self.shardBytes * 3 / 4)
  }

  @Test func aLostPatchIsRequestedAgainAndALateOneIsIgnored() throws {
    let world = try World()
    try world.put(0..<Self.rows)
    try world.withoutFollower { try world.put(stride(from: 0, to: Self.rows, by: 10)) }
    var patches: [SnapshotMessage] = []
    world.intercept { message in
      guard case .patch = message else { return message }
      patches.append(message)
      return patches.count == 2 ? nil : patches.count == 5 ? patches[0] : message
    }
    try world.expectCaughtUp()
    #expect(patches.count > 5 && world.reused == [.ownState])
  }

  /// The faulty sender omits the edits of one patch.
  @Test(arguments: [false, true]) func aMismatchFallsBackToAWholeCopy(inLaterRound: Bool) throws {
    let world = try inLaterRound ? joining() : World()
    if !inLaterRound {
      try world.put(0..<Self.rows)
      try world.withoutFollower { try world.put(100..<103) }
    }
    let before = world.away.node.rows.totals.stateHash
    var isChanged = false
    world.intercept { message in
      guard case .patch(let id, var patch) = message, !isChanged, !patch.edits.isEmpty else { return message }
      (patch.edits, isChanged) = ([], true)
      return .patch(id: id, patch)
    }
    if inLaterRound { try outrunTheLog(world) }
    try world.wait { world.away.node.statistics.snapshotsRejected > 0 }
    #expect(world.installed == 0 && world.away.node.rows.totals.stateHash == before)
    let received = world.received
    try world.expectCaughtUp(rejections: 1)
    #expect(world.reused.count == 1 && world.received - received > Self.shardBytes * 3 / 4)
  }

  @Test func aScanEvictsItsOwnPagesAndNotOthers() throws {
    let world = try World()
    try world.withoutFollower { try world.put(0..<100, bytes: 60_000) }
    world.harness.isolated = [world.away.identity.node.rawValue]
    let leader = try world.harness.leader()
    leader.node.checkpointer.requestCheckpoints(2)
    world.harness.pass(.seconds(2))
    let store = leader.node.lane.store
    store.evictAll()
    func readFirstRows() {
      for row in 1..<10 {
        #expect(world.harness.reply(world.harness.request(leader, .get(world.path(row), columns: nil)))?.status == 200)
      }
    }
    readFirstRows()
    let cached = store.statistics.residentPages
    world.harness.isolated = []
    try world.wait { world.installed > 0 }
    #expect(store.statistics.residentPages < cached + PageRing.pagesMax + 20)
    let misses = leader.node.statistics.pageMisses
    readFirstRows()
    #expect(leader.node.statistics.pageMisses == misses)
  }

  /// Each of the returning replica's passes over its tree takes longer than the sender waits for a silent recipient.
  @Test func theNextRoundWaitsForARecipientThatReadsItsOwnTree() throws {
    let world = try World { ($0.snapshotBytesPerSecond, $0.snapshotSeedBytesMin) = (1_000, 0) }
    let returning = world.away
    try world.put(0..<50)
    try world.withoutFollower {}
    world.harness.isolated = [returning.identity.node.rawValue]
    try world.addNode()
    try world.wait(seconds: 200) { world.received > 80_000 }
    let leader = try world.harness.leader()
    try world.wait {
      try world.put([0, 0, 0, 0, 0])
      return leader.node.rows.snapshotNeedsLogAfter == nil
    }
    try #require(world.installed == 0 && leader.node.rows.sending.hasOutgoing)
    world.harness.isolated = []
    try world.wait(seconds: 200) { world.installed > 0 }
    #expect(world.reused == [.previousRound], "\(world.reused)")
    let reused = World.reused(by: returning)
    #expect(reused.first == .ownState && !reused.contains(.interruptedTransfer), "\(reused)")
    try world.expectCaughtUp()
  }

  @Test func aSuspendedTransferIsKeptForAMinuteWithALeader() {
    var suspended = SuspendedTransfer(at: .zero, lastIndex: .zero)
    for (second, hasLeader): (UInt64, Bool) in [(1, false), (58, true), (100, true)] {
      suspended.note(hasLeader: hasLeader, at: .zero + .seconds(second))
    }
    #expect(suspended.until == .zero + .seconds(118))
  }

  @Test func aRoundHasItsGoldenBytes() throws {
    func encoded(_ message: SnapshotMessage) throws -> [UInt8] {
      var writer = ByteWriter()
      message.encode(into: &writer)
      #expect(
        try decode(writer.bytes) { (reader) throws(DecodeError) in try SnapshotMessage(from: &reader) } == message)
      return writer.bytes
    }
    func number(_ value: UInt8) -> [UInt8] { [value, 0, 0, 0, 0, 0, 0, 0] }
    func joined(_ parts: [UInt8]...) -> [UInt8] { parts.flatMap { $0 } }
    var offer = try #require(
      PeerSamples.snapshots.compactMap { if case .offer(let offer) = $0 { offer } else { nil } }.first)
    let plain = try encoded(.offer(offer))
    offer.round = SnapshotRound(base: 5, isFinal: false)
    #expect(try encoded(.offer(offer)) == joined([8], Array(plain.dropFirst()), [0, 1], number(5)))
    let changes = PatchRequest(token: 2, start: [7], basis: .snapshot(5))
    #expect(try encoded(.patchRequest(id: 6, changes)) == joined([9], number(6), number(2), [1, 7, 0], number(5)))
    let digests = PatchRequest(token: 2, start: [], basis: .digests([RangeDigest(end: [7], bytes: 300, hash: 4)]))
    #expect(
      try encoded(.patchRequest(id: 6, digests)) == joined([9], number(6), number(2), [0, 1, 1, 7, 0xAC, 2], number(4)))
    let patch = SnapshotPatch(token: 2, edits: [1, 9, 1, 5], end: [7])
    #expect(
      try encoded(.patch(id: 6, patch))
        == joined([10], number(6), number(2), [1, 1, 7], [0xAF, 0xC1, 0x61, 0x2E], [4, 1, 9, 1, 5]))
    #expect(try encoded(.finished(id: 6)) == joined([11], number(6)))
    #expect(try encoded(.working(id: 6)) == joined([12], number(6)))
    var edits = ByteWriter()
    var hasher = RangeHasher(token: 2)
    ([7, 8] as [UInt8]).withUnsafeBytes { bytes in
      let (first, second) = (
        UnsafeRawBufferPointer(rebasing: bytes[..<1]), UnsafeRawBufferPointer(rebasing: bytes[1...])
      )
      for edit: PatchEdit in [.put(key: first, value: second), .delete(key: first), .clear(start: first, end: second)] {
        edit.encode(into: &edits)
      }
      hasher.add(first, second)
    }
    #expect(edits.bytes == [1, 1, 7, 1, 8, 2, 1, 7, 3, 1, 7, 1, 8])
    #expect(hasher.bytes == 2 && hasher.hash == 0x28240a0cbdea8e4a)
  }
}
