import FSSQLPlanner

/// `push_into_computed_column`: moves a condition below a projection, by replacing its columns with their values.
///
///     (SELECT lower(email) login FROM users) WHERE login = 'x'   ─►   users WHERE lower(email) = 'x'
///
/// It is valid because evaluating the value a second time gives the same result.
///
/// It must not apply to `(SELECT random() r FROM a) WHERE r < 0.5`, or to `secret::int` in a security barrier view, whose error
/// could then show a hidden row.
enum PushIntoComputedColumn {
  /// Returns the conditions for the projections' input, or nil. A column that only renames another does not need the rule.
  static func rewrite(_ condition: Expression, below projections: [Projection], _ environment: RuleEnvironment) throws
    -> (conditions: [Expression], rules: RuleSet)?
  {
    let columns = condition.freeColumns
    let used = projections.filter { columns.contains($0.column) }
    guard !condition.isVolatile, used.allSatisfy({ canSubstitute($0, environment) }),
      let moved = condition.substituting(projections: used)
    else { return nil }
    if used.allSatisfy({ $0.value.column != nil }) { return ([moved], []) }
    return (try environment.folder.fold(moved).factoredConjuncts, RuleSet(.pushIntoComputedColumn))
  }

  static func canSubstitute(_ projection: Projection, _ environment: RuleEnvironment) -> Bool {
    let value = projection.value
    if value.column != nil { return true }
    return environment.rules.allows(.pushIntoComputedColumn)
      && (environment.statement.runsRowByRow ? value.isImmutable : !value.isVolatile)
      && value.subqueries.allSatisfy { $0.outerColumns.isEmpty }
      && (!environment.columns.guarded.contains(projection.column) || value.passesAnyBarrier)
  }
}
