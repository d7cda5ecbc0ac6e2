import FSSQLSyntax
import FSSQLTypes

// Finds add-ons by OID, by name and by what they use. Lists are sorted by OID, and leave out the built-in ones.

extension CatalogSnapshot {
  package func addOn(_ oid: OID) -> AddOnDescriptor? { BuiltInAddOns.find(oid) ?? stored.index[oid]?.addOn }

  package func addOn(_ kind: AddOnKind, named name: String, in schema: OID) -> AddOnDescriptor? {
    guard kind != .extension else { return installedExtension(named: name) }
    if schema == SchemaDescriptor.system.oid, let builtIn = BuiltInAddOns.find(kind, named: name) { return builtIn }
    let candidates = stored.index.candidates(for: AddOnDescriptor.objectName(name, kind, in: schema))
    return candidates.compactMap { $0.addOn }.first { $0.kind == kind && $0.schema == schema && $0.uniqueName === name }
  }

  package func installedExtension(named name: String) -> AddOnDescriptor? {
    if let builtIn = BuiltInExtension(rawValue: name).flatMap({ addOn($0.oid) }) { return builtIn }
    let candidates = stored.index.candidates(for: AddOnDescriptor.objectName(name, .extension, in: 0))
    return candidates.compactMap { $0.addOn }.first { $0.kind == .extension && $0.name === name }
  }

  package func addOns(in schema: OID) -> [AddOnDescriptor] {
    stored.index.members(of: .addOns(in: schema)).compactMap { $0.addOn }
  }

  package func addOns(using oid: OID) -> [AddOnDescriptor] {
    stored.index.members(of: .dependents(of: oid)).compactMap { $0.addOn }
  }

  /// Returns the OIDs of an extension's members.
  package func members(ofExtension oid: OID) -> [OID] {
    if let contents = addOn(oid)?.contents { return contents.members }
    return stored.index.members(of: .dependents(of: oid)).map { $0.oid }.filter { owningExtension(of: $0) == oid }
  }

  package func owningExtension(of member: OID) -> OID? {
    let builtIn: OID? =
      routine(member)?.extensionOID ?? addOn(member)?.extensionOID ?? typeDescriptor(member)?.extensionOID
    return builtIn ?? stored.index[member]?.view?.extensionOID ?? scriptExtension(owning: member)?.oid
  }

  /// Like `owningExtension`, but only for those that are not built in.
  package func scriptExtension(owning member: OID) -> AddOnDescriptor? {
    addOns(using: member).first { $0.contents?.members.contains(member) == true }
  }

  /// Returns the schema of an extension's members, or nil unless it is installed. Without an extension, it is `pg_catalog`.
  package func schema(providedBy provider: BuiltInExtension?) -> OID? {
    guard let provider else { return SchemaDescriptor.system.oid }
    return addOn(provider.oid)?.schema
  }
}

extension NameResolver {
  /// Throws 42704 or 3F000.
  package func addOn(_ kind: AddOnKind, _ name: Syntax.Name) throws -> AddOnDescriptor {
    try checkQualifiers(of: name)
    for schema in routineSchemas(for: name) {
      if let found = catalog.addOn(kind, named: name.name, in: schema) { return found }
    }
    throw missingSchema(of: name)
      ?? SQLError(.undefinedObject, "\(kind.rawValue) \"\(name.description)\" does not exist")
  }

  package func isVisible(_ object: AddOnDescriptor) -> Bool {
    if object.kind == .operator, let types = object.operation?.types {
      return (try? operatorOID(Syntax.Name(name: object.name), operands: types)) == object.oid
    }
    return (try? addOn(object.kind, Syntax.Name(name: object.name)))?.oid == object.oid
  }

  /// Returns the quoted name, with the schema if that is necessary.
  package func displayName(_ addOn: AddOnDescriptor) -> String {
    if let operation = addOn.operation { return displayName(addOn, operation) }
    return (isVisible(addOn) ? "" : qualifier(of: addOn.schema)) + Quoting.identifier(addOn.name)
  }

  /// Whether a name can mean an object that this extension provides, or without an extension a built-in one.
  package func reaches(_ provider: BuiltInExtension?, by name: Syntax.Name = Syntax.Name(name: "")) -> Bool {
    catalog.schema(providedBy: provider).map(routineSchemas(for: name).contains) ?? false
  }

  /// Returns the schema and a dot if an extension's members are outside the search path, and otherwise nothing.
  package func qualifier(for provider: BuiltInExtension?) -> String {
    guard provider != nil, !reaches(provider), let schema = catalog.schema(providedBy: provider) else { return "" }
    return qualifier(of: schema)
  }

  func qualifier(of schema: OID) -> String {
    catalog.schema(schema).map { Quoting.identifier($0.name) + "." } ?? ""
  }
}
