import FSSQLTypes

/// The definition of a type other than an enum type. Each kind is described like a table without rows.
package struct TypeDescriptor: Codable, Sendable {
  package enum Kind: String, Codable, Sendable { case composite, domain, range, multirange }

  package struct RangeOptions: Codable, Sendable {
    /// The multirange type, which has a descriptor of its own.
    package var multirange: OID
    /// The function `subtype_diff`, and the name of an operator class other than the default one. Neither changes any result.
    package var difference: OID?
    package var operatorClass: String?

    package init(multirange: OID) { self.multirange = multirange }
  }

  /// The next OID belongs to the array type, and the one after that is `relationOID`.
  package var oid: OID
  package var schema: OID
  package var name: String
  package var owner: String
  package var kind: Kind
  /// The attributes of a composite type. A domain has the one column `value`, with its underlying type, default and NOT NULL.
  /// The only column of a range type has the subtype, and that of a multirange type has the range type.
  package var columns: [ColumnDescriptor]
  /// The highest id that an attribute has ever had.
  package var lastColumn: UInt16
  /// The constraints of a domain, sorted by name.
  package var checks: [CheckDescriptor] = []
  package var comment: String?
  package var range: RangeOptions?
  /// The built-in extension of which this is a member.
  package var extensionOID: OID?

  package static let oidCount: OID = 3

  package init(oid: OID, schema: OID, name: String, owner: String, kind: Kind, columns: [ColumnDescriptor]) {
    self.oid = oid
    self.schema = schema
    self.name = name
    self.owner = owner
    self.kind = kind
    self.columns = columns
    lastColumn = columns.last?.id ?? 0
  }

  /// Describes a type only as far as is needed to decode its values. Returns nil for an enum type.
  package init?(layoutOf type: UserType) {
    if case .enumeration = type.kind { return nil }
    self.init(
      oid: type.object, schema: type.schema, name: type.name, owner: type.owner,
      kind: SQLType(type).isDomain ? .domain : .composite,
      columns: type.kind.parts.map { ColumnDescriptor(id: $0.id, name: $0.name, type: $0.type, modifier: $0.modifier) })
    if case .multirange = type.kind { kind = .multirange }
    if case .range(_, let multirange) = type.kind {
      kind = .range
      range = RangeOptions(multirange: multirange)
    }
  }

  /// The OID of a composite type's row in `pg_class`.
  package var relationOID: OID { oid + 2 }
  package var usedFunctions: [OID] { range?.difference.map { $0 >= 16_384 ? [$0] : [] } ?? [] }

  /// The table in whose scope the stored expressions are bound.
  package var asTable: TableDescriptor {
    TableDescriptor(
      oid: relationOID, schema: schema, name: name, owner: owner, columns: columns, lastColumn: lastColumn, storage: "",
      checks: checks)
  }

  var isConsistent: Bool {
    let ids = columns.map(\.id)
    guard (kind == .range) == (range != nil), range?.multirange != OID.max else { return false }
    return oid < OID.max - Self.oidCount && (kind == .composite ? zip([0] + ids, ids).allSatisfy(<) : ids == [1])
  }

  func resolvingTypes(_ find: (OID) -> UserType?) -> TypeDescriptor {
    var type = self
    type.columns = columns.map { $0.resolvingType(find) }
    return type
  }
}

extension ColumnDescriptor {
  package var field: Field { Field(name, type, modifier: modifier, id: id, collation: collation) }
}

extension TypeDescriptor {
  /// The types of the columns must be resolved.
  func definition(schemaName: String) -> UserType {
    let fields = columns.map(\.field)
    let content: UserType.Kind =
      switch kind {
      case .composite: .composite(fields)
      case .domain: .domain(fields[0])
      case .range: .range(fields[0], multirange: range?.multirange ?? 0)
      case .multirange: .multirange(fields[0])
      }
    return UserType(
      oid: oid, object: oid, schema: schema, schemaName: schemaName, name: name, owner: owner,
      kind: content,
      isStorable: fields.allSatisfy { $0.type.isStorable })
  }
}

extension Relation {
  /// Returns nil unless this is a table or a view.
  func rowType(schemaName: String) -> UserType? {
    let (object, schema, name) = identity
    guard kind != .index, kind != .sequence, let oid = RowTypeOID.of(object) else { return nil }
    let fields = columns.map(\.field)
    // System tables and implicit tables are not in the stored catalog, which could therefore not resolve the type.
    let isStored = (16_384..<TableDescriptor.firstImplicitOID).contains(object)
    return UserType(
      oid: oid, object: object, schema: schema, schemaName: schemaName, name: name, owner: owner,
      kind: .composite(fields), isStorable: isStored && fields.allSatisfy { $0.type.isStorable })
  }
}

/// The OIDs of a row type and of its array type are computed from that of the relation, so nothing is stored for them.
package enum RowTypeOID {
  /// The OIDs that a database's allocator may hand out.
  package static let allocatable: Range<OID> = 0..<0x1000_0000

  /// Each range of relations with the OID of its first row type: stored and system relations, temporary ones, and implicit tables.
  private static let ranges: [(relations: Range<OID>, first: OID)] = [
    (allocatable, 0x2000_0000), (OID.temporarySchema..<OID.temporaryObjects.upperBound, 0x4000_0000),
    (0x7000_0000..<0x7400_0000, 0x4800_0000),
  ]

  package static func of(_ relation: OID) -> OID? {
    guard let range = ranges.first(where: { $0.relations.contains(relation) }) else { return nil }
    return range.first + 2 * (relation - range.relations.lowerBound)
  }

  /// Returns the relation for the OID of a row type or of its array type.
  package static func relation(of type: OID) -> OID? {
    guard let range = ranges.last(where: { $0.first <= type }) else { return nil }
    let relation = range.relations.lowerBound + (type - range.first) / 2
    return range.relations.contains(relation) ? relation : nil
  }
}

extension RetiredTable {
  /// The table with the types that it had when its storage was retired.
  package var resolvedTable: TableDescriptor {
    var known: [OID: UserType] = [:]
    for type in enums { known[type.oid] = UserType(EnumType(type, schemaName: "")) }
    for type in types ?? [] where type.isConsistent {
      let resolved = type.resolvingTypes { known[$0] }
      known[type.oid] = resolved.definition(schemaName: "")
    }
    return table.resolvingTypes { known[$0] }
  }
}
