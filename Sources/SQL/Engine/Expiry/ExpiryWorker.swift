import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLExecutor
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSTables

/// Deletes the expired rows of one table for a short time, as the owner that `TableOwners` chooses (Docs/Decisions/0220).
///
/// Each batch is one transaction, and to triggers one DELETE:
///
///     lock the descriptor ─► read due index entries ─► lock their rows ─► check each time again ─► delete ─► commit
///
/// Only the check under the row's lock decides. The index, the `ExpiryProgress` and the choice of the node are hints, so two workers of
/// one table are safe.
package final class ExpiryWorker {
  package struct Result: Sendable {
    package var progress: ExpiryProgress
    package var deletedRows: UInt64 = 0
    /// The times that a row or the whole table has failed.
    package var errors: UInt64 = 0
    /// Whether the time has run out while rows were still due.
    package var hasMore = false
  }

  /// The rows of some consecutive index entries.
  private struct Batch {
    var keys: [[UInt8]]
    /// The key after those entries.
    var end: [UInt8]
    /// The key after all due entries.
    var endOfDue: [UInt8]
    var isLast: Bool
  }

  /// The table or the cluster's time no longer is as the poll has found it.
  private struct TargetChanged: Error {}

  private let session: SessionState
  private let target: ExpiryTarget
  private var result: Result
  private var now: Instant { session.node.host.now }

  /// After this time, other tables get their turn.
  private static let turnTime = Nanoseconds.seconds(1)
  private static let batchTimeout = Nanoseconds.seconds(5)
  /// The deletion of one row cannot be divided, and may cascade to many others.
  private static let rowTimeout = Nanoseconds.seconds(60)

  package init(_ target: ExpiryTarget, from progress: ExpiryProgress, engine: SQLEngine, host: any SessionHost) {
    session = SessionState(engine: engine, host: host, authority: .system)
    session.nested.host = .withoutClient
    session.identity.database = target.database
    self.target = target
    result = Result(progress: progress)
  }

  package func run() -> Result {
    let deadline = now + Self.turnTime
    result.progress.beginTurn()
    do {
      try session.authority.borrow(result.progress.role) {
        repeat { result.hasMore = try session.memory.payingForTransients(step) } while result.hasMore && now < deadline
      }
    } catch {
      result.hasMore = false
      guard !(error is TargetChanged), case let cause = SQLError(error), cause.state != .lockNotAvailable else {
        return result
      }
      result.errors += 1
      result.progress.pause(after: cause, at: now)
    }
    return result
  }

  /// Runs one transaction, and returns whether more rows may be due. Throws an error that concerns the whole table.
  private func step() throws -> Bool {
    let start = now
    session.node.startStatementTimer(timeout: result.progress.batchRows == 1 ? Self.rowTimeout : Self.batchTimeout)
    defer {
      session.timer.stop()
      session.notices.pending = []
    }
    var attempted: Batch?
    do {
      let count = try session.inOwnTransaction(on: target.database) { () -> Int in
        attempted = nil
        let (table, index, rule) = try lockTable()
        guard let time = session.node.host.clusterTime else { throw TargetChanged() }
        attempted = try readBatch(of: table, index, by: rule, dueAt: time)
        return try delete(attempted?.keys ?? [], from: table, by: rule, dueAt: time)
      }
      result.deletedRows += UInt64(count)
      result.progress.noteCommit(after: now - start)
      if count < attempted?.keys.count ?? 0 { result.progress.noteWaste(now - start) }
    } catch {
      let cause = SQLError(error)
      guard let rows = attempted?.keys.count, rows > 0, session.node.host.interruption == nil else { throw error }
      result.progress.noteWaste(now - start)
      // A single row is skipped only after an attempt with the longer timeout.
      guard rows == 1, result.progress.batchRows == 1 else {
        result.progress.narrow(from: rows)
        return true
      }
      if cause.state != .lockNotAvailable {
        result.errors += 1
        result.progress.noteFailure(cause, at: now)
      }
    }
    if let attempted {
      result.progress.noteBacklog(until: attempted.endOfDue)
      result.progress.advance(to: attempted.end)
    }
    guard attempted?.isLast != false else { return true }
    guard !result.progress.isReadingAhead else {
      result.progress.returnToPass()
      return true
    }
    result.progress.noteCaughtUp(at: now)
    return false
  }

  /// Throws 42501 if no owner can delete the rows, and 55P03 during a schema change.
  private func lockTable() throws -> (TableDescriptor, IndexDescriptor, ExpiryRule) {
    let transaction = session.transaction
    guard !session.node.isStandby, transaction.stored.table(target.table) != nil else { throw TargetChanged() }
    try transaction.lockDescriptors([target.table])
    guard let table = transaction.stored.table(target.table),
      let rule = result.progress.rule, transaction.stored.expiryRules(of: table).contains(rule),
      let index = table.expiryIndex(on: target.column), index.storage === result.progress.indexStorage
    else { throw TargetChanged() }
    let access = session.access
    let rights = TableOwners(of: table, in: transaction.stored)
    guard let acting = try rights.actingTable(under: access.currentPolicy()) else {
      throw SQLError(.insufficientPrivilege, "partition \"\(table.name)\" and its parent have unrelated owners")
    }
    guard acting.owner == result.progress.role else { throw TargetChanged() }
    let guarded = transaction.stored.logicalTable(of: acting)
    try access.authorize([Requirement(object: access.securable(.table(guarded)), privileges: .delete)])
    return (table, index, rule)
  }

  private func readBatch(
    of table: TableDescriptor, _ index: IndexDescriptor, by rule: ExpiryRule, dueAt time: ClusterTime
  ) throws -> Batch? {
    let transaction = session.transaction
    let entries = try transaction.layout(of: table, index: index)
    let due = KeyRange(of: entries, through: rule.lastDueValue(at: time.microseconds))
    guard let range = result.progress.unread(of: due) else { return nil }
    let page = try transaction.storage.execute([.scan(range, limit: result.progress.batchRows, .never)])[0].page
    let rows = try transaction.layout(of: table)
    return Batch(
      keys: try page.rows.map { try rows.rowKey(in: $0) }, end: page.rest?.lower ?? range.upper,
      endOfDue: due.upper, isLast: page.rest == nil)
  }

  /// Returns the number of deleted rows. Throws 55P03 if one of them is locked.
  private func delete(_ keys: [[UInt8]], from table: TableDescriptor, by rule: ExpiryRule, dueAt time: ClusterTime)
    throws -> Int
  {
    guard !keys.isEmpty else { return 0 }
    _ = try session.transaction.storage.lock(keys, SessionLock(.update, waits: false))
    // Triggers and policies see everything that was committed before the locks.
    try session.transaction.renewSnapshot()
    try session.transaction.confirmCatalog()
    return try ExpiredRows(
      of: table, by: rule, dueAt: time, in: session.transaction, session.statement, session.access
    ).delete(keys)
  }
}
