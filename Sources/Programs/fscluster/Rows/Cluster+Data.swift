import FSAdmin
import FileStoreClient

// Requests of the commands that read and write rows and tables, whose errors have their own exit codes.

extension Cluster {
  /// Sends a request, and throws unless it succeeds. `notFound` is the error code that gets the exit code for "not
  /// found".
  func access(_ request: ClientRequest, notFound: String = "row-not-found") throws(CommandError) -> ClientResponse {
    let response = try self.response(to: request)
    guard let problem = response.problem else { return response }
    // A final error is also the outcome of earlier attempts, because they had the same idempotency key.
    let isUncertain = problem.retry == .unknown || response.mayHaveExecutedBefore && problem.retry != .never
    if isUncertain, request.method != .get {
      throw .failed("the request may or may not have been executed (\(problem.code))", next: problem.detail)
    }
    var error = Cluster.error(problem)
    if problem.code == notFound {
      error.outcome = .notFound
    } else if problem.code == "condition-failed" || problem.code == "table-exists" {
      error.outcome = .conditionFailed
    } else if [400, 403, 404, 413].contains(problem.status) {
      error.outcome = .usage
    }
    throw error
  }

  /// Writes one row exactly once, retrying across leader changes with an idempotency key.
  func write(
    _ method: ClientRequest.Method, _ key: RowKey, in table: String, row: [UInt8] = [], conditions: [Header]
  ) throws(CommandError) -> ClientResponse {
    var request = ClientRequest(method, key.target(in: table), body: row)
    request.headers = conditions
    request.usesIdempotencyKey = true
    return try access(request)
  }
}

extension ClientResponse {
  /// The row's version: its etag without the quotes.
  var version: String? { etag?.filter { $0 != "\"" } }
}

extension Header {
  static func ifMatch(_ version: UInt64) -> Header { Header("if-match", "\"\(version)\"") }
}

extension CommandError {
  /// Returns this error for a command that has already `done` something with `count` rows. It is no longer a usage
  /// error, which promises that nothing happened.
  func occurring(after count: Int, _ done: String) -> CommandError {
    guard count > 0 else { return self }
    return CommandError(
      outcome: outcome == .usage ? .failed : outcome,
      message: "stopped with \(Pretty.count(count, "row")) \(done): \(message)", next: next)
  }
}
