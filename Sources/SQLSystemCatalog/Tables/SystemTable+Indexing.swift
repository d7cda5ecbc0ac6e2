import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

// The system tables that describe how values are compared and indexed: access methods, operator classes and collations.

extension SystemTable {
  static let indexingTables: [SystemTable] = [
    // Access methods are built in, so they have no handler function.
    SystemTable("pg_am") { _ in
      let indexes = [IndexMethod.btree, .hash, .gin, .gist].map { method -> Row in
        ["oid": .integer(method.oid), "amname": .text(method.rawValue), "amtype": .text("i")]
      }
      return [["oid": .int(2), "amname": .text("heap"), "amtype": .text("t")]] + indexes
    },
    SystemTable("pg_opclass") { view in
      OperatorClass.listed.compactMap { listed -> Row? in
        guard let schema = view.catalog.schema(providedBy: listed.provider) else { return nil }
        let own: Row = [
          "opcmethod": .integer(listed.method.oid), "opcowner": owner, "opcfamily": .integer(listed.oid),
          "opcintype": .integer((listed.type ?? .anyArray).oid), "opcdefault": .bool(listed.isDefault),
        ]
        return builtIn("opc", listed.oid, listed.name, in: schema, own)
      }
    },
    // Each operator class is a family of its own, with the same OID.
    SystemTable("pg_opfamily") { view in
      OperatorClass.listed.compactMap { listed -> Row? in
        guard let schema = view.catalog.schema(providedBy: listed.provider) else { return nil }
        return builtIn(
          "opf", listed.oid, listed.name, in: schema, ["opfmethod": .integer(listed.method.oid), "opfowner": owner])
      }
    },
    SystemTable("pg_amop") { _ in familyOperators },
    SystemTable("pg_collation") { _ in Collation.allCases.map(collationRow) },
  ]

  /// The operators that an index of each class can search with. They have no stored OID, so they are numbered.
  private static let familyOperators: [Row] = {
    var rows: [Row] = []
    for family in OperatorClass.listed where family.provider == nil {
      let type = (family.type ?? .anyArray).operandOID
      for (symbol, strategy) in family.strategies {
        guard
          let found = ImplementedBuiltins.operators.first(where: {
            $0.name == symbol && $0.left == type && family.searches(with: $0)
          })
        else { continue }
        rows.append([
          "oid": .integer(0x5C00_0000 + rows.count), "amopfamily": .integer(family.oid),
          "amoplefttype": .integer(found.left), "amoprighttype": .integer(found.right),
          "amopstrategy": .integer(strategy), "amoppurpose": .text("s"), "amopopr": .integer(found.oid),
          "amopmethod": .integer(family.method.oid),
        ])
      }
    }
    return rows
  }()

  /// Adds the columns that name an object, which start with the table's prefix.
  static func builtIn(
    _ prefix: String, _ oid: OID, _ name: String, in schema: OID = SchemaDescriptor.system.oid, _ others: Row
  ) -> Row {
    var row = others
    row["oid"] = .integer(oid)
    row[prefix + "name"] = .text(name)
    row[prefix + "namespace"] = .integer(schema)
    return row
  }

  private static func collationRow(_ collation: Collation) -> Row {
    let locale: Datum = collation == .default ? .null : .text((collation == .ucsBasic ? .c : collation).rawValue)
    let own: Row = [
      "collowner": owner, "collprovider": .text(collation == .default ? "d" : "c"), "collisdeterministic": .bool(true),
      "collencoding": collation == .ucsBasic || collation == .utf8 ? utf8Encoding : .int(-1),
      "collcollate": locale, "collctype": locale,
    ]
    return builtIn("coll", collation.oid, collation.rawValue, own)
  }
}

extension IndexMethod {
  var oid: OID { self == .btree ? 403 : self == .hash ? 405 : self == .gin ? 2742 : 783 }
}

extension OperatorClass {
  /// Also has the default classes, which need not be named. `varchar` uses those of `text`.
  static let listed: [OperatorClass] = {
    let stored: [SQLType] = SQLType.all.map(\.type).filter { $0.isStorable && $0.isComparable && $0.element == nil }
    let distinct: [SQLType] = stored.filter { $0.isOID ? $0 == .oid : $0 != .varchar }
    let types: [SQLType] = distinct + [.anyArray, .anyEnum, .record]
    let pairs = [IndexMethod.btree, .hash].flatMap { method in types.map { (method, $0) } }
    let defaults = pairs.enumerated().map { number, pair in
      let name = pair.1.isPolymorphic ? String(pair.1.name.dropFirst("any".count)) : pair.1.name
      return OperatorClass(
        oid: 11_000 + OID(number), name: name + "_ops", method: pair.0, isDefault: true, type: pair.1)
    }
    return all + defaults.filter { other in !all.contains { $0.name == other.name && $0.method == other.method } }
  }()

  /// The operators, each with the number that PostgreSQL's access method has for it (its manual, section 38.16.2).
  fileprivate var strategies: [(symbol: String, number: Int)] {
    switch method {
    case .btree: [("<", 1), ("<=", 2), ("=", 3), (">=", 4), (">", 5)]
    case .hash: [("=", 1)]
    case .gin where type == .jsonb: [("@>", 7), ("?", 9), ("?|", 10), ("?&", 11)]
    case .gin where type == .tsvector, .gist: [("@@", 1)]
    case .gin: [("&&", 1), ("@>", 2)]
    }
  }

  /// Only an inverted index searches with values of another type.
  fileprivate func searches(with operation: PostgresOperator) -> Bool {
    method.isInverted || operation.left == operation.right
  }

  static func oid(named name: String?, for type: SQLType, _ method: IndexMethod) -> OID {
    let indexed: SQLType = type == .varchar ? .text : type.isOID ? .oid : type.isComposite ? .record : type.base
    let name = name ?? (indexed.element != nil ? "array" : indexed.isEnum ? "enum" : indexed.name) + "_ops"
    return listed.first { $0.name == name && $0.method == method }?.oid ?? 0
  }
}

extension SQLType {
  /// The type of the operands of PostgreSQL's operators that compare values of this type.
  var operandOID: OID {
    (element != nil ? .anyArray : isEnum ? .anyEnum : self == .varchar ? .text : isComposite ? .record : self).baseOID
  }

  /// Returns the OID of PostgreSQL's `=` for the two types. If it has none, the other type is converted to this one.
  func equalityOperator(with other: SQLType) -> OID {
    let candidates = Self.equalityOperators.filter { $0.left == operandOID }
    return (candidates.first { $0.right == other.operandOID } ?? candidates.first { $0.right == operandOID })?.oid ?? 0
  }

  private static let equalityOperators = PostgresBuiltins.operators.filter { $0.name == "=" }
}
