import FSAdmin
import FileStoreClient
import Glibc

// Starting, listing and waiting for online rewrites. The cluster drives a job, independently of the command that started it.

extension Cluster {
  /// How long a wait continues while the job's state cannot be read, in seconds.
  private static let outageMax = 120.0

  /// Returns the jobs of all databases that the caller may see, oldest first.
  func rewrites(ended: Bool) throws(CommandError) -> [RewriteInfo] {
    let statement =
      "SELECT * FROM pg_catalog.fs_all_rewrites WHERE (finished_at IS NOT NULL) = \(ended) ORDER BY started_at"
    do { return try query(RewriteInfo.self, statement) } catch {
      // A node of release 1.2 lacks the view.
      guard error.outcome == .notFound else { throw error }
      return []
    }
  }

  func rewrite(_ id: RewriteID) throws(CommandError) -> RewriteInfo {
    let statement = "SELECT * FROM pg_catalog.fs_rewrites WHERE id = \(id.number)"
    guard let job = try query(RewriteInfo.self, statement, in: id.database).first else {
      throw CommandError(
        outcome: .notFound, message: "there is no job \(id) of your tables", next: "See `fscluster jobs --ended`.")
    }
    return job
  }

  /// Calls one of the procedures that change a job. `arguments` follow the job's id.
  func control(_ id: RewriteID, with procedure: String, _ arguments: [String] = []) throws(CommandError) {
    let list = (["\(id.number)"] + arguments).joined(separator: ", ")
    try execute("CALL pg_catalog.\(procedure)(\(list))", in: id.database)
  }

  /// Calls a procedure that starts a job, without waiting. The names in its arguments are the user's, so the statement has the user's
  /// search path and authority. The job is nil for a dry run.
  func startRewrite(_ procedure: String, _ arguments: [String], in database: String) throws(CommandError) -> (
    job: RewriteID?, plan: RewritePlanInfo
  ) {
    struct Row: Decodable {
      var job: UInt32?
      var plan: RewritePlanInfo
    }
    let statement = "CALL pg_catalog.\(procedure)(\((arguments + ["wait => false"]).joined(separator: ", ")))"
    var request = ClientRequest(
      .post, "/v1/sql", body: Array(Console.json(["statement": statement, "database": database]).utf8))
    request.timeoutMilliseconds = 60_000
    request.attemptMilliseconds = 60_000
    let response = try response(to: request)
    if let problem = response.problem {
      guard let state = problem.sqlState else { throw Cluster.error(problem) }
      let advice = problem.retry == .unknown ? " The job may have started: see `fscluster jobs`." : ""
      throw CommandError(
        outcome: .init(sqlState: state), message: "cannot start the job (SQLSTATE \(state))",
        next: problem.detail + advice)
    }
    guard let row = try? FileStore.SQLResult(json: response.body).rows(as: Row.self).first else {
      throw .failed("cannot parse the result of \(procedure)", next: "The server may be running a different version.")
    }
    return (row.job.map { RewriteID(database: database, number: $0) }, row.plan)
  }

  /// Shows the job's progress, and returns it once it has ended or is paused on request. `seconds` is nil for no limit.
  func wait(for id: RewriteID, seconds: Double? = nil) throws(CommandError) -> RewriteInfo {
    var ticker = Ticker()
    defer { ticker.clear() }
    let start = Monotonic.now()
    var lastRead = start
    while true {
      let state: String
      do throws(CommandError) {
        let job = try rewrite(id)
        if job.isOver || job.isHeld { return job }
        state = job.state == "cancelling" ? "cleaning up" : job.progress
        lastRead = Monotonic.now()
      } catch {
        guard error.outcome != .notFound else { throw error }
        state = error.message
      }
      ticker.show("job \(id) (safe to interrupt): \(state)")
      let now = Monotonic.now()
      guard now - lastRead < Self.outageMax, now - start < seconds ?? .infinity else {
        throw .failed(
          "job \(id) has not finished: \(state)", next: "It continues in the background. See `fscluster jobs`.")
      }
      usleep(now - start < 2 ? 50_000 : 250_000)
    }
  }
}
