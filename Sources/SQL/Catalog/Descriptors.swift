import FSSchema

// The definitions of objects. They are stored as JSON, so renaming a property changes the format (Docs/Formats-sql.md).

struct DatabaseDescriptor: Codable, Hashable, Sendable {
  var oid: OID
  var name: String
  var owner: String
  /// Part of the names of the database's stored tables. Nil for the default database, whose catalog records it.
  var token: String?

  /// The default database, which always exists. Its catalog also lists the other databases.
  static let standard = DatabaseDescriptor(oid: 5, name: "filestore", owner: "admin")

  var catalogName: String { StorageName.prefix + (token.map { $0 + "." } ?? "") + "catalog" }
  var colocationGroup: String { StorageName.prefix + (token ?? name) }
}

struct SchemaDescriptor: Codable, Sendable {
  var oid: OID
  var name: String
  /// `public` exists without being stored, so its removal is stored instead.
  var isDropped = false

  static let system = SchemaDescriptor(oid: 11, name: "pg_catalog")
  static let information = SchemaDescriptor(oid: 13_000, name: "information_schema")
  static let standard = SchemaDescriptor(oid: 2_200, name: "public")

  var isBuiltIn: Bool { oid == Self.system.oid || oid == Self.information.oid }
}

struct ColumnDescriptor: Codable, Sendable {
  enum Identity: String, Codable, Sendable { case always, byDefault }

  /// Never reused within the table. Ids ascend with the columns' positions.
  var id: UInt16
  var name: String
  var type: SQLType
  var modifier: Int32 = -1
  var isNotNull = false
  /// An expression in which all names are qualified.
  var defaultValue: String?
  /// The sequences that the default uses.
  var sequences: [OID] = []
  var identity: Identity?
}

struct IndexDescriptor: Codable, Sendable {
  struct Column: Codable, Sendable {
    var id: UInt16
    var isDescending = false
    var nullsFirst = false
  }

  var oid: OID
  var name: String
  var columns: [Column]
  var isUnique: Bool
  var nullsAreDistinct = true
  /// The OID of the PRIMARY KEY or UNIQUE constraint that the index implements.
  var constraint: OID?
  /// The name of the stored table with the entries. Nil for a primary key, whose entries are the rows.
  var storage: String?
}

struct CheckDescriptor: Codable, Sendable {
  var oid: OID
  var name: String
  var expression: String
}

struct TableDescriptor: Codable, Sendable {
  var oid: OID
  var schema: OID
  var name: String
  var owner: String
  var columns: [ColumnDescriptor]
  /// The name of the stored table with the rows.
  var storage: String
  var primaryKey: IndexDescriptor?
  /// The secondary indexes.
  var indexes: [IndexDescriptor] = []
  /// Sorted by name, which is the order in which they are checked.
  var checks: [CheckDescriptor] = []
  /// Set for a table that was created through the row API. It has no entry in the catalog.
  var native: Table?

  private enum CodingKeys: CodingKey { case oid, schema, name, owner, columns, storage, primaryKey, indexes, checks }

  var allIndexes: [IndexDescriptor] { (primaryKey.map { [$0] } ?? []) + indexes }

  func position(ofColumn id: UInt16) -> Int {
    guard let position = columns.firstIndex(where: { $0.id == id }) else {
      preconditionFailure("an index has columns of its table")
    }
    return position
  }

  /// Throws 42703 if there is no such column.
  func position(of name: Syntax.Name) throws -> Int {
    guard let position = columns.firstIndex(where: { $0.name == name.name }) else {
      throw SQLError(
        .undefinedColumn, "column \"\(name.name)\" of relation \"\(self.name)\" does not exist", at: name.location)
    }
    return position
  }

  /// Whether a decoded descriptor has the properties on which the executor relies.
  var isConsistent: Bool {
    let ids = columns.map(\.id)
    return zip(ids, ids.dropFirst()).allSatisfy(<) && columns.allSatisfy(\.type.isStorable)
      && allIndexes.allSatisfy { !$0.columns.isEmpty && $0.columns.allSatisfy { ids.contains($0.id) } }
      && primaryKey?.isUnique != false && indexes.allSatisfy { $0.storage != nil }
  }
}

extension SQLType {
  /// Whether a column can have this type.
  var isStorable: Bool {
    let base = element ?? self
    return base.category != .pseudo && base != .unknown && (base == .oid || !base.isOID)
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
      let text = value.isNull ? nil : try? TextFormat.format(value, as: type, context)
      return ColumnDescriptor(
        id: column.id, name: column.name, type: type, isNotNull: !column.nullable,
        defaultValue: text.map { "\(Quoting.standardLiteral(String(utf8: $0)))::\(type.displayName)" })
    }
    let key = IndexDescriptor(
      oid: oid + 1, name: table.name.truncated(toBytes: 58) + "_pkey",
      columns: description.primaryKey.map { .init(id: $0) }, isUnique: true,
      constraint: oid + 2)
    self.init(
      oid: oid, schema: SchemaDescriptor.standard.oid, name: table.name, owner: DatabaseDescriptor.standard.owner,
      columns: columns,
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
}

/// One object in a database's catalog.
enum CatalogEntry: Codable, Sendable {
  case database(DatabaseDescriptor)
  case schema(SchemaDescriptor)
  case table(TableDescriptor)
  case sequence(SequenceDescriptor)

  var oid: OID {
    switch self {
    case .database(let database): database.oid
    case .schema(let schema): schema.oid
    case .table(let table): table.oid
    case .sequence(let sequence): sequence.oid
    }
  }
}

/// The source of a database's OIDs.
struct Allocator: Codable {
  /// Random, so that the tables of a lost catalog are never mistaken for unused ones of its successor.
  var token: String
  var next: OID = 16_384
}

/// The names of the tables in which SQL stores its data: `sql.TOKEN.ID.NAME`. The last part is only for people.
package enum StorageName {
  package static let prefix = "sql."
  /// The catalog of the default database, which exists once anything has been created through SQL.
  package static let catalog = DatabaseDescriptor.standard.catalogName

  static func make(token: String, id: OID, name: String) -> String {
    "\(prefix)\(token).\(id).\(name)".truncated(toBytes: 63)
  }

  /// The id is nil for a catalog.
  static func parse(_ name: String) -> (token: String, id: OID?)? {
    let parts = name.utf8.split(separator: UInt8(ascii: "."), maxSplits: 3).map { String(utf8: $0) }
    return name.utf8.starts(with: prefix.utf8) && parts.count >= 3 ? (parts[1], OID(parts[2])) : nil
  }
}
