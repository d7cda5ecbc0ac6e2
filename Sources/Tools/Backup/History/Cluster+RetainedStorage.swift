import FSAdmin
import FSEncoding
import FSSchema
import FileStoreClient

extension Cluster {
  /// Returns the names of the stored tables that are kept only for reads of the past, which a backup and a standby leave out. `stored`
  /// has the names of all stored tables. The set must not be iterated.
  package func retainedStorage(among stored: [String], at snapshot: UInt64?) throws(CommandError) -> Set<String> {
    var names: Set<String> = []
    for catalog in stored where KeyValueTable.isCatalog(catalog) {
      for value in try retentionRecords(of: catalog, at: snapshot).values.values {
        names.insert(RetentionRecord(value).storage)
      }
    }
    return names
  }

  /// Returns the stored names without those that the default database keeps for reads of the past. Such storage must not prevent the
  /// use of a cluster whose tables have all been dropped.
  func storedNamesInUse() throws(CommandError) -> [Name] { try partitionStoredNames().inUse }

  /// Drops what `storedNamesInUse` leaves out.
  func dropRetainedStorage() throws(CommandError) {
    for name in try partitionStoredNames().retained { try dropStoredTable(name.text) }
  }

  private func partitionStoredNames() throws(CommandError) -> (inUse: [Name], retained: [Name]) {
    let names = try storedNames()
    guard names.contains(Name(KeyValueTable.catalogName)) else { return (names, []) }
    let records = try retentionRecords(of: KeyValueTable.catalogName, at: nil).values
    // The name of SQL's storage is `sql.TOKEN.ID.NONCE.NAME`.
    func isRetained(_ name: Name) -> Bool {
      let parts = name.text.split(separator: ".", maxSplits: 3)
      return name.isStoredBySQL && parts.count == 4 && records[Name(KeyValueTable.retainedPrefix + parts[2])] != nil
    }
    return (names.filter { !isRetained($0) }, names.filter(isRetained))
  }

  private func retentionRecords(of catalog: String, at snapshot: UInt64?) throws(CommandError) -> MetadataRows {
    let start = Array(KeyValueTable.retainedPrefix.utf8)
    let bounds = zip(["start_key", "end_key"], [start, prefixEnd(start)]).map { name, key in
      "&\(name)=" + Percent.encode(Array("\"".utf8) + Base64.standard.encode(key) + "\"".utf8)
    }
    return try metadataRows(of: catalog, at: snapshot, bounds: bounds.joined())
  }
}
