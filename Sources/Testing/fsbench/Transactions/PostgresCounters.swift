import Foundation

/// Runs and verifies the hot-row workload on PostgreSQL, using pgbench and psql.
struct PostgresCounters {
  struct Result {
    var commits: Int
    /// Commits per second, without the time to connect.
    var perSecond: Double
  }

  private static let table = "fsbench_counters"
  private static let script = """
    BEGIN ISOLATION LEVEL READ COMMITTED;
    SELECT value FROM \(table) WHERE key = 0 FOR UPDATE \\gset
    UPDATE \(table) SET value = :value + 1 WHERE key = 0;
    COMMIT;

    """

  private let primary: String
  private let settings: CounterSettings
  private let pgbench: Program
  private let psql: Program

  /// Replaces the table of counters.
  ///
  /// - Parameter primary: A libpq connection string.
  init(_ primary: String, settings: CounterSettings) throws(BenchError) {
    self.primary = primary
    self.settings = settings
    pgbench = try Program("pgbench", package: "postgresql")
    psql = try Program("psql", package: "postgresql-client")
    _ = try query(
      """
      SET client_min_messages = warning;
      DROP TABLE IF EXISTS \(Self.table);
      CREATE TABLE \(Self.table) (key bigint PRIMARY KEY, value bigint NOT NULL);
      INSERT INTO \(Self.table) SELECT generate_series(0, \(settings.rows - 1)), 0;
      ANALYZE \(Self.table);
      """)
  }

  /// - Throws: `.failed` if a transaction aborts, or if the sum does not rise by the number of commits.
  func incrementHotRow() throws(BenchError) -> Result {
    let scratch = try Scratch(under: NSTemporaryDirectory())
    defer { withExtendedLifetime(scratch) {} }
    let file = "\(scratch.path)/hot-row.sql"
    do { try Self.script.write(toFile: file, atomically: false, encoding: .utf8) } catch {
      throw .failed("could not write \(file): \(error)")
    }
    let before = try sum()
    let output = try pgbench.output([
      "--no-vacuum", "--protocol=prepared", "--client=\(CounterSettings.hotRowClients)",
      "--time=\(settings.seconds)", "--file=\(file)", primary,
    ])
    let result = try Self.parse(String(decoding: output, as: UTF8.self))
    try sum().verify(since: before, commits: result.commits, in: "PostgreSQL")
    return result
  }

  /// Parses the report of pgbench 15 or later.
  ///
  /// - Throws: `.failed` if a line is missing or a transaction has failed.
  static func parse(_ output: String) throws(BenchError) -> Result {
    func word(after start: String) -> String {
      let line = output.split(separator: "\n").first { $0.hasPrefix(start) } ?? ""
      return String(line.dropFirst(start.count).prefix { $0 != " " })
    }
    guard let commits = Int(word(after: "number of transactions actually processed: ")),
      let failures = Int(word(after: "number of failed transactions: ")), let rate = Double(word(after: "tps = "))
    else { throw .failed("could not parse pgbench's output:\n\(output)") }
    guard failures == 0 else { throw .failed("PostgreSQL: \(failures) transactions failed") }
    return Result(commits: commits, perSecond: rate)
  }

  private func sum() throws(BenchError) -> CounterSum {
    let output = try query("SELECT count(*), sum(value) FROM \(Self.table)")
    let numbers = output.split { !$0.isNumber }.compactMap { UInt64($0) }
    guard numbers.count == 2 else { throw .failed("could not parse psql's output:\n\(output)") }
    return CounterSum(rows: numbers[0], value: numbers[1])
  }

  private func query(_ sql: String) throws(BenchError) -> String {
    let output = try psql.output(["--no-psqlrc", "--quiet", "--tuples-only", "--no-align", "--command", sql, primary])
    return String(decoding: output, as: UTF8.self)
  }
}
