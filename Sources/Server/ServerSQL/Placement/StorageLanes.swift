import FSNode
import FSPrimitives
import FSSchema
import FSServer
import FSTables

/// Finds the lane of this node in which the sessions of a database should have their transactions (Docs/Decisions/0186).
///
/// That is the lane that leads the database's shard, because reads and locks are direct calls there. On another node it is the
/// lane with the follower, which serves the reads (Docs/Decisions/0196). A database can also have tables in other shards, so
/// `CatalogAffinity` decides for each session whether it uses that lane.
final class StorageLanes {
  private let node: Node
  private let lanes: Lanes
  /// The databases that have further colocation groups, by the names of their own groups. Never iterated.
  private var groupedDatabases: Set<String> = []
  /// The generation of the catalog's shards that `groupedDatabases` describes.
  private var generation: UInt64?

  init(node: Node, lanes: Lanes) {
    self.node = node
    self.lanes = lanes
  }

  /// Returns nil if no serving lane of this node has a replica of the database. `name` is that of the stored table with its catalog.
  func lane(forCatalog name: String) -> LaneID? {
    guard lanes.count > 1, let lane = node.servingLane(ofTable: name), lanes.isServing(lane) else { return nil }
    return lane
  }

  /// Whether the database has other colocation groups than the one with its catalog.
  func hasGroups(catalog name: String) -> Bool {
    refresh()
    return node.catalog.table(named: name)?.description.owningDatabase.map(groupedDatabases.contains) ?? false
  }

  private func refresh() {
    let catalog = node.catalog
    guard exchange(&generation, with: catalog.shardsGeneration) != catalog.shardsGeneration else { return }
    groupedDatabases = []
    for shard in catalog.shards where shard.isFirst {
      guard let table = catalog.table(shard.table)?.description, let database = table.owningDatabase else { continue }
      if table.groupFamily != nil { groupedDatabases.insert(database) }
    }
  }
}
