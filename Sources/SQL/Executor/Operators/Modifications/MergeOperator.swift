import FSSQLPlanner
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSTables
import FSVectors

/// MERGE (Docs/Decisions/0139). It also runs UPDATE and DELETE on a partitioned table or a hierarchy, which are like a single WHEN MATCHED.
///
/// 1. For each row of a batch, it chooses the first clause whose condition holds at the snapshot.
/// 2. It locks the rows that are to be updated or deleted, and follows those with new primary keys. It fails with 40001 if one
///    has moved to another partition.
/// 3. If such a row has changed since the snapshot, it chooses again for the new version. A row that is gone, or that no longer
///    satisfies the join's condition, counts as not matched.
/// 4. It passes the changes to a `RowWriter`.
///
/// The output has the affected rows of the input, in which the table's columns have their new values.
final class MergeOperator: ModifyOperator {
  private struct Action {
    let isMatched: Bool
    let event: TriggerEvent?
    let condition: Conjunction
    let values: ExpressionList
    let policies: PolicyChecker?

  }

  private let modification: Modification
  private let actions: [Action]
  private let recheck: Conjunction
  /// The target's part of the input. It is null in a row without a match.
  private let columns: [Vector]
  private let keys: Vector
  private let storedRows: Vector
  /// Set if the statement uses `xmin`. `renewed` then has the rows of the batch whose version is new. Never iterated.
  private let versions: Vector?
  private var renewed: Set<Int>?
  /// Nil unless the rows come from several tables.
  private let tableOIDs: Vector?
  /// Nil unless the table is partitioned.
  private let router: PartitionRouter?
  private lazy var rowWriter = RowWriter(modification, router: router, self)
  private let affected = Selection()
  private let largeValues = LargeValueReader()
  private var follower = RowFollower()

  init(_ input: Operator, _ modification: Modification, _ scan: Scan, _ plans: PlanCompiler) throws {
    let rows = input.output
    let compiler = plans.expressions(for: rows)
    self.modification = modification
    actions = try modification.actions.map { (action: MergeAction) -> Action in
      Action(
        isMatched: action.isMatched, event: action.event, condition: try Conjunction(action.conditions, compiler),
        values: try ExpressionList(action.values, copiesColumns: true, compiler),
        policies: try PolicyChecker(action.policyChecks, columns: scan.columns, plans))
    }
    recheck = try Conjunction(modification.recheck, compiler)
    columns = scan.columns.map { rows.vector(of: $0) }
    keys = rows.vector(of: scan.keyColumn)
    storedRows = rows.vector(of: scan.rowColumn)
    versions = rows[scan.versionColumn]
    tableOIDs = scan.partitions.map { rows.vector(of: $0.tableOID) }
    router = try scan.partitions.flatMap {
      $0.root.level == nil ? nil : try PartitionRouter($0, modification.rules, plans.context)
    }
    try super.init(input, modification, output: rows)
  }

  override func readInput(wanted: Int) throws -> Int? {
    try input.next(context.runsRowByRow || context.callsVolatileRoutine ? 1 : wanted)
  }

  override func apply(count: Int) throws -> Int {
    largeValues.release()
    affected.removeAll()
    let chosen: [Action?] = try (0..<count).map { try action(for: $0, isMatched: !keys.isNull(at: $0)) }
    let outcomes = try lockRows(for: chosen)
    if let versions { renewed = try renew(versions, of: chosen) }
    try rowWriter.writeBatch(count: count) { row in
      guard let first = chosen[row],
        let action = try first.isMatched ? confirm(first, for: row, outcomes[row] ?? .stayed) : first,
        let (values, leaf) = try perform(action, for: row)
      else { return }
      affected.append(row)
      guard action.event == .update, modification.merge == nil else { return }
      for (vector, value) in zip(columns, values) { vector[row] = value }
      tableOIDs?[row] = .integer(leaf)
    }
    if affected.count < count { output.keep(affected.rows) }
    return affected.count
  }

  /// Returns nil if there is nothing to do.
  private func action(for row: Int, isMatched: Bool) throws -> Action? {
    context.environment.charge(work: 4 * actions.count)
    let first = try actions.first { try $0.isMatched == isMatched && $0.condition.select(Rows(only: row)).count == 1 }
    // A row that the role may not change is not locked either.
    if let policies = first?.policies {
      if let tree = modification.partitions { context.enter(leaf: leaf(of: row), of: tree) }
      try policies.check([columns.row(row)], .existing)
    }
    return first?.event == nil ? nil : first
  }

  private func leaf(of row: Int) -> OID { tableOIDs.map { OID($0[row].int) } ?? modification.table.oid }

  /// Returns the outcomes of the rows that have not stayed at their keys. The result is never iterated.
  private func lockRows(for chosen: [Action?]) throws -> [Int: RowFollower.Outcome] {
    let matches = chosen.indices.filter { chosen[$0]?.isMatched == true }
    if matches.count > 1, rowWriter.opensLeavesTogether { try rowWriter.lock(leaves: matches.map { leaf(of: $0) }) }
    for row in matches { try rowWriter.open(leaf(of: row)) }
    // All rows are first locked in one request, whose order avoids deadlocks between similar statements.
    let mode: LockMode = matches.allSatisfy { chosen[$0]?.event == .delete } ? .update : .noKeyUpdate
    let rowKeys = matches.map { keys[$0].bytes }
    try context.writes.lock(rowKeys, mode)
    let isCurrent = zip(matches, rowKeys).allSatisfy { context.writes[$1] == storedRows[$0].bytes }
    guard !isCurrent || follower.hasFollowed else { return [:] }
    var outcomes: [Int: RowFollower.Outcome] = [:]
    let followed = try follower.follow(rowKeys, context.environment) { try context.writes.lock($0, mode) }
    for (row, outcome) in zip(matches, followed) where outcome != .stayed {
      outcomes[row] = outcome
      if case .moved(let key) = outcome { keys[row] = .bytes(key) }
    }
    if router != nil {
      try context.environment.requireNotMoved(
        rowKeys: matches.map { keys[$0].bytes }.filter { context.writes[$0] == nil })
    }
    return outcomes
  }

  private func renew(_ versions: Vector, of chosen: [Action?]) throws -> Set<Int> {
    let locked = chosen.indices.filter { chosen[$0] != nil && !keys.isNull(at: $0) }.compactMap { row in
      context.writes[keys[row].bytes].map { (row: row, key: keys[row].bytes, stored: $0) }
    }
    return try versions.renewVersions(of: locked, context.environment.storage)
  }

  /// Brings a locked row up to date, and returns the action that then applies. Throws 21000 or 27000.
  private func confirm(_ first: Action, for row: Int, _ outcome: RowFollower.Outcome) throws -> Action? {
    guard outcome != .superseded else { return try action(for: row, isMatched: false) }
    let key = keys[row].bytes
    guard !context.changedKeys.contains(key) else {
      try checkRepeatedRow()
      return nil
    }
    let scanned = storedRows[row].bytes
    let latest = try context.writes.lock(key, .noKeyUpdate)
    if outcome == .stayed {
      guard latest != scanned || renewed?.contains(row) == true else { return first }
      try checkUnchangedByRoutines(key, scanned: scanned, locked: latest)
    }
    guard let latest else { return try action(for: row, isMatched: false) }
    let values = try rowWriter.decode(key: key, stored: latest, in: leaf(of: row), largeValues)
    for (vector, value) in zip(columns, values) { vector[row] = value }
    storedRows[row] = .bytes(latest)
    return try action(for: row, isMatched: recheck.select(Rows(only: row)).count == 1)
  }

  /// UPDATE and DELETE skip a row that the statement has already changed.
  private func checkRepeatedRow() throws {
    guard modification.merge != nil else { return }
    throw SQLError(
      .cardinalityViolation, "MERGE command cannot affect row a second time",
      hint: "Remove the duplicates from the source, so that each row of the target has at most one match.")
  }

  private func perform(_ action: Action, for row: Int) throws -> RowWriter.Result? {
    try action.values.evaluate(Rows(only: row))
    let new = action.values.vectors.row(0)
    guard action.isMatched else { return try rowWriter.insert(new) }
    let old = RowWriter.LockedRow(
      leaf: leaf(of: row), key: keys[row].bytes, stored: storedRows[row].bytes, values: columns.row(row))
    // The new values can run a query of WITH that changes the same row.
    guard !context.changedKeys.contains(old.key) else {
      try checkRepeatedRow()
      return nil
    }
    let result = try action.event == .delete ? rowWriter.delete(old) : rowWriter.update(old, to: new)
    if result != nil { _ = try claim(old.key) }
    return result
  }

  override func release() {
    super.release()
    rowWriter.reset()
    if follower.hasFollowed { follower = RowFollower() }
    largeValues.release()
    affected.reset()
    for action in actions { action.values.reset() }
  }
}
