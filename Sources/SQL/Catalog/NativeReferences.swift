import FSSQLSyntax
import FSSQLTypes
import FSSchema
import FSTables

// A native table's OID follows from its id, which differs on a standby and after a restore. The OID that a view or a routine has
// stored may thus belong to another table by now. Neither the name nor the columns of a native table can change, so those
// identify it instead. The name is in the text of the query.

extension ViewDescriptor {
  /// The native tables that the query names, each with its position in `references`.
  var nativeReferences: [(position: Int, name: String)] {
    let positions: [Int] = references.indices.filter {
      references[$0].oid >= TableDescriptor.firstImplicitOID && references[$0].columns != nil
    }
    guard !positions.isEmpty else { return [] }
    let bytes = Array(text.utf8)
    let tokens = Tokens(bytes)
    return positions.compactMap { (position: Int) -> (position: Int, name: String)? in
      guard let range = tokens.rangeOfName(at: references[position].location),
        let name = try? Syntax.Name(text: String(utf8: bytes[range]))
      else { return nil }
      return (position, name.name)
    }
  }
}

extension CatalogSnapshot {
  /// Stands for a native table that no longer exists. No table has the id 0.
  private static let missingNativeOID = TableDescriptor.firstImplicitOID

  /// Returns the view with the OIDs that its native tables have in this cluster, even if the transaction has hidden them.
  package func rebound(_ view: ViewDescriptor) -> ViewDescriptor {
    var result = view
    for (position, name) in view.nativeReferences {
      let old = view.references[position]
      var oid = Self.missingNativeOID
      if let table = directory?.table(named: name),
        table.description.columns.elementsEqual(old.columns ?? [], by: { $0.id == $1.id && $0.name == $1.name })
      {
        oid = TableDescriptor.oid(ofImplicit: table)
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

  /// Returns the OIDs that an object's dependencies have in this cluster.
  func dependencies(of object: CatalogObject) -> [OID] {
    if let routine = object.routine { return rebound(routine).dependencies }
    return object.dependencies(withQuery: object.view.map { rebound($0) })
  }

  /// Returns the objects that depend on an OID of this cluster, sorted by their own.
  func dependents(of oid: OID) -> [CatalogObject] {
    let byOID = stored.index.members(of: .dependents(of: oid))
    guard oid >= TableDescriptor.firstImplicitOID, let table = directoryEntry(withPart: oid) else { return byOID }
    let candidates = byOID + stored.index.members(of: .users(ofNativeTable: table.name))
    var seen: Set<OID> = []
    let found = candidates.filter { seen.insert($0.oid).inserted && dependencies(of: $0).contains(oid) }
    return found.sorted { $0.oid < $1.oid }
  }
}
