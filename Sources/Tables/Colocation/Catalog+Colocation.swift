import FSPrimitives
import FSSchema

// The colocation groups in the system catalog. A table is in its group's shard until it has a shard of its own that is
// not pending, so nothing else has to be stored.

extension Catalog {
  /// Whether the shard belongs to a colocation group.
  package func isShared(_ shard: ShardID) -> Bool { table(of: shard)?.description.isParent == true }

  /// The shards of all colocation groups.
  package var sharedShards: [ShardID] { directory.groups.map(\.id.shard) }

  /// Returns the shared shard that has the table's rows, or nil if the table has shards of its own.
  package func sharedShard(of table: TableID) -> ShardID? {
    guard let parent = directory.parents[table], directory.byTable[table]?.allSatisfy(\.isPending) ?? true else {
      return nil
    }
    return parent.shard
  }

  /// Returns the tables in a shared shard, sorted by id, including those that are being dropped.
  package func tables(sharing shard: ShardID) -> [TableID] {
    let children = UInt32(exactly: shard.rawValue).flatMap { directory.children[TableID($0)] } ?? []
    return children.filter { sharedShard(of: $0) != nil }
  }

  /// Whether the table with this row prefix is in the shared shard and is not being dropped.
  package func mayDetach(_ prefix: [UInt8], from shard: ShardID) -> Bool {
    guard prefix.count == StateKey.rowPrefixBytes, case let table = StateKey.table(of: prefix) else { return false }
    return sharedShard(of: table) == shard && placement(table)?.state == .ready
  }

  /// Whether an unfinished job is moving the table out of its shared shard.
  package func isDetaching(_ table: TableID) -> Bool {
    directory.parents[table] != nil && jobs.contains { !$0.isOver && $0.detachedTable == table }
  }

  /// Returns the parents that have this group name and are not being dropped. There are several only if tables with
  /// different numbers of replicas were created concurrently.
  private func parents(of group: String) -> [Table] {
    directory.groups.filter {
      $0.description.colocation.map { Name($0.group) } == Name(group) && !dropping.contains($0.id)
    }
  }

  /// Returns the parent whose shard a new table joins, or nil if the table is not colocated or starts its group.
  func parent(for new: TableDescription) -> Table? {
    new.colocation.flatMap { parents(of: $0.group).first { $0.description.replicas == new.replicas } }
  }

  /// Throws `invalid-argument` if a new table asks for a different number of replicas than its group has.
  package func checkColocation(of new: TableDescription) throws(Rejection) {
    guard let group = new.colocation?.group, parent(for: new) == nil,
      let replicas = parents(of: group).first?.description.replicas
    else { return }
    throw Rejection(
      .invalidArgument,
      "The tables of colocation group \(group) have \(replicas) replicas: set replicas to \(replicas), or use another group.",
      table: new.name)
  }
}

extension TableDescription {
  /// Whether the table's colocation group is an SQL database.
  package var isInSQLDatabase: Bool { colocation?.group.utf8.starts(with: KeyValueTable.namePrefix.utf8) ?? false }

  /// Returns the description of a group's parent. It never has rows, but every table needs a key.
  static func parent(_ id: TableID, of group: String, replicas: UInt32) -> TableDescription {
    var parent = TableDescription(
      id: id, name: "fs_shared_\(id.rawValue)", columns: [Column(id: 1, name: "id", type: .int64)], primaryKey: [1])
    (parent.colocation, parent.replicas) = (Colocation(group: group, parent: id), replicas)
    return parent
  }
}
