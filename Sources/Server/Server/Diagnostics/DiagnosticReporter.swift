import FSAPI
import FSEncoding
import FSNode
import FSSchema
import FSStore

/// Produces the reports that other nodes and SQL's monitoring views request from this node.
final class DiagnosticReporter {
  private let node: Node
  private let inbox: Inbox
  private let lanes: Lanes
  private let sql: any SQLReports
  private let clients: Clients
  /// Nil in all lanes but lane 0.
  private let traffic: TrafficRecorder?

  init(node: Node, inbox: Inbox, lanes: Lanes, sql: any SQLReports, clients: Clients, traffic: TrafficRecorder?) {
    self.node = node
    self.inbox = inbox
    self.lanes = lanes
    self.sql = sql
    self.clients = clients
    self.traffic = traffic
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
        try lanes.gather({ $0.reporter.sql.activity(includesHeldLocks: includesHeld) }) {
          finish(Reply(outcome: .result, body: LaneReports.merge($0)))
        }
      case .tableSizes:
        let tables = DiagnosticRequest.numbers(in: query.argument).map { TableID($0) }
        try lanes.gather({ $0.reporter.node.measure(tables) }) { (reports: [[[UInt8]]]) in
          var json = JSONObjectWriter()
          json.add("rows", Array(reports.joined()))
          finish(Reply(outcome: .result, body: json.finish()))
        }
      case .usage where query.argument.isEmpty:
        try lanes.gather({ $0.reporter.storageUsage }) { (rows: [[UInt8]]) in
          var json = JSONObjectWriter()
          json.add("rows", rows)
          finish(Reply(outcome: .result, body: json.finish()))
        }
      case .workload:
        try lanes.gather({ $0.diagnostics.workload($0.reporter.workload) }) {
          finish(Reply(outcome: .result, body: Diagnostics.merge($0)))
        }
      case .capacity:
        try lanes.gather({ $0.diagnostics.space }) { (spaces: [(dataBytes: UInt64, availableBytes: UInt64?)]) in
          var row = JSONObjectWriter()
          row.add("lanes", UInt64(spaces.count))
          row.add("data_bytes", spaces.reduce(UInt64(0)) { $0 + $1.dataBytes })
          if let bytes = spaces.compactMap({ $0.availableBytes }).min() { row.add("available_bytes", bytes) }
          var json = JSONObjectWriter()
          json.add("rows", [row.finish()])
          finish(Reply(outcome: .result, body: json.finish()))
        }
      case .watches:
        try lanes.gather({ WatchCensus(of: $0.clients.connections, at: $0.clients.clock.now) }) {
          (all: [WatchCensus]) in
          finish(Reply(outcome: .result, body: WatchCensus(merging: all).json))
        }
      case .trafficTotals:
        guard let traffic else { return finish(report(for: query)) }
        try traffic.reportTotals(then: finish)
      case .trafficHistory: finish(traffic?.reportHistory() ?? report(for: query))
      case .events:
        var json = JSONObjectWriter()
        json.add("rows", lanes.group.eventLog.rows)
        finish(Reply(outcome: .result, body: json.finish()))
      default: finish(report(for: query))
      }
    } catch { finish(Reply(error)) }
  }

  /// The work of this lane's page cache and log, as a JSON object. Its members are named after the columns of SQL's statistics views.
  private var storageUsage: [UInt8] {
    // PostgreSQL's blocks have 8 KiB.
    let blocksPerPage = UInt64(Store.pageBytes >> 13)
    let journal = node.journalStatistics
    var row = JSONObjectWriter()
    row.add("blks_hit", node.pageCache.hits &* blocksPerPage)
    row.add("blks_read", node.statistics.pageMisses &* blocksPerPage)
    row.add("checksum_failures", node.statistics.corruptReplicasFound)
    row.add("checkpoints_req", node.statistics.checkpoints)
    row.add("wal_records", journal.recordsWritten)
    row.add("wal_bytes", journal.bytesWritten)
    row.add("wal_write", journal.blocksWritten)
    return row.finish()
  }

  private func report(for query: DiagnosticQuery) -> Reply {
    sql.report(for: query)
      ?? Reply(Problem(.notSupported, "Node \(node.settings.me.node.host) does not have this report. Upgrade it."))
  }

  /// Describes this lane's clients for one report.
  var workload: any ClientWorkload {
    let limits = clients.limits
    let connections = clients.connections
    let others = lanes.otherConnections
    return sql.workload(
      laneUsage: clients.http.feeds.pool.usage + clients.http.watches.pool.usage + clients.keyWatches.hub.usage
        + clients.sql.usage + clients.admission.scanUsage,
      processUsage: [
        LimitUsage("connections", connections.clientCount + others.count, of: limits.connectionsMax),
        LimitUsage("connection-memory", connections.clientBytes + others.bytes, of: limits.connectionBytesMax),
      ])
  }
}
