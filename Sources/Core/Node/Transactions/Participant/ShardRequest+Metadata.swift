import FSSchema
import FSTables

extension ShardRequest {
  /// Whether all rows that the request stores belong to SQL's catalogs, its access policy or its audit log.
  func addsOnlyMetadata(in catalog: Catalog) -> Bool {
    let writes: [RowWrite] =
      switch action {
      case .write(let write): write.rows
      case .commit(let writes, _): writes
      default: []
      }
    return writes.allSatisfy { write in
      let table = catalog.table(StateKey.table(of: write.key))
      return !write.storesRow || table.map { KeyValueTable.isMetadata($0.name) } == true
    }
  }
}
