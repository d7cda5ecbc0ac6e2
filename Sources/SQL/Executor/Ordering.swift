// Sorting, DISTINCT and LIMIT.

extension ExecutionContext {
  /// Sorts stably. If only the first rows are needed, the others are dropped as the input is read.
  func sort(_ input: Operator, by keys: [SortColumn], keeping count: Int) -> Operator {
    func sorted(_ rows: Batch) throws -> Batch {
      guard rows.count > 1 else { return rows }
      let vectors = Evaluator(self).vectors(columns: keys.map(\.column), rows)
      let orders = keys.map { SortOrder(isDescending: $0.isDescending, nullsFirst: $0.nullsFirst) }
      let positions = try (0..<rows.count).sorted { a, b in
        try session.checkInterruptOccasionally()
        for key in orders.indices {
          let order = orders[key].compare(vectors[key][a], vectors[key][b])
          if order != 0 { return order < 0 }
        }
        return false
      }
      return rows.selecting(positions.prefix(count))
    }
    return Operator(
      session,
      all: { memory in
        var rows = Batch(nulls: 0, in: [])
        while let batch = try input.next() {
          // Sorting copies the vectors.
          try memory.add(batch.byteCount + 16 * batch.count * batch.columns.count)
          rows.append(batch)
          guard rows.count / 2 > max(count, Batch.sizeMax) else { continue }
          rows = try sorted(rows)
          memory.releaseAll()
          try memory.add(rows.byteCount)
        }
        return try sorted(rows)
      })
  }

  func distinct(_ input: Operator, by keys: [ColumnID]) -> Operator {
    let seen = SeenRows(session)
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
    return Operator(session) { [self] wanted in
      if input == nil {
        (skipped, left) = (
          try number(offset, "OFFSET", .invalidRowCountInOffset) ?? 0,
          try number(count, "LIMIT", .invalidRowCountInLimit) ?? 1 << 60
        )
        if case .sort(let keys) = plan.operation, ties.isEmpty {
          input = sort(try open(plan.inputs[0]), by: keys, keeping: skipped + left)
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
  private var seen: Set<[Datum]> = []
  private let memory: MemoryReservation

  init(_ session: SessionState) { memory = MemoryReservation(session.memory) }

  func removingSeen(from batch: Batch, keys: [[Datum]]) throws -> Batch {
    let new = try (0..<batch.count).filter { row in
      let (isNew, key) = seen.insert(keys.row(row))
      if isNew { try memory.add(row: key) }
      return isNew
    }
    return batch.selecting(new)
  }
}
