import FSSQLCatalog
import FSSQLSession
import FSSQLTypes

/// The system tables of one version of PostgreSQL (Docs/Decisions/0228).
///
/// A later version has the tables of version 15 with the same OIDs and the same functions for their rows, but with its own columns.
/// A row may have values for the columns of any version. Those that merely have another name or form are derived by `adaptation`.
final class SystemTableVersions: Sendable {
  private typealias Row = SystemTable.Row

  let descriptors: SystemTableSet
  /// Never iterated.
  private let byOID: [OID: SystemTable]

  // Each is built when it is first used.
  private static let v15 = SystemTableVersions(SystemTable.all)
  private static let v16 = SystemTableVersions(tables(of: .v16))
  private static let v17 = SystemTableVersions(tables(of: .v17))

  /// The tables of all versions, for lookups, which may find too many. Only their names, OIDs and schemas are meaningful.
  static let identities: [SystemTableDescriptor] = (SystemTable.all + added).map(\.descriptor)
  /// Never iterated.
  static let byName = Dictionary(uniqueKeysWithValues: identities.map { ($0.name, $0.oid) })

  /// The tables that version 15 lacks. Each exists in the versions that have columns for it.
  private static let added: [SystemTable] = [
    SystemTable(12_200, "pg_stat_io", "") { _ in [] },
    SystemTable(12_201, "pg_stat_checkpointer", "") { [try MonitoringViews.checkpoints($0)] },
    SystemTable(12_202, "pg_wait_events", "") { _ in waitEvents },
  ]

  /// Those that `pg_stat_activity` shows.
  private static let waitEvents: [Row] = [
    ("Client", "ClientRead", "Waiting for the client's next message"),
    ("Lock", "advisory", "Waiting for an advisory lock"),
    ("Lock", "object", "Waiting for a lock on an object of the catalog"),
    ("Lock", "relation", "Waiting for a lock on a table"),
    ("Lock", "tuple", "Waiting for a lock on a row"),
  ].map { (type: String, name: String, description: String) -> Row in
    ["type": .text(type), "name": .text(name), "description": .text(description)]
  }

  private init(_ tables: [SystemTable]) {
    descriptors = SystemTableSet(tables.map(\.descriptor))
    byOID = Dictionary(uniqueKeysWithValues: tables.map { ($0.descriptor.oid, $0) })
  }

  static func of(_ version: PostgresVersion) -> SystemTableVersions {
    switch version {
    case .v15: v15
    case .v16: v16
    case .v17: v17
    }
  }

  func table(_ oid: OID) -> SystemTable {
    guard let table = byOID[oid] else { preconditionFailure("a system table's descriptor comes from its table") }
    return table
  }

  private static func tables(of version: PostgresVersion) -> [SystemTable] {
    let changes = PostgresTables.changes(in: version)
    return (SystemTable.all + added.filter { changes[$0.descriptor.name] != nil }).map { table in
      let name = table.descriptor.name
      return table.inVersion(version, newColumns: changes[name], adapt: adaptation(of: name, to: version))
    }
  }

  private static func adaptation(of table: String, to version: PostgresVersion) -> (@Sendable (inout Row) -> Void)? {
    switch table {
    case "pg_database": return { $0["datlocale"] = $0["daticulocale"] }
    case "pg_collation": return { $0["colllocale"] = $0["colliculocale"] }
    // The default target is null instead of -1.
    case "pg_attribute" where version >= .v17:
      return { row in
        if row["attstattarget"] == .int(-1) || row["attisdropped"] == .bool(true) { row["attstattarget"] = Datum.null }
      }
    case "pg_statistic_ext" where version >= .v17:
      return { row in
        if row["stxstattarget"] == .int(-1) { row["stxstattarget"] = Datum.null }
      }
    case "pg_replication_slots":
      return { row in
        if row["wal_status"] == .text("lost") { row["invalidation_reason"] = .text("wal_removed") }
      }
    // FileStore has none of these options, so a dump must not name them.
    case "pg_subscription":
      return { $0.assign(["substream": .text("f"), "suborigin": .text("any"), "subpasswordrequired": .bool(true)]) }
    case "pg_stat_subscription":
      return { row in
        row["leader_pid"] = Datum.null
        guard row["pid"]?.isNull == false else { return }
        row["worker_type"] = .text(row["relid"]?.isNull == false ? "table synchronization" : "apply")
      }
    default: return nil
    }
  }
}
