import FSSQLCatalog
import FSSQLSession
import FSSQLTypes

/// The state of a check between two steps. The client keeps it.
struct CheckCursor: Codable {
  /// Databases and tables are visited in the order of their OIDs. Each case has the lowest OID that remains.
  enum Stage: Codable {
    /// Sums up the statistics, for the progress bar.
    case estimate(database: OID)
    /// Validates the catalog, and looks for the database's unowned storage.
    case catalog(database: OID)
    case tables(database: OID, table: OID)
    /// Looks for storage that belongs to no database.
    case cluster
    case finished
  }

  /// A table, or without one a whole database, of which some part could not be checked.
  struct Omission: Codable {
    let database: OID?
    let table: OID?
  }

  static let omissionsMax = 1_000

  let snapshot: UInt64
  let scope: CheckScope
  var stage = Stage.estimate(database: 0)
  /// Set while the stage is within a table.
  var table: TableProgress?
  var totals = CheckTotals()
  /// The first objects that have problems.
  var damaged: [CheckRecord.Damage] = []
  /// The first `omissionsMax` of them.
  var omissions: [Omission] = []
  /// The estimated rows and entries of all tables, and of those that are finished.
  var allWork = 0.0
  var finishedWork = 0.0

  /// The totals, with the rows of the unfinished table.
  var currentTotals: CheckTotals {
    var current = totals
    current.rows += table?.rows ?? 0
    current.entries += table?.entries ?? 0
    return current
  }

  /// Whether this check replaces an earlier one's result. What it could not examine may still be damaged.
  func supersedes(_ earlier: CheckRecord.Damage) -> Bool {
    if damaged.contains(where: { $0.databaseOID == earlier.databaseOID && $0.tableOID == earlier.tableOID }) {
      return true
    }
    guard scope.covers(earlier), omissions.count < Self.omissionsMax else { return false }
    return !omissions.contains {
      $0.database == earlier.databaseOID && ($0.table == nil || $0.table == earlier.tableOID)
    }
  }

  /// The estimated part of the work that is done, from 0 to 1.
  var share: Double {
    if case .finished = stage { return 1 }
    let current = table.map { min(Double($0.rows + $0.entries), $0.work) } ?? 0
    return allWork > 0 ? min((finishedWork + current) / allWork, 1) : 0
  }
}

/// What a check has examined and found so far.
package struct CheckTotals: Codable {
  var databases = 0
  var tables = 0
  var indexes = 0
  package var rows = 0
  package var entries = 0
  var problems = 0
  /// The number of notes of this kind.
  var unchecked = 0
}

/// The objects that a check covers.
struct CheckScope: Codable {
  /// Such as `the cluster` or `database shop`.
  let description: String
  /// Nil for all.
  let database: OID?
  /// One table and its partitions, in ascending order. Nil for all objects.
  let tables: [OID]?

  /// Resolves the names at the snapshot. Throws 3D000, 3F000, 42P01, or 55000 during a restore.
  init(_ request: IntegrityService.Start, _ reader: SnapshotReader) throws {
    guard reader.node.directory.table(named: StorageName.restoreMarker) == nil else {
      throw SQLError(
        .objectNotInPrerequisiteState, "a restore is running or was interrupted", hint: "Finish or abandon it first.")
    }
    guard request.schema == nil || request.table != nil else { throw IntegrityService.malformed }
    let databases = try reader.databases()
    guard let name = request.database ?? (request.table == nil ? nil : DatabaseDescriptor.standard.name) else {
      description = "the cluster"
      database = nil
      tables = nil
      return
    }
    guard let found = databases.first(where: { $0.name === name }) else {
      throw SQLError(.invalidCatalogName, "database \"\(name)\" does not exist")
    }
    database = found.oid
    guard let table = request.table else {
      description = "database \(Quoting.identifier(name))"
      tables = nil
      return
    }
    let schema = request.schema ?? SchemaDescriptor.standard.name
    description = "table " + [name, schema, table].map(Quoting.identifier).joined(separator: ".")
    tables = try reader.read(found) { try Self.tables(named: table, in: schema, $0.catalog) }
  }

  private static func tables(named name: String, in schemaName: String, _ catalog: CatalogSnapshot) throws -> [OID] {
    guard let schema = catalog.schema(named: schemaName) else {
      throw SQLError(.invalidSchemaName, "schema \"\(schemaName)\" does not exist")
    }
    guard case .table(let table)? = catalog.relation(named: name, in: schema.oid) else {
      throw SQLError(.undefinedTable, "table \"\(name)\" does not exist in schema \"\(schemaName)\"")
    }
    return ([table.oid] + catalog.stored.descendants(of: table.oid).map { $0.oid }).sorted()
  }

  /// Returns the covered tables of a database, in the order of their OIDs.
  func tables(in catalog: CatalogSnapshot) -> [TableDescriptor] {
    tables?.compactMap(catalog.table(_:)) ?? catalog.tables.sorted { $0.oid < $1.oid }
  }

  func covers(_ damage: CheckRecord.Damage) -> Bool {
    guard let database else { return true }
    guard damage.databaseOID == database else { return false }
    return tables.map { damage.tableOID.map($0.contains) == true } ?? true
  }
}
