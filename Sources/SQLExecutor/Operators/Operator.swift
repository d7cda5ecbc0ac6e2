import FSSQLCatalog
import FSSQLPlanner
import FSSQLTypes

/// A running node of a plan, from which batches are pulled.
///
/// A consumer says how many rows it wants and gets no more. Operators pass that number on, so that a LIMIT keeps later rows from
/// being computed or locked.
///
/// In a statement that runs row by row, a node whose expressions use the session's state is asked for one row at a time. That row
/// passes through all nodes above before the next one is computed, as in PostgreSQL.
package final class Operator {
  /// Returns any number of rows, or nil at the end.
  package typealias Producer = (_ wanted: Int) throws -> Batch?

  private let environment: any ExecutionEnvironment
  private var produce: Producer?
  /// Produced rows, of which those before `offset` have been returned.
  private var pending = Batch(nulls: 0, in: [])
  private var offset = 0

  package init(_ environment: any ExecutionEnvironment, produce: @escaping Producer) {
    (self.environment, self.produce) = (environment, produce)
  }

  /// Creates an operator that computes all its rows when the first is needed.
  package convenience init(
    _ environment: any ExecutionEnvironment, all compute: @escaping (MemoryReservation) throws -> Batch
  ) {
    var (memory, isDone) = (MemoryReservation?.none, false)
    self.init(environment) { _ in
      guard !isDone else { return nil }
      let reservation = memory ?? MemoryReservation(environment.memory)
      (memory, isDone) = (reservation, true)
      return try compute(reservation)
    }
  }

  convenience init(_ environment: any ExecutionEnvironment, concatenating sources: [Operator]) {
    var rest = Array(sources.reversed())
    self.init(environment) { wanted in
      while let source = rest.last {
        if let batch = try source.next(wanted) { return batch }
        rest.removeLast()
      }
      return nil
    }
  }

  /// Returns between 1 and `wanted` rows, or nil at the end.
  package func next(_ wanted: Int = Batch.sizeMax) throws -> Batch? {
    try StackGuard.check()
    try environment.checkInterrupt()
    while offset == pending.count {
      guard let batch = try produce?(wanted) else {
        (produce, pending, offset) = (nil, Batch(nulls: 0, in: []), 0)
        return nil
      }
      (pending, offset) = (batch, 0)
      if batch.count == 0 { try environment.checkInterrupt() }
    }
    let start = offset
    offset = min(start + wanted, pending.count)
    return offset - start == pending.count ? pending : pending.selecting(start..<offset)
  }

  /// Returns all remaining rows, and charges them to `memory`.
  func collect(_ memory: MemoryReservation) throws -> Batch {
    var all = Batch(nulls: 0, in: [])
    while let batch = try next() {
      try memory.add(batch.byteCount)
      all.append(batch)
    }
    return all
  }

  func map(_ transform: @escaping (Batch) throws -> Batch) -> Operator {
    Operator(environment) { try self.next($0).map(transform) }
  }

  /// Returns an operator that pulls a single row from this one, however many are wanted.
  func rowByRow() -> Operator { Operator(environment) { _ in try self.next(1) } }
}

extension ExecutionContext {
  /// Creates the operators of a plan. Nothing is read until rows are pulled.
  func open(_ plan: Plan) throws -> Operator {
    let source = try measured(plan, makeOperator(plan))
    guard runsRowByRow, plan.usesSessionState else { return source }
    // A modification limits its input itself, so that it can write many rows at once.
    if case .modify = plan.operation { return source }
    return source.rowByRow()
  }

  func measured(_ plan: Plan, _ source: Operator) -> Operator { profile?.measuring(source, as: plan.id) ?? source }

  private func makeOperator(_ plan: Plan) throws -> Operator {
    try StackGuard.check()
    let evaluator = Evaluator(self)
    switch plan.operation {
    case .values(let columns, let rows): return values(columns, rows)
    case .scan(let scan): return Operator(environment, produce: try TableScanner(scan, self).produce)
    case .catalogScan(let relation, let columns, let positions): return catalogScan(relation, columns, positions)
    case .functions(let calls, let ordinality): return functionScan(calls, ordinality: ordinality)
    case .filter(let conditions): return try open(plan.inputs[0]).map { try evaluator.filter($0, by: conditions) }
    case .project(let projections):
      return try open(plan.inputs[0]).map { batch in
        batch.beside(
          Batch(
            columns: projections.map(\.column), vectors: try evaluator.vectors(projections.map(\.value), batch),
            count: batch.count))
      }
    case .projectSet(let calls): return projectSet(calls, try open(plan.inputs[0]))
    case .join(let join):
      let join = JoinOperator(
        join, plan, left: try open(plan.inputs[0]), right: { [self] in try open(plan.inputs[1]) }, self)
      return Operator(environment, produce: join.produce)
    case .aggregate(let keys, let calls):
      guard runsRowByRow, plan.usesSessionState else { return try aggregate(plan.inputs[0], keys: keys, calls) }
      let input = try open(plan.inputs[0]).rowByRow()
      return Operator(environment, produce: Aggregation(keys: keys, calls, input, evaluator).produce)
    case .window(let window, let calls):
      let input = try open(plan.inputs[0])
      return Operator(environment, all: { try WindowEvaluation(window, input.collect($0), evaluator, $0).run(calls) })
    case .sort(let keys): return sort(try open(plan.inputs[0]), by: keys, keeping: .max)
    case .distinct(let keys): return distinct(try open(plan.inputs[0]), by: keys)
    case .limit(let count, let offset, let ties):
      return try limit(plan.inputs[0], count: count, offset: offset, ties: ties)
    case .setOperation(let kind, let isAll, let columns):
      return try setOperation(kind, isAll: isAll, columns, plan.inputs)
    case .recursion(let workTable, let isAll, let columns):
      return try recursion(workTable, isAll: isAll, columns, plan.inputs)
    case .workTable(let id, let columns):
      let rows = workTables[id] ?? Batch(nulls: 0, in: columns)
      return Operator(environment, all: { _ in Batch(columns: columns, vectors: rows.vectors, count: rows.count) })
    case .commonTable(let table, let columns): return try read(table, as: columns)
    case .lock(let tables, let recheck):
      return try open(plan.inputs[0]).map(RowLocker(tables, recheck: recheck, evaluator).lock)
    case .modify(let modification): return try modify(modification, open(plan.inputs[0]))
    }
  }

  private func aggregate(_ input: Plan, keys: [ColumnID], _ calls: [AggregateCall]) throws -> Operator {
    let evaluator = Evaluator(self)
    guard let scan = input.tableScan?.scan, let partial = scan.pushdown?.aggregation else {
      return Operator(environment, produce: Aggregation(keys: keys, calls, try open(input), evaluator).produce)
    }
    var aggregation: Aggregation?
    return Operator(environment) { [self] wanted in
      if aggregation == nil, let shards = try TableScanner(scan, self).shardScan(grouping: partial.grouping) {
        let rows = Operator(environment) { _ in
          try shards.next(limit: Batch.sizeMax).map { try partial.partialRows(in: $0, of: shards, evaluator) }
        }
        let measured = profile?.measuring(rows, as: input.id, counting: partial.rowCount) ?? rows
        aggregation = Aggregation(keys: keys, partial.combiningCalls, measured, evaluator)
      }
      aggregation = try aggregation ?? Aggregation(keys: keys, calls, open(input), evaluator)
      return try aggregation?.produce(wanted: wanted)
    }
  }

  private func values(_ columns: [ColumnID], _ rows: [[Expression]]) -> Operator {
    var rest = rows[...]
    return Operator(environment) { [self] wanted in
      guard !rest.isEmpty else { return nil }
      defer { rest = rest.dropFirst(wanted) }
      return Batch(
        columns: columns, rows: try rest.prefix(wanted).map { try Evaluator(self).vectors($0, .unit).row(0) })
    }
  }

  private func catalogScan(_ relation: Relation, _ columns: [ColumnID], _ positions: [Int]) -> Operator {
    Operator(
      environment,
      all: { [self] memory in
        if let rows = columns.first.flatMap({ smallTables[$0] }) { return rows }
        let batch: Batch
        switch relation {
        case .system(let table):
          let (vectors, count) = try environment.read(table, positions: positions)
          batch = Batch(
            columns: columns, vectors: vectors + [Array(repeating: .integer(table.oid), count: count)], count: count)
        case .sequence(let sequence):
          let values = try environment.read(sequence)
          return Batch(columns: columns, rows: [positions.map { values[$0] } + [.integer(sequence.oid)]])
        case .table, .index, .view: preconditionFailure("only system tables and sequences are read from the catalog")
        }
        try self.memory.add(batch.byteCount)
        smallTables[columns[0]] = batch
        return batch
      })
  }
}

extension Evaluator {
  /// Evaluates several expressions, whose large results count against the memory together.
  package func vectors(_ expressions: [Expression], _ batch: Batch) throws -> [[Datum]] {
    context.evaluationDepth += 1
    defer {
      context.evaluationDepth -= 1
      if context.evaluationDepth == 0 { context.scratch.releaseAll() }
    }
    guard context.runsRowByRow, batch.count > 1, !expressions.allSatisfy(\.isImmutable) else {
      return try expressions.map { try evaluate($0, Rows(batch: batch)) }
    }
    var vectors = expressions.map { _ in [Datum]() }
    for row in 0..<batch.count {
      let single = Rows(batch: batch, selection: [row], following: batch.count - 1 - row)
      for position in expressions.indices { vectors[position] += try evaluate(expressions[position], single) }
    }
    return vectors
  }

  func vectors(columns: [ColumnID], _ batch: Batch) -> [[Datum]] { columns.map { vector(column: $0, batch) } }

  /// Returns some of a batch's columns under new ids.
  func rename(_ columns: [ColumnID], of batch: Batch, to renamed: [ColumnID]) -> Batch {
    Batch(columns: renamed, vectors: vectors(columns: columns, batch), count: batch.count)
  }
}
