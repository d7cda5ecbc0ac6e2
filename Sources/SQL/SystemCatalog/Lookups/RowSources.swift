import FSSQLCatalog
import FSSQLTypes

/// The objects from which one read of a system table computes its rows: the whole catalog, or what a lookup has found.
struct RowSources {
  private let catalog: CatalogSnapshot
  /// In ascending order. Nil for the whole catalog.
  private let oids: [OID]?
  private let system: SystemTableSet

  /// OIDs that do not exist are ignored. The version defaults to the session's.
  init(_ catalog: CatalogSnapshot, version: PostgresVersion? = nil, only oids: Set<OID>? = nil) {
    system = SystemTableVersions.of(version ?? catalog.context.postgresVersion).descriptors
    self.catalog = catalog
    self.oids = oids?.sorted()
  }

  var builtInAddOns: [AddOnDescriptor] { oids?.compactMap { BuiltInAddOns.find($0) } ?? BuiltInAddOns.all }
  var addOns: [AddOnDescriptor] { oids?.compactMap { $0 < 16_384 ? nil : catalog.addOn($0) } ?? catalog.stored.addOns }
  /// The sources that are members of an extension that is not built in.
  var extensionMembers: [(member: OID, owner: OID)] {
    guard let oids else {
      return catalog.stored.addOns.flatMap { addOn in (addOn.contents?.members ?? []).map { ($0, addOn.oid) } }
    }
    return oids.compactMap { oid in catalog.scriptExtension(owning: oid).map { (oid, $0.oid) } }
  }
  var publications: [Publication] { oids?.compactMap { catalog.stored.publication($0) } ?? catalog.stored.publications }
  var schemas: [SchemaDescriptor] { oids?.compactMap { catalog.schema($0) } ?? catalog.stored.schemas }
  /// The enum types, composite types and domains.
  var types: [UserType] {
    oids?.compactMap { catalog.stored.userType($0) }.filter { !$0.isRowType } ?? catalog.stored.types
  }
  var typeDescriptors: [TypeDescriptor] { types.compactMap { catalog.typeDescriptor($0.oid) } }
  var domains: [TypeDescriptor] { typeDescriptors.filter { $0.kind == .domain } }
  var compositeTypes: [TypeDescriptor] { typeDescriptors.filter { $0.kind == .composite } }
  var rowTypes: [UserType] { userRelations.compactMap { catalog.rowType(of: $0).definition } }
  var routines: [RoutineDescriptor] {
    let stored: [RoutineDescriptor] = oids?.compactMap { catalog.routine($0) } ?? catalog.routines
    return stored.map { catalog.rebound($0) }
  }

  var systemTables: [SystemTableDescriptor] {
    oids?.compactMap(system.withOID) ?? system.all
  }

  var userRelations: [Relation] {
    oids?.compactMap { $0 < 16_384 ? nil : catalog.relation($0) }
      ?? catalog.userRelations
  }

  var tables: [TableDescriptor] { userRelations.compactMap { if case .table(let table) = $0 { table } else { nil } } }
  var views: [ViewDescriptor] {
    userRelations.compactMap { if case .view(let view) = $0 { catalog.rebound(view) } else { nil } }
  }
  var materializedViews: [ViewDescriptor] { tables.compactMap { $0.definingView }.map { catalog.rebound($0) } }
  /// The tables without the materialized views.
  var baseTables: [TableDescriptor] { tables.filter { $0.materialized == nil } }
  var sequences: [SequenceDescriptor] {
    userRelations.compactMap { if case .sequence(let sequence) = $0 { sequence } else { nil } }
  }
}
