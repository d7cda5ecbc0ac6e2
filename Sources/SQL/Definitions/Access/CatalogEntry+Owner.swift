import FSSQLCatalog
import FSSQLSession

extension CatalogEntry {
  /// Nil for statistics, and for a database, whose owner is in its access list.
  var owner: String? {
    switch self {
    case .schema(let schema): schema.owner
    case .table(let table): table.owner
    case .sequence(let sequence): sequence.owner
    case .view(let view): view.owner
    case .enumeration(let type): type.owner
    case .type(let type): type.owner
    case .addOn(let addOn): addOn.owner
    case .publication(let publication): publication.owner
    case .routine(let routine): routine.owner
    case .database, .statistics: nil
    }
  }
}

extension RoleLocks {
  /// Locks the owner of an entry that is about to be saved, unless the object is temporary or has that owner in `catalog`.
  func lock(newOwnerOf entry: CatalogEntry, in catalog: StoredCatalog) throws {
    guard let owner = entry.owner, case .object(let oid) = entry.key, !oid.isTemporary else { return }
    if let row = catalog.row(of: oid), try catalog.decode(row, of: oid).owner == owner { return }
    try lock(owner: owner)
  }
}
