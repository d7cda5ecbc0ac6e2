import FSSQLExecutor
import FSSQLPlanner
import FSSQLStorage

/// Lets a cursor or a suspended portal keep streaming while other statements run in its transaction (Docs/Decisions/0185).
///
/// The query keeps its snapshot and its catalog, and gets a command that hides all later writes from it. For each step, the
/// transaction suspends its current statement, as it does for a routine, and reads as the query did.
///
/// Invariants:
/// - A parked query neither locks nor calls a routine, so no statement runs inside it.
/// - It is completed before its transaction changes the schema, and closed when the transaction ends.
final class ParkedQuery: ExecutionScope {
  private unowned(unsafe) let transaction: SQLTransaction
  private unowned(unsafe) let statements: StatementStack
  private unowned(unsafe) let temporary: TemporaryObjects
  private let reads: SuspendedReads
  private let catalog: TransactionCatalog.Suspended

  private init(_ reads: SuspendedReads, _ context: StatementContext) {
    let session = context.session
    transaction = session.transaction
    statements = session.statements
    temporary = session.temporary
    self.reads = reads
    catalog = session.transaction.definitions.suspend()
  }

  /// Parks the transaction's current statement, unless it is parked already. Returns false if its rows have to be computed now.
  static func park(_ execution: Execution, _ context: StatementContext) throws -> Bool {
    if execution.isParked { return true }
    let plan = execution.statement
    // A policy may depend on the role or on a setting, which another statement can change.
    guard plan.needsSnapshot, plan.lockedTables.isEmpty, !plan.routineCalls.areAny, !plan.readsSystemTables,
      plan.policySelections.isEmpty, let reads = try context.storage.park()
    else { return false }
    execution.park(in: ParkedQuery(reads, context))
    return true
  }

  func run<Result>(_ step: () throws -> Result) throws -> Result {
    let current = try transaction.suspendStatement()
    defer { transaction.resume(current) }
    transaction.storage.resume(parked: reads)
    transaction.definitions.resume(catalog, with: temporary.schema)
    return try statements.run {
      // The client's query must not get the rights of a routine that fetches from it.
      statements.current.actingOwner = nil
      statements.current.leaveLane()
      return try step()
    }
  }
}
