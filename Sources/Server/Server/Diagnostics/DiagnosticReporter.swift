import FSAPI
import FSEncoding
import FSNode
import FSPrimitives
import FSSQLSession
import FSSQLTypes
import FSSchema
import FSTables
import Logging

/// Produces the reports that other nodes and SQL's monitoring views request from this node, and logs slow statements.
final class DiagnosticReporter {
  /// Keeps the report of a node within `DiagnosticRequest.reportBytesMax`.
  private static let listedLocksMax = 24_000

  private let node: Node
  private let inbox: Inbox
  private let lanes: Lanes
  private let sql: SQLSessions
  private let log: Logger

  init(node: Node, inbox: Inbox, lanes: Lanes, sql: SQLSessions, log: Logger) {
    self.node = node
    self.inbox = inbox
    self.lanes = lanes
    self.sql = sql
    self.log = log
  }

  /// Produces the report that this node or a peer has requested. It runs on the event loop, so a report that takes long must
  /// be produced elsewhere, and put into the inbox when it is ready.
  @inline(never) func answer(_ query: DiagnosticQuery) {
    func finish(_ reply: Reply) { inbox.put(.diagnosticAnswered(query, reply)) }
    do throws(Problem) {
      switch query.kind {
      case .metrics: try Exposition.gather(from: lanes) { finish(Reply(outcome: .text, body: $0)) }
      case .activity:
        let includesHeld = !query.argument.isEmpty
        try lanes.gather({ $0.reporter.activity(includesHeldLocks: includesHeld) }) {
          finish(Reply(outcome: .result, body: LaneReports.merge($0)))
        }
      case .tableSizes:
        let tables = DiagnosticRequest.numbers(in: query.argument).map { TableID($0) }
        try lanes.gather({ $0.reporter.node.measure(tables) }) { (reports: [[[UInt8]]]) in
          var json = JSONObjectWriter()
          json.add("rows", Array(reports.joined()))
          finish(Reply(outcome: .result, body: json.finish()))
        }
      case .workload:
        try lanes.gather({ $0.diagnostics.workload(ClientWorkload(of: $0)) }) {
          finish(Reply(outcome: .result, body: Diagnostics.merge($0)))
        }
      default: finish(report(for: query))
      }
    } catch { finish(Reply(error)) }
  }

  private func activity(includesHeldLocks: Bool) -> [UInt8] {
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

  private func report(for query: DiagnosticQuery) -> Reply {
    let monitor = sql.engine.monitor
    var json = JSONObjectWriter()
    switch query.kind {
    case .statementStatistics: json.add("rows", monitor.statisticsRows)
    case .slowStatements: json.add("rows", monitor.slowStatementRows)
    case .events: json.add("rows", lanes.group.eventLog.rows)
    case .usage: json.add("rows", monitor.usage.rows(for: query.argument))
    case .resetUsage: monitor.usage.reset(query.argument)
    case .resetStatementStatistics: monitor.resetStatistics()
    case .cancelStatement, .terminateSession:
      guard let processID = Int32(String(decoding: query.argument, as: UTF8.self)) else {
        return Reply(Problem(.invalidArgument, "The argument must be the pid of a session."))
      }
      lanes.runInAll { $0.sql.signal(processID: processID, terminates: query.kind == .terminateSession) }
    default:
      return Reply(Problem(.notSupported, "Node \(node.settings.me.node.host) does not have this report. Upgrade it."))
    }
    return Reply(outcome: .result, body: json.finish())
  }

  /// Writes the slow statements of the last second to the log, up to a limit.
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
