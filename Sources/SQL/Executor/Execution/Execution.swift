import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes

/// A running statement, from which the rows of its result are pulled.
///
///     streaming ── materialize ──► buffered
///         ├──────── an error ────► failed
///         └──────── park ────────► parked, which ends in the same ways
///
/// It borrows a `CompiledPlan`, and resets it when it is released.
package final class Execution {
  private enum State {
    /// Rows are computed as they are pulled.
    case streaming
    /// The same, but other statements may have run, so each step needs the scope.
    case parked(any ExecutionScope)
    /// All rows have been computed, and all writes made. The buffer is nil for a statement without a result. The error, if any,
    /// is thrown after the buffer's rows.
    case buffered(RowBufferOperator?, then: (any Error)?)
    case failed(any Error)
  }

  private let plan: CompiledPlan
  private let pool: OperatorPool?
  private var state = State.streaming
  /// The rows that the statement has produced or changed so far.
  package private(set) var count = 0
  /// Receives the rows of the result.
  package var collector: (any ResultCollector)?

  /// Starts an idle instance, which becomes idle again and returns to its pool when this object is released. A modification runs
  /// to completion here.
  package init(
    _ plan: CompiledPlan, from pool: OperatorPool? = nil, parameters: [Datum], _ environment: any ExecutionEnvironment
  ) throws {
    self.plan = plan
    self.pool = pool
    plan.begin(environment, parameters: parameters)
    noteStep()
    try plan.root.open()
    if plan.runsAtOnce { try materialize() }
  }

  /// Compiles a plan for a single execution. `input` replaces the input of a modification, for COPY.
  package convenience init(
    _ statement: StatementPlan, parameters: [Datum], input: (any FieldSource)? = nil, profile: Profile? = nil,
    _ environment: any ExecutionEnvironment
  ) throws {
    try self.init(
      CompiledPlan(statement, source: input, profile: profile, environment), parameters: parameters, environment)
  }

  deinit {
    plan.end()
    pool?.keep(plan)
  }

  package var statement: StatementPlan { plan.statement }
  package var parameterBytes: Int { plan.context.parameters.byteCount }

  /// Whether the execution will read and write nothing more.
  package var isFinished: Bool {
    switch state {
    case .streaming, .parked: false
    case .buffered, .failed: true
    }
  }

  package var isParked: Bool { if case .parked = state { true } else { false } }

  /// Lets a query return the rows of a batch that precede an error. The next call of `next` then throws it (`RowError`).
  package func returnRowsBeforeErrors() { plan.context.defersErrors = true }

  /// Makes an unfinished execution compute its further rows within a scope. Its result is no longer collected.
  package func park(in scope: any ExecutionScope) {
    guard case .streaming = state else { preconditionFailure("only a streaming execution is parked") }
    collector = nil
    state = .parked(scope)
  }

  @inline(never) private func streaming<Result>(in scope: any ExecutionScope, _ step: () throws -> Result) throws
    -> Result
  {
    state = .streaming
    defer { if case .streaming = state { state = .parked(scope) } }
    return try scope.run(step)
  }

  /// Returns up to `wanted` rows, with one vector for each column of the result.
  package func next(_ wanted: Int) throws -> Batch? {
    switch state {
    case .streaming:
      do {
        let batch = try pull(wanted).map { plan.result(count: $0, of: plan.root) }
        collector?.collect(batch)
        return batch
      } catch {
        fail(with: error)
        throw error
      }
    case .parked(let scope): return try streaming(in: scope) { try next(wanted) }
    case .buffered(let buffer, let deferredError):
      if let buffer, let count = try buffer.next(wanted) { return plan.result(count: count, of: buffer) }
      if let deferredError { throw deferredError }
      return nil
    case .failed(let error): throw error
    }
  }

  /// Whether `nextInPlace` may be called. It pays only for a result that has already had many rows.
  package var prefersReadingInPlace: Bool {
    if count >= SQLLimits.kernelRowsMin, case .streaming = state { collector == nil } else { false }
  }

  /// Like `next`, but returns the plan's own vectors, which are valid until the execution is used again.
  package func nextInPlace(_ wanted: Int) throws -> (vectors: [Vector], count: Int)? {
    precondition(prefersReadingInPlace, "only rows that nothing collects are read in place")
    do { return try pull(wanted).map { (plan.root.output.vectorsByColumn, $0) } } catch {
      fail(with: error)
      throw error
    }
  }

  /// Computes the remaining rows now, so that they do not depend on what the transaction does next.
  /// With `defersErrors`, an error that the data causes is thrown only when the batches before it have been pulled.
  package func materialize(defersErrors: Bool = false) throws {
    if case .parked(let scope) = state {
      return try streaming(in: scope) { try materialize(defersErrors: defersErrors) }
    }
    guard case .streaming = state else { return }
    // A function that fails may have written, so its error must abort the transaction now.
    let defersErrors = defersErrors && !statement.routineCalls.includeVolatile
    let buffer = statement.result == nil ? nil : try plan.openBuffer()
    do {
      try computeRemainingRows(into: buffer)
    } catch let error as SQLError
      where defersErrors && !error.requiresRollback && (error.isDataException || error.state == .cardinalityViolation)
    {
      fail(with: error)
      // The error can quote a large value.
      try plan.context.chargeCache(bytes: error.message.utf8.count + (error.detail?.utf8.count ?? 0))
      state = .buffered(buffer, then: error)
      return
    } catch {
      fail(with: error)
      buffer?.close()
      throw error
    }
    plan.stopComputing()
    state = .buffered(buffer, then: nil)
    if !statement.lockedTables.isEmpty { try plan.context.finishWrites() }
  }

  private func computeRemainingRows(into buffer: RowBufferOperator?) throws {
    while let count = try pull(Batch.sizeMax) {
      collector?.collect(plan.result(count: count, of: plan.root))
      try buffer?.append(count: count, from: plan.root.output)
    }
    collector?.collect(nil)
    for reader in plan.sideEffects {
      try reader.open()
      while try reader.next() != nil {}
    }
    try plan.context.flushWrites()
  }

  private func pull(_ wanted: Int) throws -> Int? {
    noteStep()
    let more = try plan.root.next(wanted)
    count += more ?? 0
    return more
  }

  /// Lets an enclosing EXPLAIN ANALYZE know that its traffic can depend on hidden rows.
  private func noteStep() {
    guard statement.hidesRows else { return }
    plan.context.environment.traffic.restrictedSteps += 1
  }

  /// An operator that has thrown cannot continue, and the rows so far are not the result.
  private func fail(with error: any Error) {
    state = .failed(error)
    collector = nil
    plan.stopComputing()
  }
}

/// Gives a parked execution the view of the data with which it began.
package protocol ExecutionScope: AnyObject {
  func run<Result>(_ step: () throws -> Result) throws -> Result
}

/// Receives the rows of a result as they are computed.
package protocol ResultCollector: AnyObject {
  /// Takes the next rows, or nil at the end.
  func collect(_ batch: Batch?)
}
