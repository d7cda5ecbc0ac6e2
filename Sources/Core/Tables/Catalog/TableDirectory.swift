import FSEncoding
import FSPrimitives
import FSSchema

/// An immutable view of the user tables that a node knows. It shares the structure of the node's catalog, so the cost of making
/// one does not depend on the number of tables.
package final class TableDirectory: Sendable {
  /// Increases with each new directory of a node.
  package let generation: UInt64
  /// Whether the cluster rejects clients' writes.
  package let isStandby: Bool
  /// The version at which the cluster is known to be finalized.
  package let clusterVersion: ClusterVersion
  package let fenceMarkers: FenceMarkers
  package let replicaCounts: ReplicaCounts
  /// The colocation groups of the databases in which a replication slot reads all tables.
  package let databasesDecodedWhole: [String]
  private let index: TableIndex
  private let retainedIDs: [TableID]
  /// The tables that have left their colocation group's shard. Never iterated.
  private let detached: Set<TableID>
  /// The colocation groups by their stored names, including those that are being dropped. Their order is never used.
  private let groups: [Name: [Table]]

  /// The lowest name after all those that start with `KeyValueTable.namePrefix`.
  private static let afterSQLNames = "sql/"

  package init(generation: UInt64, of catalog: Catalog, lacksLease: Bool = false) {
    self.generation = generation
    isStandby = catalog.rejectsClientWrites || lacksLease
    clusterVersion = catalog.clusterVersion
    fenceMarkers = catalog.fenceMarkers
    replicaCounts = ReplicaCounts(catalog)
    databasesDecodedWhole = catalog.subscriptions.compactMap { $0.databaseWithAllTables }
    index = catalog.tableIndex
    retainedIDs = catalog.dropping + catalog.retained
    detached = catalog.detachedTables
    groups = catalog.directory.groups
  }

  /// Creates a directory without a node's catalog.
  package init(
    generation: UInt64, tables: [Table], isStandby: Bool, clusterVersion: ClusterVersion = VersionRange.release.oldest,
    replicaCounts: ReplicaCounts = ReplicaCounts()
  ) {
    self.replicaCounts = replicaCounts
    self.generation = generation
    self.isStandby = isStandby
    self.clusterVersion = clusterVersion
    fenceMarkers = tables.reduce(into: FenceMarkers()) { $0.note($1, exists: true) }
    databasesDecodedWhole = []
    index = TableIndex(tables)
    retainedIDs = []
    detached = []
    var groups: [Name: [Table]] = [:]
    for case let colocation? in tables.map(\.description.colocation) { groups[Name(colocation.group)] = [] }
    self.groups = groups
  }

  /// All tables, sorted by name. It takes O(n).
  package var tables: [Table] { index.userTables }

  /// Returns the tables whose names start with `prefix`, sorted by name. The cost follows the result.
  package func tables(withPrefix prefix: String) -> [Table] {
    index.userTables(from: prefix) { $0.utf8.starts(with: prefix.utf8) }
  }

  /// The stored tables in the typed format, sorted by name. The cost follows the result.
  package var typedTables: [Table] {
    let before = index.userTables(from: "") { Name($0) < Name(KeyValueTable.namePrefix) }
    return before + index.userTables(from: Self.afterSQLNames) { _ in true }
  }

  /// The dropped tables whose changes are still retained for a feed. The cost follows the result.
  package var retained: [Table] { retainedIDs.compactMap { index[$0] } }

  package func table(named name: String) -> Table? {
    guard let table = withText(name, { index.table(named: $0) }), !table.id.isSystem else { return nil }
    return table
  }

  /// Returns the one of `tables` that has this id.
  package func table(_ id: TableID) -> Table? {
    guard let found = index[id], table(named: found.name) === found else { return nil }
    return found
  }

  package func hasGroup(_ storedName: String) -> Bool { groups[Name(storedName)] != nil }

  /// Counts the colocation groups whose stored names start with `prefix`. It takes time in proportion to the cluster's groups.
  package func groupCount(withPrefix prefix: String) -> Int {
    groups.keys.count { $0.text.utf8.starts(with: prefix.utf8) }
  }

  /// Whether any table has left its colocation group's shard.
  package var hasDetachedTables: Bool { !detached.isEmpty }

  /// Whether this table has left its colocation group's shard.
  package func isDetached(_ table: TableID) -> Bool { detached.contains(table) }

  /// Returns a table if it has shards of its own, and so has a `SchemaEpoch`. It has either left its colocation group's shard, to which
  /// it never returns, or was created without a group.
  package func detachedTable(named name: String) -> TableID? {
    guard let table = table(named: name) else { return nil }
    guard table.description.colocation == nil else { return detached.contains(table.id) ? table.id : nil }
    // A standby's copy can lack its database's group. Release 1.1 changes such a table without locking its schema key.
    let hasLostGroup = table.description.database == nil && name.utf8.starts(with: KeyValueTable.namePrefix.utf8)
    return hasLostGroup ? nil : table.id
  }

  /// Returns a table of SQL if it was created in another colocation group than its catalog's. Unlike a table that is detached later, it
  /// has had a `SchemaEpoch` from the start, so no schema change can have missed its schema key (Docs/Decisions/0205).
  package func groupedTable(named name: String) -> TableID? {
    guard let table = table(named: name), let database = table.description.database,
      let group = table.description.colocation?.group, group != database
    else { return nil }
    return table.id
  }

  /// Returns nil if there is no such table. See `Table.groupID`.
  package func groupID(of id: TableID) -> TableID? { index[id]?.groupID }

  /// Returns false if the stored tables with these names are all in one shard. It ignores names that no table has.
  package func spansShards(_ names: some Sequence<String>) -> Bool {
    var group: TableID?
    for name in names {
      guard let table = table(named: name) else { continue }
      let own = detached.contains(table.id) ? table.id : table.groupID
      guard own == group ?? own else { return true }
      group = own
    }
    return false
  }

  /// Returns a table if its writers may lock its schema key in place of its descriptor.
  package func schemaKeyTable(named name: String) -> TableID? {
    groupedTable(named: name) ?? detachedTable(named: name)
  }

  /// Returns the marked level of a stored table's fence. Its shards can have a higher one.
  package func fence(of storage: String) -> FenceLevel { fenceMarkers.level(of: storage) }

  /// The cost follows the result.
  package var allFenceMarkers: [FenceMarker] {
    tables(withPrefix: FenceMarker.namePrefix).compactMap { FenceMarker($0.description) }
  }

  /// Whether typed storage with this name may get a descriptor now. A restore of the cluster brings its own catalog, and the markers of
  /// restores are dropped without SQL.
  package func allowsDescriptor(for storage: String) -> Bool {
    !storage.hasPrefix(Catalog.restoreMarker)
      && table(named: Catalog.restoreMarker) == nil
  }
}

extension Table {
  /// Stands for the colocation group. A table that has none is a group of its own.
  package var groupID: TableID { description.colocation?.parent ?? id }
}
