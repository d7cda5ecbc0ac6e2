import FSSQLTypes
import FSSchema

/// Checks that the descriptors of one database agree with each other (Docs/Decisions/0291). It reads no rows and runs no user's code.
///
/// Decoding has already checked what a descriptor needs in order to be usable at all (`isConsistent`). Each further rule belongs to
/// one object, and looks only at the objects which that one names. A reference that is stored at both ends has a rule at each end.
///
/// Built-in objects and implicit tables are not stored, so a reference to one is accepted.
package struct CatalogValidator {
  private let catalog: StoredCatalog

  package init(_ catalog: StoredCatalog) { self.catalog = catalog }

  /// Returns the problems of all objects, in the order of their OIDs. It takes O(n log n) in the size of the catalog.
  package func problems() -> [CatalogProblem] {
    var seen: Set<OID> = []
    var found: [CatalogProblem] = []
    for key in catalog.keys {
      switch key {
      case .object(let oid), .statistics(let oid): if seen.insert(oid).inserted { found += problems(of: oid) }
      default: break
      }
    }
    return found + sharedStorageIDs()
  }

  /// Returns the problems of one object, which need not exist. The cost follows the size of its descriptor and of its parents'.
  package func problems(of oid: OID) -> [CatalogProblem] {
    guard let object = catalog.index[oid] else { return problems(ofMissing: oid) }
    let report = ObjectReport(on: object, in: catalog)
    checkNames(report)
    checkDependencies(report)
    if let table = object.table {
      TableValidation(table, report).run()
      ForeignKeyValidation(table, report).run()
      HierarchyValidation(table, report).run()
    } else {
      ObjectValidation(report).run()
    }
    return report.problems
  }

  /// Whether validating an object takes bounded work. A partition is compared with the bounds of all others.
  package func isCheap(_ oid: OID) -> Bool {
    guard catalog.isSmall(.object(oid)) else { return false }
    return catalog.table(oid)?.partitionOf.map { catalog.isCheapToChange(.object($0.parent)) } ?? true
  }

  private func problems(ofMissing oid: OID) -> [CatalogProblem] {
    guard oid < TableDescriptor.firstImplicitOID, catalog.statistics(of: oid) != nil else { return [] }
    let identity = CatalogProblem.Identity(oid: oid, rule: .statisticsHaveTable, parts: [])
    return [
      CatalogProblem(object: "table \(oid)", message: "it does not exist, but has statistics", identity: identity)
    ]
  }

  // MARK: - The rules for all kinds of objects

  private func checkNames(_ report: ObjectReport) {
    let object = report.object
    if let schema = object.containingSchema, catalog.schema(schema) == nil {
      report.add(.schemaExists, [schema], "its schema \(schema) does not exist")
    }
    for name in object.names {
      var holders: [OID] = []
      var seen: Set<OID> = []
      for other in catalog.index.candidates(for: name) where seen.insert(other.oid).inserted {
        for taken in other.names where taken.namespace == name.namespace && Name(taken.text) == Name(name.text) {
          holders.append(other.oid)
        }
      }
      guard holders.count > 1 else { continue }
      let other = holders.first { $0 != object.oid } ?? object.oid
      report.add(.uniqueName, [other], "the name \"\(name.text)\" is also used by \(report.describe(other))")
    }
    var parts: Set<OID> = []
    for part in object.parts {
      let holder = catalog.index[part] ?? catalog.index.table(withPart: part).flatMap { $0 === object ? nil : $0 }
      guard !parts.insert(part).inserted || holder != nil else { continue }
      report.add(.uniqueOID, [part], "the OID \(part) is also used by \(report.describe(holder?.oid ?? object.oid))")
    }
  }

  private func checkDependencies(_ report: ObjectReport) {
    let object = report.object
    for oid in object.dependencies where !exists(oid) {
      report.add(.dependencyExists, [oid], "it depends on object \(oid), which does not exist")
    }
    let ofPolicies: [ViewDescriptor.Reference] = object.table?.rowSecurity.policies.flatMap { $0.references } ?? []
    for reference in (object.view?.references ?? object.routine?.references ?? []) + ofPolicies {
      guard !reference.usedColumns.isEmpty, let relation = catalog.relation(reference.oid) else { continue }
      let ids = Set(relation.columns.map { $0.id })
      for id in reference.usedColumns where !ids.contains(id) {
        report.add(
          .usedColumnExists, [reference.oid, OID(id)],
          "it uses column \(id) of \(report.describe(reference.oid)), which does not exist")
      }
    }
  }

  private func exists(_ oid: OID) -> Bool {
    if let object = catalog.index[oid] {
      if case .schema(let schema) = object.entry { return !schema.isDropped }
      return true
    }
    return !oid.isStorable || catalog.index.table(withPart: oid) != nil
  }

  /// One row of the catalog claims each id, so releasing one of two stored tables with an id would remove both. The catalog has no
  /// index of these ids, so only a check of all objects compares them.
  private func sharedStorageIDs() -> [CatalogProblem] {
    var holders: [OID: OID] = [:]
    var found: [CatalogProblem] = []
    for object in catalog.index.all {
      let report = ObjectReport(on: object, in: catalog)
      let ids: [OID] = object.table?.storageNames.compactMap { StorageName.parse($0)?.id } ?? []
      for id in object.sequence.map({ [$0.counter] }) ?? ids {
        guard let other = holders.updateValue(object.oid, forKey: id) else { continue }
        report.add(.uniqueStorage, [id], "the storage id \(id) is also used by \(report.describe(other))")
      }
      found += report.problems
    }
    return found
  }
}

extension OID {
  /// False for a built-in object and for an implicit table, which exist without a descriptor.
  fileprivate var isStorable: Bool { (16_384..<TableDescriptor.firstImplicitOID).contains(self) }
}
