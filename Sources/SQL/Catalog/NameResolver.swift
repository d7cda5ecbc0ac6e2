import FSSQLSyntax
import FSSQLTypes

/// Decides whether a name may be looked up in the schema with which it is qualified.
package protocol SchemaAuthorizer: AnyObject {
  /// Throws 42501 if the current role lacks USAGE on the schema.
  func authorizeUsage(of schema: SchemaDescriptor) throws
}

/// Resolves names with a session's search path.
package struct NameResolver {
  package let catalog: CatalogSnapshot
  package let database: String
  /// The schemas of the search path that exist.
  package private(set) var existingSchemas: [SchemaDescriptor]
  private var searchesTemporarySchema = true
  /// A table that only a qualified name finds, because it is being created from a query that may use its namesake.
  package var unlisted: OID?
  /// Nil if any schema may be named.
  package var authorizer: (any SchemaAuthorizer)?

  package init(
    _ catalog: CatalogSnapshot, database: String, searchPath: [String], authorizer: (any SchemaAuthorizer)? = nil
  ) {
    self.authorizer = authorizer
    self.catalog = catalog
    self.database = database
    existingSchemas = searchPath.compactMap(catalog.schema(named:))
  }

  /// Returns a resolver that searches `pg_catalog` and these schemas, whatever the session's path, privileges and temporary objects are.
  package func searching(only schemas: [SchemaDescriptor]) -> NameResolver {
    var fixed = self
    fixed.existingSchemas = schemas
    fixed.searchesTemporarySchema = false
    fixed.authorizer = nil
    return fixed
  }

  /// The temporary schema and `pg_catalog` come first, unless the search path names them.
  package var searchedSchemas: [SchemaDescriptor] {
    func isNamed(_ oid: OID) -> Bool { existingSchemas.contains { $0.oid == oid } }
    let schemas = isNamed(SchemaDescriptor.system.oid) ? existingSchemas : [.system] + existingSchemas
    guard catalog.stored.shared != nil, searchesTemporarySchema, !isNamed(.temporarySchema),
      let temporary = catalog.schema(.temporarySchema)
    else { return schemas }
    return [temporary] + schemas
  }

  /// Must precede the lookup of an existing object, so that no error shows whether it exists. Throws 0A000 or 42501.
  package func checkQualifiers(of name: Syntax.Name) throws {
    try checkDatabase(of: name)
    guard name.isWritten, let authorizer, let schema = name.schema.flatMap(catalog.schema(named:)), !schema.isBuiltIn,
      !schema.oid.isTemporary
    else { return }
    try authorizer.authorizeUsage(of: schema)
  }

  private func checkDatabase(of name: Syntax.Name) throws {
    guard name.catalog ?? database === database else {
      throw SQLError.unsupported("a cross-database reference", at: name.location)
    }
  }

  package func find(_ name: Syntax.Name) throws -> Relation? {
    try checkQualifiers(of: name)
    for schema in schemas(for: name) {
      guard let relation = catalog.relation(named: name.name, in: schema.oid) else { continue }
      if unlisted == nil || name.schema != nil || relation.identity.oid != unlisted { return relation }
    }
    return nil
  }

  /// Returns the schemas in which a name is looked up, in order.
  package func schemas(for name: Syntax.Name) -> [SchemaDescriptor] {
    name.schema.map { catalog.schema(named: $0).map { [$0] } ?? [] } ?? searchedSchemas
  }

  /// Returns a type that is not built in.
  package func findType(_ name: Syntax.Name) throws -> SQLType? {
    try checkQualifiers(of: name)
    for schema in schemas(for: name) {
      if let type = catalog.type(named: name.name, in: schema.oid) { return type }
    }
    return nil
  }

  /// Returns the name of a type, with the schema if that is necessary.
  package func displayName(_ type: SQLType, modifier: Int32) -> String {
    guard let definition = type.definition else {
      return qualifier(for: type.provider) + type.displayName(modifier: modifier)
    }
    let name = isVisible(definition) ? Quoting.identifier(definition.name) : definition.qualifiedName
    return name + (type.isArrayOfDefinition ? "[]" : "")
  }

  package func isVisible(_ type: UserType) -> Bool {
    SQLType(name: type.name) == nil && (try? findType(Syntax.Name(name: type.name)))?.oid == type.oid
  }

  /// Throws 42P01 if there is no such relation, or 0A000 for a system table that only PostgreSQL has.
  package func relation(_ name: Syntax.Name) throws -> Relation {
    if let relation = try find(name) { return relation }
    if schemas(for: name).contains(where: { PostgresTables.hasRelation(named: name.name, in: $0.oid) }) {
      throw SQLError.unsupported("the system table \"\(name.description)\"", at: name.location)
    }
    throw SQLError(.undefinedTable, "relation \"\(name.description)\" does not exist", at: name.location)
  }

  /// Returns a table that can be changed. Throws 42P01, 42501 or 42809.
  package func table(_ name: Syntax.Name) throws -> TableDescriptor {
    switch try relation(name) {
    case .table(let table) where table.materialized == nil: return table
    case .view: throw SQLError.unsupported("changing the view \"\(name.name)\" as a table", at: name.location)
    case .system:
      throw SQLError(
        .insufficientPrivilege, "permission denied: \"\(name.name)\" is a system catalog", at: name.location)
    default: throw SQLError(.wrongObjectType, "\"\(name.name)\" is not a table", at: name.location)
    }
  }

  /// Returns the schema in which an object with this name is created.
  package func creationSchema(for name: Syntax.Name) throws -> SchemaDescriptor {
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
  package func isVisible(_ relation: Relation) -> Bool {
    (try? find(Syntax.Name(name: relation.identity.name)))?.identity.oid == relation.identity.oid
  }

  /// Returns the quoted name, with the schema if that is necessary or required.
  package func displayName(_ relation: Relation, isQualified: Bool = false) -> String {
    let schema = isQualified || !isVisible(relation) ? catalog.schema(relation.identity.schema)?.name : nil
    return ((schema.map { [$0] } ?? []) + [relation.identity.name]).map(Quoting.identifier).joined(separator: ".")
  }

  /// Returns the error for a name in a schema change that refers to no relation.
  package func missingRelation(_ name: Syntax.Name) -> SQLError {
    missingSchema(of: name) ?? SQLError(.undefinedTable, "relation \"\(name.description)\" does not exist")
  }

  /// Returns an error if the name is qualified with a schema that does not exist.
  package func missingSchema(of name: Syntax.Name) -> SQLError? {
    name.schema.flatMap { catalog.schema(named: $0) == nil ? .noSchema($0) : nil }
  }

  /// The type is `regclass` or `regnamespace`.
  package func oid(named text: String, as type: SQLType) throws -> OID {
    let name = try Syntax.Name(text: text)
    if type == .regclass, try find(name) == nil, let found = try findType(name),
      let composite = catalog.compositeType(withRelation: found.oid + 2)
    {
      return composite.relationOID
    }
    if let kind = type.addOnKind { return try addOn(kind, name).oid }
    guard type == .regnamespace else { return try relation(name).identity.oid }
    guard name.schema == nil, let schema = catalog.schema(named: name.name) else {
      throw SQLError(.invalidSchemaName, "schema \"\(text)\" does not exist")
    }
    return schema.oid
  }

  package func name(of oid: OID, as type: SQLType) -> String? {
    switch type {
    case .regnamespace: catalog.schema(oid).map { Quoting.identifier($0.name) }
    case .regconfig, .regdictionary: catalog.addOn(oid).flatMap { $0.kind == type.addOnKind ? displayName($0) : nil }
    case .regtype: catalog.type(oid).map { displayName($0, modifier: -1) }
    default:
      catalog.relation(oid).map { displayName($0) }
        ?? catalog.compositeType(withRelation: oid).flatMap { name(of: $0.oid, as: .regtype) }
    }
  }

  /// Returns what a statement needs in order to name a relation of this database.
  package func usage(ofSchemaOf relation: Relation, in database: DatabaseDescriptor) -> [Requirement] {
    guard let schema = catalog.schema(relation.identity.schema), !schema.isBuiltIn else { return [] }
    return [Requirement(object: Securable(schema, in: database), privileges: .usage)]
  }
}

extension SQLError {
  /// Every database of PostgreSQL has the schema `pg_toast`.
  package static func noSchema(_ name: String) -> SQLError {
    name == "pg_toast"
      ? .unsupported("the schema pg_toast") : SQLError(.invalidSchemaName, "schema \"\(name)\" does not exist")
  }

  package static func wrongKind(_ name: Syntax.Name, _ kind: Syntax.ObjectKind) -> SQLError {
    SQLError(.wrongObjectType, "\"\(name.name)\" is not \(kind == .index ? "an" : "a") \(kind.rawValue)")
  }
}
