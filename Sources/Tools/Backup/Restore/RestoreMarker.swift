import FSAdmin
import FSEncoding
import FSSchema
import FSSealing
import FileStoreClient

/// A table in the target cluster that exists while a restore is incomplete, and holds its progress in one row.
///
/// The restore can therefore be resumed from any machine, and every listing of the tables shows that it is unfinished.
final class RestoreMarker {
  struct State: Codable, Equatable {
    /// The requested point, and the timestamp and full backup that it resolved to.
    var target: String
    var timestamp: UInt64
    var full: BackupID
    /// `RestoreCall.id`, if one object of SQL is restored.
    var id: UInt32?
    /// A hash of the restored tables' ids; nil until all tables are created.
    var tables: String?
    /// The highest of those ids. A newer table with the same name is not the restore's.
    var lastTable: UInt64?
    /// The number of the plan's files that are written.
    var files = 0
    /// Set if a whole restore leaves out the backup's catalog. See `ClusterRestore.keepsCatalog`.
    var keepsCatalog: Bool?
  }

  private struct Row: Codable { var state: State }

  let name: String
  private let cluster: Cluster
  private var etag: String?

  private var rowPath: String { URLText.tablePath(name) + "/rows/0" }

  private static let prefix = "restore_incomplete"

  static func isName(_ table: Name) -> Bool { table.text.hasPrefix(prefix) }

  /// Restores of different objects have different markers, and can run at the same time.
  init(_ cluster: Cluster, object: String?) {
    self.cluster = cluster
    name = Self.prefix + (object.map { "_" + Hex.encode(sha256(Array($0.utf8)).prefix(4)) } ?? "")
  }

  /// Returns the progress of an earlier run, if there is one.
  func load() throws(CommandError) -> State? {
    guard
      let response = try cluster.call(
        .get, rowPath, headers: [.storageSchema], tolerated: ["table-not-found", "row-not-found"])
    else {
      return nil
    }
    etag = response.etag
    return try Cluster.decode(Row.self, response.body, of: rowPath).state
  }

  func create() throws(CommandError) {
    let columns = #"[{"name":"id","type":"int64"},{"name":"state","type":"json"}]"#
    let description = #"{"name":"\#(name)","columns":\#(columns),"primary_key":["id"]}"#
    try cluster.call(.post, "/v1/restore/tables", body: Array(description.utf8), tolerated: ["table-exists"])
  }

  /// Saves the progress. Throws if another process has done so in the meantime.
  func save(_ state: State) throws(CommandError) {
    var request = ClientRequest(.put, rowPath, body: BackupArchive.json(Row(state: state)))
    request.headers = [.storageSchema, etag.map { Header("if-match", $0) } ?? Header("if-none-match", "*")]
    (request.usesIdempotencyKey, request.timeoutMilliseconds) = (true, Cluster.backupTimeoutMilliseconds)
    let response = try cluster.response(to: request)
    guard let problem = response.problem else { return etag = response.etag }
    guard ["condition-failed", "table-not-found"].contains(problem.code) else { throw Cluster.error(problem) }
    throw .failed(
      "another process is running the same restore, and the two may have overwritten each other's rows",
      next: "Stop it, run the command with --abandon, and restore again.")
  }

  func remove() throws(CommandError) {
    try cluster.dropStoredTable(name)
    etag = nil
  }
}
