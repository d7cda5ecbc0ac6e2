import FSPrimitives
import Testing

@testable import FSSchema
@testable import FSTables

/// The commands of a shared shard. `NodeTests/ColocationTests` covers detaching and the catalog.
@Suite struct SharedShardTests {
  private var shard = Shard(of: Table(.parent(TableID(100), of: "g", replicas: nil)), coolPercent: 20)

  private func table(_ id: UInt32) -> Table {
    let columns = [Column(id: 1, name: "k", type: .text)]
    var description = TableDescription(id: TableID(id), name: "t\(id)", columns: columns, primaryKey: [1])
    description.colocation = Colocation(group: "g", parent: TableID(100))
    return Table(description)
  }

  @discardableResult
  private mutating func apply(_ command: SharedTableCommand) -> CommandResult {
    var writer = CommandWriter()
    writer.sharedTable(command)
    let result = shard.apply(writer.bytes)
    guard case .definitionPending = result else { return result }
    shard.define(writer.bytes)
    return result
  }

  @Test mutating func aDelayedDefinitionDoesNotBringBackADroppedTable() throws {
    let (first, second) = (table(101), table(102))
    #expect(apply(.close(first.id)) == .tableNotDefined)
    #expect(try shard.put(first, "a", "{}") == .wrongShard)
    for table in [first, second] { apply(.define(table.description)) }
    for table in [first, second] { #expect(try shard.put(table, "a", "{}").rejection(table: nil) == nil) }
    #expect(apply(.close(first.id)) == .closed)
    for _ in 0..<3 {
      apply(.define(first.description))
      #expect(try shard.put(first, "a", "{}") == .wrongShard)
      shard.checkTotals()
      apply(.purge)
    }
    #expect(shard.machine.catalog.userTables.map(\.id) == [second.id] && shard.machine.catalog.dropping == [])
    #expect(shard.machine.totals.rows == 1 && shard.machine.totals.tables.entries == 1)
  }

  @Test mutating func eachTableOfASharedShardHasItsSchemaEpoch() {
    let (first, second) = (table(101), table(102))
    let id = TransactionID(begin: Timestamp(1), coordinator: NodeID(1), user: "ada")
    for (table, epoch) in [(first, Timestamp(7)), (second, Timestamp(2))] {
      apply(.define(table.description))
      var writer = CommandWriter()
      writer.transaction(ShardRequest(id, .raiseSchemaEpoch(SchemaEpoch.schemaKey(of: table.id), to: epoch)))
      _ = shard.apply(writer.bytes)
    }
    var writer = CommandWriter()
    writer.expireRecords(retention: 0, oldestActive: nil)
    _ = shard.apply(writer.bytes)
    let golden: [[UInt8]] = [
      [0x2C, 0xFF, 0, 0, 0, 101, 7, 0, 0, 0, 0, 0, 0, 0], [0x2C, 0xFF, 0, 0, 0, 102, 2, 0, 0, 0, 0, 0, 0, 0],
    ]
    #expect(epochEntries == golden)
    apply(.close(first.id))
    apply(.purge)
    #expect(epochEntries == [golden[1]])
    shard.checkTotals()
  }

  private var epochEntries: [[UInt8]] { shard.entries().filter { $0.key[0] == 0x2C }.map { $0.key + $0.value } }

  @Test mutating func tableDefinitionsHaveTheirGoldenBytes() {
    let description: [UInt8] =
      [1, 101, 0, 0, 0, 4] + Array("t101".utf8) + [1, 0, 0, 0, 2, 0, 2, 1, 0, 0, 0, 3, 0, 0, 0]
      + [1, 0x67, 100, 0, 0, 0, 1, 1, 0, 1, 0x6B, 5, 0, 1, 1, 0]
    let commands: [(SharedTableCommand, [UInt8])] = [
      (.purge, [3]), (.define(table(101).description), [1] + description), (.close(TableID(101)), [2, 101, 0, 0, 0]),
    ]
    for (command, golden) in commands {
      var writer = CommandWriter()
      writer.sharedTable(command)
      #expect(writer.bytes == [1, 25] + golden)
      apply(command)
    }
    #expect(shard.entries().map(\.key) == [[0x10, 0, 0, 0, 101], [0x10, 0, 0, 0, 101, 0]])
    #expect(shard.entries().map(\.value) == [description, []])
  }
}
