import FSAPI
import FSAdmin
import FSBackup
import FSFindings

/// The state of a cluster, and its text form for `fscluster status`.
///
/// Problems come first. The summary has at most 24 lines, however many shards, nodes and problems there are.
struct StatusReport {
  static let problemsMax = 5
  static let nodesMax = 7

  var cluster: ClusterInfo
  var nodes: [NodeList.Node]
  var change: NodeList.Change?
  /// Nil if the leader of the system shard did not respond.
  var running: RunningJobs?
  /// The diagnosis of each node that is down, by node name.
  var liveness: [String: Liveness] = [:]
  var warnings = WarningList()
  /// Nil if it could not be read.
  var check: StoredCheck?
  /// Likewise.
  var backups: RecordedBackups?

  /// Returns the summary or, if `verbose` is set, all problems, nodes and replicas.
  func lines(verbose: Bool = false) -> [String] {
    var sections: [[String]] = [
      problemLines(verbose: verbose) + uncheckedLines, overview(verbose: verbose), nodeTable(verbose: verbose),
    ]
    if verbose { sections.append(contentsOf: [replicaTable(), diskTable(), scrubTable(), memoryTable()]) }
    var result: [String] = []
    for section in sections where !section.isEmpty {
      if !result.isEmpty { result.append("") }
      result.append(contentsOf: section)
    }
    return result
  }

  // MARK: Problems

  /// All problems. Nodes that are down come first, because they usually cause the other problems.
  var problems: [String] {
    var reported = cluster.limits
    var result: [String] = []
    for node in nodes where node.state == "down" {
      let subject = "\(node.id) at \(node.hostAndPort) "
      let state: String = liveness[node.id]?.text ?? node.state
      var line = "\(subject)is \(state)"
      // This line replaces the server's line about the same node, but keeps its detail after the semicolon.
      if let index = reported.firstIndex(where: { $0.hasPrefix(subject) }) {
        let original = reported.remove(at: index)
        if let semicolon = original.firstIndex(of: ";") { line += String(original[semicolon...]) }
      }
      result.append(line)
    }
    result.append(contentsOf: reported)
    // Health and nodes come from separate requests, so the cause may have disappeared in between.
    if result.isEmpty, cluster.health != "ok" { result = ["the cluster reported its health as \(cluster.health)"] }
    if let problem = check?.problem { result.append(problem) }
    return result + warnings.warnings.map { Phrase.printable("\($0.cause) \($0.remedy)") }
  }

  /// A line if the warnings are incomplete for another reason than a node that is down.
  private var uncheckedLines: [String] {
    let subject = "Locks, snapshots and limits were not checked"
    if let error = warnings.error { return [Pretty.printable("\(subject): \(error)")] }
    let missing = nodes.filter { $0.state != "down" && warnings.missing.contains($0.id) }.map(\.id)
    return missing.isEmpty ? [] : ["\(subject) on \(missing.joined(separator: ", ")). Run `fscluster doctor`."]
  }

  private func problemLines(verbose: Bool) -> [String] {
    let all = problems
    if all.isEmpty { return ["No problems detected."] }
    let count = verbose ? all.count : min(all.count, Self.problemsMax)
    var result = ["Problems:"]
    for problem in all.prefix(count) { result.append("- " + Pretty.printable(problem)) }
    if count < all.count { result.append(Self.omitted(all.count - count)) }
    return result
  }

  private static func omitted(_ count: Int) -> String { "… and \(Pretty.count(count)) more (--verbose shows all)" }

  // MARK: Summary

  private var health: String {
    if cluster.health == "down" {
      guard cluster.leader != nil, let subjects = cluster.unavailable else {
        return "unavailable: no leader has a quorum"
      }
      return Pretty.printable("unavailable: " + HealthProblem.noQuorum(subjects: subjects).summary)
    }
    if cluster.failuresTolerated < 1 { return "\(cluster.health), cannot tolerate a node failure" }
    return "\(cluster.health), tolerates \(Pretty.count(cluster.failuresTolerated, "node failure"))"
  }

  private func overview(verbose: Bool) -> [String] {
    var result = ["cluster \(cluster.name)  \(health)  version \(cluster.version)"]
    if verbose { result.append("id \(cluster.id)") }
    let history = warnings.historySeconds.map { "; history reaches back \(Pretty.seconds(Double($0)))" }
    result.append(shardSummary + (history ?? ""))
    let databases = DatabaseSummary(databases: cluster.databases ?? [])
    result += verbose ? databases.table : databases.line
    if let change { result.append(MembersCommand.describe(change)) }
    if let running, !running.balanced {
      result.append("Not balanced yet: \(running.progress)\(running.progress.hasSuffix(".") ? "" : ".")")
    }
    var found: UInt64 = 0
    var rewritten: UInt64 = 0
    for node in nodes {
      guard let scrub = node.scrub else { continue }
      found += scrub.damageFound
      rewritten += scrub.damageRewritten
    }
    if found > 0 { result.append("Scrub: damage found \(found), rewritten \(rewritten).") }
    if let line = warnings.evictionSummary { result.append(line) }
    if let line = check?.summary(at: .now) { result.append(line) }
    if let line = backups?.summary(at: BackupPoint.currentTime) { result.append(line) }
    return result
  }

  /// Counts only what the responding nodes report.
  private var shardSummary: String {
    let replicas: [NodeList.Replica] = nodes.flatMap { $0.replicas }
    var shards: Set<UInt64> = []
    var led: Set<UInt64> = []
    for replica in replicas {
      shards.insert(replica.shard)
      if replica.role == "leader" { led.insert(replica.shard) }
    }
    let counts = "\(Pretty.count(shards.count, "shard")), \(Pretty.count(replicas.count, "replica")) online"
    let leaderless = shards.count - led.count
    return leaderless == 0 ? counts : "\(counts), \(Pretty.count(leaderless, "shard")) without a leader"
  }

  private func displayState(of node: NodeList.Node) -> String {
    if let diagnosis = liveness[node.id] { return diagnosis.state.rawValue }
    guard node.state == "up", let scheduled = running?.state(of: node.id) else { return node.state }
    // The node's own report is newer than the scheduler's view that it is down.
    return scheduled == "down" || scheduled == "dead" ? node.state : scheduled
  }

  private func nodeTable(verbose: Bool) -> [String] {
    var shown = nodes
    if !verbose, nodes.count > Self.nodesMax {
      let unhealthy = nodes.filter { displayState(of: $0) != "up" }
      let healthy = nodes.filter { displayState(of: $0) == "up" }
      shown = Array((unhealthy + healthy).prefix(Self.nodesMax))
    }
    var table = [["node", "address", "state", "member", "leads", "data", "log"]]
    for node in shown {
      let leaders = node.replicas.filter { $0.role == "leader" }.count
      let leads: String = node.replicas.isEmpty ? "-" : "\(leaders) of \(node.replicas.count)"
      let member: String = node.member ?? "-"
      let data = Self.size(node.disk?.data)
      let log = Self.size(node.replicas.first?.logBytes)
      table.append([node.id, node.address, displayState(of: node), member, leads, data, log])
    }
    var result = Pretty.table(table, right: [5, 6])
    if shown.count < nodes.count { result.append(Self.omitted(nodes.count - shown.count)) }
    return result
  }

  private static func size(_ bytes: UInt64?) -> String {
    guard let bytes else { return "-" }
    return Pretty.bytes(bytes)
  }

  // MARK: Details

  /// Returns one row per replica, ordered by shard and then by node.
  private func replicaTable() -> [String] {
    var rowsByShard: [UInt64: [[String]]] = [:]
    for node in nodes {
      for replica in node.replicas {
        let name: String = replica.table ?? "(system)"
        let hash: String = replica.stateHash ?? "-"
        let rows: String = replica.rows.map { Pretty.count(Int(clamping: $0)) } ?? "-"
        let row: [String] = [
          "\(replica.shard)", name, node.id, replica.role, "\(replica.term)", "\(replica.appliedIndex)", hash, rows,
        ]
        rowsByShard[replica.shard, default: []].append(row)
      }
    }
    var table = [["shard", "table", "node", "role", "term", "applied", "state hash", "entries"]]
    for shard in rowsByShard.keys.sorted() { table.append(contentsOf: rowsByShard[shard, default: []]) }
    return table.count > 1 ? Pretty.table(table, right: [0, 4, 5, 7]) : []
  }

  private func diskTable() -> [String] {
    var table = [["disk", "data", "garbage", "free", "log", "limit"]]
    for node in nodes {
      guard let disk = node.disk else { continue }
      let bytes = [disk.data, disk.garbage, disk.free, disk.log].map(Pretty.bytes)
      table.append([node.id] + bytes + [disk.limit.map(Pretty.bytes) ?? "none"])
    }
    return table.count > 1 ? Pretty.table(table, right: [1, 2, 3, 4, 5]) : []
  }

  private func scrubTable() -> [String] {
    var table = [["scrub", "state", "done", "passes", "last finished", "damage found", "rewritten"]]
    for node in nodes {
      guard let scrub = node.scrub else { continue }
      let last = scrub.finishedSecondsAgo.map { Pretty.seconds(Double($0)) + " ago" } ?? "-"
      table.append([
        node.id, scrub.state, scrub.percent.map { "\($0) %" } ?? "-", String(scrub.passes), last,
        String(scrub.damageFound), String(scrub.damageRewritten),
      ])
    }
    return table.count > 1 ? Pretty.table(table, right: [2, 3, 4, 5, 6]) : []
  }

  private func memoryTable() -> [String] {
    var table = [["memory", "resident", "budget"]]
    for node in nodes {
      guard let memory = node.memory else { continue }
      table.append([node.id, Pretty.bytes(memory.resident), Pretty.bytes(memory.budget)])
    }
    return table.count > 1 ? Pretty.table(table, right: [1, 2]) : []
  }
}
