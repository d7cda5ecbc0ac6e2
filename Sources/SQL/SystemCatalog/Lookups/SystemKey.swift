import FSSQLCatalog
import FSSQLTypes

/// The meaning of a key column of a system table, by which a value leads to the objects whose rows can have it.
///
/// Every row that is not built in is computed from one *source*: a relation, a type or a schema. The source of a row about
/// a constraint or a default is its table. A key may find too many sources, but must never miss one.
enum SystemKey {
  /// The OID of the source, which has one row.
  case source
  /// The OID of the source, which has a row for each of its columns, indexes or constraints.
  case parent
  /// Like `parent`, but the rows of other sources have zero.
  case optionalParent
  /// The OID of the source, or of one of its indexes, constraints or defaults, or of its array type.
  case part
  /// The OID of a table or an index that the source has, or to which a foreign key of the source refers. Zero stands for none.
  case referenced
  /// The OID of the table or the index of which the source is a partition.
  case partitioned
  /// The OID of an object on which the source or one of its parts depends.
  case dependency
  /// The OID of the system table that lists an object of `pg_depend`.
  case objectClass
  /// The OID or the name of the schema of the source, which is a relation.
  case containingSchema, containingSchemaName
  /// The name of the source.
  case relationName, schemaName, typeName, routineName
  /// The name of a part of the source.
  case indexName, constraintName
  /// The name of the source, or of a table to which a foreign key of the source refers.
  case referencedName

  var reach: SystemTableDescriptor.Key.Reach {
    switch self {
    case .source, .part, .schemaName, .typeName: .one
    case .parent, .optionalParent, .referenced, .dependency, .relationName, .indexName, .constraintName,
      .referencedName:
      .few
    case .routineName, .partitioned: .few
    case .objectClass, .containingSchema, .containingSchemaName: .many
    }
  }

  /// Returns the OIDs of the sources for a value that is not null, in any order. They may repeat, and need not exist. Returns nil
  /// if any source can have the value.
  func sources(of value: Datum, in catalog: CatalogSnapshot) -> [OID]? {
    var oid: OID { OID(truncatingIfNeeded: value.int) }
    switch self {
    case .source, .parent: return [catalog.compositeType(withRelation: oid)?.oid ?? oid]
    case .optionalParent: return oid == 0 ? nil : [oid]
    case .part: return ColumnDefaults.numberedOIDs.contains(oid) ? nil : catalog.sources(ofPart: oid)
    case .referenced: return oid == 0 ? nil : catalog.withReferencingTables(catalog.sources(ofPart: oid))
    case .partitioned:
      if let table = catalog.table(oid), table.hasChildren { return table.children }
      return catalog.relation(oid).map { catalog.partitions(of: $0).map { $0.identity.oid } } ?? []
    case .dependency: return catalog.sources(dependingOn: oid)
    case .objectClass: return Dependencies.classes.contains(oid) ? nil : []
    case .containingSchema: return catalog.relationOIDs(in: oid)
    case .containingSchemaName:
      return catalog.schema(named: value.string).map { catalog.relationOIDs(in: $0.oid) } ?? []
    case .relationName: return catalog.relationOIDs(named: value.string)
    case .routineName: return catalog.routines(named: value.string).map { $0.oid }
    case .schemaName: return catalog.schema(named: value.string).map { [$0.oid] } ?? []
    case .typeName: return catalog.typeSources(named: value.string)
    case .indexName: return catalog.relationOIDs(named: value.string).flatMap(catalog.sources(ofPart:))
    case .constraintName:
      let tables = catalog.tables(withConstraintNamed: value.string).map { $0.oid }
      let domains = catalog.types(withConstraintNamed: value.string).map { $0.oid }
      return tables + domains + (NotNullName.table(in: value.string).map { [$0] } ?? [])
    case .referencedName: return catalog.withReferencingTables(catalog.relationOIDs(named: value.string))
    }
  }
}

extension CatalogSnapshot {
  /// Returns the OID itself, and that of the table or the type to which the object belongs.
  func sources(ofPart oid: OID) -> [OID] {
    if oid < 16_384, let provider = ProvidedObject.all.first(where: { $0.oid == oid })?.provider {
      return [provider.oid]
    }
    if let table = policy(oid)?.table { return [oid, table.oid] }
    if let relation = self.owner(ofTrigger: oid) { return [oid, relation.identity.oid] }
    if let relation = relation(oid) {
      guard case .index(_, let table) = relation else { return [oid] }
      return [oid, table.oid]
    }
    if let holder = stored.holder(ofMembership: oid) { return [oid, holder] }
    if let type = domain(withConstraint: oid) ?? compositeType(withRelation: oid) { return [oid, type.oid] }
    let owner = table(withConstraint: oid)?.oid ?? type(oid)?.dependency
    return [oid, owner ?? ColumnDefaults.table(of: oid)].compactMap { $0 }
  }

  fileprivate func withReferencingTables(_ oids: [OID]) -> [OID] {
    let tables: [OID] = oids + oids.flatMap { table($0)?.referencedBy ?? [] }
    return tables + tables.flatMap { stored.descendants(of: $0) }.map { $0.oid }
  }

  /// Returns nil for a schema or a type, on which objects of all kinds depend.
  fileprivate func sources(dependingOn oid: OID) -> [OID]? {
    guard schema(oid) == nil, type(oid)?.dependency == nil, addOn(oid) == nil else { return nil }
    return withReferencingTables(sources(ofPart: oid)) + objects(using: oid)
  }

  fileprivate func relationOIDs(in schema: OID) -> [OID] {
    let system: [OID] = SystemTableVersions.identities.filter { $0.schema == schema }.map { $0.oid }
    let types: [OID] = stored.types(in: schema).map { $0.oid }
    return system + types + relations(in: schema).map { $0.identity.oid }
  }

  /// Types share their names with relations, and a composite type is listed as one.
  fileprivate func relationOIDs(named name: String) -> [OID] {
    let system: [OID] = SystemTableVersions.byName[name].map { [$0] } ?? []
    let declared: [OID] = types(named: name).map { $0.oid }
    return system + declared + relations(named: name).map { $0.identity.oid }
  }

  /// The name may also be that of the array type.
  fileprivate func typeSources(named name: String) -> [OID] {
    relationOIDs(named: name) + (name.hasPrefix("_") ? relationOIDs(named: String(name.dropFirst())) : [])
  }
}

/// The name under which `information_schema` lists a column's NOT NULL as a constraint.
enum NotNullName {
  private static let suffix = "_not_null"

  static func make(_ table: TableDescriptor, column: UInt16) -> String {
    "\(table.schema)_\(table.oid)_\(column)" + suffix
  }

  /// Returns the OID of the table, or nil for a name of another form.
  static func table(in name: String) -> OID? {
    name.hasSuffix(suffix) ? name.split(separator: "_").dropFirst().first.flatMap { OID($0) } : nil
  }
}
