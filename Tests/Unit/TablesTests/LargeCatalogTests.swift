import FSPrimitives
import FSStore
import Testing

@testable import FSSchema
@testable import FSTables

/// The structures that keep the cost of the catalog independent of the number of tables.
@Suite struct LargeCatalogTests {
  private func storage(_ name: String, id: UInt32 = 0) -> TableDescription {
    var description = KeyValueTable.description(name: name, group: "sql.db")
    description.id = TableID(id)
    return description
  }

  /// The map grows to three levels and shrinks to nothing. A dictionary is the model.
  @Test func aSortedMapAndItsEarlierCopiesMatchTheirModels() {
    var random = SeededRandom(seed: 1)
    var map = SortedMap<UInt64, UInt64>()
    var model: [UInt64: UInt64] = [:]
    var copies = [(map, model)]
    var changes: [(key: UInt64, value: UInt64?)] = (0..<UInt64(3000)).map { ($0 * 2, $0) }
    for step in 0..<UInt64(3000) { changes.append((random.below(6000), step % 2 == 0 ? nil : step)) }
    for step in 0..<UInt64(6000) { changes.append(((step + 2500) % 6000, nil)) }
    for (step, change) in changes.enumerated() {
      map[change.key] = change.value
      model[change.key] = change.value
      if step % 1000 == 999 { copies.append((map, model)) }
    }
    #expect(map.isEmpty && map.root.children.isEmpty && !copies[3].0.root.children[0].children.isEmpty)
    for (map, model) in copies {
      let keys = model.keys.sorted()
      let values = keys.compactMap { model[$0] }
      #expect(map.values == values && map.count == values.count)
      #expect(map.first == values.first && map.last == values.last)
      let start = random.below(6000)
      let range = start..<start + 300
      #expect(range.allSatisfy { map[$0] == model[$0] })
      let expected = keys.filter(range.contains).prefix(100).compactMap { model[$0] }
      #expect(map.values(from: start, limit: 100, while: range.contains) == expected)
    }
  }

  @Test func aNameResolvesToItsLatestVisibleTable() {
    var index = TableIndex([Table(storage("a", id: 100))])
    func found() -> UInt32? { bytes("a").withBytes { index.table(named: $0) }?.id.rawValue }
    #expect(found() == 100)
    for id: UInt32 in [101, 102] { index.insert(Table(storage("a", id: id))) }
    index.remove(TableID(101))
    #expect(found() == 102)
    index.hide(TableID(102))
    #expect(found() == 100 && index.hiddenTables(named: "a") == [TableID(102)])
    index.remove(TableID(100))
    #expect(found() == nil && index.userTables.isEmpty)
  }

  @Test func onlySQLStorageAtVersion2ExceedsTheLowerLimit() {
    var native = storage("n")
    native.colocation = nil
    let stored = storage("sql.t", id: 101)
    let unfinalized = TableCapacity(stored: 10_000, inDatabases: 9_999, clusterVersion: .first)
    #expect(!unfinalized.hasSpace(for: [stored]) && unfinalized.warning?.contains("10000 of at most 10000") == true)
    var capacity = TableCapacity(stored: 101_000, inDatabases: 100_999, clusterVersion: .second)
    #expect(capacity.hasSpace(for: [stored, native]) && capacity.warning == nil)
    capacity.inDatabases = 91_000
    #expect(capacity.hasSpace(for: [stored]) && !capacity.hasSpace(for: [native]))
    #expect(capacity.warning?.contains("10000 of at most 10000") == true)
    capacity = TableCapacity(stored: 120_000, inDatabases: 119_999, clusterVersion: .second)
    #expect(!capacity.hasSpace(for: [stored]) && capacity.warning?.contains("120000 of at most 120000") == true)
  }

  @Test func aCatalogLoadsInStepsWithoutKeepingItsPages() throws {
    var shard = Shard()
    for number in 0..<150 {
      _ = try shard.apply { (writer) throws(Rejection) in writer.createTable(storage("sql.t\(number)")) }
    }
    let built = shard.machine.catalog
    #expect(built.shardsGeneration == 1 && built.shardOwners == [TableID(100)])
    let machine = ShardMachine(shard: shardID, totals: shard.machine.totals)
    let loader = machine.makeCatalogLoader(from: shardID)
    var steps = 0
    while !loader.isFinished, steps < 20 {
      shard.disk.cool()
      shard.disk.read { (store) throws(PageMissing) in try loader.load(store, entriesMax: 10) }
      steps += 1
    }
    try #require(loader.isFinished && steps > 5)
    machine.restore(from: loader)
    #expect(machine.catalog.placements == built.placements && machine.catalog.capacity.inDatabases == 150)
    #expect(machine.catalog.userTables.map(\.name) == built.userTables.map(\.name))
    #expect(machine.catalog.tables(sharing: ShardID(100), after: TableID(248)) == [TableID(249), TableID(250)])
  }
}
