import FSSQLCatalog
import FSSQLTypes

// The system tables that describe types.

extension SystemTable {
  /// An enum type is laid out like `integer`, and its array like an array of integers.
  static func layout(of type: SQLType) -> PostgresType {
    let model = type.enumeration == nil ? type : type.isEnum ? SQLType.int4 : SQLType.int4.array
    guard let definition = model.flatMap({ PostgresBuiltins.type($0.oid) }) else {
      preconditionFailure("every built-in type is one of PostgreSQL's")
    }
    return definition
  }

  /// Returns the columns of `pg_type` that PostgreSQL's definition of a type determines.
  private static func typeRow(_ type: PostgresType) -> Row {
    var row: Row = [
      "oid": .integer(type.oid), "typname": .text(type.name), "typnamespace": .integer(SchemaDescriptor.system.oid),
      "typowner": owner, "typlen": .integer(type.length), "typbyval": .bool((1...8).contains(type.length)),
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
    guard let enumeration = type.enumeration?.descriptor else { return row }
    row["oid"] = .integer(type.oid)
    row["typname"] = .text(type.name)
    row["typnamespace"] = .integer(enumeration.schema)
    row["typowner"] = SystemView.roleOID(enumeration.owner)
    row["typelem"] = .integer(type.element?.oid ?? 0)
    row["typarray"] = .integer(type.array?.oid ?? 0)
    guard type.isEnum else { return row }
    row["typtype"] = .text("e")
    row["typcategory"] = .text(type.category.rawValue)
    for (column, function) in zip(PostgresType.functionColumns, ImplementedBuiltins.enumFunctions) {
      row[column] = .integer(function)
    }
    return row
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
      builtInRows: { _ in ImplementedBuiltins.nameOnlyTypes.map { typeRow($0) } + SQLType.all.map { typeRow($0.type) }
      },
      rows: { view in view.sources.enums.flatMap { [typeRow(SQLType($0)), typeRow(SQLType($0, isArray: true))] } }),
    SystemTable("pg_enum", rows: enumLabels),
  ]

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
