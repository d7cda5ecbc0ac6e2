import FSSQLFunctions
import FSSQLPlanner
import FSSQLTypes
import FSVectors

/// One aggregate of an `AggregateOperator`, with its state for each group.
///
/// An ordinary aggregate adds each row to its group's accumulator at once. One with DISTINCT or ORDER BY keeps the rows of each
/// group, and sorts and accumulates them at the end.
final class GroupedAggregate {
  private var site: CallSite
  private let argumentCount: Int
  /// The arguments, followed by the values of ORDER BY.
  private let values: ExpressionList
  private let filter: Conjunction?
  private let isDistinct: Bool
  /// The positions in `values` by which the rows of a group are sorted. Empty for an ordinary aggregate.
  private let order: [(position: Int, order: SortOrder)]
  private let context: ExecutionContext

  /// One element for each group. `rows` stays empty for an ordinary aggregate.
  private var accumulators: [any Accumulator] = []
  private var rows: [[[Datum]]] = []

  init(_ call: AggregateCall, _ compiler: ExpressionCompiler) throws {
    let count = call.arguments.count
    site = CallSite(call.function, arguments: call.arguments, result: call.type)
    argumentCount = count
    values = try ExpressionList(call.arguments + call.orderValues, copiesColumns: call.filter != nil, compiler)
    filter = try call.filter.map { try Conjunction([$0], compiler) }
    isDistinct = call.isDistinct
    order =
      call.order.enumerated().map { (count + $0, $1) } + (call.isDistinct ? (0..<count).map { ($0, SortOrder()) } : [])
    context = compiler.context
  }

  private var keepsRows: Bool { isDistinct || !order.isEmpty }

  /// Creates the states of new groups.
  func extend(toGroups count: Int) {
    while accumulators.count < count {
      accumulators.append(site.function.makeAccumulator())
      if keepsRows { rows.append([]) }
    }
  }

  /// Adds the input's current batch. `groups` has the number of each row's group.
  func add(groups: Selection, _ memory: MemoryReservation) throws {
    let all = Rows(count: groups.count)
    let selected = try filter?.select(all) ?? all
    try values.evaluate(selected)
    let vectors = values.vectors
    context.environment.charge(work: 2 * selected.count)
    guard !keepsRows else {
      for index in 0..<selected.count {
        let row = vectors.row(index)
        try memory.add(row: row)
        rows[groups[selected[index]]].append(row)
      }
      return
    }
    var call = makeCall(memory)
    defer { site.recycle(&call) }
    for index in 0..<selected.count {
      var hasNull = false
      for position in 0..<argumentCount {
        hasNull = hasNull || vectors[position][index].isNull
        call.values[position] = vectors[position][index]
      }
      if !hasNull || !site.isStrict { try accumulators[groups[selected[index]]].add(call) }
    }
  }

  /// Appends the result of each group.
  func finish(appendingTo result: Vector, _ memory: MemoryReservation) throws {
    let environment = context.environment
    environment.charge(work: 4 * accumulators.count)
    var call = makeCall(memory)
    defer { site.recycle(&call) }
    for (group, accumulator) in accumulators.enumerated() {
      if keepsRows { try accumulate(exchange(&rows[group], with: []), in: accumulator, &call) }
      let value = try accumulator.result(call)
      if !value.isScalar { environment.noteValue(bytes: value.byteCount) }
      result.append(value)
    }
  }

  private func accumulate(_ rows: [[Datum]], in accumulator: any Accumulator, _ call: inout Call) throws {
    let environment = context.environment
    let sorted = try rows.sorted { a, b in
      try environment.checkInterruptOccasionally()
      return order.reduce(0) { $0.or($1.order.compare(a[$1.position], b[$1.position])) } < 0
    }
    var previous: [Datum]?
    for row in sorted {
      try environment.checkInterruptOccasionally()
      call.values = Array(row[..<argumentCount])
      if !isDistinct || call.values != previous { try accumulator.add(call, to: site.function) }
      previous = call.values
    }
  }

  private func makeCall(_ memory: MemoryReservation) -> Call {
    var call = site.makeCall(context.environment)
    call.memory = memory
    return call
  }

  func reset() {
    values.reset()
    filter?.reset()
    accumulators.recycle()
    rows.recycle()
  }
}

extension Accumulator {
  /// Skips a row with a null argument, unless the function accepts nulls.
  func add(_ call: Call, to function: Function) throws {
    if function.traits.contains(.acceptsNull) || !call.values.contains(where: { $0.isNull }) { try add(call) }
  }
}
