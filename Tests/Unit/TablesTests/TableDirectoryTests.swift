import FSPrimitives
import FSSchema
import FSTables
import Testing

@Suite struct TableDirectoryTests {
  @Test func onlyStorageThatWasCreatedWithoutAGroupHasASchemaEpoch() {
    var sharding = Sharding()
    sharding.isHashed = true
    sharding.shards = 2
    var hashed = KeyValueTable.description(name: "sql.hashed", sharding, in: KeyValueTable.defaultDatabase)
    hashed.id = TableID(100)
    var copy = KeyValueTable.description(name: "sql.copy", group: KeyValueTable.defaultDatabase)
    copy.id = TableID(101)
    copy.colocation = nil
    let directory = TableDirectory(generation: 1, tables: [Table(hashed), Table(copy)], isStandby: false)
    #expect(directory.detachedTable(named: hashed.name) == hashed.id)
    #expect(directory.detachedTable(named: copy.name) == nil)
  }
}
