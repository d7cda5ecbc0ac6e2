import ArgumentParser
import FSAdmin

/// `fscluster sizes`: prints the view `fs_sizes` of each database (Docs/Operating/Sizes.md).
struct SizesCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "sizes",
    abstract: "Show the size of each table and index.",
    discussion: """
      It also names those that would shrink if they were rebuilt.

      A size is the disk space of the pages in one replica, and includes all partitions. Sizes and savings are \
      estimated from samples. The exit code is 4 if the database does not exist, or no table matches.

      Example: fscluster sizes --database shop
      """)

  @Option(help: ArgumentHelp("List only this database.", valueName: "name")) var database: String?
  @Option(help: ArgumentHelp("List only the tables of this schema.", valueName: "name")) var schema: String?
  @Option(help: ArgumentHelp("List only the tables with this name, and their indexes.", valueName: "name"))
  var table: String?
  @Flag(help: "Print the result as JSON.") var json = false
  @OptionGroup var connection: ConnectionOptions

  /// Bounds the duration and the result of one statement.
  private static let tablesPerQuery = 16
  /// The longest timeout that a node accepts.
  private static let timeoutMilliseconds: UInt32 = 120_000

  func run() throws(CommandError) {
    let cluster = try Cluster(connection.clientConfiguration())
    var tables: [[RelationSize]] = []
    for name in try databases(of: cluster) {
      let oids = try chosenTables(in: name, cluster)
      for start in stride(from: 0, to: oids.count, by: Self.tablesPerQuery) {
        tables += try sizes(of: Array(oids[start...].prefix(Self.tablesPerQuery)), in: name, cluster)
      }
    }
    guard !tables.isEmpty || schema == nil && table == nil else {
      throw CommandError(
        outcome: .notFound, message: "no table matches", next: "A partition is listed under the name of its table.")
    }
    let report = SizeReport(tables)
    Console.out(json ? Console.json(report) : report.lines.joined(separator: "\n"))
  }

  private func databases(of cluster: Cluster) throws(CommandError) -> [String] {
    struct Row: Decodable { var datname: String }
    if let database { return [database] }
    let statement = """
      SELECT datname FROM pg_catalog.pg_database WHERE datallowconn AND pg_catalog.has_database_privilege(oid, 'CONNECT') \
      ORDER BY 1
      """
    return try cluster.query(Row.self, statement).map { $0.datname }
  }

  /// The view measures nothing for this query, because it reads no size.
  private func chosenTables(in database: String, _ cluster: Cluster) throws(CommandError) -> [Int] {
    struct Row: Decodable { var id: Int }
    var statement = "SELECT relid::int8 AS id FROM pg_catalog.fs_sizes WHERE relid = table_relid"
    if let schema { statement += " AND schema_name = \(RewriteOptions.literal(schema))" }
    if let table { statement += " AND name = \(RewriteOptions.literal(table))" }
    do {
      return try cluster.query(Row.self, statement + " ORDER BY schema_name, name", in: database).map { $0.id }
    } catch {
      guard error.outcome == .notFound, error.next?.contains("fs_sizes") == true else { throw error }
      throw .usage("this node's release cannot list sizes", next: "Upgrade all nodes first.")
    }
  }

  /// Returns each table that still exists, followed by its indexes.
  private func sizes(of oids: [Int], in database: String, _ cluster: Cluster) throws(CommandError) -> [[RelationSize]] {
    let statement = """
      SELECT pg_catalog.current_database() AS database, schema_name AS schema, table_name AS "table", name, kind, partitions, \
      bytes, saving, rebuild, pg_catalog.format('%I.%I', schema_name, table_name) AS qualified FROM pg_catalog.fs_sizes \
      WHERE table_relid IN (\(oids.map { "\($0)::oid" }.joined(separator: ", "))) \
      ORDER BY schema_name, table_name, relid <> table_relid, bytes DESC, name
      """
    let rows = try cluster.query(
      RelationSize.self, statement, in: database, timeoutMilliseconds: Self.timeoutMilliseconds)
    var tables: [[RelationSize]] = []
    for row in rows {
      if row.isIndex, !tables.isEmpty { tables[tables.count - 1].append(row) } else { tables.append([row]) }
    }
    return tables
  }
}
