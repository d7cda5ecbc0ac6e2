import FSAPI
import FSEncoding
import FSNode
import FSPrimitives
import FSRing
import FSSQLSession
import FSSQLTypes
import FSServer
import FSTables
import Logging

/// Produces the metrics of SQL and the reports for its monitoring views, and logs slow statements.
final class SQLReporter: SQLReports {
  /// Keeps the report of a node within `DiagnosticRequest.reportBytesMax`.
  private static let listedLocksMax = 24_000

  private let node: Node
  private let lanes: Lanes
  private let sql: SQLSessions
  private let log: Logger

  init(node: Node, lanes: Lanes, sql: SQLSessions, log: Logger) {
    self.node = node
    self.lanes = lanes
    self.sql = sql
    self.log = log
  }

  // MARK: - Metrics

  var sessionDelays: Histogram { sql.scheduler.queue.delays }
  var statementTraffic: StatementTraffic { sql.shared.latencies.totals }

  func addLaneMetrics(to page: inout Exposition) {
    page.gauge("sql_worker_threads", "Threads for long SQL statements.", UInt64(sql.scheduler.workerCount))
    page.counter(
      "sql_worker_moves_total", "Times that an SQL session moved from the event loop to a worker thread.",
      sql.scheduler.moveCount)
    page.counter(
      "sql_lane_moves_total", "Times that an SQL session moved from one lane's thread to another's.",
      sql.scheduler.arrivalCount)
    page.gauge(
      "sql_guest_sessions", "SQL sessions whose transactions are in another lane than their connection.",
      UInt64(sql.guests.count))
    page.gauge("sql_sessions", "SQL sessions, including statements over HTTP and gRPC.", UInt64(sql.count))
    page.gauge(
      "sql_memory_bytes", "Memory that SQL statements hold.", UInt64(sql.engine.reservedBytes), across: .first)
    let catalogs = sql.engine.catalogBudget
    page.gauge(
      "sql_catalog_memory_bytes", "Memory of all loaded catalogs, with their older versions.",
      UInt64(catalogs.byteCount), across: .first)
    page.gauge("sql_catalog_memory_limit_bytes", "The setting catalog-memory.", UInt64(catalogs.limit), across: .first)
    page.gauge(
      "sql_definitions_bytes", "Memory of the definitions of the largest loaded database.",
      UInt64(sql.engine.largestCatalogBytes), across: .max)
    page.gauge(
      "sql_definitions_limit_bytes", "Limit on the definitions of one database.", UInt64(catalogs.definitionBytesMax),
      across: .first)
    page.gauge(
      "sql_access_policy_bytes", "Memory of roles, privileges, their settings and tokens.",
      UInt64(sql.engine.policyBytes), across: .max)
    let statements = statementTraffic
    page.histogram(
      "sql_statement_seconds", "Duration of SQL statements.", by: "outcome",
      [("ok", statements.succeeded), ("error", statements.failed)], across: .first)
    page.counter(
      "sql_write_statements_total", "INSERT, UPDATE, DELETE and MERGE statements.", statements.writes, across: .first)
    let cache = sql.engine.resultCacheStatistics
    page.counter("sql_result_cache_hits_total", "Queries that the result cache answered.", UInt64(cache.hits))
    page.counter("sql_result_cache_misses_total", "Cacheable queries that had to be executed.", UInt64(cache.misses))
    page.gauge("sql_result_cache_bytes", "Memory that cached results hold.", UInt64(cache.bytes))
    let codes = sql.engine.codeCacheStatistics
    page.counter(
      "sql_code_cache_misses_total", "Vector searches that had to read a whole index.", UInt64(codes.misses),
      across: .first)
    page.counter(
      "sql_code_cache_refreshed_entries_total", "Index entries that were read to keep cached codes current.",
      UInt64(codes.refreshedEntries), across: .first)
    let plans = sql.engine.planCacheStatistics
    page.counter("sql_plan_cache_hits_total", "Times that a statement used a shared plan.", UInt64(plans.hits))
    page.counter("sql_plan_cache_misses_total", "Times that a statement had to be planned.", UInt64(plans.misses))
    page.gauge(
      "sql_plan_cache_bytes", "Memory that shared plans and their operators hold.",
      UInt64(plans.bytes + plans.operatorBytes))
  }

  func addProcessMetrics(to page: inout Exposition) {
    SubscriptionMonitor(service: sql.subscriptions).addMetrics(to: &page)
    sql.expiry.addMetrics(to: &page)
    sql.rewrites.addMetrics(to: &page)
    sql.consumers.addMetrics(to: &page)
    sql.shared.traps.addMetrics(to: &page)
  }

  // MARK: - Reports

  func workload(laneUsage: [LimitUsage], processUsage: [LimitUsage]) -> any ClientWorkload {
    let engine = sql.engine
    var usage = laneUsage + sql.expiry.usage
    usage.append(LimitUsage("catalog-memory", engine.largestCatalogBytes, of: engine.catalogBudget.definitionBytesMax))
    if lanes.isFirst {
      usage += processUsage
      usage.append(LimitUsage("sql-memory", engine.memory.reservedBytes, of: engine.memory.limit))
    }
    return SessionWorkload(catalog: node.catalog, sql: sql, usage: usage, isFirstLane: lanes.isFirst)
  }

  func activity(includesHeldLocks: Bool) -> [UInt8] {
    let activity = node.transactionActivity
    var json = JSONObjectWriter()
    json.add("sessions", lanes.isFirst ? sql.engine.monitor.sessionRows : [])
    json.add("transactions", activity.transactions.map { $0.row(processID: $0.session.flatMap(sql.processID)) })
    json.add("lock_waits", activity.waits.map(\.row))
    let locks = node.listLocks(includesHeld: includesHeldLocks)
    let countMax = Self.listedLocksMax / lanes.count
    json.add("locks", locks.prefix(countMax).compactMap(row))
    var omitted = JSONObjectWriter()
    omitted.add("count", UInt64(clamping: locks.count - countMax))
    json.add("omitted_locks", [omitted.finish()])
    return json.finish()
  }

  private func row(_ lock: ListedLock) -> [UInt8]? {
    guard let table = node.catalog.table(StateKey.table(of: lock.key)) else { return nil }
    var json = JSONObjectWriter()
    LockTarget(lock.key, in: table).add(to: &json)
    switch lock.owner {
    case .transaction(let id): json.add("transaction_id", id.description)
    case .session(let id): json.add("pid", integer: sql.processID(of: id))
    case .request: break
    }
    json.add("mode", integer: lock.mode?.rawValue)
    if let wait = lock.wait {
      json.add("wait_us", wait.time.rawValue / 1_000)
      json.add("blocked_by", wait.blockers.prefix(1).map(\.description))
    }
    return json.finish()
  }

  func report(for query: DiagnosticQuery) -> Reply? {
    let monitor = sql.engine.monitor
    var json = JSONObjectWriter()
    switch query.kind {
    case .statementStatistics: json.add("rows", monitor.statisticsRows)
    case .slowStatements: json.add("rows", monitor.slowStatementRows)
    case .tenants: json.add("rows", monitor.tenantRows(at: Condition.now))
    case .usage: json.add("rows", monitor.usage.rows(for: query.argument))
    case .transactionIDs:
      monitor.transactions.report(
        for: query.argument, now: Int64(FSRing.wallTime() / 1_000), startedAt: monitor.node.startedAt, to: &json)
      monitor.snapshots.report(for: query.argument, to: &json)
    case .resetUsage: monitor.usage.reset(query.argument)
    case .resetStatementStatistics: monitor.resetStatistics()
    case .surveyRewrites: sql.surveyRewrites()
    case .cancelStatement, .terminateSession:
      guard let processID = Int32(String(decoding: query.argument, as: UTF8.self)) else {
        return Reply(Problem(.invalidArgument, "The argument must be the pid of a session."))
      }
      lanes.runInAll { $0.sql.sessions.signal(processID: processID, terminates: query.kind == .terminateSession) }
    default: return nil
    }
    return Reply(outcome: .result, body: json.finish())
  }

  func logSlowStatements() {
    let (statements, omitted) = sql.engine.monitor.takeUnlogged(limit: 20)
    for statement in statements {
      let fields: Logger.Metadata = [
        "query": "\(statement.query)", "database": "\(statement.database)", "user": "\(statement.user)",
        "pid": "\(statement.processID)", "milliseconds": "\(statement.duration.wholeMilliseconds)",
        "rows": "\(statement.rows)", "sqlstate": "\(statement.sqlState ?? "00000")",
      ]
      log.info("slow statement", metadata: fields)
    }
    if omitted > 0 { log.info("more slow statements were not logged", metadata: ["count": "\(omitted)"]) }
  }
}

extension TransactionActivity.Active {
  /// Returns the row of `fs_transactions`.
  fileprivate func row(processID: Int32?) -> [UInt8] {
    var json = JSONObjectWriter()
    json.add("id", id.description)
    json.add("pid", integer: processID)
    json.add("user_name", user)
    json.add("isolation", isolation.rawValue)
    json.add("state", state)
    json.add("age_ms", milliseconds: age)
    json.add("locks", integer: locks)
    json.add("written_bytes", integer: writtenBytes)
    return json.finish()
  }
}

extension TransactionActivity.Wait {
  /// This node's part of the row of `fs_lock_waits`.
  fileprivate var row: [UInt8] {
    var json = JSONObjectWriter()
    json.add("transaction_id", transaction?.description)
    json.add("table_name", table)
    json.add("blocked_by", holders.map(\.description))
    json.add("wait_ms", milliseconds: time)
    return json.finish()
  }
}
