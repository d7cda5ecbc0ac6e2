import FSSQLPlanner
import FSSQLTypes

/// Adds the results of window functions to rows that are sorted by partition and order. It keeps its whole input in memory, and
/// then lets a `WindowEvaluation` compute one function at a time.
final class WindowOperator: UnaryOperator {
  private let window: CompiledWindow
  /// The two parts of the output.
  private let rows: VectorSet
  private let results: VectorSet
  /// Set once the input has been read. Pays for the output.
  private var memory: MemoryReservation?

  init(_ input: Operator, _ definition: WindowDefinition, _ calls: [AggregateCall], _ plans: PlanCompiler) throws {
    rows = input.output.withNewVectors()
    results = VectorSet(calls.map { $0.column })
    window = try CompiledWindow(definition, calls, plans.expressions(for: rows))
    super.init(input, filling: rows.beside(results))
  }

  override func produce(wanted: Int) throws -> Int? {
    guard memory == nil else { return nil }
    let memory = context.reservation(&memory)
    let count = try collectInput(in: rows, memory)
    guard count > 0 else { return nil }
    defer { window.reset() }
    let evaluation = try WindowEvaluation(window, count: count, memory, context)
    for (call, result) in zip(window.calls, results.vectors) { try evaluation.compute(call, appendingTo: result) }
    return count
  }

  override func release() {
    super.release()
    memory = nil
  }
}

/// The expressions of a window and of its functions, compiled for the collected rows.
struct CompiledWindow {
  struct FunctionCall {
    let site: CallSite
    let arguments: ExpressionList
    /// Has one expression, or none if the call has no FILTER.
    let filter: ExpressionList
  }

  struct Offset {
    let size: ScalarExpression
    /// For RANGE: has the one expression that computes each row's boundary value.
    let boundary: ExpressionList?
  }

  let definition: WindowDefinition
  let partition: ExpressionList
  let order: ExpressionList
  /// For the start and the end of the frame.
  let offsets: [Offset?]
  /// The place in which a boundary finds the size of its offset.
  let offsetSize: OuterValue
  let calls: [FunctionCall]

  init(_ definition: WindowDefinition, _ calls: [AggregateCall], _ compiler: ExpressionCompiler) throws {
    self.definition = definition
    partition = ExpressionList(columns: definition.partition, compiler)
    order = ExpressionList(columns: definition.order.map { $0.column }, compiler)
    offsets = try [definition.frame.start, definition.frame.end].map { bound in
      try bound.offset.map { offset in
        Offset(
          size: try ScalarExpression(offset.size, compiler),
          boundary: try offset.boundary.map { try ExpressionList([$0], copiesColumns: true, compiler) })
      }
    }
    offsetSize = compiler.context.outerValue(of: definition.offsetColumn)
    self.calls = try calls.map { call in
      FunctionCall(
        site: CallSite(call.function, arguments: call.arguments, result: call.type),
        arguments: try ExpressionList(call.arguments, compiler),
        filter: try ExpressionList(call.filter.map { [$0] } ?? [], compiler))
    }
  }

  /// Releases the values that are computed once for all calls.
  func reset() {
    partition.reset()
    order.reset()
    for offset in offsets { offset?.boundary?.reset() }
  }
}
