import FSPrimitives
import FSSchema

// The colocation groups in the system catalog. A table is in its group's shard until it has a shard of its own that is
// not pending, so nothing else has to be stored.

extension Catalog {
  /// Whether the shard belongs to a colocation group.
  package func isShared(_ shard: ShardID) -> Bool { table(of: shard)?.description.isParent == true }

  /// The shards of all colocation groups.
  package var sharedShards: [ShardID] {
    directory.owners.values.filter { table($0)?.description.isParent == true }.map(\.shard)
  }

  /// The tables that have shards of their own, including the parents of groups, sorted by id.
  package var shardOwners: [TableID] { directory.owners.values }

  /// The tables that have left their group's shard. The set must not be iterated.
  package var detachedTables: Set<TableID> { directory.detached }

  /// Returns the shared shard that has the table's rows, or nil if the table has shards of its own.
  package func sharedShard(of table: TableID) -> ShardID? {
    guard let parent = directory.parents[table], directory.byTable[table]?.allSatisfy(\.isPending) ?? true else {
      return nil
    }
    return parent.shard
  }

  /// Returns up to `limit` tables of a shared shard whose ids exceed `last`, sorted by id. It includes those that are being
  /// dropped. The cost follows the result.
  package func tables(sharing shard: ShardID, after last: TableID? = nil, limit: Int = .max) -> [TableID] {
    guard let parent = UInt32(exactly: shard.rawValue) else { return [] }
    return directory.tables(sharing: TableID(parent), after: last ?? TableID(0), limit: limit)
  }

  /// Returns the first table of a shared shard that satisfies `isWanted`, and examines no later ones.
  package func firstTable(sharing shard: ShardID, where isWanted: (TableID) -> Bool = { _ in true }) -> TableID? {
    var last: TableID?
    while let table = tables(sharing: shard, after: last, limit: 1).first {
      if isWanted(table) { return table }
      last = table
    }
    return nil
  }

  /// The tables by which listings describe the shards, sorted by name. These are all user tables, unless there are too many
  /// (`TableCapacity.exceedsListing`). The shard of an SQL database is then represented by its first table alone.
  package var listedTables: [Table] {
    guard capacity.exceedsListing else { return userTables }
    func isReady(_ id: TableID) -> Bool { placement(id)?.state == .ready }
    let ids = shardOwners.flatMap { id -> [TableID] in
      guard let owner = table(id)?.description, owner.isParent else { return sharedShard(of: id) == nil ? [id] : [] }
      guard owner.isInSQLDatabase else { return tables(sharing: id.shard) }
      return firstTable(sharing: id.shard, where: isReady).map { [$0] } ?? []
    }
    return TableIndex(ids.filter(isReady).compactMap { table($0) }).userTables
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
    (directory.groups[Name(group)] ?? []).filter { !dropping.contains($0.id) }
  }

  /// Returns the parent whose shard a new table joins, or nil if the table is not colocated or starts its group.
  func parent(for new: TableDescription) -> Table? {
    new.colocation.flatMap { parents(of: $0.group).first { $0.description.ownReplicas == new.ownReplicas } }
  }

  /// Returns the shard that a new table would join, or nil if it would get a new one.
  package func sharedShard(ofNew table: TableDescription) -> ShardID? { parent(for: table)?.id.shard }

  /// Whether a new table would be the first of its colocation group.
  package func startsGroup(_ new: TableDescription) -> Bool { new.colocation != nil && parent(for: new) == nil }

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
  /// The colocation group of the SQL database that has created the table. Nil for typed storage and its groups.
  package var owningDatabase: String? {
    database ?? colocation.flatMap { Sharding.isReserved(group: $0.group) ? $0.group : nil }
  }

  /// Whether the table is colocated, and belongs to an SQL database.
  package var isInSQLDatabase: Bool { colocation != nil && owningDatabase != nil }

  /// Identifies the groups that divide an SQL database in the same way: its name, and the first word in the parentheses of an automatic
  /// group, as in `hash` or `schema`. Nil outside SQL, and in the group that has the database's catalog.
  package var groupFamily: String? {
    guard let group = colocation?.group, let database = owningDatabase, group != database else { return nil }
    let start = database + " ("
    guard group.utf8.starts(with: start.utf8) else { return database }
    let kind = group.utf8.dropFirst(start.utf8.count).prefix { $0 != UInt8(ascii: " ") }
    return start + String(decoding: kind, as: UTF8.self)
  }

  /// Whether the table stores a table, an index or the catalog of an SQL database in a shared shard.
  var isSQLStorage: Bool { isInSQLDatabase && !isParent }

  /// Returns the description of a group's parent. It never has rows, but every table needs a key.
  static func parent(_ id: TableID, of group: String, replicas: UInt32?) -> TableDescription {
    var parent = TableDescription(
      id: id, name: "fs_shared_\(id.rawValue)", columns: [Column(id: 1, name: "id", type: .int64)], primaryKey: [1])
    (parent.colocation, parent.ownReplicas) = (Colocation(group: group, parent: id), replicas)
    return parent
  }
}
