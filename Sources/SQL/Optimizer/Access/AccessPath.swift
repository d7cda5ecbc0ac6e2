import FSPrimitives
import FSSQLCatalog
import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// A way to read a table, with its estimates.
struct AccessPath {
  var access: Access
  /// The conditions of a partial index that are not among those of the access.
  var predicate: [Expression] = []
  /// The rows that it finds.
  var rows: Double
  /// The cost before the first row is found, and that of finding the others, apart from reading them.
  var startup: Double
  var seeking: Double

  var conditions: [Expression] { predicate.isEmpty ? access.conditions : access.conditions + predicate }
  var isRestricted: Bool { !access.isWhole || !predicate.isEmpty }

  /// The cost of collecting the keys of all rows, as a part of a combination.
  var costOfKeys: Double { startup + seeking + (access.combination == nil ? rows * Self.collectedKey : 0) }
  /// Whether those keys are expected to fit in memory.
  var mayBeCombined: Bool { rows * Self.keyBytes < Double(Access.Combination.keyBytesMax) }

  /// The table wins a tie with a whole secondary index, unless `EntryCost` knows better.
  static let wholeIndexRow = 1.01
  private static let collectedKey = 1.5
  private static let keyBytes = 100.0

  func cost(isIndexOnly: Bool) -> PlanCost {
    let fetchesRows = access.combination != nil || access.index != nil && !isIndexOnly
    let perRow = fetchesRows ? 1 + Cost.pointRead : isIndexOnly && !isRestricted ? Self.wholeIndexRow : 1
    return PlanCost(startup: startup, total: startup + seeking + rows * perRow)
  }

  /// The path that collects the keys of the same rows first, and then reads them in the order of the table.
  var asBitmap: AccessPath {
    var path = Self.combining(.union, [self], conditions: conditions, rows: rows)
    path.access.rules = access.rules
    return path
  }

  /// Returns the path that reads the rows whose keys a combination of others finds.
  static func combining(_ kind: Access.Combination.Kind, _ parts: [AccessPath], conditions: [Expression], rows: Double)
    -> AccessPath
  {
    var access = Access()
    access.combination = Access.Combination(kind, parts.map { $0.access })
    access.conditions = conditions
    access.rules = parts.reduce(RuleSet(kind == .union ? .indexUnion : .indexIntersection)) {
      $0.union($1.access.rules)
    }
    return AccessPath(access: access, rows: rows, startup: parts.reduce(0) { $0 + $1.costOfKeys }, seeking: 0)
  }
}

/// Makes the paths that use one index of a scan.
struct PathBuilder {
  let scan: Scan
  let estimator: Estimator
  /// That of the scan, or one of its relaxations.
  var constraint: ScanConstraint?

  /// A table that was small when it was analyzed may have grown since, so reading all of it is never taken to be cheap.
  var tableRows: Double { max(estimator.rows(of: scan), Cost.tableRowsMin) }

  /// Returns nil if the index lacks some matching rows, or needs a condition and has none.
  func path(in rule: IndexRule, _ restrictions: Restrictions, _ options: KeyMatcher.Options = .init()) -> AccessPath? {
    guard !rule.index.isNewerThanSnapshot, !rule.index.method.isApproximate else { return nil }
    guard constraint?.permits(rule.index) != false else { return nil }
    #if PLANTED_BUGS
      if PlantedBug.hintIgnoresIndexPredicate.isPlanted, constraint?.indexes.isEmpty == false, !rule.predicate.isEmpty {
        return estimate(Access(index: rule.index), predicate: rule.predicate)
      }
    #endif
    var multiplying = options
    multiplying.multipliesLists = estimator.rules.allows(.listProduct)
    let access =
      rule.index.method.isInverted
      ? TermMatcher.access(to: rule, of: scan, restrictions.conditions, estimator)
      : KeyMatcher.access(to: rule, of: scan, restrictions, multiplying)
    guard rule.index.method == .btree || !access.isWhole,
      rule.predicate.allSatisfy({ $0.isImplied(by: restrictions.conditions) })
    else { return nil }
    let path = estimate(access, predicate: rule.predicate)
    guard access.rules.contains(RuleSet(.listProduct)) else { return path }
    estimator.literals?.noteChoice()
    let shorter = estimate(KeyMatcher.access(to: rule, of: scan, restrictions, options), predicate: rule.predicate)
    return shorter.cost(isIndexOnly: false).total < path.cost(isIndexOnly: false).total ? shorter : path
  }

  func estimate(_ access: Access, predicate: [Expression]) -> AccessPath {
    var keys = 1.0
    for group in access.listGroups { keys *= estimator.length(of: access.prefix[group[0]].value) }
    var path = AccessPath(access: access, rows: keys, startup: 0, seeking: keys * Cost.pointRead)
    path.predicate = predicate.filter { !$0.isImplied(by: access.conditions) }
    guard !access.isPoint else { return path }
    path.rows = path.isRestricted ? tableRows * estimator.selectivity(of: path.conditions) : tableRows
    path.startup = Cost.request
    path.seeking = keys * Cost.seek
    return path
  }
}
