import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSTables

/// INSERT, UPDATE or DELETE on a table with BEFORE triggers, which can replace or cancel each change, and see the earlier ones.
///
/// It handles one row at a time: it locks and refreshes the old version, computes the new one, calls the triggers, computes the
/// generated columns, checks the constraints, and writes.
final class InterceptedModifyOperator: ModifyOperator {
  private let row: InterceptedRow
  /// Nil for INSERT.
  private let refresher: RowRefresher?
  private let generator: RowGenerator?
  private let isDeletion: Bool

  init(_ input: Operator, _ modification: Modification, source: (any FieldSource)?, _ plans: PlanCompiler) throws {
    let row = try InterceptedRow(input.output, modification, source: source, plans)
    self.row = row
    refresher = try modification.source.map {
      try RowRefresher($0, in: input.output, recheck: modification.recheck, plans)
    }
    isDeletion = modification.values == nil
    generator = try modification.values == nil ? nil : RowGenerator(modification.rules, plans.context)
    try super.init(input, modification, output: row.output)
  }

  override func readInput(wanted: Int) throws -> Int? { try input.next(1) }

  override func apply(count: Int) throws -> Int { try row.locatingErrors { try write() ? 1 : 0 } }

  /// Returns false if the row is skipped.
  private func write() throws -> Bool {
    if let refresher, try !lock(with: refresher) { return false }
    let (old, proposed) = try row.read()
    guard var result = try triggers?.intercept(old: old, new: proposed) else { return false }
    try generator?.complete(&result, replacing: old)
    if let refresher, let old {
      let key = refresher.keys[0].bytes
      guard try claim(key) else { return false }
      let stored = refresher.storedRows[0].bytes
      changes.append(
        try writer.change(key: key, stored: stored, from: old, to: isDeletion ? nil : result, context.writes))
    } else {
      changes.append(TableWriter.Change(new: result))
    }
    try applyChanges()
    row.replace(with: result)
    return true
  }

  /// Returns false if the statement has already changed the row, or if a concurrent change has taken it out of the statement's reach.
  private func lock(with refresher: RowRefresher) throws -> Bool {
    let key = refresher.keys[0].bytes
    let mode: LockMode = isDeletion ? .update : .noKeyUpdate
    let latest = try context.changedKeys.contains(key) ? nil : context.writes.lock(key, mode)
    if !refresher.hasReached(key) {
      try checkUnchangedByRoutines(key, scanned: refresher.storedRows[0].bytes, locked: latest)
    }
    return try refresher.refresh(with: [latest], lockedFor: mode, writer.primary) == 1
  }

  override func release() {
    super.release()
    refresher?.reset()
    row.reset()
  }
}

/// INSERT, UPDATE or DELETE on a view. It passes each row to the INSTEAD OF triggers, and writes nothing itself.
final class InsteadOfOperator: UnaryOperator {
  private let row: InterceptedRow
  private let triggers: TriggerRunner

  init(
    _ input: Operator, _ modification: Modification, _ triggers: TriggerRunner, source: (any FieldSource)?,
    _ plans: PlanCompiler
  ) throws {
    let row = try InterceptedRow(input.output, modification, source: source, plans)
    self.row = row
    self.triggers = triggers
    super.init(input, passingOn: row.output)
  }

  override func produce(wanted: Int) throws -> Int? {
    guard try input.next(1) != nil else { return nil }
    return try row.locatingErrors {
      let (old, proposed) = try row.read()
      // COPY counts a row whatever the trigger returns.
      guard let result = try triggers.intercept(old: old, new: proposed) else { return row.source == nil ? 0 : 1 }
      row.replace(with: result)
      return 1
    }
  }

  override func release() {
    super.release()
    row.reset()
  }
}

/// Converts between a batch of one row and the rows that triggers take and return.
private final class InterceptedRow {
  /// The input, in which the table's columns have their new values.
  let output: VectorSet
  /// Nil for INSERT.
  private let oldVectors: [Vector]?
  /// Nil for DELETE.
  private let values: ExpressionList?
  /// Set for COPY.
  let source: (any FieldSource)?

  init(_ input: VectorSet, _ modification: Modification, source: (any FieldSource)?, _ plans: PlanCompiler) throws {
    let values = try modification.values.map {
      try ExpressionList($0, copiesColumns: true, plans.expressions(for: input))
    }
    self.values = values
    self.source = source
    oldVectors = modification.event == .insert ? nil : modification.columns.map { input.vector(of: $0) }
    let versions = input.keepingOldValues(for: modification)
    output = values.map { versions.adding(modification.columns, from: $0, replaces: true) } ?? input
  }

  func read() throws -> (old: [Datum]?, new: [Datum]?) {
    try values?.evaluate(count: 1)
    return (oldVectors?.row(0), values?.vectors.row(0))
  }

  func replace(with new: [Datum]) { for (vector, value) in zip(values?.vectors ?? [], new) { vector.assign(value) } }

  /// Adds COPY's line to an error.
  func locatingErrors(_ body: () throws -> Int) throws -> Int {
    do { return try body() } catch let error as SQLError {
      guard let source, let origin = source.batch.origins.first else { throw error }
      throw source.locator.locate(error, line: origin.line, text: origin.text)
    }
  }

  func reset() { values?.reset() }
}
