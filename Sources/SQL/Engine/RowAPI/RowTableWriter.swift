import FSSQLCatalog
import FSSQLExecutor
import FSSQLPlanner
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSTables

/// The compiled defaults, checks and indexes of one table, which the row API keeps from call to call.
final class RowTableWriter {
  let context: ExecutionContext
  private let statement: StatementContext
  let writer: TableWriter
  let checker: ConstraintChecker
  /// Nil if the table has neither triggers nor generated columns.
  let interceptor: RowInterceptor?
  let largeValues = LargeValueReader()
  private let columns: [ColumnDescriptor]
  /// The positions of the columns that have a default.
  private let defaulted: [Int]
  /// One for each of `defaulted`. A default is compiled when it is first needed.
  private var defaults: [ScalarExpression?]

  /// The table's descriptor must be locked.
  init(_ table: TableDescriptor, _ statement: StatementContext) throws {
    self.statement = statement
    let context = ExecutionContext(statement, parameters: [])
    defer { context.end() }
    let binder = Binder(statement, names: statement.cachedNames)
    var rules = try binder.rules(for: table)
    rules.partition = try PartitionConstraint(rules, in: statement.catalog.stored, binder)
    self.context = context
    writer = try TableWriter(rules, context)
    checker = ConstraintChecker(rules, Evaluator(context))
    interceptor = try RowInterceptor(rules, writer, context, statement)
    columns = table.columns
    defaulted = table.columns.indices.filter {
      table.columns[$0].defaultValue != nil || table.columns[$0].type.isDomain
    }
    defaults = defaulted.map { _ in nil }
  }

  /// Runs `body` as one statement. Writes that it has not flushed are discarded.
  func run<Result>(_ body: () throws -> Result) throws -> Result {
    context.begin(statement, parameters: [])
    defer {
      largeValues.release()
      context.end()
    }
    try writer.open()
    return try body()
  }

  /// Returns a new row with these values, and the defaults of the other columns. It must be called within `run`.
  func row(with assignments: RowTable.Assignments) throws -> [Datum] {
    var row = [Datum](repeating: .null, count: columns.count)
    for (position, value) in assignments { row[position] = value }
    for (number, position) in defaulted.enumerated() where !assignments.contains(where: { $0.position == position }) {
      let value = try defaults[number] ?? compileDefault(at: position)
      defaults[number] = value
      row[position] = try value.value()
    }
    return row
  }

  /// Returns a change with all large values of its locked row. It must be called within `run`.
  func withLargeValues(_ original: TableWriter.Change) throws -> TableWriter.Change {
    func read(_ pointers: [ValuePointer]) throws -> [Datum] {
      try largeValues.values(pointers, of: writer.primary, from: .lockedRow, statement)
    }
    var change = original
    try original.largeValues?.load(into: &change, with: read) { _, _ in true }
    return change
  }

  private func compileDefault(at position: Int) throws -> ScalarExpression {
    let binder = Binder(statement, names: statement.cachedNames)
    return try Evaluator(context).compile(binder.defaultValue(of: columns[position], in: writer.primary.table))
  }
}
