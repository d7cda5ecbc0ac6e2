// The system tables that describe the cluster and the session.

extension SystemTable {
  static let clusterTables: [SystemTable] = [
    SystemTable(
      1262, "pg_database",
      """
      oid datname:name datdba encoding:int4 datlocprovider:char datistemplate:bool datallowconn:bool datconnlimit:int4 dattablespace
      datcollate:text datctype:text daticulocale:text datacl:_text
      """
    ) { view in
      try view.session.databases().map { database -> Row in
        [
          "oid": .integer(database.oid), "datname": .text(database.name),
          "datdba": SystemView.roleOID(try view.policy.owner(of: Securable(database))),
          "datacl": try view.accessList(of: Securable(database)),
          "encoding": .int(6),
          "datlocprovider": .text("c"), "datallowconn": .bool(true), "datconnlimit": .int(-1),
          "dattablespace": .int(1663),
          "datcollate": .text("C.UTF-8"), "datctype": .text("C.UTF-8"),
        ]
      }
    },
    SystemTable(1213, "pg_tablespace", "oid spcname:name spcowner spcacl:_text spcoptions:_text") { _ in
      [["oid": .int(1663), "spcname": .text("pg_default"), "spcowner": owner]]
    },
    ParameterListing.table,
    SystemTable(
      12_005, "pg_stat_progress_create_index",
      "pid:int4 datid datname:name relid index_relid command:text phase:text tuples_total:int8 tuples_done:int8",
      rows: indexBuilds),
  ]

  /// The total is an estimate, and 0 for a table that has not been analyzed.
  @Sendable private static func indexBuilds(_ view: SystemView) throws -> [Row] {
    let database = view.session.transaction.database
    guard let catalog = CatalogTable(database, in: view.session.engine.directory) else { return [] }
    return try view.session.autonomously { storage in
      var rows: [Row] = []
      try storage.scan(catalog.builds, .never) { page in
        for case (.build(let index), let value)? in page.map(catalog.decode) {
          let build = try IndexBuildProgress(json: value)
          rows.append([
            "pid": .integer(build.processID), "datid": .integer(database.oid), "datname": .text(database.name),
            "relid": .integer(build.table),
            "index_relid": .integer(index),
            "command": .text(build.isRebuild ? "REINDEX CONCURRENTLY" : "CREATE INDEX CONCURRENTLY"),
            "phase": .text("building index: scanning table"), "tuples_done": .integer(build.rows),
            "tuples_total": .integer(
              Int64(exactly: view.catalog.stored.statistics(of: build.table)?.rows.rounded() ?? 0) ?? 0),
          ])
        }
      }
      return rows
    }
  }
}
