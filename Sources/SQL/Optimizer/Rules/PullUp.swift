import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// Lifts the filters and the projections of a view or a subquery in FROM above its join. Three rules do so for different ends:
///
///     pull_up_join      a JOIN (SELECT b.k + 1 x FROM b JOIN c …) v ON v.x = a.k   ─►   a JOIN b ON b.k + 1 = a.k JOIN c …
///     pull_up_lateral   a, LATERAL (SELECT a.n + b.n FROM b WHERE b.id = a.id) s   ─►   a JOIN b ON b.id = a.id
///     fold_single_row   a, to_tsquery('x') q WHERE a.search @@ q                   ─►   a WHERE a.search @@ to_tsquery('x')
///
/// They are valid because an expression that is not volatile has the same value before and after a join, unless the join extends
/// its row with nulls. On that side, the value is computed only if a marker column shows a match. Compare `pull_up_subqueries` in
/// PostgreSQL's `prepjointree.c`.
///
/// They must not apply to `a, random() r`, which has one value for all rows, and nothing is lifted over a LIMIT or a barrier.
struct PullUp: LogicalRule {
  /// An input of a join in the form `project(filter(core))`.
  private struct Item {
    var core: Plan
    /// Both use only the columns of the core and outer ones.
    var conditions: [Expression] = []
    var projections: [Projection] = []

    var isBare: Bool { conditions.isEmpty && projections.isEmpty }
    var isJoin: Bool { if case .join = core.operation { true } else { false } }
    var isSingleRow: Bool { if case .values([], let rows, _) = core.operation { rows.count == 1 } else { false } }
  }

  private let environment: RuleEnvironment
  /// The columns that lateral items and the subqueries of conditions use. They cannot be replaced by their values there, and so
  /// must be computed below the join. Never iterated.
  private var pinned: ColumnSet = []

  private static let valueSizeMax = 100

  static func apply(to parts: StatementParts, _ environment: RuleEnvironment) throws {
    guard parts.hasJoins else { return }
    var hasCandidate = false
    parts.forEachNode { node in
      guard case .join = node.operation else { return }
      for input in node.inputs {
        switch input.operation {
        case .filter, .project, .values, .functions: hasCandidate = true
        default: break
        }
      }
    }
    guard hasCandidate else { return }
    try parts.updatePlans(PullUp(parts, environment).rewrite)
  }

  private init(_ parts: StatementParts, _ environment: RuleEnvironment) {
    self.environment = environment
    for subquery in parts.conditions.flatMap({ $0.subqueries }) { pinned.formUnion(subquery.outerColumns) }
    parts.forEachNode { if case .join = $0.operation { pinned.formUnion($0.inputs[1].freeColumns) } }
  }

  private func rewrite(_ original: Plan) throws -> Plan {
    try StackGuard.check()
    var plan = original
    plan.inputs = try plan.inputs.map(rewrite)
    guard case .join(var join) = plan.operation, join.kind != .full else { return plan }
    try environment.context.checkInterrupt()
    let first = candidate(left: plan.inputs[0], of: join.kind)
    let second = candidate(right: plan.inputs[1], of: join.kind, after: plan.inputs[0])
    guard first != nil || second != nil else { return plan }
    let left = first?.item ?? Item(core: plan.inputs[0])
    var right = second?.item ?? Item(core: plan.inputs[1])
    let conditions = join.conditions.compactMap { $0.substituting(projections: left.projections + right.projections) }
    guard conditions.count == join.conditions.count, !conditions.contains(where: { $0.isVolatile }) else { return plan }
    for case let rule? in [first?.rule, second?.rule] { environment.rules.record(rule) }

    // The conditions of the inputs come first, because they may guard the others.
    join.conditions = right.conditions + conditions
    let joined: Plan
    if second?.rule == .foldSingleRow, join.kind == .inner || join.conditions.isEmpty {
      joined = left.core.filtered(by: left.conditions + join.conditions)
    } else if first?.rule == .foldSingleRow {
      joined = right.core.filtered(by: left.conditions + join.conditions)
    } else if join.kind == .inner {
      join.conditions = left.conditions + join.conditions
      joined = Plan(.join(join), left.core, right.core)
    } else {
      makeNullable(&right)
      joined = Plan(.join(join), left.core, right.core).filtered(by: left.conditions)
    }
    return joined.projecting(left.projections + right.projections)
  }

  private func candidate(left input: Plan, of kind: JoinKind) -> (item: Item, rule: OptimizerRule)? {
    guard let item = split(input) else { return nil }
    if item.isSingleRow, kind == .inner { return allowed(item, .foldSingleRow) }
    return item.isJoin && !item.isBare ? allowed(item, .pullUpJoin) : nil
  }

  private func candidate(right input: Plan, of kind: JoinKind, after left: Plan) -> (item: Item, rule: OptimizerRule)? {
    guard kind == .inner || kind == .left, let item = split(input), !item.isBare else { return nil }
    if item.isSingleRow, kind == .inner { return allowed(item, .foldSingleRow) }
    let outer = input.freeColumns
    guard !outer.isEmpty, case let columns = left.outputColumns, !outer.isDisjoint(with: columns) else {
      return item.isJoin && kind == .inner ? allowed(item, .pullUpJoin) : nil
    }
    guard item.core.freeColumns.isDisjoint(with: columns), !item.core.hasEffects else { return nil }
    return allowed(item, item.isSingleRow ? .foldSingleRow : .pullUpLateral)
  }

  private func allowed(_ item: Item, _ rule: OptimizerRule) -> (item: Item, rule: OptimizerRule)? {
    environment.rules.allows(rule) ? (item, rule) : nil
  }

  /// Returns nil if a filter or a projection at the top of the plan cannot move.
  private func split(_ plan: Plan) -> Item? {
    switch plan.operation {
    case .filter(let own):
      guard var item = split(plan.inputs[0]) else { return nil }
      for condition in own {
        guard isRepeatable(condition), let moved = condition.substituting(projections: item.projections) else {
          return nil
        }
        item.conditions.append(moved)
      }
      return item
    case .project(let own): return split(plan.inputs[0]).flatMap { adding(own, to: $0) }
    case .values(let columns, let rows, _) where rows.count == 1:
      return adding(zip(columns, rows[0]).map(Projection.init), to: Item(core: .unit))
    case .functions(let calls, ordinality: nil) where calls.count == 1 && !calls[0].call.type.isRow:
      guard calls[0].call.function?.returnsSet != true else { return Item(core: plan) }
      return adding([Projection(column: calls[0].columns[0], value: calls[0].call)], to: Item(core: .unit))
    default: return Item(core: plan)
    }
  }

  /// The conditions above the join must be able to pass each lifted projection, or the join would lose its keys.
  private func adding(_ projections: [Projection], to original: Item) -> Item? {
    var item = original
    for projection in projections {
      guard !pinned.contains(projection.column),
        let value = projection.value.substituting(projections: original.projections), value.size <= Self.valueSizeMax,
        case let lifted = Projection(column: projection.column, value: value),
        PushIntoComputedColumn.canSubstitute(lifted, environment),
        // Such a subquery is the usual way to call an expensive function once for each row.
        !value.contains(where: { $0.function?.definition != nil && !$0.freeColumns.isEmpty })
      else { return nil }
      item.projections.append(lifted)
    }
    return item
  }

  private func isRepeatable(_ condition: Expression) -> Bool {
    environment.statement.runsRowByRow ? condition.isImmutable : !condition.isVolatile
  }

  private func makeNullable(_ item: inout Item) {
    guard !item.projections.isEmpty else { return }
    let own = ColumnSet(item.core.outputColumns)
    let computed = item.projections.indices.filter { item.projections[$0].value.column.map(own.contains) != true }
    let constant = Expression(.bool(true), type: .bool)
    guard !computed.isEmpty, case let hasMatch = environment.columns.add(like: constant), let marker = hasMatch.column
    else { return }
    item.core = item.core.projecting([Projection(column: marker, value: constant)])
    for position in computed {
      let value = item.projections[position].value
      item.projections[position].value = Expression(
        .conditional, [hasMatch, value, Expression(.null, type: value.type)], type: value.type, modifier: value.modifier
      )
    }
  }
}
