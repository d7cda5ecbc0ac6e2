import FSAPI
import FSNode
import FSPrimitives
import FSSQLCatalog
import FSSQLStorage

/// The background work of access control and auditing.
///
/// Each function starts a session, and later calls `done` on the lane. It returns false, and never calls `done`, if no session can
/// be started. A trap counts as a failure.
package protocol AccessTasks: AnyObject {
  /// Passes the latest policy to `done`, or nil after a failure.
  func readPolicy(timeout: Nanoseconds, then done: @escaping (AccessPolicy?) -> Void) -> Bool
  /// Moves the queue's records to the cluster's audit log, and passes whether that has succeeded.
  func drain(_ queue: AuditQueue, then done: @escaping (Bool) -> Void) -> Bool
  /// Runs blocking work on a worker thread, as the task with this name, and passes its result.
  func runOnWorker(_ task: String, _ work: @escaping @Sendable () -> Bool, then done: @escaping (Bool) -> Void) -> Bool
}

/// The part of an administrative request that may concern a table of SQL.
package enum TableArgument: Sendable {
  case table(String, TableScope?)
  /// A table whose shards this user sees only with a privilege on it.
  case restrictedTable(String, TableScope?, user: String)
  case key(String, ShardID)
}

/// What a `TableArgument` stands for.
package enum ResolvedArgument: Sendable {
  /// The name or the key to pass to the node.
  case text(String)
  /// A partitioned table: the stored tables of its leaves, and the JSON that tells clients which leaf has a key.
  case partitions(leaves: [String], partitioning: [UInt8])
}

/// Translates between SQL's names and keys and the stored ones.
package protocol NameTranslator: AnyObject {
  /// Returns false, and never calls `done`, if too many translations are in progress.
  func resolve(
    _ argument: TableArgument, timeout: Nanoseconds, then done: @escaping (Result<ResolvedArgument, Problem>) -> Void
  ) -> Bool
  /// Whether `translate` may change a report in JSON.
  func mentionsStorage(_ report: [UInt8]) -> Bool
  /// Calls `done` once, now or in a later turn.
  func translate(_ report: [UInt8], then done: @escaping ([UInt8]) -> Void)
  /// These use only the catalogs that the lane has cached.
  func translate(_ problem: Problem) -> Problem
  func translate(_ spans: inout [TraceSpan])
}

/// SQL's part of a lane's metrics, reports and log.
package protocol SQLReports: AnyObject {
  /// The time that each fiber has waited for a slice.
  var sessionDelays: Histogram { get }
  var statementTraffic: StatementTraffic { get }
  func addLaneMetrics(to page: inout Exposition)
  /// Call it only in lane 0.
  func addProcessMetrics(to page: inout Exposition)
  /// Returns the lane's sessions, transactions and locks, as JSON.
  func activity(includesHeldLocks: Bool) -> [UInt8]
  /// Answers a query about statements or sessions. Returns nil for any other query.
  func report(for query: DiagnosticQuery) -> Reply?
  /// Describes the clients for one report. The arguments are the server's own limits, to which SQL adds its limits.
  func workload(laneUsage: [LimitUsage], processUsage: [LimitUsage]) -> any ClientWorkload
  /// Writes the slow statements of the last second to the log, up to a limit.
  func logSlowStatements()
}

/// The SQL statements of all lanes since the process started.
package struct StatementTraffic: Sendable {
  package var succeeded = Histogram()
  package var failed = Histogram()
  /// The number of INSERT, UPDATE, DELETE and MERGE statements among both.
  package var writes: UInt64 = 0

  package init() {}
}

/// Describes a lane's clients. The values are JSON objects.
package protocol ClientWorkload: WorkloadContext {
  /// The user who has the most SQL sessions on this node.
  var mostSessions: [UInt8]? { get }
  /// The user who holds the most memory for SQL on this node, and that user's largest session.
  var mostMemory: [UInt8]? { get }
  var failingSubscriptions: [[UInt8]] { get }
  var failingExpiry: [[UInt8]] { get }
  var troubledRewrites: [[UInt8]] { get }
  var lostConsumers: [[UInt8]] { get }
  var containedTraps: [[UInt8]] { get }
  var evictedTables: [[UInt8]] { get }
}
