import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables
import Testing

@testable import TestSQL

/// Damages a sound catalog in one way for each rule.
@Suite struct CatalogValidationTests {
  private static let definitions = [
    "create schema s", "create table s.plain (k int)", "create type mood as enum ('a', 'b')",
    "create type pair as (x int, y int)", "create table typed of pair", "create type span as range (subtype = int8)",
    "create function nop() returns trigger language plpgsql as 'begin return new; end'",
    "create function one() returns int return 1",
    "create table a (k int generated always as identity primary key, u int unique, m mood, w text)",
    """
    create table b (k int primary key, r int references a, c int constraint c1 check (c > 0),
      d int constraint c2 check (d > 0), g int generated always as (d + 1) stored, at timestamptz) with (expiry_column = at)
    """,
    "create trigger t1 before insert on b for each row execute function nop()",
    "create trigger t2 before insert on b for each row execute function nop()",
    "create policy p1 on b using (true)", "create policy p2 on b using (true)", "create publication pub for table b",
    "create view v as select w from a", "create statistics stat on k, u from a", "analyze s.plain",
    "create table t (k int primary key, r int references a, constraint pos check (k > 0)) partition by range (k)",
    "create trigger t1 before insert on t for each row execute function nop()",
    "create table t1 partition of t for values from (0) to (10)",
    "create table t2 partition of t for values from (10) to (20)",
    "create table base (k int)", "create table heir () inherits (base)",
  ]

  /// A catalog whose descriptors can be replaced without any check.
  private final class Fixture {
    let node = MemoryNode()
    var catalog = StoredCatalog.empty
    var edit = CatalogEdit()

    init(_ statements: [String] = definitions) throws {
      for (statement, result) in zip(statements, node.run(statements)) {
        try #require(result.first?.hasPrefix("ERROR") != true, "\(statement)")
      }
      let table = try #require(CatalogTable(.standard, in: node.directory))
      let host = MemoryHost(node)
      defer { withExtendedLifetime(host) {} }
      let session = host.makeSession(user: node.user)
      catalog = try session.node.autonomously {
        try CatalogReader(table, in: $0, session.node).load(.standard, from: .empty)
      }
    }

    func oid(_ name: String) throws -> OID {
      let relation: OID? = catalog.relations.first { $0.identity.name == name }?.identity.oid
      let type: OID? = catalog.types.first { $0.name == name }?.oid
      let routine: OID? = catalog.routines.first { $0.name == name }?.oid
      let schema: OID? = catalog.schemas.first { $0.name == name }?.oid
      return try #require(relation ?? type ?? routine ?? schema ?? catalog.publication(named: name)?.oid)
    }

    func table(_ name: String) throws -> TableDescriptor { try #require(catalog.table(oid(name))) }

    func entry(_ name: String) throws -> CatalogEntry {
      let oid = try oid(name)
      return try catalog.decode(#require(catalog.row(of: oid)), of: oid)
    }

    func write(_ entry: CatalogEntry?, as name: String) throws {
      let oid = try oid(name)
      edit.noteWrite(of: oid, in: catalog)
      catalog = try catalog.applying([(.object(oid), entry.map { KeyValueTable.row($0.json) })], version: nil)
    }

    func change(_ name: String, _ change: (inout TableDescriptor) throws -> Void) throws {
      var table = try table(name)
      try change(&table)
      try write(.table(table), as: name)
    }

    /// The problems that the end of a statement would find.
    var introduced: [CatalogProblem] {
      let found = edit.affectedObjects(in: catalog).flatMap { CatalogValidator(catalog).problems(of: $0) }
      return edit.introduced(among: found, in: catalog)
    }
  }

  private typealias Damage = (rule: CatalogProblem.Rule, object: String, apply: (Fixture) throws -> Void)

  private static var damages: [Damage] {
    var list: [Damage] = []
    func add(_ rule: CatalogProblem.Rule, in object: String, _ apply: @escaping (Fixture) throws -> Void) {
      list.append((rule, object, apply))
    }
    func add(
      _ rule: CatalogProblem.Rule, in object: String? = nil, changing name: String,
      _ change: @escaping (inout TableDescriptor, Fixture) throws -> Void
    ) {
      add(rule, in: object ?? "table public.\(name)") { f in try f.change(name) { try change(&$0, f) } }
    }
    add(.schemaExists, in: "table plain") { try $0.write(nil, as: "s") }
    add(.uniqueName, changing: "b") { t, _ in t.indexes[0].name = "mood" }
    add(.uniqueOID, changing: "b") { t, f in t.checks[0].oid = try f.oid("v") }
    add(.dependencyExists, in: "table public.a") { try $0.write(nil, as: "mood") }
    add(.dependencyExists, in: "table public.b") { try $0.write(nil, as: "nop") }
    add(.usedColumnExists, in: "view public.v", changing: "a") { t, _ in t.columns.removeLast() }
    add(.usedColumnExists, in: "statistics object stat", changing: "a") { t, _ in
      t.indexes = []
      t.columns.remove(at: 1)
    }
    add(.uniqueColumnName, changing: "a") { t, _ in t.columns[3].name = "u" }
    add(.expressionColumnExists, changing: "b") { t, _ in t.columns.remove(at: 2) }
    add(.generation, changing: "b") { t, _ in t.columns[4].defaultValue = StoredExpression(text: "1") }
    add(.identity, in: "table public.a") { f in
      guard case .sequence(var sequence) = try f.entry("a_k_seq") else { return }
      sequence.column = nil
      try f.write(.sequence(sequence), as: "a_k_seq")
    }
    add(.typedTable, changing: "typed") { t, _ in t.columns[0].type = .int8 }
    add(.primaryKey, changing: "b") { t, _ in t.primaryKey?.constraint = nil }
    add(.keyIsNotNull, changing: "b") { t, _ in t.columns[0].isNotNull = false }
    add(.uniqueConstraintName, changing: "b") { t, _ in t.foreignKeys[0].name = "c1" }
    add(.checkOrder, changing: "b") { t, _ in t.checks.reverse() }
    add(.expiryType, changing: "b") { t, _ in t.columns[5].type = .date }
    add(.expiryIndex, changing: "b") { t, _ in t.indexes = [] }
    add(.storageName, changing: "b") { t, _ in t.storage = "b" }
    add(.uniqueStorage, changing: "b") { t, f in t.indexes[0].storage = try f.table("a").storage }
    add(.referencedTable, changing: "b") { t, f in t.foreignKeys[0].parent = try f.oid("v") }
    add(.referencedIndex, in: "table public.b", changing: "a") { t, _ in t.primaryKey = nil }
    add(.referencedTypes, changing: "b") { t, _ in t.columns[1].type = .text }
    add(.listedByReferencedTable, in: "table public.b", changing: "a") { t, _ in t.referencedBy = [] }
    add(.referencingTable, in: "table public.a", changing: "b") { t, _ in t.foreignKeys = [] }
    add(.triggerOrder, changing: "b") { t, _ in t.triggers.reverse() }
    add(.triggerFunction, changing: "b") { t, f in t.triggers[0].function = try f.oid("one") }
    add(.uniquePolicyName, changing: "b") { t, _ in t.rowSecurity.policies[1].name = "p1" }
    add(.publicationExists, in: "table public.b") { try $0.write(nil, as: "pub") }
    add(.partitionKey, changing: "t") { t, _ in t.columns[0].type = .int8 }
    add(.partitionedIndex, changing: "t") { t, _ in t.primaryKey?.columns[0].id = 2 }
    add(.parentIsPartitioned, in: "table public.t1", changing: "t") { t, _ in t.partitionKey = nil }
    add(.partitionBound, changing: "t1") { t, _ in t.partitionOf?.bound = .hash(modulus: 2, remainder: 0) }
    add(.disjointBounds, changing: "t2") { t, f in t.partitionOf = try f.table("t1").partitionOf }
    add(.noCycle, changing: "base") { t, _ in t.parents = t.children }
    add(.listedByParent, in: "table public.heir", changing: "base") { t, _ in t.children = [] }
    add(.listedByChild, in: "table public.base", changing: "heir") { t, _ in t.parents = [] }
    add(.inheritedColumn, in: "table public.heir", changing: "base") { t, _ in t.columns[0].type = .text }
    add(.inheritedColumn, in: "table public.t2", changing: "t") { t, _ in t.columns[1].isNotNull = true }
    add(.ownColumn, changing: "t1") { t, _ in t.columns[1].name = "other" }
    add(.inheritedCheck, changing: "t1") { t, _ in t.checks = [] }
    add(.copyExists, changing: "t1") { t, _ in t.foreignKeys = [] }
    add(.originalExists, in: "table public.t1", changing: "t") { t, _ in t.triggers = [] }
    add(.copyMatches, changing: "t1") { t, _ in t.foreignKeys[0].options.isDeferrable = true }
    add(.sequenceOwner, in: "sequence public.a_k_seq", changing: "a") { t, _ in t.owner = "other" }
    add(.sequenceLimits, in: "sequence public.a_k_seq") { f in
      guard case .sequence(var sequence) = try f.entry("a_k_seq") else { return }
      sequence.start = -1
      try f.write(.sequence(sequence), as: "a_k_seq")
    }
    add(.enumLabels, in: "type public.mood") { f in
      guard case .enumeration(var type) = try f.entry("mood") else { return }
      type.labels.reverse()
      try f.write(.enumeration(type), as: "mood")
    }
    add(.rangeType, in: "type public.span") { try $0.write(nil, as: "span_multirange") }
    return list
  }

  @Test func aSoundCatalogHasNoProblem() throws {
    #expect(CatalogValidator(try Fixture().catalog).problems().map { $0.message } == [])
  }

  @Test func eachDamageIsFoundInTheWholeCatalogAndNearTheWrite() throws {
    let fixture = try Fixture()
    let sound = fixture.catalog
    for (rule, object, apply) in Self.damages {
      fixture.catalog = sound
      fixture.edit = CatalogEdit()
      try apply(fixture)
      for problems in [CatalogValidator(fixture.catalog).problems(), fixture.introduced] {
        #expect(problems.contains { $0.rule == rule && $0.object == object }, "\(rule): \(problems)")
      }
    }
  }

  @Test func statisticsNeedTheirTable() throws {
    let fixture = try Fixture()
    try fixture.write(nil, as: "plain")
    #expect(fixture.introduced.map { $0.rule } == [.statisticsHaveTable])
  }

  @Test func anOlderProblemIsNotBlamedOnAStatement() throws {
    let fixture = try Fixture()
    try fixture.change("a") { $0.referencedBy = [] }
    fixture.edit = CatalogEdit()
    try fixture.change("b") { table in
      table.name = "renamed"
      table.foreignKeys[0].name = "renamed too"
    }
    #expect(fixture.introduced.isEmpty)
    try fixture.change("renamed") { $0.checks.reverse() }
    #expect(fixture.introduced.map { $0.rule } == [.checkOrder])
  }

  @Test func aNewPartitionOrForeignKeyDoesNotVisitTheOthers() throws {
    let partitions = (0..<20).map { "create table p\($0) partition of t for values in (\($0))" }
    let fixture = try Fixture(["create table t (k int primary key) partition by list (k)"] + partitions)
    let other = try fixture.oid("p0")
    try fixture.change("t") { table in
      table.revision += 1
      table.referencedBy.append(other)
    }
    #expect(fixture.edit.affectedObjects(in: fixture.catalog).count == 2)
    try fixture.change("t") { $0.columns[0].name = "renamed" }
    #expect(fixture.edit.affectedObjects(in: fixture.catalog).count == 21)
  }

  @Test func aNewForeignKeyWritesEachReferencedPartitionOnce() throws {
    let tables: [String] = [
      "create table p (k int primary key) partition by list (k)", "create table p0 partition of p default",
      "create table c (k int) partition by list (k)", "create table c0 partition of c for values in (0)",
      "create table c1 partition of c for values in (1)",
    ]
    let before = try Fixture(tables).table("p0")
    let after = try Fixture(tables + ["alter table c add foreign key (k) references p"]).table("p0")
    #expect(after.revision == before.revision + 1)
  }
}
