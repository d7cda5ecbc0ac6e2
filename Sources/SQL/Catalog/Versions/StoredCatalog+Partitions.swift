import FSSQLTypes
import Synchronization

/// Holds the map of one partitioned table from its first use on. `CatalogIndex` replaces the cell when the map would change.
final class PartitionMapCell: Sendable {
  let map = AtomicLazyReference<PartitionMap>()
}

extension StoredCatalog {
  /// Returns the map of a partitioned table. Only the first call after a change of its partitions takes O(n). Throws XX001.
  package func partitionMap(of oid: OID) throws -> PartitionMap {
    guard let cell = index.partitionMaps[oid], let key = index[oid]?.table?.partitionKey else {
      throw SQLError.invalidCatalog
    }
    return try cell.map.load() ?? cell.map.storeIfNil(PartitionMap(key: key, tables: partitions(of: oid)))
  }

  /// Returns the direct partitions of a table, sorted by OID.
  package func partitions(of oid: OID) -> [TableDescriptor] {
    index.members(of: .partitions(of: oid)).compactMap { $0.table }
  }

  /// Returns the partitions of a table on all levels, level by level.
  package func descendants(of oid: OID) -> [TableDescriptor] {
    var found = partitions(of: oid)
    var position = 0
    while position < found.count {
      if found[position].isPartitioned, found[position].oid != oid { found += partitions(of: found[position].oid) }
      position += 1
    }
    return found
  }

  /// Returns the tables that hold a table's rows. That is the table itself unless it is partitioned.
  package func leaves(of table: TableDescriptor) -> [TableDescriptor] {
    table.isPartitioned ? descendants(of: table.oid).filter { !$0.isPartitioned } : [table]
  }

  /// Whether any table that holds rows of this partitioned table is hashed. It takes O(log n) unless the database has such partitions.
  package func hasHashedLeaf(_ table: TableDescriptor) -> Bool {
    index.hasMembers(.hashedPartitions) && leaves(of: table).contains { $0.isHashed }
  }

  /// Returns the parent of a partition, the parent's parent, and so on.
  package func ancestors(of table: TableDescriptor) -> [TableDescriptor] {
    var found: [TableDescriptor] = []
    while found.count < PartitionLink.depthMax, let link = (found.last ?? table).partitionOf,
      let parent = index[link.parent]?.table
    {
      found.append(parent)
    }
    return found
  }

  /// Returns `AncestorColumns.ids` for a table of this catalog, or nil if that is not below the ancestor.
  package func columnIDs(of partition: TableDescriptor, inAncestor oid: OID) -> [UInt16]? {
    guard let ancestor = ancestors(of: partition).first(where: { $0.oid == oid }) else { return nil }
    return AncestorColumns(of: partition, in: ancestor)?.ids
  }

  /// Returns the index of a table that is the given index, or a partition of it on any level.
  package func index(of table: TableDescriptor, inheriting oid: OID) -> IndexDescriptor? {
    var found: IndexDescriptor?
    for level in ancestors(of: table).reversed() + [table] {
      let above: OID? = found?.oid
      found = level.allIndexes.first { above == nil ? $0.oid == oid : $0.inheritedFrom == above }
    }
    return found
  }
}
