import FSSQLPlanner
import FSSQLTypes

/// Computes the columns that a sort does not use after that sort, so that a limit above keeps most of them from being computed.
///
///     SELECT * FROM (SELECT a, f(b) FROM t) v ORDER BY a LIMIT 5      project f(b) ─► sort   becomes   sort ─► project f(b)
///
/// Valid because a projection neither adds nor removes rows. It must not apply to `nextval('s')`, whose results depend on the
/// order and the number of its calls.
struct DeferProjections {
  /// The input of the sort, and the projections above the sort from the bottom up.
  let early: Plan
  private(set) var late: [[Projection]] = []

  /// Returns nil if nothing is saved.
  init?(_ input: Plan, sortedBy keys: [SortColumn]) {
    var base = input
    var needed = ColumnSet(keys.map { $0.column })
    var kept: [(projections: [Projection], rules: RuleSet)] = []
    while case .project(let projections) = base.operation, !projections.contains(where: { $0.value.isVolatile }) {
      let used = projections.filter { needed.contains($0.column) }
      late.insert(projections.filter { !needed.contains($0.column) }, at: 0)
      kept.append((used, base.rules))
      for projection in used { needed.formUnion(projection.value.freeColumns) }
      base = base.inputs[0]
    }
    guard late.joined().contains(where: { $0.value.column == nil }) else { return nil }
    for (projections, rules) in kept.reversed() {
      base = base.projecting(projections)
      base.rules.formUnion(rules)
    }
    early = base
  }
}
