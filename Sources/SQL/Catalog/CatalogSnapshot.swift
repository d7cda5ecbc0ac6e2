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
    case .table(let table): table.materialized == nil ? .table : .materializedView
    case .system: .table
    case .index: .index
    case .sequence: .sequence
    case .view: .view
    }
  }

  /// The owner of an implicit table is in the access policy instead.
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

  static func all(of table: TableDescriptor) -> [Relation] {
    [.table(table)] + table.allIndexes.map { .index($0, of: table) }
  }
}

/// What a `CatalogSnapshot` needs of its session.
package protocol CatalogContext: TypeContext {
  var postgresVersion: PostgresVersion { get }
  func systemTables(of version: PostgresVersion) -> SystemTableSet
}

extension CatalogContext {
  package var systemTables: SystemTableSet { systemTables(of: postgresVersion) }
}

/// Everything that a transaction can refer to: the stored objects, the system tables, and in the default database the implicit
/// tables, whose typed storage has no descriptor (Docs/Decisions/0173).
package struct CatalogSnapshot {
  package let stored: StoredCatalog
  /// Nil outside the default database.
  package let directory: TableDirectory?
  /// The names of the typed storage that the transaction has dropped or replaced.
  package let hidden: [String]
  package let context: any CatalogContext

  package init(stored: StoredCatalog, directory: TableDirectory?, hidden: [String], context: any CatalogContext) {
    self.stored = stored
    self.directory = directory
    self.hidden = hidden
    self.context = context
  }

  package func schema(_ oid: OID) -> SchemaDescriptor? { stored.schema(oid) }
  package func schema(named name: String) -> SchemaDescriptor? {
    stored.schema(named: name) ?? (name == SchemaDescriptor.temporaryAlias ? schema(.temporarySchema) : nil)
  }

  /// Returns whether a stored table appears as an implicit table.
  package func isImplicit(_ storage: Table) -> Bool {
    let name = storage.name
    return !StorageName.isStored(name) && !Name(name).isReserved && !hidden.contains(exactly: name)
      && stored.relation(named: name, in: SchemaDescriptor.standard.oid) == nil && stored.table(storedIn: name) == nil
      && !awaitsDescriptor(name)
  }

  /// A restore writes the descriptors last, and a standby drops storage shortly after its descriptor. Serving fenced storage meanwhile
  /// would ignore what that descriptor says.
  private func awaitsDescriptor(_ storage: String) -> Bool {
    guard let directory, case let fence = directory.fence(of: storage), fence != .open else { return false }
    return directory.table(named: StorageName.restoreMarker) != nil || directory.isStandby && fence == .all
  }

  private var implicitTables: [TableDescriptor] {
    (directory?.typedTables ?? []).filter(isImplicit).map { TableDescriptor(implicit: $0, context) }
  }

  /// Returns the table whose rows are in a stored table, which may have been dropped since.
  package func table(storedIn storage: Table) -> TableDescriptor? {
    isImplicit(storage) ? TableDescriptor(implicit: storage, context) : stored.table(storedIn: storage.name)
  }

  /// Returns the implicit table to which an OID belongs.
  private func implicitTable(withPart oid: OID) -> TableDescriptor? {
    guard let storage = directoryEntry(withPart: oid), isImplicit(storage) else { return nil }
    return TableDescriptor(implicit: storage, context)
  }

  /// `oid` is at least `firstImplicitOID`. The table may have been registered or hidden.
  package func directoryEntry(withPart oid: OID) -> Table? {
    directory?.table(TableID((oid - TableDescriptor.firstImplicitOID) / 3))
  }

  // MARK: - Lists, which take O(n) for each call

  package var userRelations: [Relation] { stored.relations + implicitTables.flatMap(Relation.all) }
  package var relations: [Relation] { context.systemTables.all.map(Relation.system) + userRelations }
  package var tables: [TableDescriptor] { stored.index.all.compactMap(\.table) + implicitTables }
  package var views: [ViewDescriptor] { stored.index.all.compactMap(\.view) }
  package var sequences: [SequenceDescriptor] { stored.index.all.compactMap(\.sequence) }

  // MARK: - Searches, whose cost follows their result. They keep the order of the lists.

  /// Returns the user relations of a schema.
  package func relations(in schema: OID) -> [Relation] {
    let implicit = schema == SchemaDescriptor.standard.oid ? implicitTables : []
    return stored.index.members(of: .relations(in: schema)).flatMap(\.relations) + implicit.flatMap(Relation.all)
  }

  /// Returns the user relations with this name in any schema.
  package func relations(named name: String) -> [Relation] {
    let candidates =
      stored.index.members(of: .named(name)).flatMap(\.relations) + implicitCandidates(for: name).flatMap(Relation.all)
    return candidates.filter { Name($0.identity.name) == Name(name) }
  }

  /// Returns the tables of any schema that have a constraint with this name.
  package func tables(withConstraintNamed name: String) -> [TableDescriptor] {
    let candidates = stored.index.members(of: .named(name)).compactMap(\.table) + implicitCandidates(for: name)
    return candidates.filter { $0.constraintNames.contains(exactly: name) }
  }

  /// Returns the implicit tables that may have this name, or a primary key with it.
  private func implicitCandidates(for name: String) -> [TableDescriptor] {
    guard let directory else { return [] }
    let suffix = "_pkey"
    var found = [directory.table(named: name)]
    if name.hasSuffix(suffix) {
      let stem = String(name.dropLast(suffix.count))
      // The name of a primary key is shortened by whole characters, which have up to four bytes.
      let mayBeShortened = name.utf8.count > TableLimits.nameBytesMax - 4
      found = mayBeShortened ? directory.tables(withPrefix: stem) : [directory.table(named: stem)] + found
    }
    return found.compactMap(\.self).filter(isImplicit).map { TableDescriptor(implicit: $0, context) }
  }

  /// Returns the sequences that belong to a table's columns.
  package func sequences(ownedBy table: OID) -> [SequenceDescriptor] {
    stored.index.members(of: .dependents(of: table)).compactMap(\.sequence)
  }

  /// Returns the views and materialized views that use a relation, an enum type or a primary key constraint.
  package func views(using oid: OID) -> [ViewDescriptor] {
    let found: [ViewDescriptor] = dependents(of: oid).compactMap(\.view).map { rebound($0) }
    // What only a trigger, a default or an index uses is not used by the view itself.
    return found.filter { $0.dependencies.contains(oid) || $0.primaryKeys.contains(oid) }
  }

  /// Returns the tables whose column types, expressions or foreign keys refer to an object.
  package func tables(using oid: OID) -> [TableDescriptor] {
    stored.index.members(of: .dependents(of: oid)).compactMap(\.table)
  }

  // MARK: - Lookups

  /// Returns the table that has the check, foreign key, primary key or unique constraint with this OID.
  package func table(withConstraint oid: OID) -> TableDescriptor? {
    let table =
      oid < TableDescriptor.firstImplicitOID ? stored.index.table(withPart: oid)?.table : implicitTable(withPart: oid)
    return table?.constraintOIDs.contains(oid) == true ? table : nil
  }

  package func table(_ oid: OID) -> TableDescriptor? {
    if case .table(let table)? = relation(oid) { table } else { nil }
  }

  package func enumeration(named name: String, in schema: OID) -> EnumType? {
    stored.index.candidates(for: ObjectName(name, in: schema)).lazy.compactMap(\.enumeration).first {
      $0.descriptor.schema == schema && $0.descriptor.name === name
    }
  }

  /// The foreign keys that refer to a table, each with the table that has it.
  package func references(to table: TableDescriptor) -> [(child: TableDescriptor, key: ForeignKeyDescriptor)] {
    table.referencedBy.compactMap(self.table(_:)).flatMap { child in
      child.foreignKeys.filter { $0.parent == table.oid && $0.inheritedFrom == nil }.map { (child, $0) }
    }
  }

  package func relation(_ oid: OID) -> Relation? {
    guard oid >= TableDescriptor.firstImplicitOID else {
      return stored.relation(oid) ?? context.systemTables.withOID(oid).map(Relation.system)
    }
    return implicitTable(withPart: oid).flatMap { Relation.all(of: $0).first { $0.identity.oid == oid } }
  }

  package func relation(named name: String, in schema: OID) -> Relation? {
    if schema == SchemaDescriptor.system.oid || schema == SchemaDescriptor.information.oid {
      return context.systemTables.named(name).flatMap { $0.schema == schema ? .system($0) : nil }
    }
    if let relation = stored.relation(named: name, in: schema) { return relation }
    guard schema == SchemaDescriptor.standard.oid else { return nil }
    if let storage = directory?.table(named: name), isImplicit(storage) {
      return .table(TableDescriptor(implicit: storage, context))
    }
    guard name.hasSuffix("_pkey"), let storage = directory?.table(named: String(name.dropLast(5))), isImplicit(storage)
    else { return nil }
    return Relation.all(of: TableDescriptor(implicit: storage, context)).last
  }
}
