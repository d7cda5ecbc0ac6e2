import FSSQLCatalog
import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// Chooses the indexes for a scan, and the parts of them to read (Docs/Decisions/0181).
///
///     conditions ─► Restrictions ─► a path for each index ─► paths for ORs, skip scans, intersections ─► the cheapest for the goal
///
/// Every path finds at least the matching rows, and none of them twice. Its values are computed before the first row is read, so
/// no condition sees a row before the filter does.
struct AccessChooser {
  private struct Candidate {
    let position: Int
    let match: OrderMatch
    let isIndexOnly: Bool
    var cost: PlanCost
  }

  private var builder: PathBuilder
  private let restrictions: Restrictions

  /// Further ORs are left to the filter.
  private static let disjunctionsMax = 4
  /// The branches of a keyset condition on this many columns.
  private static let pageRangesMax = 6

  init(_ scan: Scan, conditions: [Expression], _ estimator: Estimator) {
    let usable = scan.partitions.map { tree in
      conditions.filter { condition in
        !condition.freeColumns.contains { $0 == tree.tableOID || $0 == scan.keyColumn || $0 == scan.versionColumn }
      }
    }
    builder = PathBuilder(scan: scan, estimator: estimator)
    restrictions = Restrictions(usable ?? conditions, on: scan, estimator)
  }

  /// Returns the scan with the access that meets the goal most cheaply, and the cost of that scan alone.
  func choose(_ goal: PlanGoal = PlanGoal()) -> (scan: Scan, cost: PlanCost) {
    for constraint in builder.scan.constraint?.relaxations ?? [] {
      var chooser = self
      chooser.builder.constraint = constraint
      let allowed = chooser.paths(for: goal).filter { chooser.accepts($0, goal, under: constraint) }
      if !allowed.isEmpty { return chooser.choose(among: allowed, goal) }
    }
    return choose(among: paths(for: goal), goal)
  }

  private func choose(among paths: [AccessPath], _ goal: PlanGoal) -> (scan: Scan, cost: PlanCost) {
    var candidates = paths.indices.map { candidate(paths[$0], at: $0, goal) }
    if paths.count > 1, !goal.isLimited { discountNarrowIndexes(&candidates, paths) }
    let best = candidates.count == 1 ? candidates[0] : cheapest(of: candidates, paths, goal)
    var scan = builder.scan
    scan.access = paths[best.position].access.ordered(as: best.match)
    scan.isIndexOnly = best.isIndexOnly
    if let tree = scan.partitions {
      scan.prune(tree, by: restrictions.conditions, order: goal.isLimited ? goal.order : [])
    }
    return (scan, best.cost)
  }

  // MARK: - Finding paths

  private func paths(for goal: PlanGoal) -> [AccessPath] {
    let rules = builder.estimator.rules
    var plain: [(rule: IndexRule, path: AccessPath)] = []
    for rule in builder.scan.indexes {
      guard let path = builder.path(in: rule, restrictions) else { continue }
      if path.access.isOnePrimaryKey, builder.estimator.disabled.isEmpty, builder.constraint == nil { return [path] }
      plain.append((rule, path))
    }

    var paths: [AccessPath] = []
    if !plain.contains(where: { $0.path.access.index == nil }) || builder.estimator.disabled.contains(.indexScan)
      || builder.constraint != nil
    {
      paths.append(builder.estimate(Access(), predicate: []))
    }
    // The caller supplies only those lists of a batch that it finds in the prefix of the access.
    let hasBatch = restrictions.all.contains { builder.estimator.batchList($0.value) != nil }
    if builder.constraint?.required == .bitmap, !hasBatch {
      paths += plain.filter { $0.path.isRestricted && !$0.path.access.findsRowKeys }.map { $0.path.asBitmap }
    }
    guard !hasBatch, !plain.contains(where: { $0.path.access.readsOneRow }) else {
      return paths + plain.map { $0.path }
    }

    let disjunctions = disjunctions(besides: plain.flatMap { $0.path.access.conditions })
    for (rule, path) in plain {
      paths += narrowing(path, in: rule, by: rules.allows(.orToRanges) ? disjunctions : [], goal)
    }
    if rules.allows(.indexUnion) { paths += disjunctions.compactMap { IndexUnion.path(for: $0, builder) } }
    if rules.allows(.indexIntersection),
      let path = IndexIntersection.path(among: paths.filter { $0.isRestricted }, builder)
    {
      paths.append(path)
    }
    if rules.allows(.skipScan) {
      paths += plain.compactMap { ColumnSkipping.path(in: $0.rule, after: $0.path, restrictions, builder) }
    }
    if goal.isLimited, let key = goal.order.first, rules.allows(.nearestFirst) {
      paths += builder.scan.indexes.compactMap {
        NearestFirst.path(in: $0, orderedBy: key, restrictions.conditions, builder)
      }
    }
    if goal.isLimited {
      paths += builder.scan.indexes.compactMap {
        RankedAccess.path(in: $0, for: goal, restrictions.conditions, builder)
      }
    }
    return paths
  }

  /// Returns the ORs, except for those that an index serves as lists.
  private func disjunctions(besides served: [Expression]) -> [Disjunction] {
    var found: [Disjunction] = []
    for (position, condition) in restrictions.conditions.enumerated() {
      guard found.count < Self.disjunctionsMax, !builder.scan.indexes.isEmpty, !served.includes(condition) else {
        continue
      }
      if let disjunction = Disjunction(condition, restrictions(without: position), builder) {
        found.append(disjunction)
      }
    }
    return found
  }

  private func restrictions(without position: Int) -> Restrictions {
    var others = restrictions.conditions
    others.remove(at: position)
    return Restrictions(others, on: builder.scan, builder.estimator)
  }

  /// Returns the paths in one index with and without the ORs.
  private func narrowing(_ base: AccessPath, in rule: IndexRule, by disjunctions: [Disjunction], _ goal: PlanGoal)
    -> [AccessPath]
  {
    let narrowed = disjunctions.compactMap { RangeUnion.path(for: $0, in: rule, narrowing: base, builder) }
    // The costs assume that the rows which a filter drops are spread evenly. Those of earlier pages all come first, so a page
    // always starts at its exact key.
    let findsPage = narrowed.contains { $0.access.alternatives.count <= Self.pageRangesMax && $0.rows <= 2 * base.rows }
    return goal.isLimited && findsPage ? narrowed : [base] + narrowed
  }

  // MARK: - Comparing paths

  private func accepts(_ path: AccessPath, _ goal: PlanGoal, under constraint: ScanConstraint) -> Bool {
    let candidate = candidate(path, at: 0, goal)
    if let index = path.access.index, !path.isRestricted, candidate.match.keys.isEmpty {
      guard candidate.isIndexOnly, mayReadWithoutNeed(index) else { return false }
    }
    let access = path.access.ordered(as: candidate.match)
    return constraint.accepts(access, isIndexOnly: candidate.isIndexOnly, of: builder.scan.table)
  }

  /// Whether a hint may have all entries of a covering index read, although no condition and no order needs that index.
  ///
  /// The order of the rows must not reveal a column that the statement does not read, and to which its role may have no right. The
  /// index must also be certain to be readable, which it is not in the past, or with a collator that may have changed.
  private func mayReadWithoutNeed(_ index: IndexDescriptor) -> Bool {
    guard !builder.estimator.readsPast, !index.hasCollators, index.expressionCollators == nil else { return false }
    let read = builder.scan.positions.map { builder.scan.table.columns[$0].id }
    return read.isEmpty || index.columns.allSatisfy { read.contains($0.id) }
  }

  private func candidate(_ path: AccessPath, at position: Int, _ goal: PlanGoal) -> Candidate {
    var disabled = builder.estimator.disabled
    var match = path.access.match(goal.order, in: builder.scan, given: restrictions.conditions)
    if let constraint = builder.constraint {
      // A hint overrides the settings.
      if constraint.required != nil { disabled = [] }
      if !constraint.allowsIndexOnly { disabled.insert(.indexOnlyScan) }
      // A sequential scan reads forward.
      if match.isBackward, path.access.index == nil, path.access.isWhole,
        !constraint.accepts(path.access.ordered(as: match), isIndexOnly: false, of: builder.scan.table)
      {
        match = OrderMatch()
      }
    }
    var isIndexOnly = false
    if !builder.scan.returnsStoredRow, !disabled.contains(.indexOnlyScan), let index = path.access.index {
      let covered = index.coveredPositions(in: builder.scan.table)
      isIndexOnly = !covered.isEmpty && builder.scan.positions.allSatisfy(covered.contains)
    }
    var candidate = Candidate(
      position: position, match: match, isIndexOnly: isIndexOnly, cost: path.cost(isIndexOnly: isIndexOnly))
    if !disabled.isEmpty {
      let penalty = disabled.penalty(for: Self.method(of: path, isOrdered: !match.keys.isEmpty))
      candidate.cost.startup += penalty
      candidate.cost.total += penalty
    }
    return candidate
  }

  /// Lowers the cost of the covering indexes that have fewer bytes than the table, if every path reads all rows. Beside a restricted
  /// path, the choice would depend on the values in the conditions, and a cached plan would have to check them.
  private func discountNarrowIndexes(_ candidates: inout [Candidate], _ paths: [AccessPath]) {
    // An index of the past may have lost its storage since, which must not fail a query that does not need it.
    guard !builder.estimator.readsPast else { return }
    guard candidates.contains(where: { $0.isIndexOnly }), !paths.contains(where: { $0.isRestricted }),
      !builder.estimator.disabled.contains(.indexScan), let entries = EntryCost(builder.scan)
    else { return }
    for (position, path) in paths.enumerated() where candidates[position].isIndexOnly {
      guard let cost = path.access.index.flatMap(entries.cost) else { continue }
      candidates[position].cost.total -= path.rows * (AccessPath.wholeIndexRow - cost)
    }
  }

  private func cheapest(of candidates: [Candidate], _ paths: [AccessPath], _ goal: PlanGoal) -> Candidate {
    let estimator = builder.estimator
    var matching = estimator.rows(of: builder.scan)
    if goal.isLimited || !goal.order.isEmpty {
      matching = max(1, matching * estimator.selectivity(of: restrictions.conditions))
    }
    let costs = candidates.map { goal.cost(of: $0.cost, rows: matching, $0.match, estimator) }
    let best = costs.indices.reduce(0) { costs[$1] < costs[$0] ? $1 : $0 }
    // Reading a whole secondary index in no particular order never costs less than a restricted path in the table.
    let contenders = zip(candidates, paths).count {
      $1.access.index == nil || $1.isRestricted || !$0.match.keys.isEmpty
    }
    if !paths[best].access.readsOneRow, contenders > 1 || restrictions.all.contains(where: { $0.isList }) {
      estimator.literals?.noteChoice()
    }
    return candidates[best]
  }

  /// Reading all rows in no particular order counts as a sequential scan, whichever index has them.
  private static func method(of path: AccessPath, isOrdered: Bool) -> PlanMethods {
    guard path.isRestricted || isOrdered else { return .sequentialScan }
    return path.access.search != nil || path.access.combination != nil ? .invertedScan : .indexScan
  }
}

extension Access {
  fileprivate func ordered(as match: OrderMatch) -> Access {
    var access = self
    access.isBackward = match.isBackward
    access.providesOrder = !match.keys.isEmpty
    return access
  }
}
