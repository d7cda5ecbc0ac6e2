import FSAPI
import FSEncoding
import FSPrimitives
import FSSQL
import FSSQLCatalog
import FSSQLSession
import FSSQLTypes
import FSTables

/// What the clients of one cluster, or of two linked ones, know about their changes of roles.
final class AccessLog {
  /// Whether the creation of each numbered role has committed; nil if that is unknown.
  fileprivate var roles: [Bool?] = []
  /// Whether each numbered record of a node's queue is known to be in the audit log.
  fileprivate var queued: [Bool] = []
  /// Whether the table `accounts` is known to have its policies.
  fileprivate var hasPolicies = false
}

/// Changes of roles and privileges with auditing on, and their checks.
///
/// - A grant is in force on every node once it is acknowledged, and so is a revocation, also for open sessions.
/// - So is a restrictive policy that a role gets through a membership, also for cached plans and results.
/// - A role exists exactly if its creation has committed, and then has exactly one record in the audit log.
/// - A queued record is in the log once, however often its node had to repeat it.
final class AccessWorkload {
  private unowned let clients: SQLClients
  private let transfers: TransferLog
  private var log: AccessLog { transfers.access }
  private var world: Simulation { clients.world }
  /// The records of this cluster that have not been acknowledged.
  private var queue: [QueuedAuditRecord] = []

  /// The policy and the audit log.
  static let storedTables = 2

  init(_ clients: SQLClients, log: TransferLog) { (self.clients, transfers) = (clients, log) }

  func enableAuditing(_ connection: SQLConnection) throws(SQLError) {
    try connection.query("alter system set audit_log = on")
  }

  func act(_ connection: SQLConnection) throws(SQLError) {
    let (number, commits) = (log.roles.count, clients.random.below(5) > 0)
    log.roles.append(false)
    try connection.query("begin; create role r\(number) login; grant select on accounts to r\(number)")
    guard commits else { return _ = try connection.query("rollback") }
    log.roles[number] = nil
    if clients.random.below(10) == 0 { world.crashSoonIfEnabled(world.machines[clients.anyNode()], within: 2) }
    do { try connection.query("commit") } catch {
      if error.state != .statementCompletionUnknown { log.roles[number] = false }
      throw error
    }
    log.roles[number] = true
    _ = clients.connected(connection.coroutine, as: "r\(number)") { (reader) throws(SQLError) in
      require(try mayRead(reader), "an acknowledged grant is in force", "r\(number) was denied")
      if number % 2 == 0 { try checkPolicies(of: "r\(number)", reader, administrator: connection) }
      try connection.query("revoke select on accounts from r\(number)")
      // A session that ends cannot wait, and its client gets no acknowledgement.
      guard connection.isUsable else { return }
      require(try !mayRead(reader), "an acknowledged revocation is in force", "r\(number) could still read")
      world.counters.count(.revocationChecked)
    }
  }

  private func checkPolicies(of role: String, _ reader: SQLConnection, administrator: SQLConnection) throws(SQLError) {
    var hasPolicies = log.hasPolicies
    // The promotion of a standby may have lost them.
    if hasPolicies, world.site != nil {
      hasPolicies = try !administrator.query("select 1 from pg_policy where polname = 'hidden'").isEmpty
    }
    if !hasPolicies {
      try administrator.query(
        """
        alter table accounts enable row level security;
        drop policy if exists shown on accounts; create policy shown on accounts using (true);
        drop policy if exists hidden on accounts; create policy hidden on accounts as restrictive to pg_signal_backend using (false)
        """)
      log.hasPolicies = true
    }
    let query = "select * from accounts"
    require(try !reader.query(query).isEmpty, "a policy applies only to its roles", "\(role) saw no row")
    try administrator.query("grant pg_signal_backend to \(role)")
    guard administrator.isUsable else { return }
    require(try reader.query(query).isEmpty, "an acknowledged policy is in force", "\(role) saw hidden rows")
  }

  private func mayRead(_ connection: SQLConnection) throws(SQLError) -> Bool {
    do { try connection.query("select * from accounts") } catch {
      guard error.state == .insufficientPrivilege else { throw error }
      return false
    }
    return true
  }

  /// Adds a record to the queue, and tries to append the queue and the pending records to the log.
  func drainQueue(_ connection: SQLConnection) {
    let number = UInt64(log.queued.count + 1)
    log.queued.append(false)
    let record = AuditRecord(.login, "queued \(number)", user: "", node: "", time: 0)
    queue.append(QueuedAuditRecord(record, origin: world.clusterID == "00" ? 1 : 2, number: number))
    guard connection.machine.node?.table(named: "sql.audit") != nil,
      (try? service(connection).appendToAuditLog(queue)) != nil
    else { return }
    for queued in exchange(&queue, with: []) { log.queued[Int(queued.number) - 1] = true }
  }

  private func service(_ connection: SQLConnection) -> AccessService {
    AccessService(engine: connection.engine, host: connection, authority: .system, timeout: .seconds(10))
  }

  /// A promotion may lose the last changes, and a failback undoes them.
  private func require(_ holds: Bool, _ rule: String, _ detail: @autoclosure () -> String) {
    if !holds, !transfers.mayHaveLosses { world.fail(rule, detail()) }
  }

  /// Requires that the clients have ended.
  func checkAtTheEnd(_ connection: SQLConnection) throws(SQLError) {
    let roles = Set(try connection.query("select rolname from pg_roles").joined())
    let records = try auditLog(connection)
    for (number, isCommitted) in log.roles.enumerated() {
      let (exists, count) = (roles.contains("\"r\(number)\""), records.count { $0 == "create role r\(number) login" })
      require(exists == isCommitted ?? exists, "a change of roles is durable", "r\(number) exists: \(exists)")
      guard count != (exists ? 1 : 0) else { continue }
      world.fail("an audited change has exactly one record", "r\(number) has \(count), and exists: \(exists)")
    }
    for (position, isAppended) in log.queued.enumerated() {
      let count = records.count { $0 == "queued \(position + 1)" }
      require(
        count == 1 || count == 0 && !isAppended, "a queued record is appended once", "\(position + 1): \(count) times")
    }
  }

  /// Returns each record's statement, or else its action.
  private func auditLog(_ connection: SQLConnection) throws(SQLError) -> [String] {
    func member(_ name: String, of value: JSONValue?) -> JSONValue? {
      if case .object(let members)? = value { members.first { $0.name == name }?.value } else { nil }
    }
    var texts: [String] = []
    while true {
      let reply = service(connection).serve(.readAudit(after: UInt64(texts.count), limit: 100))
      guard case .array(let links)? = member("records", of: try? JSONValue.parse(reply.body)) else {
        throw SQLError(.serializationFailure, reply.problem?.detail ?? "")
      }
      guard !links.isEmpty else { return texts }
      for case .string(let text)? in links.map({ member("record", of: $0) }) {
        let record = try? JSONValue.parse(Array(text.utf8))
        guard case .string(let said)? = member("statement", of: record) ?? member("action", of: record),
          case .number(Array(String(texts.count + 1).utf8))? = member("sequence", of: record)
        else {
          world.fail("the audit log has no gaps", "record \(texts.count + 1) is \(text)")
          return texts
        }
        texts.append(said)
      }
    }
  }
}
