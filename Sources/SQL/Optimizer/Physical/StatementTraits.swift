import FSSQLFunctions
import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// Derives from an optimized plan whether its statement needs a snapshot, which tables it reads, and whether its result is cached.
enum StatementTraits {
  /// `subqueries` and `commonTables` are all that the plan uses.
  static func derive(for result: StatementPlan, subqueries: [Subquery], commonTables: [CommonTable]) {
    result.needsSnapshot =
      !subqueries.isEmpty || !result.sideEffects.isEmpty
      || !(accessesOneRow(&result.plan) || insertsGeneratedRows(result))
    let parts = [result.plan] + subqueries.map(\.plan) + commonTables.map(\.plan)
    result.scannedTables = ScannedTables(parts, written: result.lockedTables.map(\.table))
    result.isCacheable =
      result.needsSnapshot && result.usesCatalog && !result.hasTransientValues && result.lockedTables.isEmpty
      && !(parts.count == 1 && isShortLookup(result.plan)) && parts.allSatisfy(isImmutable) && result.rowKeys.isEmpty
    if result.routineCalls.areAny { allowForRoutines(in: result, parts: parts) }
    if result.scannedTables == nil, result.usesCatalog { result.leafRoutes = LeafRoutes(of: result, parts: parts) }
  }

  /// Like `derive`, for a plan that is bound to leaves. `otherParts` are its subqueries and common tables, and `scanned` are all its
  /// scans, with leaves in place of partitioned tables.
  static func derive(forBound result: StatementPlan, otherParts: [Plan], scanned: [Plan]) {
    result.needsSnapshot = !otherParts.isEmpty || !(accessesOneRow(&result.plan) || insertsGeneratedRows(result))
    result.scannedTables = ScannedTables(scanned, written: result.lockedTables.map(\.table))
    // A leaf can have a primary key that its root lacks. Only the read of that row then checks the catalog.
    if !result.needsSnapshot { result.isCacheable = false }
    // A scan of one key cannot meet the row again.
    if !result.needsSnapshot { stopBuffering(in: &result.plan) }
    if result.routineCalls.areAny { allowForRoutines(in: result, parts: [result.plan] + otherParts) }
  }

  private static func stopBuffering(in plan: inout Plan) {
    if case .modify(var change) = plan.operation {
      change.buffersInput = change.buffersInput && change.source == nil
      plan.operation = .modify(change)
    } else if !plan.inputs.isEmpty {
      stopBuffering(in: &plan.inputs[0])
    }
  }

  /// Takes back the shortcuts that assume that a statement reads only the tables in its plan.
  private static func allowForRoutines(in statement: StatementPlan, parts: [Plan]) {
    statement.isCacheable = false
    if statement.routineCalls.needCommand { statement.scannedTables = nil }
    if statement.routineCalls.includeStable {
      statement.needsSnapshot = true
    } else if statement.lockedTables.isEmpty, !parts.contains(where: readsTables) {
      statement.needsSnapshot = false
    }
  }

  private static func readsTables(_ plan: Plan) -> Bool {
    switch plan.operation {
    case .scan, .catalogScan: true
    default: plan.inputs.contains(where: readsTables)
    }
  }

  /// Whether a plan reads only tables and calls only immutable functions, apart from its subqueries and common tables.
  private static func isImmutable(_ plan: Plan) -> Bool {
    switch plan.operation {
    case .catalogScan: return false
    // Its rows depend on settings such as `hnsw.ef_search`.
    case .scan(let scan) where scan.access.ranking != nil: return false
    case .aggregate(_, let calls), .window(_, let calls):
      guard calls.allSatisfy({ $0.function.traits.isDisjoint(with: [.stable, .volatile]) }) else { return false }
    default: break
    }
    return !plan.expressions.contains { $0.contains(where: \.dependsOnSession) } && plan.inputs.allSatisfy(isImmutable)
  }

  /// Whether a plan only finds a few rows by one key of an index. Running it costs less than storing and validating its result.
  private static func isShortLookup(_ plan: Plan) -> Bool {
    switch plan.operation {
    case .scan(let scan):
      let prefix = scan.access.prefix
      return !prefix.isEmpty && !prefix.contains(where: \.isList) && plan.estimatedRows ?? .infinity <= lookupRowsMax
    case .filter, .project, .sort, .limit: return isShortLookup(plan.inputs[0])
    default: return false
    }
  }

  private static let lookupRowsMax = 4.0

  /// Returns whether a plan reads no row, or one by its primary key. If that row is changed or locked without any further condition,
  /// the scan is marked as locking it.
  private static func accessesOneRow(_ plan: inout Plan) -> Bool {
    switch plan.operation {
    // The version is a second read, which needs the same snapshot.
    case .scan(let scan): return scan.access.isOnePrimaryKey && !scan.returnsVersion
    case .modify(let change):
      guard change.source != nil else { return change.onConflict == nil && isValues(plan.inputs[0]) }
      return !change.isRouted
        && lockInScan(&plan.inputs[0], change.values == nil ? .update : .noKeyUpdate, forClause: false)
    case .lock(let tables, _, _):
      // The scan also locks a missing row. Two transactions that shared that lock would deadlock if both inserted the row, and NOWAIT
      // would fail for a row that it cannot see.
      guard tables.count == 1, case let (scan, lock) = tables[0], scan.partitions == nil, lock.waiting == .waits,
        lock.strength == .update || lock.strength == .noKeyUpdate
      else { return false }
      return lockInScan(&plan.inputs[0], lock.strength, forClause: true)
    case .filter, .project, .limit:
      var isVolatile = false
      plan.forEachExpression { isVolatile = isVolatile || $0.isVolatile }
      return !isVolatile && accessesOneRow(&plan.inputs[0])
    default: return false
    }
  }

  /// Marks the scan of a plan that finds one row by its primary key alone. Returns false for any other plan.
  private static func lockInScan(_ plan: inout Plan, _ strength: RowLock.Strength, forClause: Bool) -> Bool {
    if forClause, case .project = plan.operation {
      return !plan.expressions.contains(where: \.isVolatile) && lockInScan(&plan.inputs[0], strength, forClause: true)
    }
    guard case .filter(let conditions) = plan.operation, case .scan(var scan) = plan.inputs[0].operation,
      conditions.count == scan.access.prefix.count, scan.access.isOnePrimaryKey, !scan.returnsVersion
    else { return false }
    scan.rowLock = strength
    scan.locksForClause = forClause
    plan.inputs[0].operation = .scan(scan)
    return true
  }

  private static func isValues(_ plan: Plan) -> Bool { if case .values = plan.operation { true } else { false } }

  /// Whether a statement inserts the rows of an immutable function, and so reads as little as an INSERT of values.
  private static func insertsGeneratedRows(_ statement: StatementPlan) -> Bool {
    guard case .modify(let change) = statement.plan.operation, change.source == nil, change.onConflict == nil else {
      return false
    }
    return !statement.routineCalls.areAny && generatesRows(statement.plan.inputs[0])
  }

  private static func generatesRows(_ plan: Plan) -> Bool {
    switch plan.operation {
    case .functions: isImmutable(plan)
    case .filter, .project: generatesRows(plan.inputs[0])
    default: false
    }
  }
}
