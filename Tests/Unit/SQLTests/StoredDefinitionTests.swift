import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLTypes
import Foundation
import Testing

@testable import TestSQL

/// What the script `stored-definitions.sql` cannot compare with PostgreSQL.
@Suite struct StoredDefinitionTests {
  private let node = MemoryNode()

  /// Binds the view `v` after a replacement in its stored form, and returns the type of its first column.
  private func typeOfView(replacing old: String, with new: String) throws -> String {
    try onSessionThread { [node] in
      Result {
        let host = MemoryHost(node)
        defer { withExtendedLifetime(host) {} }
        let session = host.makeSession(user: node.user)
        let names = try session.names()
        let json = String(utf8: names.catalog.relation(named: "v", in: .publicSchema)?.definingView?.json ?? [])
        let view = try ViewDescriptor(json: Array(json.replacingOccurrences(of: old, with: new).utf8))
        return try Binder(session.statement, names: names).query(of: view, depth: 0).outputs[0].value.type.name
      }
    }.get()
  }

  /// The replacement stands for a release that had only the signature for `numeric`.
  @Test func aViewKeepsItsSignatureWhenABetterOneExists() throws {
    node.run("create view v as select round(1)")
    #expect(try typeOfView(replacing: "round", with: "round") == "float8")
    #expect(try typeOfView(replacing: #""parameters":["float8"]"#, with: #""parameters":["numeric"]"#) == "numeric")
  }

  /// The replacement stands for a release that had no type `date`.
  @Test func aViewKeepsItsTypeWhenABuiltInOneHasThatName() throws {
    node.run("create type mood as enum ('ok'); create view v as select 'ok'::mood")
    #expect(try typeOfView(replacing: "::mood", with: "::date") == "mood")
  }

  @Test func aLiteralWithoutOneFixedTextIsRejected() {
    node.run("create table t (day date, label text)")
    #expect(node.run("create view v as select 'today' in (day, label) from t") == ["ERROR 0A000"])
  }

  /// Release 1.2 could not bind these definitions.
  @Test func aStoredComparisonOfRowsWithoutAnEqualityWaitsForVersion4() {
    let upgraded = MemoryNode(isFinalized: false)
    upgraded.run("create type item as (id int, doc json); create table t (a item, b item, c json[])")
    upgraded.run("create function pass() returns trigger language plpgsql as 'begin return new; end'")
    let statements = [
      "create trigger g after update on t for each row when (old.* is distinct from new.*) execute function pass()",
      "alter table t add check (a <> b)", "alter table t add check (a is distinct from null)",
      "create view v as select c = c as is_equal from t",
    ]
    for statement in statements { #expect(upgraded.run(statement) == ["ERROR 55000"], "\(statement)") }
    #expect(upgraded.run("select count(*) from t where a = b") == ["0"])
    upgraded.raiseClusterVersion(to: .fourth)
    let tags: [String] = upgraded.run(statements).flatMap { $0 }
    #expect(tags == ["CREATE TRIGGER", "ALTER TABLE", "ALTER TABLE", "CREATE VIEW"])
  }

  @Test func aFieldOfAConstantKeepsItsType() {
    node.run("create type pair as (a int, b int); create function f() returns text return '(1,2)'::pair::text")
    #expect(node.run("alter type pair alter attribute a type real") == ["ERROR 0A000"])
  }
}
