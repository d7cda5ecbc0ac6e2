import FSSQLCatalog
import FSSQLSession
import FSSQLTypes
import FSSchema
import FSTables

/// Shows the options for sharding. `pg_class.reloptions` has them only on request, because PostgreSQL would reject them in a dump.
enum ShardingListing {
  static let tables: [SystemTable] = [
    SystemTable(
      12_175, "fs_table_sharding",
      "relid:oid schema_name:name table_name:name partition:text shards:int4 replicas:int4 auto_split:bool colocation:text "
        + "own_replicas:int4 shard_by:text colocation_group:text",
      keys: ["relid": .source]
    ) { view in
      let directory = view.node.directory
      let database = view.transaction.database
      let inherited = directory.replicaCounts.count(ofDatabase: database.colocationGroup)
      return view.sources.tables.filter { !$0.oid.isTemporary }.map { table in
        row(of: table, in: view.catalog, inherited, group: group(of: table, in: database, directory))
      }
    }
  ]

  /// Returns the options that the user has set, as storage parameters that give a new table the same ones.
  static func parameters(of sharding: Sharding) -> [String] {
    Sharding.Option.allCases.compactMap { (option: Sharding.Option) -> String? in
      let value: String? =
        switch option {
        case .partition: sharding.isHashed ? "hash" : nil
        case .shards: sharding.shards == 1 ? nil : String(sharding.shards)
        case .replicas: sharding.replicas.map { String($0) }
        case .autoSplit: sharding.autoSplits ? nil : "false"
        case .colocation: sharding.colocation
        }
      return value.map { "\(option.rawValue)=\($0)" }
    }
  }

  /// Returns the group whose shard has the table's rows, by the name that lists of shards show.
  private static func group(of table: TableDescriptor, in database: DatabaseDescriptor, _ directory: TableDirectory)
    -> String?
  {
    guard !table.isPartitioned, directory.detachedTable(named: table.storage) == nil else { return nil }
    // The directory may lack a table that has just been created through another node.
    let stored: String? =
      if let known = directory.table(named: table.storage) {
        known.description.colocation?.group
      } else {
        KeyValueTable.group(for: table.sharding, in: database.colocationGroup)
      }
    guard let stored, Sharding.isReserved(group: stored) else { return stored }
    return database.name + KeyValueTable.parts(ofGroup: stored).rest
  }

  /// Returns nil if the user has chosen the group.
  private static func shardBy(of sharding: Sharding) -> ShardBy? {
    guard sharding.colocation == nil else { return nil }
    guard let group = sharding.automaticGroup else { return sharding.groupsPartitions ? .partition : .database }
    return group.schemaOID == nil ? .partition : .schema
  }

  private static func row(
    of table: TableDescriptor, in catalog: CatalogSnapshot, _ inheritedReplicas: Int, group: String?
  ) -> SystemTable.Row {
    let sharding = table.sharding
    return [
      "relid": .integer(table.oid), "schema_name": .text(catalog.schema(table.schema)?.name ?? ""),
      "table_name": .text(table.name), "partition": .text(sharding.isHashed ? "hash" : "range"),
      "shards": .integer(sharding.shards), "replicas": .integer(sharding.replicas ?? UInt32(inheritedReplicas)),
      "own_replicas": sharding.replicas.map { Datum.integer($0) } ?? .null,
      "auto_split": .bool(sharding.autoSplits),
      "colocation": sharding.colocation.map { Datum.text($0) } ?? .null,
      "shard_by": shardBy(of: sharding).map { Datum.text($0.rawValue) } ?? .null,
      "colocation_group": group.map { Datum.text($0) } ?? .null,
    ]
  }
}
