import FSSQLFunctions
import FSSQLPlanner
import FSSQLTypes

/// Groups rows in a hash table and computes their aggregates. Groups are returned in the order of their first rows.
///
/// Once the table is too large, the rows of further groups are partitioned on disk, and aggregated afterwards.
final class Aggregation {
  /// One aggregate's state for one group.
  private final class State {
    let accumulator: any Accumulator
    /// With DISTINCT or ORDER BY: the arguments of each row, followed by its sort values.
    var rows: [[Datum]] = []

    init(_ function: Function) { accumulator = function.makeAccumulator() }
  }

  private let keys: [ColumnID]
  private let calls: [AggregateCall]
  private let evaluator: Evaluator
  private let input: Operator
  private let memory: MemoryReservation
  /// How often the input has been partitioned.
  private let level: Int
  private var rest: Operator?

  init(keys: [ColumnID], _ calls: [AggregateCall], _ input: Operator, level: Int = 0, _ evaluator: Evaluator) {
    (self.keys, self.calls, self.input, self.level, self.evaluator) = (keys, calls, input, level, evaluator)
    memory = MemoryReservation(evaluator.context.environment.memory)
  }

  func produce(wanted: Int) throws -> Batch? {
    guard let rest else { return try aggregateInput() }
    memory.releaseAll()
    return try rest.next(wanted)
  }

  private func aggregateInput() throws -> Batch {
    let environment = evaluator.context.environment
    var (groups, states, partitions) = (KeyTable(width: keys.count), calls.map { _ in [State]() }, Partitions?.none)
    func insert(_ vectors: [[Datum]], count: Int) throws -> [Int] {
      let numbers = try groups.insert(vectors, count: count, memory, extraBytes: 160 * calls.count)
      for (position, call) in calls.enumerated() {
        while states[position].count < groups.count { states[position].append(State(call.function)) }
      }
      return numbers
    }
    if keys.isEmpty { _ = try insert([], count: 1) }
    while var batch = try input.next() {
      let vectors = evaluator.vectors(columns: keys, batch)
      var membership =
        try partitions == nil ? insert(vectors, count: batch.count) : groups.find(vectors, count: batch.count)
      if let partitions {
        let others = batch.selecting(membership.indices.filter { membership[$0] < 0 })
        try partitions.add(others, keys: evaluator.vectors(columns: keys, others))
        (batch, membership) = (
          batch.selecting(membership.indices.filter { membership[$0] >= 0 }), membership.filter { $0 >= 0 }
        )
      } else if memory.bytes > environment.spillBytes, !keys.isEmpty, level < Partitions.levelsMax {
        partitions = Partitions(level: level, environment)
      }
      for (call, states) in zip(calls, states) { try add(batch, to: call, states: states, membership: membership) }
    }
    let later = try (partitions?.readers() ?? []).map {
      Operator(environment, produce: Aggregation(keys: keys, calls, $0, level: level + 1, evaluator).produce)
    }
    rest = Operator(environment, concatenating: later)
    let results = try zip(calls, states).map { call, states in try states.map { try finish(call, $0) } }
    return Batch(columns: keys + calls.map(\.column), vectors: groups.vectors + results, count: groups.count)
  }

  private func add(_ batch: Batch, to aggregate: AggregateCall, states: [State], membership: [Int]) throws {
    let selected = try aggregate.filter.map { try evaluator.matches([$0], in: batch) }
    let vectors = try evaluator.vectors(
      aggregate.arguments + aggregate.orderValues, selected.map { batch.selecting($0) } ?? batch)
    var call = makeCall(aggregate)
    for row in 0..<(selected?.count ?? batch.count) {
      let state = states[membership[selected?[row] ?? row]]
      if aggregate.isDistinct || !aggregate.order.isEmpty {
        state.rows.append(vectors.row(row))
        try memory.add(row: state.rows[state.rows.count - 1])
      } else {
        for position in call.values.indices { call.values[position] = vectors[position][row] }
        try state.accumulator.add(call, to: aggregate.function)
      }
    }
  }

  private func makeCall(_ aggregate: AggregateCall) -> Call {
    var call = evaluator.makeCall(aggregate.arguments, result: aggregate.type)
    call.memory = memory
    return call
  }

  private func finish(_ aggregate: AggregateCall, _ state: State) throws -> Datum {
    var (call, previous) = (makeCall(aggregate), [Datum]?.none)
    let count = aggregate.arguments.count
    let order =
      aggregate.order.enumerated().map { (count + $0, $1) }
      + (aggregate.isDistinct ? (0..<count).map { ($0, SortOrder()) } : [])
    let rows = try state.rows.sorted { a, b in
      try call.context.checkInterruptOccasionally()
      return order.reduce(0) { $0.or($1.1.compare(a[$1.0], b[$1.0])) } < 0
    }
    for row in rows {
      try call.context.checkInterruptOccasionally()
      call.values = Array(row[..<count])
      if !aggregate.isDistinct || call.values != previous { try state.accumulator.add(call, to: aggregate.function) }
      previous = call.values
    }
    return try state.accumulator.result(call)
  }
}

extension Accumulator {
  /// Skips a row with a null argument, unless the function accepts nulls.
  func add(_ call: Call, to function: Function) throws {
    if function.traits.contains(.acceptsNull) || !call.values.contains(where: \.isNull) { try add(call) }
  }
}
