import FSSQLCatalog
import FSSQLSystemCatalog
import FSSchema
import Testing

@testable import TestSQL

/// Lookups in system tables. Scripts/catalog-lookups.sql compares the results of joins and subqueries with PostgreSQL's.
@Suite struct SystemLookupTests {
  private let node = MemoryNode()
  private static let tables = SystemCatalog().systemTables(of: .v15)
  /// The statistics views of system tables are always empty.
  private static let keyedTables = tables.all.filter { !$0.keys.isEmpty && !$0.name.contains("_sys_") }

  /// Creates every kind of object and of dependency, with names that repeat in a second schema.
  private func createObjects() throws {
    let native = """
      {"name":"native","primary_key":["k"],"columns":[{"name":"k","type":"text"},{"name":"v","type":"text","nullable":true,"default":"x"}]}
      """
    node.create(try TableDescription.parse(Array(native.utf8)))
    let results = node.run([
      "create schema other", "create type mood as enum ('sad', 'fine')", "create type other.mood as enum ('x')",
      "create sequence counter",
      "create collation plain from ucs_basic", "create table label (name text collate plain)",
      "create table owner (id serial primary key, name text unique, moods mood[], boss int references owner)",
      "create table other.owner (id int generated always as identity primary key, n int default nextval('counter'))",
      "create table other.pet (owner text references owner (name), mood mood check (mood <> 'sad'), gone int)",
      "alter table other.pet drop gone, add constraint known check ('owner_pkey'::regclass is not null)",
      "create index by_owner on other.pet (lower(owner)) where mood = 'fine'",
      "create view names as select id, name, nextval('counter') from owner group by id",
      "create materialized view stored as select id from names", "alter view names alter id set default 1",
      "create view other.names as select name, k, relname, 'sad'::mood from names, native, pg_class",
      "comment on schema other is 'a'", "comment on type mood is 'b'", "comment on table owner is 'c'",
      "comment on column owner.name is 'd'", "comment on index owner_pkey is 'e'",
      "comment on constraint owner_pkey on owner is 'f'", "comment on constraint known on other.pet is 'g'",
      "comment on constraint owner_boss_fkey on owner is 'h'", "comment on view names is 'i'",
      "create domain amount as int check (value > 0)", "create table bill (total amount)",
      "create function keep() returns trigger language plpgsql as 'begin return new; end'",
      "create trigger keep before insert on bill for each row execute function keep()",
      "create policy shown on bill using (true)",
      "create publication sent for table bill, tables in schema other", "comment on publication sent is 'x'",
      "create table visit (id int primary key references owner) partition by range (id)",
      "create table other.visit partition of visit default",
      "create trigger keep before insert on visit for each row execute function keep()",
      "insert into bill values (1)", "analyze bill",
    ])
    try #require(!results.joined().contains { $0.hasPrefix("ERROR") }, "\(results)")
  }

  /// Whether a value is the name or the OID of a system table other than a few samples.
  private static func isSkipped(_ value: String) -> Bool {
    guard let table = tables.named(value) ?? UInt32(value).flatMap(tables.withOID) else { return false }
    return !["class", "type", "attrdef", "constraint", "namespace", "rewrite", "shadow"].contains {
      table.name == "pg_" + $0
    }
  }

  @Test func eachKeyFindsTheRowsOfAFullScan() throws {
    try createObjects()
    for table in Self.keyedTables {
      let keys = table.keys.map { table.columns[$0.position].name }
      let schema = table.schema == SchemaDescriptor.system.oid ? "pg_catalog" : "information_schema"
      let select = "select \(keys.joined(separator: ", ")), * from \(schema).\(table.name)"
      let all = node.run(select)
      try #require(all.first?.contains("|") == true, "\(select)")
      for (position, key) in keys.enumerated() {
        let groups = Dictionary(grouping: all) { String($0.split(separator: "|", maxSplits: position + 1)[position]) }
        var values = groups.keys.filter { !Self.isSkipped($0) && $0 != "pg_catalog" }.sorted() + ["4294967295"]
        // Some of the 1,600 predefined collations are enough.
        if table.name == "pg_collation" { values.removeAll { (7_010..<13_140).contains(Int($0) ?? 0) } }
        let queries = values.map { "\(select) where \(key) = '\($0)'" }
        #expect(node.run("explain " + queries[0])[0].hasPrefix("Catalog Lookup"), "\(queries[0])")
        let results = node.run(queries)
        for (number, value) in values.enumerated() {
          #expect(results[number].sorted() == groups[value, default: []].sorted(), "\(queries[number])")
        }
        let list = (values + values + ["NULL"]).joined(separator: ",")
        let together = node.run("\(select) where \(key) = any ('{\(list)}')")
        #expect(together.sorted() == results.joined().sorted(), "\(table.name).\(key)")
      }
    }
  }

  @Test func aLookupComputesNoRowsOfOtherTables() {
    node.run("create table a (x int primary key, y int); create table b (x int primary key, y int)")
    // The input of the join has no filter, so its count includes every row that was computed.
    let plan = node.run(
      "explain analyze select attname from pg_attribute join pg_class c on c.oid = attrelid where relname = 'a'")
    #expect(plan.contains { $0.contains("Catalog Lookup on pg_attribute") && $0.contains("rows=2 loops=1") }, "\(plan)")
  }
}
