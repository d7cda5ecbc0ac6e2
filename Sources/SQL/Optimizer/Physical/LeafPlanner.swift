import FSPrimitives
import FSSQLCatalog
import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// Copies an optimized plan for one leaf of each partitioned table (Docs/Decisions/0205).
///
/// The copy names its stored tables, so it can take a local snapshot and lock its leaves before it runs. Where possible, a leaf also
/// replaces its partitioned table in the nodes, which then run like those of any table. A leaf has the column ids of its root, so no
/// expression changes. The other nodes, and all subqueries, stay as they are, and get their leaf from the `LeafBinding`.
package struct LeafPlanner {
  private let statement: StatementPlan
  private let otherParts: [Plan]
  private let leaves: [(tree: PartitionTree, leaf: TableDescriptor)]
  private let context: any PlanningContext

  /// `oids` is the result of `routes.findLeaves`. Throws XX001.
  package init(_ statement: StatementPlan, _ routes: LeafRoutes, leaves oids: [OID], _ context: any PlanningContext)
    throws
  {
    self.statement = statement
    self.context = context
    otherParts = routes.otherParts
    leaves = try zip(routes.trees, oids).map { (tree: $0, leaf: try $0.table($1)) }
  }

  /// Throws the errors of binding a leaf's constraints and indexes.
  package func plan() throws -> StatementPlan {
    var lockedTables: [LockedTable] = []
    var lockedParents: [(parent: LockedTable, leaf: TableDescriptor)] = []
    for locked in statement.lockedTables {
      let own = lockedLeaves(of: locked)
      lockedTables += own.isEmpty ? [locked] : own.map { locked.applied(to: $0) }
      lockedParents += own.map { (parent: locked, leaf: $0) }
    }
    let bound = statement.bound(to: LeafBinding(leaves, lockedParents: lockedParents), locking: lockedTables)
    let replaced = try leaves.filter { try isReplaceable($0.tree, by: $0.leaf) }.map { $0.tree }
    bound.plan = try replacing(replaced, in: statement.plan)
    let scanned = try ([bound.plan] + otherParts).map { try replacingScans(in: $0) }
    StatementTraits.derive(forBound: bound, otherParts: otherParts, scanned: scanned)
    return bound
  }

  private func leaf(of tree: PartitionTree?) -> TableDescriptor? { leaves.first { $0.tree === tree }?.leaf }

  /// Returns the leaves whose rows are written or locked on behalf of a table.
  private func lockedLeaves(of locked: LockedTable) -> [TableDescriptor] {
    var trees: [PartitionTree?] = []
    for part in [statement.plan] + otherParts {
      part.forEach { node in
        switch node.operation {
        case .modify(let change) where locked.isWritten: trees.append(change.partitions)
        case .lock(let tables, _, _) where !locked.isWritten: trees += tables.map { $0.scan.partitions }
        default: break
        }
      }
    }
    return trees.filter { $0?.root.table.oid == locked.table.oid }.compactMap { leaf(of: $0) }
  }

  /// Only the operators for partitioned tables return `tableoid`, reorder columns, fire the root's statement triggers, and route a
  /// row again after a BEFORE trigger.
  private func isReplaceable(_ tree: PartitionTree, by leaf: TableDescriptor) throws -> Bool {
    guard try tree.arranged(tree.columns, for: leaf) == tree.columns, !statement.outputs.contains(tree.tableOID) else {
      return false
    }
    let hasBeforeTrigger = leaf.triggers.contains { $0.isForEachRow && $0.timing == .before }
    var isReplaceable = true
    statement.plan.forEach { node in
      if node.usedColumns.contains(tree.tableOID) { isReplaceable = false }
      if node.expressions.contains(where: { $0.freeColumns.contains(tree.tableOID) }) { isReplaceable = false }
      guard case .modify(let change) = node.operation, change.partitions === tree else { return }
      if hasBeforeTrigger || change.triggers != nil { isReplaceable = false }
    }
    return isReplaceable
  }

  private func replacing(_ trees: [PartitionTree], in original: Plan) throws -> Plan {
    try StackGuard.check()
    func replacement(of tree: PartitionTree?) -> TableDescriptor? {
      trees.contains { $0 === tree } ? leaf(of: tree) : nil
    }
    var plan = original
    plan.inputs = try original.inputs.map { try replacing(trees, in: $0) }
    switch original.operation {
    case .scan(let scan) where replacement(of: scan.partitions) != nil: plan.operation = .scan(try leafScan(for: scan))
    case .modify(let change):
      guard let tree = change.partitions, let leaf = replacement(of: tree) else { break }
      plan.operation = .modify(try tree.modification(of: leaf, for: change, context))
    case .lock(var tables, let steps, let recheck):
      for position in tables.indices {
        guard let leaf = replacement(of: tables[position].scan.partitions) else { continue }
        tables[position].scan.table = leaf
        tables[position].scan.partitions = nil
      }
      plan.operation = .lock(tables, steps: steps, recheck: recheck)
    default: break
    }
    return plan
  }

  /// Returns a plan that only shows which stored tables are read.
  private func replacingScans(in original: Plan) throws -> Plan {
    try StackGuard.check()
    var plan = original
    plan.inputs = try original.inputs.map { try replacingScans(in: $0) }
    if case .scan(let scan) = original.operation { plan.operation = .scan(try leafScan(for: scan)) }
    return plan
  }

  private func leafScan(for whole: Scan) throws -> Scan {
    guard let tree = whole.partitions, let leaf = leaf(of: tree) else { return whole }
    var scan = try LeafScanPlanner(tree).scan(of: leaf, for: whole, context)
    // The filter above the scan was planned for the root's access.
    scan.access.impliedConditions = whole.access.impliedConditions
    return scan
  }
}
