import FSSchema
import FSTables

extension ShardRequest {
  /// Whether the request adds only rows of SQL's catalogs, its access policy or its audit log.
  func addsOnlyMetadata(in catalog: Catalog) -> Bool {
    let writes: [RowWrite] =
      switch action {
      case .write(let write): write.rows
      case .commit(let writes, _): writes
      default: []
      }
    return writes.allSatisfy { write in
      guard write.storesRow else { return !write.addsData }
      let table = catalog.table(StateKey.table(of: write.key))
      return table.map { KeyValueTable.isMetadata($0.name) } == true
    }
  }
}
