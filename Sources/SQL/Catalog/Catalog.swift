import FSAPI
import FSSchema
import FSTables

/// A table, a view, an index or a sequence. They share one namespace in each schema.
enum Relation: Sendable {
  case table(TableDescriptor)
  case index(IndexDescriptor, of: TableDescriptor)
  case sequence(SequenceDescriptor)
  case view(ViewDescriptor)
  case system(SystemTable)

  var identity: (oid: OID, schema: OID, name: String) {
    switch self {
    case .table(let table): (table.oid, table.schema, table.name)
    case .index(let index, let table): (index.oid, table.schema, index.name)
    case .sequence(let sequence): (sequence.oid, sequence.schema, sequence.name)
    case .view(let view): (view.oid, view.schema, view.name)
    case .system(let table): (table.oid, table.schema, table.name)
    }
  }

  var kind: Syntax.ObjectKind {
    switch self {
    case .table, .system: .table
    case .index: .index
    case .sequence: .sequence
    case .view: .view
    }
  }

  /// The columns that a query can read.
  var columns: [ColumnDescriptor] {
    func numbered(_ fields: [Field]) -> [ColumnDescriptor] {
      fields.enumerated().map { ColumnDescriptor(id: UInt16($0 + 1), name: $1.name, type: $1.type) }
    }
    return switch self {
    case .table(let table): table.columns
    case .view(let view): view.columns
    case .system(let table): numbered(table.columns)
    case .sequence: numbered(SequenceDescriptor.fields)
    case .index: []
    }
  }

  fileprivate static func all(of table: TableDescriptor) -> [Relation] {
    [.table(table)] + table.allIndexes.map { .index($0, of: table) }
  }
}

/// The decoded objects of one version of a database's catalog. It is immutable, and shared by the sessions of a node.
final class StoredCatalog: Sendable {
  private struct QualifiedName: Hashable {
    var schema: OID
    var name: Name
  }

  /// The row `CatalogKey.version`.
  let version: [UInt8]?
  /// These are sorted by OID.
  let databases: [DatabaseDescriptor]
  let schemas: [SchemaDescriptor]
  let relations: [Relation]
  let enums: [EnumType]
  // These are never iterated.
  private let entries: [CatalogKey: (row: [UInt8], entry: CatalogEntry)]
  private let byName: [QualifiedName: Relation]
  private let byOID: [OID: Relation]

  static let empty = StoredCatalog(version: nil, [])

  private init(version: [UInt8]?, _ list: [(row: [UInt8], entry: CatalogEntry)]) {
    let sorted = list.map(\.entry).sorted { $0.oid < $1.oid }
    var (databases, relations, enums) = ([DatabaseDescriptor.standard], [Relation](), [EnumType]())
    var schemas = [SchemaDescriptor.system, .standard, .information]
    for case .schema(let schema) in sorted {
      schemas = schemas.filter { $0.oid != schema.oid } + (schema.isDropped ? [] : [schema])
    }
    for case .enumeration(let type) in sorted {
      enums.append(EnumType(type, schemaName: schemas.first { $0.oid == type.schema }?.name ?? ""))
    }
    func enumeration(_ oid: OID) -> EnumType? { enums.first { $0.descriptor.oid == oid } }
    for entry in sorted {
      switch entry {
      case .database(let database): databases.append(database)
      case .table(let table): relations += Relation.all(of: table.resolvingTypes(enumeration))
      case .sequence(let sequence): relations.append(.sequence(sequence))
      case .view(var view):
        view.columns = view.columns.map { $0.resolvingType(enumeration) }
        relations.append(.view(view))
      case .schema, .enumeration, .statistics: break
      }
    }
    self.enums = enums
    (self.version, self.databases, self.schemas, self.relations) = (version, databases, schemas, relations)
    entries = Dictionary(list.map { ($0.entry.key, $0) }) { first, _ in first }
    byName = Dictionary(relations.map { (QualifiedName(schema: $0.identity.schema, name: Name($0.identity.name)), $0) })
    { first, _ in first }
    byOID = Dictionary(relations.map { ($0.identity.oid, $0) }) { first, _ in first }
  }

  /// Reads the catalog at the transaction's snapshot. Entries that `previous` has already decoded are reused.
  static func load(_ table: CatalogTable, through storage: StorageTransaction, reusing previous: StoredCatalog) throws
    -> StoredCatalog
  {
    let version = try storage.execute([.scan(KeyRange(only: table.key(.version)), limit: 1, .never)])[0].page.rows
      .first?.row
    var list: [(row: [UInt8], entry: CatalogEntry)] = []
    try storage.scan(table.objects, .never) { rows in
      for row in rows {
        guard let (key, value) = table.decode(row) else { throw SQLError.invalidCatalog }
        let entry =
          try previous.entries[key].flatMap { $0.row == row.row ? $0.entry : nil } ?? CatalogEntry(json: value)
        list.append((row.row, entry))
      }
    }
    return StoredCatalog(version: version, list)
  }

  /// The stored row of an object.
  func row(of oid: OID) -> [UInt8]? { entries[.object(oid)]?.row }

  func statistics(of table: OID) -> TableStatistics? {
    if case .statistics(let statistics)? = entries[.statistics(table)]?.entry { statistics } else { nil }
  }

  fileprivate func relation(_ oid: OID) -> Relation? { byOID[oid] }
  fileprivate func relation(named name: String, in schema: OID) -> Relation? {
    byName[QualifiedName(schema: schema, name: Name(name))]
  }
}

/// Everything that a transaction can refer to: the stored objects, the system tables, and in the default database the native
/// tables, which were created through the row API.
struct Catalog {
  let stored: StoredCatalog
  /// Nil outside the default database.
  let directory: TableDirectory?
  /// The native tables that the transaction has dropped or converted.
  let hidden: [String]
  let context: any TypeContext

  /// Whether a plan that was made with the other catalog is valid for this one.
  func isSame(as other: Catalog) -> Bool {
    stored === other.stored && directory === other.directory && hidden == other.hidden
  }

  func schema(_ oid: OID) -> SchemaDescriptor? { stored.schemas.first { $0.oid == oid } }
  func schema(named name: String) -> SchemaDescriptor? { stored.schemas.first { $0.name == name } }

  private func isVisible(_ native: Table) -> Bool {
    !StorageName.isStored(native.name) && !Name(native.name).isReserved
      && !hidden.contains(native.name) && stored.relation(named: native.name, in: SchemaDescriptor.standard.oid) == nil
  }

  private var nativeRelations: [Relation] {
    (directory?.tables ?? []).filter(isVisible).flatMap { Relation.all(of: TableDescriptor(native: $0, context)) }
  }

  var userRelations: [Relation] { stored.relations + nativeRelations }
  var relations: [Relation] { SystemTable.all.map(Relation.system) + userRelations }
  var tables: [TableDescriptor] { userRelations.compactMap { if case .table(let table) = $0 { table } else { nil } } }
  var views: [ViewDescriptor] { stored.relations.compactMap { if case .view(let view) = $0 { view } else { nil } } }
  var sequences: [SequenceDescriptor] {
    stored.relations.compactMap { if case .sequence(let sequence) = $0 { sequence } else { nil } }
  }

  func table(_ oid: OID) -> TableDescriptor? { if case .table(let table)? = relation(oid) { table } else { nil } }

  func type(_ oid: OID) -> SQLType? {
    SQLType(oid: oid)
      ?? stored.enums.first { $0.descriptor.oid == oid || $0.descriptor.oid + 1 == oid }.map {
        SQLType($0, isArray: $0.descriptor.oid != oid)
      }
  }

  func enumeration(named name: String, in schema: OID) -> EnumType? {
    stored.enums.first { $0.descriptor.schema == schema && $0.descriptor.name == name }
  }

  /// The foreign keys that refer to a table, each with the table that has it.
  func references(to table: TableDescriptor) -> [(child: TableDescriptor, key: ForeignKeyDescriptor)] {
    table.referencedBy.compactMap(self.table).flatMap { child in
      child.foreignKeys.filter { $0.parent == table.oid }.map { (child, $0) }
    }
  }

  func relation(_ oid: OID) -> Relation? {
    guard oid >= TableDescriptor.firstNativeOID else {
      return stored.relation(oid) ?? SystemTable.withOID(oid).map(Relation.system)
    }
    let native = directory?.tables.first {
      $0.id.rawValue == (oid - TableDescriptor.firstNativeOID) / 3 && isVisible($0)
    }
    return native.flatMap { Relation.all(of: TableDescriptor(native: $0, context)).first { $0.identity.oid == oid } }
  }

  func relation(named name: String, in schema: OID) -> Relation? {
    if schema == SchemaDescriptor.system.oid || schema == SchemaDescriptor.information.oid {
      return SystemTable.named(name).flatMap { $0.schema == schema ? .system($0) : nil }
    }
    if let relation = stored.relation(named: name, in: schema) { return relation }
    guard schema == SchemaDescriptor.standard.oid else { return nil }
    if let native = directory?.table(named: name), isVisible(native) {
      return .table(TableDescriptor(native: native, context))
    }
    guard name.hasSuffix("_pkey"), let native = directory?.table(named: String(name.dropLast(5))), isVisible(native)
    else { return nil }
    return Relation.all(of: TableDescriptor(native: native, context)).last
  }
}

/// Resolves names with a session's search path.
struct NameResolver {
  let catalog: Catalog
  let database: String
  /// The schemas of the search path that exist.
  let existingSchemas: [SchemaDescriptor]

  init(_ catalog: Catalog, database: String, searchPath: [String]) {
    (self.catalog, self.database, existingSchemas) = (catalog, database, searchPath.compactMap(catalog.schema(named:)))
  }

  /// `pg_catalog` comes first unless the search path names it.
  var searchedSchemas: [SchemaDescriptor] {
    existingSchemas.contains { $0.oid == SchemaDescriptor.system.oid } ? existingSchemas : [.system] + existingSchemas
  }

  private func checkDatabase(of name: Syntax.Name) throws {
    guard name.catalog ?? database == database else {
      throw SQLError.unsupported("a cross-database reference", at: name.location)
    }
  }

  func find(_ name: Syntax.Name) throws -> Relation? {
    try checkDatabase(of: name)
    return schemas(for: name).lazy.compactMap { catalog.relation(named: name.name, in: $0.oid) }.first
  }

  /// Returns the schemas in which a name is looked up, in order.
  func schemas(for name: Syntax.Name) -> [SchemaDescriptor] {
    name.schema.map { catalog.schema(named: $0).map { [$0] } ?? [] } ?? searchedSchemas
  }

  func findEnum(_ name: Syntax.Name) throws -> EnumType? {
    try checkDatabase(of: name)
    let schemas = name.schema.map { catalog.schema(named: $0).map { [$0] } ?? [] } ?? existingSchemas
    return schemas.lazy.compactMap { catalog.enumeration(named: name.name, in: $0.oid) }.first
  }

  /// Returns the name of a type, with the schema if that is necessary.
  func displayName(_ type: SQLType, modifier: Int32) -> String {
    guard let enumeration = type.enumeration else { return type.displayName(modifier: modifier) }
    let name = isVisible(enumeration) ? Quoting.identifier(enumeration.descriptor.name) : enumeration.qualifiedName
    return name + (type.isEnum ? "" : "[]")
  }

  func isVisible(_ type: EnumType) -> Bool {
    SQLType(name: type.descriptor.name) == nil
      && (try? findEnum(Syntax.Name(name: type.descriptor.name)))?.descriptor.oid == type.descriptor.oid
  }

  /// Throws 42P01 if there is no such relation, or 0A000 for a system table that only PostgreSQL has.
  func relation(_ name: Syntax.Name) throws -> Relation {
    if let relation = try find(name) { return relation }
    if schemas(for: name).contains(where: { PostgresTables.hasRelation(named: name.name, in: $0.oid) }) {
      throw SQLError.unsupported("the system table \"\(name.description)\"", at: name.location)
    }
    throw SQLError(.undefinedTable, "relation \"\(name.description)\" does not exist", at: name.location)
  }

  /// Returns a table that can be changed. Throws 42P01, 42501 or 42809.
  func table(_ name: Syntax.Name) throws -> TableDescriptor {
    switch try relation(name) {
    case .table(let table): return table
    case .view: throw SQLError.unsupported("changing the view \"\(name.name)\" as a table", at: name.location)
    case .system:
      throw SQLError(
        .insufficientPrivilege, "permission denied: \"\(name.name)\" is a system catalog", at: name.location)
    default: throw SQLError(.wrongObjectType, "\"\(name.name)\" is not a table", at: name.location)
    }
  }

  /// Returns the schema in which an object with this name is created.
  func creationSchema(for name: Syntax.Name) throws -> SchemaDescriptor {
    try checkDatabase(of: name)
    guard let schema = name.schema.map(catalog.schema(named:)) ?? existingSchemas.first else {
      throw SQLError(
        .invalidSchemaName,
        name.schema.map { "schema \"\($0)\" does not exist" } ?? "no schema has been selected to create in",
        at: name.location)
    }
    guard !schema.isBuiltIn else {
      throw SQLError(.insufficientPrivilege, "permission denied to create \"\(schema.name).\(name.name)\"")
    }
    return schema
  }

  /// Whether the relation's name finds it without a schema.
  func isVisible(_ relation: Relation) -> Bool {
    (try? find(Syntax.Name(name: relation.identity.name)))?.identity.oid == relation.identity.oid
  }

  /// Returns the quoted name, with the schema if that is necessary or required.
  func displayName(_ relation: Relation, isQualified: Bool = false) -> String {
    let schema = isQualified || !isVisible(relation) ? catalog.schema(relation.identity.schema)?.name : nil
    return ((schema.map { [$0] } ?? []) + [relation.identity.name]).map(Quoting.identifier).joined(separator: ".")
  }
}
