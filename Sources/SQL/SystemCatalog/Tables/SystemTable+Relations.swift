import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes

// The system tables that describe relations and their parts.

extension SystemTable {
  static let relationTables: [SystemTable] = [
    SystemTable("pg_namespace", keys: ["oid": .source, "nspname": .schemaName]) { view in
      try view.sources.schemas.map { schema -> Row in
        [
          "oid": .integer(schema.oid), "nspname": .text(schema.name), "nspowner": SystemView.roleOID(schema.owner),
          "nspacl": try view.accessList(of: view.access.securable(schema)),
        ]
      }
    },
    SystemTable(
      "pg_class", keys: ["oid": .source, "relname": .relationName, "relnamespace": .containingSchema],
      builtInRows: { view in try view.systemTables.all.map { try classRow(.system($0), view) } }
    ) {
      view in
      try view.sources.userRelations.map { try classRow($0, view) }
        + view.sources.compositeTypes.map(classRow(ofComposite:))
    },
    SystemTable(
      "pg_attribute", keys: ["attrelid": .parent],
      builtInRows: { view in try view.systemTables.all.flatMap { try attributeRows(.system($0), view) } }
    ) {
      view in
      let composites: [Relation] = view.sources.compositeTypes.map { .table($0.asTable) }
      return try (view.sources.userRelations + composites).flatMap {
        try view.addingAccessLists(to: attributeRows($0, view), of: $0)
      }
    },
    SystemTable("pg_attrdef", keys: ["oid": .part, "adrelid": .parent]) { view in
      view.defaults.map { entry -> Row in
        [
          "oid": .integer(entry.oid), "adrelid": .integer(entry.table), "adnum": .integer(entry.column),
          "adbin": .text(entry.value.text),
        ]
      }
    },
    SystemTable("pg_index", keys: ["indexrelid": .part, "indrelid": .parent]) { view in
      try view.sources.tables.flatMap { table in try table.allIndexes.map { try indexRow($0, of: table, view) } }
    },
    SystemTable(
      "pg_constraint",
      keys: [
        "oid": .part, "conname": .constraintName, "connamespace": .containingSchema, "conrelid": .optionalParent,
        "contypid": .optionalParent,
        "conindid": .referenced, "confrelid": .referenced,
      ]
    ) { view in
      let domains: [Row] = try view.sources.domains.flatMap { try constraintRows(ofDomain: $0, view) }
      return view.sources.tables.flatMap { constraintRows($0, view) } + domains
    },
    SystemTable("pg_sequence", keys: ["seqrelid": .source]) { view in
      view.sources.sequences.map { sequence -> Row in
        [
          "seqrelid": .integer(sequence.oid), "seqtypid": .integer(sequence.type.oid), "seqstart": .int(sequence.start),
          "seqincrement": .int(sequence.increment), "seqmax": .int(sequence.maximum), "seqmin": .int(sequence.minimum),
          "seqcache": .int(sequence.cache), "seqcycle": .bool(sequence.cycles),
        ]
      }
    },
    // The rule of a view has the view's OID. Its action is the query as it was written, and "<>" is no condition.
    SystemTable("pg_rewrite", keys: ["oid": .source, "ev_class": .source]) { view in
      (view.sources.views + view.sources.materializedViews).map { view -> Row in
        [
          "oid": .integer(view.oid), "rulename": .text("_RETURN"), "ev_class": .integer(view.oid),
          "ev_type": .text("1"),
          "ev_enabled": .text("O"), "is_instead": .bool(true), "ev_qual": .text("<>"), "ev_action": .text(view.text),
        ]
      }
    },
    SystemTable(
      "pg_depend", keys: ["classid": .objectClass, "objid": .part, "refclassid": .objectClass, "refobjid": .dependency]
    ) { Dependencies($0).rows },
    SystemTable("pg_description", keys: ["objoid": .part]) { view in
      try (view.comments + SubscriptionListing(view).comments).map { comment -> Row in
        [
          "objoid": .integer(comment.object), "classoid": .integer(comment.list), "objsubid": .integer(comment.column),
          "description": .text(comment.text),
        ]
      }
    },
  ]

  private static func classRow(_ relation: Relation, _ view: SystemView) throws -> Row {
    let (oid, schema, name) = relation.identity
    var row: Row = [
      "oid": .integer(oid), "relname": .text(name), "relnamespace": .integer(schema),
      "relowner": SystemView.roleOID(try view.owner(of: relation)),
      "relfilenode": .integer(relation.storageID ?? oid),
      "reltuples": .float(Double(Float(view.catalog.stored.statistics(of: oid)?.rows ?? -1))),
      "relpersistence": .text(oid.isTemporary ? "t" : "p"), "relnatts": .integer(relation.columns.count),
      "relispopulated": .bool(true),
      "relreplident": .text("n"),
    ]
    // The rows of system tables are made once, for all queries.
    let isBuiltIn = if case .system = relation { true } else { false }
    let listsAccess = relation.kind != .index && (isBuiltIn || view.wantedColumns.contains("relacl"))
    row["relacl"] = try listsAccess ? view.accessList(of: view.access.securable(relation)) : .null
    if relation.kind != .index, relation.kind != .sequence { row["reltype"] = .integer(RowTypeOID.of(oid) ?? 0) }
    switch relation {
    case .table(let table):
      (row["relkind"], row["relam"], row["relreplident"], row["relnatts"]) = (
        .text("r"), .int(2), .text("d"), .integer(table.lastColumn)
      )
      (row["relhasindex"], row["relchecks"]) = (.bool(!table.allIndexes.isEmpty), .integer(table.checks.count))
      row["relhastriggers"] = .bool(table.showsTriggers)
      row["relrowsecurity"] = .bool(table.rowSecurity.isEnabled)
      row["relforcerowsecurity"] = .bool(table.rowSecurity.isForced)
      row["reloftype"] = .integer(table.ofType ?? 0)
      if let query = table.materialized {
        row["relkind"] = .text("m")
        row["relhasrules"] = .bool(true)
        row["relispopulated"] = .bool(query.isPopulated)
      }
    case .index(let index, _):
      (row["relkind"], row["relam"]) = (.text("i"), .integer(index.method.oid))
      row["relnatts"] = .integer(index.columns.count + index.included.count)
    case .sequence: row["relkind"] = .text("S")
    case .view(let stored):
      row["relkind"] = .text("v")
      row["relhastriggers"] = .bool(!stored.triggers.isEmpty)
      row["relhasrules"] = .bool(true)
      row["relfilenode"] = .int(0)
    case .system(let table):
      row["relkind"] = .text(table.isView ? "v" : "r")
      row["relfilenode"] = .int(0)
    }
    let settings = view.session.settings.current
    relation.addHints(to: &row, withSharding: settings.dumpsSharding, withExpiry: settings.dumpsExpiry)
    PartitionListing.describe(relation, in: &row, view.catalog)
    if case .table(let table) = relation, table.hasChildren { row["relhassubclass"] = .bool(true) }
    return row
  }

  private static func attributeRows(_ relation: Relation, _ view: SystemView) throws -> [Row] {
    let oid = relation.identity.oid
    switch relation {
    case .index(let index, let table):
      return try view.columns(of: index, in: table).map { attributeRow($0, of: oid) }
    case .table(let table) where table.lastColumn > 0:
      var remaining = table.columns[...]
      return try (1...table.lastColumn).map { id in
        guard remaining.first?.id == id, let column = remaining.popFirst() else {
          return droppedAttributeRow(id, of: oid)
        }
        var row = attributeRow(column, of: oid)
        column.addHints(to: &row)
        InheritanceListing.describe(column, of: table, in: &row, view.catalog.stored)
        if let cell = column.missingValue {
          row["atthasmissing"] = .bool(true)
          row["attmissingval"] = try missingValueText(cell, of: column.type, view)
        }
        return row
      }
    default: return relation.columns.map { attributeRow($0, of: oid) }
    }
  }

  private static func attributeRow(_ column: ColumnDescriptor, of oid: OID) -> Row {
    let type = column.type
    let layout = layout(of: type)
    return [
      "attrelid": .integer(oid), "attname": .text(column.name), "atttypid": .integer(type.oid),
      "attstattarget": .int(-1), "attlen": .integer(type.length), "attnum": .integer(column.id),
      "attndims": .int(type.isPlainArray ? 1 : 0), "attcacheoff": .int(-1), "atttypmod": .integer(column.modifier),
      "attbyval": .bool(layout.isPassedByValue), "attalign": .text(layout.alignment),
      "attstorage": .text(layout.storage),
      "attcompression": .text(""), "attnotnull": .bool(column.isNotNull),
      "atthasdef": .bool(column.shownDefault != nil),
      "attidentity": .text(column.identity == nil ? "" : column.identity == .always ? "a" : "d"),
      "attgenerated": .text(column.generation == nil ? "" : "s"), "attislocal": .bool(true),
      "attcollation": .integer(column.collationOID),
    ]
  }

  private static func droppedAttributeRow(_ id: UInt16, of oid: OID) -> Row {
    var row = attributeRow(ColumnDescriptor(id: id, name: "........pg.dropped.\(id)........", type: .int4), of: oid)
    row["atttypid"] = .int(0)
    row["attstattarget"] = .int(0)
    row["attisdropped"] = .bool(true)
    return row
  }

  /// Returns the value that older rows have in an added column, written as an array with one element.
  private static func missingValueText(_ cell: [UInt8], of type: SQLType, _ view: SystemView) throws -> Datum {
    let value = try cell.withUnsafeBytes { try RowCodec.value($0, type) }
    let text = Datum.bytes(try TextFormat.format(value, as: type, view.session))
    return .bytes(try TextFormat.format(.list([text], of: .text), as: .textArray, view.session))
  }

  private static func indexRow(_ index: IndexDescriptor, of table: TableDescriptor, _ view: SystemView) throws -> Row {
    func vector(_ values: [Int], of type: SQLType) -> Datum {
      .array(SQLArray(values.map(Datum.integer), of: type, lowerBound: 0))
    }
    let keys = try view.columns(of: index, in: table).prefix(index.columns.count)
    let types = keys.map(\.type)
    let classes = zip(index.columns, types).map { OperatorClass.oid(named: $0.operatorClass, for: $1, index.method) }
    let expressions = index.columns.compactMap { $0.expression?.text }
    return [
      "indexrelid": .integer(index.oid), "indrelid": .integer(table.oid),
      "indnatts": .integer(types.count + index.included.count),
      "indnkeyatts": .integer(types.count), "indisunique": .bool(index.isDeclaredUnique),
      "indisexclusion": .bool(index.isExclusion),
      "indnullsnotdistinct": .bool(!index.nullsAreDistinct),
      "indisprimary": .bool(index.isDeclaredPrimary), "indimmediate": .bool(!index.isDeferrable),
      "indisvalid": .bool(index.isValid),
      "indisready": .bool(true), "indislive": .bool(true), "indisclustered": .bool(index.hints?[.clustered] != nil),
      "indisreplident": .bool(index.hints?[.replicaIdentity] != nil),
      "indkey": vector((index.columns.map(\.id) + index.included).map(Int.init), of: .int2),
      "indcollation": vector(keys.map { Int($0.collationOID) }, of: .oid),
      "indclass": vector(classes.map(Int.init), of: .oid),
      "indoption": vector(index.columns.map { ($0.isDescending ? 1 : 0) | ($0.nullsFirst ? 2 : 0) }, of: .int2),
      "indexprs": expressions.isEmpty ? .null : .text("ROW(\(expressions.joined(separator: ", ")))"),
      "indpred": index.predicate.map { .text($0.text) } ?? .null,
    ]
  }

  private static func constraintColumns(of index: IndexDescriptor, in table: TableDescriptor, _ view: SystemView) -> Row
  {
    var row: Row = ["conindid": .integer(index.oid)]
    guard let rule = index.conflicts else { return row }
    row["condeferrable"] = .bool(rule.isDeferrable)
    row["condeferred"] = .bool(rule.isInitiallyDeferred)
    if index.isExclusion, let keys = try? view.columns(of: index, in: table) {
      let operators: [Datum] = zip(keys, rule.operators).map { Datum.integer($0.type.builtInOperator($1) ?? 0) }
      row["conexclop"] = .list(operators, of: .oid)
    }
    return row
  }

  static func constraintRows(_ table: TableDescriptor, _ view: SystemView) -> [Row] {
    func list(_ ids: [UInt16]) -> Datum { ids.isEmpty ? .null : .list(ids.map(Datum.integer), of: .int2) }
    func equalities(_ left: [SQLType], _ right: [SQLType]) -> Datum {
      .list(zip(left, right).map { .integer($0.equalityOperator(with: $1)) }, of: .oid)
    }
    func row(_ oid: OID, _ name: String, _ kind: String, _ columns: [UInt16], isValidated: Bool = true, _ own: Row)
      -> Row
    {
      var row: Row = [
        "oid": .integer(oid), "conname": .text(name), "contype": .text(kind), "conkey": list(columns),
        "connamespace": .integer(table.schema),
        "convalidated": .bool(isValidated), "conrelid": .integer(table.oid), "conislocal": .bool(true),
        "connoinherit": .bool(true),
        "confupdtype": .text(" "), "confdeltype": .text(" "), "confmatchtype": .text(" "),
      ]
      row.assign(own)
      return row
    }
    let keys = table.allIndexes.compactMap { index in
      index.constraint.map {
        row(
          $0, index.name, index.conflicts?.kind.rawValue ?? (index.storage == nil ? "p" : "u"), index.columns.map(\.id),
          constraintColumns(of: index, in: table, view))
      }
    }
    let checks = table.checks.map {
      row(
        $0.oid, $0.name, "c", $0.expression.columns, isValidated: $0.isValidated,
        ["conbin": .text($0.expression.text), "connoinherit": .bool($0.isNoInherit == true)])
    }
    let references = table.foreignKeys.map { key in
      let parent = view.catalog.table(key.parent)
      let comparison = parent.flatMap { try? KeyComparison(key, from: table, to: $0) }
      let children: [SQLType] = comparison?.columns.map { $0.childOperand } ?? []
      let parents: [SQLType] = parent.map { parent in key.parentColumns.map { parent.column($0).type } } ?? []
      let own: Row = [
        "condeferrable": .bool(key.options.isDeferrable), "condeferred": .bool(key.options.isInitiallyDeferred),
        "conindid": .integer(key.parentIndex), "confrelid": .integer(key.parent), "confkey": list(key.parentColumns),
        "confupdtype": .text(key.options.onUpdate.rawValue), "confdeltype": .text(key.options.onDelete.rawValue),
        "confmatchtype": .text(key.options.matchesFull ? "f" : "s"),
        "conpfeqop": equalities(parents, children), "conppeqop": equalities(parents, parents),
        "conffeqop": equalities(children, children), "confdelsetcols": list(key.columnsAssignedOnDelete ?? []),
      ]
      return row(key.oid, key.name, "f", key.columns, isValidated: key.isValidated, own)
    }
    let triggers: [Row] = table.triggers.compactMap { trigger in
      guard let constraint = trigger.constraint else { return nil }
      let own: Row = [
        "condeferrable": .bool(constraint.isDeferrable), "condeferred": .bool(constraint.isInitiallyDeferred),
      ]
      return row(constraint.oid, constraint.name, "t", [], own)
    }
    var rows: [Row] = keys + checks + references + triggers
    InheritanceListing.describeConstraints(&rows, of: table, view.catalog.stored)
    return PartitionListing.describeConstraints(rows, of: table, view.catalog)
  }
}

extension Relation {
  /// Identifies the stored table, and so changes when the relation is rewritten.
  var storageID: OID? {
    switch self {
    case .table(let table): StorageName.parse(table.storage)?.id
    case .index(let index, _): index.storage.flatMap { StorageName.parse($0)?.id }
    default: nil
    }
  }
}

extension TableDescriptor {
  /// PostgreSQL implements foreign keys as triggers, so clients look for them only in tables that claim to have some.
  var showsTriggers: Bool { !triggers.isEmpty || !foreignKeys.isEmpty || !referencedBy.isEmpty }
}

extension ColumnDescriptor {
  /// An identity column has a default internally, but not for clients.
  var shownDefault: StoredExpression? { identity == nil ? defaultValue ?? generation : nil }

  /// Zero if the type is not collatable.
  fileprivate var collationOID: OID { (collation ?? Collation(of: type))?.oid ?? 0 }
}
