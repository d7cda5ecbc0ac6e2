import FSSQLCatalog
import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

extension Access {
  /// Returns how much of an order the rows that satisfy `conditions` have, if this access reads them in the order of its index.
  ///
  /// The entries of a secondary index end with the primary key, which therefore breaks ties. A key that the conditions fix can
  /// be missing from either order. Once the keys so far identify a row, any further value of that row is in order too.
  ///
  ///     index (a, b), primary key (id)      WHERE a = 1 ORDER BY b DESC, id DESC, c      backward, all three keys
  func match(_ order: [SortColumn], in scan: Scan, given conditions: [Expression]) -> OrderMatch {
    guard !order.isEmpty else { return OrderMatch() }
    if let nearest {
      let isProvided = order[0].sorts(by: nearest.distance) && !order[0].isDescending && !order[0].nullsFirst
      return isProvided ? OrderMatch(count: 1, keys: [order[0]]) : OrderMatch()
    }
    if let ranking { return OrderMatch(isRanked: order[0].sorts(by: ranking.distance)) }
    let facts = RowFacts(scan, conditions)
    var remaining = indexKeys(in: scan, facts)[...]
    var match = OrderMatch()
    var identifiesRow = false
    for (position, wanted) in order.enumerated() {
      while let key = remaining.first, key.isFixed || match.keys.contains(where: key.serves) {
        identifiesRow = remaining.removeFirst().identifiesRow || identifiesRow
      }
      if identifiesRow, wanted.freeColumns.isSubset(of: scan.columns) {
        match.count = position + 1
      } else if facts.fixes(wanted) || match.keys.contains(where: wanted.hasSameValue) {
        match.count = position + 1
      } else {
        guard let key = remaining.first, key.serves(wanted) else { break }
        if match.keys.isEmpty { match.isBackward = wanted.isDescending != key.column.isDescending }
        var actual = wanted
        actual.isDescending = key.column.isDescending != match.isBackward
        actual.nullsFirst = key.column.nullsFirst != match.isBackward
        guard actual.isDescending == wanted.isDescending,
          actual.nullsFirst == wanted.nullsFirst || facts.excludesNulls(key.value),
          // The rows of partitions are merged by their columns.
          scan.partitions == nil || wanted.value == nil
        else { break }
        match.keys.append(actual)
        match.count = position + 1
      }
    }
    return match.keys.isEmpty && match.count < order.count ? OrderMatch() : match
  }

  /// Returns the values by which the entries are sorted. There are none if the access does not follow one ordered index.
  private func indexKeys(in scan: Scan, _ facts: RowFacts) -> [IndexKey] {
    guard combination == nil, let index = index ?? scan.table.primaryKey, index.method == .btree,
      prefix.first?.isList == false || !scan.isHashed(self.index)
    else { return [] }
    var keys = facts.keys(of: index)
    guard scan.partitions == nil else {
      // Partitions are merged before the filter runs, and each can have a primary key of its own.
      for position in keys.indices.dropFirst(prefix.prefix(while: { !$0.isList }).count) {
        keys[position].isFixed = false
      }
      return keys
    }
    if self.index != nil, !keys.isEmpty, !scan.table.isHashed, let primary = scan.table.primaryKey {
      keys += facts.keys(of: primary)
    }
    return keys
  }
}

private struct IndexKey {
  let column: IndexDescriptor.Column
  let value: Expression
  /// Whether all rows have the same value.
  var isFixed: Bool
  /// Whether no two rows are equal in this key and all before it.
  var identifiesRow = false

  func serves(_ wanted: SortColumn) -> Bool {
    guard let collator = column.collator else { return wanted.sorts(by: value) }
    return wanted.value?.operand(ofKeyBy: collator) == value
  }
}

/// What holds for all rows of a scan that satisfy some conditions.
private struct RowFacts {
  private let scan: Scan
  private let conditions: [Expression]
  /// The expressions whose values compare as equal in all rows. They may still differ, as 1.0 and 1.00 do, so a function of them
  /// is not fixed.
  private var fixed: [Expression] = []

  init(_ scan: Scan, _ conditions: [Expression]) {
    self.scan = scan
    self.conditions = conditions
    for condition in conditions {
      let arguments = condition.arguments
      switch condition.operation {
      case .column: fixed.append(condition)
      case .not, .isTruth(_, isNegated: false): fixed.append(arguments[0])
      case .isNull(isNegated: false) where !arguments[0].type.isRow: fixed.append(arguments[0].withoutCasts)
      case .call(let function) where function.comparison == .equal:
        if let side = arguments.lastIndex(where: isIndependent) { fixed.append(arguments[1 - side].withoutCasts) }
      default: break
      }
    }
  }

  private func isIndependent(_ value: Expression) -> Bool {
    value.isKnown || !value.isVolatile && value.freeColumns.isDisjoint(with: scan.columns + scan.outputColumns)
  }

  func fixes(_ key: SortColumn) -> Bool {
    key.isConstant || fixed.contains { key.sorts(by: $0) || key.value?.withoutCollationKey.withoutCasts == $0 }
  }

  func excludesNulls(_ value: Expression) -> Bool {
    if let position = value.column.flatMap(scan.columns.firstIndex), scan.isNeverNull(at: position) {
      return true
    }
    return conditions.contains { (condition: Expression) -> Bool in
      (condition.function?.comparison != nil || condition.operation == .isNull(isNegated: true))
        && condition.arguments.contains { $0.withoutCasts == value }
    }
  }

  func keys(of index: IndexDescriptor) -> [IndexKey] {
    guard index.isValid, let rule = scan.indexes.first(where: { $0.index.oid == index.oid }) else { return [] }
    var keys: [IndexKey] = []
    for (column, expression) in zip(index.columns, rule.keys) {
      let value = expression.withoutCasts
      let isFixed = fixed.contains { $0 == value || column.collator.flatMap($0.operand(ofKeyBy:)) == value }
      keys.append(IndexKey(column: column, value: value, isFixed: isFixed))
    }
    if index.isUnique, keys.allSatisfy({ excludesNulls($0.value) }) { keys[keys.count - 1].identifiesRow = true }
    return keys
  }
}
