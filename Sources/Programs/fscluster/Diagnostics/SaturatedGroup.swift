import FSAdmin
import FSEncoding
import FSFindings

/// A colocation group that saturates its leader's lane, with the facts from which `doctor` chooses a remedy.
struct SaturatedGroup {
  /// A table that could be distributed, and the first column of its primary key. Both are written as in SQL.
  struct Candidate: Decodable {
    var database: String
    var table: String
    var column: String
  }

  var node: String
  var lane: NodeDiagnostics.SaturatedLane
  var name: String
  var busiestTenant: BusyTenant?
  /// The busiest table of the group, unless it is a partition.
  var candidate: Candidate?
  /// Whether the finding may name the tenant, which is row data.
  var showsKeys = false

  /// A tenant with this share of a group's calls is worth a group of its own.
  private static let largeShare = 0.25
  /// A tenant with this share would saturate that group too.
  private static let dominantShare = 0.8

  // MARK: - Advice

  var finding: Finding {
    var cause =
      "Lane \(lane.lane) of \(node) is saturated, mostly by the group \(name), whose shard \(lane.shard) it leads."
    let key = showsKeys ? busiestTenant?.tenant : nil
    if let tenant = busiestTenant {
      cause += " Its busiest tenant\(key.map { ", \($0)," } ?? "") has \(tenant.percent) % of its calls."
    }
    let advice =
      lane.hasSpareLane || isIndivisible ? remedy : "No other lane is idle, so add nodes or cores first. " + remedy
    return Finding(
      kind: .saturatedLane, nodes: [node], cause: cause, remedy: advice, table: busiestTenant?.table, key: key)
  }

  private var isIndivisible: Bool {
    busiestTenant.map { $0.modulus != nil && ($0.isolated || $0.share >= Self.dominantShare) } ?? false
  }

  private var remedy: String {
    guard !isIndivisible else {
      return "One tenant cannot be divided. Reduce its load, read from followers, or use faster cores."
    }
    if let tenant = busiestTenant, let modulus = tenant.modulus, let remainder = tenant.remainder {
      let options: [(name: String, value: String?)] = [("--database", tenant.database)]
      guard tenant.share >= Self.largeShare else {
        let split = AdvisedCommand(
          "fscluster split-group", [tenant.table, "\(remainder)/\(modulus)"], options: options)
        return "Divide the group in two with `\(split)`."
      }
      guard showsKeys else {
        return "Give that tenant a group of its own. `fscluster doctor --keys` prints the command."
      }
      let isolate = AdvisedCommand("fscluster isolate", [tenant.table, tenant.tenant], options: options)
      return "Give that tenant a group of its own with `\(isolate)`."
    }
    guard let candidate else {
      return "Divide the group's tables by tenant, or into more partitions. Docs/Operating/Scale-out.md describes how."
    }
    let distribute = AdvisedCommand(
      "fscluster distribute", ["\(candidate.table):\(candidate.column)"],
      options: [("--database", candidate.database), ("--dry-run", nil)])
    return "Spread its busiest table over several groups. `\(distribute)` shows the plan. Add the tables that its "
      + "transactions also use, check that the column identifies a tenant, and run it without --dry-run."
  }

  // MARK: - Gathering the facts

  /// Sends requests only if a lane is saturated. A shard outside a group is left out, because the scheduler splits it.
  static func all(in survey: Survey, _ cluster: Cluster) -> [SaturatedGroup] {
    let reports = survey.reports.filter { $0.saturatedLanes != nil }
    guard !reports.isEmpty, let shards = try? cluster.decode(ShardList.self, "/v1/shards").shards else { return [] }
    let tenants = BusyTenant.all(cluster)
    var groups: [SaturatedGroup] = []
    for report in reports {
      for lane in report.saturatedLanes ?? [] {
        let listed = shards.filter { $0.id == lane.shard }
        guard let name = listed.first?.colocation else { continue }
        var group = SaturatedGroup(node: report.node, lane: lane, name: name, showsKeys: report.keys != nil)
        group.busiestTenant = tenants.first { $0.group == name }
        let names = Set(listed.map(\.table))
        let tables = report.load.tables.filter { $0.table.map(names.contains) ?? false }
        let ranked = tables.sorted { $0.requestsPerSecond > $1.requestsPerSecond }.compactMap(\.table)
        group.candidate = ranked.first { !$0.hasSuffix("pg_catalog.catalog") }.flatMap { candidate(named: $0, cluster) }
        groups.append(group)
      }
    }
    return groups
  }

  /// `name` is that of a table or one of its indexes in a list of shards. One with quotes in it is not looked up.
  private static func candidate(named name: String, _ cluster: Cluster) -> Candidate? {
    let given = name.split(separator: "." as Character).map { String($0) }
    guard (1...3).contains(given.count), !name.utf8.contains(UInt8(ascii: "\"")) else { return nil }
    let parts = ["filestore", "public"].prefix(3 - given.count) + given
    let texts = parts.map {
      "pg_catalog.convert_from(pg_catalog.decode('\(Hex.encode(Array($0.utf8)))', 'hex'), 'UTF8')"
    }
    let query = """
      SELECT pg_catalog.current_database() AS database, pg_catalog.format('%I.%I', n.nspname, t.relname) AS "table", \
      pg_catalog.format('%I', a.attname) AS "column" \
      FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace \
      LEFT JOIN pg_catalog.pg_index i ON i.indexrelid = c.oid JOIN pg_catalog.pg_class t ON t.oid = coalesce(i.indrelid, c.oid) \
      JOIN pg_catalog.pg_index k ON k.indrelid = t.oid AND k.indisprimary \
      JOIN pg_catalog.pg_attribute a ON a.attrelid = t.oid AND a.attnum = k.indkey[0] \
      WHERE n.nspname = \(texts[1]) AND c.relname = \(texts[2]) AND t.relkind = 'r' AND NOT t.relispartition
      """
    return try? cluster.query(Candidate.self, query, in: parts.first).first
  }
}
