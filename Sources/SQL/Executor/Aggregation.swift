/// Groups rows in a hash table and computes their aggregates. Groups are returned in the order of their first rows.
struct Aggregation {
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
  private let memory: MemoryReservation

  init(keys: [ColumnID], _ calls: [AggregateCall], _ evaluator: Evaluator, _ memory: MemoryReservation) {
    (self.keys, self.calls, self.evaluator, self.memory) = (keys, calls, evaluator, memory)
  }

  func run(_ input: Operator) throws -> Batch {
    var (numbers, groups, states) = ([[Datum]: Int](), [[Datum]](), calls.map { _ in [State]() })
    func group(_ key: [Datum]) throws -> Int {
      if let number = numbers[key] { return number }
      try memory.add(key.reduce(128 + 192 * calls.count) { $0 + $1.byteCount })
      numbers[key] = groups.count
      groups.append(key)
      for (position, call) in calls.enumerated() { states[position].append(State(call.function)) }
      return groups.count - 1
    }
    if keys.isEmpty { _ = try group([]) }
    while let batch = try input.next() {
      let vectors = evaluator.vectors(columns: keys, batch)
      let membership = try (0..<batch.count).map { keys.isEmpty ? 0 : try group(vectors.row($0)) }
      for (call, states) in zip(calls, states) { try add(batch, to: call, states: states, membership: membership) }
    }
    let results = try zip(calls, states).map { call, states in try states.map { try finish(call, $0) } }
    return Batch(columns: keys, rows: groups).beside(
      Batch(columns: calls.map(\.column), vectors: results, count: groups.count))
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
      try call.session.checkInterruptOccasionally()
      return order.reduce(0) { $0.or($1.1.compare(a[$1.0], b[$1.0])) } < 0
    }
    for row in rows {
      call.values = Array(row[..<count])
      if !aggregate.isDistinct || call.values != previous { try state.accumulator.add(call, to: aggregate.function) }
      previous = call.values
    }
    return try state.accumulator.result(call)
  }
}

extension Function {
  func makeAccumulator() -> any Accumulator {
    guard case .aggregate(let make) = body else { preconditionFailure("the function is an aggregate") }
    return make()
  }
}

extension Accumulator {
  /// Skips a row with a null argument, unless the function accepts nulls.
  func add(_ call: Call, to function: Function) throws {
    if function.traits.contains(.acceptsNull) || !call.values.contains(where: \.isNull) { try add(call) }
  }
}
