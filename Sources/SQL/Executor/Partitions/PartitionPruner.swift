import FSSQLCatalog
import FSSQLPlanner
import FSSQLTypes

/// Finds the leaves that can have rows for a scan, from the current values of its conditions.
///
/// At each level, the conditions that are joined by AND give some values for the leading columns of the key, and an interval for the
/// next one. The level's map finds their partitions by binary search. Each OR keeps those that any of its branches finds.
package final class PartitionPruner {
  private struct Filter {
    let restrictions: [(column: Int, test: PartitionFilter.Test, value: ScalarExpression)]
    let disjunctions: [[Filter]]
  }

  /// The values that one column of the key can have.
  private struct Domain {
    /// Nil if there is no equality.
    var values: [Datum]?
    var lower: PartitionMap.Endpoint?
    var upper: PartitionMap.Endpoint?

    mutating func restrict(by test: PartitionFilter.Test, _ value: Datum) {
      switch test {
      case .isNull: restrict(to: [.null])
      case _ where value.isNull: values = []
      case .listed: restrict(to: value.array.elements.filter { !$0.isNull })
      case .compared(.equal): restrict(to: [value])
      case .compared(let comparison) where comparison.holds(for: 1):
        if lower.map({ $0.value.compare(value) < 0 }) ?? true { lower = (value, comparison.holds(for: 0)) }
      case .compared(let comparison):
        if upper.map({ $0.value.compare(value) > 0 }) ?? true { upper = (value, comparison.holds(for: 0)) }
      }
    }

    private mutating func restrict(to list: [Datum]) { if list.count < values?.count ?? .max { values = list } }
  }

  private typealias Level = (map: PartitionMap, filter: Filter)

  private let tree: PartitionTree
  private let conditions: [Expression]
  /// Nil for a hierarchy, whose tables have no bounds.
  private let root: Level?
  private let levels: PartitionCache<Level>
  private let context: ExecutionContext
  /// Returns nil for a value that is not known.
  private let compile: (Expression) throws -> ScalarExpression?

  /// Limits the product of the lists of several columns.
  private static let prefixesMax = 4_096

  init(
    _ scan: Scan, _ tree: PartitionTree, _ context: ExecutionContext,
    compile: @escaping (Expression) throws -> ScalarExpression?
  )
    throws
  {
    self.tree = tree
    self.context = context
    self.compile = compile
    conditions = scan.pruning?.conditions ?? []
    root = try tree.root.level.map { (level: PartitionLevel) -> Level in
      (level.map, try Self.compiled(scan.pruning?.filter ?? PartitionFilter([], on: level, columns: []), compile))
    }
    levels = PartitionCache(context)
  }

  /// For EXPLAIN: returns the leaves that remain without the values of subqueries and outer rows.
  package static func leaves(
    of scan: Scan, _ tree: PartitionTree, parameters: [Datum], _ environment: any ExecutionEnvironment
  )
    throws -> [TableDescriptor]
  {
    let context = ExecutionContext(environment, parameters: parameters)
    defer { context.end() }
    let pruner = try PartitionPruner(scan, tree, context) { (value: Expression) -> ScalarExpression? in
      var isKnown = true
      value.forEach { node in
        if node.column != nil || node.subquery != nil || node.function?.definition != nil { isKnown = false }
        if case .parameter(let number) = node.operation, number >= parameters.count { isKnown = false }
      }
      return isKnown ? try Evaluator(context).compile(value) : nil
    }
    return try pruner.leaves()
  }

  private static func compiled(_ filter: PartitionFilter, _ compile: (Expression) throws -> ScalarExpression?) throws
    -> Filter
  {
    var restrictions: [(column: Int, test: PartitionFilter.Test, value: ScalarExpression)] = []
    for restriction in filter.restrictions {
      if let value = try compile(restriction.value) {
        restrictions.append((restriction.column, restriction.test, value))
      }
    }
    let disjunctions: [[Filter]] = try filter.disjunctions.map { try $0.map { try compiled($0, compile) } }
    return Filter(restrictions: restrictions, disjunctions: disjunctions)
  }

  /// Returns the leaves in the order of their bounds.
  func leaves() throws -> [TableDescriptor] {
    guard let root else { return tree.leaves }
    let bound = context.leafBinding?.part(of: tree)
    if let leaf = bound?.leaf { return [leaf] }
    var found: [TableDescriptor] = []
    if !tree.excludesPartitions { try addLeaves(of: root, to: &found) }
    // Of two equalities that contradict each other, the binding may have used the other.
    if let bound { found.removeAll { table in !bound.leaves.contains { $0.oid == table.oid } } }
    return found
  }

  private func addLeaves(of level: Level, to found: inout [TableDescriptor]) throws {
    try StackGuard.check()
    let domains = [Domain](repeating: Domain(), count: level.map.key.columns.count)
    for position in try positions(in: level.map, level.filter, domains) {
      let table = try tree.table(level.map.partitions[position].oid)
      guard table.isPartitioned else {
        found.append(table)
        continue
      }
      let below = try levels.value(for: table.oid) { () -> Level in
        let bound = try tree.level(of: table, context.environment.planning)
        return (bound.map, try Self.compiled(PartitionFilter(conditions, on: bound, columns: tree.columns), compile))
      }
      try addLeaves(of: below, to: &found)
    }
  }

  /// `outer` has the restrictions of the enclosing conditions. The result is in ascending order.
  private func positions(in map: PartitionMap, _ filter: Filter, _ outer: [Domain]) throws -> [Int] {
    var domains = outer
    for (column, test, value) in filter.restrictions { domains[column].restrict(by: test, try value.value()) }
    var found: [Int]?
    for branches in filter.disjunctions {
      var union: Set<Int> = []
      for branch in branches { union.formUnion(try positions(in: map, branch, domains)) }
      found = found?.filter { union.contains($0) } ?? union.sorted()
    }
    return try found ?? positions(in: map, domains)
  }

  private func positions(in map: PartitionMap, _ domains: [Domain]) throws -> [Int] {
    var prefixes: [[Datum]] = [[]]
    var next: Domain?
    for domain in domains {
      guard let values = domain.values, prefixes.count == 1 || prefixes.count * values.count <= Self.prefixesMax else {
        next = domain
        break
      }
      prefixes = prefixes.flatMap { (prefix: [Datum]) -> [[Datum]] in values.map { prefix + [$0] } }
    }
    var union: Set<Int> = []
    for prefix in prefixes where union.count < map.partitions.count {
      let found = map.positions(prefix: prefix, from: next?.lower, to: next?.upper)
      context.environment.charge(work: 16 + found.count)
      try context.environment.checkInterruptOccasionally()
      guard prefixes.count > 1 else { return found }
      union.formUnion(found)
    }
    return union.sorted()
  }
}
