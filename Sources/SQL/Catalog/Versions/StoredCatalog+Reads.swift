import FSEncoding
import FSPrimitives
import FSSQLTypes
import FSSchema

extension StoredCatalog {
  /// Whether the reads of a table, a view or a schema of this catalog are still valid if the object has a later row: the same
  /// statements would find the same columns under the same name, and every later write would go to the stored tables that were read.
  ///
  /// - Parameter storageNames: The stored tables that have been read. Other indexes may come and go.
  /// - Throws: XX001.
  package func keepsReads(of oid: OID, from storageNames: Set<Name>, afterChangeTo row: [UInt8]?) throws -> Bool {
    guard let known = index[oid], known.row?.bytes() != row else { return true }
    guard let row else { return false }
    switch (known.entry, try decode(row, of: oid)) {
    case (.table(let old), .table(let new)): return new.keepsReads(of: old, from: storageNames)
    case (.view(var old), .view(let new)):
      old.comment = new.comment
      return old.json == new.json
    case (.schema(let old), .schema(let new)): return old.name === new.name && !new.isDropped
    default: return false
    }
  }
}

extension TableDescriptor {
  fileprivate func keepsReads(of old: TableDescriptor, from storageNames: Set<Name>) -> Bool {
    let keepsRows = storage === old.storage
    let keepsIndexes = old.indexes.allSatisfy { index in
      index.storage.map { storageNames.contains(Name($0)) } != true || indexes.contains { $0.storage === index.storage }
    }
    // Each change of the partitions or the inheritors on any level raises the revision.
    let keepsPartitions = !isPartitioned && !hasChildren && !old.hasChildren || revision == old.revision
    #if PLANTED_BUGS
      if PlantedBug.replacedTableIgnored.isPlanted, !keepsRows { return true }
      if PlantedBug.replacedIndexIgnored.isPlanted, keepsRows, !keepsIndexes { return true }
      if PlantedBug.newPartitionIgnored.isPlanted, !keepsPartitions { return true }
    #endif
    let keepsColumns = columns.elementsEqual(old.columns) { new, old in
      new.id == old.id && new.name === old.name && new.type.oid == old.type.oid && new.collation == old.collation
    }
    return keepsRows && keepsIndexes && keepsPartitions && keepsColumns && name === old.name && schema == old.schema
      && rowSecurity.revision == old.rowSecurity.revision
  }
}
