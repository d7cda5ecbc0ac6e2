import FSSQLTypes

/// Finds the leaf of a partitioned table that would have a referenced value. The referenced index includes the partition keys of all
/// levels, so the value alone decides.
package struct ReferencedPartitions {
  private let key: ForeignKeyDescriptor
  private let parent: TableDescriptor
  /// The names of the referenced columns.
  private let names: [String]

  package init(_ key: ForeignKeyDescriptor, to parent: TableDescriptor) {
    self.key = key
    self.parent = parent
    names = key.parentColumns.map { parent.column($0).name }
  }

  /// Returns nil if no partition can have the values, which are in the order of the key's columns. Throws XX001.
  package func leaf(for values: [Datum], in catalog: CatalogSnapshot) throws -> TableDescriptor? {
    var table = parent
    while table.isPartitioned {
      let map = try catalog.stored.partitionMap(of: table.oid)
      let own = try positions(of: map, of: table).map { values[$0] }
      guard let position = map.position(of: own), let child = catalog.table(map.partitions[position].oid) else {
        return nil
      }
      table = child
    }
    return table
  }

  /// Returns the partitioned table's map, and the positions of its key among the values. Throws XX001.
  package func firstLevel(in catalog: CatalogSnapshot) throws -> (map: PartitionMap, positions: [Int]) {
    let map = try catalog.stored.partitionMap(of: parent.oid)
    return (map, try positions(of: map, of: parent))
  }

  private func positions(of map: PartitionMap, of table: TableDescriptor) throws -> [Int] {
    try map.key.columns.map { (column: PartitionKey.Column) -> Int in
      guard column.id != 0, let position = names.firstIndex(exactly: table.column(column.id).name) else {
        throw SQLError.invalidCatalog
      }
      return position
    }
  }

  /// Returns the foreign key as if it referred to one leaf. Throws XX001.
  package func key(to leaf: TableDescriptor, in catalog: CatalogSnapshot) throws -> ForeignKeyDescriptor {
    guard let index = catalog.stored.index(of: leaf, inheriting: key.parentIndex) else { throw SQLError.invalidCatalog }
    var own = key
    own.parent = leaf.oid
    own.parentIndex = index.oid
    own.parentColumns = try leaf.columnIDs(key.parentColumns, of: parent)
    return own
  }
}
