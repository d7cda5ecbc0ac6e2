import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables
import Testing

@testable import TestSQL

/// A catalog that is brought up to date must equal one that is read in full, and its indexes must agree with linear searches.
@Suite struct CatalogVersionTests {
  /// Each `#` becomes a random digit, so many statements fail.
  private static let changes = [
    "create table t# (k serial primary key, u int unique check (u > 0))",
    "create table s#.t# (k int primary key, e e#)",
    "alter table t# add e# e#[]", "alter table t# drop u cascade", "alter table t# add foreign key (k) references t#",
    "alter table t# rename to t#", "alter table t# set schema s#", "drop table t# cascade", "truncate t# cascade",
    "create index i# on t# (k)", "alter index i# rename to i#", "drop index i#", "analyze t#",
    "create view v# as select * from t# group by k", "create view v# as select 'a'::e# as e", "drop view v#",
    "create type e# as enum ('a')", "alter type e# add value 'b#'", "alter type e# rename to e#",
    "alter type e# set schema s#", "drop type e# cascade", "create schema s#", "alter schema s# rename to s#",
    "drop schema s# cascade", "comment on schema public is '#'",
  ]
  private static let opening = [
    "create schema s0", "create type e0 as enum ('a')", "create table t0 (k serial primary key, e e0)",
    "create view v0 as select * from t0", "alter type e0 set schema s0", "alter schema s0 rename to s1",
    "alter type s1.e0 rename to e1",
  ]
  private static let names =
    ["t", "v", "i"].flatMap { kind in (0..<3).map { "\(kind)\($0)" } } + ["t0_pkey", "t1_u_check"]

  private func change(_ random: inout SeededRandom) -> String {
    let template = Self.changes[Int(random.next() % UInt64(Self.changes.count))]
    return template.map { $0 == "#" ? String(random.next() % 3) : String($0) }.joined()
  }

  private func load(from known: StoredCatalog, _ node: MemoryNode) throws -> CatalogSnapshot {
    let table = try #require(CatalogTable(.standard, in: node.directory))
    let host = MemoryHost(node)
    defer { withExtendedLifetime(host) {} }
    let session = host.makeSession(user: node.user)
    let stored = try session.node.autonomously {
      try CatalogReader(table, in: $0, session.node).load(.standard, from: known)
    }
    return CatalogSnapshot(stored: stored, directory: nil, hidden: [], context: session)
  }

  private func contents(_ catalog: StoredCatalog) -> [String] {
    func describe(_ type: EnumType) -> String { "\(type.qualifiedName) \(type.descriptor.labels.map(\.name))" }
    let relations = catalog.relations.map { relation in
      let oid = relation.identity.oid
      let types = relation.columns.compactMap { ($0.type.element ?? $0.type).enumeration }.map(describe)
      let statistics = String(utf8: catalog.statistics(of: oid)?.json ?? [])
      return "\(relation.identity.name) \(String(utf8: catalog.row(of: oid) ?? [])) \(types) \(statistics)"
    }
    return relations + catalog.enums.map(describe) + catalog.schemas.map { String(utf8: $0.json) }
  }

  private func checkIndexes(of catalog: CatalogSnapshot) {
    let relations = catalog.userRelations.map(\.identity)
    let tables = catalog.tables
    for name in Self.names {
      let named = relations.filter { $0.name == name }
      #expect(catalog.relations(named: name).map(\.identity.oid) == named.map(\.oid))
      let constrained = tables.filter { $0.constraintNames.contains(name) }
      #expect(catalog.tables(withConstraintNamed: name).map(\.oid) == constrained.map(\.oid))
      for schema in catalog.stored.schemas {
        #expect(
          catalog.relation(named: name, in: schema.oid)?.identity.oid == named.first { $0.schema == schema.oid }?.oid)
      }
    }
    for schema in catalog.stored.schemas {
      #expect(catalog.schema(named: schema.name)?.oid == schema.oid)
      let members = relations.filter { $0.schema == schema.oid }
      #expect(catalog.relations(in: schema.oid).map(\.identity.oid) == members.map(\.oid))
    }
    for relation in relations { #expect(catalog.relation(relation.oid)?.identity.name == relation.name) }
    for oid in tables.map(\.oid) + catalog.stored.enums.map(\.descriptor.oid) {
      let views = catalog.views.filter { $0.dependencies.contains(oid) }
      #expect(catalog.views(using: oid).map(\.oid) == views.map(\.oid))
      let sequences = catalog.sequences.filter { $0.column?.table == oid }
      #expect(catalog.sequences(ownedBy: oid).map(\.oid) == sequences.map(\.oid))
      let users = tables.filter { table in
        table.foreignKeys.contains { $0.parent == oid }
          || table.columns.contains { $0.type.dependency == oid }
      }
      #expect(catalog.tables(using: oid).map(\.oid) == users.map(\.oid))
    }
  }

  @Test(arguments: [true, false]) func anyEarlierVersionCatchesUpToAFullReload(isFinalized: Bool) throws {
    let node = MemoryNode(isFinalized: isFinalized)
    var random = SeededRandom(seed: isFinalized ? 1 : 2)
    var versions = [StoredCatalog.empty]
    let statements = Self.opening + (0..<250).map { _ in change(&random) }
    for statement in statements where node.run(statement).last?.hasPrefix("ERROR") == false {
      let expected = contents(try load(from: .empty, node).stored)
      let lagging = try load(from: versions[Int(random.next() % UInt64(versions.count))], node)
      let current = try load(from: versions[versions.count - 1], node)
      try #require(contents(current.stored) == expected, "after \(statement)")
      try #require(contents(lagging.stored) == expected, "after \(statement)")
      checkIndexes(of: current)
      versions.append(current.stored)
    }
    #expect(versions.count > 50)
  }

  @Test func aTransactionSeesTheCatalogThatItCommits() {
    let node = MemoryNode()
    var random = SeededRandom(seed: 3)
    let query = """
      select oid, relname::text from pg_class where oid >= 16384 union all select enumtypid, enumlabel::text from pg_enum
      union all select oid, nspname || coalesce(obj_description(oid, 'pg_namespace'), '') from pg_namespace order by 1, 2
      """
    node.run(Self.opening)
    for _ in 0..<8 {
      var statements = ["begin", "savepoint p"]
      for _ in 0..<12 {
        // The savepoint moves only if the change succeeds.
        let end = random.next() % 3 == 0 ? "; select 'pg_class'::regclass" : "; savepoint p"
        statements += [change(&random) + end, "rollback to p"]
      }
      let results = Array(node.run(statements + [query, "commit", query]).suffix(3))
      #expect(results[0].count > 1 && results[1] == ["COMMIT"])
      #expect(results[0] == results[2])
    }
  }

  /// A row that vanishes without a transaction shows which rows are read.
  @Test func onlyAGapInTheLogCausesAFullReload() throws {
    let node = MemoryNode()
    node.run("create table a ()")
    let table = try #require(CatalogTable(.standard, in: node.directory))
    let known = try load(from: .empty, node)
    node.run(["create table b ()", "create table c ()"])
    node.removeRow(table.key(.object(known.tables[0].oid)))
    #expect(try load(from: known.stored, node).tables.map(\.name) == ["a", "b", "c"])

    let provisional = try known.stored.applying([], version: known.stored.version, isProvisional: true)
    #expect(try load(from: provisional, node).tables.map(\.name) == ["b", "c"])
    let otherHistory = try known.stored.applying([], version: KeyValueTable.row(Array("1/1#1".utf8)))
    #expect(try load(from: otherHistory, node).tables.map(\.name) == ["b", "c"])
    node.removeRow(table.key(CatalogLogEntry.key(ofVersion: 2)))
    #expect(try load(from: known.stored, node).tables.map(\.name) == ["b", "c"])
  }

  @Test func theLogListsTheRowsThatAVersionHasChanged() throws {
    let node = MemoryNode()
    node.run("create table t (); analyze t")
    let table = try #require(CatalogTable(.standard, in: node.directory))
    let version = CatalogVersion(row: try load(from: .empty, node).stored.version)
    let log = node.rows(in: KeyRange(only: table.key(.log(slot: 1)))).map {
      String(utf8: KeyValueTable.value(in: $0.row))
    }
    let escaped = version.text.map { $0 == "/" ? #"\/"# : String($0) }.joined()
    let entry = #"{"from":"","objects":[16384],"statistics":[16384],"to":"\#(escaped)"}"#
    #expect(version.number == 1)
    #expect(log == [entry])
  }
}
