import FSSQLCatalog
import FSSQLTypes

/// Finds the leaves of a statement from its parameters, before it takes a snapshot or a lock (Docs/Decisions/0205).
///
/// It exists only if each partitioned table of the statement has a *fixed value* for every column of its key: the value that a scan
/// compares with the column for equality, or that an INSERT stores in it. The values are followed through the levels of the tree.
package final class LeafRoutes {
  private struct Route {
    let tree: PartitionTree
    /// The positions of the root's key among its columns.
    let keyPositions: [Int]
    /// For each scan or inserted row, one element for each of the root's columns. All have to lead to the same leaf.
    var rows: [[FixedValue?]] = []
  }

  private var routes: [Route] = []
  /// The plans of the statement's subqueries and common tables.
  package let otherParts: [Plan]

  /// A longer list of VALUES is routed row by row.
  private static var rowsMax: Int { 128 }

  /// The statement's partitioned tables, in the order of `leaves`.
  package var trees: [PartitionTree] { routes.map(\.tree) }

  /// `parts` are the optimized plan, followed by its subqueries and common tables. Returns nil if there is no partitioned table, or if
  /// one of them can need several leaves.
  package init?(of statement: StatementPlan, parts: [Plan]) {
    guard statement.sideEffects.isEmpty, statement.rowKeys.isEmpty, statement.procedure == nil else { return nil }
    otherParts = Array(parts.dropFirst())
    var updates: [Modification] = []
    var pending = parts
    while let plan = pending.popLast() {
      pending += plan.inputs
      switch plan.operation {
      case .scan(let scan):
        guard let tree = scan.partitions else { continue }
        guard add([Self.values(in: scan, of: tree)], to: tree) else { return nil }
      case .modify(let change):
        guard let tree = change.partitions else { continue }
        guard change.merge == nil else { return nil }
        if change.source != nil {
          updates.append(change)
        } else {
          guard add(Self.values(insertedBy: change, from: plan.inputs[0]), to: tree) else { return nil }
        }
      default: break
      }
    }
    for change in updates { guard forgetColumns(assignedBy: change) else { return nil } }
    let areFixed = routes.allSatisfy { route in
      route.rows.allSatisfy { row in route.keyPositions.allSatisfy { row[$0] != nil } }
    }
    guard areFixed, !routes.isEmpty else { return nil }
  }

  private func add(_ rows: [[FixedValue?]], to tree: PartitionTree) -> Bool {
    let root = tree.root
    guard !rows.isEmpty, !tree.excludesPartitions, root.table.partitionOf == nil,
      root.map.key.columns.allSatisfy({ $0.expression == nil })
    else { return false }
    if let position = routes.firstIndex(where: { $0.tree === tree }) {
      routes[position].rows += rows
    } else {
      let positions = root.map.key.columns.map { root.table.position(ofColumn: $0.id) }
      routes.append(Route(tree: tree, keyPositions: positions, rows: rows))
    }
    return true
  }

  /// An UPDATE of a key can move its row, so an assigned column selects no partition. Returns false if the table is not scanned.
  private func forgetColumns(assignedBy change: Modification) -> Bool {
    guard let route = routes.firstIndex(where: { $0.tree === change.partitions }) else { return false }
    guard let values = change.values else { return true }
    for position in values.indices where values[position].column != change.columns[position] {
      for row in routes[route].rows.indices { routes[route].rows[row][position] = nil }
    }
    return true
  }

  private static func values(in scan: Scan, of tree: PartitionTree) -> [FixedValue?] {
    var values = [FixedValue?](repeating: nil, count: tree.columns.count)
    for condition in scan.pruning?.conditions ?? [] {
      for operand in condition.arguments.prefix(2) {
        let column = operand.withoutCasts
        guard let id = column.column, let position = tree.columns.firstIndex(of: id),
          let value = PartitionFilter.fixedValue(of: column, in: condition)
        else { continue }
        values[position] = FixedValue(value)
      }
    }
    return values
  }

  private static func values(insertedBy change: Modification, from input: Plan) -> [[FixedValue?]] {
    func fixed(_ value: Expression) -> FixedValue? { value.isFixedValue ? FixedValue(value) : nil }
    guard let values = change.values else { return [] }
    guard case .values(let columns, let rows) = input.operation, rows.count <= rowsMax else {
      return [values.map(fixed)]
    }
    return rows.map { (row: [Expression]) -> [FixedValue?] in
      values.map { (value: Expression) -> FixedValue? in
        guard let id = value.column, let position = columns.firstIndex(of: id) else { return fixed(value) }
        return fixed(row[position])
      }
    }
  }

  /// Appends the OID of one leaf for each of `trees`. Returns false if the values select none or several. Throws the errors of
  /// their expressions.
  package func findLeaves(_ inputs: FixedValue.Inputs, appendingTo leaves: inout [OID]) throws -> Bool {
    var key: [Datum] = []
    for route in routes {
      var only: OID?
      for row in route.rows {
        guard let leaf = try Self.leaf(of: row, by: route, inputs, key: &key), leaf == only ?? leaf else {
          return false
        }
        only = leaf
      }
      guard let only else { return false }
      leaves.append(only)
    }
    return true
  }

  private static func leaf(of row: [FixedValue?], by route: Route, _ inputs: FixedValue.Inputs, key: inout [Datum])
    throws -> OID?
  {
    let tree = route.tree
    var map = tree.root.map
    var positions = route.keyPositions
    for _ in 0...PartitionLink.depthMax {
      key.removeAll(keepingCapacity: true)
      for position in positions {
        guard let value = try row[position]?.value(inputs), !value.isNull else { return nil }
        key.append(value)
      }
      guard let found = map.position(of: key) else { return nil }
      let table = try tree.table(map.partitions[found].oid)
      guard table.isPartitioned else { return table.oid }
      map = try tree.catalog.partitionMap(of: table.oid)
      try map.checkCollators()
      guard map.key.columns.allSatisfy({ $0.expression == nil }) else { return nil }
      let inRoot = try tree.arranged(Array(row.indices), for: table)
      positions = map.key.columns.map { inRoot[table.position(ofColumn: $0.id)] }
    }
    return nil
  }
}

/// The leaves to which a copy of a plan is confined.
package final class LeafBinding {
  private let leaves: [(tree: PartitionTree, leaf: TableDescriptor)]
  /// The partitioned tables that the original plan locks, each with a leaf that the copy locks in its place.
  package let lockedParents: [(parent: LockedTable, leaf: TableDescriptor)]

  package init(
    _ leaves: [(tree: PartitionTree, leaf: TableDescriptor)],
    lockedParents: [(parent: LockedTable, leaf: TableDescriptor)]
  ) {
    self.leaves = leaves
    self.lockedParents = lockedParents
  }

  package func leaf(of tree: PartitionTree) -> TableDescriptor? { leaves.first { $0.tree === tree }?.leaf }
}
