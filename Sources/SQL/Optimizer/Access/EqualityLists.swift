import FSSQLPlanner
import FSSQLTypes

/// The rule `or_to_list` turns the equalities that all branches of an OR have into lists of keys.
///
///     (a = 1 AND b = 7) OR (a = 2 AND b = 8 AND c > 0)      ─►   a in [1, 2] and b in [7, 8], side by side
///
/// `(a, b) IN (…)` is bound as such an OR. The rule is valid because a matching row satisfies some branch, and so has that branch's
/// values. The scan removes duplicate keys, and those with a null, for which the branch is not true.
///
/// It must not apply to `a = 1 OR b = 7`, or to `a = 1 OR a = b`.
final class EqualityLists {
  private struct Equality {
    let target: Expression
    let value: Expression
    let condition: Expression
  }

  private let source: Expression
  /// For each target, its equality in each branch.
  private var columns: [[Equality]]
  /// The largest number of conditions in a branch.
  private var width = 0

  init?(_ condition: Expression, on scan: Scan) {
    source = condition
    columns = []
    for (position, branch) in condition.arguments.enumerated() {
      let conjuncts = branch.conjuncts
      let equalities = conjuncts.compactMap { Self.equality($0, on: scan) }
      width = max(width, conjuncts.count)
      if position == 0 {
        for equality in equalities where scan.hasKey(equality.target.withoutCollationKey.withoutCasts) {
          if !columns.contains(where: { $0[0].target == equality.target }) { columns.append([equality]) }
        }
      } else {
        for column in columns.indices {
          let target = columns[column][0].target
          if let found = equalities.first(where: { $0.target == target }) { columns[column].append(found) }
        }
        columns.removeAll { $0.count <= position }
      }
      if columns.isEmpty { return nil }
    }
  }

  private static func equality(_ condition: Expression, on scan: Scan) -> Equality? {
    guard condition.function?.comparison == .equal, let side = condition.arguments.lastIndex(where: scan.isFixed),
      condition.arguments[side].type.element == nil
    else { return nil }
    return Equality(
      target: condition.arguments[1 - side].withoutCasts, value: condition.arguments[side], condition: condition)
  }

  func restrictions(group: Int) -> [Restriction] {
    columns.compactMap { (column: [Equality]) -> Restriction? in
      guard let type = column[0].value.type.array else { return nil }
      return Restriction(
        target: column[0].target, kind: .list(group: group),
        value: Expression(.array, column.map { $0.value }, type: type),
        source: source, rule: .orToList, lists: self)
    }
  }

  /// Returns the condition that the lists of some targets express together.
  func condition(on targets: [Expression]) -> Expression {
    let used = columns.filter { targets.contains($0[0].target) }
    guard used.count < width else { return source }
    return .any(source.arguments.indices.map { branch in Expression.all(used.map { $0[branch].condition }) })
  }
}
