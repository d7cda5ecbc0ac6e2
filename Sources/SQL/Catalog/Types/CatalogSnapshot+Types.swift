import FSSQLTypes

// Lookups of types.

extension CatalogSnapshot {
  /// Returns the type with this OID in `pg_type`.
  package func type(_ oid: OID) -> SQLType? {
    if let builtIn = SQLType(oid: oid) { return builtIn }
    if let provided = SQLType.ofExtensions.first(where: { $0.oid == oid }) {
      return schema(providedBy: provided.provider) == nil ? nil : provided
    }
    let row: UserType? = RowTypeOID.relation(of: oid).flatMap(type(definedBy:))?.definition
    guard let definition = row ?? stored.index[oid]?.type ?? stored.index[oid &- 1]?.type, oid &- definition.oid < 2
    else {
      return nil
    }
    return SQLType(definition, isArray: definition.oid != oid)
  }

  /// Returns the type whose `dependency` is this object. For an extension, that is its first type (see `SQLType.memberName`).
  package func type(definedBy object: OID) -> SQLType? {
    if let provided = SQLType.ofExtensions.first(where: { $0.dependency == object }) { return type(provided.oid) }
    if let definition = stored.index[object]?.type { return SQLType(definition) }
    return relation(object).map(rowType(of:)).flatMap { $0 == .record ? nil : $0 }
  }

  /// Returns the type that a name in a view or a routine means.
  package func type(of reference: ViewDescriptor.Reference) -> SQLType? {
    let type = reference.memberName.map(providedType(named:)) ?? type(definedBy: reference.oid)
    return reference.isArrayType == true ? type?.array : type
  }

  /// Returns nil unless an installed extension has a type with this name.
  package func providedType(named name: String) -> SQLType? {
    SQLType.ofExtensions.first { $0.name == name }.flatMap { type($0.oid) }
  }

  /// Returns the current version of a type, which may have been decoded.
  package func resolved(_ old: SQLType) -> SQLType { old.resolved { type(definedBy: $0)?.definition } }

  /// Returns `record` for an index or a sequence.
  package func rowType(of relation: Relation) -> SQLType {
    relation.rowType(schemaName: schema(relation.identity.schema)?.name ?? "").map { SQLType($0) } ?? .record
  }

  /// Returns an enum type, a composite type or a domain.
  package func declaredType(named name: String, in schema: OID) -> UserType? {
    stored.index.candidates(for: ObjectName(name, in: schema)).lazy.compactMap(\.type).first {
      $0.schema == schema && $0.name === name
    }
  }

  /// Returns the declared types with this name in any schema.
  package func types(named name: String) -> [UserType] {
    stored.index.members(of: .named(name)).compactMap(\.type).filter { $0.name === name }
  }

  package func types(withConstraintNamed name: String) -> [TypeDescriptor] {
    stored.index.members(of: .named(name)).compactMap(\.typeDescriptor).filter {
      $0.checks.contains { $0.name === name }
    }
  }

  /// Also finds a row type, and an array type by the name of its element with an underscore before it.
  package func type(named name: String, in schema: OID) -> SQLType? {
    func find(_ name: String) -> SQLType? {
      for type in SQLType.ofExtensions where type.name == name && self.schema(providedBy: type.provider) == schema {
        return type
      }
      if let declared = declaredType(named: name, in: schema) { return SQLType(declared) }
      return relation(named: name, in: schema).map(rowType(of:)).flatMap { $0 == .record ? nil : $0 }
    }
    return find(name) ?? (name.hasPrefix("_") ? find(String(name.dropFirst()))?.array : nil)
  }

  /// Returns the definition of a composite type or a domain.
  package func typeDescriptor(_ oid: OID) -> TypeDescriptor? { stored.typeDescriptor(oid) }

  /// Returns the composite type that has this OID in `pg_class`.
  package func compositeType(withRelation oid: OID) -> TypeDescriptor? {
    typeDescriptor(oid &- 2).flatMap { $0.kind == .composite ? $0 : nil }
  }

  package func domain(withConstraint oid: OID) -> TypeDescriptor? { stored.index.table(withPart: oid)?.typeDescriptor }

  /// Returns the composite types and domains whose definitions refer to an object.
  package func types(using oid: OID) -> [TypeDescriptor] {
    stored.index.members(of: .dependents(of: oid)).compactMap(\.typeDescriptor)
  }

  /// For a multirange type or a constructor: the type with which it is created and dropped.
  package func owningType(of part: OID) -> OID? {
    guard let type = typeDescriptor(part) else { return routine(part)?.constructedType }
    return type.kind == .multirange ? type.columns[0].type.dependency : nil
  }

  /// Returns the constructors of a type, and its multirange type with that one's constructors.
  package func parts(ofType oid: OID) -> [OID] {
    let own: [OID] = stored.index.members(of: .dependents(of: oid)).map { $0.oid }.filter { owningType(of: $0) == oid }
    return own + own.flatMap(parts(ofType:))
  }

  /// Returns the objects that contain the type which this object defines, at any depth.
  package func containers(ofType object: OID) -> [OID] { stored.index.containers(of: [object]) }
}

extension CatalogIndex {
  /// Returns the type that an object defines, which for a table or a view is its row type.
  func userType(_ oid: OID) -> UserType? {
    guard let object = self[oid] else { return nil }
    guard let relation = object.relations.first else { return object.type }
    return relation.rowType(schemaName: self[relation.identity.schema]?.schema?.name ?? "")
  }

  /// Returns the objects that contain the types of these objects, at any depth. Each comes after all those that it contains: this is
  /// the reverse of the order in which a depth-first search leaves them.
  func containers(of roots: [OID]) -> [OID] {
    var left: [OID] = []
    var seen: Set<OID> = []
    func visit(_ oid: OID, depth: Int) {
      guard depth <= 2 * UserType.depthMax else { return }
      for user in members(of: .users(ofType: oid)) where seen.insert(user.oid).inserted {
        visit(user.oid, depth: depth + 1)
        left.append(user.oid)
      }
    }
    for root in roots { visit(root, depth: 0) }
    return left.reversed()
  }
}
