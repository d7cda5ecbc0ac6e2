import FSSQLCatalog
import FSSQLTypes

/// An object of a schema, as a restore needs to know it. A new kind of object becomes restorable by conforming.
protocol RestorableObject: Sendable {
  var oid: OID { get }
  var schema: OID { get set }
  var name: String { get set }
  var owner: String { get set }
  var entry: CatalogEntry { get }
  /// The word for its kind in messages.
  var noun: String { get }
  /// The OIDs of the object and its parts. Those in one range must remain consecutive.
  var definedOIDs: [Range<OID>] { get }
  /// The table with which the object is restored, if it belongs to one.
  var owningTable: OID? { get }
  /// The extension of which the object is a member.
  var extensionOID: OID? { get }
  /// For a constructor of a range type: the type with which it is restored.
  var constructedType: OID? { get }
  /// The form in which it is restored merely because another object uses it. Nil if that never happens.
  var asDependency: Self? { get }

  /// Replaces every OID in the definition, except that of the schema.
  mutating func mapOIDs(_ map: (OID) -> OID)

  /// Looks for an object with this name in a live schema that can take this one's place for its dependents. Returns the live
  /// OID for each of its own, or nothing. `isSame` compares a type of the backup with a live one.
  func counterpart(in schema: OID, of live: CatalogSnapshot, isSame: (SQLType, SQLType) -> Bool) -> [(OID, OID)]
}

extension RestorableObject {
  var definedOIDs: [Range<OID>] { [oid..<oid + 1] }
  var owningTable: OID? { nil }
  var extensionOID: OID? { nil }
  var constructedType: OID? { nil }
  var asDependency: Self? { nil }

  /// Whether a live function or type may take this one's place. Its owner chooses code that the writers of a restored table run,
  /// and anyone who can create objects in the schema may have taken the name.
  func trusts(_ live: Self) -> Bool { live.owner == owner || live.owner == Role.administratorName }

  /// The OIDs in the definition that are not built in. They include its own, and some may be repeated.
  var mentionedOIDs: [OID] {
    var found: [OID] = []
    var copy = self
    copy.mapOIDs { oid in
      if !oid.isBuiltIn { found.append(oid) }
      return oid
    }
    return found
  }
}

extension OID {
  var isBuiltIn: Bool { self < 16_384 }
}

extension CatalogEntry {
  var restorable: (any RestorableObject)? {
    switch self {
    case .table(let table): table
    case .sequence(let sequence): sequence
    case .view(let view): view
    case .addOn(let addOn): addOn
    case .routine(let routine): routine
    case .enumeration(let type): type
    case .type(let type): type
    case .database, .schema, .publication, .statistics: nil
    }
  }
}

extension TableDescriptor: RestorableObject {
  var entry: CatalogEntry { .table(self) }
  var noun: String { Relation.table(self).kind.rawValue }

  var definedOIDs: [Range<OID>] {
    var oids = [oid]
    for index in allIndexes { oids += [index.oid, index.constraint].compactMap { $0 } }
    oids += checks.map { $0.oid }
    oids += foreignKeys.map { $0.oid }
    oids += rowSecurity.policies.map { $0.oid }
    oids += triggers.map { $0.oid }
    oids += triggers.compactMap { $0.constraint?.oid }
    return oids.map { $0..<$0 + 1 }
  }

  mutating func mapOIDs(_ map: (OID) -> OID) {
    ofType = ofType.map(map)
    if var view = definingView {
      view.mapOIDs(map)
      setQuery(from: view)
    }
    oid = map(oid)
    columns = columns.map { $0.mappingOIDs(map) }
    primaryKey?.mapOIDs(map)
    for position in indexes.indices { indexes[position].mapOIDs(map) }
    for (position, check) in checks.enumerated() {
      checks[position].oid = map(check.oid)
      checks[position].expression.mapOIDs(map)
    }
    for (position, key) in foreignKeys.enumerated() {
      foreignKeys[position].oid = map(key.oid)
      foreignKeys[position].parent = map(key.parent)
      foreignKeys[position].parentIndex = map(key.parentIndex)
      foreignKeys[position].inheritedFrom = key.inheritedFrom.map(map)
    }
    referencedBy = referencedBy.map(map)
    parents = parents.map(map)
    children = children.map(map).sorted()
    partitionOf = partitionOf.map { PartitionLink(parent: map($0.parent), bound: $0.bound) }
    partitionKey = partitionKey?.mappingTypes { $0.mappingOIDs(map) }
    for (position, column) in (partitionKey?.columns ?? []).enumerated() {
      partitionKey?.columns[position].expression?.mapOIDs(map)
      partitionKey?.columns[position].collation = column.collation?.mappingOID(map)
    }
    rowSecurity.policies = rowSecurity.policies.map { $0.mappingOIDs(map) }
    triggers = triggers.map { $0.mappingOIDs(map) }
    // As after a dump, the foreign keys are enforced again.
    disabledForeignKeys = nil
  }

  func counterpart(in schema: OID, of live: CatalogSnapshot, isSame: (SQLType, SQLType) -> Bool) -> [(OID, OID)] {
    guard case .table(let other)? = live.relation(named: name, in: schema), columns.exist(in: other.columns, isSame)
    else { return [] }
    guard let key = primaryKey?.constraint, let otherKey = other.primaryKey?.constraint,
      primaryKey?.usedColumns == other.primaryKey?.usedColumns
    else { return [(oid, other.oid)] }
    return [(oid, other.oid), (key, otherKey)]
  }
}

extension ViewDescriptor: RestorableObject {
  var entry: CatalogEntry { .view(self) }
  var noun: String { "view" }
  var asDependency: ViewDescriptor? { extensionOID == nil ? nil : self }
  var definedOIDs: [Range<OID>] { ([oid] + triggers.map { $0.oid }).map { (oid: OID) in oid..<oid + 1 } }

  mutating func mapOIDs(_ map: (OID) -> OID) {
    oid = map(oid)
    columns = columns.map { $0.mappingOIDs(map) }
    for position in references.indices { references[position].oid = map(references[position].oid) }
    resolution?.mapOIDs(map)
    primaryKeys = primaryKeys.map(map)
    extensionOID = extensionOID.map(map)
    triggers = triggers.map { $0.mappingOIDs(map) }
  }

  func counterpart(in schema: OID, of live: CatalogSnapshot, isSame: (SQLType, SQLType) -> Bool) -> [(OID, OID)] {
    guard case .view(let other)? = live.relation(named: name, in: schema), columns.exist(in: other.columns, isSame)
    else { return [] }
    return [(oid, other.oid)]
  }
}

extension SequenceDescriptor: RestorableObject {
  var entry: CatalogEntry { .sequence(self) }
  var noun: String { "sequence" }
  var definedOIDs: [Range<OID>] { [oid..<oid + 1, counter..<counter + 1] }
  var owningTable: OID? { column?.table }

  var asDependency: SequenceDescriptor? {
    var sequence = self
    sequence.column = nil
    return sequence
  }

  mutating func mapOIDs(_ map: (OID) -> OID) {
    oid = map(oid)
    counter = map(counter)
    column = column.map { Owner(table: map($0.table), column: $0.column) }
  }

  func counterpart(in schema: OID, of live: CatalogSnapshot, isSame: (SQLType, SQLType) -> Bool) -> [(OID, OID)] {
    guard case .sequence(let other)? = live.relation(named: name, in: schema) else { return [] }
    return [(oid, other.oid)]
  }
}

extension EnumDescriptor: RestorableObject {
  var entry: CatalogEntry { .enumeration(self) }
  var noun: String { "type" }
  /// The second OID belongs to the array type.
  var definedOIDs: [Range<OID>] { [oid..<oid + 2] }
  var asDependency: EnumDescriptor? { self }

  mutating func mapOIDs(_ map: (OID) -> OID) { oid = map(oid) }

  /// Rows store the ranks of labels, so each rank must still have its label.
  func counterpart(in schema: OID, of live: CatalogSnapshot, isSame: (SQLType, SQLType) -> Bool) -> [(OID, OID)] {
    guard let other = live.enumeration(named: name, in: schema)?.descriptor else { return [] }
    let names = Dictionary(other.labels.map { ($0.rank, Array($0.name.utf8)) }) { first, _ in first }
    return labels.allSatisfy { names[$0.rank] == Array($0.name.utf8) } ? [(oid, other.oid)] : []
  }
}

extension TypeDescriptor: RestorableObject {
  var entry: CatalogEntry { .type(self) }
  var noun: String { kind == .domain ? "domain" : "type" }
  var definedOIDs: [Range<OID>] {
    [oid..<oid + Self.oidCount] + checks.map { (check: CheckDescriptor) -> Range<OID> in check.oid..<check.oid + 1 }
  }
  var asDependency: TypeDescriptor? { self }

  mutating func mapOIDs(_ map: (OID) -> OID) {
    if let old = range {
      range?.multirange = map(old.multirange)
      range?.difference = old.difference.map(map)
    }
    extensionOID = extensionOID.map(map)
    oid = map(oid)
    columns = columns.map { $0.mappingOIDs(map) }
    for (position, check) in checks.enumerated() {
      checks[position].oid = map(check.oid)
      checks[position].expression.mapOIDs(map)
    }
  }

  /// The restored rows are neither converted nor checked. So the live type may only have gained attributes or lost constraints.
  func counterpart(in schema: OID, of live: CatalogSnapshot, isSame: (SQLType, SQLType) -> Bool) -> [(OID, OID)] {
    guard let other = live.declaredType(named: name, in: schema).flatMap({ live.typeDescriptor($0.oid) }),
      other.kind == kind, trusts(other),
      columns.exist(in: other.columns, isSame), other.columns.count(where: { $0.id <= lastColumn }) == columns.count,
      other.lastColumn >= lastColumn, zip(columns, other.columns).allSatisfy({ $0.isNotNull || !$1.isNotNull })
    else { return [] }
    // The constraints of a member name functions whose OIDs differ between databases.
    if extensionOID != nil, other.extensionOID == extensionOID { return [(oid, other.oid)] }
    let known = checks.filter { $0.isValidated }.map { $0.expression.text }
    return other.checks.allSatisfy { !$0.isValidated || known.contains(exactly: $0.expression.text) }
      ? [(oid, other.oid)] : []
  }
}

// MARK: - Parts of objects

extension [ColumnDescriptor] {
  /// A view finds the columns of a relation by their ids.
  fileprivate func exist(in live: [ColumnDescriptor], _ isSame: (SQLType, SQLType) -> Bool) -> Bool {
    allSatisfy { old in
      live.contains {
        $0.id == old.id && $0.name === old.name && $0.modifier == old.modifier && isSame(old.type, $0.type)
      }
    }
  }
}

extension ColumnDescriptor {
  fileprivate func mappingOIDs(_ map: (OID) -> OID) -> ColumnDescriptor {
    var column = self
    column.defaultValue?.mapOIDs(map)
    column.generation?.mapOIDs(map)
    column.type = type.mappingOIDs(map)
    column.collation = collation?.mappingOID(map)
    return column
  }
}

extension Collation {
  func mappingOID(_ map: (OID) -> OID) -> Collation { dependency.map { Collation(oid: map($0)) } ?? self }
}

extension TriggerDescriptor {
  fileprivate func mappingOIDs(_ map: (OID) -> OID) -> TriggerDescriptor {
    var trigger = self
    trigger.oid = map(oid)
    trigger.inheritedFrom = inheritedFrom.map(map)
    if !function.isBuiltIn { trigger.function = map(function) }
    trigger.condition?.mapOIDs(map)
    if let constraint {
      trigger.constraint?.oid = map(constraint.oid)
      trigger.constraint?.referencedTable = constraint.referencedTable.map(map)
    }
    return trigger
  }
}

extension IndexDescriptor {
  fileprivate mutating func mapOIDs(_ map: (OID) -> OID) {
    oid = map(oid)
    constraint = constraint.map(map)
    inheritedFrom = inheritedFrom.map(map)
    for position in columns.indices { columns[position].extensionOID = columns[position].extensionOID.map(map) }
    predicate?.mapOIDs(map)
    for position in columns.indices { columns[position].collation = columns[position].collation?.mappingOID(map) }
    for position in columns.indices { columns[position].expression?.mapOIDs(map) }
  }
}

extension StoredExpression {
  /// The text names a type or a function as `"OID"`, and a constant as `'OID'::regclass` or `'{OID,…}'::regclass[]`. Any other quoted text is copied as it is. A doubled
  /// quote is read as two adjacent strings, of which neither can be followed by that cast.
  mutating func mapOIDs(_ map: (OID) -> OID) {
    guard !objects.isEmpty else { return }
    var rest = Array(text.utf8)[...]
    var mapped: [UInt8] = []
    while let byte = rest.popFirst() {
      mapped.append(byte)
      guard byte.is("\"") || byte.is("'") else { continue }
      let quoted = rest.prefix { $0 != byte }
      rest = rest.dropFirst(quoted.count + 1)
      if rest.starts(with: "::regtype".utf8) {
        mapped += Self.mappingNumbers(in: quoted) { typeOID($0, after: map) }
      } else if byte.is("\"")
        ? quoted.allSatisfy({ $0.isDigit }) : rest.starts(with: "::reg".utf8) && !rest.starts(with: "::regrole".utf8)
      {
        mapped += Self.mappingNumbers(in: quoted) { objects.contains($0) ? map($0) : $0 }
      } else {
        mapped += quoted
      }
      mapped.append(byte)
    }
    text = String(utf8: mapped)
    objects = objects.map(map).sorted()
  }

  /// Returns the new OID in `pg_type`, where an array type follows its element type.
  private func typeOID(_ old: OID, after map: (OID) -> OID) -> OID {
    if let relation = RowTypeOID.relation(of: old), objects.contains(relation) {
      return RowTypeOID.of(map(relation)).map { $0 + old % 2 } ?? old
    }
    if objects.contains(old) { return map(old) }
    return objects.contains(old &- 1) ? map(old &- 1) + 1 : old
  }

  /// Replaces a number, or each number in the text of an array. Any other text is returned as it is.
  private static func mappingNumbers(in text: ArraySlice<UInt8>, _ map: (OID) -> OID) -> [UInt8] {
    guard text.allSatisfy({ $0.isDigit || "{},[:]=NUL".utf8.contains($0) }) else { return Array(text) }
    var rest = text
    var mapped: [UInt8] = []
    while let first = rest.first {
      let run = rest.prefix { $0.isDigit == first.isDigit }
      rest = rest.dropFirst(run.count)
      mapped += OID(String(utf8: run)).map { Array(String(map($0)).utf8) } ?? Array(run)
    }
    return mapped
  }
}
