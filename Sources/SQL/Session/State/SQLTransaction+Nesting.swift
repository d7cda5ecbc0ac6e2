import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes

/// What a transaction knows about one statement, kept while the statements of a routine run inside it.
struct SuspendedStatement {
  fileprivate let reads: SuspendedReads
  fileprivate let readMode: StatementContext.ReadMode
  fileprivate let catalog: StoredCatalog
  fileprivate let isCatalogChecked: Bool
  fileprivate let foreignKeys: ForeignKeyChecks.StatementEvents?
}

extension SQLTransaction {
  @inline(never) func prepareForRoutines(of plan: StatementPlan) throws {
    session.statement.tablesInUse = plan.routineCalls.tablesInUse
    guard plan.routineCalls.needCommand, plan.needsSnapshot else { return }
    try storage.beginCommand(sharesSnapshot: plan.routineCalls.includeStable)
  }

  /// The statement must have no preconditions. `resume` must follow, in the same context.
  func suspendStatement() throws -> SuspendedStatement {
    let reads = try storage.suspend()
    return SuspendedStatement(
      reads: reads, readMode: exchange(&session.statement.readMode, with: .snapshot), catalog: stored,
      isCatalogChecked: isCatalogChecked, foreignKeys: foreignKeys.suspend())
  }

  func resume(_ statement: SuspendedStatement) {
    notePendingLocks()
    storage.resume(statement.reads)
    foreignKeys.resume(statement.foreignKeys)
    session.statement.readMode = statement.readMode
    isCatalogChecked = statement.isCatalogChecked
    // The transaction's own changes are loaded only once, so a catalog that has some is kept.
    if !changesCatalog, adopted == nil, session.temporary?.changesCatalog != true { stored = statement.catalog }
  }

  /// See `ExportedSnapshot`. Throws 25001 or 0A000 if the transaction cannot import a snapshot.
  func checkCanImportSnapshot() throws {
    guard statementCount == 0, savepointCount == 0 else {
      throw SQLError(.activeTransaction, "SET TRANSACTION SNAPSHOT must be called before any query")
    }
    guard storage.isolation != .readCommitted else {
      throw SQLError(
        .featureNotSupported,
        "a snapshot-importing transaction must have isolation level SERIALIZABLE or REPEATABLE READ")
    }
  }

  /// Returns false unless the exporting transaction is known to be active.
  func importSnapshot(_ snapshot: Timestamp, exporter: Timestamp) throws -> Bool {
    // Preparing a statement may have begun a transaction, which has only read the catalog.
    storage.rollBack()
    storage.reset(isolation: storage.isolation)
    isCatalogChecked = false
    guard try storage.importSnapshot(snapshot, exporter: exporter) else { return false }
    statementCount += 1
    return true
  }
}
