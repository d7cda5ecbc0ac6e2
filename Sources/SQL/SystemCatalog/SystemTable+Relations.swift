// The system tables that describe relations and their parts.

extension SystemTable {
  static let relationTables: [SystemTable] = [
    SystemTable(SystemOID.namespace, "pg_namespace", "oid nspname:name nspowner nspacl:_text") { view in
      try view.catalog.stored.schemas.map { schema -> Row in
        [
          "oid": .integer(schema.oid), "nspname": .text(schema.name), "nspowner": SystemView.roleOID(schema.owner),
          "nspacl": try view.accessList(of: view.session.securable(schema)),
        ]
      }
    },
    SystemTable(
      SystemOID.relation, "pg_class",
      """
      oid relname:name relnamespace reltype reloftype relowner relam relfilenode reltablespace relpages:int4 reltuples:float4
      relallvisible:int4 reltoastrelid relhasindex:bool relisshared:bool relpersistence:char relkind:char relnatts:int2 relchecks:int2
      relhasrules:bool relhastriggers:bool relhassubclass:bool relrowsecurity:bool relforcerowsecurity:bool relispopulated:bool
      relreplident:char relispartition:bool relrewrite relfrozenxid relminmxid relacl:_text reloptions:_text relpartbound:text
      """
    ) { view in try view.catalog.relations.map { try classRow($0, view) } },
    SystemTable(
      1249, "pg_attribute",
      """
      attrelid attname:name atttypid attstattarget:int4 attlen:int2 attnum:int2 attndims:int4 atttypmod:int4 attalign:char attstorage:char
      attcompression:char attnotnull:bool atthasdef:bool atthasmissing:bool attidentity:char attgenerated:char attisdropped:bool
      attislocal:bool attinhcount:int4 attcollation attacl:_text attoptions:_text attfdwoptions:_text attmissingval:text
      """
    ) { view in try view.catalog.relations.flatMap { try attributeRows($0, view) } },
    SystemTable(SystemOID.defaultValue, "pg_attrdef", "oid adrelid adnum:int2 adbin:text") { view in
      defaults(view).map { oid, table, column, value in
        ["oid": .integer(oid), "adrelid": .integer(table), "adnum": .integer(column), "adbin": .text(value.text)]
      }
    },
    SystemTable(
      2610, "pg_index",
      """
      indexrelid indrelid indnatts:int2 indnkeyatts:int2 indisunique:bool indnullsnotdistinct:bool indisprimary:bool indisexclusion:bool
      indimmediate:bool indisclustered:bool indisvalid:bool indcheckxmin:bool indisready:bool indislive:bool indisreplident:bool
      indkey:int2vector indcollation:oidvector indclass:oidvector indoption:int2vector indexprs:text indpred:text
      """
    ) { view in
      try view.catalog.tables.flatMap { table in try table.allIndexes.map { try indexRow($0, of: table, view) } }
    },
    SystemTable(
      SystemOID.constraint, "pg_constraint",
      """
      oid conname:name connamespace contype:char condeferrable:bool condeferred:bool convalidated:bool conrelid contypid conindid
      conparentid confrelid confupdtype:char confdeltype:char confmatchtype:char conislocal:bool coninhcount:int4 connoinherit:bool
      conkey:_int2 confkey:_int2 confdelsetcols:_int2 conbin:text
      """
    ) { $0.catalog.tables.flatMap(constraintRows) },
    SystemTable(
      2224, "pg_sequence",
      "seqrelid seqtypid seqstart:int8 seqincrement:int8 seqmax:int8 seqmin:int8 seqcache:int8 seqcycle:bool"
    ) { view in
      view.catalog.sequences.map { sequence -> Row in
        [
          "seqrelid": .integer(sequence.oid), "seqtypid": .integer(sequence.type.oid), "seqstart": .int(sequence.start),
          "seqincrement": .int(sequence.increment), "seqmax": .int(sequence.maximum), "seqmin": .int(sequence.minimum),
          "seqcache": .int(sequence.cache), "seqcycle": .bool(sequence.cycles),
        ]
      }
    },
    // The rule of a view has the view's OID.
    SystemTable(SystemOID.rule, "pg_rewrite", "oid rulename:name ev_class ev_type:char ev_enabled:char is_instead:bool")
    { view in
      view.catalog.views.map { view -> Row in
        [
          "oid": .integer(view.oid), "rulename": .text("_RETURN"), "ev_class": .integer(view.oid),
          "ev_type": .text("1"),
          "ev_enabled": .text("O"), "is_instead": .bool(true),
        ]
      }
    },
    SystemTable(
      2608, "pg_depend", "classid objid objsubid:int4 refclassid refobjid refobjsubid:int4 deptype:char",
      rows: dependencies),
    SystemTable(2609, "pg_description", "objoid classoid objsubid:int4 description:text") { view in
      view.comments.map { comment -> Row in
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
      "relacl": try relation.kind == .index ? .null : view.accessList(of: view.session.securable(relation)),
      "relfilenode": .integer(oid),
      "reltuples": .float(Double(Float(view.catalog.stored.statistics(of: oid)?.rows ?? -1))),
      "relpersistence": .text("p"), "relnatts": .integer(relation.columns.count), "relispopulated": .bool(true),
      "relreplident": .text("n"),
    ]
    switch relation {
    case .table(let table):
      (row["relkind"], row["relam"], row["relreplident"], row["relnatts"]) = (
        .text("r"), .int(2), .text("d"), .integer(table.lastColumn)
      )
      (row["relhasindex"], row["relchecks"]) = (.bool(!table.allIndexes.isEmpty), .integer(table.checks.count))
      // Clients look for foreign keys only in tables with triggers.
      row["relhastriggers"] = .bool(!table.foreignKeys.isEmpty || !table.referencedBy.isEmpty)
    case .index(let index, _):
      (row["relkind"], row["relam"]) = (.text("i"), .integer(index.method.oid))
      row["relnatts"] = .integer(index.columns.count + index.included.count)
    case .sequence: row["relkind"] = .text("S")
    case .view: row["relkind"] = .text("v")
    case .system: row["relkind"] = .text(oid < 10_000 ? "r" : "v")
    }
    return row
  }

  private static func attributeRows(_ relation: Relation, _ view: SystemView) throws -> [Row] {
    var (columns, dropped) = (relation.columns, [Row]())
    if case .index(let index, let table) = relation {
      let types = try view.keys(of: index, in: table, isPretty: false).map(\.type)
      columns = (index.columns.map(\.id) + index.included).enumerated().map { position, id in
        guard id != 0 else { return ColumnDescriptor(id: UInt16(position + 1), name: "expr", type: types[position]) }
        let column = table.column(id)
        return ColumnDescriptor(
          id: UInt16(position + 1), name: column.name, type: column.type, modifier: column.modifier)
      }
    } else if case .table(let table) = relation, table.lastColumn > 0 {
      dropped = Set(1...table.lastColumn).subtracting(columns.map(\.id)).sorted().map { id in
        var row = attributeRow(
          ColumnDescriptor(id: id, name: "........pg.dropped.\(id)........", type: .int4), of: table.oid)
        (row["atttypid"], row["attisdropped"]) = (.int(0), .bool(true))
        return row
      }
    }
    return columns.map { attributeRow($0, of: relation.identity.oid) } + dropped
  }

  private static func attributeRow(_ column: ColumnDescriptor, of oid: OID) -> Row {
    [
      "attrelid": .integer(oid), "attname": .text(column.name), "atttypid": .integer(column.type.oid),
      "attstattarget": .int(-1),
      "attlen": .integer(column.type.length), "attnum": .integer(column.id),
      "attndims": .int(column.type.element == nil ? 0 : 1),
      "atttypmod": .integer(column.modifier), "attalign": alignment(column.type), "attstorage": storage(column.type),
      "attcompression": .text(""), "attnotnull": .bool(column.isNotNull),
      "atthasdef": .bool(column.shownDefault != nil),
      "attidentity": .text(column.identity == nil ? "" : column.identity == .always ? "a" : "d"),
      "attgenerated": .text(""),
      "attislocal": .bool(true), "attcollation": collation(column.type),
    ]
  }

  /// Defaults have no stored OID. They are numbered, so an OID is only stable while the catalog does not change.
  private static func defaults(_ view: SystemView) -> [(oid: OID, table: OID, column: UInt16, value: StoredExpression)]
  {
    view.catalog.tables.flatMap { table in
      table.columns.compactMap { column in column.shownDefault.map { (table.oid, column.id, $0) } }
    }
    .enumerated().map { (0x5000_0000 + OID($0), $1.0, $1.1, $1.2) }
  }

  private static func indexRow(_ index: IndexDescriptor, of table: TableDescriptor, _ view: SystemView) throws -> Row {
    func vector(_ values: [Int], of type: SQLType) -> Datum {
      .array(SQLArray(values.map(Datum.integer), of: type, lowerBound: 0))
    }
    let types = try view.keys(of: index, in: table, isPretty: false).map(\.type)
    let classes = zip(index.columns, types).map { OperatorClass.oid(named: $0.operatorClass, for: $1, index.method) }
    let expressions = index.columns.compactMap { $0.expression?.text }
    return [
      "indexrelid": .integer(index.oid), "indrelid": .integer(table.oid),
      "indnatts": .integer(types.count + index.included.count),
      "indnkeyatts": .integer(types.count), "indisunique": .bool(index.isUnique),
      "indnullsnotdistinct": .bool(!index.nullsAreDistinct),
      "indisprimary": .bool(index.storage == nil), "indimmediate": .bool(true), "indisvalid": .bool(index.isValid),
      "indisready": .bool(true), "indislive": .bool(true),
      "indkey": vector((index.columns.map(\.id) + index.included).map(Int.init), of: .int2),
      "indcollation": vector(types.map { collation($0).index }, of: .oid),
      "indclass": vector(classes.map(Int.init), of: .oid),
      "indoption": vector(index.columns.map { ($0.isDescending ? 1 : 0) | ($0.nullsFirst ? 2 : 0) }, of: .int2),
      "indexprs": expressions.isEmpty ? .null : .text("ROW(\(expressions.joined(separator: ", ")))"),
      "indpred": index.predicate.map { .text($0.text) } ?? .null,
    ]
  }

  private static func constraintRows(_ table: TableDescriptor) -> [Row] {
    func list(_ ids: [UInt16]) -> Datum { ids.isEmpty ? .null : .list(ids.map(Datum.integer), of: .int2) }
    func row(_ oid: OID, _ name: String, _ kind: String, _ columns: [UInt16], isValidated: Bool = true, _ own: Row)
      -> Row
    {
      let common: Row = [
        "oid": .integer(oid), "conname": .text(name), "contype": .text(kind), "conkey": list(columns),
        "connamespace": .integer(table.schema),
        "convalidated": .bool(isValidated), "conrelid": .integer(table.oid), "conislocal": .bool(true),
        "connoinherit": .bool(kind != "c"),
        "confupdtype": .text(" "), "confdeltype": .text(" "), "confmatchtype": .text(" "),
      ]
      return own.merging(common) { own, _ in own }
    }
    let keys = table.allIndexes.compactMap { index in
      index.constraint.map {
        row(
          $0, index.name, index.storage == nil ? "p" : "u", index.columns.map(\.id), ["conindid": .integer(index.oid)])
      }
    }
    let checks = table.checks.map {
      row(
        $0.oid, $0.name, "c", $0.expression.columns, isValidated: $0.isValidated,
        ["conbin": .text($0.expression.text), "connoinherit": .bool($0.isNoInherit == true)])
    }
    let references = table.foreignKeys.map { key in
      let own: Row = [
        "condeferrable": .bool(key.options.isDeferrable), "condeferred": .bool(key.options.isInitiallyDeferred),
        "conindid": .integer(key.parentIndex), "confrelid": .integer(key.parent), "confkey": list(key.parentColumns),
        "confupdtype": .text(key.options.onUpdate.rawValue), "confdeltype": .text(key.options.onDelete.rawValue),
        "confmatchtype": .text(key.options.matchesFull ? "f" : "s"),
      ]
      return row(key.oid, key.name, "f", key.columns, isValidated: key.isValidated, own)
    }
    return keys + checks + references
  }

  /// Lists the dependencies that decide in which order objects must be created.
  @Sendable private static func dependencies(_ view: SystemView) -> [Row] {
    var rows: [Row] = []
    func add(_ list: OID, _ oid: OID, on object: OID, in other: OID? = nil, column: UInt16 = 0, _ kind: String = "n") {
      let other = other ?? (view.catalog.type(object) == nil ? SystemOID.relation : SystemOID.type)
      rows.append([
        "classid": .integer(list), "objid": .integer(oid), "refclassid": .integer(other), "refobjid": .integer(object),
        "refobjsubid": .integer(column), "deptype": .text(kind),
      ])
    }
    for type in view.catalog.stored.enums.map(\.descriptor) {
      add(SystemOID.type, type.oid, on: type.schema, in: SystemOID.namespace)
      add(SystemOID.type, type.oid + 1, on: type.oid, "i")
    }
    for relation in view.catalog.stored.relations where relation.kind != .index {
      add(SystemOID.relation, relation.identity.oid, on: relation.identity.schema, in: SystemOID.namespace)
      for column in relation.columns where column.type.enumeration != nil {
        add(SystemOID.relation, relation.identity.oid, on: column.type.oid)
      }
    }
    for sequence in view.catalog.sequences {
      guard let owner = sequence.column, let table = view.catalog.table(owner.table) else { continue }
      add(
        SystemOID.relation, sequence.oid, on: table.oid, column: owner.column,
        table.column(owner.column).identity == nil ? "a" : "i")
    }
    for (oid, table, column, value) in defaults(view) {
      add(SystemOID.defaultValue, oid, on: table, column: column, "a")
      for object in value.objects { add(SystemOID.defaultValue, oid, on: object) }
    }
    for table in view.catalog.tables {
      for check in table.checks {
        for object in check.expression.objects { add(SystemOID.constraint, check.oid, on: object) }
      }
      for key in table.foreignKeys { add(SystemOID.constraint, key.oid, on: key.parentIndex) }
    }
    for stored in view.catalog.views {
      add(SystemOID.rule, stored.oid, on: stored.oid, "i")
      for object in Set(stored.dependencies).sorted() { add(SystemOID.rule, stored.oid, on: object) }
      for key in stored.primaryKeys { add(SystemOID.rule, stored.oid, on: key, in: SystemOID.constraint) }
    }
    return rows
  }
}

extension ColumnDescriptor {
  /// An identity column has a default internally, but not for clients.
  var shownDefault: StoredExpression? { identity == nil ? defaultValue : nil }
}

extension SequenceDescriptor {
  /// The columns of a sequence when it is read like a table.
  static let fields = [Field("last_value", .int8), Field("log_cnt", .int8), Field("is_called", .bool)]
}
