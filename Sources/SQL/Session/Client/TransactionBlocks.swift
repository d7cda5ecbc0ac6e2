import FSAPI
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSTables

/// Tracks whether a session is in a transaction block, and runs BEGIN, COMMIT, ROLLBACK and the statements about savepoints.
///
/// Outside a block, statements run in an implicit transaction that ends with the query or with Sync.
final class TransactionBlocks {
  private let session: SessionState
  private(set) var status = BlockStatus.idle
  /// Whether the current statement is one of several in a simple query, or belongs to a routine.
  var isInMultipleStatements = false
  /// Whether a statement has run in the current transaction. Outside a block, that makes the next one part of a pipeline.
  var hasEarlierStatement = false
  /// Set by `requireNoBlock`. The statement then commits without waiting for Sync.
  var commitsAtOnce = false
  /// The number of transactions that have ended.
  private(set) var endings = 0

  private static let savepointsMax = 10_000

  init(_ session: SessionState) { self.session = session }

  /// Whether the current statement is outside every explicit or implicit block. As in PostgreSQL, a pipeline is not a block.
  var isAlone: Bool { status == .idle && !isInMultipleStatements }
  /// In microseconds since 1970. Nil between transactions.
  var transactionStart: Int64? { session.currentTransaction.map { $0.startTime + Microseconds.unixEpoch } }

  /// The current transaction, which is created if there is none.
  var transaction: SQLTransaction { session.openTransaction() }

  func checkUsable(for statement: PreparedStatement) throws {
    guard status == .failed, statement.kind != .empty, !statement.endsTransaction else { return }
    if case .transaction(.rollbackTo)? = statement.utility { return }
    throw SQLError(
      .inFailedTransaction, "current transaction is aborted, commands ignored until end of transaction block")
  }

  /// Makes the current statement a transaction of its own. Throws 25001 if the transaction has other statements.
  func requireNoBlock(_ command: String) throws {
    guard isAlone else { throw SQLError(.activeTransaction, "\(command) cannot run inside a transaction block") }
    guard !hasEarlierStatement else {
      throw SQLError(
        .activeTransaction, "\(command) cannot be executed within a pipeline", hint: "Send Sync before this statement.")
    }
    commitsAtOnce = true
  }

  /// Throws 25P01 if the transaction would end with the statement.
  func requireTransaction(_ command: String) throws { if isAlone { try requireBlock(command) } }

  func warnIfNoBlock(_ command: String) {
    if isAlone {
      session.notices.add("\(command) can only be used in transaction blocks", .noActiveTransaction, severity: .warning)
    }
  }

  /// After an error, the transaction has been rolled back, unless its outcome is unknown.
  func commit() throws {
    do { try session.commitTransaction() } catch {
      rollBack()
      throw error
    }
    status = .idle
    hasEarlierStatement = false
    endings += 1
  }

  /// Like `commit`, but rolls back instead if the write's idempotency key has been used. See `SQLTransaction.commit(once:_:)`.
  func commit(once write: IdempotentWrite, _ result: CommandResult) throws -> CommandResult {
    // After a commit, there is nothing left to undo.
    defer { rollBack() }
    let recorded = try transaction.commit(once: write, result)
    if recorded.needsCommit { session.currentTransaction = nil }
    return recorded
  }

  /// Whether a statement that was a whole transaction can run again after its rollback, which does not undo all effects.
  func allowsRetry(after error: SQLError, since mark: StatementEffects.Mark) -> Bool {
    session.node.effects.areRevocable(since: mark) && !session.advisoryLocks.mayCause(error)
  }

  func rollBack() {
    session.currentTransaction.take()?.rollBack()
    // The timer also runs between the attempts of a statement, when there is no transaction.
    session.timer.stopTransaction()
    status = .idle
    hasEarlierStatement = false
    endings += 1
  }

  /// Releases at once the locks that no savepoint can return to, because the client may stay idle for long.
  func fail() {
    guard status != .idle else { return rollBack() }
    status = .failed
    session.openTransaction().abandonFailedWork()
  }

  /// Returns the command tag.
  func run(_ control: Syntax.TransactionControl) throws -> String {
    switch control {
    case .begin(let settings, let tag):
      if status != .idle {
        session.notices.add("there is already a transaction in progress", .activeTransaction, severity: .warning)
      }
      status = .inBlock
      session.openTransaction()
      for (name, value) in settings { try session.set(name, to: value, isLocal: true) }
      return tag
    case .configure(let settings, let isForSession):
      if !isForSession { warnIfNoBlock("SET TRANSACTION") }
      for (name, value) in settings {
        try session.set((isForSession ? "default_" : "") + name, to: value, isLocal: false)
      }
      return "SET"
    case .importSnapshot(let identifier):
      warnIfNoBlock("SET TRANSACTION")
      try ExportedSnapshot.install(identifier, session.openTransaction())
      return "SET"
    case .commit(let chains): return try end(commits: status != .failed, chains: chains)
    case .rollback(let chains): return try end(commits: false, chains: chains)
    case .prepare:
      // As in PostgreSQL, a transaction that cannot be prepared is rolled back. Clients then send no ROLLBACK.
      guard status == .inBlock else { return try end(commits: false, chains: false) }
      rollBack()
      throw SQLError.unsupported("PREPARE TRANSACTION", hint: "The transaction was rolled back.")
    case .savepoint(let name):
      try requireBlock("SAVEPOINT")
      guard session.openTransaction().savepointCount < Self.savepointsMax else {
        throw SQLError(.programLimitExceeded, "a transaction can have at most \(Self.savepointsMax) savepoints")
      }
      try session.transaction.addSavepoint(name)
      return "SAVEPOINT"
    case .release(let name):
      try requireBlock("RELEASE SAVEPOINT")
      try session.openTransaction().release(savepoint: name)
      return "RELEASE"
    case .rollbackTo(let name):
      try requireBlock("ROLLBACK TO SAVEPOINT")
      try session.openTransaction().rollBack(toSavepoint: name)
      status = .inBlock
      return "ROLLBACK"
    }
  }

  private func requireBlock(_ command: String) throws {
    guard status != .idle else {
      throw SQLError(.noActiveTransaction, "\(command) can only be used in transaction blocks")
    }
  }

  private func end(commits: Bool, chains: Bool) throws -> String {
    let tag = commits ? "COMMIT" : "ROLLBACK"
    if chains { try requireBlock(tag + " AND CHAIN") }
    if status == .idle {
      session.notices.add("there is no transaction in progress", .noActiveTransaction, severity: .warning)
    }
    let kept = chains ? try SQLTransaction.characteristics.map { ($0, try session.show($0).value) } : []
    if commits { try commit() } else { rollBack() }
    if chains { _ = try run(.begin(settings: kept, tag: "")) }
    return tag
  }
}
