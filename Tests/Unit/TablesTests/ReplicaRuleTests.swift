import FSEncoding
import FSPrimitives
import FSStore
import Testing

@testable import FSSchema
@testable import FSTables

@Suite struct ReplicaRuleTests {
  private func apply(_ subject: ReplicaRule.Subject, _ count: UInt32?, to shard: inout Shard) throws -> [ReplicaRule] {
    let command = ReplicaRuleCommand(subject, count: count)
    #expect(try shard.apply { (writer) throws(Rejection) in writer.replicaRule(command) } == .replicaRuleApplied)
    let restored = ShardMachine(shard: shardID)
    shard.disk.run { (store) throws(PrepareFailure) in
      do throws(PageMissing) { try restored.restore(store) } catch { throw .missing(error) }
    }
    #expect(restored.catalog.replicaRules.values == shard.machine.catalog.replicaRules.values)
    return restored.catalog.replicaRules.values
  }

  @Test func rulesSurviveARestartAndTheirCommandsCanBeRepeated() throws {
    var shard = Shard(newestVersion: .third)
    let database = ReplicaRule(.database("sql.a"), count: 5)
    let table = ReplicaRule(.table("sql.a"), count: ReplicaRule.inherited)
    for _ in 0..<2 { #expect(try apply(database.subject, 5, to: &shard) == [database]) }
    #expect(try apply(table.subject, table.count, to: &shard) == [database, table])
    for _ in 0..<2 { #expect(try apply(database.subject, nil, to: &shard) == [table]) }
  }

  @Test func theMostSpecificNumberCounts() {
    var table = KeyValueTable.description(name: "sql.a.1.n.t", group: "sql.a")
    let database = ReplicaRule(.database("sql.a"), count: 5)
    #expect(ReplicaCounts().count(of: table) == 3)
    #expect(ReplicaCounts(rules: [database]).count(of: table) == 5)
    table.ownReplicas = 3
    #expect(ReplicaCounts(rules: [database]).count(of: table) == 3)
    #expect(ReplicaCounts(rules: [database, ReplicaRule(.table(table.name), count: 1)]).count(of: table) == 1)
    #expect(ReplicaCounts(rules: [database, ReplicaRule(.table(table.name), count: 0)]).count(of: table) == 5)
  }

  @Test func aTableKeepsItsChoiceOfThreeReplicasInBothForms() throws {
    var table = KeyValueTable.description(name: "t", group: "g")
    for own: UInt32? in [nil, 3, 5] {
      table.ownReplicas = own
      var json: [UInt8] = []
      table.appendJSON(to: &json)
      #expect(try TableDescription.parse(json).ownReplicas == own)
      let decoded = try decode(table.encoded()) { (reader) throws(DecodeError) in try TableDescription(from: &reader) }
      #expect(decoded.ownReplicas == own)
    }
    table.ownReplicas = 3
    #expect(Array(table.encoded()[13..<22]) == [0x0A, 1, 0, 0, 0, 3, 0, 0, 0])
  }

  @Test func aTableOutsideItsDatabaseHasItsGoldenBytes() {
    var table = KeyValueTable.description(name: "t", group: "g")
    let plain = table.encoded()
    table.database = "d"
    // The flags follow the name and two counters. The database follows the shards, the replicas and the colocation.
    var golden = plain
    golden[13] |= 4
    golden.insert(contentsOf: [1, 0x64], at: 28)
    #expect(table.encoded() == golden)
  }

  @Test func rulesHaveTheirGoldenBytes() {
    var writer = CommandWriter()
    writer.replicaRule(ReplicaRuleCommand(.database("a"), count: 5))
    #expect(writer.bytes == [1, 90, 1, 1, 0x61, 5])
    writer.replicaRule(ReplicaRuleCommand(.table("a"), count: nil))
    #expect(writer.bytes == [1, 90, 2, 1, 0x61, 0xFF])
    let stored = ReplicaRule(settingName: Array("replicas_of_database_sql.a".utf8), value: Array("5".utf8))
    #expect(stored == ReplicaRule(.database("sql.a"), count: 5))
  }
}
