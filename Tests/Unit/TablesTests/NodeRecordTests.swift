import FSPrimitives
import FSStore
import Testing

@testable import FSSchema
@testable import FSTables

@Suite struct NodeRecordTests {
  private func record(
    _ node: UInt32, _ address: String, incarnation: UInt64 = 0xab, isRemoved: Bool = false
  ) -> NodeRecord {
    NodeRecord(
      node: NodeID(node), incarnation: Incarnation(incarnation), address: address, isRemoved: isRemoved)
  }

  private func set(_ record: NodeRecord, in shard: inout Shard) throws -> CommandResult {
    try shard.apply { (writer) throws(Rejection) in try writer.setNode(record) }
  }

  @Test func theLatestNodeRecordWins() throws {
    var shard = Shard()
    let records = [
      record(7, "h7:1"), record(2, "h2:1"), record(300, "h300:1"), record(7, "h7:2"),
      record(2, "h2:1", incarnation: 0xcd), record(7, "h7:2", isRemoved: true), record(9, "[::1]:9"),
    ]
    for record in records {
      #expect(try set(record, in: &shard) == .nodeSet)
      #expect(shard.machine.catalog.node(record.node) == record)
      shard.checkInvariants()
    }
    #expect(
      shard.machine.catalog.nodes == [
        record(2, "h2:1", incarnation: 0xcd), record(7, "h7:2", isRemoved: true), record(9, "[::1]:9"),
        record(300, "h300:1"),
      ])
    #expect(shard.machine.catalog.node(NodeID(3)) == nil && shard.machine.catalog.node(NodeID(301)) == nil)
    #expect(
      try shard.get(SystemTables.nodes, "7").json
        == #"{"node":7,"incarnation":"ab","address":"h7:2","state":"removed"}"#)
    #expect(
      try shard.get(SystemTables.nodes, "2").json
        == #"{"node":2,"incarnation":"cd","address":"h2:1","state":"member"}"#)
  }

  /// Data derived from the catalog stays valid.
  @Test func settingAnIdenticalRecordDoesNotChangeTheCatalog() throws {
    var shard = Shard()
    _ = try set(record(1, "a:1"), in: &shard)
    let generation = shard.machine.catalog.generation
    #expect(try set(record(1, "a:1"), in: &shard) == .nodeSet)
    #expect(shard.machine.catalog.generation == generation)
    #expect(try set(record(1, "a:2"), in: &shard) == .nodeSet)
    #expect(shard.machine.catalog.generation > generation)
    shard.checkInvariants()
  }

  @Test func theNodeLimitStillAllowsUpdates() throws {
    var shard = Shard()
    for node in 1...UInt32(TableLimits.nodesMax) {
      #expect(try set(record(node, "h:\(node)", isRemoved: node % 2 == 0), in: &shard) == .nodeSet)
    }
    let full = shard.machine.totals
    #expect(try set(record(1000, "h:1"), in: &shard) == .tooManyNodes)
    #expect(shard.machine.totals == full)
    #expect(try set(record(256, "other:1"), in: &shard) == .nodeSet)
    #expect(shard.machine.catalog.nodes.count == TableLimits.nodesMax)
    shard.checkInvariants()
  }

  @Test(arguments: ["", " ", "a b:1", "a\n:1", "hé:1", "a\u{7f}:1", String(repeating: "a", count: 262)])
  func anAddressIsPrintableAndBounded(address: String) {
    let rejected = rejection { () throws(Rejection) in
      var writer = CommandWriter()
      try writer.setNode(NodeRecord(node: NodeID(1), incarnation: Incarnation(1), address: address))
    }
    #expect(rejected?.code == .invalidArgument && rejected?.limit == TableLimits.addressBytesMax)
  }

  @Test func theLongestAddressIsAcceptedAndNodeZeroIsRejected() throws {
    var shard = Shard()
    #expect(try set(record(0xFF_FFFF, String(repeating: "a", count: 261), incarnation: .max), in: &shard) == .nodeSet)
    #expect(
      rejection { () throws(Rejection) in
        var writer = CommandWriter()
        try writer.setNode(NodeRecord(node: NodeID(0), incarnation: Incarnation(1), address: "a:1"))
      }?.code == .invalidArgument)
    shard.checkInvariants()
  }

  /// `CommandWriter` never produces these commands, but followers apply the log without checking it first.
  @Test func aMalformedRecordChangesNothing() throws {
    var shard = Shard()
    let good = [1, 8] + [4, 0, 0, 0] + [UInt8](repeating: 1, count: 8) + [1] + [3] + bytes("a:1")
    let bad: [[UInt8]] = [
      Array(good.dropLast()), good + [0], [1, 8] + [0, 0, 0, 0] + good[6...], Array(good[..<14]) + [0] + good[15...],
      Array(good[..<14]) + [3] + good[15...], Array(good[..<15]) + [0], Array(good[..<15]) + [1, 9],
      Array(good[..<15]) + [1, 0xff], Array(good[..<15]) + [0x86, 2] + [UInt8](repeating: 97, count: 262),
    ]
    for command in bad { #expect(shard.apply(command) == .malformed, "\(command)") }
    #expect(shard.machine.catalog.nodes.isEmpty && shard.machine.totals == ShardTotals())
    #expect(shard.apply(good) == .nodeSet)
    #expect(shard.machine.catalog.nodes == [record(4, "a:1", incarnation: 0x0101_0101_0101_0101)])
  }

  @Test func theAuditDetectsInvalidNodeRecords() throws {
    let good = record(4, "a:1")
    let table = SystemTables.nodes
    func audit(_ row: [Value]) -> StateAudit.Entry {
      var audit = StateAudit()
      let key = StateKey.rowPrefix(table.id) + table.key(good.key)
      let value = [UInt8](repeating: 0, count: StoredValue.headerBytes) + table.row(row)
      return key.withBytes { key in value.withBytes { audit.take(key: key, value: $0) } }
    }
    #expect(audit(good.row) == .row(table.id))
    for row: [Value] in [
      [.string("xyz"), .string("a:1"), .string("member")], [.string("0ab"), .string("a:1"), .string("member")],
      [.string("ab"), .string(""), .string("member")], [.string("ab"), .string("a:1"), .string("gone")],
    ] {
      #expect(audit(row) == .wrong("an invalid node record"))
    }
  }
}
