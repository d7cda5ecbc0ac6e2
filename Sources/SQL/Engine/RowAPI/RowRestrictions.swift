import FSSQLCatalog
import FSSQLExecutor
import FSSQLOptimizer
import FSSQLPlanner
import FSSQLSession
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSTables

/// Applies column privileges and row-level security to rows that no plan reads. A call of the row API reaches it through its `RowPermit`.
///
/// A hidden row is reported as missing. A write finds its row by the key, so the policies for SELECT apply to it too, as they do to
/// an UPDATE with a WHERE clause.
final class RowRestrictions {
  /// The compiled policies of one table for one purpose. See `PolicyBinder.test`.
  private struct Test {
    let plan: CompiledPlan
    let checks: [PolicyCheck]
    let decoder: TupleDecoder
  }

  private struct Purpose: Hashable {
    let table: OID
    let subject: PolicyCheck.Subject
    let events: [PolicyEvent]
  }

  private let access: SessionAccess
  private let statement: StatementContext
  /// Nil if the user is exempt. Never iterated.
  private var tests: [Purpose: Test?] = [:]

  /// The work of testing one row (`WorkCounter`).
  private static let rowWork = 64

  init(_ access: SessionAccess, _ statement: StatementContext) {
    self.access = access
    self.statement = statement
  }

  /// Throws 42501 unless the user has SELECT, INSERT or UPDATE on the columns at these positions.
  func require(_ privilege: Privileges, at positions: [Int], of table: TableDescriptor) throws {
    let ids = Set(positions.map { table.columns[$0].id })
    let used = UsedColumns()
    used.selected = ids
    used.inserted = ids
    used.updated = ids
    let requirement = Requirement(object: access.securable(.table(table)), privileges: privilege, columns: used)
    // The access has already been audited.
    if try access.unmet([requirement]) != nil { try access.authorize([requirement]) }
  }

  /// Returns the violation if the policies for SELECT or for `event` hide a stored row. `layout` can be that of a leaf of the table.
  func violation(
    by row: KeyedRow, of table: TableDescriptor, in layout: TableLayout, for event: PolicyEvent,
    from source: LargeValueReader.Source
  ) throws -> SQLError? {
    guard let test = try test(.existing, for: [event, .select], of: table) else { return nil }
    let reader = LargeValueReader()
    defer { reader.release() }
    guard layout.table.oid == table.oid else {
      let values = try reader.decode(
        key: row.key, row: row.row, positions: test.decoder.positions, of: table, in: layout, from: source, statement)
      return try run(test, values)
    }
    return try run(
      test, reader.decode(key: row.key, row: row.row, with: test.decoder, in: layout, from: source, statement))
  }

  /// Whether the policies for SELECT show a row, which must have all its large values.
  func shows(_ row: [Datum], of table: TableDescriptor) throws -> Bool {
    guard let test = try test(.existing, for: [.select], of: table) else { return true }
    return try run(test, test.decoder.positions.map { row[$0] }) == nil
  }

  /// Throws 42501 unless the policies allow the new row of a change, which must have all its large values.
  func check(_ change: @autoclosure () throws -> TableWriter.Change, isInsertion: Bool, of table: TableDescriptor)
    throws
  {
    guard
      let test = try test(
        isInsertion ? .inserted : .updated, for: isInsertion ? [.insert] : [.update, .select], of: table),
      let row = try change().new, let violation = try run(test, test.decoder.positions.map { row[$0] })
    else { return }
    throw violation
  }

  private func run(_ test: Test, _ values: [Datum]) throws -> SQLError? {
    statement.charge(work: Self.rowWork)
    try statement.checkInterruptOccasionally()
    guard let result = try Execution(test.plan, parameters: values, statement).next(1)?.vectors[0][0] else {
      preconditionFailure("the test of a row has one result")
    }
    return result.isNull ? nil : test.checks[Int(result.int)].violation
  }

  private func test(_ subject: PolicyCheck.Subject, for events: [PolicyEvent], of table: TableDescriptor) throws
    -> Test?
  {
    guard table.rowSecurity.isEnabled else { return nil }
    let purpose = Purpose(table: table.oid, subject: subject, events: events)
    if let known = tests[purpose] { return known }
    var test: Test?
    let binder = Binder(statement, names: statement.cachedNames)
    if let (bound, checks, positions) = try PolicyBinder.test(subject, for: events, of: table, binder) {
      let plan = try Optimizer.optimize(bound, statement)
      try access.authorize(plan.requirements)
      test = Test(
        plan: try CompiledPlan(plan, statement), checks: checks,
        decoder: TupleDecoder(table, positions: positions))
    }
    tests[purpose] = .some(test)
    return test
  }
}
