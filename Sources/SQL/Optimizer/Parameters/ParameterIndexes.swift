import FSSQLCatalog
import FSSQLPlanner
import FSSQLTypes

/// The rule `parameter_indexes`: lets conditions with parameters use partial indexes and indexes on expressions.
///
///     state = $1          ─►   state = 'ready'            for an index WHERE state = 'ready'
///     data ->> $1 = $2    ─►   data ->> 'id' = $2         for an index on (data ->> 'id')
///     size > $1           ─►   size > $1 AND size > 100   for an index WHERE size > 100
///
/// **Valid** because a parameter is replaced only by its value, an added condition follows from an existing one, and the plan runs
/// only with parameters for which this is still so (`PlanAssumption`).
///
/// **Must not apply** to `state = $1` if `$1` is `'done'` or null, or to `size > $1` if `$1` is 99.
struct ParameterIndexes {
  private let literals: LiteralTracker
  private let rules: RuleLog

  /// Larger conditions take too long to check before each execution.
  private static let sizeMax = 64

  /// Returns conditions that select the same rows. The expressions of the scan's indexes must have been folded.
  static func rewrite(_ original: [Expression], for scan: Scan, _ environment: RuleEnvironment) -> [Expression] {
    guard let literals = environment.literals, scan.indexes.contains(where: { $0.isComputed }),
      original.contains(where: isCandidate), environment.rules.allows(.parameterIndexes),
      !selectOneRow(original, of: scan)
    else { return original }
    let rule = ParameterIndexes(literals: literals, rules: environment.rules)
    var conditions = original
    for index in scan.indexes where index.isComputed {
      for pattern in index.keys.map({ $0.withoutCasts }) + index.predicate where !pattern.arguments.isEmpty {
        conditions = conditions.map { isCandidate($0) ? $0.replacing { rule.matching($0, pattern) } : $0 }
      }
      for predicate in index.predicate where !predicate.isImplied(by: conditions) {
        // The scan returns only the columns that the statement uses. One branch of an OR implies the rest.
        let parts = [predicate] + (predicate.operation == .or ? predicate.arguments : [])
        let implied = parts.first { part in
          conditions.contains { part.freeColumns.isSubset(of: $0.freeColumns) && rule.implies($0, part) }
        }
        if let implied { conditions.append(implied) }
      }
    }
    return conditions
  }

  private static func isCandidate(_ condition: Expression) -> Bool {
    condition.size <= sizeMax && condition.hasOwnParameter && !condition.hasSubquery
  }

  /// No other index is better than the primary key for such conditions, so their plan needs no assumptions.
  private static func selectOneRow(_ conditions: [Expression], of scan: Scan) -> Bool {
    guard let key = scan.table.primaryKey else { return false }
    return key.columns.allSatisfy { part in
      let column = scan.columns[scan.table.position(ofColumn: part.id)]
      return conditions.contains {
        $0.function?.comparison == .equal && $0.arguments[0].underlyingColumn == column && $0.arguments[1].isFixedValue
      }
    }
  }

  /// Returns the pattern if the expression equals it for the current parameters.
  private func matching(_ expression: Expression, _ pattern: Expression) -> Expression? {
    var operands: [Expression] = []
    var constants: [Datum] = []
    func unify(_ given: Expression, _ wanted: Expression) -> Bool {
      guard given.hasOwnParameter else { return given == wanted }
      guard given.type == wanted.type else { return false }
      if let constant = wanted.constant {
        operands.append(given)
        constants.append(constant)
        return given.isFixedValue
      }
      return given.with(wanted.arguments) == wanted && given.arguments.elementsEqual(wanted.arguments, by: unify)
    }
    guard expression.hasOwnParameter, unify(expression, pattern) else { return nil }
    let isEqual = literals.decide("equals", on: operands, with: [expression, pattern]) { [constants] values in
      values.elementsEqual(constants) { $0.isIdentical(to: $1) }
    }
    guard isEqual == true else { return nil }
    rules.record(.parameterIndexes)
    return pattern
  }

  private func implies(_ condition: Expression, _ predicate: Expression) -> Bool {
    guard Self.isCandidate(condition), condition.arguments.count == 2,
      let position = condition.arguments.firstIndex(where: { $0.isFixedValue }),
      case let target = condition.arguments[1 - position], !target.hasOwnParameter, !target.isFixedValue,
      let stored = predicate.firstPart(equalTo: target)
    else { return false }
    // The predicate's copy of the target has no literals, whose values a later check would not know.
    let type = condition.arguments[position].type
    let isImplied = literals.decide("implies", on: [condition.arguments[position]], with: [condition, predicate]) {
      let value = Expression($0[0], type: type)
      return predicate.isImplied(by: [condition.with(position == 0 ? [value, stored] : [stored, value])])
    }
    // A predicate that can fail must not be evaluated for the rows that the condition rejects.
    guard isImplied == true,
      predicate.replacing({ $0 == stored ? Expression(.column(0), type: $0.type) : nil }).cannotFail
    else { return false }
    rules.record(.parameterIndexes)
    return true
  }
}

extension Expression {
  fileprivate func firstPart(equalTo other: Expression) -> Expression? {
    self == other ? self : arguments.compactMap { $0.firstPart(equalTo: other) }.first
  }
}
