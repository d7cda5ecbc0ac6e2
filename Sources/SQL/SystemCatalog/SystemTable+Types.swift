// The system tables that describe types and access methods.

extension SystemTable {
  static func collation(_ type: SQLType) -> Datum {
    .int(type == .name ? 950 : (type.element ?? type).category == .string ? 100 : 0)
  }
  static func storage(_ type: SQLType) -> Datum { .text(type.length > 0 ? "p" : type == .numeric ? "m" : "x") }
  static func alignment(_ type: SQLType) -> Datum { .text([1: "c", 2: "s", 8: "d"][type.length] ?? "i") }

  /// Returns the columns of `pg_type` that PostgreSQL's definition of a type determines.
  private static func typeRow(_ type: PostgresType) -> Row {
    var row: Row = [
      "oid": .integer(type.oid), "typname": .text(type.name), "typnamespace": .integer(SchemaDescriptor.system.oid),
      "typowner": owner, "typlen": .integer(type.length), "typbyval": .bool((1...8).contains(type.length)),
      "typtype": .text(type.kind), "typcategory": .text(type.category), "typisdefined": .bool(true),
      "typdelim": .text(","), "typelem": .integer(type.element),
      "typarray": .integer(ImplementedBuiltins.hasType(type.array) ? type.array : 0),
      "typalign": .text(type.alignment), "typstorage": .text(type.storage), "typtypmod": .int(-1),
    ]
    for (column, function) in zip(PostgresType.functionColumns, type.functions) { row[column] = .integer(function) }
    return row
  }

  private static func typeRow(_ type: SQLType) -> Row {
    // An enum type is laid out like `integer`, and its array like an array of integers.
    let model = type.enumeration == nil ? type : type.isEnum ? SQLType.int4 : SQLType.int4.array
    guard let definition = model.flatMap({ PostgresBuiltins.type($0.oid) }) else {
      preconditionFailure("every built-in type is one of PostgreSQL's")
    }
    var row = typeRow(definition)
    row["typispreferred"] = .bool(type.isPreferred)
    row["typcollation"] = collation(type)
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
      """
    ) { view in
      let enums = view.catalog.stored.enums.flatMap { [SQLType($0), SQLType($0, isArray: true)] }
      return ImplementedBuiltins.signatureTypes.map { typeRow($0) }
        + (SQLType.all.map(\.type) + enums).map { typeRow($0) }
    },
    // Labels have no stored OID, so they are numbered.
    SystemTable(3501, "pg_enum", "oid enumtypid enumsortorder:float4 enumlabel:name") { view in
      let labels = view.catalog.stored.enums.flatMap { type in
        type.descriptor.labels.enumerated().map { (type.descriptor.oid, $0, $1.name) }
      }
      return labels.enumerated().map { number, label -> Row in
        [
          "oid": .integer(0x5800_0000 + number), "enumtypid": .integer(label.0),
          "enumsortorder": .float(Double(label.1 + 1)), "enumlabel": .text(label.2),
        ]
      }
    },
    SystemTable(
      3456, "pg_collation", "oid collname:name collnamespace collowner collisdeterministic:bool collencoding:int4"
    ) { _ in
      [(100, "default"), (950, "C"), (951, "POSIX")].map { oid, name -> Row in
        [
          "oid": .int(oid), "collname": .text(name), "collnamespace": .int(11), "collowner": owner,
          "collisdeterministic": .bool(true),
          "collencoding": .int(-1),
        ]
      }
    },
    SystemTable(2601, "pg_am", "oid amname:name amhandler:regproc amtype:char") { _ in
      let indexes = [IndexDescriptor.Method.btree, .hash, .gin].map { method -> Row in
        ["oid": .integer(method.oid), "amname": .text(method.rawValue), "amtype": .text("i")]
      }
      return [["oid": .int(2), "amname": .text("heap"), "amtype": .text("t")]] + indexes
    },
    SystemTable(2616, "pg_opclass", "oid opcmethod opcname:name opcnamespace opcowner opcintype opcdefault:bool") { _ in
      OperatorClass.listed.map { listed -> Row in
        [
          "oid": .integer(listed.oid), "opcmethod": .integer(listed.method.oid), "opcname": .text(listed.name),
          "opcnamespace": .int(11),
          "opcowner": owner, "opcintype": .integer((listed.type ?? .anyArray).oid),
          "opcdefault": .bool(listed.isDefault),
        ]
      }
    },
  ]
}

extension IndexDescriptor.Method {
  var oid: OID { self == .btree ? 403 : self == .hash ? 405 : 2742 }
}

extension OperatorClass {
  /// Also has the default classes, which need not be named.
  fileprivate static let listed: [OperatorClass] = {
    let types =
      SQLType.all.map(\.type).filter { $0.isStorable && $0.isComparable && $0.element == nil } + [.anyArray, .anyEnum]
    let pairs = [IndexDescriptor.Method.btree, .hash].flatMap { method in types.map { (method, $0) } }
    let defaults = pairs.enumerated().map { number, pair in
      let name = pair.1.isPolymorphic ? String(pair.1.name.dropFirst("any".count)) : pair.1.name
      return OperatorClass(
        oid: 11_000 + OID(number), name: name + "_ops", method: pair.0, isDefault: true, type: pair.1)
    }
    return all + defaults.filter { other in !all.contains { $0.name == other.name && $0.method == other.method } }
  }()

  static func oid(named name: String?, for type: SQLType, _ method: IndexDescriptor.Method) -> OID {
    let name = name ?? (type.element != nil ? "array" : type.isEnum ? "enum" : type.name) + "_ops"
    return listed.first { $0.name == name && $0.method == method }?.oid ?? 0
  }
}
