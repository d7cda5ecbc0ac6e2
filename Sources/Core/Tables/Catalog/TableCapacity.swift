import FSSchema

/// The number of tables in a cluster, and the limits on it (Docs/Decisions/0108).
///
/// The tables and indexes of SQL share their database's shard, so a cluster can have many more of them than of other tables.
/// Release 1.0 counts all tables against the lower limit. The higher one therefore applies from the position in the system
/// shard's log at which cluster version 2 is finalized, which is the same on all replicas.
package struct TableCapacity: Sendable {
  /// The limit on all stored tables. It leaves space beside 100 000 tables and indexes for catalogs and for storage that
  /// awaits removal. A standby lists all its tables in one row, at 8 bytes each.
  package static let storedTablesMax = 120_000
  private static let warningPercent = 90

  /// All user tables, including the parents of colocation groups and the tables that are being dropped.
  package var stored: Int
  /// Those of `stored` that were created in the shard of an SQL database.
  var inDatabases: Int
  let clusterVersion: ClusterVersion

  private var storedMax: Int { clusterVersion >= .second ? Self.storedTablesMax : TableLimits.tablesMax }
  private var others: Int { stored - inDatabases }

  /// Whether there are too many tables to describe them all in one response.
  package var exceedsListing: Bool { stored > TableLimits.tablesMax }

  func hasSpace(for new: [TableDescription]) -> Bool {
    stored + new.count <= storedMax && others + new.count(where: { !$0.isSQLStorage }) <= TableLimits.tablesMax
  }

  /// A message for the operator if a limit is nearly reached, and otherwise nil.
  package var warning: String? {
    if others * 100 >= TableLimits.tablesMax * Self.warningPercent, TableLimits.tablesMax - others <= storedMax - stored
    {
      return
        "the cluster has \(others) of at most \(TableLimits.tablesMax) databases, colocation groups and tables of the "
        + "row API; drop those that are unused"
    }
    guard stored * 100 >= storedMax * Self.warningPercent else { return nil }
    return "the cluster has \(stored) of at most \(storedMax) tables and indexes; drop those that are unused"
  }
}
