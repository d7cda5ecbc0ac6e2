import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// The rows of `pg_policy` and `pg_policies`, and the texts of their conditions.
struct PolicyListing {
  static let tables: [SystemTable] = [
    SystemTable("pg_policy", keys: ["oid": .part, "polrelid": .parent]) { view in
      try PolicyListing(view: view).rows(PolicyListing.storedRow)
    },
    SystemTable("pg_policies") { view in
      let listing = PolicyListing(view: view)
      return try listing.rows(listing.readableRow)
    },
  ]

  let view: SystemView

  private func rows(_ row: (RowPolicy, TableDescriptor) throws -> SystemTable.Row) throws -> [SystemTable.Row] {
    try view.sources.tables.flatMap { table in try table.rowSecurity.policies.map { try row($0, table) } }
  }

  private static func storedRow(_ policy: RowPolicy, of table: TableDescriptor) -> SystemTable.Row {
    let letters: [PolicyEvent: String] = [.select: "r", .insert: "a", .update: "w", .delete: "d"]
    let roles: [Datum] = policy.roles.map { $0 == AccessList.Item.everyone ? .int(0) : SystemView.roleOID($0) }
    var row: SystemTable.Row = [
      "oid": .integer(policy.oid), "polname": .text(policy.name), "polrelid": .integer(table.oid),
      "polcmd": .text(letters[policy.event] ?? "*"), "polpermissive": .bool(policy.isPermissive),
    ]
    row["polroles"] = .list(roles, of: .oid)
    for (column, handle, _) in handles(of: policy) { row[column] = .text(handle) }
    return row
  }

  /// In `pg_policy`, a handle stands for each condition.
  private static func handles(of policy: RowPolicy) -> [(
    column: String, handle: String, condition: RowPolicy.Condition
  )] {
    let all: [(String, RowPolicy.Condition?)] = [("polqual", policy.using), ("polwithcheck", policy.check)]
    return all.compactMap { column, condition in condition.map { (column, "{\(column) \(policy.oid)}", $0) } }
  }

  /// Implements `pg_get_expr`. Returns nil unless this is the handle of one of the table's conditions.
  func text(ofHandle handle: String, in table: TableDescriptor, isPretty: Bool) throws -> Datum? {
    let found = table.rowSecurity.policies.flatMap(Self.handles).first { $0.handle == handle }
    return try text(found?.condition, isPretty: isPretty)
  }

  private func readableRow(_ policy: RowPolicy, of table: TableDescriptor) throws -> SystemTable.Row {
    var row: SystemTable.Row = [
      "schemaname": view.schemaName(table.schema), "tablename": .text(table.name), "policyname": .text(policy.name),
      "permissive": .text(policy.isPermissive ? "PERMISSIVE" : "RESTRICTIVE"),
      "cmd": .text(policy.event.rawValue.uppercased()),
    ]
    row["roles"] = .list(Set(policy.roles).sorted().map { Datum.text($0) }, of: .name)
    row["qual"] = try text(policy.using, isPretty: false)
    row["with_check"] = try text(policy.check, isPretty: false)
    return row
  }

  private func text(_ condition: RowPolicy.Condition?, isPretty: Bool) throws -> Datum? {
    guard let condition else { return nil }
    let binder = Binder(view.session.statement, names: view.names)
    return .text(try QueryPrinter.condition(of: condition.asView(), binder, isPretty: isPretty))
  }
}
