import FSSQLPlanner
import FSSQLTypes

/// Adds the results of set-returning functions in the select list. Each input row is repeated until all functions have ended for
/// it. A function that ends early is padded with nulls, and one with several columns returns records.
final class ProjectSetOperator: UnaryOperator {
  private let calls: SetReturningCalls
  private let fields: [[Field]]
  /// The two parts of the output.
  private let repeated: VectorSet
  private let results: VectorSet
  /// The rows of the input's batch for which the functions have not been called yet. The row before them is the current one.
  private var waiting = 0..<0

  /// The compiler is that for the input.
  init(_ input: Operator, _ projections: [Projection], _ compiler: ExpressionCompiler) throws {
    calls = try SetReturningCalls(projections.map { $0.value }, compiler)
    fields = projections.map { $0.value.fields }
    repeated = input.output.withNewVectors()
    results = VectorSet(projections.map { $0.column })
    super.init(input, filling: repeated.beside(results))
  }

  override func produce(wanted: Int) throws -> Int? {
    let rows = try calls.next(wanted)
    guard !rows.isEmpty else {
      if waiting.isEmpty {
        guard let count = try input.next(wanted) else { return nil }
        waiting = 0..<count
      }
      try calls.start(row: waiting.removeFirst())
      return 0
    }
    for row in rows {
      for (position, values) in row.enumerated() {
        results.vectors[position].append(try values.map { try value($0, of: position) } ?? .null)
      }
    }
    for (target, source) in zip(repeated.vectors, input.output.vectors) {
      target.append(source[waiting.lowerBound - 1], count: rows.count)
    }
    return rows.count
  }

  private func value(_ values: [Datum], of call: Int) throws -> Datum {
    values.count == 1 ? values[0] : .record(try Record(fields[call], values))
  }

  override func release() {
    super.release()
    calls.reset()
    waiting = 0..<0
  }
}
