import FSSQLCatalog
import FSSQLTypes

/// What the system tables say about the tables of inheritance hierarchies.
enum InheritanceListing {
  /// Returns a table's rows in `pg_inherits`.
  static func parentRows(of table: TableDescriptor) -> [SystemTable.Row] {
    table.parents.enumerated().map { (position: Int, parent: OID) -> SystemTable.Row in
      ["inhrelid": .integer(table.oid), "inhparent": .integer(parent), "inhseqno": .integer(position + 1)]
    }
  }

  /// Completes a row of `pg_attribute`.
  static func describe(
    _ column: ColumnDescriptor, of table: TableDescriptor, in row: inout SystemTable.Row, _ catalog: StoredCatalog
  ) {
    let count = catalog.parents(of: table, with: .column(column.name)).count
    guard count > 0 else { return }
    row["attinhcount"] = .integer(count)
    row["attislocal"] = .bool(!table.onlyInherits(.column(column.name)))
  }

  /// Completes the rows that a table has in `pg_constraint`.
  static func describeConstraints(_ rows: inout [SystemTable.Row], of table: TableDescriptor, _ catalog: StoredCatalog)
  {
    for check in table.checks {
      let count = catalog.parents(of: table, with: .check(check.name)).count
      guard count > 0, let position = rows.firstIndex(where: { $0["conname"]?.string === check.name }) else { continue }
      rows[position]["coninhcount"] = .integer(count)
      rows[position]["conislocal"] = .bool(!table.onlyInherits(.check(check.name)))
    }
  }
}
