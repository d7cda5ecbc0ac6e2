// The views of `pg_catalog` and `information_schema`.

extension SystemTable {
  static let views: [SystemTable] = [
    SystemTable(12_002, "pg_tables", "schemaname:name tablename:name tableowner:name tablespace:name hasindexes:bool") {
      view in
      try view.catalog.tables.map { table -> Row in
        [
          "schemaname": view.schemaName(table.schema), "tablename": .text(table.name),
          "tableowner": .text(try view.owner(of: .table(table))),
          "hasindexes": .bool(!table.allIndexes.isEmpty),
        ]
      }
    },
    SystemTable(12_003, "pg_indexes", "schemaname:name tablename:name indexname:name tablespace:name indexdef:text") {
      view in
      try view.catalog.tables.flatMap { table in
        try table.allIndexes.map { index -> Row in
          [
            "schemaname": view.schemaName(table.schema), "tablename": .text(table.name), "indexname": .text(index.name),
            "indexdef": .text(try view.definition(index, of: table)),
          ]
        }
      }
    },
    SystemTable(12_004, "pg_views", "schemaname:name viewname:name viewowner:name definition:text") { view in
      try view.catalog.views.map { stored -> Row in
        [
          "schemaname": view.schemaName(stored.schema), "viewname": .text(stored.name),
          "viewowner": .text(stored.owner),
          "definition": .text(try view.definition(stored)),
        ]
      }
    },
  ]

  private static let tableName = "table_catalog:name table_schema:name table_name:name "
  private static let constraintName = "constraint_catalog:name constraint_schema:name constraint_name:name "

  static let informationSchema: [SystemTable] = [
    SystemTable(13_001, "tables", in: .information, tableName + "table_type:varchar is_insertable_into:varchar") {
      view in
      view.tablesAndViews.map { relation in
        let isTable = relation.kind == .table
        return view.row(
          relation, ["table_type": .text(isTable ? "BASE TABLE" : "VIEW"), "is_insertable_into": answer(isTable)])
      }
    },
    SystemTable(
      13_002, "columns", in: .information,
      tableName + """
        column_name:name ordinal_position:int4 column_default:varchar is_nullable:varchar data_type:varchar character_maximum_length:int4
        numeric_precision:int4 numeric_scale:int4 datetime_precision:int4 collation_name:name udt_schema:name udt_name:name
        is_identity:varchar identity_generation:varchar is_generated:varchar
        """
    ) { view in
      try view.tablesAndViews.flatMap { relation in
        try relation.columns.map { view.row(relation, try columnRow($0, view)) }
      }
    },
    SystemTable(13_003, "views", in: .information, tableName + "view_definition:varchar is_updatable:varchar") { view in
      try view.catalog.views.map {
        view.row(.view($0), ["view_definition": .text(try view.definition($0)), "is_updatable": answer(false)])
      }
    },
    SystemTable(13_004, "schemata", in: .information, "catalog_name:name schema_name:name schema_owner:name") { view in
      view.catalog.stored.schemas.map { schema -> Row in
        [
          "catalog_name": .text(view.names.database), "schema_name": .text(schema.name),
          "schema_owner": .text(schema.owner),
        ]
      }
    },
    SystemTable(
      13_005, "sequences", in: .information,
      """
      sequence_catalog:name sequence_schema:name sequence_name:name data_type:varchar start_value:varchar minimum_value:varchar
      maximum_value:varchar increment:varchar cycle_option:varchar
      """
    ) { view in
      view.catalog.sequences.filter { sequence in
        sequence.column.flatMap { view.catalog.table($0.table)?.column($0.column).identity } == nil
      }.map { sequence in
        let numbers = [
          "start_value": sequence.start, "minimum_value": sequence.minimum, "maximum_value": sequence.maximum,
          "increment": sequence.increment,
        ]
        var row = view.row("sequence", sequence.schema, sequence.name, numbers.mapValues { .text(String($0)) })
        (row["data_type"], row["cycle_option"]) = (.text(sequence.type.displayName), answer(sequence.cycles))
        return row
      }
    },
    SystemTable(
      13_006, "table_constraints", in: .information,
      constraintName + tableName + "constraint_type:varchar is_deferrable:varchar initially_deferred:varchar"
    ) { view in
      view.constraints.map { constraint in
        let options = constraint.reference?.options ?? ForeignKeyDescriptor.Options()
        return view.row(
          constraint, constraint.table,
          [
            "constraint_type": .text(constraint.kind), "is_deferrable": answer(options.isDeferrable),
            "initially_deferred": answer(options.isInitiallyDeferred),
          ])
      }
    },
    SystemTable(
      13_007, "key_column_usage", in: .information,
      constraintName + tableName + "column_name:name ordinal_position:int4 position_in_unique_constraint:int4"
    ) { view in
      view.constraints.filter { $0.kind != "CHECK" }.flatMap { constraint in
        constraint.columns.enumerated().map { position, id in
          let inKey = constraint.reference.flatMap { key in
            view.parentIndex(key)?.index.columns.firstIndex { $0.id == key.parentColumns[position] }
          }
          return view.row(
            constraint, constraint.table,
            [
              "column_name": .text(constraint.table.column(id).name), "ordinal_position": .integer(position + 1),
              "position_in_unique_constraint": inKey.map { .integer($0 + 1) } ?? .null,
            ])
        }
      }
    },
    SystemTable(13_008, "constraint_column_usage", in: .information, tableName + "column_name:name " + constraintName) {
      view in
      view.constraints.flatMap { constraint in
        let table = constraint.reference.flatMap { view.parentIndex($0)?.table } ?? constraint.table
        return (constraint.reference?.parentColumns ?? constraint.columns).map {
          view.row(constraint, table, ["column_name": .text(table.column($0).name)])
        }
      }
    },
    SystemTable(
      13_009, "referential_constraints", in: .information,
      constraintName + """
        unique_constraint_catalog:name unique_constraint_schema:name unique_constraint_name:name match_option:varchar update_rule:varchar
        delete_rule:varchar
        """
    ) { view in
      view.constraints.compactMap { constraint in
        guard let key = constraint.reference, let (index, parent) = view.parentIndex(key) else { return nil }
        let rules = [
          "match_option": key.options.matchesFull ? "FULL" : "NONE", "update_rule": key.options.onUpdate.sql,
          "delete_rule": key.options.onDelete.sql,
        ]
        return view.row(
          constraint, constraint.table,
          view.row("unique_constraint", parent.schema, index.name, rules.mapValues(Datum.text)))
      }
    },
  ]

  private static func answer(_ isTrue: Bool) -> Datum { .text(isTrue ? "YES" : "NO") }

  private static func columnRow(_ column: ColumnDescriptor, _ view: SystemView) throws -> Row {
    func number(_ value: Int?) -> Datum { value.map(Datum.integer) ?? .null }
    let (type, modifier) = (column.type, Int(column.modifier))
    let digits = type == .numeric && modifier >= 0 ? TypeModifier.numeric(column.modifier) : nil
    let bits = type.isInteger ? 8 * Int(type.length) : [SQLType.float4: 24, .float8: 53][type]
    let fraction: Int? =
      type == .date ? 0 : type.category == .dateTime ? (modifier < 0 ? 6 : modifier) : type == .interval ? 6 : nil
    return [
      "column_name": .text(column.name), "ordinal_position": .integer(column.id),
      "column_default": try column.shownDefault.map { .text(try view.display($0, in: nil)) } ?? .null,
      "is_nullable": answer(!column.isNotNull),
      "data_type": .text(type.element != nil ? "ARRAY" : type.isEnum ? "USER-DEFINED" : type.displayName),
      "character_maximum_length": number(type.category == .string && modifier >= 0 ? modifier - 4 : nil),
      "numeric_precision": number(digits?.precision ?? bits),
      "numeric_scale": number(digits?.scale ?? (type.isInteger ? 0 : nil)),
      "datetime_precision": number(fraction),
      "udt_schema": .text(type.enumeration?.schemaName ?? SchemaDescriptor.system.name),
      "udt_name": .text(type.name), "is_identity": answer(column.identity != nil),
      "identity_generation": column.identity.map { .text($0 == .always ? "ALWAYS" : "BY DEFAULT") } ?? .null,
      "is_generated": .text("NEVER"),
    ]
  }
}

extension SystemView {
  fileprivate struct Constraint {
    let table: TableDescriptor
    let name: String
    let kind: String
    let columns: [UInt16]
    var reference: ForeignKeyDescriptor?
  }

  fileprivate var tablesAndViews: [Relation] { catalog.tables.map(Relation.table) + catalog.views.map(Relation.view) }

  fileprivate var constraints: [Constraint] {
    catalog.tables.flatMap { table in
      let keys = table.allIndexes.filter { $0.constraint != nil }.map {
        Constraint(
          table: table, name: $0.name, kind: $0.storage == nil ? "PRIMARY KEY" : "UNIQUE", columns: $0.columns.map(\.id)
        )
      }
      let checks = table.checks.map {
        Constraint(table: table, name: $0.name, kind: "CHECK", columns: $0.expression.columns)
      }
      return keys + checks
        + table.foreignKeys.map {
          Constraint(table: table, name: $0.name, kind: "FOREIGN KEY", columns: $0.columns, reference: $0)
        }
    }
  }

  fileprivate func parentIndex(_ key: ForeignKeyDescriptor) -> (index: IndexDescriptor, table: TableDescriptor)? {
    if case .index(let index, let table)? = catalog.relation(key.parentIndex) { (index, table) } else { nil }
  }

  /// Adds the three columns that name an object.
  fileprivate func row(_ prefix: String, _ schema: OID, _ name: String, _ others: SystemTable.Row) -> SystemTable.Row {
    var row = others
    (row[prefix + "_catalog"], row[prefix + "_schema"], row[prefix + "_name"]) = (
      .text(names.database), schemaName(schema), .text(name)
    )
    return row
  }

  fileprivate func row(_ relation: Relation, _ others: SystemTable.Row) -> SystemTable.Row {
    row("table", relation.identity.schema, relation.identity.name, others)
  }

  fileprivate func row(_ constraint: Constraint, _ table: TableDescriptor, _ others: SystemTable.Row) -> SystemTable.Row
  {
    row("constraint", constraint.table.schema, constraint.name, row(.table(table), others))
  }
}
