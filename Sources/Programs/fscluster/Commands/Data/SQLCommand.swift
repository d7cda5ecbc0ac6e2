import ArgumentParser
import FSAdmin
import FSEncoding
import FileStoreClient
import Glibc

/// `fscluster sql [-c STATEMENT]`: a small shell for machines without psql.
struct SQLCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "sql", abstract: "Run SQL statements, each as a transaction of its own.",
    discussion: """
      Without -c, statements are read from standard input. A line that ends with a semicolon ends a statement. \
      Use psql for transaction blocks and COPY.

      Example: fscluster sql -c 'select section, count(*) from packages group by 1'
      """)

  @Option(name: [.customShort("c"), .long], help: "Run this statement and exit.") var command: String?
  @Option(help: "The database (default: filestore).") var database: String?
  @Flag(help: "Retry each statement with an idempotency key, so that it takes effect once.") var once = false
  @Flag(help: "Print each result as JSON.") var json = false
  @OptionGroup var connection: ConnectionOptions

  /// The longest timeout that a node accepts.
  private static let timeoutMilliseconds: UInt32 = 120_000

  func run() throws(CommandError) {
    let cluster = try Cluster(connection.clientConfiguration())
    if let command { return try run(command, on: cluster) }
    let isInteractive = isatty(0) == 1
    var statement = ""
    while true {
      if isInteractive { Console.write(Array((statement.isEmpty ? "sql> " : "...> ").utf8), to: 2) }
      guard let line = readLine(strippingNewline: false) else { break }
      if !statement.isEmpty || !line.allSatisfy(\.isWhitespace) { statement += line }
      guard line.last(where: { !$0.isWhitespace }) == ";" else { continue }
      do { try run(statement, on: cluster) } catch {
        guard isInteractive else { throw error }
        Console.note(error.text)
      }
      statement = ""
    }
    if !statement.isEmpty { try run(statement, on: cluster) }
  }

  private func run(_ statement: String, on cluster: Cluster) throws(CommandError) {
    var body = JSONObjectWriter()
    body.add("statement", statement)
    if let database { body.add("database", database) }
    var request = ClientRequest(.post, "/v1/sql", body: body.finish())
    (request.timeoutMilliseconds, request.attemptMilliseconds) = (Self.timeoutMilliseconds, Self.timeoutMilliseconds)
    request.usesIdempotencyKey = once
    let response = try cluster.response(to: request)
    if let problem = response.problem {
      throw problem.sqlState.map { .failed("the statement failed (SQLSTATE \($0))", next: problem.detail) }
        ?? Cluster.error(problem)
    }
    guard !json else { return Console.write(response.body + "\n".utf8, to: 1) }
    response.body.withUnsafeBytes { Self.lines(JSONPart($0)) }.forEach(Console.out)
  }

  private static func lines(_ result: JSONPart) -> [String] {
    let names = (result["columns"]?.elements ?? []).map { $0["name"]?.string ?? "" }
    let count = Pretty.count(Int(result["affected"]?.unsigned ?? 0), "row")
    guard !names.isEmpty else { return ["done, \(count) affected"] }
    let rows = (result["rows"]?.elements ?? []).map { row in
      row.elements.map { $0.isNull ? "NULL" : $0.string ?? String(decoding: $0.text, as: UTF8.self) }
    }
    return Pretty.table([names] + rows) + ["(\(Pretty.count(rows.count, "row")))"]
  }
}
