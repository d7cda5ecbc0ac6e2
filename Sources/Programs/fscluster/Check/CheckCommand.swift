import ArgumentParser
import FSAdmin
import FSSchema
import FileStoreClient
import Glibc

/// `fscluster check`: pins a snapshot, and has the nodes check the data at that snapshot, one step after another.
struct CheckCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "check",
    abstract: "Check that rows, indexes and constraints agree.",
    discussion: """
      Exits with 3 if it finds a problem.

      The check reads one snapshot, takes no locks and repairs nothing. Each problem is printed with its rows and its \
      remedy. It needs a superuser. The exit code is 1 if there is no problem but some object could not be checked, and \
      4 if the database or the table does not exist.

      Example: fscluster check --database shop --table orders
      """)

  @Option(help: ArgumentHelp("Check only this database, or a table of it.", valueName: "name")) var database: String?
  @Option(help: ArgumentHelp("The schema of the table (default: public).", valueName: "name")) var schema: String?
  @Option(help: ArgumentHelp("Check only this table and its partitions.", valueName: "name")) var table: String?
  @Option(help: ArgumentHelp("Give up an index or a constraint whose function runs for this long.", valueName: "time"))
  var functionTimeout = "60s"
  @Option(help: ArgumentHelp("Instead of checking, drop a stored table that nothing owns.", valueName: "name"))
  var dropStorage: String?
  @Flag(help: "Do not ask for confirmation.") var yes = false
  @Flag(help: "Print the result as JSON.") var json = false
  @OptionGroup var connection: ConnectionOptions

  private struct Start: Encodable {
    var snapshot: String
    var database: String?
    var schema: String?
    var table: String?
  }

  private struct Step: Decodable {
    var cursor: String?
    var problems: [CheckResult.Problem]?
    var notes: [CheckResult.Note]?
    var totals: CheckResult.Totals?
    var share: Double?
    var unfinished: String?
    var stored: Bool?
  }

  /// How long the snapshot stays pinned if the command is killed.
  private static let leaseSeconds: UInt64 = 60
  /// A step only reads, so it is repeated while a node or a shard is unavailable.
  private static let attemptsMax = 5

  func validate() throws {
    if schema != nil, table == nil { throw ValidationError("--schema requires --table.") }
    if dropStorage != nil, database ?? table != nil {
      throw ValidationError("--drop-storage takes no database or table.")
    }
  }

  func run() throws(CommandError) {
    guard let seconds = Lifetime.seconds(functionTimeout), (1...60).contains(seconds) else {
      throw .usage("--function-timeout must be between 1s and 60s")
    }
    let configuration = try connection.clientConfiguration()
    let cluster = try Cluster(configuration)
    if let dropStorage { return try drop(dropStorage, on: cluster) }
    let result: CheckResult
    do throws(CommandError) {
      result = try SnapshotLease.withSnapshot(
        of: cluster, configuration: configuration, seconds: Self.leaseSeconds, onFailure: {}
      ) { (snapshot) throws(CommandError) in
        // A node gives one transaction half of a request's time.
        try check(at: snapshot, on: cluster, timeoutMilliseconds: UInt32(seconds * 2_000))
      }
    } catch {
      // For the snapshot, the node advises a grant of fs_backup. That role can read all data, and still cannot check it.
      guard error.message.hasPrefix("the request failed (403 ") else { throw error }
      throw .failed(error.message, next: "Only a superuser can check the data.")
    }
    Console.out(json ? Console.json(result) : result.summary)
    if result.totals.problems > 0 { throw .silent(.degraded) }
    if result.totals.unchecked > 0 { throw .silent(.failed) }
  }

  private func check(at snapshot: String, on cluster: Cluster, timeoutMilliseconds: UInt32) throws(CommandError)
    -> CheckResult
  {
    var meter = ProgressMeter(title: "checking", unit: "rows and entries")
    defer { meter.clear() }
    var result = CheckResult(snapshot: snapshot)
    let start = Start(snapshot: snapshot, database: database, schema: schema, table: table)
    var step = try send(start, to: "/v1/check", on: cluster, timeoutMilliseconds: timeoutMilliseconds)
    var announced: String?
    while let cursor = step.cursor {
      let previous = step.unfinished
      step = try send(["cursor": cursor], to: "/v1/check/steps", on: cluster, timeoutMilliseconds: timeoutMilliseconds)
      let problems = (step.problems ?? []).map { $0.withCommand }
      let notes = step.notes ?? []
      result.problems += problems
      result.notes += notes
      // An interrupted check has then shown what it has found.
      if !json, !problems.isEmpty || !notes.isEmpty {
        meter.clear()
        Console.out(CheckResult.lines(of: problems, notes).joined(separator: "\n"))
      }
      // The operator must be able to tell which table takes the time.
      if let table = step.unfinished, table == previous, table != announced {
        meter.clear()
        Console.note("checking \(Pretty.printable(table))")
        announced = table
      }
      result.totals = step.totals ?? result.totals
      meter.update(count: result.totals.rows + result.totals.entries, share: step.share)
    }
    result.stored = step.stored ?? false
    result.seconds = meter.elapsed
    return result
  }

  private func drop(_ name: String, on cluster: Cluster) throws(CommandError) {
    let printable = Pretty.printable(name)
    if !yes {
      let danger = "dropping \(printable) permanently deletes all its rows"
      try Console.confirm(by: "drop", "Type drop to confirm: \(danger).", orThrow: .usage(danger, next: "Pass --yes."))
    }
    let response = try cluster.response(to: ClientRequest(.delete, "/v1/check/storage/\(URLText.encoded(name))"))
    if let problem = response.problem { throw Self.error(problem) }
    Console.out(json ? Console.json(["result": "dropped"]) : "dropped stored table \(printable)")
  }

  private func send(_ body: some Encodable, to path: String, on cluster: Cluster, timeoutMilliseconds: UInt32)
    throws(CommandError) -> Step
  {
    var request = ClientRequest(.post, path, body: Array(Console.json(body).utf8), isSafeToRetry: true)
    request.headers = [Header("content-type", "application/json")]
    request.timeoutMilliseconds = timeoutMilliseconds
    request.attemptMilliseconds = timeoutMilliseconds
    var attempts = 0
    while true {
      let response = try cluster.response(to: request)
      guard let problem = response.problem else { return try Cluster.decode(Step.self, response.body, of: path) }
      attempts += 1
      let isTransient = problem.status >= 500 || problem.code == "serialization-failure"
      guard isTransient, attempts < Self.attemptsMax else { throw Self.error(problem) }
      sleep(1)
    }
  }

  private static func error(_ problem: ClientProblem) -> CommandError {
    guard problem.status == 404 else { return Cluster.error(problem) }
    guard !problem.detail.hasPrefix("Unknown path") else {
      return .usage("this node's release has no check", next: "Upgrade all nodes first.")
    }
    return CommandError(
      outcome: .notFound, message: "not found", next: Pretty.printable(problem.detail))
  }
}
