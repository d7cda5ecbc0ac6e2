import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSVectors

/// One aggregate of an `AggregateOperator`.
///
///     rows ─► FILTER ─► arguments ─┬────────────────────────────────────────────────┬─► states
///                                  ├─ DISTINCT, if the order is irrelevant: hashed ─┤
///                                  └─ ORDER BY, or any other DISTINCT: sorted ──────┘
final class GroupedAggregate {
  /// The arguments, followed by the values of ORDER BY.
  private let values: ExpressionList
  private let filter: Conjunction?
  private let filteredGroups = Selection()
  private let accumulators: AccumulatorStates
  private let typedStates: (any AggregateStates)?
  /// One of the two, chosen for each pass.
  private var states: any AggregateStates
  /// Nil without DISTINCT and ORDER BY.
  private let arranged: ArrangedArguments?
  private let context: ExecutionContext

  /// An aggregate with DISTINCT or ORDER BY keeps rows in 1 / `share` of `spillBytes`.
  init(_ call: AggregateCall, share: Int, _ compiler: ExpressionCompiler) throws {
    context = compiler.context
    values = try ExpressionList(call.arguments + call.orderValues, copiesColumns: call.filter != nil, compiler)
    filter = try call.filter.map { try Conjunction([$0], compiler) }
    accumulators = AccumulatorStates(call, context)
    typedStates = call.makeTypedStates(context)
    states = accumulators
    arranged = call.arrangesRows ? ArrangedArguments(call, share: share, context) : nil
  }

  var bytesPerGroup: Int { states.bytesPerGroup }
  /// The size of the rows that will reach the states only in `finish`, which may keep them all.
  var sortedBytes: Int { arranged?.sortedBytes ?? 0 }

  /// Starts a pass, which has no groups yet.
  func begin() { states = (context.usesKernels ? typedStates : nil) ?? accumulators }

  /// Creates the states of new groups.
  func extend(toGroups count: Int) { states.extend(toGroups: count) }

  /// Adds the input's current batch. `groups` has the number of each row's group.
  func add(groups: Selection, _ memory: MemoryReservation) throws {
    let all = Rows(count: groups.count)
    let selected = try filter?.select(all) ?? all
    guard selected.count > 0 else { return }
    try values.evaluate(selected)
    var selectedGroups = groups
    if selected.count < groups.count {
      let numbers = filteredGroups.resize(to: selected.count)
      for index in 0..<selected.count { numbers[index] = groups[selected[index]] }
      selectedGroups = filteredGroups
    }
    context.environment.charge(work: (selected.count + 3) / 4)
    guard let arranged else { return try states.add(values.vectors, groups: selectedGroups, memory) }
    try arranged.add(values.vectors, groups: selectedGroups, to: states, memory)
  }

  /// Puts the result of each of the `count` groups into an empty vector.
  func finish(groups count: Int, into result: Vector, _ memory: MemoryReservation) throws {
    try arranged?.finish(states, memory)
    try states.finish(groups: count, into: result, memory)
  }

  func reset() {
    values.reset()
    filter?.reset()
    filteredGroups.reset()
    states.reset()
    arranged?.reset()
  }
}

extension AggregateCall {
  var arrangesRows: Bool { isDistinct || !order.isEmpty }
}
