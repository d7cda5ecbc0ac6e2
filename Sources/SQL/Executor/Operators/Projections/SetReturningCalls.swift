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
    /// For JSON_TABLE: the further arguments, which it evaluates when it needs them.
    var defaults: [CompiledExpression] = []
  }

  private let sources: [Source]
  /// One for each source, or nil if that has ended. Empty before `start`.
  private var iterators: [Function.RowIterator?] = []
  /// The values of each source in the current row.
  private var row: [[Datum]?] = []
  /// Set if the only call is `unnest` of an array, which needs no iterator: the elements that remain.
  private var elements: ArraySlice<Datum>?
  /// For each source, the fields of the record that its columns are returned in. Nil if each column has a vector.
  private let recordFields: [[Field]]?
  /// The size of the values since `beginBatch`.
  private var batchBytes = 0
  private let context: ExecutionContext

  /// Batches of large values are kept small.
  private static let batchBytesMax = 1 << 20

  init(_ calls: [Expression], returnsRecords: Bool = false, _ compiler: ExpressionCompiler) throws {
    recordFields = returnsRecords ? calls.map { $0.fields } : nil
    if calls.count == 1, let function = calls[0].function, function.name == "unnest", function.definition == nil,
      function.parameters == [.anyArray], function.fields.isEmpty
    {
      elements = []
    }
    context = compiler.context
    sources = try calls.map { expression in
      guard let function = expression.function, function.returnsSet else {
        return Source(arguments: try ExpressionList([expression], copiesColumns: true, compiler))
      }
      let defaultCount = function.construct?.defaultCount ?? 0
      return Source(
        site: CallSite(function, arguments: expression.arguments, result: expression.type),
        arguments: try ExpressionList(expression.arguments.dropLast(defaultCount), copiesColumns: true, compiler),
        defaults: try expression.arguments.suffix(defaultCount).map(compiler.compile))
    }
  }

  /// Calls the functions with the arguments that they have for a row of the input.
  func start(row: Int) throws {
    guard elements == nil else {
      let arguments = sources[0].arguments
      defer { arguments.reset() }
      try arguments.evaluate(Rows(only: row))
      let array = arguments.vectors[0][0]
      elements = array.isNull ? [] : array.array.elements[...]
      return
    }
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
    guard case .table(let table, let input)? = site.function.construct else { return try start(call) }
    let defaults = sources[position].defaults
    return try table.rows(of: call, input) { try defaults[$0 - values.count].value(at: row) }
  }

  func beginBatch() { batchBytes = 0 }

  var isBatchFull: Bool { batchBytes >= Self.batchBytesMax }

  /// Appends up to `wanted` rows to the vectors of each source, and returns their number. A source that has ended is padded with
  /// nulls. The batch must not be full, so 0 means that all have ended.
  func next(_ wanted: Int, appendingTo results: [[Vector]]) throws -> Int {
    var count = 0
    while count < wanted, !isBatchFull {
      if let element = elements?.popFirst() {
        batchBytes += element.byteCount
        results[0][0].append(element)
      } else if try iterators.isEmpty || !appendRow(to: results) {
        break
      }
      count += 1
    }
    context.environment.charge(work: count)
    return count
  }

  private func appendRow(to results: [[Vector]]) throws -> Bool {
    defer { row.recycle() }
    for position in iterators.indices {
      let values = try iterators[position]?()
      if values == nil { iterators[position] = nil }
      row.append(values)
    }
    guard row.contains(where: { $0 != nil }) else { return false }
    context.environment.charge(work: 8 * row.count)
    for (position, values) in row.enumerated() {
      batchBytes += values?.reduce(0) { $0 + $1.byteCount } ?? 0
      if let recordFields, let values, values.count != 1 {
        results[position][0].append(.record(try Record(recordFields[position], values)))
      } else {
        for (column, vector) in results[position].enumerated() { vector.append(values?[column] ?? .null) }
      }
    }
    return true
  }

  func reset() {
    iterators.recycle()
    if elements != nil { elements = [] }
  }
}
