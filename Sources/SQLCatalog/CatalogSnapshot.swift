import FSAPI
import FSSQLSyntax
import FSSQLTypes
import FSSchema
import FSTables

/// A table, a view, an index or a sequence. They share one namespace in each schema.
package indirect enum Relation: Sendable {
  case table(TableDescriptor)
  case index(IndexDescriptor, of: TableDescriptor)
  case sequence(SequenceDescriptor)
  case view(ViewDescriptor)
  case system(SystemTableDescriptor)

  package var identity: (oid: OID, schema: OID, name: String) {
    switch self {
    case .table(let table): (table.oid, table.schema, table.name)
    case .index(let index, let table): (index.oid, table.schema, index.name)
    case .sequence(let sequence): (sequence.oid, sequence.schema, sequence.name)
    case .view(let view): (view.oid, view.schema, view.name)
    case .system(let table): (table.oid, table.schema, table.name)
    }
  }

  package var kind: Syntax.ObjectKind {
    switch self {
    case .table, .system: .table
    case .index: .index
    case .sequence: .sequence
    case .view: .view
    }
  }

  /// The owner of a table of the row API is in the access policy instead.
  package var owner: String {
    switch self {
    case .table(let table), .index(_, let table): table.owner
    case .sequence(let sequence): sequence.owner
    case .view(let view): view.owner
    case .system: Role.administratorName
    }
  }

  /// The columns that a query can read.
  package var columns: [ColumnDescriptor] {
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
package final class StoredCatalog: Sendable {
  package typealias DecodedRow = (row: [UInt8], entry: CatalogEntry)

  private struct QualifiedName: Hashable {
    var schema: OID
    var name: Name
  }

  /// The row `CatalogKey.version`.
  package let version: [UInt8]?
  /// These are sorted by OID.
  package let databases: [DatabaseDescriptor]
  package let schemas: [SchemaDescriptor]
  package let relations: [Relation]
  package let enums: [EnumType]
  // These are never iterated.
  private let entries: [CatalogKey: DecodedRow]
  private let byName: [QualifiedName: Relation]
  private let byOID: [OID: Relation]

  package static let empty = StoredCatalog(version: nil, [])

  package init(version: [UInt8]?, _ list: [DecodedRow]) {
    let sorted = list.map(\.entry).sorted { $0.oid < $1.oid }
    var databases = [DatabaseDescriptor.standard]
    var relations = [Relation]()
    var enums = [EnumType]()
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
    self.version = version
    self.databases = databases
    self.schemas = schemas
    self.relations = relations
    entries = Dictionary(list.map { ($0.entry.key, $0) }) { first, _ in first }
    byName = Dictionary(relations.map { (QualifiedName(schema: $0.identity.schema, name: Name($0.identity.name)), $0) })
    { first, _ in first }
    byOID = Dictionary(relations.map { ($0.identity.oid, $0) }) { first, _ in first }
  }

  /// Decodes a row of `table.objects` for a newer catalog, unless this catalog has the same row. Throws XX001.
  package func decode(_ row: KeyedRow, of table: CatalogTable) throws -> DecodedRow {
    guard let (key, value) = table.decode(row) else { throw SQLError.invalidCatalog }
    if let known = entries[key], known.row == row.row { return known }
    return (row.row, try CatalogEntry(json: value))
  }

  /// The stored row of an object.
  package func row(of oid: OID) -> [UInt8]? { entries[.object(oid)]?.row }

  package func statistics(of table: OID) -> TableStatistics? {
    if case .statistics(let statistics)? = entries[.statistics(table)]?.entry { statistics } else { nil }
  }

  package func relation(_ oid: OID) -> Relation? { byOID[oid] }
  fileprivate func relation(named name: String, in schema: OID) -> Relation? {
    byName[QualifiedName(schema: schema, name: Name(name))]
  }
}

/// What a `CatalogSnapshot` needs of its session.
package protocol CatalogContext: TypeContext {
  var systemTables: SystemTableSet { get }
}

/// Everything that a transaction can refer to: the stored objects, the system tables, and in the default database the native
/// tables, which were created through the row API.
package struct CatalogSnapshot {
  package let stored: StoredCatalog
  /// Nil outside the default database.
  package let directory: TableDirectory?
  /// The native tables that the transaction has dropped or converted.
  package let hidden: [String]
  package let context: any CatalogContext

  package init(stored: StoredCatalog, directory: TableDirectory?, hidden: [String], context: any CatalogContext) {
    self.stored = stored
    self.directory = directory
    self.hidden = hidden
    self.context = context
  }

  package func schema(_ oid: OID) -> SchemaDescriptor? { stored.schemas.first { $0.oid == oid } }
  package func schema(named name: String) -> SchemaDescriptor? { stored.schemas.first { $0.name == name } }

  private func isVisible(_ native: Table) -> Bool {
    !StorageName.isStored(native.name) && !Name(native.name).isReserved
      && !hidden.contains(native.name) && stored.relation(named: native.name, in: SchemaDescriptor.standard.oid) == nil
  }

  private var nativeRelations: [Relation] {
    (directory?.tables ?? []).filter(isVisible).flatMap { Relation.all(of: TableDescriptor(native: $0, context)) }
  }

  package var userRelations: [Relation] { stored.relations + nativeRelations }
  package var relations: [Relation] { context.systemTables.all.map(Relation.system) + userRelations }
  package var tables: [TableDescriptor] {
    userRelations.compactMap { if case .table(let table) = $0 { table } else { nil } }
  }
  package var views: [ViewDescriptor] {
    stored.relations.compactMap { if case .view(let view) = $0 { view } else { nil } }
  }
  package var sequences: [SequenceDescriptor] {
    stored.relations.compactMap { if case .sequence(let sequence) = $0 { sequence } else { nil } }
  }

  package func table(_ oid: OID) -> TableDescriptor? {
    if case .table(let table)? = relation(oid) { table } else { nil }
  }

  package func type(_ oid: OID) -> SQLType? {
    SQLType(oid: oid)
      ?? stored.enums.first { $0.descriptor.oid == oid || $0.descriptor.oid + 1 == oid }.map {
        SQLType($0, isArray: $0.descriptor.oid != oid)
      }
  }

  package func enumeration(named name: String, in schema: OID) -> EnumType? {
    stored.enums.first { $0.descriptor.schema == schema && $0.descriptor.name == name }
  }

  /// The foreign keys that refer to a table, each with the table that has it.
  package func references(to table: TableDescriptor) -> [(child: TableDescriptor, key: ForeignKeyDescriptor)] {
    table.referencedBy.compactMap(self.table).flatMap { child in
      child.foreignKeys.filter { $0.parent == table.oid }.map { (child, $0) }
    }
  }

  package func relation(_ oid: OID) -> Relation? {
    guard oid >= TableDescriptor.firstNativeOID else {
      return stored.relation(oid) ?? context.systemTables.withOID(oid).map(Relation.system)
    }
    let native = directory?.tables.first {
      $0.id.rawValue == (oid - TableDescriptor.firstNativeOID) / 3 && isVisible($0)
    }
    return native.flatMap { Relation.all(of: TableDescriptor(native: $0, context)).first { $0.identity.oid == oid } }
  }

  package func relation(named name: String, in schema: OID) -> Relation? {
    if schema == SchemaDescriptor.system.oid || schema == SchemaDescriptor.information.oid {
      return context.systemTables.named(name).flatMap { $0.schema == schema ? .system($0) : nil }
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
