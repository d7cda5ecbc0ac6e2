import FSSQLCatalog
import FSSQLTypes

/// A table whose rows a statement writes or locks.
package struct LockedTable {
  package let table: TableDescriptor
  /// The command that does so, for error messages.
  package let command: String
  package let isWritten: Bool

  /// Returns the same lock on one of the table's leaves.
  package func applied(to leaf: TableDescriptor) -> LockedTable {
    LockedTable(table: leaf, command: command, isWritten: isWritten)
  }
}

/// The users' functions that a statement calls, directly or through triggers (Docs/Decisions/0124).
package struct RoutineCalls {
  package var areAny = false
  /// A stable function reads any table at the statement's snapshot, and a volatile one writes between the statement's reads.
  package var includeStable = false
  package var includeVolatile = false
  /// The statement's tables, whose definitions the functions must not change.
  package var tablesInUse: [OID] = []

  /// Whether the statement's snapshot has to cover all tables, and to exclude the writes that follow its start.
  package var needCommand: Bool { includeStable || includeVolatile }
}

/// A statement that is ready to run.
///
/// The binder creates it, and the optimizer changes it in place. It is immutable from then on, so its identity can stand for it.
package final class StatementPlan {
  package var plan: Plan
  /// Nil if the statement returns no rows.
  package let result: [ResultColumn]?
  package let outputs: [ColumnID]
  /// The command tag without its count.
  package let verb: String
  /// The data-modifying queries in WITH, which run to completion even if they are not read.
  package let sideEffects: [CommonTable]
  /// The name and type of every column, by id.
  package var columns: [ColumnInfo]
  /// The tables whose rows are written or locked.
  package let lockedTables: [LockedTable]
  /// Whether writes must stay invisible until the statement has ended.
  package let holdsWrites: Bool
  package let usesCatalog: Bool
  package let readsSystemTables: Bool
  /// Whether the plan contains a value that can change by itself, such as `'today'::date` or `'ann'::regrole`.
  package let hasTransientValues: Bool
  /// The OIDs of the relations and types that the statement names.
  package let namedObjects: [OID]
  /// The tables that the statement reads, also through views and policies. Some may be repeated.
  package internal(set) var referencedTables: [OID] = []
  package let requirements: [Requirement]
  /// Charges the session that has made the plan for it and its constants. It must be taken before the plan is shared.
  package var memory: MemoryReservation?
  /// Whether the order of evaluation is observable (`VolatileCalls`).
  package let runsRowByRow: Bool
  /// False if the statement reads at most one stored row, by its primary key.
  package var needsSnapshot = true
  /// Whether the statement is a query whose result is determined by its parameters, the settings and the rows of its tables,
  /// and is worth caching.
  package var isCacheable = false
  /// Nil if the statement may read more than stored tables, or reads none.
  package var scannedTables: ScannedTables?
  /// Set if the parameters can confine each of the statement's partitioned tables to one leaf.
  package var leafRoutes: LeafRoutes?
  /// Set in a copy of such a plan for particular leaves.
  package private(set) var leafBinding: LeafBinding?
  /// The rules that have shaped the plan.
  package var appliedRules: RuleSet = []
  /// Set by the optimizer to a hash of its choices, which is not 0.
  package var id: Int64 = 0
  /// Nil if the statement has no hints.
  package var hintReport: HintReport?
  /// What must hold for the values of the parameters before the plan may run.
  package var assumptions: [PlanAssumption] = []
  package internal(set) var routineCalls = RoutineCalls()
  /// One for each table with row-level security, and each role that uses it.
  package internal(set) var policySelections: [PolicySelection] = []
  /// Whether the statement uses `ctid`, `xmin` or `xmax` of a table.
  package internal(set) var usesSystemColumns = false
  /// Whether a policy or a security barrier view hides rows.
  package internal(set) var hidesRows = false
  /// For a statement of a routine: what each parameter stands for.
  package internal(set) var variables: [Variable] = []
  /// For a cursor: the tables whose stored keys follow the columns of the result in each row.
  package internal(set) var rowKeys: [OID] = []
  /// Set for CALL, whose plan returns the inputs of this procedure.
  package internal(set) var procedure: BoundRoutine?

  init(
    plan: Plan, result: [ResultColumn]?, outputs: [ColumnID], verb: String, sideEffects: [CommonTable],
    columns: [ColumnInfo], lockedTables: [LockedTable], holdsWrites: Bool,
    usesCatalog: Bool, readsSystemTables: Bool, hasTransientValues: Bool, namedObjects: [OID],
    requirements: [Requirement], memory: MemoryReservation?, runsRowByRow: Bool
  ) {
    self.plan = plan
    self.result = result
    self.outputs = outputs
    self.verb = verb
    self.sideEffects = sideEffects
    self.columns = columns
    self.lockedTables = lockedTables
    self.holdsWrites = holdsWrites
    self.usesCatalog = usesCatalog
    self.readsSystemTables = readsSystemTables
    self.hasTransientValues = hasTransientValues
    self.namedObjects = namedObjects
    self.requirements = requirements
    self.memory = memory
    self.runsRowByRow = runsRowByRow
  }

  /// Returns a copy that reads at a snapshot even if it accesses only one row.
  package func atSnapshot() -> StatementPlan { copy(locking: lockedTables) }

  /// Returns a copy that uses only some leaves, and locks `lockedTables`. The caller derives its traits.
  package func bound(to binding: LeafBinding, locking lockedTables: [LockedTable]) -> StatementPlan {
    let bound = copy(locking: lockedTables)
    bound.leafBinding = binding
    return bound
  }

  private func copy(locking lockedTables: [LockedTable]) -> StatementPlan {
    let copy = StatementPlan(
      plan: plan, result: result, outputs: outputs, verb: verb, sideEffects: sideEffects, columns: columns,
      lockedTables: lockedTables, holdsWrites: holdsWrites, usesCatalog: usesCatalog,
      readsSystemTables: readsSystemTables, hasTransientValues: hasTransientValues,
      namedObjects: namedObjects, requirements: requirements, memory: memory, runsRowByRow: runsRowByRow)
    copy.referencedTables = referencedTables
    copy.isCacheable = isCacheable
    copy.scannedTables = scannedTables
    copy.appliedRules = appliedRules
    copy.id = id
    copy.hintReport = hintReport
    copy.routineCalls = routineCalls
    copy.policySelections = policySelections
    copy.hidesRows = hidesRows
    copy.usesSystemColumns = usesSystemColumns
    copy.variables = variables
    copy.rowKeys = rowKeys
    return copy
  }
}
