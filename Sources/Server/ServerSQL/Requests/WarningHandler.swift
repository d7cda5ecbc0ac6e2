import FSAPI
import FSEncoding
import FSFindings
import FSNode
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSServer
import FSTransport

/// Serves `GET /v1/warnings`: gathers the workload reports of all nodes, and applies the rules of `FSFindings` to them.
///
/// Each request has a fiber, which decodes the reports on a worker thread. It needs no quorum, and waits only briefly for a
/// node that is silent (Docs/Decisions/0061).
final class WarningHandler {
  private static let requestsMax = 16
  /// The catalog may be in the very shard whose delay is reported, and the warning must not wait for it.
  private static let namesTimeoutWhileDelayed = Nanoseconds.milliseconds(200)

  private let node: Node
  private let lanes: Lanes
  private let clock: TurnClock
  private let sql: SQLSessions
  private var requests = 0

  init(node: Node, lanes: Lanes, clock: TurnClock, sql: SQLSessions) {
    self.node = node
    self.lanes = lanes
    self.clock = clock
    self.sql = sql
  }

  @inline(never) func serve(snapshotAgeSeconds: UInt64, _ handle: StreamHandle, _ connection: Connection) {
    let request = PendingRequest(handle, of: connection, at: clock.now)
    let rejection = Reply(.overloaded("too many requests for warnings are in progress"))
    guard requests < Self.requestsMax else { return lanes.respond(rejection, to: request) }
    func finish(_ reply: Reply) {
      requests -= 1
      lanes.respond(reply, to: request)
    }
    requests += 1
    let hasStarted = sql.call(for: .task("warnings")) { [hasQuorum = node.knowsSystemLeader] fiber, engine in
      let session = SQLSessions.systemSession(on: fiber, engine)
      return WarningHandler.gather(on: fiber, snapshotAgeSeconds: snapshotAgeSeconds) { timeout in
        hasQuorum ? StorageNames(refreshingIn: session, timeout: timeout) : StorageNames(cachedIn: engine)
      }
    } then: {
      finish($0)
    }
    if !hasStarted { finish(rejection) }
  }

  private static func gather(
    on fiber: SessionFiber, snapshotAgeSeconds: UInt64, names: (_ timeout: Nanoseconds?) -> StorageNames
  ) -> Reply {
    let call = SessionCall.perform(.diagnostics(DiagnosticRequest(.workload, of: nil)))
    guard case .reply(let reply)? = fiber.execute(SessionRequest(.main, [call])).results.first else {
      return Reply(Problem(.notReady, "This node has failed or is stopping. Use another node."))
    }
    guard reply.problem == nil else { return reply }
    fiber.leaveLane()
    guard let answers = try? DiagnosticAnswer.decodeAll(reply.body) else {
      return Reply(Problem(.internalError, "The reports of the nodes could not be read."))
    }
    let isDelayed = answers.contains { $0.reply.body.withBytes { $0.contains(text: "\"apply_delays\"") } }
    let translator = ReportTranslator(names: names(isDelayed ? namesTimeoutWhileDelayed : nil))
    var reports: [WorkloadReport] = []
    var missing: [String] = []
    for answer in answers {
      if answer.reply.problem == nil, let report = WorkloadReport(body: translator.translate(answer.reply.body)) {
        reports.append(report)
      } else {
        missing.append(answer.node.description)
      }
    }
    var json = JSONObjectWriter()
    let findings =
      StandbyRules(reports).findings + WorkloadRules(reports, snapshotAgeSeconds: snapshotAgeSeconds).findings
    json.add("warnings", json: findings.json)
    json.add("missing", missing)
    if let reach = reports.compactMap(\.historyMs).min() { json.add("history_seconds", reach / 1_000) }
    if case let evicted = evictedTables(in: reports), !evicted.isEmpty { json.add("evicted_tables", evicted) }
    return Reply(outcome: .result, body: json.finish())
  }

  /// Several lanes can report the same role and database.
  private static func evictedTables(in reports: [WorkloadReport]) -> [[UInt8]] {
    var distinct: [WorkloadReport.Eviction] = []
    for eviction in reports.flatMap({ $0.evictedTables ?? [] })
    where distinct.count < 20 && !distinct.contains(eviction) {
      distinct.append(eviction)
    }
    return distinct.map { eviction in
      var json = JSONObjectWriter()
      json.add("user", eviction.user)
      json.add("database", eviction.database)
      return json.finish()
    }
  }
}
