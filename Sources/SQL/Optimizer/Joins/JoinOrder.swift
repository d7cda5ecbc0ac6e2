import FSSQLPlanner
import FSSQLTypes

/// Chooses the order in which the inputs of a `JoinGraph` are added to the result.
///
/// This is the dynamic programming of System R (Selinger and others, 1979). Each round extends the orders of the previous round by one
/// input, and keeps only the cheapest order for each set of inputs. An input that no condition links to the result is added only if
/// there is no other. A round keeps a limited number of orders, so the search is exhaustive for a few inputs and greedy for many.
///
/// ORMs add many left joins that only fetch further columns. These *trailing* inputs remove no rows, so they keep their written order
/// among each other, and do not count as inputs for that limit.
struct JoinOrder {
  /// An order of some of the inputs.
  private struct Order {
    /// The position of its start.
    let start: Int
    var steps: [JoinStep] = []
    var isJoined: [Bool]
    /// One bit for each joined input. Inputs share bits only if there are over 64, which at worst loses an order.
    var members: UInt64
    var result: JoinMethods.Side
    var missedHints: Int
  }

  /// An order of the previous round, by its position, and one more step.
  private struct Candidate {
    let order: Int
    let step: JoinStep
    let members: UInt64
    let missedHints: Int
    let rank: Double

    func precedes(_ other: Candidate) -> Bool {
      missedHints == other.missedHints ? rank < other.rank : missedHints < other.missedHints
    }
  }

  let inputs: JoinInputs
  private let graph: JoinGraph
  private let estimates: JoinEstimates
  /// Nil if the statement has no hints.
  private let constraints: JoinConstraints?
  private let firstBatchRows: Double
  /// For each input, the positions of its links.
  private let linksOfInput: [[Int]]
  private let leading: [Int]
  private let trailing: [Int]

  private static let ordersMax = 64
  /// Limits the number of orders in a round times the square of the number of inputs.
  private static let effortMax = 4_096
  /// With more leading inputs, a round cannot keep all their sets. The trailing ones then come last, so that they displace none.
  private static let interleavedInputsMax = 5

  /// `firstBatchRows` is the number of rows that the consumer asks for at first, if it is limited.
  init(_ inputs: JoinInputs, firstBatchRows: Double?) {
    let graph = inputs.graph
    var linksOfInput = graph.inputs.map { _ in [Int]() }
    for (position, link) in graph.links.enumerated() {
      for input in link.inputs { linksOfInput[input].append(position) }
    }
    let isTrailing = graph.trailingInputs()
    self.inputs = inputs
    self.graph = graph
    self.linksOfInput = linksOfInput
    self.firstBatchRows = max(1, min(firstBatchRows ?? .infinity, Double(SQLLimits.plannedBatchRows)))
    estimates = JoinEstimates(graph, inputs.planner.estimator)
    constraints = inputs.planner.environment.hints.map { JoinConstraints($0, inputs) }
    leading = isTrailing.indices.filter { !isTrailing[$0] }
    trailing = isTrailing.indices.filter { isTrailing[$0] }
  }

  /// Returns the plan that costs least for the first `share` of its rows. With `keepsOrder`, they have the order of its start.
  func bestPlan(from starts: [JoinInputs.Start], share: Double = 1, keepsOrder: Bool = false) throws -> Plan {
    let context = inputs.planner.environment.context
    let methods = JoinMethods(
      inputs: inputs, disabled: inputs.planner.estimator.disabled, share: share, keepsOrder: keepsOrder,
      firstBatchRows: firstBatchRows)
    let orderCount = max(1, min(Self.ordersMax, Self.effortMax / (leading.count * leading.count)))
    var orders = starts.enumerated().map { position, start in
      Order(
        start: position, isJoined: graph.inputs.indices.map { $0 == start.input }, members: Self.bit(start.input),
        result: side(start.plan, of: start.input), missedHints: missedHints(in: start.plan))
    }
    for _ in graph.inputs.indices.dropFirst() {
      var candidates: [Candidate] = []
      // Never iterated.
      var positions: [UInt64: Int] = [:]
      for (number, order) in orders.enumerated() {
        context.charge(work: 16 * (graph.inputs.count + graph.links.count))
        try context.checkInterrupt()
        for step in try nextSteps(after: order, from: starts[order.start], methods) {
          let members = order.members ^ Self.bit(step.input)
          // A larger result makes all later joins more expensive.
          let rank = step.cost.partial(share) + share * step.rows
          let candidate = Candidate(
            order: number, step: step, members: members, missedHints: order.missedHints + step.missedHints, rank: rank)
          if let position = positions[members] {
            if candidate.precedes(candidates[position]) { candidates[position] = candidate }
          } else {
            positions[members] = candidates.count
            candidates.append(candidate)
          }
        }
      }
      orders = candidates.sorted { $0.precedes($1) }.prefix(orderCount).map { [orders] in
        extend(orders[$0.order], by: $0)
      }
    }
    guard let best = orders.first else { throw SQLError(.internalError, "the inputs of a join depend on each other") }
    return JoinTreeBuilder(inputs: inputs, keepsOrder: keepsOrder).plan(from: starts[best.start], best.steps)
  }

  func missedHints(in plan: Plan) -> Int { constraints == nil ? 0 : plan.missedHints }

  static func bit(_ input: Int) -> UInt64 { 1 << UInt64(input % 64) }

  private func side(_ plan: Plan, of input: Int) -> JoinMethods.Side {
    JoinMethods.Side(rows: plan.rowCount, cost: plan.runCost, readsOnlyCatalog: inputs.readsOnlyCatalog[input])
  }

  private func extend(_ original: Order, by candidate: Candidate) -> Order {
    let step = candidate.step
    var order = original
    order.steps.append(step)
    order.isJoined[step.input] = true
    order.members = candidate.members
    order.missedHints = candidate.missedHints
    order.result = JoinMethods.Side(
      rows: step.rows, cost: step.cost,
      readsOnlyCatalog: original.result.readsOnlyCatalog && inputs.readsOnlyCatalog[step.input])
    return order
  }

  /// Returns the steps that are worth trying, with their estimates and methods.
  private func nextSteps(after order: Order, from start: JoinInputs.Start, _ methods: JoinMethods) throws -> [JoinStep]
  {
    if order.steps.isEmpty, let (input, scan) = start.second, var step = step(adding: input, to: order) {
      estimates.estimate(&step, leftRows: order.result.rows, rightRows: inputs.whole[input].rowCount)
      constraints?.correctRows(of: &step, after: order.members)
      methods.impose(scan, on: &step, order.result)
      constraints?.judge(&step, after: order.members)
      return [step]
    }
    func isLinked(_ step: JoinStep) -> Bool { step.kind != .inner || !step.keys.isEmpty || !step.conditions.isEmpty }
    var steps = leading.compactMap { step(adding: $0, to: order) }
    if steps.contains(where: isLinked) { steps.removeAll { !isLinked($0) } }
    if steps.isEmpty || leading.count <= Self.interleavedInputsMax,
      let next = trailing.first(where: { !order.isJoined[$0] }), let step = step(adding: next, to: order)
    {
      steps.append(step)
    }
    if let constraints {
      for input in graph.inputs.indices
      where constraints.demands(input) && !steps.contains(where: { $0.input == input }) {
        if let step = step(adding: input, to: order) { steps.append(step) }
      }
    }
    for position in steps.indices {
      let right = side(inputs.plan(for: steps[position]), of: steps[position].input)
      estimates.estimate(&steps[position], leftRows: order.result.rows, rightRows: right.rows)
      constraints?.correctRows(of: &steps[position], after: order.members)
      try methods.choose(for: &steps[position], order.result, right)
      try constraints?.enforce(on: &steps[position], after: order.members, methods, order.result, right)
    }
    return steps
  }

  /// Returns a step with only its links, or nil if the input cannot come next.
  private func step(adding input: Int, to order: Order) -> JoinStep? {
    guard !order.isJoined[input] else { return nil }
    let isReady = graph.inputs[input].predecessors.allSatisfy { order.isJoined[$0] }
    guard isReady || inputs.distinct[input] != nil else { return nil }
    var step = JoinStep(input: input, kind: isReady ? graph.inputs[input].kind : .inner)
    for link in applicableLinks(of: input, after: order) {
      if step.kind != .inner, graph.links[link].owner != input {
        step.filters.append(link)
      } else if graph.links[link].sides.contains(where: { $0.input == input }) {
        step.keys.append(link)
      } else {
        step.conditions.append(link)
      }
    }
    return step
  }

  /// The joined columns of an equivalence class are already equal, so they have only as many values as the one with the fewest.
  private func applicableLinks(of input: Int, after order: Order) -> [Int] {
    var applicable: [Int] = []
    for link in linksOfInput[input] where graph.links[link].inputs.allSatisfy({ $0 == input || order.isJoined[$0] }) {
      guard let equivalence = graph.links[link].equivalence,
        let rival = applicable.firstIndex(where: { graph.links[$0].equivalence == equivalence })
      else {
        applicable.append(link)
        continue
      }
      if estimates.distinctValues(of: link) < estimates.distinctValues(of: applicable[rival]) {
        applicable[rival] = link
      }
    }
    return applicable
  }
}
