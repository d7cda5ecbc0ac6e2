// The catalog is stored in system tables. Their rows are ordinary rows that any reader can read, but only dedicated
// commands change them.
//
//     fs_tables    name → id, schema, description (JSON, for users), definition (binary), initial_voters (the first
//                  replicas of its shard), state (`InitialPlacement.State`), created_at and dropped_at (timestamps),
//                  captured.  A dropped table that is kept for its changes is named fs_dropped_ID
//     fs_settings  name → value (JSON).  next_table_id: the id of the next table or shard;
//                  first_table_id_G: the first id allocated in generation G, for G ≥ 1;
//                  change_horizon: the timestamp before which a table whose changes are gone may have been written;
//                  cluster_version: the `ClusterVersion`, unless it is 1; lane_lease_ID: a `LaneLease`;
//                  setting_NAME: the value of a `ClusterSetting`; replicas_of_…: a `ReplicaRule`;
//                  backup_KIND_BOOKMARK: a `BackupResult`; job_ID: the `JobTimes`
//     fs_revoked   kind, serial → expires.  kind is "token" or "certificate"; expired rows may be deleted
//     fs_nodes     node → incarnation (hexadecimal), address (HOST:PORT), state ("member" or "removed")
//     fs_snapshots snapshot → owner, since, until (milliseconds on the shard's clock).  Pinned snapshots
//     fs_shards    shard → table, start, end, epoch, initial_voters, pending, manual.  Only for tables that were ever
//                  split, and for shards that a table was detached from or into
//     fs_jobs      job → kind, shard, other, key, members, reason, state, manual
//     fs_joins     token → node, incarnation, public_key.  Used join tokens
//     fs_subscriptions  name → owner, table, created_at, cursor; if it is temporary, also lowest, since and until
//     fs_link      name → phase, peer, record (a `LinkRecord`).  At most one row
//
// Their descriptions are compiled in. Changing one requires a new cluster format version.

import FSSchema

package enum SystemTables {
  package static let tables = make(
    1, "fs_tables",
    [
      ("name", .text, false), ("id", .int64, false), ("schema", .int64, false),
      ("description", .json, false), ("definition", .bytes, false), ("initial_voters", .text, false),
      ("state", .text, false), ("created_at", .int64, false), ("dropped_at", .int64, true), ("captured", .bool, false),
      ("lineage", .int64, false),
    ], key: 1)
  package static let settings = make(2, "fs_settings", [("name", .text, false), ("value", .json, false)], key: 1)
  package static let revoked = make(
    4, "fs_revoked", [("kind", .text, false), ("serial", .text, false), ("expires", .timestamp, true)], key: 2)
  package static let nodes = make(
    5, "fs_nodes",
    [("node", .int64, false), ("incarnation", .text, false), ("address", .text, false), ("state", .text, false)], key: 1
  )

  package static let snapshots = make(
    6, "fs_snapshots",
    [("snapshot", .int64, false), ("owner", .text, false), ("since", .int64, false), ("until", .int64, false)], key: 1)

  package static let shards = make(
    7, "fs_shards",
    [
      ("shard", .int64, false), ("table", .int64, false), ("start", .bytes, false), ("end", .bytes, false),
      ("epoch", .int64, false), ("initial_voters", .text, false), ("pending", .bool, false), ("manual", .bool, false),
    ], key: 1)

  package static let jobs = make(
    8, "fs_jobs",
    [
      ("job", .int64, false), ("kind", .text, false), ("shard", .int64, false), ("other", .int64, false),
      ("key", .bytes, false), ("members", .text, false), ("reason", .text, false), ("state", .text, false),
      ("manual", .bool, false),
    ], key: 1)

  package static let joins = make(
    9, "fs_joins",
    [("token", .text, false), ("node", .int64, false), ("incarnation", .text, false), ("public_key", .text, false)],
    key: 1)

  package static let subscriptions = make(
    10, "fs_subscriptions",
    [
      ("name", .text, false), ("owner", .text, false), ("table", .int64, true), ("created_at", .int64, false),
      ("cursor", .int64, false), ("lowest", .int64, true), ("since", .int64, true), ("until", .int64, true),
    ], key: 1)

  package static let link = make(
    11, "fs_link", [("name", .text, false), ("phase", .text, false), ("peer", .text, true), ("record", .bytes, false)],
    key: 1)

  /// All system tables, sorted by id.
  package static let all: [Table] = [
    tables, settings, revoked, nodes, snapshots, shards, jobs, joins, subscriptions, link,
  ]

  static let nextTableSetting = "next_table_id"
  static let changeHorizonSetting = "change_horizon"
  static let clusterVersionSetting = "cluster_version"
  /// A prefix, followed by a generation number.
  static let firstTableSetting = "first_table_id_"

  /// The first `key` columns are the primary key.
  private static func make(
    _ id: UInt32, _ name: String, _ columns: [(name: String, type: ColumnType, nullable: Bool)], key: Int
  ) -> Table {
    let list = columns.enumerated().map {
      Column(id: UInt16($0 + 1), name: $1.name, type: $1.type, nullable: $1.nullable)
    }
    return Table(
      TableDescription(id: TableID(id), name: name, columns: list, primaryKey: list.prefix(key).map(\.id)))
  }
}
