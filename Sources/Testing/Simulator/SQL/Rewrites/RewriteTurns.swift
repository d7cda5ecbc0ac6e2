import FSSQL
import FSSQLCatalog
import FSSQLDefinitions
import FSSQLSession
import FSSQLTypes

/// Does the work of a server's `RewriteScheduler`, with the real `RewriteRunner`.
final class RewriteTurns {
  /// Never iterated.
  private var memories: [OID: RewriteRunner.Memory] = [:]

  /// Gives each unfinished job one turn, and returns the records that could be read.
  func run(on connection: SQLConnection) -> [RewriteJob] {
    // The workload must not run within a slice.
    defer { connection.leaveLane() }
    if connection.node == nil { _ = try? connection.query("select 1") }
    guard let node = connection.node, let survey = try? RewriteQueue(node).runnable() else { return [] }
    var jobs: [RewriteJob] = []
    for ticket in survey.runnable {
      let memory = memories[ticket.id] ?? RewriteRunner.Memory()
      let runner = RewriteRunner(
        ticket, from: memory, engine: connection.engine, host: connection,
        removeStaleClaims: StaleClaims.remove(forJob:from:in:_:))
      let outcome = runner.run()
      memories[ticket.id] = outcome.memory
      if let job = outcome.job { jobs.append(job) }
    }
    return jobs
  }
}
