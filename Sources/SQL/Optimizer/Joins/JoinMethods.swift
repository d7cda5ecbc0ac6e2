import FSSQLPlanner
import FSSQLTypes

/// Chooses the cheapest method for one step of a join order. It asks for another plan of the input only if that could win.
struct JoinMethods {
  /// The estimates for one side of a join.
  struct Side {
    let rows: Double
    let cost: PlanCost
    let readsOnlyCatalog: Bool
  }

  let inputs: JoinInputs
  let disabled: PlanMethods
  /// The part of the result that is needed.
  let share: Double
  let keepsOrder: Bool
  /// The left rows that an index join looks up before it returns any.
  let firstBatchRows: Double

  /// A scan reads about this many rows, however few are wanted.
  private static let firstBlockRows = 16.0

  /// Sets the method and the cost of a step that has its links and its rows.
  func choose(for step: inout JoinStep, _ left: Side, _ right: Side) throws {
    let input = step.input
    guard !inputs.graph.inputs[input].isLateral else {
      step.method = .lateral
      step.cost = repeating(right.cost, rows: right.rows, step, left)
      return
    }
    let penalty = step.keys.isEmpty ? 0 : disabled.penalty(for: .hashJoin)
    step.cost = hashing(right, streaming: left, step).delayed(by: penalty)
    if !keepsOrder, mayHash(left, streaming: right, step) {
      offer(.hashResult, hashingResult(left, right, step).delayed(by: penalty), to: &step)
    }
    // Distinct rows are read once.
    guard step.kind == inputs.graph.inputs[input].kind else { return }
    if !step.keys.isEmpty, try offerLookup(to: &step, left, right) == .mandatory { return }
    try offerParameterizedScan(to: &step, left)
  }

  /// Returns a step with each method that is correct for it, however much it costs.
  func alternatives(to step: JoinStep, _ left: Side, _ right: Side) throws -> [JoinStep] {
    let input = inputs.graph.inputs[step.input]
    guard !input.isLateral else { return [] }
    var found: [JoinStep] = []
    func add(_ base: JoinStep, _ method: JoinStep.Method, _ cost: PlanCost) {
      var other = base
      other.method = method
      other.cost = cost
      found.append(other)
    }
    var testing = step
    testing.testsKeys = true
    testing.candidates = left.rows * right.rows
    for base in step.keys.isEmpty ? [testing] : [step, testing] {
      add(base, .hashInput, hashing(right, streaming: left, base))
      if !keepsOrder, step.kind == .inner || !base.testsKeys && inputs.planner.rules.allows(.hashLeftInput) {
        add(base, .hashResult, hashingResult(left, right, base))
      }
    }
    guard step.kind == input.kind else { return found }
    if !step.keys.isEmpty, let lookup = try inputs.lookup(in: step.input, by: step.keys) {
      add(step, .lookup(lookup), cost(of: lookup, step, left))
    }
    if let scan = try inputs.parameterizedScan(of: step.input, by: step.keys + step.conditions) {
      add(step, .parameterized(scan), cost(of: scan, step, left))
    }
    return found
  }

  /// Sets a method that the caller requires.
  func impose(_ scan: ParameterizedScan, on step: inout JoinStep, _ left: Side) {
    step.method = .parameterized(scan)
    step.cost = cost(of: scan, step, left)
  }

  private func offer(_ method: JoinStep.Method, _ cost: PlanCost, to step: inout JoinStep) {
    guard cost.partial(share) < step.cost.partial(share) else { return }
    step.method = method
    step.cost = cost
  }

  /// Whether a method that costs at least this much for each left row could be better than the best so far.
  private func couldWin(perRow: Double, _ step: JoinStep, _ left: Side) -> Bool {
    left.cost.partial(share) + Cost.request + share * left.rows * perRow < step.cost.partial(share)
  }

  // MARK: - Hashing

  private func mayHash(_ left: Side, streaming right: Side, _ step: JoinStep) -> Bool {
    guard step.kind != .inner else { return left.rows < right.rows }
    return HashedLeftInput.applies(to: step, leftRows: left.rows, rightRows: right.rows, inputs.planner.rules)
  }

  private func hashing(_ hashed: Side, streaming streamed: Side, _ step: JoinStep) -> PlanCost {
    streamed.cost.adding(probing(streamed.rows, step)).delayed(by: hashed.cost.total + hashed.rows * Cost.hashedRow)
  }

  private func hashingResult(_ left: Side, _ right: Side, _ step: JoinStep) -> PlanCost {
    let cost = hashing(left, streaming: right, step)
    return step.kind.returnsPairs ? cost : PlanCost(blocking: cost.total)
  }

  private func probing(_ rows: Double, _ step: JoinStep) -> Double {
    let tests =
      step.conditions.isEmpty && (step.keys.isEmpty || !step.testsKeys) ? 0 : step.candidates * Cost.testedPair
    return rows * Cost.probe + tests + step.joinedRows * Cost.returnedPair
  }

  // MARK: - Repeated inputs

  private enum Offer { case optional, mandatory }

  private func offerLookup(to step: inout JoinStep, _ left: Side, _ right: Side) throws -> Offer {
    guard right.readsOnlyCatalog || couldWin(perRow: Cost.pointRead, step, left),
      let lookup = try inputs.lookup(in: step.input, by: step.keys)
    else { return .optional }
    offer(.lookup(lookup), cost(of: lookup, step, left), to: &step)
    guard lookup.findsFewCatalogRows, left.readsOnlyCatalog else { return .optional }
    step.method = .lookup(lookup)
    return .mandatory
  }

  private func cost(of lookup: BatchLookup, _ step: JoinStep, _ left: Side) -> PlanCost {
    let first = lookup.cost(ofKeys: min(left.rows, firstBatchRows))
    let rest = lookup.cost(ofKeys: left.rows) - first + step.candidates * Cost.hashedRow + probing(left.rows, step)
    return left.cost.adding(rest).delayed(by: first + disabled.penalty(for: .indexJoin))
  }

  private func offerParameterizedScan(to step: inout JoinStep, _ left: Side) throws {
    let stopsEarly = (share < 1 || !step.kind.returnsPairs) && step.matches > Self.firstBlockRows * left.rows
    guard !step.conditions.isEmpty || stopsEarly, couldWin(perRow: Cost.restart, step, left),
      let scan = try inputs.parameterizedScan(of: step.input, by: step.keys + step.conditions)
    else { return }
    offer(.parameterized(scan), cost(of: scan, step, left), to: &step)
  }

  private func cost(of scan: ParameterizedScan, _ step: JoinStep, _ left: Side) -> PlanCost {
    repeating(scan.plan.runCost, rows: scan.plan.rowCount, step, left).delayed(by: disabled.penalty(for: .indexJoin))
  }

  /// The cost of a join that runs a plan with these estimates for each left row.
  private func repeating(_ run: PlanCost, rows: Double, _ step: JoinStep, _ left: Side) -> PlanCost {
    let perRow = Cost.restart + (step.kind.returnsPairs ? run.total : run.partial(Self.firstBlockRows / max(1, rows)))
    let first = Cost.restart + run.startup
    return left.cost.adding(max(1, left.rows) * perRow - first + step.joinedRows * Cost.returnedPair).delayed(by: first)
  }
}
