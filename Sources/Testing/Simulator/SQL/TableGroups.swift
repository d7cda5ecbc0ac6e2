import FSEncoding
import FSPrimitives
import FSSQLTypes

/// Spreads the tables of all SQL workloads over several colocation groups, and moves some of them while they are in use.
///
/// The workloads do not know about it. Their checks must hold wherever a table is, so they also check statements and commits that
/// cross groups, and that a move loses no row. The seed decides which tables are together.
final class TableGroups {
  private unowned let clients: SQLClients

  /// Nil leaves the choice to `filestore.shard_by`.
  private static let groups: [String?] = [nil, "left", "right"]

  init(_ clients: SQLClients) { self.clients = clients }

  private var seed: UInt64 { clients.world.options.seed }

  /// The parameters of every session.
  var parameters: [(name: String, value: String)] {
    let byPartition = clients.focus == .partitions || clients.focus == .storage || seed % 127 % 3 > 0
    return [
      ("filestore.shard_by", byPartition ? "partition" : "schema"),
      ("filestore.max_groups", seed % 131 % 3 == 0 ? "1" : "128"),
    ]
  }

  /// Adds a group to each plain CREATE TABLE of a script. Partitioned tables, partitions and tables with options are left as they are.
  func placingTables(in script: String) -> String {
    guard script.contains("create table") else { return script }
    let statements = script.split(separator: ";" as Character, omittingEmptySubsequences: false)
    return statements.map { placingTable(in: String($0)) }.joined(separator: ";")
  }

  private func placingTable(in statement: String) -> String {
    let words: [String] = statement.split(whereSeparator: \.isWhitespace).map { String($0) }
    guard words.starts(with: ["create", "table"]), words.last?.hasSuffix(")") == true, !words.contains("partition"),
      !words.contains("as"),
      !zip(words, words.dropFirst()).contains(where: { $0 == "with" && $1.hasPrefix("(") }),
      let name = words.dropFirst(2).first(where: { !["if", "not", "exists"].contains($0) })
    else { return statement }
    let hash: UInt64 = withText("\(seed) \(name)") { stableHash($0) }
    guard let group = Self.groups[Int((hash >> 32) % UInt64(Self.groups.count))] else { return statement }
    return statement + " with (colocation = '\(group)')"
  }

  /// The tables whose workloads allow for a rewrite at any time.
  private var movableTables: [String] {
    switch clients.focus {
    case .mixed, .tables, .schema: ["accounts", "ledger", "items", "notes"]
    case .partitions: PartitionWorkload.tables
    case .slots: SlotWorkload.tables
    case .storage: ["tallies", "tally_indexed", "tally_rewritten"]
    default: []
    }
  }

  /// Sometimes moves a table, or begins to and rolls back.
  func act(_ connection: SQLConnection) throws(SQLError) {
    let tables = movableTables
    guard !tables.isEmpty, clients.phase == .primary, clients.random.chance(1, outOf: 25) else { return }
    let change = clients.pick(Self.groups).map { "set (colocation = '\($0)')" } ?? "reset (colocation)"
    let end = clients.random.chance(1, outOf: 5) ? "rollback" : "commit"
    try connection.query("begin; alter table \(clients.pick(tables)) \(change); \(end)")
  }
}
