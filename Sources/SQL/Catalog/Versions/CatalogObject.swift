import FSEncoding
import FSSQLTypes

/// One decoded row of a catalog. The versions of the catalog in which it is the same share this object.
final class CatalogObject: Sendable {
  /// Nil for a built-in object.
  let row: CatalogRow?
  /// The entry as it is stored, in which a type of the catalog is only an OID.
  let entry: CatalogEntry
  let oid: OID
  /// A sequence, a view, or a table followed by its indexes. Their columns have the current definitions of their types.
  let relations: [Relation]
  /// Set for an enum type, a composite type or a domain. The last two also have a descriptor, whose types are resolved.
  let type: UserType?
  let typeDescriptor: TypeDescriptor?
  /// It has the current definitions of its types.
  let routine: RoutineDescriptor?

  /// The objects that exist without being stored. A row with the same OID takes precedence.
  static let builtIn: [CatalogEntry] =
    [.database(.standard), .schema(.system), .schema(.standard), .schema(.information)]
    + InformationDomains.all.map(CatalogEntry.type)

  /// `others` has the schema of a type, and the `usedTypes`.
  init(row: CatalogRow?, _ entry: CatalogEntry, among others: CatalogIndex) {
    self.row = row
    self.entry = entry
    oid = entry.oid
    var relations: [Relation] = []
    var type: UserType?
    var typeDescriptor: TypeDescriptor?
    var routine: RoutineDescriptor?
    switch entry {
    case .table(let table):
      let usesTypes = table.isPartitioned || table.columns.contains { $0.type.definition != nil }
      relations = Relation.all(of: usesTypes ? table.resolvingTypes(others.userType) : table)
    case .view(var view):
      view.columns = view.columns.map { column in column.resolvingType(others.userType) }
      relations = [.view(view)]
    case .sequence(let sequence): relations = [.sequence(sequence)]
    case .enumeration(let stored):
      type = UserType(EnumType(stored, schemaName: others[stored.schema]?.schema?.name ?? ""))
    case .type(let stored):
      let resolved = stored.resolvingTypes(others.userType)
      // The domain of an extension can be in `pg_catalog`, which is not stored.
      let schema =
        stored.schema == SchemaDescriptor.system.oid ? SchemaDescriptor.system : others[stored.schema]?.schema
      type = resolved.definition(schemaName: schema?.name ?? "")
      typeDescriptor = resolved
    case .routine(let stored): routine = stored.mappingTypes { $0.resolved(others.userType) }
    case .database, .schema, .addOn, .publication, .statistics: break
    }
    self.relations = relations
    self.routine = routine
    self.type = type
    self.typeDescriptor = typeDescriptor
  }

  var enumeration: EnumType? { if case .enumeration(let enumeration)? = type?.kind { enumeration } else { nil } }
  var addOn: AddOnDescriptor? { if case .addOn(let addOn) = entry { addOn } else { nil } }
  /// Nil for a database, a schema and a publication.
  var containingSchema: OID? { relations.first?.identity.schema ?? type?.schema ?? routine?.schema ?? addOn?.schema }
  var publication: Publication? { if case .publication(let publication) = entry { publication } else { nil } }
  var database: DatabaseDescriptor? { if case .database(let database) = entry { database } else { nil } }
  var schema: SchemaDescriptor? { if case .schema(let schema) = entry, !schema.isDropped { schema } else { nil } }
  var table: TableDescriptor? { if case .table(let table)? = relations.first { table } else { nil } }
  /// Also set for a materialized view.
  var view: ViewDescriptor? { relations.first?.definingView }
  var sequence: SequenceDescriptor? { if case .sequence(let sequence) = entry { sequence } else { nil } }

  /// The names that no other object may have.
  var names: [ObjectName] {
    switch entry {
    case .database(let database): [ObjectName(database: database.name)]
    case .schema(let schema): schema.isDropped ? [] : [ObjectName(schema: schema.name)]
    case .enumeration(let type): [ObjectName(type.name, in: type.schema)]
    case .type(let type): [ObjectName(type.name, in: type.schema)]
    case .routine(let routine): [ObjectName(routine)]
    case .addOn(let addOn): [addOn.objectName]
    case .publication(let publication): [publication.objectName]
    default: relations.map { ObjectName($0.identity.name, in: $0.identity.schema) }
    }
  }

  /// The OIDs of a table's indexes and constraints, or of a domain's constraints.
  var parts: [OID] {
    let own: [OID] =
      table.map { $0.allIndexes.map(\.oid) + $0.constraintOIDs } ?? typeDescriptor?.checks.map(\.oid) ?? []
    let ofPolicies: [OID] = policies.map { $0.oid }
    let ofMemberships: [OID] = table?.publications.map { $0.oid } ?? []
    return own + ofPolicies + ofMemberships + triggers.map { $0.oid }
  }

  private var policies: [RowPolicy] { table?.rowSecurity.policies ?? [] }

  private var triggers: [TriggerDescriptor] { relations.first?.triggers ?? [] }

  /// See `CatalogEntry.dependencies`.
  var dependencies: [OID] { entry.dependencies }

  /// The types whose definitions the object includes. It is decoded again when one of them changes.
  var usedTypes: [SQLType] {
    switch entry {
    case .table(let table): table.columns.map { $0.type } + (table.partitionKey?.types ?? [])
    case .view(let view): view.columns.map { $0.type }
    case .type(let type): type.columns.map { $0.type }
    case .routine(let routine): routine.types
    default: []
    }
  }

  /// The groups of which the object is a member. Some may be repeated.
  var groups: [ObjectGroup] {
    var groups = dependencies.map(ObjectGroup.dependents)
    groups += usedTypes.compactMap { $0.dependency }.map(ObjectGroup.users)
    if let query = view ?? routine?.body {
      for (_, name) in query.implicitReferences { groups.append(.users(ofImplicitTable: name)) }
    }
    if let type { groups += [.types, .types(in: type.schema), .named(type.name)] }
    for check in typeDescriptor?.checks ?? [] { groups.append(.named(check.name)) }
    groups += relations.map { ObjectGroup.named($0.identity.name) }
    if let relation = relations.first { groups.append(.relations(in: relation.identity.schema)) }
    switch entry {
    case .database: groups.append(.databases)
    case .addOn(let addOn):
      groups += [.addOns, .addOns(in: addOn.schema)]
      if addOn.operation != nil { groups.append(.operators) }
    case .publication(let publication): groups += [.publications, .named(publication.name)]
    case .schema: groups.append(.schemas)
    case .routine(let routine): groups += [.routines, .routines(in: routine.schema), .routines(named: routine.name)]
    case .table(let table):
      groups += (table.constraintNames + [table.storage] + table.indexes.compactMap(\.storage)).map(ObjectGroup.named)
      if table.rewrite != nil { groups.append(.markedTables) }
      if let target = table.rewrite?.target { groups += target.storage.map(ObjectGroup.named) }
      if let link = table.partitionOf { groups.append(.partitions(of: link.parent)) }
      if table.partitionOf != nil, table.isHashed { groups.append(.hashedPartitions) }
      if table.conversion != nil { groups.append(.convertedTables) }
      if !table.rowSecurity.isUnused { groups.append(.securedTables) }
      if table.expiryColumn != nil || table.isExpiryRevoked { groups.append(.tablesWithExpiry) }
    default: break
    }
    return groups
  }
}

/// A name within a schema. Schemas and databases use the namespaces 0 and 1, as in `CatalogKey.name`.
struct ObjectName {
  let namespace: OID
  let text: String

  init(_ text: String, in schema: OID) {
    namespace = schema
    self.text = text
  }

  init(schema name: String) { self.init(name, in: 0) }
  init(database name: String) { self.init(name, in: 1) }
  /// The routines of a schema have a namespace of their own, in which the input types are part of the name.
  init(_ routine: RoutineDescriptor) { self.init("\(routine.name)\(routine.inputOIDs)", in: ~routine.schema) }

  var hash: UInt64 { withText(text) { stableHash($0, seed: UInt64(namespace)) } }
}

/// A set of objects that `CatalogIndex` can list.
struct ObjectGroup: Hashable {
  private enum Kind: UInt64 {
    case addOns, addOnsInSchema, operators, partitions, hashedPartitions, publications, markedTables
    case databases, schemas, types, convertedTables, relationsInSchema, typesInSchema, dependents, users, named
    case routines, routinesInSchema, routinesNamed, implicitTableUsers, securedTables, tablesWithExpiry
  }

  let id: UInt64

  private init(_ kind: Kind, _ argument: UInt32 = 0) { id = kind.rawValue << 32 | UInt64(argument) }

  static let databases = ObjectGroup(.databases)
  static let schemas = ObjectGroup(.schemas)
  static let types = ObjectGroup(.types)
  static let convertedTables = ObjectGroup(.convertedTables)
  static let securedTables = ObjectGroup(.securedTables)
  static let tablesWithExpiry = ObjectGroup(.tablesWithExpiry)
  static let publications = ObjectGroup(.publications)
  static let hashedPartitions = ObjectGroup(.hashedPartitions)
  static let markedTables = ObjectGroup(.markedTables)
  static let addOns = ObjectGroup(.addOns)
  /// It also has the casts.
  static let operators = ObjectGroup(.operators)
  static func addOns(in schema: OID) -> ObjectGroup { ObjectGroup(.addOnsInSchema, schema) }
  static func relations(in schema: OID) -> ObjectGroup { ObjectGroup(.relationsInSchema, schema) }
  static func types(in schema: OID) -> ObjectGroup { ObjectGroup(.typesInSchema, schema) }
  static func users(ofType oid: OID) -> ObjectGroup { ObjectGroup(.users, oid) }
  static let routines = ObjectGroup(.routines)
  static func routines(in schema: OID) -> ObjectGroup { ObjectGroup(.routinesInSchema, schema) }
  static func routines(named name: String) -> ObjectGroup {
    ObjectGroup(.routinesNamed, UInt32(truncatingIfNeeded: named(name).id))
  }
  /// The views and routines that name an implicit table. Like `named`, it may have further members.
  static func users(ofImplicitTable name: String) -> ObjectGroup {
    ObjectGroup(.implicitTableUsers, UInt32(truncatingIfNeeded: named(name).id))
  }
  static func partitions(of oid: OID) -> ObjectGroup { ObjectGroup(.partitions, oid) }
  static func dependents(of oid: OID) -> ObjectGroup { ObjectGroup(.dependents, oid) }

  /// The objects of any schema that have a relation, a type, a constraint or a stored table with this name. The group is identified by a
  /// hash, so it may have further members.
  static func named(_ name: String) -> ObjectGroup {
    ObjectGroup(.named, UInt32(truncatingIfNeeded: withText(name) { stableHash($0) }))
  }
}
