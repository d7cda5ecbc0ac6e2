import FSSQLFunctions
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSVectors

/// Runs set-returning functions side by side for one row of an input. Any other expression is treated as a function that returns
/// one row.
final class SetReturningCalls {
  private struct Source {
    /// Nil for an expression that returns one row.
    var site: CallSite?
    /// The arguments of the function, or the expression itself.
    let arguments: ExpressionList
  }

  private let sources: [Source]
  /// One for each source, or nil if that has ended. Empty before `start`.
  private var iterators: [Function.RowIterator?] = []
  private let context: ExecutionContext

  /// Batches of large values are kept small.
  private static let batchBytesMax = 1 << 20

  init(_ calls: [Expression], _ compiler: ExpressionCompiler) throws {
    context = compiler.context
    sources = try calls.map { expression in
      guard let function = expression.function, function.returnsSet else {
        return Source(arguments: try ExpressionList([expression], copiesColumns: true, compiler))
      }
      return Source(
        site: CallSite(function, arguments: expression.arguments, result: expression.type),
        arguments: try ExpressionList(expression.arguments, copiesColumns: true, compiler))
    }
  }

  /// Calls the functions with the arguments that they have for a row of the input.
  func start(row: Int) throws {
    iterators.recycle()
    for position in sources.indices { iterators.append(try iterator(at: position, row: row)) }
  }

  private func iterator(at position: Int, row: Int) throws -> Function.RowIterator? {
    let arguments = sources[position].arguments
    defer { arguments.reset() }
    try arguments.evaluate(Rows(only: row))
    let values = arguments.vectors.row(0)
    guard var site = sources[position].site, case .rows(_, let start) = site.function.body else {
      var single: [Datum]? = values
      return { single.take() }
    }
    guard !site.isStrict || !values.contains(where: { $0.isNull }) else { return nil }
    // The iterator keeps the call, so its buffer is not recycled.
    var call = site.makeCall(context.environment)
    call.values = values
    return try start(call)
  }

  /// Returns up to `wanted` rows, each with the values of every function, or nil for one that has ended.
  func next(_ wanted: Int) throws -> [[[Datum]?]] {
    let environment = context.environment
    var rows: [[[Datum]?]] = []
    var bytes = 0
    while rows.count < wanted, bytes < Self.batchBytesMax {
      let row = try iterators.map { try $0?() }
      for position in row.indices where row[position] == nil { iterators[position] = nil }
      guard row.contains(where: { $0 != nil }) else { break }
      rows.append(row)
      bytes += row.reduce(0) { $1?.reduce($0) { $0 + $1.byteCount } ?? $0 }
      environment.charge(work: 8 * row.count)
    }
    return rows
  }

  func reset() { iterators.recycle() }
}
