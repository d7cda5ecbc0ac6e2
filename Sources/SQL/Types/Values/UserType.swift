/// A type that the catalog defines, in one version of the catalog (Docs/Decisions/0129). It includes the definitions of the types
/// that it contains, so values can be converted without the catalog. Its array type has the next OID.
@usableFromInline package final class UserType: Sendable {
  package enum Kind: Sendable {
    case enumeration(EnumType)
    /// A type of CREATE TYPE … AS, or the row type of a relation.
    case composite([Field])
    /// The field has the underlying type, which may be another domain. The constraints stay in the catalog.
    case domain(Field)
    /// The field has the subtype.
    case range(Field, multirange: OID)
    /// The field has the range type.
    case multirange(Field)
    /// A type that has been decoded, and has yet to be looked up by `object`.
    case unresolved
  }

  package let oid: OID
  /// The object of the catalog that defines the type. For a row type, this is the relation.
  package let object: OID
  package let schema: OID
  package let schemaName: String
  package let name: String
  package let owner: String
  package let kind: Kind

  // These summarize the contained types. A type can occur in another many times, so a traversal could take exponential time.
  /// The number of nested definitions, including this one.
  package let depth: Int
  let hasDomains: Bool
  let isComparable: Bool
  package let isStorable: Bool

  /// Bounds every recursion over a type, or over one of its values.
  package static let depthMax = 32

  package init(
    oid: OID, object: OID, schema: OID, schemaName: String, name: String, owner: String, kind: Kind, isStorable: Bool
  ) {
    self.oid = oid
    self.object = object
    self.schema = schema
    self.schemaName = schemaName
    self.name = name
    self.owner = owner
    self.kind = kind
    self.isStorable = isStorable
    let parts = kind.parts
    depth = 1 + parts.reduce(0) { max($0, $1.type.definition?.depth ?? 0) }
    hasDomains = if case .domain = kind { true } else { parts.contains { $0.type.hasDomains } }
    isComparable = parts.allSatisfy { $0.type.isComparable }
  }

  package convenience init(_ enumeration: EnumType) {
    let type = enumeration.descriptor
    self.init(
      oid: type.oid, object: type.oid, schema: type.schema, schemaName: enumeration.schemaName, name: type.name,
      owner: type.owner, kind: .enumeration(enumeration), isStorable: true)
  }

  convenience init(unresolved object: OID) {
    self.init(
      oid: object, object: object, schema: 0, schemaName: "", name: String(object), owner: "", kind: .unresolved,
      isStorable: true)
  }

  package var isRowType: Bool { oid != object }
  package var qualifiedName: String { Quoting.identifier(schemaName) + "." + Quoting.identifier(name) }
  var displayName: String {
    let isUsuallyVisible = schema < 16_384 && schemaName != "information_schema" || schemaName.hasPrefix("pg_")
    return isUsuallyVisible ? Quoting.identifier(name) : qualifiedName
  }
}

extension UserType.Kind {
  /// The fields of a composite type, or the one type from which another kind is made.
  package var parts: [Field] {
    switch self {
    case .composite(let fields): fields
    case .domain(let part), .range(let part, _), .multirange(let part): [part]
    case .enumeration, .unresolved: []
    }
  }
}

extension SQLType {
  /// Whether this is the array type of `definition`.
  package var isArrayOfDefinition: Bool {
    definition.map { $0.oid &+ 1 == baseOID } ?? (provider != nil && element != nil)
  }

  /// For a domain: the type that CREATE DOMAIN has named.
  package var underlying: Field? {
    if case .domain(let field)? = definition?.kind, !isArrayOfDefinition { field } else { nil }
  }
  package var isDomain: Bool { definition != nil && underlying != nil }
  /// The type without any domain around it. Its elements and fields can still have domains.
  package var base: SQLType { definition == nil ? self : underlying?.type.base ?? self }
  /// The modifier that a domain gives its base type, or -1.
  package var baseModifier: Int32 { underlying.map { max($0.modifier, $0.type.baseModifier) } ?? -1 }
  /// Whether a new value has to pass `FunctionContext.conform`.
  package var hasDomains: Bool { definition?.hasDomains ?? false }

  var baseKind: UserType.Kind? {
    guard definition != nil, case let base = base, !base.isArrayOfDefinition else { return nil }
    return base.definition?.kind
  }

  /// Nil unless the values are the labels of an enum type.
  package var enumeration: EnumType? { if case .enumeration(let type)? = baseKind { type } else { nil } }
  package var isEnum: Bool { definition != nil && enumeration != nil }
  /// Nil unless the values are rows of a named type.
  package var fields: [Field]? { if case .composite(let fields)? = baseKind { fields } else { nil } }
  package var isComposite: Bool { definition != nil && fields != nil }
  /// Whether the values are `Record`s.
  package var isRow: Bool { self == .record || isComposite }

  /// The object of the catalog without which this type cannot exist.
  package var dependency: OID? { definition?.object ?? provider?.oid }

  /// Returns the type with the definition that `find` has for its `dependency`, if there is one.
  package func resolved(_ find: (OID) -> UserType?) -> SQLType {
    guard let dependency, let current = find(dependency), definition != nil else { return self }
    return SQLType(current, isArray: isArrayOfDefinition)
  }

  /// Returns an unresolved type that refers to another object.
  package func mappingOIDs(_ map: (OID) -> OID) -> SQLType { resolved { UserType(unresolved: map($0)) } }
}

extension Sequence<SQLType> {
  /// The definitions of these types and of all types within them. Each comes once, and after those that it contains.
  package var definitions: [UserType] {
    var found: [UserType] = []
    var seen: Set<OID> = []
    func visit(_ type: SQLType) {
      guard let definition = type.definition, seen.insert(definition.oid).inserted else { return }
      for part in definition.kind.parts { visit(part.type) }
      found.append(definition)
    }
    for type in self { visit(type) }
    return found
  }
}

extension [SQLType] {
  /// Unlike `==`, this tells a domain from its base type.
  package func isIdentical(to other: [SQLType]?) -> Bool {
    guard let other, count == other.count else { return false }
    for position in indices where self[position].oid != other[position].oid { return false }
    return true
  }
}
