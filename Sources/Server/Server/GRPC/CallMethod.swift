import FSAPI
import FSNode

/// The implemented methods of Docs/filestore.proto, by path.
enum CallMethod: String, CaseIterable {
  case get = "/filestore.v1.Rows/Get"
  case put = "/filestore.v1.Rows/Put"
  case update = "/filestore.v1.Rows/Update"
  case delete = "/filestore.v1.Rows/Delete"
  case increment = "/filestore.v1.Rows/Increment"
  case insert = "/filestore.v1.Rows/Insert"
  case deleteRange = "/filestore.v1.Rows/DeleteRange"
  case lookup = "/filestore.v1.Rows/Lookup"
  case multiLookup = "/filestore.v1.Rows/MultiLookup"
  case batch = "/filestore.v1.Rows/Batch"
  case scan = "/filestore.v1.Rows/Scan"
  case watch = "/filestore.v1.Changes/Watch"
  case watchKeys = "/filestore.v1.Changes/WatchKeys"
  case createBookmark = "/filestore.v1.Changes/CreateBookmark"
  case getBookmark = "/filestore.v1.Changes/GetBookmark"
  case listBookmarks = "/filestore.v1.Changes/ListBookmarks"
  case acknowledge = "/filestore.v1.Changes/AcknowledgeBookmark"
  case dropBookmark = "/filestore.v1.Changes/DropBookmark"
  case grantLease = "/filestore.v1.Leases/Grant"
  case renewLease = "/filestore.v1.Leases/Renew"
  case getLease = "/filestore.v1.Leases/Get"
  case listLeases = "/filestore.v1.Leases/List"
  case revokeLease = "/filestore.v1.Leases/Revoke"
  case createTable = "/filestore.v1.Tables/Create"
  case getTable = "/filestore.v1.Tables/Get"
  case listTables = "/filestore.v1.Tables/List"
  case dropTable = "/filestore.v1.Tables/Drop"
  case status = "/filestore.v1.Cluster/Status"
  case nodes = "/filestore.v1.Cluster/Nodes"
  case shards = "/filestore.v1.Cluster/Shards"
  case transferLeadership = "/filestore.v1.Cluster/TransferLeadership"
  case jobs = "/filestore.v1.Cluster/Jobs"
  case events = "/filestore.v1.Cluster/Events"
  case getJob = "/filestore.v1.Cluster/GetJob"
  case cancelJob = "/filestore.v1.Cluster/CancelJob"
  case drain = "/filestore.v1.Cluster/Drain"
  case begin = "/filestore.v1.Transactions/Begin"
  case commit = "/filestore.v1.Transactions/Commit"
  case rollback = "/filestore.v1.Transactions/Rollback"
  case transactionStatus = "/filestore.v1.Transactions/Status"
  case savepoint = "/filestore.v1.Transactions/Savepoint"
  case rollbackToSavepoint = "/filestore.v1.Transactions/RollbackToSavepoint"
  case releaseSavepoint = "/filestore.v1.Transactions/ReleaseSavepoint"
  case execute = "/filestore.v1.SQL/Execute"

  /// The paths of release 1.1, whose messages have the same fields.
  private static let deprecated: [String: CallMethod] = [
    "/filestore.v1.Changes/CreateSubscription": .createBookmark, "/filestore.v1.Changes/GetSubscription": .getBookmark,
    "/filestore.v1.Changes/ListSubscriptions": .listBookmarks, "/filestore.v1.Changes/Acknowledge": .acknowledge,
    "/filestore.v1.Changes/DropSubscription": .dropBookmark,
  ]

  init(path: UnsafeRawBufferPointer) throws(Problem) {
    guard let method = CallMethod(rawValue: path.text) ?? Self.deprecated[path.text] else {
      throw Problem(.notSupported, "The method `\(path.text)` is not supported by this version.")
    }
    self = method
  }

  /// The highest field number in the method's request.
  var knownFields: Int {
    switch self {
    case .listTables, .status, .nodes, .jobs, .events, .listBookmarks: 0
    case .getTable, .dropTable, .shards, .getJob, .cancelJob, .drain, .commit, .rollback, .transactionStatus,
      .multiLookup, .getBookmark, .dropBookmark:
      1
    case .batch, .transferLeadership, .begin, .savepoint, .rollbackToSavepoint, .releaseSavepoint, .createBookmark,
      .acknowledge:
      2
    case .grantLease, .renewLease: 1
    case .getLease, .listLeases, .revokeLease: 2
    case .get, .lookup, .execute: 3
    case .insert, .deleteRange: 2
    case .delete: 4
    case .increment: 5
    case .put, .update: 5
    case .watch: 6
    case .scan, .watchKeys: 8
    case .createTable: 11
    }
  }

  /// Whether the method belongs to the service `Rows`, whose calls are translated to typed operations.
  var isAboutRows: Bool {
    switch self {
    case .get, .put, .update, .delete, .lookup, .multiLookup, .batch, .scan: true
    case .increment, .insert, .deleteRange: true
    default: false
    }
  }
}
