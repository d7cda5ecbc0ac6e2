import FSSQLPlanner
import FSSQLTypes

/// The plans for the inputs of a `JoinGraph`. Each input has one for all its rows. The others are made when the search first needs
/// them.
final class JoinInputs {
  /// An input with which an order can begin.
  struct Start {
    let input: Int
    var plan: Plan
    /// If set, this input must be joined next, by this scan.
    var second: (input: Int, scan: ParameterizedScan)?
  }

  let graph: JoinGraph
  let planner: any InputPlanner
  /// For each input, the plan for all its rows. That of a lateral input is for one left row.
  let whole: [Plan]
  /// For each input, its plan as a `DistinctSemiJoin`, if it has one.
  let distinct: [Plan?]
  let readsOnlyCatalog: [Bool]
  /// For each input, whether it may be restricted by the values of left rows, and run for each of them or each batch.
  private let isRepeatable: [Bool]
  /// By the links followed by the input. Never iterated.
  private var lookups: [[Int]: BatchLookup?] = [:]
  private var parameterized: [[Int]: ParameterizedScan?] = [:]

  /// Each level of nested views could multiply the planning time. Once this many inputs of a statement have been planned, only
  /// those without joins are planned again.
  private static let plannedInputsMax = 500
  /// The work of planning an input (`WorkCounter`).
  private static let planningWork = 256

  init(_ graph: JoinGraph, _ planner: any InputPlanner) throws {
    let whole = try graph.inputs.map { (input: JoinGraph.Input) -> Plan in
      input.isLateral ? try LateralInput.plan(input, planner) : try planner.plan(input.plan, input.conditions)
    }
    planner.plannedJoinInputs += whole.count
    self.graph = graph
    self.planner = planner
    self.whole = whole
    distinct = whole.indices.map { DistinctSemiJoin.plan($0, of: graph, whole: whole[$0], planner) }
    readsOnlyCatalog = whole.map(\.readsOnlyCatalog)
    isRepeatable = graph.inputs.map { !$0.isLateral && !$0.hasEffects && $0.kind != .full && $0.plan.hasScan }
  }

  /// Whether an input can come first as it is.
  func canStart(_ input: Int) -> Bool { graph.inputs[input].kind == .inner && !graph.inputs[input].isLateral }

  func starts() -> [Start] {
    whole.indices.compactMap { input in
      (canStart(input) ? whole[input] : distinct[input]).map { Start(input: input, plan: $0) }
    }
  }

  /// The plan for all the rows that a step can join.
  func plan(for step: JoinStep) -> Plan { (step.kind == .inner ? distinct[step.input] : nil) ?? whole[step.input] }

  /// Plans an input again. Returns nil if the statement has taken too much planning already.
  func replan(_ position: Int, adding conditions: [Expression] = [], _ goal: PlanGoal = PlanGoal()) throws -> Plan? {
    let input = graph.inputs[position]
    guard planner.plannedJoinInputs < Self.plannedInputsMax || !input.plan.hasJoin else { return nil }
    planner.plannedJoinInputs += 1
    planner.environment.context.charge(work: Self.planningWork)
    return try planner.plan(input.plan, input.conditions + conditions, goal)
  }

  func lookup(in input: Int, by keys: [Int]) throws -> BatchLookup? {
    guard isRepeatable[input] else { return nil }
    let name = keys + [input]
    if let known = lookups[name] { return known }
    let lookup = try BatchLookup.find(in: input, by: keys, self)
    lookups.updateValue(lookup, forKey: name)
    return lookup
  }

  func mayParameterize(_ input: Int) -> Bool { isRepeatable[input] && planner.rules.allows(.parameterizedScan) }

  func parameterizedScan(of input: Int, by links: [Int]) throws -> ParameterizedScan? {
    guard mayParameterize(input) else { return nil }
    let name = links + [input]
    if let known = parameterized[name] { return known }
    let scan = try ParameterizedScan(of: input, by: links, self)
    parameterized.updateValue(scan, forKey: name)
    return scan
  }
}

extension Plan {
  fileprivate var hasJoin: Bool { if case .join = operation { true } else { inputs.contains { $0.hasJoin } } }

  fileprivate var hasScan: Bool {
    switch operation {
    case .scan, .catalogScan: true
    default: inputs.contains { $0.hasScan }
    }
  }
}
