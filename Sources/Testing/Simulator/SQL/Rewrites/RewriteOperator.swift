import FSNode
import FSPrimitives
import FSSQLCatalog
import FSSQLDefinitions
import FSSQLSession
import FSSQLTypes

/// Requests one online rewrite after another for the tables of `RewriteWorkload`, holds and cancels some, and runs them.
///
/// A server runs jobs on one node at a time. Here they run on any node, and in a third of the seeds on two at once, as after a failover.
/// No job may fail, unless a disk is full, and only a request may cancel one.
final class RewriteOperator {
  private unowned let clients: SQLClients
  /// The calls and the progress of the jobs, with their times.
  private var events: [String] = []
  /// The last state of each job that a runner has seen. Never iterated.
  private var states: [OID: String] = [:]
  private let finalTurns = RewriteTurns()

  /// Each stored table costs time.
  private static let partitionsMax = 3

  init(_ clients: SQLClients) { self.clients = clients }

  private var world: Simulation { clients.world }
  private func below(_ limit: UInt64) -> UInt64 { clients.random.below(limit) }

  /// For the report of a violation.
  var history: String { "\nThe latest rewrites:" + events.suffix(30).map { "\n  " + $0 }.joined() }

  func start() {
    repeating { [self] (connection) throws(SQLError) in try direct(connection) }
    for _ in 0..<(world.options.seed % 5 % 3 == 2 ? 2 : 1) {
      let turns = RewriteTurns()
      repeating { [self] connection in run(turns, connection) }
    }
  }

  /// Calls `action` again and again while the cluster is a primary, and changes the node from time to time.
  private func repeating(_ action: @escaping (SQLConnection) throws(SQLError) -> Void) {
    clients.spawn(after: .zero) { [self] coroutine in
      while clients.isActive {
        clients.sleep(.milliseconds(100), coroutine)
        guard clients.phase == .primary else { continue }
        _ = clients.connected(coroutine, to: clients.someRunningMachine()) { (connection) throws(SQLError) in
          while clients.isActive, clients.phase == .primary, connection.isUsable, below(20) > 0 {
            try action(connection)
            connection.sleep(.milliseconds(20 + below(120)))
          }
        }
      }
    }
  }

  private func note(_ event: String) {
    events.append("\(world.now) \(event)")
    world.trace.log(world.now, event)
  }

  // MARK: - Requests

  private func call(_ procedure: String, _ arguments: String, _ connection: SQLConnection) throws(SQLError) {
    note("\(procedure)(\(arguments))")
    do { try connection.query("call \(procedure)(\(arguments), wait => false)") } catch {
      note("\(procedure) fails with \(error.state.code): \(error.message)")
      // An earlier call with an unknown outcome may have started a job, and a value may be isolated already.
      if error.state != .objectInUse, error.state != .duplicateObject { throw error }
    }
  }

  /// Each row has the id, whether the job is held, the copied rows, and then what describes the job.
  private func unfinishedJobs(_ connection: SQLConnection) throws(SQLError) -> [[String]] {
    try connection.query(
      """
      select id::integer, pause_reason = 'request', rows_copied::integer, description, state, phase, waiting_for
      from fs_rewrites where finished_at is null order by 1
      """)
  }

  private func direct(_ connection: SQLConnection) throws(SQLError) {
    guard let job = try unfinishedJobs(connection).first else { return try submit(connection) }
    let isHeld = job[1] == "true"
    if below(isHeld ? 8 : 100) == 0 { return try call("fs_cancel_rewrite", job[0], connection) }
    if isHeld { try call("fs_resume_rewrite", job[0] + someHold(after: Int(job[2]) ?? 0), connection) }
  }

  /// Returns further arguments. A hold after a few rows makes the next step of the copy that small.
  private func someHold(after copiedRows: Int) -> String {
    switch below(8) {
    case 0..<3: ", pause_after_rows => \(copiedRows + 1 + Int(below(20)))"
    case 3: ", pause_before => '\(clients.pick(["copy", "compare", "exchange"]))'"
    default: ""
    }
  }

  private func submit(_ connection: SQLConnection) throws(SQLError) {
    let table = clients.pick(RewriteStatements.tables)
    let other = table == RewriteStatements.parent ? RewriteStatements.child : RewriteStatements.parent
    let bounds = try hashBounds(of: table, connection)
    let isOtherAlike = try hashBounds(of: other, connection).isEmpty == bounds.isEmpty
    let tables = isOtherAlike && below(4) > 0 ? "'{\(table),\(other)}'" : "'{\(table)}'"
    let hold = someHold(after: 0)
    if below(3) == 0 { return try call("fs_rewrite", "'\(table)', '\(someActions(for: table))'\(hold)", connection) }
    if bounds.isEmpty { return try call("fs_distribute", "\(tables), 'tenant', 2\(hold)", connection) }
    switch below(3) {
    case 0 where bounds.count < Self.partitionsMax:
      let (modulus, remainder) = clients.pick(bounds)
      try call("fs_split_group", "'\(table)', \(remainder), \(modulus)\(hold)", connection)
    case 1: try call("fs_isolate", "'\(table)', '\(below(RewriteStatements.tenantCount))'\(hold)", connection)
    default: try call("fs_undistribute", tables + hold, connection)
    }
  }

  private func someActions(for table: String) -> String {
    // The foreign key needs the columns of the parent's key. The child's new key does not contain the old one.
    let keys = table == RewriteStatements.parent ? ["tenant, id", "id, tenant"] : ["tenant, id", "tenant, origin"]
    let key = "add primary key (\(clients.pick(keys)))"
    let amount = "alter amount type \(clients.pick(["numeric", "bigint", "integer"]))"
    return clients.pick(["", key, key, amount, "\(amount), \(key)", "alter id type bigint", "alter tenant type bigint"])
  }

  /// Empty unless the table is distributed.
  private func hashBounds(of table: String, _ connection: SQLConnection) throws(SQLError)
    -> [(modulus: Int, remainder: Int)]
  {
    let rows = try connection.query(
      """
      select pg_get_expr(relpartbound, c.oid) from pg_class c join pg_inherits on inhrelid = c.oid
      where inhparent = '\(table)'::regclass order by 1
      """)
    return rows.map { row in
      let numbers: [Int] = row[0].split { !$0.isNumber }.compactMap { Int($0) }
      precondition(numbers.count == 2, "the bound \(row[0]) has a modulus and a remainder")
      return (numbers[0], numbers[1])
    }
  }

  // MARK: - Running

  /// Gives each job a turn. The runner stalls after some scans, so that writers change the rows that it is about to copy.
  private func run(_ turns: RewriteTurns, _ connection: SQLConnection) {
    connection.onRequestEnded = { [self, unowned connection] request, _ in
      guard clients.isActive, case .scan? = request.calls.last, below(2) == 0 else { return }
      connection.sleep(.milliseconds(below(80)))
    }
    defer { connection.onRequestEnded = nil }
    for job in turns.run(on: connection) { check(job) }
  }

  private func check(_ job: RewriteJob) {
    let state = "\(job.state.rawValue) in phase \(job.phase.rawValue) after \(job.rowsCopied) rows"
    guard states.updateValue(state, forKey: job.id) != state else { return }
    note("job \(job.id) (\(job.order.summary)) is \(state)")
    if job.state == .done { world.counters.count(.rewriteDone) }
    if job.state == .cancelled { world.counters.count(.rewriteCancelled) }
    guard let failure = job.failure, failure.error.state != .diskFull, !failure.message.contains("cancelled by role")
    else { return }
    world.fail(
      "a rewrite ends only by its exchange or by a request",
      "job \(job.id): \(failure.code) \(failure.message) (\(failure.detail ?? "no detail"))\(history)")
  }

  /// Resumes the held jobs, and gives each job a turn. Returns a description of the jobs that were unfinished, or nil if there were none.
  func advanceWithoutHolds(_ connection: SQLConnection) throws(SQLError) -> String? {
    let jobs = try unfinishedJobs(connection)
    guard !jobs.isEmpty else { return nil }
    for job in jobs where job[1] == "true" { try call("fs_resume_rewrite", job[0], connection) }
    run(finalTurns, connection)
    return "\(jobs)"
  }
}
