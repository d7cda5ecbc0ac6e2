import FSSQLSyntax
import FSSQLTypes
import FSSchema
import FSTables

// An implicit table's OID follows from its id, which differs on a standby and after a restore. The OID that a view or a routine has
// stored may thus belong to another table by now. Neither the name nor the columns of an implicit table can change, so those
// identify it instead. The name is in the text of the query.
//
// Registration replaces these OIDs in all objects that it can see. Any others, such as temporary views, find the registered table by the name
// of its storage.

extension ViewDescriptor {
  /// The implicit tables that the query names, each with its position in `references`. A query can name a table in FROM, as a type,
  /// and in a constant of `regclass` or `regtype`. A constant can also name its primary key.
  var implicitReferences: [(position: Int, name: String)] {
    let positions: [Int] = references.indices.filter { references[$0].oid >= TableDescriptor.firstImplicitOID }
    guard !positions.isEmpty else { return [] }
    let bytes = Array(text.utf8)
    let tokens = Tokens(bytes)
    return positions.compactMap { (position: Int) -> (position: Int, name: String)? in
      let reference = references[position]
      guard let range = tokens.rangeOfName(at: reference.location),
        let name = try? Syntax.Name(text: Self.nameText(in: String(utf8: bytes[range])))
      else { return nil }
      let namesKey = reference.oid.implicitPart != 0 && name.name.hasSuffix("_pkey")
      return (position, namesKey ? String(name.name.dropLast("_pkey".count)) : name.name)
    }
  }

  /// Removes the quotes of a string constant, and the brackets of an array type in it.
  private static func nameText(in token: String) -> String {
    guard token.hasPrefix("'") else { return token }
    let content = String(token.dropFirst().dropLast()).replacing("''", with: "'")
    return content.hasSuffix("[]") ? String(content.dropLast(2)) : content
  }
}

extension OID {
  /// For an OID of an implicit table: 0 for the table itself, 1 for the index of its primary key, and 2 for that constraint.
  fileprivate var implicitPart: OID { (self - TableDescriptor.firstImplicitOID) % 3 }
}

extension CatalogSnapshot {
  /// Stands for an implicit table that no longer exists. No table has the id 0.
  private static let missingOID = TableDescriptor.firstImplicitOID

  /// Returns the view with the OIDs that its implicit tables have in this cluster, even if the transaction has hidden them.
  package func rebound(_ view: ViewDescriptor) -> ViewDescriptor {
    var result = view
    for (position, name) in view.implicitReferences {
      let old = view.references[position]
      let table = directory?.table(named: name)
      var oid =
        table.map { stored.table(storedIn: name)?.oid ?? TableDescriptor.oid(ofImplicit: $0) } ?? Self.missingOID
      guard let columns = old.columns else {
        // The text may not have the table's exact name, as in the array type `_name`. The stored OID is then all that is known.
        if table != nil { result.references[position].oid = oid + old.oid.implicitPart }
        continue
      }
      if table?.description.columns.elementsEqual(columns, by: { $0.id == $1.id && $0.name === $1.name }) != true {
        oid = Self.missingOID
      }
      result.references[position].oid = oid
      // The third of a table's OIDs is that of its primary key.
      if let key = view.primaryKeys.firstIndex(of: old.oid &+ 2) { result.primaryKeys[key] = oid &+ 2 }
    }
    return result
  }

  package func rebound(_ routine: RoutineDescriptor) -> RoutineDescriptor {
    var result = routine
    result.references = rebound(routine.body).references
    return result
  }

  func rebound(_ entry: CatalogEntry) -> CatalogEntry {
    switch entry {
    case .view(let view): return .view(rebound(view))
    case .routine(let routine): return .routine(rebound(routine))
    case .table(var table):
      if let view = table.definingView { table.setQuery(from: rebound(view)) }
      return .table(table)
    default: return entry
    }
  }

  /// Returns the OIDs that an object's dependencies have in this cluster.
  func dependencies(of object: CatalogObject) -> [OID] { rebound(object.entry).dependencies }

  /// Returns the objects that depend on an OID of this cluster, sorted by their own.
  func dependents(of oid: OID) -> [CatalogObject] {
    let byOID = stored.index.members(of: .dependents(of: oid))
    guard let name = namedStorage(withPart: oid) else { return byOID }
    let candidates = byOID + stored.index.members(of: .users(ofImplicitTable: name))
    var seen: Set<OID> = []
    let found = candidates.filter { seen.insert($0.oid).inserted && dependencies(of: $0).contains(oid) }
    return found.sorted { $0.oid < $1.oid }
  }

  private func namedStorage(withPart oid: OID) -> String? {
    guard oid < TableDescriptor.firstImplicitOID else { return directoryEntry(withPart: oid)?.name }
    return stored.index[oid]?.table.flatMap { $0.hasNamedStorage ? $0.storage : nil }
  }

  /// Returns the objects that depend on an implicit table or on its primary key, sorted by OID. Their queries are `rebound`.
  package func entries(dependingOnImplicit table: OID) -> [CatalogEntry] {
    var seen: Set<OID> = []
    let objects = (table..<table + 3).flatMap(dependents).filter { seen.insert($0.oid).inserted }
    return objects.sorted { $0.oid < $1.oid }.map { rebound($0.entry) }
  }
}

extension SubscribedTable {
  /// Returns the table, also if it was implicit and has been registered since.
  package func table(in catalog: CatalogSnapshot) -> TableDescriptor? {
    guard oid >= TableDescriptor.firstImplicitOID else { return catalog.table(oid) }
    guard let storage = catalog.directoryEntry(withPart: oid), !StorageName.isStored(storage.name) else { return nil }
    return catalog.table(storedIn: storage)
  }

  /// Returns whether this record was made for `local` while that was implicit. `source` is the table's OID at the source. It decides
  /// if it was recorded, because it is also valid after a rewrite, a restore or a promotion.
  package func predatesRegistration(of local: TableDescriptor, publishedAs source: OID?, in catalog: CatalogSnapshot)
    -> Bool
  {
    let firstImplicit: OID = TableDescriptor.firstImplicitOID
    guard oid >= firstImplicit, !local.isImplicit else { return false }
    // If the source is FileStore, it may have registered its table too.
    guard let sourceOID, sourceOID < firstImplicit || (source ?? 0) >= firstImplicit else {
      return table(in: catalog)?.oid == local.oid
    }
    return sourceOID == source && !wasReplaced(by: local, in: catalog)
  }

  /// Returns whether the implicit table was dropped, and `local` was created afterwards. That table needs a copy of its own.
  private func wasReplaced(by local: TableDescriptor, in catalog: CatalogSnapshot) -> Bool {
    guard local.hasNamedStorage else { return local.conversion == nil }
    guard catalog.directoryEntry(withPart: oid) == nil, let storage = catalog.directory?.table(named: local.storage)
    else { return false }
    return TableDescriptor.oid(ofImplicit: storage) > oid
  }
}
