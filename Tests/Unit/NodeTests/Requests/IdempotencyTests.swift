import FSEncoding
import FSRaft
import Testing

import enum FSTables.Condition
import struct FSTables.IdempotencyKey

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// A write with an idempotency key takes effect once.
@Suite struct IdempotencyTests {
  private let world: Harness
  private let leader: Harness.Machine
  private let follower: Harness.Machine

  init() throws {
    var limits = NodeLimits()
    (limits.idempotencyTime, limits.idempotencyBytesMax, limits.checkpointLogBytes) = (.seconds(10), 2000, 1)
    world = try Harness(3, limits: limits)
    let leader = try world.elect()
    (self.leader, follower) = (leader, try #require(world.machines.first { $0 !== leader }))
    world.request(leader, Harness.createTable)
  }

  private func once(_ write: Operation, _ key: String = "k", user: String = "ada", sequence: UInt64 = 0) -> Operation {
    .idempotent(IdempotencyKey(user: user, key: Array(key.utf8), sequence: sequence), write)
  }

  @discardableResult
  private func execute(_ operation: Operation) throws -> Reply {
    try #require(world.reply(world.request(follower, operation)))
  }

  private func put(row: String, _ condition: Condition = .none) -> Operation {
    .put(RowPath(table: "t", key: Array(row.utf8)), body: Array(#"{"v":0}"#.utf8), condition)
  }

  private func expectReplay(of first: Reply, by write: Operation, sourceLocation: SourceLocation = #_sourceLocation)
    throws
  {
    var again = try execute(write)
    #expect(again.isReplayed && !first.isReplayed, sourceLocation: sourceLocation)
    again.isReplayed = false
    #expect(again == first, sourceLocation: sourceLocation)
  }

  private var recordBytes: UInt64 { leader.node.rows.machine.totals.idempotency.bytes }

  @Test func aRetryGetsTheFirstReplyAndChangesNothing() throws {
    let first = try execute(once(Harness.put(1)))
    let later = try execute(Harness.put(2))
    try expectReplay(of: first, by: once(Harness.put(1)))
    #expect(try execute(Harness.get).etag == later.etag && first.status == 201)
  }

  @Test func aRejectionIsReplayedAfterItsCauseIsGone() throws {
    let text =
      #"{"operations":[{"op":"put","table":"t","key":"b","row":{"v":1}},{"op":"check","table":"t","key":"a"}]}"#
    let batch = once(.batch(body: Array(text.utf8)))
    let first = try execute(batch)
    #expect(first.problem?.code == .rowNotFound && first.problem?.key == "a")
    try execute(Harness.put(1))
    try expectReplay(of: first, by: batch)
    #expect(leader.node.rows.machine.totals.rows == 1)
  }

  @Test func aKeyBelongsToOneRequestOfOneUserAndRow() throws {
    try execute(once(Harness.put(1)))
    #expect(try execute(once(Harness.put(2))).problem?.code == .idempotencyMismatch)
    #expect(try execute(once(Harness.put(2), user: "bob")).status == 200)
    #expect(try execute(once(put(row: "b"))).status == 201)
  }

  @Test func aSlotRemembersItsLastWriteAndRejectsOlderOnes() throws {
    try execute(once(put(row: "a"), sequence: 1))
    let bytes = recordBytes
    let last = once(put(row: "b", .ifNoneMatch), sequence: 5)
    try expectReplay(of: try execute(last), by: last)
    #expect(try execute(once(put(row: "a"), sequence: 1)).problem?.code == .idempotencyMismatch)
    #expect(recordBytes == bytes)
  }

  @Test func aFullBudgetRejectsNewKeysAndEvictsNothingEarly() throws {
    let replies = try (0..<25).map { try execute(once(Harness.put($0), "\($0)")) }
    #expect(replies[10].status == 200 && replies[24].problem?.code == .overloaded)
    world.pass(.seconds(10))
    try expectReplay(of: replies[0], by: once(Harness.put(0), "0"))
    world.pass(.seconds(2))
    #expect(recordBytes == 0)
    #expect(try execute(once(Harness.put(24), "24")).status == 200)
  }

  @Test func aSlotExpiresRelativeToItsLastUse() throws {
    try execute(once(Harness.put(1), sequence: 1))
    world.pass(.milliseconds(3900))
    let first = try execute(once(Harness.put(2), sequence: 2))
    world.pass(.seconds(10))
    try expectReplay(of: first, by: once(Harness.put(2), sequence: 2))
    world.pass(.seconds(2))
    #expect(recordBytes == 0)
  }

  @Test func recordsSurviveARestartOfAllNodes() throws {
    let first = try execute(once(Harness.put(1)))
    world.pass(.seconds(2))
    let bytes = recordBytes
    for index in 0..<3 { try world.restart(index) }
    world.connect()
    world.pass(.seconds(2))
    try expectReplay(of: first, by: once(Harness.put(1)))
    #expect(recordBytes == bytes)
  }

  @Test func aForwardedWriteFollowsTheNextLeader() throws {
    world.isolated = [leader.identity.node.rawValue]
    let request = world.request(follower, once(Harness.put(1)))
    world.pass(.seconds(3))
    #expect(world.reply(request)?.status == 201)
  }

  @Test func aForwardedWriteIsNeverReportedAsNotExecuted() throws {
    world.isolated = [follower.identity.node.rawValue]
    let request = world.request(follower, once(Harness.put(1)), timeout: .seconds(1))
    world.deliver(follower, .linkClosed(leader.identity.node))
    world.pass(.seconds(2))
    #expect(world.reply(request)?.problem?.retry == .unknown)
  }

  @Test func aKeyedWriteHasItsGoldenBytes() throws {
    var writer = ByteWriter()
    once(.batch(body: [9]), user: "u", sequence: 3).encode(into: &writer)
    #expect(writer.bytes == [26, 1, 0x75, 1, 0x6B, 3, 7, 1, 9])
    let nested = Array(writer.bytes[..<6]) + writer.bytes
    #expect(throws: DecodeError.self) {
      try decode(nested) { reader throws(DecodeError) in try Operation(from: &reader) }
    }
    // The hash covers all keys and values in the tree: name, fingerprint, record and expiry.
    try execute(once(Harness.put(1)))
    try execute(once(Harness.put(2), sequence: 1))
    #expect(leader.node.rows.machine.totals.stateHash == 7_364_580_214_514_157_579)
  }
}
