import FSEncoding
import FSPrimitives
import FSRaft
import FSSchema
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// The operations, replies and messages that cluster version 3 has added, unless the tests of their feature have their bytes.
@Suite struct VersionThreeFormatTests {
  private let id: TransactionID
  private let idText = "0000000000000102000000030a0b0c0d"
  private let seven = "0700000000000000"
  private let path = RowPath(table: "t", key: [0x61])

  init() throws { id = try #require(TransactionID(text: "0000000000000102000000030a0b0c0d".utf8)) }

  private func expect(_ operation: Operation, _ golden: String...) throws {
    var writer = ByteWriter()
    operation.encode(into: &writer)
    #expect(Hex.encode(writer.bytes) == golden.joined())
    let decoded = try decode(writer.bytes) { (reader) throws(DecodeError) in try Operation(from: &reader) }
    #expect(decoded == operation)
  }

  @Test func operationsOfClusterVersionThreeHaveTheirGoldenBytes() throws {
    try expect(.replicaRule(ReplicaRuleCommand(.database("a"), count: 5)), "5a", "01", "0161", "05")
    try expect(.settingCommand(SettingCommand(.replicas, 7)), "5e", "02", "01", seven)
    try expect(.scoped(.storage, .get(path, columns: nil)), "6f", "01", "0174", "0161", "00")

    var request = ShardRequest(id, .get([[0x20, 0, 0, 0, 0x64, 0x61]], at: Timestamp(7)))
    request.obeysFences = true
    try expect(.shard(request), "6e", idText, "00", "c801", "01", "01", "06200000006461", seven)

    var call = TransactionCall(user: "u", .on(id, .execute(.delete(path, .none), lock: nil)))
    call.commitsAfterStatement = true
    let callBytes: String = ["1e", "0175", idText, "08", "00", "04", "0174", "0161", "00"].joined()
    try expect(.transaction(call), callBytes)
    var scope = TableScope(database: "d")
    scope.lease = ClientLeaseID(7)
    try expect(.scoped(scope, .transaction(call)), "8d", seven, "010164", "00", "00", callBytes)
  }

  @Test func computedWritesHaveTheirGoldenBytes() throws {
    let row: [UInt8] = [0x7B, 0x7D]
    let insert = ComputedWrite.Step(.insert, table: "t", row: row)
    try expect(.compute(ComputedWrite(insert)), "7c", "00", "01", "03", "0174", "027b7d", "00")

    var bounds = ScanQuery(table: "t")
    bounds.start = [0x61]
    let steps: [ComputedWrite.Step] = [
      ComputedWrite.Step(.plain(.check, .json([0x31])), table: "t", condition: .ifMatch(Timestamp(7))),
      ComputedWrite.Step(.increment(.path([0x61]), creates: true), table: "t", row: row),
      ComputedWrite.Step(.deleteRange(bounds, limit: 5), table: "t"),
    ]
    let check: String = ["0104", "010131", "0174", "00", "01", seven].joined()
    let increment: String = ["02", "000161", "01", "0174", "027b7d", "00"].joined()
    let deletion: String = ["04", "0174", "010161", "000000000000", "00", "00", "05", "0174", "00", "00"].joined()
    try expect(.compute(ComputedWrite(batch: steps)), "7c", "01", "03", check, increment, deletion)
  }

  @Test func callsAboutLeasesHaveTheirGoldenBytes() throws {
    let grant = ClientLeaseCall(.grant(timeToLive: .seconds(1)), owner: "u")
    try expect(.clientLease(grant), "8c", "010175", "01", "00ca9a3b00000000")
    let lease = ClientLeaseID(7)
    let actions: [(ClientLeaseCall.Action, String)] = [
      (.renew(lease), "02"), (.describe(lease), "03"), (.revoke(lease), "04"), (.list(after: lease), "05"),
      (.delete(lease), "06"),
    ]
    for (action, tag) in actions {
      try expect(.clientLease(ClientLeaseCall(action, owner: nil)), "8c", "00", tag, seven)
    }
    let change = TypedWrite.Change(.delete, TableReference(name: "t", layoutHash: 7), key: [0x61])
    let tenure = ClientLeaseTenure(shard: ShardID(2), term: Term(3), number: 7)
    try expect(
      .clientLease(ClientLeaseCall(.log(TypedWrite(batch: [change]), in: tenure), owner: nil)), "8c", "00", "07", seven,
      "0200000000000000", "0300000000000000", "0101", "03", "0174", seven, "0161", "00", "00")
  }

  @Test func aStoredLeaseHasItsGoldenBytes() {
    let states: [(ClientLeaseRecord.State, String)] = [
      (.renewed, "01"), (.silent(since: Instant(nanoseconds: 7), epoch: 2), "02\(seven)0200000000000000"),
      (.ended, "03"),
    ]
    for (state, golden) in states {
      let record = ClientLeaseRecord(owner: "u", timeToLive: .seconds(1), state: state)
      #expect(Hex.encode(record.value) == "017500ca9a3b00000000\(golden)")
      #expect(ClientLeaseRecord(value: record.value) == record)
    }
    #expect(ClientLeaseTable.key(of: ClientLeaseID(7)) == "lease/7")
  }

  @Test func aReplyWithACommitHasItsGoldenBytes() throws {
    var reply = Reply(outcome: .done)
    reply.transactionChange = .committed(Timestamp(7))
    var writer = ByteWriter()
    reply.encode(into: &writer)
    let golden: [String] = ["04", "0000000000000000", "00", "00", "ffffffffffffffff", "00", "08", seven]
    #expect(Hex.encode(writer.bytes) == golden.joined())
    let decoded = try decode(writer.bytes) { (reader) throws(DecodeError) in try Reply(from: &reader) }
    #expect(decoded == reply)
  }

  @Test func transactionMessagesOfClusterVersionThreeHaveTheirGoldenBytes() throws {
    let revocation = LeaseRevocation(shard: ShardID(2), table: TableID(100), term: Term(3), number: 7)
    let fields: String = ["0200000000000000", "64000000", "0300000000000000", seven].joined()
    let messages: [(TransactionMessage, String)] = [
      (.expireFreshness(Timestamp(7)), "6e\(seven)"), (.freshnessExpired(Timestamp(7)), "6f\(seven)"),
      (.revokeTableLease(revocation), "96\(fields)"), (.tableLeaseRevoked(revocation), "97\(fields)"),
    ]
    for (message, golden) in messages {
      var writer = ByteWriter()
      message.encode(into: &writer)
      #expect(Hex.encode(writer.bytes) == golden)
      let decoded = try decode(writer.bytes) { (reader) throws(DecodeError) in try TransactionMessage(from: &reader) }
      #expect(decoded == message)
    }
  }
}
