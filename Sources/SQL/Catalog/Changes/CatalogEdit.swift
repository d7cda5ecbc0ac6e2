import FSSQLTypes

/// The objects that one statement has written, as they were before. It yields the statement's `CatalogChange`, and finds the
/// problems that the statement has introduced.
///
/// A rule of an object looks only at the objects which that one names. So a write can break only the rules of the written object and
/// of its *neighbours*: the objects that name it.
package struct CatalogEdit {
  /// The value is nil for a new object. Never iterated.
  private var originals: [OID: CatalogObject?] = [:]
  private var written: [OID] = []
  package var storage = StorageEvents()

  /// Comparing two descriptors costs about as much as validating this many dependents.
  private static let dependentsWorthComparison = 8

  package init() {}

  package var isEmpty: Bool { written.isEmpty && storage.isEmpty }

  /// Must precede each write of an object. `catalog` has the object as it was when the statement locked it.
  package mutating func noteWrite(of oid: OID, in catalog: StoredCatalog) {
    guard originals.index(forKey: oid) == nil else { return }
    originals.updateValue(catalog.index[oid], forKey: oid)
    written.append(oid)
  }

  /// `catalog` has the writes.
  package func change(in catalog: StoredCatalog) -> CatalogChange {
    var objects: [CatalogChange.Versions<CatalogEntry>] = []
    var tables: [CatalogChange.Versions<TableDescriptor>] = []
    for oid in written {
      let old = originals[oid] ?? nil
      let new = catalog.index[oid]
      objects.append(.init(oid: oid, old: old?.entry, new: new?.entry))
      if (old ?? new)?.table != nil { tables.append(.init(oid: oid, old: old?.table, new: new?.table)) }
    }
    return CatalogChange(objects: objects, tables: tables, storage: storage)
  }

  /// Returns the written objects and those neighbours whose rules the writes can have broken, each once. `catalog` has the writes.
  package func affectedObjects(in catalog: StoredCatalog) -> [OID] {
    var found = written
    for oid in written {
      let old = originals[oid] ?? nil
      let new = catalog.index[oid]
      let links = Self.links(of: old?.table).symmetricDifference(Self.links(of: new?.table))
      found += links.map { $0.other }.sorted()
      if let old { found += Self.dependents(of: old, becoming: new, in: catalog).map { $0.oid } }
    }
    var seen: Set<OID> = []
    return found.filter { seen.insert($0).inserted }
  }

  /// Returns those of some problems that `catalog` would not have without the writes.
  package func introduced(among problems: [CatalogProblem], in catalog: StoredCatalog) -> [CatalogProblem] {
    guard !problems.isEmpty else { return [] }
    var revision = StoredCatalog.Revision(of: catalog)
    for oid in written { revision.share(originals[oid] ?? nil, as: oid) }
    let before = CatalogValidator(revision.finish(version: nil, isProvisional: false))
    var examined: Set<OID> = []
    var known: Set<CatalogProblem.Identity> = []
    for problem in problems where examined.insert(problem.identity.oid).inserted {
      known.formUnion(before.problems(of: problem.identity.oid).map { $0.identity })
    }
    return problems.filter { !known.contains($0.identity) }
  }

  // MARK: - Neighbours

  /// One end of a reference that is stored at both ends.
  private struct Link: Hashable {
    enum Kind { case referenced, referencing, parent, child }

    let kind: Kind
    let other: OID
  }

  private static func links(of table: TableDescriptor?) -> Set<Link> {
    guard let table else { return [] }
    var links: Set<Link> = []
    for key in table.foreignKeys where key.inheritedFrom == nil {
      links.insert(Link(kind: .referenced, other: key.parent))
    }
    for oid in table.referencedBy { links.insert(Link(kind: .referencing, other: oid)) }
    for oid in table.parents { links.insert(Link(kind: .parent, other: oid)) }
    for oid in table.children { links.insert(Link(kind: .child, other: oid)) }
    return links
  }

  private static func dependents(of old: CatalogObject, becoming new: CatalogObject?, in catalog: StoredCatalog)
    -> [CatalogObject]
  {
    let index = catalog.index
    let oid = old.oid
    if old.schema != nil {
      guard new?.schema == nil else { return [] }
      let groups: [ObjectGroup] = [
        .relations(in: oid), .types(in: oid), .routines(in: oid), .addOns(in: oid), .dependents(of: oid),
      ]
      return groups.flatMap(index.members)
    }
    // A new partition or a new referencing table must not cost a visit of all the others.
    if let before = old.table, let after = new?.table,
      index.hasMembers(.dependents(of: oid), atLeast: dependentsWorthComparison),
      before.asSeenByDependents == after.asSeenByDependents
    {
      return []
    }
    let kept = Set(new?.parts ?? [])
    var found = ([oid] + old.parts.filter { !kept.contains($0) }).flatMap { index.members(of: .dependents(of: $0)) }
    // These name the object without depending on it: a table its identity sequence, and a range type its multirange type.
    let owners: [OID?] = [old.sequence?.column?.table, old.typeDescriptor?.columns.first?.type.dependency]
    found += owners.compactMap { $0.flatMap { index[$0] } }
    return found
  }
}

extension TableDescriptor {
  /// The stored form without the links, and without the parts that no rule of another object reads.
  fileprivate var asSeenByDependents: [UInt8] {
    var table = self
    table.revision = 0
    table.referencedBy = []
    table.children = []
    table.comment = nil
    table.hints = nil
    return table.json
  }
}
