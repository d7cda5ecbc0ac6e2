import FSSQLFunctions
import FSSQLTypes

/// What the optimizer has decided about the scan of a partitioned table.
package final class PartitionPruning {
  /// The conditions that the rest of the plan applies to the rows. They do not use `tableoid`.
  package let conditions: [Expression]
  /// The part of them that concerns the root's key. Nil unless the root is partitioned.
  package let filter: PartitionFilter?
  /// Unless it is empty, the scan merges the rows of its partitions in this order.
  package let order: [SortColumn]

  package init(_ tree: PartitionTree, conditions: [Expression], order: [SortColumn]) {
    self.conditions = conditions
    self.order = order
    filter = tree.root.level.map { PartitionFilter(conditions, on: $0, columns: tree.columns) }
  }
}

/// The conditions of a scan that restrict one partition key, as a tree of AND and OR. Their values are computed when the scan
/// starts, so one plan serves all literals, parameters and outer rows.
package struct PartitionFilter {
  package enum Test {
    case compared(Comparison)
    /// The value is an array, of which the column equals some element.
    case listed
    case isNull
  }

  package struct Restriction {
    /// The position in the key.
    package let column: Int
    package let test: Test
    package let value: Expression
  }

  /// All restrictions hold, and so does at least one branch of each disjunction.
  package private(set) var restrictions: [Restriction] = []
  package private(set) var disjunctions: [[PartitionFilter]] = []

  private static let depthMax = 8

  /// `columns` are those of the scan.
  package init(_ conditions: [Expression], on level: PartitionLevel, columns: [ColumnID], depth: Int = 0) {
    for condition in conditions {
      if condition.operation == .or, depth < Self.depthMax {
        let branches = condition.arguments.map {
          PartitionFilter($0.conjuncts, on: level, columns: columns, depth: depth + 1)
        }
        if !branches.contains(where: { $0.isEmpty }) { disjunctions.append(branches) }
        continue
      }
      for (column, key) in level.keys.enumerated() {
        let collator = level.map.key.columns[column].collator
        let collated = collator.flatMap { rules in
          condition.arguments.first { $0.operand(ofKeyBy: rules) == key.withoutCasts }
        }
        guard let (test, value) = Self.match(condition, key: collated ?? key.withoutCasts), !value.isVolatile,
          value.freeColumns.isDisjoint(with: columns)
        else { continue }
        if case .compared(let comparison) = test, comparison != .equal, collator != nil, collated == nil { continue }
        restrictions.append(Restriction(column: column, test: test, value: value))
      }
    }
  }

  /// Returns the expression to which a condition requires a column to be equal.
  static func equalValue(of column: Expression, in condition: Expression) -> Expression? {
    guard case (.compared(.equal), let value)? = match(condition, key: column) else { return nil }
    return value
  }

  private var isEmpty: Bool { restrictions.isEmpty && disjunctions.isEmpty }

  private static func match(_ condition: Expression, key: Expression) -> (Test, Expression)? {
    let arguments = condition.arguments
    func equals(_ truth: Bool) -> (Test, Expression) { (.compared(.equal), Expression(.bool(truth), type: .bool)) }
    guard condition != key else { return equals(true) }
    guard arguments.first?.withoutCasts == key else {
      guard let comparison = condition.function?.comparison, comparison != .notEqual, arguments[1].withoutCasts == key
      else { return nil }
      return (.compared(comparison.commuted), arguments[0])
    }
    switch condition.operation {
    case .not: return equals(false)
    case .isTruth(let truth?, isNegated: false): return equals(truth)
    case .isNull(isNegated: false) where !key.type.isRow: return (.isNull, Expression(.null, type: key.type))
    case .arrayComparison(let function, isAll: false) where function.comparison == .equal:
      return (.listed, arguments[1])
    case .call(let function):
      guard let comparison = function.comparison, comparison != .notEqual else { return nil }
      return (.compared(comparison), arguments[1])
    default: return nil
    }
  }
}
