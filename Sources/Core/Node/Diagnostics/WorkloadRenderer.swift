import FSAPI
import FSEncoding
import FSPrimitives
import FSSchema
import FSTables

/// What only the driver knows about a lane's workload: the clients of the sessions, the meaning of SQL's keys, and its own limits.
package protocol WorkloadContext {
  /// Returns nil for a session that does the node's own work.
  func client(of session: SessionID) -> (processID: Int32, user: String, isIdle: Bool)?
  /// Returns the kind of lock on a state key, and an identifier of the locked table that is the same on all nodes.
  func target(of key: [UInt8]) -> (lock: String, object: String?)
  /// Returns the name of the SQL database whose own colocation group this is, if the lane knows it.
  func databaseName(ofGroup group: String) -> String?
  /// Returns the current names of the tables of these state keys, as far as the session knows them.
  func tableNames(of keys: [[UInt8]], for session: SessionID) -> [(object: String, table: String)]
  var usage: [LimitUsage] { get }
}

/// Renders who holds a lane's locks, snapshots and changes, and how near its limits are. It only measures; `FSFindings` draws
/// the conclusions.
///
/// Invariant: the output contains no row data. Every list has a limit.
struct WorkloadRenderer {
  private static let listMax = 100

  let lane: Lane
  let replicaSet: ReplicaSet
  let historyBudget: HistoryBudget
  let transactions: Transactions
  let sessions: SessionService
  let changeRetention: ChangeRetention
  let retentionAdmission: RetentionAdmission
  let detachPolicy: DetachPolicy
  let clientLeases: ClientLeaseService
  let link: LinkActivity
  let context: any WorkloadContext

  /// The longest waits, longest first.
  var waits: [LockWait] { Array(transactions.participant.waits.sorted { $0.since < $1.since }.prefix(Self.listMax)) }
  private var waitingTickets: ArraySlice<AdvisoryTicket> {
    transactions.advisoryLocks.waitingTickets.prefix(Self.listMax)
  }
  /// The state key of each element of `lock_waits`.
  var awaitedKeys: [[UInt8]] { waits.map(\.key) + waitingTickets.map(\.key) }

  func add(to json: inout JSONObjectWriter) {
    let owners = sessions.owners
    let oldest = transactions.coordinator.transactions.filter { !$0.isReplicated }.prefix(Self.listMax).map {
      (transaction: $0, session: owners[$0.id].map(sessions.session))
    }
    let tickets = transactions.monitor.contendedTickets.prefix(Self.listMax)
    json.add("leader", lane.system.leaderName)
    json.add("transactions", oldest.map { self.json($0.transaction, of: $0.session) } + tickets.map(holderJSON))
    json.add("readers", readers)
    json.add("lock_waits", waits.map(self.json) + waitingTickets.map(waitJSON))
    json.add("object_names", objectNames(for: oldest.compactMap(\.session)))
    json.add("snapshots", lane.catalog.pins.prefix(lane.settings.me.node.isHost ? Self.listMax : 0).map(self.json))
    json.add("retained_bytes", replicaSet.retained.versionBytes)
    if let reach = historyBudget.reach() { json.add("history_ms", UInt64(reach.wholeMilliseconds)) }
    json.add("backlogs", changeRetention.backlogs.map(self.json))
    json.add("usage", (context.usage + usage + clientLeases.usage).map(\.json) + largeDatabases)
    if lane.settings.me.node.isHost, let record = lane.catalog.link, record.peer != nil || record.phase != .primary {
      json.add("standby", json: linkJSON(record))
    }
  }

  /// The reason for a failure is left out, because it may quote a row.
  private func linkJSON(_ record: LinkRecord) -> [UInt8] {
    var json = JSONObjectWriter()
    json.add("state", record.state)
    json.add("failing", json: Array("\(link.problem != nil)".utf8))
    if let position = link.position { json.add("lag_ms", position.lagMilliseconds(at: lane.wallTime)) }
    return json.finish()
  }

  private func json(_ transaction: Transaction, of session: NodeSession?) -> [UInt8] {
    var json = JSONObjectWriter()
    var isIdle = !transaction.isBusy
    json.add("id", transaction.id.description)
    if let session, let client = context.client(of: session.id) {
      // The coordinator counts a session's transaction as busy for its whole life.
      isIdle = client.isIdle
      json.add("pid", UInt64(clamping: client.processID))
      json.add("origin", session.isAdvisoryLock(transaction) ? "advisory-lock" : "session")
    } else {
      json.add("origin", transaction.isInteractive ? "row-api" : "internal")
    }
    json.add("user", transaction.user)
    json.add("state", transaction.isCommitting ? "committing" : isIdle ? "idle" : "running")
    json.add("age_ms", milliseconds(since: transaction.beganAt))
    json.add("locks", UInt64(transaction.buffer.count))
    let holdsSnapshot = transaction.oldestSnapshot != nil || session?.slot(.main).hold.timestamp != nil
    json.add("holds_snapshot", json: Array(String(holdsSnapshot).utf8))
    if let start = session?.requestStartedAt { json.add("request_ms", milliseconds(since: start)) }
    return json.finish()
  }

  private func holderJSON(_ ticket: AdvisoryTicket) -> [UInt8] {
    let client = context.client(of: ticket.session)
    var json = JSONObjectWriter()
    json.add("id", ticket.id.description)
    if let client { json.add("pid", UInt64(clamping: client.processID)) }
    json.add("origin", "advisory-lock")
    json.add("user", ticket.request.user)
    json.add("state", client?.isIdle == true ? "idle" : "running")
    json.add("age_ms", milliseconds(since: ticket.since))
    json.add("holds_snapshot", json: Array("false".utf8))
    return json.finish()
  }

  private func waitJSON(_ ticket: AdvisoryTicket) -> [UInt8] {
    var json = JSONObjectWriter()
    json.add("transaction", ticket.id.description)
    json.add("lock", "advisory")
    json.add("blocked_by", ticket.blockers.prefix(Self.listMax).map(\.description))
    json.add("wait_ms", milliseconds(since: ticket.since))
    return json.finish()
  }

  /// The sessions with the oldest local snapshots, which need no transaction.
  private var readers: [[UInt8]] {
    let held = sessions.sortedSessions.compactMap { session in
      transactions.heldSnapshots.protectedSince(session.slot(.main).hold).map { (id: session.id, since: $0) }
    }
    return held.sorted { $0.since < $1.since }.prefix(Self.listMax).compactMap { id, since in
      guard let client = context.client(of: id) else { return nil }
      var json = JSONObjectWriter()
      json.add("pid", UInt64(clamping: client.processID))
      json.add("user", client.user)
      json.add("state", client.isIdle ? "idle" : "running")
      json.add("age_ms", milliseconds(since: since))
      return json.finish()
    }
  }

  private func json(_ wait: LockWait) -> [UInt8] {
    let target = context.target(of: wait.key)
    var json = JSONObjectWriter()
    json.add("transaction", wait.transaction?.description)
    json.add("table", lane.catalog.table(StateKey.table(of: wait.key))?.name)
    json.add("lock", target.lock)
    json.add("object", target.object)
    json.add("blocked_by", wait.holders.map(\.description))
    json.add("wait_ms", milliseconds(since: wait.since))
    return json.finish()
  }

  /// The leader of a shard may never have read SQL's catalog, so a waiting session's node names the tables.
  private func objectNames(for sessions: [NodeSession]) -> [[UInt8]] {
    var seen = Set<String>()
    let names = sessions.flatMap { context.tableNames(of: $0.requestedKeys, for: $0.id) }
    return names.filter { seen.insert($0.object).inserted }.prefix(Self.listMax).map { name in
      var json = JSONObjectWriter()
      json.add("object", name.object)
      json.add("table", name.table)
      return json.finish()
    }
  }

  private func json(_ pin: SnapshotPin) -> [UInt8] {
    var json = JSONObjectWriter()
    json.add("snapshot", "\(pin.version.rawValue)")
    json.add("owner", pin.owner)
    json.add("age_ms", max(lane.system.machine.totals.history.clock, pin.since) - pin.since)
    return json.finish()
  }

  private func json(_ backlog: ChangeRetention.Backlog) -> [UInt8] {
    var json = JSONObjectWriter()
    json.add("subscription", backlog.subscription.name)
    json.add("owner", backlog.subscription.owner)
    json.add("bytes", backlog.bytes)
    json.add("bytes_max", backlog.bytesMax)
    json.add("dropped_tables", backlog.droppedTables)
    json.add("dropped_ms", milliseconds(since: backlog.firstDropAt))
    return json.finish()
  }

  private var usage: [LimitUsage] {
    let settings = lane.settings.transactions
    let locks = LimitUsage("locks", transactions.participant.lockCount, of: settings.locksMax)
    let own = [locks] + transactions.coordinator.pool.usage
    guard lane.system.isLeader else { return own }
    let shards = LimitUsage("shards", lane.catalog.shards.count, of: TableLimits.shardsMax)
    return own + retentionAdmission.pins.usage + retentionAdmission.bookmarks.usage + [shards]
  }

  /// The shards of SQL databases that this lane leads, and that have over half of the size at which a table is detached.
  private var largeDatabases: [[UInt8]] {
    let bytesMax = detachPolicy.databaseBytesMax
    let large = replicaSet.replicas.compactMap { replica -> [UInt8]? in
      guard replica.isLeader, replica.machine.isShared, case let bytes = replicaSet.bytes(of: replica).rows,
        bytes > bytesMax / 2, let group = replica.machine.catalog.ownTable?.description.owningDatabase
      else { return nil }
      var json = JSONObjectWriter()
      json.add("limit", "database-shard")
      json.add("used", bytes)
      json.add("max", bytesMax)
      json.add("shard", replica.shard.rawValue)
      json.add("database", context.databaseName(ofGroup: group))
      return json.finish()
    }
    return Array(large.prefix(Self.listMax))
  }

  private func milliseconds(since time: Instant) -> UInt64 { (lane.now - time).rawValue / 1_000_000 }
}
