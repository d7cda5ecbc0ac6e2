import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes
import FSSchema

/// The hints for the joins of one `JoinGraph`. A set of inputs has one bit for each.
///
/// An order adds one input at a time, so it has the join of a set only if it begins with that set. A step that leaves the set
/// earlier misses the hint at once, which lets a greedy search follow hints too.
struct JoinConstraints {
  private struct Constraint {
    /// The position in `StatementHints.joinRules`.
    let number: Int
    let rule: JoinRule
    let members: UInt64
    /// For `splits`: the inputs on the first side.
    let outer: UInt64
  }

  private let inputs: JoinInputs
  private var constraints: [Constraint] = []
  /// The inputs of the joins that hints demand.
  private var demanded: UInt64 = 0

  /// A rule whose aliases are all within one input is left to the joins within that input.
  init(_ hints: StatementHints, _ inputs: JoinInputs) {
    self.inputs = inputs
    guard !hints.joinRules.isEmpty, inputs.graph.inputs.count <= UInt64.bitWidth else { return }
    let named = Self.inputsByAlias(inputs.graph, inputs.planner.columns)
    for (number, rule) in hints.joinRules.enumerated() {
      let sets: [UInt64] = rule.aliases.map { named[Name($0)] ?? 0 }
      let members = sets.reduce(0, |)
      guard sets.allSatisfy({ $0.nonzeroBitCount == 1 }), members.nonzeroBitCount > 1 else { continue }
      var outer: UInt64 = 0
      if case .splits(let count, _) = rule.kind {
        outer = sets[..<count].reduce(0, |)
        guard sets[count...].allSatisfy({ $0 & outer == 0 }) else { continue }
      }
      constraints.append(Constraint(number: number, rule: rule, members: members, outer: outer))
      if rule.demandsJoin { demanded |= members }
    }
  }

  /// An input has the aliases of its tables. Those of its subqueries and functions count unless a table has them. Never iterated.
  private static func inputsByAlias(_ graph: JoinGraph, _ columns: StatementColumns) -> [Name: UInt64] {
    var tables: [Name: UInt64] = [:]
    var others: [Name: UInt64] = [:]
    for (position, input) in graph.inputs.enumerated() {
      let bit = JoinOrder.bit(position)
      input.plan.forEach { node in
        if case .scan(let scan) = node.operation { return tables[Name(scan.alias), default: 0] |= bit }
        for column in node.newColumns {
          if let alias = columns.all[column].qualifier { others[Name(alias), default: 0] |= bit }
        }
      }
    }
    return tables.merging(others) { table, _ in table }
  }

  /// Whether the search must try an input wherever it can be joined.
  func demands(_ input: Int) -> Bool { demanded & JoinOrder.bit(input) != 0 }

  /// Applies `Rows` to a step that has its estimates. `joined` are the inputs before it.
  func correctRows(of step: inout JoinStep, after joined: UInt64) {
    for constraint in constraints where constraint.members == joined | JoinOrder.bit(step.input) {
      guard case .rows(let factor, let addend) = constraint.rule.kind else { continue }
      step.rows = max(1, min(1e15, step.rows * factor + addend))
      step.joinedRows = step.filters.isEmpty ? step.rows : max(step.rows, step.joinedRows)
    }
  }

  /// Replaces the method of a step by the cheapest of those that miss the fewest hints, unless none misses fewer than its own.
  func enforce(
    on step: inout JoinStep, after joined: UInt64, _ methods: JoinMethods, _ left: JoinMethods.Side,
    _ right: JoinMethods.Side
  ) throws {
    judge(&step, after: joined)
    let missed = step.missedHints
    guard missed > 0 else { return }
    for var other in try methods.alternatives(to: step, left, right) {
      judge(&other, after: joined)
      let isCheaper = other.cost.partial(methods.share) < step.cost.partial(methods.share)
      if other.missedHints < step.missedHints
        || other.missedHints == step.missedHints && other.missedHints < missed && isCheaper
      {
        step = other
      }
    }
  }

  /// Sets the outcomes of a step that has its method, and the number of hints that it and its input miss.
  func judge(_ step: inout JoinStep, after joined: UInt64) {
    let members = joined | JoinOrder.bit(step.input)
    let isFirst = joined.nonzeroBitCount == 1
    var outcomes: [HintOutcome] = []
    for constraint in constraints {
      let others = ~constraint.members
      if members == constraint.members {
        outcomes.append(HintOutcome(rule: constraint.number, isMet: meets(constraint, step, after: joined)))
      } else if !constraint.rule.demandsJoin {
        if isFirst { outcomes.append(HintOutcome(rule: constraint.number, isMet: true)) }
      } else if members & others != 0, isFirst || joined & others == 0 && joined != constraint.members {
        outcomes.append(HintOutcome(rule: constraint.number, isMet: false))
      }
    }
    let input: Plan
    switch step.method {
    case .hashInput, .hashResult, .lateral: input = inputs.plan(for: step)
    case .lookup(let lookup): input = lookup.plan(forKeys: 1)
    case .parameterized(let scan): input = scan.plan
    }
    inputs.planner.environment.context.charge(work: 16 + constraints.count)
    step.hintOutcomes = outcomes
    step.missedHints = outcomes.count { !$0.isMet } + input.missedHints
  }

  private func meets(_ constraint: Constraint, _ step: JoinStep, after joined: UInt64) -> Bool {
    let added = JoinOrder.bit(step.input)
    var method: JoinRule.Method = step.keys.isEmpty || step.testsKeys ? .nestedLoop : .hash
    var outer = joined
    switch step.method {
    case .hashInput: break
    case .hashResult: outer = added
    case .lateral, .lookup, .parameterized: method = .nestedLoop
    }
    switch constraint.rule.kind {
    case .uses(let wanted): return method == wanted
    case .avoids(let avoided): return method != avoided
    case .splits(_, isDirected: true): return constraint.outer == outer
    case .splits: return constraint.outer == joined || constraint.outer == added
    case .rows: return true
    }
  }
}
