import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

// UNION, INTERSECT, EXCEPT, and the queries of WITH.

/// The rows that a common table has produced so far.
final class CommonTableRows {
  let outerValues: OuterValues
  let source: Operator
  let memory: MemoryReservation
  var batches: [Batch] = []

  init(_ source: Operator, for outerValues: OuterValues, _ memory: MemoryReservation) {
    (self.source, self.outerValues, self.memory) = (source, outerValues, memory)
  }
}

extension ExecutionContext {
  private func open(_ plan: Plan, renaming columns: [ColumnID], to output: [ColumnID]) throws -> Operator {
    try open(plan).map { Evaluator(self).rename(columns, of: $0, to: output) }
  }

  func setOperation(_ kind: SetOperator, isAll: Bool, _ columns: SetColumns, _ inputs: [Plan]) throws -> Operator {
    let left = try open(inputs[0], renaming: columns.left, to: columns.output)
    let right = try open(inputs[1], renaming: columns.right, to: columns.output)
    guard kind != .union else {
      let both = Operator(environment) { try left.next($0) ?? right.next($0) }
      return isAll ? both : distinct(both, by: columns.output)
    }
    let memory = MemoryReservation(environment.memory)
    var counts: [[Datum]: Int] = [:]
    return (isAll ? left : distinct(left, by: columns.output)).map { batch in
      while let other = try right.next() {
        try memory.add(other.byteCount + 64 * other.count)
        for row in 0..<other.count { counts[other.vectors.row(row), default: 0] += 1 }
      }
      return batch.selecting(
        (0..<batch.count).filter { row in
          let key = batch.vectors.row(row)
          guard let count = counts[key], count > 0 else { return kind == .except }
          counts[key] = count - 1
          return kind == .intersect
        })
    }
  }

  func recursion(_ workTable: ColumnID, isAll: Bool, _ columns: SetColumns, _ inputs: [Plan]) throws -> Operator {
    var source = try open(inputs[0], renaming: columns.left, to: columns.output)
    var (round, memory) = (Batch(nulls: 0, in: []), MemoryReservation(environment.memory))
    let seen = SeenRows(environment)
    return Operator(environment) { [self] wanted in
      guard let produced = try source.next(wanted) else {
        guard round.count > 0 else { return nil }
        // A new value keeps results that depend on the previous round from being reused.
        (workTables[workTable], outerValues[workTable]) = (round, .int((outerValues[workTable]?.int ?? 0) + 1))
        source = try open(inputs[1], renaming: columns.right, to: columns.output)
        (round, memory) = (Batch(nulls: 0, in: []), MemoryReservation(environment.memory))
        return round
      }
      let batch = isAll ? produced : try seen.removingSeen(from: produced, keys: produced.vectors)
      try memory.add(2 * batch.byteCount)
      round.append(batch)
      return batch
    }
  }

  /// Returns a reader of a common table. All readers with the same outer values share one execution.
  func read(_ table: CommonTable, as columns: [ColumnID]) throws -> Operator {
    let (id, outer) = (ObjectIdentifier(table), values(of: table.outerColumns))
    let rows =
      try commonTables[id].flatMap { $0.outerValues == outer ? $0 : nil }
      ?? CommonTableRows(
        open(table.plan, renaming: table.columns, to: table.columns), for: outer, MemoryReservation(environment.memory))
    commonTables[id] = rows
    var position = 0
    return Operator(environment) { wanted in
      if position == rows.batches.count {
        guard let batch = try rows.source.next(wanted) else { return nil }
        try rows.memory.add(batch.byteCount + 128)
        rows.batches.append(batch)
      }
      position += 1
      return Batch(
        columns: columns, vectors: rows.batches[position - 1].vectors, count: rows.batches[position - 1].count)
    }
  }
}
