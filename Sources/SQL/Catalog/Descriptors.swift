import FSSchema

// The definitions of objects. They are stored as JSON, so renaming a property changes the format (Docs/Formats-sql.md).

struct DatabaseDescriptor: Codable, Hashable, Sendable {
  var oid: OID
  var name: String
  /// Part of the names of the database's stored tables. Nil for the default database, whose catalog records it.
  var token: String?
  /// Nil for the default locale. Needs cluster version 2.
  var customLocale: DatabaseLocale?

  /// The default database, which always exists. Its catalog also lists the other databases.
  static let standard = DatabaseDescriptor(oid: 5, name: "filestore")

  var locale: DatabaseLocale { customLocale ?? DatabaseLocale() }
  var catalogName: String { StorageName.prefix + (token.map { $0 + "." } ?? "") + "catalog" }
  var colocationGroup: String { StorageName.prefix + (token ?? name) }
}

struct SchemaDescriptor: Codable, Sendable {
  var oid: OID
  var name: String
  /// `public` exists without being stored, so its removal is stored instead.
  var isDropped = false
  var comment: String?
  var owner = Role.administratorName

  static let system = SchemaDescriptor(oid: 11, name: "pg_catalog")
  static let information = SchemaDescriptor(oid: 13_000, name: "information_schema")
  static let standard = SchemaDescriptor(
    oid: 2_200, name: "public", comment: "standard public schema", owner: PredefinedRole.databaseOwner.rawValue)

  var isBuiltIn: Bool { oid == Self.system.oid || oid == Self.information.oid }
}

/// An expression in the catalog. Its text refers to columns and objects by number, so renaming them does not change it.
struct StoredExpression: Codable, Sendable {
  var text: String
  /// The ids of the columns that it uses, and the OIDs of the relations and types.
  var columns: [UInt16] = []
  var objects: [OID] = []
}

struct ColumnDescriptor: Codable, Sendable {
  enum Identity: String, Codable, Sendable { case always, byDefault }

  /// Never reused within the table. Ids ascend with the columns' positions.
  var id: UInt16
  var name: String
  var type: SQLType
  var modifier: Int32 = -1
  var isNotNull = false
  var defaultValue: StoredExpression?
  var identity: Identity?
  /// The encoded value in rows that were written before the column was added. Nil stands for null.
  var missingValue: [UInt8]?
  /// Nil for the default collation. Needs cluster version 2.
  var collation: Collation?
  var comment: String?
}

struct IndexDescriptor: Codable, Sendable {
  enum Method: String, Codable, Sendable {
    case btree, hash
    /// An inverted index.
    case gin
  }

  struct Column: Codable, Sendable {
    /// 0 for an expression.
    var id: UInt16
    var isDescending = false
    var nullsFirst = false
    var expression: StoredExpression?
    /// The name of an operator class other than the default one. It does not change the entries.
    var operatorClass: String?
    /// The collation that was named for the key. It does not change the entries either. Needs cluster version 2.
    var collation: Collation?
  }

  var oid: OID
  var name: String
  var columns: [Column]
  var isUnique: Bool
  var nullsAreDistinct = true
  var method = Method.btree
  /// The ids of the columns of INCLUDE.
  var included: [UInt16] = []
  /// The condition of a partial index.
  var predicate: StoredExpression?
  /// The OID of the PRIMARY KEY or UNIQUE constraint that the index implements.
  var constraint: OID?
  /// The name of the stored table with the entries. Nil for a primary key, whose entries are the rows.
  var storage: String?
  /// False during a concurrent build. Writers maintain the index, but readers do not use it.
  var isValid = true
  var comment: String?
  var constraintComment: String?

  var expressions: [StoredExpression] { columns.compactMap(\.expression) + (predicate.map { [$0] } ?? []) }
  var usedColumns: [UInt16] { columns.map(\.id).filter { $0 != 0 } + included + expressions.flatMap(\.columns) }
}

struct CheckDescriptor: Codable, Sendable {
  var oid: OID
  var name: String
  var expression: StoredExpression
  /// False after NOT VALID: older rows may violate the constraint.
  var isValidated = true
  /// True after NO INHERIT, and otherwise nil.
  var isNoInherit: Bool?
  var comment: String?
}

struct ForeignKeyDescriptor: Codable, Sendable {
  /// The raw values are those of `pg_constraint`.
  enum Action: String, Codable, Sendable {
    case noAction = "a"
    case restrict = "r"
    case cascade = "c"
    case setNull = "n"
    case setDefault = "d"
  }

  struct Options: Codable, Sendable {
    var onUpdate = Action.noAction
    var onDelete = Action.noAction
    var matchesFull = false
    var isDeferrable = false
    var isInitiallyDeferred = false
  }

  var oid: OID
  var name: String
  var columns: [UInt16]
  /// The referenced table, its columns in the order of `columns`, and its unique index on them.
  var parent: OID
  var parentColumns: [UInt16]
  var parentIndex: OID
  var options: Options
  var isValidated = true
  var comment: String?
}

struct TableDescriptor: Codable, Sendable {
  var oid: OID
  var schema: OID
  var name: String
  var owner: String
  var columns: [ColumnDescriptor]
  /// The highest id that a column has ever had.
  var lastColumn: UInt16
  /// The name of the stored table with the rows.
  var storage: String
  var primaryKey: IndexDescriptor?
  /// The secondary indexes.
  var indexes: [IndexDescriptor] = []
  /// Sorted by name, which is the order in which they are checked.
  var checks: [CheckDescriptor] = []
  var foreignKeys: [ForeignKeyDescriptor] = []
  /// The tables that have a foreign key to this one.
  var referencedBy: [OID] = []
  var comment: String?
  /// Increases when writers must notice a change elsewhere: a new foreign key to the table, or a change of a column's enum type.
  var revision: UInt32 = 0
  /// Set for a table that was created through the row API, and has been converted.
  var conversion: Conversion?
  /// Set for a table that was created through the row API. It has no entry in the catalog.
  var native: Table?

  private enum CodingKeys: CodingKey {
    case oid, schema, name, owner, columns, lastColumn, storage, primaryKey, indexes, checks, foreignKeys, referencedBy,
      comment, revision, conversion
  }

  var allIndexes: [IndexDescriptor] { (primaryKey.map { [$0] } ?? []) + indexes }
  var constraintNames: [String] {
    allIndexes.filter { $0.constraint != nil }.map(\.name) + checks.map(\.name) + foreignKeys.map(\.name)
  }

  func position(ofColumn id: UInt16) -> Int {
    guard let position = columns.firstIndex(where: { $0.id == id }) else {
      preconditionFailure("an index or a constraint has columns of its table")
    }
    return position
  }

  func column(_ id: UInt16) -> ColumnDescriptor { columns[position(ofColumn: id)] }

  /// Throws 42703 if there is no such column.
  func position(of name: Syntax.Name) throws -> Int {
    guard let position = columns.firstIndex(where: { $0.name == name.name }) else {
      throw SQLError(
        .undefinedColumn, "column \"\(name.name)\" of relation \"\(self.name)\" does not exist", at: name.location)
    }
    return position
  }

  /// Changes the secondary index or the primary key with this OID.
  mutating func updateIndex(_ oid: OID, _ change: (inout IndexDescriptor) throws -> Void) rethrows {
    if let position = indexes.firstIndex(where: { $0.oid == oid }) {
      try change(&indexes[position])
    } else if var key = primaryKey, key.oid == oid {
      try change(&key)
      primaryKey = key
    }
  }

  /// Whether a decoded descriptor has the properties on which the executor relies.
  var isConsistent: Bool {
    let ids = columns.map(\.id)
    return zip([0] + ids, ids).allSatisfy(<) && ids.last ?? 0 <= lastColumn && columns.allSatisfy(\.type.isStorable)
      && allIndexes.allSatisfy { index in
        !index.columns.isEmpty && index.usedColumns.allSatisfy(ids.contains)
          && index.columns.allSatisfy { ($0.id == 0) == ($0.expression != nil) }
      }
      && primaryKey?.isUnique != false && primaryKey?.expressions.isEmpty != false
      && indexes.allSatisfy { $0.storage != nil }
      && foreignKeys.allSatisfy { $0.columns.count == $0.parentColumns.count && $0.columns.allSatisfy(ids.contains) }
  }

  /// Returns the descriptor with the current definitions of its enum types.
  func resolvingTypes(_ find: (OID) -> EnumType?) -> TableDescriptor {
    var table = self
    table.columns = columns.map { $0.resolvingType(find) }
    return table
  }
}

extension ColumnDescriptor {
  func resolvingType(_ find: (OID) -> EnumType?) -> ColumnDescriptor {
    guard let enumeration = type.enumeration.flatMap({ find($0.descriptor.oid) }) else { return self }
    var column = self
    column.type = SQLType(enumeration, isArray: !type.isEnum)
    return column
  }
}

/// A view keeps the text of its query, and what each name in it referred to when the view was created.
struct ViewDescriptor: Codable, Sendable {
  struct Reference: Codable, Sendable {
    struct Column: Codable, Sendable {
      var id: UInt16
      var name: String
    }

    /// The offset of the name in the text, in bytes.
    var location: Int
    var oid: OID
    /// A relation's columns as they were. Nil for a type, and for a literal of type `regclass`.
    var columns: [Column]?
    var hasAlias = false
    /// The ids of the columns that the query uses.
    var usedColumns: [UInt16] = []
  }

  var oid: OID
  var schema: OID
  var name: String
  var owner: String
  var columns: [ColumnDescriptor]
  var text: String
  var references: [Reference]
  /// The OIDs of the primary key constraints on which a GROUP BY clause relies.
  var primaryKeys: [OID] = []
  var comment: String?
}

/// What a change feed needs in order to decode the rows of a stored table that is no longer in use.
struct RetiredTable: Codable {
  var table: TableDescriptor
  var schemaName: String
  var enums: [EnumDescriptor]
  /// Whether the table got other storage, instead of being dropped. Release 1.0 did not record it.
  var isReplaced: Bool?
  /// The timestamp at which the table got this storage, if it is known.
  var claimedAt: UInt64?
}

extension SQLType {
  /// Whether a column can have this type.
  var isStorable: Bool {
    let base = element ?? self
    return base.category != .pseudo && base != .unknown && (base == .oid || !base.isOID) && !base.isTextSearch
      && (element == nil || base.array == self)
  }
}

extension TableDescriptor {
  /// Native tables get three OIDs each, from this one on: for the table, its primary key's index, and the constraint.
  static let firstNativeOID: OID = 0x7000_0000

  init(native table: Table, _ context: any TypeContext) {
    let (description, oid) = (table.description, Self.firstNativeOID &+ 3 &* table.id.rawValue)
    let columns = description.columns.map { column in
      let (type, value) = (SQLType(column.type), Datum(column.defaultValue))
      let text = value.isNull ? nil : try? TextFormat.format(value, as: type, StandardStyleContext(context))
      return ColumnDescriptor(
        id: column.id, name: column.name, type: type, isNotNull: !column.nullable,
        defaultValue: text.map {
          StoredExpression(text: "\(Quoting.standardLiteral(String(utf8: $0)))::\(type.displayName)")
        })
    }
    let key = IndexDescriptor(
      oid: oid + 1, name: table.name.truncated(toBytes: 58) + "_pkey",
      columns: description.primaryKey.map { .init(id: $0) }, isUnique: true,
      constraint: oid + 2)
    self.init(
      oid: oid, schema: SchemaDescriptor.standard.oid, name: table.name, owner: Role.administratorName,
      columns: columns, lastColumn: columns.last?.id ?? 0,
      storage: table.name, primaryKey: key, native: table)
  }
}

struct SequenceDescriptor: Codable, Sendable {
  struct Owner: Codable, Equatable, Sendable {
    var table: OID
    var column: UInt16
  }

  var oid: OID
  var schema: OID
  var name: String
  var owner: String
  var type = SQLType.int8
  var increment: Int64 = 1
  var minimum: Int64 = 1
  var maximum = Int64.max
  var start: Int64 = 1
  var cache: Int64 = 1
  var cycles = false
  /// The id of the row with the last value. A restart takes a new one, which makes it transactional.
  var counter: OID
  /// The first value of that counter.
  var first: Int64 = 1
  /// The column with which the sequence is dropped.
  var column: Owner?
  var comment: String?
}

/// One row of a database's catalog. It is stored as a JSON object whose only member names the kind.
enum CatalogEntry: Sendable {
  case database(DatabaseDescriptor)
  case schema(SchemaDescriptor)
  case table(TableDescriptor)
  case sequence(SequenceDescriptor)
  case view(ViewDescriptor)
  case enumeration(EnumDescriptor)
  case statistics(TableStatistics)

  var oid: OID {
    switch self {
    case .database(let database): database.oid
    case .schema(let schema): schema.oid
    case .table(let table): table.oid
    case .sequence(let sequence): sequence.oid
    case .view(let view): view.oid
    case .enumeration(let type): type.oid
    case .statistics(let statistics): statistics.table
    }
  }

  var key: CatalogKey { if case .statistics = self { .statistics(oid) } else { .object(oid) } }
}

extension CatalogEntry: Codable {
  private enum Kind: CodingKey { case database, schema, table, sequence, view, enumeration, statistics }

  /// Throws XX001 unless the entry has the properties on which the executor relies.
  init(from decoder: any Decoder) throws {
    let container = try decoder.container(keyedBy: Kind.self)
    guard container.allKeys.count == 1, let kind = container.allKeys.first else { throw SQLError.invalidCatalog }
    func decoded<Descriptor: Decodable>() throws -> Descriptor { try container.decode(Descriptor.self, forKey: kind) }
    self =
      switch kind {
      case .database: .database(try decoded())
      case .schema: .schema(try decoded())
      case .table: .table(try decoded())
      case .sequence: .sequence(try decoded())
      case .view: .view(try decoded())
      case .enumeration: .enumeration(try decoded())
      case .statistics: .statistics(try decoded())
      }
    if case .table(let table) = self, !table.isConsistent { throw SQLError.invalidCatalog }
    if case .sequence(let sequence) = self, sequence.increment == 0 { throw SQLError.invalidCatalog }
  }

  func encode(to encoder: any Encoder) throws {
    var container = encoder.container(keyedBy: Kind.self)
    switch self {
    case .database(let database): try container.encode(database, forKey: .database)
    case .schema(let schema): try container.encode(schema, forKey: .schema)
    case .table(let table): try container.encode(table, forKey: .table)
    case .sequence(let sequence): try container.encode(sequence, forKey: .sequence)
    case .view(let view): try container.encode(view, forKey: .view)
    case .enumeration(let type): try container.encode(type, forKey: .enumeration)
    case .statistics(let statistics): try container.encode(statistics, forKey: .statistics)
    }
  }
}

/// The source of a database's OIDs.
struct Allocator: Codable {
  /// Random, so that the tables of a lost catalog are never mistaken for unused ones of its successor.
  var token: String
  var next: OID = 16_384
}

/// The names of the tables in which SQL stores its data: `sql.TOKEN.ID.NONCE.NAME`. The last part is only for people.
///
/// A promoted standby allocates the same ids as its former primary did in the writes that were lost. The nonce keeps the two
/// clusters' tables apart when that primary follows it again.
package enum StorageName {
  package static let prefix = KeyValueTable.namePrefix
  /// The catalog of the default database, which exists once anything has been created through SQL.
  package static let catalog = DatabaseDescriptor.standard.catalogName

  static func make(token: String, id: OID, nonce: String, name: String) -> String {
    "\(prefix)\(token).\(id).\(nonce).\(name)".truncated(toBytes: 63)
  }

  static func isStored(_ name: String) -> Bool { name.utf8.starts(with: prefix.utf8) }

  /// The id is nil for a catalog.
  static func parse(_ name: String) -> (token: String, id: OID?)? {
    let parts = name.utf8.split(separator: UInt8(ascii: "."), maxSplits: 3).map { String(utf8: $0) }
    return isStored(name) && parts.count >= 3 ? (parts[1], OID(parts[2])) : nil
  }
}
