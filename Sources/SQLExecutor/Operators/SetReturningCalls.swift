import FSSQLFunctions
import FSSQLPlanner
import FSSQLTypes

/// Runs set-returning functions side by side for one row. A function that ends early is padded with nulls.
private struct SetReturningCalls {
  private var iterators: [Function.RowIterator?]

  /// Batches of large values are kept small.
  private static let batchBytesMax = 1 << 20

  /// Any other expression is treated as a function that returns one row.
  init(_ calls: [Expression], row: Batch, _ evaluator: Evaluator) throws {
    iterators = try calls.map { expression in
      guard let function = expression.function, case .rows(_, let start) = function.body else {
        var value: [Datum]? = try evaluator.vector(expression, row)
        return { value.take() }
      }
      var call = evaluator.makeCall(expression.arguments, result: expression.type)
      call.values = try evaluator.vectors(expression.arguments, row).row(0)
      return function.traits.contains(.acceptsNull) || !call.values.contains(where: \.isNull) ? try start(call) : nil
    }
  }

  /// Returns up to `wanted` rows, each with the values of every function, or nil for one that has ended.
  mutating func next(_ wanted: Int) throws -> [[[Datum]?]] {
    var (rows, bytes) = ([[[Datum]?]](), 0)
    while rows.count < wanted, bytes < Self.batchBytesMax {
      let row = try iterators.map { try $0?() }
      for position in row.indices where row[position] == nil { iterators[position] = nil }
      guard row.contains(where: { $0 != nil }) else { break }
      rows.append(row)
      bytes += row.reduce(0) { $1?.reduce($0) { $0 + $1.byteCount } ?? $0 }
    }
    return rows
  }
}

extension ExecutionContext {
  func functionScan(_ calls: [(call: Expression, columns: [ColumnID])], ordinality: ColumnID?) -> Operator {
    var (running, count) = (SetReturningCalls?.none, 0)
    return Operator(environment) { [self] wanted in
      if running == nil { running = try SetReturningCalls(calls.map(\.call), row: .unit, Evaluator(self)) }
      guard let rows = try running?.next(wanted), !rows.isEmpty else { return nil }
      let padded = rows.map { row in zip(row, calls).flatMap { $0 ?? Array(repeating: .null, count: $1.columns.count) }
      }
      var batch = Batch(columns: calls.flatMap(\.columns), rows: padded)
      if let ordinality { batch[ordinality] = (1...rows.count).map { .integer(count + $0) } }
      count += rows.count
      return batch
    }
  }

  func projectSet(_ calls: [Projection], _ input: Operator) -> Operator {
    var current: (row: Batch, calls: SetReturningCalls)?
    var (pending, position) = (Batch(nulls: 0, in: []), 0)
    return Operator(environment) { [self] wanted in
      guard let rows = try current?.calls.next(wanted), !rows.isEmpty, let row = current?.row else {
        if position == pending.count {
          guard let batch = try input.next(wanted) else { return nil }
          (pending, position) = (batch, 0)
        }
        let row = pending.selecting([position])
        (current, position) = (
          (row, try SetReturningCalls(calls.map(\.value), row: row, Evaluator(self))), position + 1
        )
        return Batch(nulls: 0, in: [])
      }
      let values = try rows.map { row in
        try zip(row, calls).map { values, call -> Datum in
          guard let values else { return .null }
          return values.count == 1 ? values[0] : .record(try Record(call.value.fields, values))
        }
      }
      return row.selecting(Array(repeating: 0, count: rows.count)).beside(
        Batch(columns: calls.map(\.column), rows: values))
    }
  }
}
