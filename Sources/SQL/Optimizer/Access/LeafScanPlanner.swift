import FSSQLCatalog
import FSSQLPlanner
import FSSQLTypes

/// Plans the scans of a table's partitions, as the executor reaches them (Docs/Decisions/0138).
package struct LeafScanPlanner {
  private let tree: PartitionTree

  package init(_ tree: PartitionTree) { self.tree = tree }

  /// Returns the scan of one leaf. It uses the leaf's part of the index that the optimizer has chosen for `whole`. If the rest of the
  /// plan does not rely on that choice, the leaf's own indexes compete too.
  package func scan(of leaf: TableDescriptor, for whole: Scan, _ context: any PlanningContext) throws -> Scan {
    let positions = try leaf.positions(ofColumnsOf: tree.root.table)
    let conditions = whole.pruning?.conditions ?? []
    var scan = whole
    scan.table = leaf
    scan.columns = try tree.columns(of: leaf)
    scan.positions = whole.positions.map { positions[$0] }.sorted()
    scan.statistics = tree.catalog.statistics(of: leaf.oid)
    scan.partitions = nil
    scan.pruning = nil
    scan.pushdown = nil
    if let constraint = whole.constraint { scan.constraint = constraint.inherited(by: leaf, in: tree) }
    let access = whole.access
    let isOrdered = whole.pruning?.order.isEmpty == false
    let isBinding = isOrdered || access.ranking != nil || access.isPoint || access.prefix.contains { $0.isList }
    let isHinted = whole.constraint?.names(anIndexOf: leaf) == true
    if !isBinding, !conditions.isEmpty, isHinted || leaf.allIndexes.contains(where: { $0.inheritedFrom == nil }) {
      scan = try choosingIndex(for: scan, by: conditions, context)
    } else if access.storedKey == nil, access.index != nil || !access.isWhole || isOrdered {
      scan.access = try inherited(access, by: leaf)
      let covered = scan.access.index?.coveredPositions(in: leaf) ?? []
      scan.isIndexOnly = whole.isIndexOnly && !covered.isEmpty && scan.positions.allSatisfy { covered.contains($0) }
    }
    if scan.allowsPushdown {
      let aggregating = whole.pushdown?.aggregation.flatMap {
        scan.pushdown(aggregatingLike: $0, at: context.clusterVersion)
      }
      scan.pushdown = aggregating ?? scan.pushdown(filteringBy: conditions, at: context.clusterVersion)
    }
    return scan
  }

  /// Replaces each index of an access by the leaf's part of it.
  private func inherited(_ original: Access, by leaf: TableDescriptor) throws -> Access {
    var access = original
    if let combination = access.combination {
      access.combination = Access.Combination(
        combination.kind, try combination.parts.map { try inherited($0, by: leaf) })
    } else if let chosen = access.index ?? tree.root.table.primaryKey {
      guard let index = tree.catalog.index(of: leaf, inheriting: chosen.oid) else { throw SQLError.invalidCatalog }
      access.index = index.storage == nil ? nil : index
      access.alternatives = try access.alternatives.map { try inherited($0, by: leaf) }
    }
    return access
  }

  private func choosingIndex(for original: Scan, by conditions: [Expression], _ context: any PlanningContext) throws
    -> Scan
  {
    let binder = tree.binder(context)
    let folder = ConstantFolder(context, charging: MemoryReservation(context.memory))
    var scan = original
    scan.indexes = []
    for index in scan.table.allIndexes where index.isValid {
      var rule = try binder.rule(for: index, of: scan.table, columns: scan.columns)
      rule.keys = try rule.keys.map(folder.fold)
      rule.predicate = try rule.predicate.flatMap { try folder.fold($0).conjuncts }
      scan.indexes.append(rule)
    }
    var estimator = Estimator(literals: nil, rules: RuleLog(disabled: context.disabledRules))
    estimator.disabled = context.disabledMethods
    estimator.readsPast = context.readsPast
    estimator.add(Plan(.scan(scan)))
    return AccessChooser(scan, conditions: conditions, estimator).choose().scan
  }
}

extension Scan {
  /// Completes the scan of a partitioned table once its access has been chosen.
  mutating func prune(_ tree: PartitionTree, by conditions: [Expression], order: [SortColumn]) {
    let keys = access.providesOrder ? access.match(order, in: self, given: conditions).keys : []
    pruning = PartitionPruning(tree, conditions: conditions, order: keys)
    // A partition may choose another index.
    if !access.isPoint { access.impliedConditions = [] }
  }
}
