import FSSQLCatalog
import FSSQLFunctions
import FSSQLPlanner
import FSSQLTypes

/// What a condition says about one column or expression, in terms of values that are the same for the whole scan.
struct Restriction {
  enum Kind: Equatable {
    case comparison(Comparison)
    /// Equality, for which nulls are equal.
    case notDistinct
    /// The value is an array (`Access.KeyPart.Kind.list`).
    case list(group: Int)
    case notNull
  }

  var target: Expression
  var kind: Kind
  var value: Expression
  var source: Expression
  /// Whether it says all that its source says.
  var isEquivalent = true
  var rule: OptimizerRule?
  /// Set if the source is an OR.
  var lists: EqualityLists?

  var isList: Bool { if case .list = kind { true } else { false } }
}

/// The conditions of a scan, and the restrictions that follow from them.
struct Restrictions {
  private(set) var conditions: [Expression] = []
  /// In the order of their conditions.
  private(set) var all: [Restriction] = []

  init(_ conditions: [Expression], on scan: Scan, _ estimator: Estimator) { add(conditions, on: scan, estimator) }

  mutating func add(_ further: [Expression], on scan: Scan, _ estimator: Estimator) {
    for condition in further {
      // A batch's group is the id of a column, which is not negative.
      add(condition, group: -1 - all.count, scan, estimator)
    }
    conditions = conditions.isEmpty ? further : conditions + further
  }

  private mutating func add(_ condition: Expression, group: Int, _ scan: Scan, _ estimator: Estimator) {
    let arguments = condition.arguments
    switch condition.operation {
    case .arrayComparison(let function, isAll: false) where function.comparison == .equal:
      guard scan.isFixed(arguments[1]) else { return }
      let kind = Restriction.Kind.list(group: estimator.batchList(arguments[1])?.batch ?? group)
      all.append(Restriction(target: arguments[0].withoutCasts, kind: kind, value: arguments[1], source: condition))
    case .call(let function):
      guard let comparison = function.comparison else {
        all += PatternPrefix.restrictions(of: condition, on: scan, estimator)
        break
      }
      for side in 0..<2 where scan.isFixed(arguments[1 - side]) {
        all.append(
          Restriction(
            target: arguments[side].withoutCasts, kind: .comparison(side == 0 ? comparison : comparison.commuted),
            value: arguments[1 - side], source: condition))
      }
    case .or:
      if estimator.rules.allows(.orToList) {
        all += EqualityLists(condition, on: scan)?.restrictions(group: group) ?? []
      }
    case .isNull, .isTruth, .not:
      if estimator.rules.allows(.nullKey) { all += NullKey.restrictions(of: condition, on: scan) }
    default: break
    }
    if scan.hasBooleanKey, estimator.rules.allows(.booleanKey) { all += BooleanKey.restrictions(of: condition) }
  }

  /// Returns those that an index column can use.
  ///
  /// An index of collation keys serves the comparisons of such keys. If each string has a key of its own, it also finds equal bytes.
  func on(_ key: Expression, under collator: CollatorIdentity?) -> [Restriction] {
    guard let collator else { return all.filter { $0.target == key } }
    return all.filter { (restriction: Restriction) -> Bool in
      if restriction.target.operand(ofKeyBy: collator) == key { return true }
      if case .comparison(let comparison) = restriction.kind, comparison != .equal { return false }
      return (collator.isDeterministic || restriction.value.constant?.isNull == true) && restriction.target == key
    }
  }
}

extension Scan {
  /// Whether a value is the same for all rows of one run of the scan.
  func isFixed(_ value: Expression) -> Bool {
    if let column = value.column { return !columns.contains(column) }
    guard !value.isKnown else { return true }
    guard !value.isVolatile, case let used = value.freeColumns, used.isDisjoint(with: columns) else { return false }
    return !returnsStoredRow || used.isDisjoint(with: hiddenColumns.all)
  }

  /// Whether the entries of an index, or without one the rows, are ordered only within each value of their first key column.
  func isHashed(_ index: IndexDescriptor?) -> Bool {
    guard let partitions else { return index == nil && table.isHashed }
    // A partition's primary key can be attached to any unique index.
    return index?.isUnique != false && partitions.catalog.hasHashedLeaf(table)
  }

  func hasKey(_ value: Expression) -> Bool { indexes.contains { $0.keys.contains { $0.withoutCasts == value } } }

  fileprivate var hasBooleanKey: Bool { indexes.contains { $0.keys.contains { $0.type == .bool } } }
}

extension Array where Element == Expression {
  /// Unlike `contains`, it does not make the plan depend on the values of literals.
  func includes(_ condition: Expression) -> Bool {
    contains { $0.size == condition.size && $0.hasSameLiterals(as: condition) }
  }
}
