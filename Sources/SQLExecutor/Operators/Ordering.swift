import FSSQLPlanner
import FSSQLTypes

// Sorting, DISTINCT and LIMIT.

extension ExecutionContext {
  func sort(_ input: Operator, by keys: [SortColumn], keeping count: Int) -> Operator {
    Operator(environment, produce: Sorter(input, by: keys, keeping: count, Evaluator(self)).produce)
  }

  func distinct(_ input: Operator, by keys: [ColumnID]) -> Operator {
    let seen = SeenRows(environment)
    return input.map { try seen.removingSeen(from: $0, keys: Evaluator(self).vectors(columns: keys, $0)) }
  }

  func limit(_ plan: Plan, count: Expression?, offset: Expression?, ties: [ColumnID]) throws -> Operator {
    let evaluator = Evaluator(self)
    func number(_ expression: Expression?, _ clause: String, _ state: SQLState) throws -> Int? {
      guard let value = try expression.map(evaluator.value), !value.isNull else { return nil }
      guard value.int >= 0 else { throw SQLError(state, "\(clause) must not be negative") }
      return min(value.index, 1 << 60)
    }
    var (input, skipped, left, last) = (Operator?.none, 0, 0, [Datum]?.none)
    return Operator(environment) { [self] wanted in
      if input == nil {
        (skipped, left) = (
          try number(offset, "OFFSET", .invalidRowCountInOffset) ?? 0,
          try number(count, "LIMIT", .invalidRowCountInLimit) ?? 1 << 60
        )
        if case .sort(let keys) = plan.operation, ties.isEmpty {
          input = measured(plan, sort(try open(plan.inputs[0]), by: keys, keeping: skipped + left))
        } else {
          input = try open(plan)
        }
      }
      guard left > 0 else {
        guard let tied = last, let batch = try input?.next(1), evaluator.vectors(columns: ties, batch).row(0) == tied
        else { return nil }
        return batch
      }
      guard let batch = try input?.next(skipped > 0 ? min(skipped, Batch.sizeMax) : min(left, wanted)) else {
        return nil
      }
      guard skipped == 0 else {
        skipped -= batch.count
        return Batch(nulls: 0, in: [])
      }
      left -= batch.count
      if !ties.isEmpty { last = evaluator.vectors(columns: ties, batch).row(batch.count - 1) }
      return batch
    }
  }
}

/// The combinations of values that have occurred.
final class SeenRows {
  private var seen: KeyTable?
  private let memory: MemoryReservation

  init(_ environment: any ExecutionEnvironment) { memory = MemoryReservation(environment.memory) }

  func removingSeen(from batch: Batch, keys: [[Datum]]) throws -> Batch {
    var table = seen.take() ?? KeyTable(width: keys.count)
    var count = table.count
    defer { seen = table }
    let new = try table.insert(keys, count: batch.count, memory).enumerated().compactMap { row, number -> Int? in
      guard number == count else { return nil }
      count += 1
      return row
    }
    return batch.selecting(new)
  }
}
