import FSSQLCatalog
import FSSQLExecutor
import FSSQLPlanner
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSTables

/// The compiled defaults, checks and indexes of one table, which the row API keeps from call to call.
///
/// The writer of a partitioned table runs the statement, and has its defaults and statement triggers. Those of its leaves write the rows.
final class RowTableWriter {
  let context: ExecutionContext
  private let statement: StatementContext
  let writer: TableWriter
  let checker: ConstraintChecker
  /// Nil if the table has neither triggers nor generated columns.
  let interceptor: RowInterceptor?
  let largeValues: LargeValueReader
  /// Set for a leaf of the table that the call names: how its columns are arranged, and where each of that table's is.
  private let arrangement: (columns: PartitionColumns, positions: [Int])?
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
    largeValues = LargeValueReader()
    arrangement = nil
    columns = table.columns
    defaulted = table.columns.indices.filter {
      table.columns[$0].defaultValue != nil || table.columns[$0].type.isDomain
    }
    defaults = defaulted.map { _ in nil }
  }

  /// Creates the writer of a leaf, which must be locked. `named` must be running.
  init(_ leaf: RowPartition, within named: RowTableWriter) throws {
    statement = named.statement
    context = named.context
    let binder = Binder(statement, names: statement.cachedNames)
    var rules = try binder.rules(for: leaf.descriptor)
    rules.partition = try PartitionConstraint(rules, in: statement.catalog.stored, binder)
    rules.routedFrom = named.writer.primary.table.oid
    writer = try TableWriter(rules, context)
    checker = ConstraintChecker(rules, Evaluator(context))
    interceptor = try RowInterceptor(
      rules, writer, context, statement, within: named.interceptor.map { ($0, leaf.columns) })
    largeValues = named.largeValues
    arrangement = (leaf.columns, leaf.positions)
    columns = leaf.descriptor.columns
    defaulted = []
    defaults = []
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
      row[position] = try evaluateDefault(number)
    }
    return row
  }

  /// It must be called within `run`.
  func defaultValue(at position: Int) throws -> Datum {
    try defaulted.firstIndex(of: position).map(evaluateDefault) ?? .null
  }

  private func evaluateDefault(_ number: Int) throws -> Datum {
    let value = try defaults[number] ?? compileDefault(at: defaulted[number])
    defaults[number] = value
    return try value.value()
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

  // MARK: - Leaves

  /// Returns the writer for the rows of a partition, and this one for none. It must be called within `run`.
  @inline(__always) func target(_ partition: RowPartition?) throws -> RowTableWriter {
    guard let partition, partition.isLeaf else { return self }
    return try partition.writer(within: self)
  }

  /// Converts a row of the named table to one of this writer's.
  @inline(__always) func arranged(_ row: [Datum]) -> [Datum] { arrangement?.columns.forPartition(row) ?? row }

  @inline(__always) func arranged(_ assignments: RowTable.Assignments) -> RowTable.Assignments {
    guard let positions = arrangement?.positions else { return assignments }
    return assignments.map { (positions[$0.position], $0.value) }
  }

  /// Converts a row of this writer to one of the named table.
  @inline(__always) func named(_ row: [Datum]) -> [Datum] { arrangement?.columns.forTable(row) ?? row }

  /// Applies changes of different rows, like `TableWriter.apply`. `leaves` has the `target` of each, or is empty if that is this writer.
  @inline(__always) func apply(_ changes: [TableWriter.Change], by leaves: [RowTableWriter], progress: (Int?) -> Void)
    throws
  {
    if leaves.count > 1 {
      try TableWriter.apply(changes, by: leaves.map { $0.writer }, context, progress: progress)
    } else {
      try (leaves.first ?? self).writer.apply(changes, progress: progress)
    }
  }

  /// Queues the AFTER triggers of changes that have been applied, each of which is a statement.
  func record(_ changes: [TableWriter.Change], by leaves: [RowTableWriter]) throws {
    if leaves.isEmpty { try interceptor?.record(changes) }
    for (change, leaf) in zip(changes, leaves) { try leaf.interceptor?.record([change]) }
  }

  private func compileDefault(at position: Int) throws -> ScalarExpression {
    let binder = Binder(statement, names: statement.cachedNames)
    return try Evaluator(context).compile(binder.defaultValue(of: columns[position], in: writer.primary.table))
  }
}
