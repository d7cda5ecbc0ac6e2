import FSSQLTypes
import FSSchema

extension RewriteTarget {
  /// Returns the table of each destination as the writers of `source` see it. It has the source's identity, so that errors name the
  /// source and its constraints, and the source's privileges and owners apply.
  package func tables(standingFor source: TableDescriptor) -> [TableDescriptor] {
    destinations.map { destination in
      var table = destination.table
      if table.isGeneratedPartition, table.oid != source.oid {
        let partition = table
        table.primaryKey = partition.primaryKey.map { Self.index($0, of: partition, namedAsIn: source) }
        table.indexes = partition.indexes.map { Self.index($0, of: partition, namedAsIn: source) }
      }
      table.oid = source.oid
      table.schema = source.schema
      table.name = source.name
      table.owner = source.owner
      table.rowSecurity = source.rowSecurity
      table.partitionOf = source.partitionOf
      table.isGeneratedPartition = source.isGeneratedPartition
      return table
    }
  }

  /// Returns an index of a new partition with the name and the parent of the source's index that it repeats.
  private static func index(_ index: IndexDescriptor, of partition: TableDescriptor, namedAsIn source: TableDescriptor)
    -> IndexDescriptor
  {
    let related = source.allIndexes.first { own in
      own.oid == index.inheritedFrom || own.inheritedFrom != nil && own.inheritedFrom == index.inheritedFrom
    }
    // The parent of the partition may be new as well.
    let columns: [String] = index.usedColumns.map { partition.column($0).name }
    let similar = source.allIndexes.first { own in
      own.isUnique == index.isUnique && own.isExclusion == index.isExclusion
        && own.usedColumns.map { source.column($0).name } === columns
    }
    guard let original = related ?? similar else { return index }
    var named = index
    named.name = original.name
    named.inheritedFrom = original.inheritedFrom
    return named
  }

  /// Returns the map of the bounds, or nil if there is no key. The `oid` of each of its partitions is a position in `destinations`.
  package func partitionMap() throws -> PartitionMap? {
    guard let key else { return nil }
    let tables = destinations.enumerated().map { (position: Int, destination: Destination) -> TableDescriptor in
      var table = destination.table
      table.oid = OID(position)
      table.partitionOf = destination.bound.map { PartitionLink(parent: 0, bound: $0) }
      return table
    }
    return try PartitionMap(key: key, tables: tables)
  }

  /// The types of the destinations' columns.
  var columnTypes: [SQLType] { destinations.first?.table.columns.map { $0.type } ?? [] }

  /// Whether a decoded target has the properties on which the writers of its source rely.
  func isConsistent(with source: TableDescriptor) -> Bool {
    guard let first = destinations.first?.table, !source.isPartitioned else { return false }
    let ids = first.columns.map { $0.id }
    let names = first.columns.map { $0.name }
    let keyIDs = first.primaryKey?.columns.map { $0.id }
    for destination in destinations {
      let table = destination.table
      guard table.rewrite == nil, table.typedStorage == nil, !table.isPartitioned, table.isConsistent,
        table.columns.map({ $0.id }) == ids, table.columns.map({ $0.name }) === names,
        table.primaryKey?.columns.map({ $0.id }) == keyIDs, (destination.bound == nil) == (key == nil)
      else { return false }
    }
    if let key {
      guard !key.columns.isEmpty, key.columns.allSatisfy({ ids.contains($0.id) }) else { return false }
    } else if destinations.count > 1 {
      return false
    }
    // A row without a primary key keeps its id, so its source must have one.
    guard first.primaryKey != nil || source.primaryKey == nil else { return false }
    return Set(names.map(Name.init)) == Set(source.columns.map { Name($0.name) })
      && conversions.allSatisfy { names.contains(exactly: $0.column) }
  }
}
