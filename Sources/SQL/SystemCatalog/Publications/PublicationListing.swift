import FSAPI
import FSSQLCatalog
import FSSQLFunctions
import FSSQLPlanner
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// The system tables and functions that describe publications and their consumers.
enum PublicationListing {
  private typealias Row = SystemTable.Row

  static let tables: [SystemTable] = [
    SystemTable("pg_publication", rows: publications), SystemTable("pg_publication_namespace", rows: schemaMemberships),
    SystemTable("pg_publication_rel", rows: tableMemberships),
    SystemTable("pg_publication_tables", rows: publishedTables),
    SystemTable("pg_stat_replication", rows: senders),
  ]

  static func addFunctions(to table: inout FunctionTable) {
    let fields: [Field] = ["relid", "attrs:int2vector", "qual:pg_node_tree"].map(PostgresTables.field)
    table.addRows("pg_get_publication_tables", [.text], .record, fields: fields) { call in
      let catalog = try call.session.names().catalog
      guard let publication = catalog.stored.publication(named: call[0].string) else {
        throw Publication.missing(call[0].string)
      }
      call.session.leaveLane()
      return publication.routes(in: catalog).map {
        [Datum.integer($0.table.oid), columns(of: $0.membership), filter(of: $0.membership)]
      }
    }
    table.add("pg_relation_is_publishable", [.regclass], .bool, .stable) { call in
      let catalog = try call.session.names().catalog
      let oid = OID(call[0].int)
      return catalog.relation(oid) == nil ? .null : .bool(catalog.table(oid)?.isPublishable == true)
    }
    table.add("pg_get_replica_identity_index", [.regclass], .regclass, .stable) { call in
      guard let table = try call.session.names().catalog.table(OID(call[0].int)),
        let index = ReplicaIdentity(of: table).index
      else { return .null }
      return .integer(index.oid)
    }
    // No node ever receives PostgreSQL's log.
  }

  private static func columns(of membership: Publication.TableMembership?) -> Datum {
    guard let ids = membership?.columns else { return .null }
    return .array(SQLArray(ids.map { Datum.integer($0) }, of: .int2, lowerBound: 0))
  }

  private static func filter(of membership: Publication.TableMembership?) -> Datum {
    membership?.filter.map { Datum.text($0.text) } ?? .null
  }

  @Sendable private static func publications(_ view: SystemView) -> [Row] {
    let events: [(String, TriggerEvent)] = [
      ("pubinsert", .insert), ("pubupdate", .update), ("pubdelete", .delete), ("pubtruncate", .truncate),
    ]
    return view.catalog.stored.publications.map { publication -> Row in
      var row: Row = [
        "oid": .integer(publication.oid), "pubname": .text(publication.name),
        "pubowner": SystemView.roleOID(publication.owner),
        "puballtables": .bool(publication.hasAllTables),
        // Otherwise pg_dump's output would not load.
        "pubviaroot": .bool(publication.usesPartitionRoot || publication.needsPartitionRoot(in: view.catalog)),
      ]
      for (column, event) in events { row[column] = .bool(publication.events.contains(event)) }
      return row
    }
  }

  @Sendable private static func schemaMemberships(_ view: SystemView) -> [Row] {
    var rows: [Row] = []
    for publication in view.catalog.stored.publications {
      for member in publication.schemas {
        rows.append([
          "oid": .integer(member.oid), "pnpubid": .integer(publication.oid), "pnnspid": .integer(member.schema),
        ])
      }
    }
    return rows
  }

  @Sendable private static func tableMemberships(_ view: SystemView) -> [Row] {
    var rows: [Row] = []
    for publication in view.catalog.stored.publications {
      for table in view.catalog.tables(using: publication.oid) {
        guard let member = publication.membership(of: table) else { continue }
        rows.append([
          "oid": .integer(member.oid), "prpubid": .integer(publication.oid), "prrelid": .integer(table.oid),
          "prqual": filter(of: member), "prattrs": columns(of: member),
        ])
      }
    }
    return rows
  }

  @Sendable private static func publishedTables(_ view: SystemView) throws -> [Row] {
    var rows: [Row] = []
    for publication in view.catalog.stored.publications {
      try view.node.checkInterrupt()
      for route in publication.routes(in: view.catalog) {
        let table = route.table
        let listed: [ColumnDescriptor] = route.membership?.columns?.map(table.column) ?? table.columns
        var row: Row = [
          "pubname": .text(publication.name), "schemaname": view.schemaName(table.schema),
          "tablename": .text(table.name),
        ]
        row["attnames"] = listed.isEmpty ? Datum.null : .list(listed.map { Datum.text($0.name) }, of: .name)
        row["rowfilter"] =
          try route.membership?.filter.map { Datum.text(try view.printer.display($0, in: table)) } ?? .null
        rows.append(row)
      }
    }
    return rows
  }

  /// Lists the replication connections of all nodes, with the visibility of `pg_stat_activity`.
  @Sendable private static func senders(_ view: SystemView) throws -> [Row] {
    let copied: [Substring] = [
      "pid:int4", "usename:name", "application_name:text", "client_port:int4", "backend_start:timestamptz",
      "reply_time:timestamptz",
    ]
    return try ClusterReport(.activity, view.node, view.notices).records("sessions").compactMap { record -> Row? in
      guard let state = record.text("sender_state"), let user = record.text("usename"),
        view.access.canSee(rowOf: user)
      else { return nil }
      var row = Row(record.row(copied.map(PostgresTables.field)))
      row["usesysid"] = SystemView.roleOID(user)
      row["client_addr"] = record.text("client_addr").map(SessionEndpoints.address) ?? .null
      row["backend_xmin"] = Datum.null
      row["state"] = .text(state)
      row["sync_priority"] = .int(0)
      row["sync_state"] = .text("async")
      for column in ["sent_lsn", "write_lsn", "flush_lsn", "replay_lsn"] {
        row[column] = try record.text(column).map { try LogSequenceNumber(text: Array($0.utf8)).datum } ?? .null
      }
      return row
    }
  }
}
