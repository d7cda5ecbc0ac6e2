import FSSQLCatalog
import FSSQLPlanner
import FSSQLTypes

/// Copies an optimized plan for the leaves that its parameters select (Docs/Decisions/0205).
///
/// The copy names its stored tables, so it can take a local snapshot and lock its leaves before it runs. Where possible, a single leaf also
/// replaces its partitioned table in the nodes, which then run like those of any table. A leaf has the column ids of its root, so no
/// expression changes. The other nodes, and all subqueries, stay as they are, and get their leaves from the `LeafBinding`.
package struct LeafPlanner {
  private let statement: StatementPlan
  private let otherParts: [Plan]
  private let parts: [LeafBinding.Part]
  private let context: any PlanningContext

  /// A copy locks all the leaves that it may need. That pays only for a few, and only if it spares them the catalog's shard.
  private static var leavesMax: Int { 64 }

  /// `oids` is the result of `routes.findPartitions`. Throws XX001.
  package init(
    _ statement: StatementPlan, _ routes: LeafRoutes, partitions oids: [OID], _ context: any PlanningContext
  ) throws {
    self.statement = statement
    self.context = context
    otherParts = routes.otherParts
    parts = try zip(routes.trees, oids).map { try LeafBinding.Part(of: $0, below: $1) }
  }

  /// Returns nil if the original is better. Throws the errors of binding a leaf's constraints and indexes.
  package func plan() throws -> StatementPlan? {
    for part in parts where part.leaf == nil {
      guard (1...Self.leavesMax).contains(part.leaves.count), part.leaves.allSatisfy(\.hasOwnSharding) else {
        return nil
      }
    }
    var lockedTables: [LockedTable] = []
    var lockedParents: [(parent: LockedTable, leaf: TableDescriptor)] = []
    for locked in statement.lockedTables {
      let own = lockedLeaves(of: locked)
      lockedTables += own.isEmpty ? [locked] : own.map { locked.applied(to: $0) }
      lockedParents += own.map { (parent: locked, leaf: $0) }
    }
    let bound = statement.bound(to: LeafBinding(parts, lockedParents: lockedParents), locking: lockedTables)
    let replaced = try parts.filter(isReplaceable)
    bound.plan = try replacing(replaced, in: statement.plan)
    StatementTraits.derive(forBound: bound, otherParts: otherParts, scanned: try scans(in: [bound.plan] + otherParts))
    return bound
  }

  private func leaves(of tree: PartitionTree?) -> [TableDescriptor] { parts.first { $0.tree === tree }?.leaves ?? [] }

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
    return trees.filter { $0?.root.table.oid == locked.table.oid }.flatMap { leaves(of: $0) }
  }

  /// Only the operators for partitioned tables return `tableoid`, reorder columns, fire the root's statement triggers, and route a
  /// row again after a BEFORE trigger.
  private func isReplaceable(_ part: LeafBinding.Part) throws -> Bool {
    let tree = part.tree
    guard let leaf = part.leaf, try tree.arranged(tree.columns, for: leaf) == tree.columns,
      !statement.outputs.contains(tree.tableOID)
    else { return false }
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

  private func replacing(_ replaced: [LeafBinding.Part], in original: Plan) throws -> Plan {
    try StackGuard.check()
    func replacement(of tree: PartitionTree?) -> TableDescriptor? { replaced.first { $0.tree === tree }?.leaf }
    var plan = original
    plan.inputs = try original.inputs.map { try replacing(replaced, in: $0) }
    switch original.operation {
    case .scan(let whole):
      guard let tree = whole.partitions, let leaf = replacement(of: tree) else { break }
      var scan = try LeafScanPlanner(tree).scan(of: leaf, for: whole, context)
      // The filter above the scan was planned for the root's access.
      scan.access.impliedConditions = whole.access.impliedConditions
      plan.operation = .scan(scan)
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

  /// Returns all the scans that some plans can run, without partitioned tables.
  private func scans(in plans: [Plan]) throws -> [Plan] {
    var found: [Plan] = []
    var pending = plans
    while let plan = pending.popLast() {
      pending += plan.inputs
      guard case .scan(let whole) = plan.operation, let tree = whole.partitions else {
        if plan.inputs.isEmpty { found.append(plan) }
        continue
      }
      for leaf in leaves(of: tree) {
        found.append(Plan(.scan(try LeafScanPlanner(tree).scan(of: leaf, for: whole, context))))
      }
    }
    return found
  }
}
