import FSEncoding
import FSPrimitives
import FSSQLTypes

/// One decoded row of a catalog. The versions of the catalog in which it is the same share this object.
final class CatalogObject: Sendable {
  /// Nil for a built-in object.
  let row: [UInt8]?
  /// The entry as it is stored, in which an enum type is only an OID.
  let entry: CatalogEntry
  let oid: OID
  /// A sequence, a view, or a table followed by its indexes. Their columns have the current definitions of enum types.
  let relations: [Relation]
  let enumeration: EnumType?

  /// The objects that exist without being stored. A row with the same OID takes precedence.
  static let builtIn: [CatalogEntry] = [
    .database(.standard), .schema(.system), .schema(.standard), .schema(.information),
  ]

  /// `others` has the schema of an enum type, and the enum types of columns.
  init(row: [UInt8]?, _ entry: CatalogEntry, among others: CatalogIndex) {
    self.row = row
    self.entry = entry
    oid = entry.oid
    var relations: [Relation] = []
    var enumeration: EnumType?
    switch entry {
    case .table(let table):
      let hasEnums = table.columns.contains { $0.type.enumeration != nil }
      relations = Relation.all(of: hasEnums ? table.resolvingTypes { others[$0]?.enumeration } : table)
    case .view(var view):
      view.columns = view.columns.map { column in column.resolvingType { others[$0]?.enumeration } }
      relations = [.view(view)]
    case .sequence(let sequence): relations = [.sequence(sequence)]
    case .enumeration(let type): enumeration = EnumType(type, schemaName: others[type.schema]?.schema?.name ?? "")
    case .database, .schema, .statistics: break
    }
    self.relations = relations
    self.enumeration = enumeration
  }

  var database: DatabaseDescriptor? { if case .database(let database) = entry { database } else { nil } }
  var schema: SchemaDescriptor? { if case .schema(let schema) = entry, !schema.isDropped { schema } else { nil } }
  var table: TableDescriptor? { if case .table(let table)? = relations.first { table } else { nil } }
  var view: ViewDescriptor? { if case .view(let view)? = relations.first { view } else { nil } }
  var sequence: SequenceDescriptor? { if case .sequence(let sequence) = entry { sequence } else { nil } }

  /// The names that no other object may have.
  var names: [ObjectName] {
    switch entry {
    case .database(let database): [ObjectName(database: database.name)]
    case .schema(let schema): schema.isDropped ? [] : [ObjectName(schema: schema.name)]
    case .enumeration(let type): [ObjectName(type.name, in: type.schema)]
    default: relations.map { ObjectName($0.identity.name, in: $0.identity.schema) }
    }
  }

  /// The OIDs of a table's indexes and constraints.
  var parts: [OID] { table.map { $0.allIndexes.map(\.oid) + $0.constraintOIDs } ?? [] }

  /// The OIDs of the relations, types and constraints on which the object depends. Some may be repeated.
  var dependencies: [OID] {
    switch entry {
    case .table(let table):
      let types = table.columns.compactMap { $0.type.enumeration?.descriptor.oid }
      return types + table.storedExpressions.flatMap(\.objects) + table.foreignKeys.map(\.parent)
    case .view(let view): return view.dependencies + view.primaryKeys
    case .sequence(let sequence): return sequence.column.map { [$0.table] } ?? []
    default: return []
    }
  }

  /// The groups of which the object is a member. Some may be repeated.
  var groups: [ObjectGroup] {
    var groups = dependencies.map(ObjectGroup.dependents)
    groups += relations.map { ObjectGroup.named($0.identity.name) }
    if let relation = relations.first { groups.append(.relations(in: relation.identity.schema)) }
    switch entry {
    case .database: groups.append(.databases)
    case .schema: groups.append(.schemas)
    case .enumeration(let type): groups += [.enums, .enums(in: type.schema)]
    case .table(let table):
      groups += (table.constraintNames + [table.storage] + table.indexes.compactMap(\.storage)).map(ObjectGroup.named)
      if table.conversion != nil { groups.append(.convertedTables) }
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

  var hash: UInt64 { withText(text) { stableHash($0, seed: UInt64(namespace)) } }
}

/// A set of objects that `CatalogIndex` can list.
struct ObjectGroup: Hashable {
  private enum Kind: UInt64 {
    case databases, schemas, enums, convertedTables, relationsInSchema, enumsInSchema, dependents, named
  }

  let id: UInt64

  private init(_ kind: Kind, _ argument: UInt32 = 0) { id = kind.rawValue << 32 | UInt64(argument) }

  static let databases = ObjectGroup(.databases)
  static let schemas = ObjectGroup(.schemas)
  static let enums = ObjectGroup(.enums)
  static let convertedTables = ObjectGroup(.convertedTables)
  static func relations(in schema: OID) -> ObjectGroup { ObjectGroup(.relationsInSchema, schema) }
  static func enums(in schema: OID) -> ObjectGroup { ObjectGroup(.enumsInSchema, schema) }
  static func dependents(of oid: OID) -> ObjectGroup { ObjectGroup(.dependents, oid) }

  /// The objects of any schema that have a relation, a constraint or a stored table with this name. The group is identified by a
  /// hash, so it may have further members.
  static func named(_ name: String) -> ObjectGroup {
    ObjectGroup(.named, UInt32(truncatingIfNeeded: withText(name) { stableHash($0) }))
  }
}
