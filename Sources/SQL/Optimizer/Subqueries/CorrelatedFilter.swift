import FSSQLFunctions
import FSSQLPlanner
import FSSQLTypes

/// `hash_correlated_rows`: a filter that compares the rows of an uncorrelated input with outer values, by at least one equality.
///
///     WHERE b.id = a.ref AND b.size > 5 AND b.day < a.day
///           └─ a key ──┘     └ source ┘     └ remaining ┘
///
/// The input's rows that satisfy the source's conditions can be hashed by the keys once, or once for each batch of outer rows. A run
/// of the subquery then probes the hash table instead of reading the input (`HashedRows`). Everything above the filter still runs for
/// each outer row that reaches the subquery. Aggregates of no rows, LIMIT, the nulls of NOT IN and the errors of a scalar subquery
/// therefore need no special treatment, and neither does a subquery under OR or CASE.
///
/// It must not apply to `WHERE b.id = a.ref AND random() < 0.5`, which selects other rows in each run.
struct CorrelatedFilter {
  struct Key {
    let inner: Expression
    let outer: Expression
    let equals: Function
  }

  let input: Plan
  /// All conditions, in their original order.
  let conditions: [Expression]
  private(set) var keys: [Key] = []
  private(set) var sourceConditions: [Expression] = []
  private var remainingConditions: [Expression] = []
  private let outerColumns: ColumnSet

  /// If a key has more rows, a direct plan that uses an index is kept. Its request then costs little beside its rows, it may need
  /// only a few of them, and the shards may aggregate them.
  static let rowsPerKeyMax = 100.0

  /// Hashing all rows costs about as much as reading them twice. A plan that stops at its first match usually reads far fewer.
  private static let runsMin = 2
  private static let shortRunsMin = 8

  /// Returns nil if the filter has no key, or if its input cannot run once for all outer rows.
  ///
  /// `inherited` conditions have been pushed down from other nodes. They yield no keys, because the filter may belong to the input
  /// of a join, which could then no longer use an index.
  init?(_ own: [Expression], inherited: [Expression], over input: Plan) {
    guard own.contains(where: Self.comparesColumns) else { return nil }
    let columns = ColumnSet(input.outputColumns)
    self.input = input
    conditions = own + inherited
    outerColumns = ColumnSet(conditions.flatMap(\.freeColumns)).subtracting(columns)
    guard !outerColumns.isEmpty else { return nil }
    for (position, condition) in conditions.enumerated() {
      if condition.hasSubquery {
        remainingConditions.append(condition)
      } else if position < own.count, let equals = condition.function,
        let key = Join.key(condition, left: outerColumns, right: columns)
      {
        keys.append(Key(inner: key.right, outer: key.left, equals: equals))
      } else if condition.freeColumns.isDisjoint(with: outerColumns) {
        sourceConditions.append(condition)
      } else {
        remainingConditions.append(condition)
      }
    }
    guard !keys.isEmpty, !conditions.contains(where: \.isVolatile), Self.canRunOnce(input) else { return nil }
  }

  private static func comparesColumns(_ condition: Expression) -> Bool {
    condition.function?.comparison == .equal && condition.arguments.allSatisfy { $0.contains { $0.column != nil } }
  }

  /// A correlated subquery in the input would run for all its rows, instead of only for those that match. A volatile query of WITH
  /// would be computed further than the statement needs.
  private static func canRunOnce(_ input: Plan) -> Bool {
    var isSuitable = true
    input.forEach { node in
      if case .commonTable(let table, _) = node.operation, table.plan.isVolatile { isSuitable = false }
      if node.expressions.flatMap(\.subqueries).contains(where: { !$0.outerColumns.isEmpty }) { isSuitable = false }
    }
    return isSuitable && !input.isVolatile && input.freeColumns.isEmpty
  }

  /// Returns the positions of the keys that a scan of the direct plan finds in an index.
  func indexedKeys(in direct: Plan) -> [Int] {
    let values = direct.keyValues
    return keys.indices.filter { values.contains(keys[$0].outer) }
  }

  /// Whether outer values determine which part of an index the direct plan reads.
  func restrictsScan(in direct: Plan) -> Bool {
    direct.accesses.contains { $0.conditions.contains { !$0.freeColumns.isDisjoint(with: outerColumns) } }
  }

  /// Returns the node, without lookups. `callerColumns` are the outer columns of the enclosing subquery, if there is one.
  func node(callerColumns: [ColumnID], stopsEarly: Bool) -> HashedRows {
    HashedRows(
      keys: keys.map { ($0.inner, $0.outer) }, conditions: remainingConditions.cheapestFirst,
      areKeysKnownToCaller: keys.allSatisfy { $0.outer.freeColumns.isSubset(of: callerColumns) },
      runsMin: stopsEarly ? Self.shortRunsMin : Self.runsMin)
  }
}

extension Plan {
  /// The values that all scans find in an index or by a key of a system table, apart from subqueries and common tables.
  var keyValues: [Expression] {
    var found = accesses.flatMap { $0.storedKey?.arguments ?? $0.prefix.map(\.value) }
    forEach { if case .catalogScan(let scan) = $0.operation { found += scan.lookups.map { $0.value } } }
    return found
  }

  /// The accesses of all scans, apart from those of subqueries and common tables.
  var accesses: [Access] {
    var found: [Access] = []
    forEach { if case .scan(let scan) = $0.operation { found.append(scan.access) } }
    return found
  }
}
