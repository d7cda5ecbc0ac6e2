/// Finds the hard limits that are nearly reached.
struct LimitRules {
  private static let nearPercent: UInt64 = 90
  private static let nearlyFullPercent: UInt64 = 80
  /// A detach is permanent, and a larger disk takes time to get.
  private static let largeDatabasePercent: UInt64 = 70
  /// Only the leader of the system shard reports these limits.
  private static let clusterLimits = [
    "pinned-snapshots", "subscriptions", "shards", "leases", "lease-deletions", "expiry-workers",
  ]

  let reports: [WorkloadReport]

  /// One finding per node and limit, even if several lanes are near it.
  var nearLimits: [Finding] {
    var findings: [Finding] = []
    for report in reports {
      var seen: Set = ["database-shard"]
      for usage in report.usage ?? [] where usage.role == nil && Self.reaches(usage, percent: Self.nearPercent) {
        if seen.insert(usage.limit).inserted { findings.append(describe(usage, in: report)) }
      }
      // The finding for the whole node already names the user.
      if !seen.contains("sql-memory"), let share = report.mostSqlMemory?.finding(on: report.node) {
        findings.append(share)
      }
    }
    return findings
  }

  /// One finding per node, limit and role, even if the role has reached its share in several lanes.
  var reachedShares: [Finding] {
    var findings: [Finding] = []
    for report in reports {
      var seen: Set<[String]> = []
      for usage in report.usage ?? [] {
        guard let role = usage.role, seen.insert([usage.limit, role]).inserted else { continue }
        let node = Self.clusterLimits.contains(usage.limit) ? nil : report.node
        findings.append(ReachedShare(role: role, usage: usage, node: node).finding)
      }
    }
    return findings
  }

  /// One finding for each shard of an SQL database that will lose a table if it keeps growing, the largest first.
  var largeDatabases: [Finding] {
    let usages: [WorkloadReport.Usage] = reports.flatMap { $0.usage ?? [] }
    let shards = usages.filter { $0.limit == "database-shard" && Self.reaches($0, percent: Self.largeDatabasePercent) }
    return shards.sorted { $0.used > $1.used }.map { usage in
      let database = usage.database.map { "Database \($0)" } ?? "A database"
      let limit = Phrase.size(bytes: usage.max)
      let when = usage.used > usage.max ? "That is over the limit of \(limit), so" : "From \(limit),"
      return Finding(
        kind: .nearLimit, nodes: [],
        cause: "\(database) has \(Phrase.size(bytes: usage.used)) in shard \(usage.shard ?? 0). "
          + "\(when) its largest tables leave that shard for good, and their commits become slower.",
        remedy:
          "Delete rows, raise `database-shard-size`, or if that is `auto`, enlarge the disk or `disk-limit` of the smallest node. "
          + "During an upgrade from 1.1, finalize it first. Or choose the tables that leave, with `fscluster detach`.")
    }
  }

  /// A node that is out of space reports that as a problem of its own.
  var nearlyFullDisks: [Finding] {
    reports.compactMap { report in
      let data = report.disk.dataBytes
      guard report.disk.shortage == nil, let left = report.disk.availableBytes,
        data * 100 > (data + left) * Self.nearlyFullPercent
      else { return nil }
      return Finding(
        kind: .fullDisk, nodes: [report.node],
        cause:
          "\(report.node) has \(Phrase.size(bytes: data)) of data, and space for only \(Phrase.size(bytes: left)) more.",
        remedy: "Enlarge its disk or `disk-limit`, add a node with `fscluster join`, or delete rows or tables.")
    }
  }

  private static func reaches(_ usage: WorkloadReport.Usage, percent: UInt64) -> Bool {
    Double(usage.used) * 100 >= Double(usage.max) * Double(percent)
  }

  private func describe(_ usage: WorkloadReport.Usage, in report: WorkloadReport) -> Finding {
    let nodes = Self.clusterLimits.contains(usage.limit) ? [] : [report.node]
    let amounts = [usage.used, usage.max].map { usage.limit.hasSuffix("-memory") ? Phrase.size(bytes: $0) : "\($0)" }
    let (unit, remedy) = Self.advice(on: usage.limit)
    var cause = "\(nodes.first ?? "The cluster") uses \(amounts[0]) of at most \(amounts[1]) \(unit)."
    if let culprit = largestUser(of: usage.limit, in: report) { cause += " " + culprit }
    let terminate = usage.limit == "sql-memory" ? report.mostSqlMemory?.session : nil
    return Finding(
      kind: .nearLimit, nodes: nodes, cause: cause,
      remedy: remedy + (terminate.map { " `select pg_terminate_backend(\($0.pid))` ends the session." } ?? ""))
  }

  private func largestUser(of limit: String, in report: WorkloadReport) -> String? {
    switch limit {
    case "connections":
      return report.mostSessions.map { "User \($0.user) has the most SQL sessions: \($0.count), with \($0.idle) idle." }
    case "sql-memory": return report.mostSqlMemory?.summary(on: report.node)
    case "locks":
      let holder = reports.flatMap(\.transactions).max { $0.locks ?? 0 < $1.locks ?? 0 }
      guard let holder, let count = holder.locks else { return nil }
      return "\(holder.title) of user \(holder.user) holds \(count) in the cluster."
    default: return nil
    }
  }

  static func advice(on limit: String) -> (unit: String, remedy: String) {
    switch limit {
    case "connections":
      ("connections", "Use smaller pools, set `idle_session_timeout`, or raise `connections` and the open file limit.")
    case "connection-memory": ("of memory for connections", "Close clients, or raise `connections`.")
    case "sql-memory":
      (
        "of memory for SQL",
        "Run fewer large statements at once, close cursors and prepared statements, or raise `memory`."
      )
    case "catalog-memory":
      ("of memory for the definitions of one database", "Drop unused objects, or raise `memory` or `catalog-memory`.")
    case "locks":
      ("row locks in one lane", "Lock fewer rows per transaction. `fscluster transactions` lists the holders.")
    case "transactions":
      ("open transactions in one lane", "End the idle ones that `fscluster transactions` lists, or use other nodes.")
    case "feeds": ("change feeds in one lane", "Close feeds, or use other nodes.")
    case "watches": ("watches of shards in one lane", "Close watches, or use other nodes.")
    case "watchers": ("watches of keys in one lane", "Close watches, or use other nodes.")
    case "watch-readers":
      ("readers for watches in one lane", "Watch fewer tables, use fewer roles, or use other nodes.")
    case "pinned-snapshots": ("pinned snapshots", "Release unused ones with `fscluster snapshots release`.")
    case "subscriptions": ("bookmarks", "Drop unused ones with `fscluster bookmarks drop`.")
    case "sql-requests":
      (
        "SQL statements over HTTP and gRPC in one lane",
        "Find them in pg_stat_activity, and end them with `pg_terminate_backend`."
      )
    case "row-sessions":
      (
        "sessions of the row API in one lane",
        "End the transaction for which they wait, which `fscluster transactions` lists, or make the table's triggers faster."
      )
    case "scans":
      ("scans in one lane", "Run fewer scans and lookups at once, or make the policies of their tables faster.")
    case "leases": ("leases", "Revoke unused ones. GET /v1/leases?all=true lists them.")
    case "lease-deletions":
      (
        "deletions of ended leases",
        "End the transactions that lock the leases' rows, or make the delete triggers of their tables faster."
      )
    case "expiry-workers": ("workers for expiry", "Make the delete triggers of its tables faster, or disable them.")
    case "shards": ("shards", "Drop unused tables, or merge shards.")
    default: (limit, "See the documentation of that node's release.")
    }
  }
}
