import FSSQLCatalog
import FSSQLSession
import FSSQLTypes
import FSSchema
import FSTables

/// Shows the options for sharding. `pg_class.reloptions` leaves them out, because PostgreSQL would reject them in a dump.
enum ShardingListing {
  static let tables: [SystemTable] = [
    SystemTable(
      12_175, "fs_table_sharding",
      "relid:oid schema_name:name table_name:name partition:text shards:int4 replicas:int4 auto_split:bool colocation:text "
        + "own_replicas:int4",
      keys: ["relid": .source]
    ) { view in
      let inherited = view.node.directory.replicaCounts.count(ofDatabase: view.transaction.database.colocationGroup)
      return view.sources.tables.filter { !$0.oid.isTemporary }.map { row(of: $0, in: view.catalog, inherited) }
    }
  ]

  private static func row(of table: TableDescriptor, in catalog: CatalogSnapshot, _ inheritedReplicas: Int)
    -> SystemTable.Row
  {
    let sharding = table.sharding
    return [
      "relid": .integer(table.oid), "schema_name": .text(catalog.schema(table.schema)?.name ?? ""),
      "table_name": .text(table.name), "partition": .text(sharding.isHashed ? "hash" : "range"),
      "shards": .integer(sharding.shards), "replicas": .integer(sharding.replicas ?? UInt32(inheritedReplicas)),
      "own_replicas": sharding.replicas.map { Datum.integer($0) } ?? .null,
      "auto_split": .bool(sharding.autoSplits),
      "colocation": sharding.colocation.map { Datum.text($0) } ?? .null,
    ]
  }
}
