import FSAdmin

/// The output of `fscluster shards --groups`: each colocation group with its tables, and the statements that cross groups.
struct GroupReport: Encodable {
  struct Group: Encodable {
    var name: String
    var shard: UInt64
    var leader: String?
    var replicas: [ShardList.Shard.Replica]?
    var bytes: UInt64?
    var requestsPerSecond: UInt64?
    var tables: [String] = []
  }

  struct Statement: Codable {
    var database: String?
    var query: String
    var calls: Int
    /// The calls that used several groups.
    var crossing: Int

    static let query = """
      SELECT database, min(query) AS query, sum(calls)::int8 AS calls, sum(cross_group_calls)::int8 AS crossing \
      FROM fs_statement_statistics GROUP BY database, fingerprint HAVING sum(cross_group_calls) > 0 ORDER BY 4 DESC LIMIT 10
      """
  }

  /// In the order of their creation.
  private(set) var groups: [Group] = []
  /// The most frequent first. Nil if they could not be queried.
  let crossingStatements: [Statement]?
  let busiestTenants: [BusyTenant]

  private static let tablesShown = 4
  private static let queryCharactersMax = 100

  init(_ shards: [ShardLine], crossing statements: [Statement]?, tenants: [BusyTenant] = []) {
    busiestTenants = tenants
    crossingStatements = statements
    let byShard = Dictionary(grouping: shards.filter { $0.colocation != nil }, by: \.id)
    for id in byShard.keys.sorted() {
      guard let lines = byShard[id], let first = lines.first, let name = first.colocation else { continue }
      groups.append(
        Group(
          name: name, shard: id, leader: first.leader, replicas: first.replicas, bytes: first.bytes,
          requestsPerSecond: first.requestsPerSecond, tables: lines.map(\.table)))
    }
  }

  var lines: [String] {
    let head = ["group", "shard", "leader", "replicas", "bytes", "requests/s", "tables and indexes"]
    let table = Pretty.listing(head, groups.map(Self.cells), right: [1, 4, 5], ifEmpty: "No groups.")
    return table + [""] + statementLines
  }

  private static func cells(of group: Group) -> [String] {
    var tables = group.tables.prefix(tablesShown).joined(separator: ", ")
    if group.tables.count > tablesShown { tables += " and \(Pretty.count(group.tables.count - tablesShown)) more" }
    let size = group.bytes.map(Pretty.bytes) ?? "-"
    let load = group.requestsPerSecond.map { Pretty.count(Int(clamping: $0)) } ?? "-"
    return [group.name, String(group.shard), group.leader ?? "-", ShardLine.text(group.replicas), size, load, tables]
  }

  private var statementLines: [String] {
    guard let statements = crossingStatements else { return ["The statistics of statements are not available."] }
    guard !statements.isEmpty else { return ["No statement has crossed groups."] }
    let rows = statements.map { statement -> [String] in
      let query = statement.query.split(whereSeparator: \.isWhitespace).joined(separator: " ")
      return [
        Pretty.count(statement.crossing), Pretty.count(statement.calls), statement.database ?? "-",
        String(query.prefix(Self.queryCharactersMax)),
      ]
    }
    return Pretty.table([["across groups", "calls", "database", "statement"]] + rows, right: [0, 1])
  }
}
