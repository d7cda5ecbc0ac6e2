import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

// The system tables that describe how values are compared and indexed: access methods, operator classes and collations.

extension SystemTable {
  static let indexingTables: [SystemTable] = [
    // Access methods are built in, so they have no handler function.
    SystemTable("pg_am") { view in
      let methods = IndexMethod.allCases.filter { view.catalog.schema(providedBy: $0.provider) != nil }
      let indexes = methods.map { method -> Row in
        ["oid": .integer(method.oid), "amname": .text(method.rawValue), "amtype": .text("i")]
      }
      return [["oid": .int(2), "amname": .text("heap"), "amtype": .text("t")]] + indexes
    },
    SystemTable("pg_opclass") { view in
      OperatorClass.all.compactMap { listed -> Row? in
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
      OperatorClass.all.compactMap { listed -> Row? in
        guard let schema = view.catalog.schema(providedBy: listed.provider) else { return nil }
        return builtIn(
          "opf", listed.oid, listed.name, in: schema, ["opfmethod": .integer(listed.method.oid), "opfowner": owner])
      }
    },
    SystemTable("pg_amop") { _ in familyOperators },
    CollationListing.table,
  ]

  /// The operators that an index of each class can search with. They have no stored OID, so they are numbered.
  private static let familyOperators: [Row] = {
    var rows: [Row] = []
    for family in OperatorClass.all where family.provider == nil {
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
}

extension IndexMethod {
  var oid: OID {
    switch self {
    case .btree: 403
    case .hash: 405
    case .gin: 2742
    case .gist: 783
    case .spgist: 4000
    case .brin: 3580
    case .hnsw: 15_560
    case .ivfflat: 15_561
    }
  }
}

extension OperatorClass {
  /// The operators, each with the number that PostgreSQL's access method has for it (its manual, section 38.16.2).
  fileprivate var strategies: [(symbol: String, number: Int)] {
    switch method {
    case _ where method.isInverted && type?.isPolymorphicRange == true:
      [("<<", 1), ("&<", 2), ("&&", 3), ("&>", 4), (">>", 5), ("-|-", 6), ("@>", 7), ("<@", 8), ("=", 18)]
    case .spgist,
      .gist where type == .inet:
      [("=", type == .inet ? 18 : 3)]
    case .btree, .brin: [("<", 1), ("<=", 2), ("=", 3), (">=", 4), (">", 5)]
    case .hash: [("=", 1)]
    case .gin where type == .jsonb: [("@>", 7), ("?", 9), ("?|", 10), ("?&", 11)]
    case .gin where type == .tsvector, .gist: [("@@", 1)]
    case .gin: [("&&", 1), ("@>", 2)]
    case .hnsw, .ivfflat: []
    }
  }

  /// Only an inverted index searches with values of another type.
  fileprivate func searches(with operation: PostgresOperator) -> Bool {
    method.isInverted && type?.isPolymorphicRange != true && method != .spgist || operation.left == operation.right
  }

  static func oid(named name: String?, for type: SQLType, _ method: IndexMethod) -> OID {
    (name.flatMap { try? named($0, method) } ?? standard(for: type, method))?.oid ?? 0
  }
}

extension SQLType {
  /// The type of the operands of PostgreSQL's operators that compare values of this type.
  var operandOID: OID { indexedType.baseOID }

  /// Returns the OID of PostgreSQL's `=` for the two types. If it has none, the other type is converted to this one.
  func equalityOperator(with other: SQLType) -> OID {
    let candidates = Self.equalityOperators.filter { $0.left == operandOID }
    return (candidates.first { $0.right == other.operandOID } ?? candidates.first { $0.right == operandOID })?.oid ?? 0
  }

  private static let equalityOperators = PostgresBuiltins.operators.filter { $0.name == "=" }
}
