import FSSQLCatalog
import FSSQLSession
import FSSQLTypes

// The system tables that describe the cluster and the session.

extension SystemTable {
  /// PostgreSQL's number for UTF-8.
  static let utf8Encoding = Datum.int(6)
  static let defaultTablespace: OID = 1663

  static let clusterTables: [SystemTable] = [
    SystemTable("pg_database") { view in
      try view.node.databases().map { database -> Row in
        let properties = DatabaseProperties(of: database, in: try view.policy)
        let icu: Datum = database.locale.icu.map(Datum.text) ?? .null
        return [
          "oid": .integer(database.oid), "datname": .text(database.name),
          "datdba": SystemView.roleOID(try view.policy.owner(of: Securable(database))),
          "datacl": try view.accessList(of: Securable(database)), "encoding": utf8Encoding,
          "datlocprovider": .text(icu.isNull ? "c" : "i"), "daticulocale": icu,
          "datistemplate": .bool(properties.isTemplate),
          "datallowconn": .bool(properties.allowsConnections),
          "datconnlimit": .integer(properties.connectionLimit ?? -1),
          "dattablespace": .integer(defaultTablespace),
          "datcollate": .text(database.locale.collate), "datctype": .text(database.locale.ctype),
        ]
      }
    },
    SystemTable("pg_tablespace") { _ in
      [["oid": .integer(defaultTablespace), "spcname": .text("pg_default"), "spcowner": owner]]
    },
    ParameterListing.table,
    SystemTable("pg_prepared_statements") { view in
      view.session.monitoring.namedStatements().map { name, statement -> Row in
        let types: [Datum] = (statement.parameterTypes ?? []).map { .integer($0.oid) }
        let results: [Datum]? = (statement.description ?? nil)?.map { Datum.integer($0.type.oid) }
        return [
          "result_types": results.map { Datum.list($0, of: .regtype) } ?? .null,
          "name": .text(name), "statement": .bytes(statement.text), "prepare_time": .int(statement.preparedAt),
          "parameter_types": .list(types, of: .regtype), "from_sql": .bool(statement.isFromSQL), "generic_plans": .null,
          "custom_plans": .null,
        ]
      }
    },
    SystemTable("pg_stat_progress_create_index", oid: 12_005, rows: indexBuilds),
  ]

  /// The total is an estimate, and 0 for a table that has not been analyzed.
  @Sendable private static func indexBuilds(_ view: SystemView) throws -> [Row] {
    let database = view.transaction.database
    guard let catalog = CatalogTable(database, in: view.node.engine.directory) else { return [] }
    return try view.node.autonomously { storage in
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
              Int64(exactly: view.catalog.stored.statistics(of: build.table)?.knownRows?.rounded() ?? 0) ?? 0),
          ])
        }
      }
      return rows
    }
  }
}
