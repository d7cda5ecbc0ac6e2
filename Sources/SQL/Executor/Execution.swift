/// A running statement, from which the rows of its result are pulled.
final class Execution {
  let statement: StatementPlan
  private let context: ExecutionContext
  private var root: Operator
  /// Whether all rows have been computed, and all writes made.
  private(set) var isFinished = false
  /// The rows that the statement has produced or changed so far.
  private(set) var count = 0
  /// Receives the rows of the result.
  var cachedQuery: CachedQuery?

  /// A modification runs to completion here. `input` replaces its input, for COPY.
  init(
    _ statement: StatementPlan, parameters: [Datum], input: Operator? = nil, profile: Profile? = nil,
    _ session: SessionState
  ) throws {
    (self.statement, context) = (statement, ExecutionContext(session, parameters: parameters))
    (context.holdsWrites, context.profile) = (statement.holdsWrites, profile)
    context.runsRowByRow = statement.runsRowByRow
    if let input, case .modify(let modification) = statement.plan.operation {
      root = try context.modify(modification, input)
    } else {
      root = try context.open(statement.plan)
    }
    if statement.verb != "SELECT" || !statement.sideEffects.isEmpty { try materialize() }
  }

  deinit { context.close() }

  var parameterBytes: Int { context.parameters.reduce(0) { $0 + $1.byteCount } }

  /// Returns up to `wanted` rows, with one vector for each column of the result.
  func next(_ wanted: Int) throws -> Batch? {
    guard !isFinished else { return try root.next(wanted) }
    // After an error, the rows so far are not the result.
    let query = cachedQuery.take()
    let batch = try root.next(wanted).map {
      Evaluator(context).rename(statement.outputs, of: $0, to: statement.outputs)
    }
    query?.collect(batch)
    (count, cachedQuery) = (count + (batch?.count ?? 0), query)
    return batch
  }

  /// Computes the remaining rows now, so that they do not depend on what the transaction does next.
  /// With `defersErrors`, an error that the data causes is thrown only when the batches before it have been pulled.
  func materialize(defersErrors: Bool = false) throws {
    guard !isFinished else { return }
    let rows = RowBuffer(context.session)
    do {
      while let batch = try next(Batch.sizeMax) {
        if statement.result != nil { try rows.append(batch) }
      }
    } catch let error as SQLError where defersErrors && (error.isDataException || error.state == .cardinalityViolation)
    {
      context.releaseOuterRows()
      // The error can quote a large value.
      try context.memory.add(error.message.utf8.count + (error.detail?.utf8.count ?? 0))
      let failure = Operator(context.session, produce: { _ in throw error })
      root = Operator(context.session, concatenating: [try rows.reader(), failure])
      isFinished = true
      return
    }
    for table in statement.sideEffects {
      let rest = try context.read(table, as: table.columns)
      while try rest.next() != nil {}
    }
    try context.flushWrites()
    (root, isFinished) = (try rows.reader(), true)
    context.releaseOuterRows()
    if !statement.lockedTables.isEmpty { try context.session.transaction.foreignKeys.finishStatement() }
  }
}
