import FSSQLCatalog
import FSSQLSession
import FSSQLTypes

/// Lists the statistics of columns, and of the expressions of indexes.
///
/// The planner keeps only the starts of common values and of bounds, so those are not shown.
struct DistributionListing {
  private typealias Row = SystemTable.Row

  private struct Entry {
    let relation: Relation
    let table: TableDescriptor
    let column: ColumnDescriptor
    /// See `measurements`.
    let row: Row
  }

  private let view: SystemView

  static let tables: [SystemTable] = [
    SystemTable("pg_stats", keys: ["schemaname": .containingSchemaName, "tablename": .relationName]) {
      try DistributionListing(view: $0).readableRows()
    },
    SystemTable("pg_statistic", keys: ["starelid": .parent]) { try DistributionListing(view: $0).storedRows() },
  ]

  /// Returns the columns that `pg_stats` and `pg_stats_ext_exprs` share. Returns nil if the statistics know nothing about this id.
  static func measurements(of id: UInt16?, type: SQLType, in statistics: TableStatistics) -> SystemTable.Row? {
    guard let known = id.flatMap(statistics.measuredColumn) else { return nil }
    return [
      "null_frac": .float(Double(Float(known.nullShare))), "avg_width": .integer(known.postgresWidth(of: type)),
      "n_distinct": .float(Double(Float(known.postgresDistinct(tableRows: statistics.rows)))), "correlation": .null,
      "range_empty_frac": .null,
    ]
  }

  private func entries() throws -> [Entry] {
    var entries: [Entry] = []
    func add(
      _ columns: [ColumnDescriptor], ids: (TableStatistics) -> [UInt16?], of relation: Relation,
      _ table: TableDescriptor
    ) {
      guard let statistics = view.catalog.stored.statistics(of: table.oid) else { return }
      for (column, id) in zip(columns, ids(statistics)) {
        guard let row = Self.measurements(of: id, type: column.type, in: statistics) else { continue }
        entries.append(Entry(relation: relation, table: table, column: column, row: row))
      }
    }
    for relation in view.sources.userRelations {
      switch relation {
      case .table(let table): add(table.columns, ids: { _ in table.columns.map { $0.id } }, of: relation, table)
      case .index(let index, let table)
      where !table.isPartitioned && index.columns.contains(where: { $0.expression != nil }):
        let texts: [String?] = index.columns.map { $0.expression?.text }
        add(
          try view.columns(of: index, in: table), ids: { known in texts.map { $0.flatMap(known.id(ofExpression:)) } },
          of: relation, table)
      default: break
      }
    }
    return entries
  }

  /// Returns the rows of `pg_stats`: those for the columns that the user may read in all rows, and for the user's own indexes.
  private func readableRows() throws -> [Row] {
    let principal = try view.principal
    return try entries().compactMap { entry -> Row? in
      let object = view.access.securable(.table(entry.table))
      let isIndex = entry.relation.kind == .index
      guard
        principal.policies(of: view.catalog.stored.logicalTable(of: entry.table), in: view.identity.database.oid)
          == nil,
        isIndex ? principal.owns(object) : principal.privileges(on: object, column: entry.column.id).contains(.select)
      else { return nil }
      var row = entry.row
      row.assign([
        "schemaname": view.schemaName(entry.table.schema), "tablename": .text(entry.relation.identity.name),
        "attname": .text(entry.column.name), "inherited": .bool(entry.table.isPartitioned),
      ])
      return row
    }
  }

  /// Returns the rows of `pg_statistic`, whose slots are all empty.
  private func storedRows() throws -> [Row] {
    try entries().map { entry -> Row in
      var row: Row = [
        "starelid": .integer(entry.relation.identity.oid), "staattnum": .integer(entry.column.id),
        "stainherit": .bool(entry.table.isPartitioned),
      ]
      row["stanullfrac"] = entry.row["null_frac"]
      row["stawidth"] = entry.row["avg_width"]
      row["stadistinct"] = entry.row["n_distinct"]
      return row
    }
  }
}
