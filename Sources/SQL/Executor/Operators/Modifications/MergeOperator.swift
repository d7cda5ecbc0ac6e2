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
/// 3. If such a row has changed since the snapshot, it chooses again for the new version. If the row is gone, its source has no
///    match. If it no longer satisfies the join's condition, neither side has one, and each can get an action.
/// 4. It passes the changes to a `RowWriter`.
///
/// The output has the affected rows of the input, in which the table's columns have their new values.
final class MergeOperator: ModifyOperator {
  private typealias Action = MergeClauses.Action

  private let modification: Modification
  private let clauses: MergeClauses
  private let recheck: Conjunction
  private let rows: VectorSet
  private let changeWriter: ChangeColumnWriter?
  /// Has a row for each of `affected`.
  private let changeVectors: VectorSet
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
    let changeVectors = VectorSet(modification.changeColumns.all)
    self.modification = modification
    self.rows = rows
    self.changeVectors = changeVectors
    changeWriter = ChangeColumnWriter(modification)
    clauses = try MergeClauses(modification, over: rows, plans)
    recheck = try Conjunction(modification.recheck, plans.expressions(for: rows))
    columns = scan.columns.map { rows.vector(of: $0) }
    keys = rows.vector(of: scan.keyColumn)
    storedRows = rows.vector(of: scan.rowColumn)
    versions = rows[scan.versionColumn]
    tableOIDs = scan.partitions.map { rows.vector(of: $0.tableOID) }
    router = try scan.partitions.flatMap {
      $0.root.level == nil ? nil : try PartitionRouter($0, modification.rules, plans.context)
    }
    try super.init(input, modification, output: rows.beside(changeVectors))
  }

  override func readInput(wanted: Int) throws -> Int? {
    try input.next(context.runsRowByRow || context.callsVolatileRoutine ? 1 : wanted)
  }

  override func apply(count: Int) throws -> Int {
    largeValues.release()
    affected.removeAll()
    changeVectors.vectors.removeValues()
    let chosen: [Action?] = try (0..<count).map { try action(for: $0, as: clauses.match(of: $0)) }
    let outcomes = try lockRows(for: chosen)
    if let versions { renewed = try renew(versions, of: chosen) }
    // The rows whose two sides have separated. Their sources are appended to the batch.
    var separated: [(row: Int, action: Action)] = []
    try rowWriter.writeBatch(count: count) { row in
      guard let first = chosen[row] else { return }
      guard first.match != .sourceOnly else { return try perform(first, for: row) }
      let (own, ofSource) = try confirm(first, for: row, outcomes[row] ?? .stayed)
      if let action = own ?? ofSource { try perform(action, for: row) }
      if own != nil, let ofSource { separated.append((row, ofSource)) }
    }
    if !separated.isEmpty {
      for (row, _) in separated { for vector in rows.vectors { vector.append(vector[row]) } }
      try rowWriter.writeBatch(count: separated.count) { try perform(separated[$0].action, for: count + $0) }
    }
    if affected.count < count + separated.count { rows.keep(affected.rows) }
    return affected.count
  }

  /// Returns nil if there is nothing to do.
  private func action(for row: Int, as match: MergeAction.Match) throws -> Action? {
    let first = try clauses.action(for: row, as: match)
    // A row that the role may not change is not locked either.
    if let policies = first?.policies {
      if let tree = modification.partitions { context.enter(leaf: leaf(of: row), of: tree) }
      try policies.check([columns.row(row)], .existing)
    }
    return first
  }

  private func leaf(of row: Int) -> OID { tableOIDs.map { OID($0[row].int) } ?? modification.table.oid }

  /// Returns the outcomes of the rows that have not stayed at their keys. The result is never iterated.
  private func lockRows(for chosen: [Action?]) throws -> [Int: RowFollower.Outcome] {
    let matches = chosen.indices.filter { chosen[$0]?.match ?? .sourceOnly != .sourceOnly }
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
    return try RowVersionOperator.renew(versions, of: locked, context.environment.storage)
  }

  /// Brings a locked row up to date. Returns the action that then applies to it, and that for its source if it has lost its match.
  /// Throws 21000 or 27000.
  private func confirm(_ first: Action, for row: Int, _ outcome: RowFollower.Outcome) throws -> (
    own: Action?, ofSource: Action?
  ) {
    func actionOfSource() throws -> Action? { try first.match == .both ? action(for: row, as: .sourceOnly) : nil }
    guard outcome != .superseded else { return (nil, try actionOfSource()) }
    let key = keys[row].bytes
    guard !context.changedKeys.contains(key) else {
      try checkRepeatedRow()
      return (nil, nil)
    }
    let scanned = storedRows[row].bytes
    let latest = try context.writes.lock(key, .noKeyUpdate)
    if outcome == .stayed {
      guard latest != scanned || renewed?.contains(row) == true else { return (first, nil) }
      try checkUnchangedByRoutines(key, scanned: scanned, locked: latest)
    }
    guard let latest else { return (nil, try actionOfSource()) }
    let values = try rowWriter.decode(key: key, stored: latest, in: leaf(of: row), largeValues)
    for (vector, value) in zip(columns, values) { vector[row] = value }
    storedRows[row] = .bytes(latest)
    if first.match == .both, try recheck.select(Rows(only: row)).count == 1 {
      return (try action(for: row, as: .both), nil)
    }
    return (try action(for: row, as: .targetOnly), try actionOfSource())
  }

  /// UPDATE and DELETE skip a row that the statement has already changed.
  private func checkRepeatedRow() throws {
    guard modification.merge != nil else { return }
    throw SQLError(
      .cardinalityViolation, "MERGE command cannot affect row a second time",
      hint: "Remove the duplicates from the source, so that each row of the target has at most one match.")
  }

  /// Makes a change, and adds its row to the output unless it was cancelled.
  private func perform(_ action: Action, for row: Int) throws {
    guard let event = action.event else { preconditionFailure("a chosen clause does something") }
    let new = try action.newRow(for: row)
    let old: [Datum]? = event == .insert ? nil : columns.row(row)
    let written: RowWriter.Result? =
      if let old { try change(row, from: old, to: event == .delete ? nil : new) } else { try rowWriter.insert(new) }
    guard let (values, leaf) = written else { return }
    affected.append(row)
    if let changeWriter { changeVectors.append(row: changeWriter.values(old: old, event)) }
    // Without RETURNING and check options, nothing reads the rows of MERGE.
    guard event != .delete, modification.merge == nil || changeWriter != nil else { return }
    for (vector, value) in zip(columns, values) { vector[row] = value }
    tableOIDs?[row] = .integer(leaf)
  }

  private func change(_ row: Int, from values: [Datum], to new: [Datum]?) throws -> RowWriter.Result? {
    let old = RowWriter.LockedRow(
      leaf: leaf(of: row), key: keys[row].bytes, stored: storedRows[row].bytes, values: values)
    // The new values can run a query of WITH that changes the same row.
    guard !context.changedKeys.contains(old.key) else {
      try checkRepeatedRow()
      return nil
    }
    let result: RowWriter.Result? = if let new { try rowWriter.update(old, to: new) } else { try rowWriter.delete(old) }
    if result != nil { _ = try claim(old.key) }
    return result
  }

  override func release() {
    super.release()
    rowWriter.reset()
    if follower.hasFollowed { follower = RowFollower() }
    largeValues.release()
    affected.reset()
    changeVectors.vectors.reset()
    clauses.reset()
  }
}
