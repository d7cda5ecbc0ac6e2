/// The identity of an object in PostgreSQL's catalogs, as in `pg_depend`.
struct CatalogAddress: Hashable {
  /// The OID of the system table that has the object's row.
  let catalog: String
  let oid: String

  static func relation(_ oid: String) -> Self { Self(catalog: "1259", oid: oid) }
  static func schema(_ oid: String) -> Self { Self(catalog: "2615", oid: oid) }
}

/// Finds the definitions that must be left out because another one is.
///
/// It follows the source's `pg_depend` as `DROP … CASCADE` would: from an object to those that depend on it, and from an internal
/// part to its whole, such as from the rule of a view to the view.
struct Omissions {
  enum Reason: Equatable {
    /// The operator has left the object out, or it belongs to such an object, as an index belongs to its table.
    case expected
    /// The object uses the one with this label.
    case needs(String)
  }

  private var dependents: [CatalogAddress: [(object: CatalogAddress, isPart: Bool)]] = [:]
  private var reasons: [CatalogAddress: Reason] = [:]
  /// By `schema.name`.
  private var relations: [String: CatalogAddress] = [:]
  private let selection: Selection

  /// Extensions with which an administrator inspects or repairs PostgreSQL's own storage, plans and logs.
  static let administrativeExtensions = Set(
    """
    adminpack amcheck hypopg old_snapshot pageinspect pg_buffercache pg_freespacemap pg_logicalinspect pg_prewarm pg_repack
    pg_stat_kcache pg_surgery pg_visibility pg_wait_sampling pg_walinspect pgaudit pgrowlocks pgstattuple
    """.split(whereSeparator: \.isWhitespace).map { "EXTENSION \($0)" })

  /// pg_dump gives these kinds no address. Each has the name of the partition, or of its index.
  private static let attachments: Set<String> = ["TABLE ATTACH", "INDEX ATTACH"]

  init(_ source: MigratedDatabase, _ dump: [ObjectDefinition]) throws {
    selection = source.selection
    // Lower OIDs are those of built-in objects.
    let edges = "SELECT classid, objid, refclassid, refobjid, deptype FROM pg_depend WHERE objid >= 16384"
    for row in try source.query(edges) where row[0] != row[2] || row[1] != row[3] {
      let object = CatalogAddress(catalog: row[0], oid: row[1])
      let used = CatalogAddress(catalog: row[2], oid: row[3])
      dependents[used, default: []].append((object, row[4] != "n" || used == .schema(used.oid)))
      if row[4] == "i" { dependents[object, default: []].append((used, false)) }
    }
    for row in try source.query("SELECT n.nspname || '.' || c.relname, c.oid FROM \(MigratedDatabase.allRelations)") {
      relations[row[0]] = .relation(row[1])
    }
    for row in try source.query("SELECT oid, 'SCHEMA ' || nspname FROM pg_namespace ORDER BY 2")
    where selection.skips(row[1]) {
      omit(.schema(row[0]), label: row[1])
    }
    for relation in source.leftOut { omit(.relation(relation.oid), label: relation.label) }
    for definition in dump
    where selection.skips(definition.label) || Self.administrativeExtensions.contains(definition.label) {
      omit(definition)
    }
  }

  /// Leaves out an object, and all that depends on it.
  mutating func omit(_ definition: ObjectDefinition) {
    if case .object(let address) = definition.subject { omit(address, label: definition.label) }
  }

  private mutating func omit(_ root: CatalogAddress, label: String) {
    var pending: [CatalogAddress] = reasons.updateValue(.expected, forKey: root) == nil ? [root] : []
    while let omitted = pending.popLast() {
      for (object, isPart) in dependents[omitted] ?? [] {
        if reasons[object] == nil {
          pending.append(object)
          reasons[object] = .needs(label)
        }
        if isPart { reasons[object] = .expected }
      }
    }
  }

  /// Returns nil if the definition is wanted.
  func reason(for definition: ObjectDefinition) -> Reason? {
    if selection.skips(definition.label) { return .expected }
    var described: [CatalogAddress] = []
    switch definition.subject {
    case .object(let address): return reasons[address]
    case .property(of: let address): described.append(address)
    case .none, .propertyOfUndumpedObject: break
    }
    let name = String(definition.label.dropFirst(definition.kind.count + 1))
    if Self.attachments.contains(definition.kind), let partition = relations[name] { described.append(partition) }
    return described.contains { reasons[$0] != nil } ? .expected : nil
  }

  func wanted(_ definitions: [ObjectDefinition]) -> [ObjectDefinition] { definitions.filter { reason(for: $0) == nil } }
}
