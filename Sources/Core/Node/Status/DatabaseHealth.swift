import FSEncoding
import FSPrimitives
import FSRaft
import FSSchema
import FSTables

/// How many node failures each database tolerates (Docs/Decisions/0198).
///
/// A database needs a quorum in each of its own shards, in the system shard, and in the shards that have the roles and the list of
/// databases. Its *margin* is the smallest number of working voters beyond a quorum in any of them.
struct DatabaseHealth {
  struct Entry {
    /// The colocation group of the database.
    let group: String
    /// The number of replicas that its tables have unless they have their own.
    let replicas: Int
    /// Negative if a quorum is lost, or depends on a node that is not up.
    let margin: Int
    let isAvailable: Bool
  }

  /// The most vulnerable databases, worst first.
  let entries: [Entry]

  private static let entriesMax = 100

  /// `voters` returns the configuration of a shard, `up` has the nodes that work, and `voting` also those that are draining or
  /// relayed. The `lost` shards have had no rows since a quorum recovery, and count as having no quorum.
  init(
    _ catalog: Catalog, system: Configuration, up: [NodeID], voting: [NodeID], lost: Set<ShardID>,
    voters: (ShardID) -> Configuration?
  ) {
    var shared = Self.margin(of: system, up: up)
    var hasSharedQuorums = Self.margin(of: system, up: voting) >= 0
    var unavailable: Set<String> = []
    var groups = [KeyValueTable.defaultDatabase]
    // Never iterated.
    var margins = [KeyValueTable.defaultDatabase: Int.max]
    for record in catalog.servingShards where catalog.placement(record.table)?.state == .ready {
      guard let table = catalog.table(record.table)?.description else { continue }
      let known = voters(record.id).flatMap { $0.isKnown ? $0 : nil }
      let configuration = known ?? Configuration(voters: record.initialVoters.map(Member.init))
      let isLost = lost.contains(record.id)
      let margin = isLost ? -1 : Self.margin(of: configuration, up: up)
      let hasQuorum = !isLost && Self.margin(of: configuration, up: voting) >= 0
      let group = table.databaseGroup
      if margins[group] == nil { groups.append(group) }
      margins[group] = min(margins[group] ?? .max, margin)
      if !hasQuorum { unavailable.insert(group) }
      guard table.holdsMetadata, group == KeyValueTable.defaultDatabase else { continue }
      shared = min(shared, margin)
      if !hasQuorum { hasSharedQuorums = false }
    }
    let counts = ReplicaCounts(catalog)
    let all = groups.map {
      Entry(
        group: $0, replicas: counts.count(ofDatabase: $0), margin: min(shared, margins[$0] ?? .max),
        isAvailable: hasSharedQuorums && !unavailable.contains($0))
    }
    let ordered = Set(all.map(\.margin)).sorted().flatMap { margin in all.filter { $0.margin == margin } }
    entries = Array(ordered.prefix(Self.entriesMax))
  }

  /// During a membership change, both the old and the new voters need a quorum.
  static func margin(of configuration: Configuration, up: [NodeID]) -> Int {
    let margins = [configuration.voters, configuration.outgoing].filter { !$0.isEmpty }.map { voters in
      voters.count { up.contains($0.node.host) } - (voters.count / 2 + 1)
    }
    return margins.min() ?? -1
  }

  /// The objects for `GET /v1/cluster`. The server replaces the names of groups with those of their databases. It needs SQL's catalog
  /// for that, so the default database has its name already.
  var json: [[UInt8]] {
    entries.map { entry in
      let isDefault = entry.group == KeyValueTable.defaultDatabase
      var json = JSONObjectWriter()
      json.add("name", isDefault ? String(entry.group.dropFirst(KeyValueTable.namePrefix.count)) : entry.group)
      json.add("replicas", UInt64(entry.replicas))
      json.add("available", json: Array(String(entry.isAvailable).utf8))
      json.add("failures_tolerated", UInt64(max(0, entry.margin)))
      return json.finish()
    }
  }
}
