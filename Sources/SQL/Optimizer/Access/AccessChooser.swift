import FSSQLCatalog
import FSSQLFunctions
import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// Chooses the index for a scan, and the part of it to read.
struct AccessChooser {
  /// A condition that compares a column or an expression with a value that is the same for the whole scan.
  private struct Restriction {
    var target: Expression
    var comparison: Comparison
    var value: Expression
    var isList = false
    var source: Expression
  }

  private let scan: Scan
  private let conditions: [Expression]
  private let estimator: Estimator
  private var restrictions: [Restriction] = []

  init(_ scan: Scan, conditions: [Expression], _ estimator: Estimator) {
    self.scan = scan
    self.conditions =
      scan.partitions.map { tree in conditions.filter { !$0.freeColumns.contains(tree.tableOID) } } ?? conditions
    self.estimator = estimator
    for condition in self.conditions where condition.arguments.count == 2 { add(condition) }
  }

  private func isFixed(_ value: Expression) -> Bool {
    !value.isVolatile && value.freeColumns.isDisjoint(with: scan.columns)
  }

  private mutating func add(_ condition: Expression) {
    let left = condition.arguments[0]
    let right = condition.arguments[1]
    switch condition.operation {
    case .arrayComparison(let function, isAll: false) where function.comparison == .equal:
      guard isFixed(right) else { return }
      restrictions.append(
        Restriction(target: left.withoutCasts, comparison: .equal, value: right, isList: true, source: condition))
    case .call(let function) where function.name == "~~" && left.type == .text:
      let isIndexed = scan.indexes.contains { $0.keys.contains { $0.withoutCasts == left.withoutCasts } }
      guard isIndexed, case .bytes(let pattern)? = right.pinValue() else { return }
      let start = Array(pattern.prefix { !"%_\\".utf8.contains($0) })
      guard let last = start.last else { return }
      // The upper bound need not be valid UTF-8, in which no byte is FF.
      for (comparison, bound) in [(Comparison.greaterOrEqual, start), (.less, start.dropLast() + [last + 1])] {
        restrictions.append(
          Restriction(
            target: left.withoutCasts, comparison: comparison, value: Expression(.bytes(bound), type: .text),
            source: condition))
      }
    case .call(let function):
      guard let comparison = function.comparison else { return }
      for (side, value, comparison) in [(left, right, comparison), (right, left, comparison.commuted)] {
        guard isFixed(value) else { continue }
        restrictions.append(
          Restriction(target: side.withoutCasts, comparison: comparison, value: value, source: condition))
      }
    default: break
    }
  }

  /// Returns the scan with its cheapest access, and the cost of that. If `isLimited`, only the first rows are needed.
  func choose(order: [SortColumn], isLimited: Bool) -> (scan: Scan, cost: Double) {
    var best = (scan: scan, cost: Double.infinity)
    let matching = max(1, estimator.rows(of: scan) * estimator.selectivity(of: conditions))
    let disabled = estimator.disabled
    let triesWholeTable = scan.table.primaryKey?.isValid != true || disabled.contains(.indexScan)
    let rules: [IndexRule?] =
      (triesWholeTable ? [nil] : []) + scan.indexes.filter { !$0.index.isNewerThanSnapshot }.map { $0 }
    var candidates = 0
    var contenders = 0
    for rule in rules {
      guard rule?.predicate.allSatisfy({ $0.isImplied(by: conditions) }) ?? true else { continue }
      var candidate = scan
      candidate.access = rule.map(access) ?? Access()
      guard candidate.access.index?.method ?? .btree == .btree || !candidate.access.isWhole else { continue }
      let match = candidate.access.match(order, in: scan, given: conditions)
      let covered = candidate.access.index.map { $0.coveredPositions(in: scan.table) } ?? []
      candidate.access.isBackward = match.isBackward
      candidate.access.providesOrder = !match.keys.isEmpty
      candidate.isIndexOnly = !covered.isEmpty && !scan.returnsStoredRow && scan.positions.allSatisfy(covered.contains)
      if disabled.contains(.indexOnlyScan) { candidate.isIndexOnly = false }
      var cost = self.cost(of: candidate, predicate: rule?.predicate ?? [])
      cost = PlanGoal(order: order, rows: isLimited ? 20 : nil)
        .cost(of: PlanCost(startup: min(cost, Cost.request), total: cost), rows: matching, match, estimator)
      if !disabled.isEmpty {
        cost += disabled.penalty(for: Self.method(of: candidate.access, rule, isOrdered: !match.keys.isEmpty))
      }
      if cost < best.cost { best = (candidate, cost) }
      candidates += 1
      // Reading a whole secondary index in no particular order never costs less than one range of the table.
      if candidate.access.index == nil || !candidate.access.isWhole || !match.keys.isEmpty
        || rule?.predicate.isEmpty == false
      {
        contenders += 1
      }
    }
    let hasList = restrictions.contains(where: \.isList)
    let readsOneRow = best.scan.access.isPoint && !best.scan.access.prefix.contains(where: \.isList)
    if !readsOneRow, (hasList ? candidates : contenders) > 1 { estimator.literals?.noteChoice() }
    if let tree = scan.partitions { best.scan.prune(tree, by: conditions, order: isLimited ? order : []) }
    return best
  }

  /// Reading all rows in no particular order counts as a sequential scan, whichever index has them.
  private static func method(of access: Access, _ rule: IndexRule?, isOrdered: Bool) -> PlanMethods {
    guard let rule, !access.isWhole || isOrdered || !rule.predicate.isEmpty else { return .sequentialScan }
    return access.search == nil ? .indexScan : .invertedScan
  }

  private func cost(of scan: Scan, predicate: [Expression]) -> Double {
    let access = scan.access
    let ranges = access.prefix.first(where: \.isList).map { estimator.length(of: $0.value) } ?? 1
    let indexed = access.conditions + predicate.filter { !access.conditions.contains($0) }
    // A table that was small when it was analyzed may have grown since, so reading all of it is never taken to be cheap.
    let tableRows = max(estimator.rows(of: scan), Cost.tableRowsMin)
    let rows = access.isPoint ? ranges : tableRows * estimator.selectivity(of: indexed)
    let perRow =
      access.index == nil ? 1 : scan.isIndexOnly ? (access.isWhole && predicate.isEmpty ? 1.01 : 1) : 1 + Cost.pointRead
    return (access.isPoint ? rows * Cost.pointRead : Cost.request + ranges * Cost.seek) + rows * perRow
  }

  private func access(_ rule: IndexRule) -> Access {
    var access = Access(index: rule.index.storage == nil ? nil : rule.index)
    guard !rule.index.method.isInverted else {
      addSearches(in: rule, to: &access)
      return access
    }
    for key in rule.keys.map(\.withoutCasts) {
      let collator = rule.index.columns[access.prefix.count].collator
      let usable = collator.map { restrictions(on: key, under: $0) } ?? restrictions.filter { $0.target == key }
      let equalities = usable.filter { $0.comparison == .equal }
      if let match = equalities.first(where: { !$0.isList })
        ?? equalities.first(where: { mayAdd($0.value, to: access) })
      {
        access.prefix.append((match.value, match.isList))
        access.conditions.append(match.source)
        if isExact(match, in: rule) { access.impliedConditions.append(match.source) }
        continue
      }
      guard rule.index.method.hasOrderedKeys, !access.prefix.isEmpty || !scan.isHashed(access.index) else {
        return access
      }
      var bounds: [Restriction] = []
      func bound(_ exclusive: Comparison, _ inclusive: Comparison) -> Access.Bound? {
        guard let match = usable.first(where: { $0.comparison == exclusive || $0.comparison == inclusive }) else {
          return nil
        }
        if !access.conditions.contains(match.source) { access.conditions.append(match.source) }
        bounds.append(match)
        return Access.Bound(value: match.value, isInclusive: match.comparison == inclusive)
      }
      let lower = bound(.greater, .greaterOrEqual)
      let upper = bound(.less, .lessOrEqual)
      access.lower = lower
      access.upper = upper
      access.impliedConditions += exactBounds(among: bounds, after: access.prefix.count, in: rule).map { $0.source }
      return access
    }
    access.isPoint = rule.index.isUnique
    return access
  }

  /// An index of collation keys serves the comparisons of such keys. If each string has a key of its own, it also finds equal bytes.
  private func restrictions(on key: Expression, under collator: CollatorIdentity) -> [Restriction] {
    restrictions.filter {
      $0.target.operand(ofKeyBy: collator) == key
        || collator.isDeterministic && $0.comparison == .equal && $0.target == key
    }
  }

  /// An access can have several lists only if they come from the same batch of rows, and so are read side by side.
  private func mayAdd(_ list: Expression, to access: Access) -> Bool {
    guard let earlier = access.prefix.first(where: \.isList) else { return true }
    guard let batch = estimator.batchList(list)?.batch else { return false }
    return estimator.batchList(earlier.value)?.batch == batch
  }

  // MARK: - Conditions that the keys imply

  /// Whether comparing keys gives exactly the result of a condition, so that the rows need no check.
  ///
  /// A hash index has collisions, and the typed format converts values. A stable value could be another one when the filter
  /// runs. The bounds of LIKE cover only the start of its pattern.
  private func isExact(_ restriction: Restriction, in rule: IndexRule) -> Bool {
    let type = restriction.target.type
    let hasTypedKeys = scan.table.typedStorage != nil && rule.index.storage == nil
    return !hasTypedKeys && rule.index.method == .btree && restriction.target.column != nil
      && (type.hasShortKeys || [.text, .varchar, .bpchar, .bytea, .numeric].contains(type))
      && restriction.value.isImmutable && (restriction.isList || restriction.source.function?.comparison != nil)
  }

  /// Returns those bounds on the column after the prefix that every row in the range satisfies.
  private func exactBounds(among bounds: [Restriction], after prefixCount: Int, in rule: IndexRule) -> [Restriction] {
    // The scan leaves out a bound that would make its key too long.
    guard rule.keys.prefix(prefixCount + 1).allSatisfy({ $0.type.hasShortKeys }),
      let position = bounds.first?.target.column.flatMap(scan.columns.firstIndex)
    else { return [] }
    // Nulls lie at one end of the index, so a range with an open end may contain them.
    guard bounds.count == 2 || scan.table.columns[position].isNotNull else { return [] }
    return bounds.filter { isExact($0, in: rule) }
  }

  // MARK: - Inverted indexes

  /// The conditions on scalars come last, because they tend to match the most rows.
  private func addSearches(in rule: IndexRule, to access: inout Access) {
    for (column, key) in rule.keys.enumerated() {
      guard let scheme = TermScheme(rule.index.columns[column], of: key.type, in: rule.index.method) else { continue }
      for condition in conditions {
        guard let (symbol, operand) = search(for: key, scheme, in: condition), scheme.operators.contains(symbol) else {
          continue
        }
        var searches = access.search ?? []
        searches.insert((column, key.type, symbol, operand), at: scheme == .scalar ? searches.count : 0)
        access.search = searches
        access.conditions.append(condition)
      }
    }
  }

  private func search(for key: Expression, _ scheme: TermScheme, in condition: Expression) -> (String, Expression)? {
    guard let symbol = condition.function?.name, condition.arguments.count == 2 else { return nil }
    func isKey(_ value: Expression) -> Bool {
      if case .cast = value.operation, scheme == .trigrams, value.type == .text, value.arguments[0] == key {
        return true
      }
      return value.withoutCasts == key.withoutCasts
    }
    let left = condition.arguments[0]
    let right = condition.arguments[1]
    if isKey(left), isFixed(right) { return (symbol, right) }
    guard let commuted = TermScheme.commuted(symbol), isKey(right), isFixed(left) else { return nil }
    return (commuted, left)
  }
}

extension SQLType {
  /// Whether a value takes so few bytes in a key that all columns of an index fit.
  fileprivate var hasShortKeys: Bool {
    isInteger || [.bool, .date, .time, .timestamp, .timestamptz, .uuid].contains(self)
  }
}

extension Scan {
  /// Whether the entries of an index, or without one the rows, are ordered only within each value of their first key column.
  func isHashed(_ index: IndexDescriptor?) -> Bool {
    guard let partitions else { return index == nil && table.isHashed }
    // A partition's primary key can be attached to any unique index.
    return index?.isUnique != false && partitions.catalog.hasHashedLeaf(table)
  }
}
