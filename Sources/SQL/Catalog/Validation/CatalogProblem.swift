import FSSQLTypes

/// A broken invariant of a catalog.
package struct CatalogProblem: Sendable {
  /// The invariants. Each case is one rule, although its message can vary.
  package enum Rule: Sendable {
    case schemaExists, uniqueName, uniqueOID, dependencyExists, usedColumnExists, statisticsHaveTable
    case uniqueColumnName, expressionColumnExists, generation, identity, typedTable
    case primaryKey, keyIsNotNull, uniqueConstraintName, checkOrder, expiryType, expiryIndex
    case storageName, uniqueStorage, storageFormat
    case referencedTable, referencedIndex, referencedTypes, listedByReferencedTable, referencingTable
    case triggerOrder, triggerFunction, uniquePolicyName, publicationExists
    case partitionKey, partitionedIndex, parentIsPartitioned, partitionBound, disjointBounds, noCycle
    case listedByParent, listedByChild, inheritedColumn, ownColumn, inheritedCheck
    case copyExists, originalExists, copyMatches
    case sequenceLimits, sequenceOwner, enumLabels, rangeType, extensionMember
  }

  /// Identifies a problem across versions of a catalog. It has no names, so a rename does not make a problem new.
  struct Identity: Hashable {
    let oid: OID
    let rule: Rule
    /// The OIDs and column ids that distinguish the violations of one rule by one object.
    let parts: [OID]
  }

  /// The kind and the qualified name of the object, as in `table public.orders`.
  package let object: String
  /// Says what is wrong, in lower case and without a period.
  package let message: String
  let identity: Identity

  package var rule: Rule { identity.rule }
}

/// Collects the problems of one object.
final class ObjectReport {
  let object: CatalogObject
  let catalog: StoredCatalog
  private(set) var problems: [CatalogProblem] = []

  init(on object: CatalogObject, in catalog: StoredCatalog) {
    self.object = object
    self.catalog = catalog
  }

  func add(_ rule: CatalogProblem.Rule, _ parts: [OID] = [], _ message: String) {
    let identity = CatalogProblem.Identity(oid: object.oid, rule: rule, parts: parts)
    guard !problems.contains(where: { $0.identity == identity }) else { return }
    problems.append(CatalogProblem(object: describe(object.oid), message: message, identity: identity))
  }

  /// Returns the kind and the qualified name of an object, or its OID if it does not exist.
  func describe(_ oid: OID) -> String {
    func named(_ kind: String, _ name: String, in schema: OID? = nil) -> String {
      let qualifier = schema.flatMap(catalog.schemaName).map { Quoting.identifier($0) + "." } ?? ""
      return "\(kind) \(qualifier)\(Quoting.identifier(name))"
    }
    switch catalog.index[oid]?.entry {
    case .database(let database)?: return named("database", database.name)
    case .schema(let schema)?: return named("schema", schema.name)
    case .table(let table)?: return named(Relation.table(table).kind.rawValue, table.name, in: table.schema)
    case .sequence(let sequence)?: return named("sequence", sequence.name, in: sequence.schema)
    case .view(let view)?: return named("view", view.name, in: view.schema)
    case .enumeration(let type)?: return named("type", type.name, in: type.schema)
    case .type(let type)?: return named("type", type.name, in: type.schema)
    case .addOn(let addOn)?: return named(addOn.kind.rawValue, addOn.name)
    case .publication(let publication)?: return named("publication", publication.name)
    case .routine(let routine)?: return named(routine.kind.rawValue, routine.name, in: routine.schema)
    case .statistics?, nil: return "object \(oid)"
    }
  }

  /// Reports each part whose name an earlier one has too. `kind` is a plural, such as "columns".
  func requireUniqueNames(_ parts: [(id: OID, name: String)], _ rule: CatalogProblem.Rule, of kind: String) {
    guard parts.count > 1 else { return }
    var first: [[UInt8]: OID] = [:]
    for (id, name) in parts {
      guard let other = first.updateValue(id, forKey: Array(name.utf8)) else { continue }
      add(rule, [min(id, other), max(id, other)], "two \(kind) are named \"\(name)\"")
    }
  }

  /// Reports names that are not in strictly ascending order of their bytes.
  func requireAscendingNames(_ names: [String], _ rule: CatalogProblem.Rule, of kind: String) {
    for (first, second) in zip(names, names.dropFirst()) where !first.utf8.lexicographicallyPrecedes(second.utf8) {
      add(rule, [], "the \(kind) \"\(first)\" and \"\(second)\" are not in the order of their names")
    }
  }
}
