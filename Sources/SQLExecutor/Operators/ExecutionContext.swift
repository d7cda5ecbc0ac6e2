import FSSQLTypes

/// The state of one execution of a statement.
package final class ExecutionContext {
  let environment: any ExecutionEnvironment
  let parameters: [Datum]
  /// The current values of the columns that subqueries and lateral items take from enclosing queries. Never iterated.
  var outerValues: [ColumnID: Datum] = [:]
  /// The rows of the previous round of each recursive query. Never iterated.
  var workTables: [ColumnID: Batch] = [:]
  /// The results of subqueries, by the values of their outer columns. Never iterated.
  var subqueryResults: [ObjectIdentifier: [OuterValues: SubqueryResult]] = [:]
  var subqueryResultBytes = 0
  /// Never iterated.
  var commonTables: [ObjectIdentifier: CommonTableRows] = [:]
  /// The rows of small tables that a subquery scans repeatedly, by the scan's key column. Never iterated.
  var smallTables: [ColumnID: Batch] = [:]
  /// The keys of the rows that the statement has changed, if it could reach them again.
  var changedKeys: Set<[UInt8]> = []
  var holdsWrites = false
  /// Whether the order of evaluation is observable (`VolatileCalls`).
  package var runsRowByRow = false
  /// The results of volatile subqueries that further expressions of the current row use. Never iterated.
  var sharedResults: [ObjectIdentifier: (result: SubqueryResult, usesLeft: Int)] = [:]
  /// Set for EXPLAIN ANALYZE.
  var profile: Profile?
  /// Pays for the caches above.
  private(set) lazy var memory = MemoryReservation(environment.memory)
  /// Pays for large intermediate values until the outermost expression has been evaluated.
  private(set) lazy var scratch = MemoryReservation(environment.memory)
  var evaluationDepth = 0
  private var writeSet: WriteSet?

  package init(_ environment: any ExecutionEnvironment, parameters: [Datum]) {
    (self.environment, self.parameters) = (environment, parameters)
  }

  package var writes: WriteSet {
    if let writeSet { return writeSet }
    let writes = WriteSet()
    writes.begin(environment)
    writeSet = writes
    return writes
  }

  package func flushWrites() throws { try writeSet?.flush() }

  func values(of columns: [ColumnID]) -> OuterValues { OuterValues(values: columns.map { outerValues[$0] ?? .null }) }

  /// Makes a row's values available as outer values.
  func bind(_ columns: [ColumnID], to row: Int, of batch: Batch) {
    for column in columns { if let vector = batch[column] { outerValues[column] = vector[row] } }
  }

  /// Releases the rows that no reservation pays for. A cursor can keep the context long after its last row was computed.
  func releaseOuterRows() {
    guard !outerValues.isEmpty else { return }
    outerValues = [:]
    workTables = [:]
  }

  /// Releases the operators that refer back to this context.
  func close() { commonTables = [:] }
}

/// Values that are compared by identity, because equal values such as 1.0 and 1.00 can give different results.
package struct OuterValues: Hashable {
  package let values: [Datum]

  package init(values: [Datum]) {
    self.values = values
  }

  package static func == (a: OuterValues, b: OuterValues) -> Bool {
    a.values.elementsEqual(b.values) { $0.isIdentical(to: $1) }
  }
}
