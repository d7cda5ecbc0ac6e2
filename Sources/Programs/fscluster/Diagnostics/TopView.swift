import FSAdmin
import FSEncoding
import FSFindings

/// One screen of `fscluster top`.
struct TopView: Encodable {
  /// The rates and latencies of a node's last complete interval.
  struct Activity: Encodable {
    var cpuPercent: UInt64
    var requestsPerSecond: UInt64
    var commitsPerSecond: UInt64
    var abortsPerSecond: UInt64
    var reads: NodeDiagnostics.Latency
    var writes: NodeDiagnostics.Latency
    var logWrites: NodeDiagnostics.Latency

    init(_ interval: NodeDiagnostics.Interval) {
      func rate(_ count: UInt64) -> UInt64 { count * 1000 / max(1, interval.durationMs) }
      (cpuPercent, requestsPerSecond) = (rate(interval.cpuMs) / 10, rate(interval.requests))
      (commitsPerSecond, abortsPerSecond) = (rate(interval.commits), rate(interval.aborts))
      (reads, writes, logWrites) = (interval.reads, interval.writes, interval.logWrites)
    }
  }

  struct Node: Encodable {
    var node: String
    /// `up`, `draining`, `failed` or `unreachable`.
    var state: String
    var residentBytes: UInt64?
    var activity: Activity?
  }

  struct Table: Encodable {
    var table: String
    var requestsPerSecond: UInt64
  }

  struct Shard: Encodable {
    var shard: UInt64
    var table: String?
    var leader: String
    var load: UInt64
  }

  struct Statement: Encodable, Equatable {
    var node, pid, user, started, query: String

    /// Lists the running statements other than itself, oldest first.
    static let query = """
      select node::text, pid::text, usename::text, query_start::text, query from pg_stat_activity \
      where state = 'active' and pid <> pg_backend_pid() order by query_start limit \(rowsMax)
      """

    /// Parses the response of `POST /v1/sql` to `query`.
    static func all(in response: [UInt8]) -> [Statement] {
      let rows = response.withUnsafeBytes { body in
        (JSONPart(body)["rows"]?.elements ?? []).map { row in row.elements.map { $0.string ?? "" } }
      }
      return rows.filter { $0.count == 5 }.map {
        Statement(node: $0[0], pid: $0[1], user: $0[2], started: $0[3], query: $0[4])
      }
    }
  }

  private static let rowsMax = 10

  let nodes: [Node]
  /// Both are busiest first.
  let tables: [Table]
  let shards: [Shard]
  /// Nil if they could not be queried.
  let statements: [Statement]?

  init(_ survey: Survey, statements: [Statement]?) {
    self.statements = statements
    nodes =
      survey.reports.map {
        Node(
          node: $0.node, state: $0.state, residentBytes: $0.residentBytes, activity: $0.history.last.map(Activity.init))
      } + survey.silent.map { Node(node: $0.node, state: "unreachable") }
    var rates: [String?: UInt64] = [:]
    for entry in survey.reports.flatMap(\.load.tables) { rates[entry.table, default: 0] += entry.requestsPerSecond }
    let all = rates.map { Table(table: Phrase.tableName($0.key), requestsPerSecond: $0.value) }
    tables = Array(
      all.sorted { ($1.requestsPerSecond, $0.table) < ($0.requestsPerSecond, $1.table) }.prefix(Self.rowsMax))
    let led = survey.reports.flatMap { report in
      report.shards.map {
        Shard(shard: $0.shard, table: $0.table.map(Phrase.tableName), leader: report.node, load: $0.load)
      }
    }
    shards = Array(led.sorted { $0.load > $1.load }.prefix(Self.rowsMax))
  }

  var lines: [String] {
    func section(_ header: [String], _ rows: [[String]], right: Set<Int> = []) -> [String] {
      rows.isEmpty ? [] : [""] + Pretty.table([header] + rows, right: right)
    }
    let header = ["NODE", "STATE", "CPU", "MEMORY", "REQ/S", "COMMIT/S", "ABORT/S", "READ ms", "WRITE ms", "DISK ms"]
    let running = (statements ?? []).map { one in
      [
        one.node, one.pid, one.user, one.started,
        one.query.split(whereSeparator: \.isWhitespace).joined(separator: " "),
      ]
    }
    var lines = Pretty.table([header] + nodes.map(Self.row), right: Set(2..<header.count))
    lines.append("Latencies are the median and the 99th percentile over 5 s.")
    lines += section(["NODE", "PID", "USER", "STARTED", "STATEMENT"], running)
    lines += section(["TABLE", "REQ/S"], tables.map { [$0.table, Self.count($0.requestsPerSecond)] }, right: [1])
    lines += section(
      ["SHARD", "TABLE", "LEADER", "LOAD"],
      shards.map { ["\($0.shard)", $0.table ?? "(shared)", $0.leader, Self.count($0.load)] }, right: [3])
    return lines
  }

  private static func row(_ node: Node) -> [String] {
    guard let now = node.activity else {
      return [node.node, node.state, "-", node.residentBytes.map(Pretty.bytes) ?? "-"]
    }
    return [node.node, node.state, "\(now.cpuPercent)%", node.residentBytes.map(Pretty.bytes) ?? "-"]
      + [now.requestsPerSecond, now.commitsPerSecond, now.abortsPerSecond].map(count)
      + [now.reads, now.writes, now.logWrites].map(latency)
  }

  private static func count(_ number: UInt64) -> String { Pretty.count(Int(clamping: number)) }

  private static func latency(_ latency: NodeDiagnostics.Latency) -> String {
    func milliseconds(_ time: UInt64) -> String {
      time < 10_000 ? "\(time / 1000).\(time % 1000 / 100)" : "\(time / 1000)"
    }
    return latency.count == 0 ? "-" : "\(milliseconds(latency.medianUs))/\(milliseconds(latency.p99Us))"
  }
}
