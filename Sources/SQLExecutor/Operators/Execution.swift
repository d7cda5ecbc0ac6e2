import FSSQLPlanner
import FSSQLTypes

/// A running statement, from which the rows of its result are pulled.
package final class Execution {
  package let statement: StatementPlan
  private let plan: CompiledPlan
  private let context: ExecutionContext
  private var root: Operator
  /// Whether all rows have been computed, and all writes made.
  package private(set) var isFinished = false
  /// The rows that the statement has produced or changed so far.
  package private(set) var count = 0
  /// Receives the rows of the result.
  package var collector: (any ResultCollector)?

  /// Compiles a plan for a single execution. `input` replaces the input of a modification, for COPY.
  package convenience init(
    _ statement: StatementPlan, parameters: [Datum], input: (any BatchSource)? = nil, profile: Profile? = nil,
    _ environment: any ExecutionEnvironment
  ) throws {
    try self.init(CompiledPlan(statement, environment), parameters, input, profile, environment)
  }

  /// Starts an idle instance, which becomes idle again when this object is released. A modification runs to completion here.
  package convenience init(_ plan: CompiledPlan, parameters: [Datum], _ environment: any ExecutionEnvironment) throws {
    try self.init(plan, parameters, nil, nil, environment)
  }

  private init(
    _ plan: CompiledPlan, _ parameters: [Datum], _ input: (any BatchSource)?, _ profile: Profile?,
    _ environment: any ExecutionEnvironment
  ) throws {
    precondition(plan.isIdle, "an instance runs one execution at a time")
    self.plan = plan
    statement = plan.statement
    context = ExecutionContext(environment, parameters: parameters)
    (context.holdsWrites, context.profile) = (statement.holdsWrites, profile)
    context.runsRowByRow = statement.runsRowByRow
    if let input, case .modify(let modification) = statement.plan.operation {
      root = try context.modify(modification, Operator(environment, produce: input.read))
    } else {
      root = try context.open(statement.plan)
    }
    plan.isIdle = false
    if statement.verb != "SELECT" || !statement.sideEffects.isEmpty { try materialize() }
  }

  deinit {
    context.close()
    plan.isIdle = true
  }

  package var parameterBytes: Int { context.parameters.reduce(0) { $0 + $1.byteCount } }

  /// Returns up to `wanted` rows, with one vector for each column of the result.
  package func next(_ wanted: Int) throws -> Batch? {
    guard !isFinished else { return try root.next(wanted) }
    // After an error, the rows so far are not the result.
    let query = collector.take()
    let batch = try root.next(wanted).map {
      Evaluator(context).rename(statement.outputs, of: $0, to: statement.outputs)
    }
    query?.collect(batch)
    (count, collector) = (count + (batch?.count ?? 0), query)
    return batch
  }

  /// Computes the remaining rows now, so that they do not depend on what the transaction does next.
  /// With `defersErrors`, an error that the data causes is thrown only when the batches before it have been pulled.
  package func materialize(defersErrors: Bool = false) throws {
    guard !isFinished else { return }
    let rows = RowBuffer(context.environment)
    do {
      while let batch = try next(Batch.sizeMax) {
        if statement.result != nil { try rows.append(batch) }
      }
    } catch let error as SQLError where defersErrors && (error.isDataException || error.state == .cardinalityViolation)
    {
      context.releaseOuterRows()
      // The error can quote a large value.
      try context.memory.add(error.message.utf8.count + (error.detail?.utf8.count ?? 0))
      let failure = Operator(context.environment, produce: { _ in throw error })
      root = Operator(context.environment, concatenating: [try rows.reader(), failure])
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
    if !statement.lockedTables.isEmpty { try context.environment.checkForeignKeys() }
  }
}

/// Receives the rows of a result as they are computed.
package protocol ResultCollector: AnyObject {
  /// Takes the next rows, or nil at the end.
  func collect(_ batch: Batch?)
}
