import FSSQLCatalog
import FSSQLSession
import FSSQLTypes

// The views of `pg_catalog` that describe relations.

extension SystemTable {
  static let views: [SystemTable] = [
    SystemTable(
      "pg_tables", oid: 12_002, keys: ["schemaname": .containingSchemaName, "tablename": .relationName], rows: tableRows
    ),
    SystemTable(
      "pg_indexes", oid: 12_003,
      keys: ["schemaname": .containingSchemaName, "tablename": .relationName, "indexname": .indexName]
    ) { view in
      try view.sources.tables.flatMap { table in
        try table.allIndexes.map { index -> Row in
          [
            "schemaname": view.schemaName(table.schema), "tablename": .text(table.name), "indexname": .text(index.name),
            "indexdef": .text(try view.definition(index, of: table)),
          ]
        }
      }
    },
    SystemTable(
      "pg_views", oid: 12_004, keys: ["schemaname": .containingSchemaName, "viewname": .relationName], rows: viewRows),
    SystemTable(
      "pg_matviews", oid: 12_007, keys: ["schemaname": .containingSchemaName, "matviewname": .relationName],
      rows: materializedViewRows),
    SystemTable(
      "pg_sequences", keys: ["schemaname": .containingSchemaName, "sequencename": .relationName], rows: sequenceRows),
  ]

  @Sendable private static func tableRows(_ view: SystemView) throws -> [Row] {
    let system = view.sources.systemTables.filter { !$0.isView }.map { table -> Row in
      [
        "schemaname": view.schemaName(table.schema), "tablename": .text(table.name),
        "tableowner": .text(Role.administratorName),
      ]
    }
    return try system
      + view.sources.baseTables.map { table -> Row in
        [
          "schemaname": view.schemaName(table.schema), "tablename": .text(table.name),
          "tableowner": .text(try view.owner(of: .table(table))), "hasindexes": .bool(!table.allIndexes.isEmpty),
          "hastriggers": .bool(table.showsTriggers), "rowsecurity": .bool(table.rowSecurity.isEnabled),
        ]
      }
  }

  /// The built-in views are not defined by a query.
  @Sendable private static func viewRows(_ view: SystemView) throws -> [Row] {
    let system = view.sources.systemTables.filter(\.isView).map { table -> Row in
      [
        "schemaname": view.schemaName(table.schema), "viewname": .text(table.name),
        "viewowner": .text(Role.administratorName),
      ]
    }
    return try system
      + view.sources.views.map { stored -> Row in
        [
          "schemaname": view.schemaName(stored.schema), "viewname": .text(stored.name),
          "viewowner": .text(stored.owner), "definition": .text(try view.definition(stored)),
        ]
      }
  }

  @Sendable private static func materializedViewRows(_ view: SystemView) throws -> [Row] {
    try view.sources.tables.compactMap { table -> Row? in
      guard let stored = table.definingView else { return nil }
      return [
        "schemaname": view.schemaName(table.schema), "matviewname": .text(table.name),
        "matviewowner": .text(table.owner),
        "hasindexes": .bool(!table.indexes.isEmpty), "ispopulated": .bool(table.materialized?.isPopulated == true),
        "definition": .text(try view.definition(stored)),
      ]
    }
  }

  /// The last value is null if the sequence is unused, or if the user may not read it.
  @Sendable private static func sequenceRows(_ view: SystemView) throws -> [Row] {
    let principal = try view.principal
    return try view.sources.sequences.map { sequence -> Row in
      try view.node.checkInterrupt()
      let privileges = principal.privileges(on: view.access.securable(.sequence(sequence)))
      let counter =
        privileges.isDisjoint(with: [.select, .usage]) ? nil : try Sequences.read(sequence, view.transaction)
      return [
        "schemaname": view.schemaName(sequence.schema), "sequencename": .text(sequence.name),
        "sequenceowner": .text(sequence.owner), "data_type": .integer(sequence.type.oid),
        "start_value": .int(sequence.start), "min_value": .int(sequence.minimum), "max_value": .int(sequence.maximum),
        "increment_by": .int(sequence.increment), "cycle": .bool(sequence.cycles), "cache_size": .int(sequence.cache),
        "last_value": counter.flatMap { $0.isUsed ? Datum.int($0.value) : nil } ?? .null,
      ]
    }
  }
}
