import FSAPI
import FSPrimitives
import FSSQLTypes

/// The ID of a session's transaction, and what the session can learn about those of others (Docs/Decisions/0229).
///
/// An ID is a number from the `TransactionCounter`, and says nothing about visibility by itself. Snapshots and statuses are
/// therefore put together from the `TransactionRegistry` of every node.
package final class TransactionIDs {
  private let node: NodeClient
  private let notices: Notices
  /// Set once the current transaction has asked for its ID.
  private var own: (id: Int64, ticket: TransactionRegistry.Ticket)?
  /// The result of `snapshot` for the last timestamp at which the transaction has read.
  private var lastSnapshot: (timestamp: Timestamp, value: TransactionSnapshot)?
  private var counterValue: Int64?

  init(_ node: NodeClient, _ notices: Notices) {
    self.node = node
    self.notices = notices
  }

  private var registry: TransactionRegistry { node.engine.monitor.transactions }

  /// Nil until `current` is called.
  package var assigned: Int64? { own?.id }

  /// Implements `txid_current`. Throws 25006 on a standby.
  package func current(of transaction: SQLTransaction) throws -> Int64 {
    if let own { return own.id }
    if node.isStandby { try transaction.checkWritable("txid_current()") }
    try transaction.confirmCatalog()
    let ticket = registry.begin(in: transaction.database.oid, processID: transaction.session.identity.processID)
    do {
      let id = try TransactionCounter(transaction).take()
      registry.assign(id, to: ticket)
      own = (id, ticket)
      transaction.hasIdentifiers = true
      return id
    } catch {
      registry.end(ticket, .aborted, at: node.host.wallTime)
      throw error
    }
  }

  /// Only the first call for a transaction has an effect.
  func transactionEnded(_ outcome: TransactionRegistry.Outcome) {
    if let own = own.take() { registry.end(own.ticket, outcome, at: node.host.wallTime) }
    lastSnapshot = nil
    counterValue = nil
  }

  /// Returns `TransactionCounter.next` as of the transaction's first call, so that all its results of `age` have one origin.
  package func firstCounterValue(in transaction: SQLTransaction) throws -> Int64 {
    let value = try counterValue ?? TransactionCounter(transaction).next()
    counterValue = value
    transaction.hasIdentifiers = true
    return value
  }

  // MARK: - Other transactions

  /// Implements `pg_current_snapshot`. The statement sees the writes of every committed transaction that the result calls ended.
  ///
  /// `xmax` is read first, so each lower ID belongs to a transaction that was registered before the nodes are asked. Those are listed
  /// that are still running, or have committed after the statement's timestamp.
  ///
  /// Throws 55000 on a standby, 08006 if a node does not reply, and 72000 if one has forgotten a commit.
  package func snapshot(of transaction: SQLTransaction) throws -> TransactionSnapshot {
    try transaction.storage.takeSnapshot()
    guard let timestamp = transaction.storage.statementSnapshot else {
      throw SQLError(.internalError, "the statement has no snapshot")
    }
    if let lastSnapshot, lastSnapshot.timestamp == timestamp { return lastSnapshot.value }
    try checkAvailable("pg_current_snapshot()")
    let xmax = try TransactionCounter(transaction).next()
    let report = try settledReport(of: transaction, snapshot: timestamp, id: 0)
    if let missing = report.skippedNodes.first {
      throw SQLError(
        .connectionFailure, "cannot list the running transactions, because node \(missing) did not reply",
        hint: "Retry when the node is running again, or after it has been removed.")
    }
    let isReadCommitted = transaction.storage.isolation == .readCommitted
    let age = node.clockTime - (isReadCommitted ? node.timer.startTime : transaction.startTime)
    for history in report.records("history")
    where history.integer("is_complete") != 1 || history.integer("uptime") ?? 0 < age {
      throw SQLError(
        .snapshotTooOld, "node \(history.node) has forgotten transactions that are newer than the snapshot",
        hint: "Call the function earlier in the transaction.")
    }
    let running = report.records("transactions").compactMap { $0.integer("id") }.filter { $0 > 0 && $0 < xmax }.sorted()
    guard
      let value = TransactionSnapshot(
        xmin: UInt64(running.first ?? xmax), xmax: UInt64(xmax), running: running.map { UInt64($0) })
    else { preconditionFailure("the running transactions are sorted, and precede xmax") }
    lastSnapshot = (timestamp, value)
    transaction.hasIdentifiers = true
    return value
  }

  /// Implements `pg_xact_status`. The status is `unknown` if no node that replies remembers the ID. Throws 22023 for a future one.
  package func status(of id: UInt64, _ transaction: SQLTransaction) throws -> TransactionStatusName {
    // PostgreSQL reserves 0 for no transaction, and the next two for rows that every snapshot sees.
    guard id > 2 else { return id == 0 ? .unknown : .committed }
    try checkAvailable("pg_xact_status()")
    guard id < UInt64(try TransactionCounter(transaction).next()) else {
      throw SQLError.invalidParameter("transaction ID \(id) is in the future")
    }
    let report = try settledReport(of: transaction, snapshot: .zero, id: id)
    let status = report.records("transactions").first { $0.integer("id") == Int64(id) }?.text("status")
    return status.flatMap(TransactionStatusName.init) ?? .unknown
  }

  private func checkAvailable(_ function: String) throws {
    guard node.isStandby else { return }
    throw SQLError(
      .objectNotInPrerequisiteState, "\(function) is not available on a standby", hint: "Connect to the primary.")
  }

  /// Asks all nodes until each transaction that was awaiting its ID at the first request has learned it.
  private func settledReport(of transaction: SQLTransaction, snapshot: Timestamp, id: UInt64) throws -> ClusterReport {
    let argument = TransactionRegistry.argument(database: transaction.database.oid, snapshot: snapshot, id: id)
    // Never iterated.
    var awaited: Set<String>?
    while true {
      let report = try ClusterReport(.transactionIDs, argument: argument, warns: false, node, notices)
      let awaiting = Set(report.records("awaiting").map { "\($0.node)/\($0.integer("ticket") ?? 0)" })
      let remaining = awaited?.intersection(awaiting) ?? awaiting
      if remaining.isEmpty { return report }
      awaited = remaining
      try node.timer.sleep(.milliseconds(1))
    }
  }
}
