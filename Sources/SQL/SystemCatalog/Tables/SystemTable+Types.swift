import FSSQLCatalog
import FSSQLPlanner
import FSSQLTypes

// The system tables that describe types.

extension SystemTable {
  /// Returns the built-in type whose storage and functions a type shares.
  static func layout(of declared: SQLType) -> PostgresType {
    let type = declared.base
    var model: SQLType? = type.provider == nil ? type : type.element == nil ? .text : .textArray
    if type.definition != nil, let element = type.element {
      model = (layout(of: element).alignment == "d" ? SQLType.int8 : SQLType.int4).array
    } else if type.definition != nil, let subtype = type.rangeSubtype {
      let isWide = layout(of: subtype).alignment == "d"
      let similar = BuiltInRange.all.first { $0.subtype == (isWide ? SQLType.int8 : SQLType.int4) }
      model = type.isMultirange ? similar?.multirange : similar?.range
    } else if type.definition != nil {
      model = type.isComposite ? .record : .int4
    }
    guard let definition = model.flatMap({ PostgresBuiltins.type($0.oid) }) else {
      preconditionFailure("every built-in type is one of PostgreSQL's")
    }
    return definition
  }

  /// Returns the columns of `pg_type` that PostgreSQL's definition of a type determines.
  private static func typeRow(_ type: PostgresType) -> Row {
    var row: Row = [
      "oid": .integer(type.oid), "typname": .text(type.name), "typnamespace": .integer(SchemaDescriptor.system.oid),
      "typowner": owner, "typlen": .integer(type.length), "typbyval": .bool(type.isPassedByValue),
      "typtype": .text(type.kind), "typcategory": .text(type.category), "typisdefined": .bool(true),
      "typdelim": .text(","), "typelem": .integer(type.element),
      "typarray": .integer(ImplementedBuiltins.hasType(type.array) ? type.array : 0),
      "typalign": .text(type.alignment), "typstorage": .text(type.storage), "typtypmod": .int(-1),
      "typispreferred": .bool(type.isPreferred),
    ]
    for (column, function) in zip(PostgresType.functionColumns, type.functions) { row[column] = .integer(function) }
    return row
  }

  private static func typeRow(_ type: SQLType) -> Row {
    var row = typeRow(layout(of: type))
    row["typcollation"] = .integer(Collation(of: type)?.oid ?? 0)
    return row
  }

  /// Returns the rows of a type and of its array type.
  private static func typeRows(_ definition: UserType, _ view: SystemView) throws -> [Row] {
    let relation = definition.isRowType ? view.catalog.relation(definition.object) : nil
    let owner = SystemView.roleOID(try relation.map(view.owner(of:)) ?? definition.owner)
    var rows = [SQLType(definition), SQLType(definition, isArray: true)].map { (type: SQLType) -> Row in
      var row = typeRow(type)
      row["oid"] = .integer(type.oid)
      row["typname"] = .text(type.name)
      row["typnamespace"] = .integer(definition.schema)
      row["typowner"] = owner
      row["typcategory"] = .text(type.category.rawValue)
      row["typispreferred"] = .bool(false)
      row["typelem"] = .integer(type.isArrayOfDefinition ? definition.oid : 0)
      row["typarray"] = .integer(type.array?.oid ?? 0)
      if let collation = SQLType(definition).underlying?.collation { row["typcollation"] = .integer(collation.oid) }
      return row
    }
    if relation == nil {
      rows[0]["typacl"] = try view.accessList(of: Securable(definition, in: view.identity.database))
    }
    let descriptor = view.catalog.typeDescriptor(definition.object)
    if case .composite = definition.kind {
      rows[0]["typtype"] = .text("c")
      rows[0]["typrelid"] = .integer(descriptor?.relationOID ?? definition.object)
    } else if let descriptor {
      if descriptor.kind == .domain { try describe(domain: descriptor.columns[0], in: &rows[0], view) }
    } else {
      rows[0]["typtype"] = .text("e")
      for (column, function) in zip(PostgresType.functionColumns, ImplementedBuiltins.enumFunctions) {
        rows[0][column] = .integer(function)
      }
    }
    return rows
  }

  /// The types of the installed extensions. They are too few for a lookup to matter.
  private static func extensionTypeRows(_ view: SystemView) -> [Row] {
    SQLType.ofExtensions.compactMap { (type: SQLType) -> Row? in
      guard let schema = view.catalog.schema(providedBy: type.provider) else { return nil }
      var row = builtIn("typ", type.oid, type.name, in: schema, typeRow(type))
      row["typispreferred"] = .bool(false)
      row["typcategory"] = .text(type.category.rawValue)
      row["typelem"] = .integer(type.element?.oid ?? 0)
      row["typarray"] = .integer(type.array?.oid ?? 0)
      return row
    }
  }

  private static func describe(domain value: ColumnDescriptor, in row: inout Row, _ view: SystemView) throws {
    row["typtype"] = .text("d")
    row["typbasetype"] = .integer(value.type.oid)
    row["typtypmod"] = .integer(value.modifier)
    row["typnotnull"] = .bool(value.isNotNull)
    row["typndims"] = .int(value.type.isPlainArray ? 1 : 0)
    row["typdefault"] = try value.defaultValue.map { .text(try view.printer.display($0, in: nil)) }
    row["typdefaultbin"] = row["typdefault"]
    for (column, function) in zip(PostgresType.functionColumns, ImplementedBuiltins.enumFunctions)
    where value.type.isEnum {
      row[column] = .integer(function)
    }
    for (column, function) in zip(["typinput", "typreceive"], ImplementedBuiltins.domainFunctions) {
      row[column] = .integer(function)
    }
    for column in ["typmodin", "typmodout", "typsubscript"] { row[column] = nil }
  }

  static let typeTables: [SystemTable] = [
    SystemTable(
      SystemOID.type, "pg_type",
      """
      oid typname:name typnamespace typowner typlen:int2 typbyval:bool typtype:char typcategory:char typispreferred:bool typisdefined:bool
      typdelim:char typrelid typsubscript:regproc typelem typarray typinput:regproc typoutput:regproc typreceive:regproc
      typsend:regproc typmodin:regproc typmodout:regproc typanalyze:regproc typalign:char typstorage:char typnotnull:bool
      typbasetype typtypmod:int4 typndims:int4 typcollation typdefaultbin:text typdefault:text typacl:_text
      """,
      keys: ["oid": .part, "typname": .typeName],
      builtInRows: { view in
        let rowTypes: [UserType] = view.systemTables.all.compactMap { view.catalog.rowType(of: .system($0)).definition }
        let builtIn: [Row] =
          ImplementedBuiltins.nameOnlyTypes.map { typeRow($0) } + SQLType.all.map { typeRow($0.type) }
        return try builtIn + rowTypes.flatMap { try typeRows($0, view) }
      },
      rows: { view in
        try (view.sources.types + view.sources.rowTypes).flatMap { try typeRows($0, view) } + extensionTypeRows(view)
      }),
    SystemTable("pg_range", rows: rangeRows),
    SystemTable("pg_enum", rows: enumLabels),
  ]

  /// Returns the row of a composite type in `pg_class`.
  static func classRow(ofComposite type: TypeDescriptor) -> Row {
    [
      "oid": .integer(type.relationOID), "relname": .text(type.name), "relnamespace": .integer(type.schema),
      "reltype": .integer(type.oid), "relowner": SystemView.roleOID(type.owner), "relkind": .text("c"),
      "reltuples": .float(-1), "relpersistence": .text(type.oid.isTemporary ? "t" : "p"),
      "relnatts": .integer(type.lastColumn), "relispopulated": .bool(true), "relreplident": .text("n"),
    ]
  }

  /// Returns the rows of a domain in `pg_constraint`. No relation could resolve a stored expression, so `conbin` has the shown text.
  static func constraintRows(ofDomain domain: TypeDescriptor, _ view: SystemView) throws -> [Row] {
    try zip(domain.checks, constraintRows(domain.asTable, view)).map { (check: CheckDescriptor, common: Row) -> Row in
      var row = common
      row["conrelid"] = nil
      row["conkey"] = nil
      row["contypid"] = .integer(domain.oid)
      row["conbin"] = .text(try view.printer.display(check, of: domain, isPretty: false))
      return row
    }
  }

  @Sendable private static func rangeRows(_ view: SystemView) -> [Row] {
    func row(_ oid: OID, _ subtype: SQLType, _ options: TypeDescriptor.RangeOptions) -> Row {
      [
        "rngtypid": .integer(oid), "rngsubtype": .integer(subtype.oid), "rngmultitypid": .integer(options.multirange),
        "rngsubopc": .integer(OperatorClass.oid(named: options.operatorClass, for: subtype, .btree)),
        "rngsubdiff": .integer(options.difference ?? 0),
      ]
    }
    var rows: [Row] = []
    for types in BuiltInRange.all {
      var options = TypeDescriptor.RangeOptions(multirange: types.multirange.oid)
      options.difference = PostgresBuiltins.functions(named: types.range.name + "_subdiff").first?.oid
      var listed = row(types.range.oid, types.subtype, options)
      listed["rngcanonical"] = .integer(
        PostgresBuiltins.functions(named: types.range.name + "_canonical").first?.oid ?? 0)
      rows.append(listed)
    }
    for type in view.sources.typeDescriptors {
      guard let options = type.range, let subtype = type.columns.first else { continue }
      var listed = row(type.oid, subtype.type, options)
      listed["rngcollation"] = .integer((subtype.collation ?? Collation(of: subtype.type))?.oid ?? 0)
      rows.append(listed)
    }
    return rows
  }

  /// Labels have no stored OID, so they are numbered.
  @Sendable private static func enumLabels(_ view: SystemView) -> [Row] {
    var rows: [Row] = []
    for type in view.catalog.stored.enums.map(\.descriptor) {
      for (label, order) in zip(type.labels, type.sortOrders) {
        rows.append([
          "oid": .integer(0x5800_0000 + rows.count), "enumtypid": .integer(type.oid),
          "enumsortorder": .float(Double(order)), "enumlabel": .text(label.name),
        ])
      }
    }
    return rows
  }
}
