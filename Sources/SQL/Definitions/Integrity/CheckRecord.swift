import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema

/// The stored result of the last check, in the catalog of the default database. It needs cluster version 4.
///
/// The property names are a stored format (Docs/Internals/Formats-sql.md), and also the response to `GET /v1/check`.
struct CheckRecord: Codable {
  struct Run: Codable {
    /// See `CheckScope.description`.
    var scope: String
    /// When the check ended, in seconds since 1970.
    var finished: Int64
    var totals: CheckTotals
  }

  /// A table with problems. Without a table, they are in a database's catalog or storage, and without a database in the cluster's.
  struct Damage: Codable {
    var databaseOID: OID?
    var tableOID: OID?
    var database: String?
    var table: String?
    var problems: Int
  }

  /// Nil if no check has been stored.
  var last: Run?
  /// An entry stays until its object is checked completely, so that a clean check of one table hides no problem of another.
  var damaged: [Damage] = []

  static let damagedMax = 100
  private static let key = "check"

  static func read(_ node: NodeClient) throws -> CheckRecord {
    try node.perform(.refreshDirectory)
    guard let table = ServiceTable(StorageName.catalog, node),
      let row = try node.perform(.getLatest([table.key(key)])).rows[0]
    else { return CheckRecord() }
    return try CheckRecord(json: Array(KeyValueTable.value(in: row)))
  }

  /// Stores the result of a finished check. Repeating this has the same effect.
  static func update(with cursor: CheckCursor, _ node: NodeClient) throws {
    try node.requireCatalog(of: .standard)
    guard let table = ServiceTable(StorageName.catalog, node) else { throw SQLError.invalidCatalog }
    let run = Run(scope: cursor.scope.description, finished: node.host.wallTime / 1_000_000, totals: cursor.totals)
    try node.autonomously { storage in
      let earlier = try table.lock([key], in: storage)[0].flatMap { try? CheckRecord(json: $0) }
      let remaining = earlier?.damaged.filter { !cursor.supersedes($0) } ?? []
      let record = CheckRecord(last: run, damaged: Array((cursor.damaged + remaining).prefix(damagedMax)))
      try table.write([(key, record.json)], in: storage)
    }
  }
}
