import FSSQLCatalog
import FSSQLTypes
import Synchronization

/// Finds the leaves of a statement from its parameters, before it takes a snapshot or a lock (Docs/Decisions/0205).
///
/// It exists only if each partitioned table of the statement has a *fixed value* for every column of its key: the value that a scan
/// compares with the column for equality, or that an INSERT stores in it. The values are followed through the levels of the tree.
/// If a lower level lacks its values, the statement is still confined to one partition of the root, and so usually to one group.
package final class LeafRoutes {
  private struct Route {
    let tree: PartitionTree
    let map: PartitionMap
    /// The positions of the root's key among its columns.
    let keyPositions: [Int]
    /// For each scan or inserted row, one element for each of the root's columns. All have to lead to the same partition.
    var rows: [[FixedValue?]] = []
  }

  /// The highest and the lowest partition that a row's values select.
  private typealias Path = (first: OID, last: OID)

  private var routes: [Route] = []
  /// The plans of the statement's subqueries and common tables.
  package let otherParts: [Plan]
  /// Whether nothing that the statement calls can change a setting.
  private let keepsSettings: Bool

  /// A longer list of VALUES is routed row by row.
  private static var rowsMax: Int { 128 }
  private static var settingHeightMax: Int32 { 8 }

  /// The statement's partitioned tables, in the order of `findPartitions`.
  package var trees: [PartitionTree] { routes.map(\.tree) }

  /// `parts` are the optimized plan, followed by its subqueries and common tables. Returns nil if there is no partitioned table, or if
  /// one of them can need several of the root's partitions.
  package init?(of statement: StatementPlan, parts: [Plan]) {
    guard statement.sideEffects.isEmpty, statement.rowKeys.isEmpty, statement.procedure == nil else { return nil }
    otherParts = Array(parts.dropFirst())
    keepsSettings = !statement.runsRowByRow && !statement.routineCalls.areAny
    var updates: [Modification] = []
    var pending = parts
    while let plan = pending.popLast() {
      pending += plan.inputs
      switch plan.operation {
      case .scan(let scan):
        guard let tree = scan.partitions else { continue }
        guard add([values(in: scan, of: tree)], to: tree) else { return nil }
      case .modify(let change):
        guard let tree = change.partitions else { continue }
        guard change.merge == nil else { return nil }
        if change.source != nil {
          updates.append(change)
        } else {
          guard add(values(insertedBy: change, from: plan.inputs[0]), to: tree) else { return nil }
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
    guard let root = tree.root.level, !rows.isEmpty, !tree.excludesPartitions, root.table.partitionOf == nil,
      root.map.key.columns.allSatisfy({ $0.expression == nil })
    else { return false }
    if let position = routes.firstIndex(where: { $0.tree === tree }) {
      routes[position].rows += rows
    } else {
      let positions = root.map.key.columns.map { root.table.position(ofColumn: $0.id) }
      routes.append(Route(tree: tree, map: root.map, keyPositions: positions, rows: rows))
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

  private func values(in scan: Scan, of tree: PartitionTree) -> [FixedValue?] {
    var values = [FixedValue?](repeating: nil, count: tree.columns.count)
    for condition in scan.pruning?.conditions ?? [] {
      for operand in condition.arguments.prefix(2) {
        let column = operand.withoutCasts
        guard let id = column.column, let position = tree.columns.firstIndex(of: id),
          let value = PartitionFilter.equalValue(of: column, in: condition).flatMap(fixed)
        else { continue }
        values[position] = value
      }
    }
    return values
  }

  private func values(insertedBy change: Modification, from input: Plan) -> [[FixedValue?]] {
    guard let values = change.values else { return [] }
    guard case .values(let columns, let rows, let lists) = input.operation, rows.count <= Self.rowsMax else {
      return [values.map(fixed)]
    }
    return rows.indices.map { (row: Int) -> [FixedValue?] in
      values.map { (value: Expression) -> FixedValue? in
        guard let id = value.column else { return fixed(value) }
        if let list = lists.first(where: { $0.column == id }) { return .element(FixedValue(list.value), position: row) }
        return columns.firstIndex(of: id).flatMap { fixed(rows[row][$0]) }
      }
    }
  }

  /// Returns nil unless a value can be computed before the statement runs. Policies and defaults often take the tenant from a setting.
  private func fixed(_ value: Expression) -> FixedValue? {
    guard !value.isFixedValue else { return FixedValue(value) }
    guard keepsSettings, value.height <= Self.settingHeightMax else { return nil }
    let withoutSettings = value.replacing { (node: Expression) -> Expression? in
      guard let function = node.function, function.name == "current_setting", function.definition == nil,
        node.arguments.allSatisfy(\.isFixedValue)
      else { return nil }
      return Expression(.null, type: node.type)
    }
    return withoutSettings.isFixedValue ? FixedValue(value) : nil
  }

  /// Appends the OID of one partition for each of `trees`: a leaf, or else a table above all the leaves that may be needed. Returns
  /// false if the values select none of the root's partitions, or several. Throws the errors of their expressions. `key` is a buffer.
  package func findPartitions(_ inputs: FixedValue.Inputs, appendingTo partitions: inout [OID], key: inout [Datum])
    throws -> Bool
  {
    for route in routes {
      var common: Path?
      for row in route.rows {
        guard var path = try Self.path(of: row, by: route, inputs, key: &key) else { return false }
        if let common {
          guard common.first == path.first else { return false }
          if common.last != path.last { path.last = path.first }
        }
        common = path
      }
      guard let common else { return false }
      partitions.append(common.last)
    }
    return true
  }

  /// Returns the root's key of the first of `trees` with its values, and a leaf of `partition`, which `findPartitions` has found for
  /// that tree. Throws the errors of the values' expressions.
  package func firstKey(_ inputs: FixedValue.Inputs, in partition: OID) throws
    -> (key: PartitionKey, values: [Datum], leaf: TableDescriptor)?
  {
    let route = routes[0]
    guard let leaf = route.tree.catalog.leaves(of: try route.tree.table(partition)).first else { return nil }
    return (route.map.key, try route.keyPositions.map { try route.rows[0][$0]?.value(inputs) ?? .null }, leaf)
  }

  /// Returns nil if a key is null or has no partition.
  private static func path(of row: [FixedValue?], by route: Route, _ inputs: FixedValue.Inputs, key: inout [Datum])
    throws -> Path?
  {
    let tree = route.tree
    var map = route.map
    var positions = route.keyPositions
    var path: Path?
    for _ in 0...PartitionLink.depthMax {
      key.removeAll(keepingCapacity: true)
      for position in positions {
        guard let value = try row[position]?.value(inputs) else { return path }
        guard !value.isNull else { return nil }
        key.append(value)
      }
      guard let found = map.position(of: key) else { return nil }
      let oid = map.partitions[found].oid
      path = (path?.first ?? oid, oid)
      guard !map.partitions[found].isLeaf else { break }
      let table = try tree.table(oid)
      map = try tree.catalog.partitionMap(of: table.oid)
      try map.checkCollators()
      guard map.key.columns.allSatisfy({ $0.expression == nil }) else { break }
      let inRoot = try tree.arranged(Array(row.indices), for: table)
      positions = map.key.columns.map { inRoot[table.position(ofColumn: $0.id)] }
    }
    return path
  }
}

/// The leaves to which a copy of a plan is confined.
package final class LeafBinding {
  /// The part of one partitioned table.
  package struct Part {
    package let tree: PartitionTree
    /// Set if the values have selected a single leaf, so that no pruning remains.
    package let leaf: TableDescriptor?
    package let leaves: [TableDescriptor]

    /// `oid` comes from `LeafRoutes.findPartitions`. Throws XX001.
    package init(of tree: PartitionTree, below oid: OID) throws {
      let table = try tree.table(oid)
      self.tree = tree
      leaf = table.isPartitioned ? nil : table
      leaves = tree.catalog.leaves(of: table)
    }
  }

  private let parts: [Part]
  /// The partitioned tables that the original plan locks, each with a leaf that the copy locks in its place.
  package let lockedParents: [(parent: LockedTable, leaf: TableDescriptor)]
  private let areGrouped = Atomic(false)

  /// Whether any session has found all those leaves in other groups than the catalog's, which a stored table never leaves.
  package var hasGroupedLeaves: Bool { areGrouped.load(ordering: .relaxed) }

  package func noteGroupedLeaves() { areGrouped.store(true, ordering: .relaxed) }

  package init(_ parts: [Part], lockedParents: [(parent: LockedTable, leaf: TableDescriptor)]) {
    self.parts = parts
    self.lockedParents = lockedParents
  }

  package func part(of tree: PartitionTree) -> Part? { parts.first { $0.tree === tree } }
}
