import FSSQLTypes

extension StoredCatalog {
  /// Returns the ids of the columns by which a table's rows expire: its own, and those that the tables above a partition name.
  package func expiryColumns(of table: TableDescriptor) -> [UInt16] {
    var ids: [UInt16] = []
    for source in [table] + ancestors(of: table) {
      guard let name = source.expiryColumn.map({ source.column($0).name }),
        let id = table.columns.first(where: { $0.name == name })?.id, !ids.contains(id)
      else { continue }
      ids.append(id)
    }
    return ids
  }

  /// The tables whose stored rows expire, each once. None of them is partitioned.
  package var expiringLeaves: [TableDescriptor] {
    var seen: Set<OID> = []
    return tablesWithExpiry.flatMap(leaves(of:)).filter { seen.insert($0.oid).inserted }
  }
}
