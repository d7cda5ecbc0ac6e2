import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes

/// An instance of a plan: the operators and the compiled expressions of a `StatementPlan`, with their vectors and buffers.
///
///     idle ── Execution.init ──► running ── the Execution is released ──► idle
///
/// An instance runs one execution at a time. A second session, an open portal or a statement that runs inside itself therefore needs a
/// further instance of the same plan (`OperatorPool`). An instance is valid as long as its plan is, and finds the stored tables again when the directory changes.
///
/// Invariant: an idle instance holds no rows, parameters, memory reservations or files, and refers to no session or transaction,
/// however its last execution has ended.
package final class CompiledPlan {
  package let statement: StatementPlan
  /// False while an `Execution` of this instance exists.
  package private(set) var isIdle = true
  /// An estimate of the memory of the idle instance, apart from `statement`, in bytes.
  package var byteCount: Int { initialBytes + context.partitionBytes }
  private let initialBytes: Int
  /// The value of `byteCount` that its `OperatorPool` has counted.
  var countedBytes = 0

  let context = ExecutionContext()
  /// Its output has the columns of the result.
  let root: Operator
  /// A reader of each data-modifying query in WITH.
  let sideEffects: [Operator]
  /// Whether the statement must run to completion before it returns a row.
  let runsAtOnce: Bool
  /// Keeps the compiled subqueries and common tables.
  private let compiler: PlanCompiler
  /// The rows that were computed in advance. Created by the first execution that needs it.
  private var buffer: RowBufferOperator?
  /// The rows that `Execution.next` has returned last.
  private var result: Batch

  /// The environment is used only to check for interruptions, and is not retained.
  package convenience init(_ statement: StatementPlan, _ environment: any ExecutionEnvironment) throws {
    try self.init(statement, source: nil, profile: nil, environment)
  }

  /// `source` replaces the input of a modification.
  init(
    _ statement: StatementPlan, source: (any FieldSource)?, profile: Profile?, _ environment: any ExecutionEnvironment
  )
    throws
  {
    let context = self.context
    let compiler = PlanCompiler(context, profile: profile)
    context.runsRowByRow = statement.runsRowByRow
    context.sharesStableResults = statement.appliedRules.contains(RuleSet(.evaluateStableOnce))
    context.callsVolatileRoutine = statement.routineCalls.includeVolatile
    context.callsStableRoutine = statement.routineCalls.includeStable
    context.hidesRows = statement.hidesRows
    context.leafBinding = statement.leafBinding
    context.begin(environment, parameters: [])
    defer { context.end() }
    self.statement = statement
    self.compiler = compiler
    root =
      try source.map { try compiler.compile(statement.plan, reading: $0) }
      ?? compiler.compile(statement.plan, returning: statement.outputs)
    sideEffects = try statement.sideEffects.map { try compiler.scan($0, as: $0.columns) }
    runsAtOnce = statement.verb != "SELECT" || !statement.sideEffects.isEmpty
    result = Batch(nulls: 0, in: statement.outputs)
    initialBytes = context.compiledBytes
  }

  /// Binds the instance to a statement. `end` must follow.
  func begin(_ environment: any ExecutionEnvironment, parameters: [Datum]) {
    precondition(isIdle, "an instance runs one execution at a time")
    isIdle = false
    context.holdsWrites = statement.holdsWrites && !(statement.sideEffects.isEmpty && environment.storage.hasCommand)
    context.begin(environment, parameters: parameters)
  }

  /// Returns the first `count` rows of `source`, which is the root or the buffer, in a batch whose arrays are reused.
  func result(count: Int, of source: Operator) -> Batch {
    result.removeAll()
    source.output.copy(count: count, to: &result)
    return result
  }

  /// Returns the open, empty buffer for the rows of the result.
  func openBuffer() throws -> RowBufferOperator {
    let buffer = buffer ?? RowBufferOperator(columns: statement.outputs, context)
    self.buffer = buffer
    try buffer.open()
    return buffer
  }

  /// Releases everything that was needed to compute rows. The buffer stays open.
  func stopComputing() {
    root.close()
    for reader in sideEffects { reader.close() }
    context.clearCaches()
    result.removeAll()
  }

  func end() {
    stopComputing()
    buffer?.close()
    context.end()
    isIdle = true
  }
}
