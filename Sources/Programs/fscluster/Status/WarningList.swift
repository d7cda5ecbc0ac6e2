import FSAdmin
import FileStoreClient

/// `GET /v1/warnings`
struct WarningList: Codable {
  /// A `Finding` whose kind may be newer than this program.
  struct Entry: Codable {
    var kind: String
    var nodes: [String]
    var cause: String
    var remedy: String
    var table: String?
  }

  struct Eviction: Codable {
    var user: String
    var database: String
  }

  var warnings: [Entry] = []
  /// The nodes that did not report.
  var missing: [String] = []
  /// Why the request failed.
  var error: String?
  /// How far back all tables can be read. Nil before cluster version 4.
  var historySeconds: UInt64?
  /// The roles and databases some of whose dropped or replaced tables were removed before their time.
  var evictedTables: [Eviction]?

  enum CodingKeys: String, CodingKey {
    case warnings, missing, error
    case historySeconds = "history_seconds"
    case evictedTables = "evicted_tables"
  }

  var evictionSummary: String? {
    guard let evictedTables else { return nil }
    let holders = evictedTables.map { "role \($0.user) in database \($0.database)" }.joined(separator: ", ")
    return Pretty.printable(
      "History: a limit has removed some tables early that were dropped or replaced by \(holders).")
  }

  /// Uses a short timeout, because the rest of the status is useful without the warnings.
  static func fetch(from cluster: Cluster, snapshotAgeSeconds: UInt64) -> WarningList {
    var request = ClientRequest(.get, "/v1/warnings?snapshot_age=\(snapshotAgeSeconds)")
    request.timeoutMilliseconds = 1500
    do throws(CommandError) {
      let response = try cluster.response(to: request)
      guard let problem = response.problem else {
        return try Cluster.decode(Self.self, response.body, of: request.path)
      }
      return WarningList(error: problem.status == 404 ? "the node is too old; run `fscluster doctor`" : problem.detail)
    } catch { return WarningList(error: error.message) }
  }
}
