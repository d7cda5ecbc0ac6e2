import FSSQLCatalog
import FSSQLFunctions
import FSSQLSyntax
import FSSQLTypes

/// A tree of relational operations. The binder builds it, and the optimizer rewrites it and chooses how to access tables and
/// how to join them.
package struct Plan {
  /// It is indirect, so that copying a plan retains only two references (Docs/Decisions/0086).
  package indirect enum Operation {
    /// Each row has an expression for each of the columns. Each of `lists` is a further column, whose value is an array with one element
    /// for each row. There are lists only if there are several rows.
    case values([ColumnID], rows: [[Expression]], lists: [Projection] = [])
    case scan(Scan)
    case catalogScan(CatalogScan)
    /// Calls functions side by side. Each has one or more columns.
    case functions([(call: Expression, columns: [ColumnID])], ordinality: ColumnID?)
    case filter([Expression])
    /// Returns its input. Only `SecurityBarrier` moves conditions below it, and then removes it.
    case barrier
    /// Adds columns to the input's.
    case project([Projection])
    /// Adds the results of set-returning functions, and repeats the input row for each.
    case projectSet([Projection])
    case join(Join)
    /// Returns the rows of the first input, or finds the same rows in a hash table of the second.
    case hashedRows(HashedRows)
    /// Returns the keys and the aggregates' columns. Without keys, there is always one row.
    case aggregate(keys: [ColumnID], [AggregateCall])
    /// The input is sorted by the partition and the order.
    case window(WindowDefinition, [AggregateCall])
    case sort([SortColumn])
    /// Keeps the first row for each combination of values. With `isSorted`, equal rows are adjacent in the input, and their order
    /// is kept. Otherwise it is kept only until the values spill to disk.
    case distinct([ColumnID], isSorted: Bool)
    /// Also returns the rows that equal the last one in the columns `ties`.
    case limit(count: Expression?, offset: Expression?, ties: [ColumnID])
    case setOperation(SetOperator, isAll: Bool, SetColumns)
    /// Runs the second input on the rows of the previous round, until a round returns none.
    case recursion(workTable: ColumnID, isAll: Bool, SetColumns)
    /// The rows of the previous round. The work table's id is also a column whose value changes with each round.
    case workTable(ColumnID, [ColumnID])
    case commonTable(CommonTable, [ColumnID])
    /// Locks rows. If one has changed since the snapshot, its new version passes through the steps, and must then satisfy the conditions.
    case lock([(scan: Scan, lock: RowLock)], steps: [JoinRecheck.Step], recheck: [Expression])
    case modify(Modification)
  }

  package var operation: Operation
  package var inputs: [Plan]
  /// Set by the optimizer: the expected number of rows, and a number that identifies the node within its statement.
  package var estimatedRows: Double?
  package var id = 0
  /// For a sort or an aggregate: the number of its leading keys by which the input is sorted already.
  package var presortedKeys = 0
  package var cost: PlanCost?
  /// The rules to which the optimizer owes this node.
  package var rules: RuleSet = []

  package init(_ operation: Operation, _ inputs: Plan...) {
    self.operation = operation
    self.inputs = inputs
  }

  /// One row without columns.
  package static var unit: Plan { Plan(.values([], rows: [[]])) }

  package func filtered(by conditions: [Expression]) -> Plan {
    conditions.isEmpty ? self : Plan(.filter(conditions), self)
  }
  package func projecting(_ projections: [Projection]) -> Plan {
    projections.isEmpty ? self : Plan(.project(projections), self)
  }

  /// Returns this node with a further entry in `rules`.
  package func marked(_ rule: OptimizerRule) -> Plan {
    var plan = self
    plan.rules.formUnion(RuleSet(rule))
    return plan
  }

  /// The columns that this node introduces.
  package var newColumns: [ColumnID] {
    switch operation {
    case .values(let columns, _, let lists): columns + lists.map(\.column)
    case .workTable(_, let columns), .commonTable(_, let columns): columns
    case .catalogScan(let scan): scan.columns
    case .scan(let scan): scan.outputColumns
    case .functions(let calls, let ordinality): calls.flatMap(\.columns) + (ordinality.map { [$0] } ?? [])
    case .project(let projections), .projectSet(let projections): projections.map(\.column)
    case .aggregate(_, let calls), .window(_, let calls): calls.map(\.column)
    case .setOperation(_, _, let columns), .recursion(_, _, let columns): columns.output
    case .modify(let modification): modification.newColumns
    case .filter, .barrier, .join, .hashedRows, .sort, .distinct, .limit, .lock: []
    }
  }

  package var outputColumns: [ColumnID] {
    switch operation {
    case .aggregate(let keys, _): keys + newColumns
    case .setOperation, .recursion: newColumns
    case .join(let join) where join.kind == .semi || join.kind == .anti: inputs[0].outputColumns
    case .hashedRows: inputs[0].outputColumns
    default: inputs.prefix(2).flatMap(\.outputColumns) + newColumns
    }
  }

  /// The columns that this node uses outside of expressions.
  package var usedColumns: [ColumnID] {
    switch operation {
    case .aggregate(let keys, _), .distinct(let keys, _), .limit(_, _, let keys): keys
    case .window(let window, _): window.partition + window.order.map(\.column)
    case .sort(let columns): columns.map(\.column)
    case .setOperation(_, _, let columns), .recursion(_, _, let columns): columns.left + columns.right
    case .workTable(let id, _): [id]
    case .commonTable(let table, _): table.outerColumns
    case .lock(let tables, _, _): tables.flatMap { [$0.scan.keyColumn, $0.scan.rowColumn] }
    case .modify(let modification): modification.usedColumns
    default: []
    }
  }

  /// Replaces each expression of this node.
  package mutating func updateExpressions(_ update: (Expression) throws -> Expression) throws {
    func updated(_ list: [Projection]) throws -> [Projection] {
      try list.map { Projection(column: $0.column, value: try update($0.value)) }
    }
    switch operation {
    case .values(let columns, let rows, let lists):
      let rows = columns.isEmpty ? rows : try rows.map { try $0.map(update) }
      operation = .values(columns, rows: rows, lists: try updated(lists))
    case .functions(let calls, let ordinality):
      operation = .functions(try calls.map { (try update($0.call), $0.columns) }, ordinality: ordinality)
    case .filter(let conditions): operation = .filter(try conditions.map(update))
    case .project(let projections): operation = .project(try updated(projections))
    case .projectSet(let projections): operation = .projectSet(try updated(projections))
    case .join(var join):
      (join.conditions, join.keys) = (
        try join.conditions.map(update), try join.keys.map { (try update($0.left), try update($0.right)) }
      )
      operation = .join(join)
    case .hashedRows(var node):
      node.keys = try node.keys.map { (try update($0.inner), try update($0.outer)) }
      node.conditions = try node.conditions.map(update)
      operation = .hashedRows(node)
    case .aggregate(let keys, let calls): operation = .aggregate(keys: keys, try calls.map { try $0.updating(update) })
    case .window(var window, let calls):
      window.frame = try window.frame.map { offset, _ in
        FrameOffset(size: try update(offset.size), boundary: offset.boundary)
      }
      operation = .window(window, try calls.map { try $0.updating(update) })
    case .limit(let count, let offset, let ties):
      operation = .limit(count: try count.map(update), offset: try offset.map(update), ties: ties)
    case .lock(let tables, let steps, let recheck):
      operation = .lock(tables, steps: try steps.map { try $0.updating(update) }, recheck: try recheck.map(update))
    case .modify(let modification): operation = .modify(try modification.updating(update))
    case .scan, .catalogScan, .barrier, .sort, .distinct, .setOperation, .recursion, .workTable, .commonTable: break
    }
  }

  /// The expressions of this node. Those of a scan's access are also in the filter above it.
  package var expressions: [Expression] {
    switch operation {
    case .filter(let conditions): conditions
    case .project(let projections), .projectSet(let projections): projections.map { $0.value }
    case .join(let join) where join.keys.isEmpty: join.conditions
    case .scan, .catalogScan, .barrier, .sort, .distinct, .setOperation, .recursion, .workTable, .commonTable: []
    default: updatedExpressions
    }
  }

  /// The expressions that `updateExpressions` visits.
  /// Visits `expressions`, without collecting those of the most frequent nodes.
  package func forEachExpression(_ visit: (Expression) throws -> Void) rethrows {
    guard case .project(let projections) = operation else { return try expressions.forEach(visit) }
    for position in projections.indices { try visit(projections[position].value) }
  }

  private var updatedExpressions: [Expression] {
    var copy = self
    var found = [Expression]()
    try? copy.updateExpressions { expression in
      found.append(expression)
      return expression
    }
    return found
  }

  /// The table that the plan reads, its conditions, and its projections from the bottom up. Nil if the plan does more than that.
  package var tableScan: (scan: Scan, conditions: [Expression], projections: [[Projection]])? {
    var base = self
    var conditions = [Expression]()
    var projections = [[Projection]]()
    while case .project(let own) = base.operation { (base, projections) = (base.inputs[0], [own] + projections) }
    if case .filter(let own) = base.operation { (base, conditions) = (base.inputs[0], own) }
    guard case .scan(let scan) = base.operation else { return nil }
    return (scan, conditions, projections)
  }

  /// Visits this node and its inputs, but not subqueries or common tables.
  package func forEach(_ visit: (Plan) -> Void) {
    visit(self)
    for input in inputs { input.forEach(visit) }
  }

  /// The columns of enclosing queries that the plan uses.
  package var freeColumns: ColumnSet {
    var used = ColumnSet()
    var bound = ColumnSet()
    forEach { node in
      used.formUnion(node.usedColumns)
      for expression in node.expressions { used.formUnion(expression.freeColumns) }
      bound.formUnion(node.newColumns)
      if case .recursion(let workTable, _, _) = node.operation { bound.insert(workTable) }
      if case .join(let join) = node.operation { bound.formUnion(join.lookups.map(\.column)) }
      if case .hashedRows(let hashed) = node.operation { bound.formUnion(hashed.lookups.map(\.column)) }
      if case .modify(let change) = node.operation { bound.formUnion(change.onConflict?.excluded ?? []) }
    }
    return used.subtracting(bound)
  }

  /// The number of levels, including those of expressions, subqueries and common tables.
  var height: Int32 {
    var below = expressions.reduce(0) { max($0, $1.height) }
    if case .commonTable(let table, _) = operation { below = max(below, table.height) }
    for input in inputs { below = max(below, input.height) }
    return below + 1
  }

  /// Whether this node has an expression that can change the session's state or depend on it.
  package var usesSessionState: Bool { !expressions.allSatisfy(\.isImmutable) }

  /// The scans of which each row of the result stems from exactly one row: those that a query locks, or its only one.
  var identifiedScans: [Scan] {
    switch operation {
    case .lock(let tables, _, _): tables.map { $0.scan }
    case .scan(let scan): [scan]
    case .project, .filter, .barrier, .limit: inputs[0].identifiedScans
    default: []
    }
  }

  /// Whether running the plan twice could give different results or has effects.
  package var isVolatile: Bool {
    switch operation {
    case .modify, .lock: true
    default: expressions.contains(where: \.isVolatile) || inputs.contains(where: \.isVolatile)
    }
  }
}

package struct Projection {
  package var column: ColumnID
  package var value: Expression

  package init(column: ColumnID, value: Expression) {
    self.column = column
    self.value = value
  }
}

package struct SortColumn: Equatable {
  package var column: ColumnID
  package var isDescending = false
  package var nullsFirst = false
  /// Only in an order that the optimizer asks of a plan that lacks the column: the expression that computes it.
  package var value: Expression?

  package init(column: ColumnID, isDescending: Bool = false, nullsFirst: Bool = false) {
    self.column = column
    self.isDescending = isDescending
    self.nullsFirst = nullsFirst
  }
}

/// The output columns of a set operation, and the corresponding columns of its inputs.
package struct SetColumns {
  package var output: [ColumnID]
  package var left: [ColumnID]
  package var right: [ColumnID]
  /// For UNION ALL: unless it is empty, both inputs have this order of the output columns, and are merged.
  package var order: [SortColumn] = []
}

/// A call of an aggregate or a window function.
package struct AggregateCall {
  package var column: ColumnID
  package var function: Function
  package var arguments: [Expression]
  package var type: SQLType
  package var isDistinct = false
  package var orderValues: [Expression] = []
  package var order: [SortOrder] = []
  package var filter: Expression?
  /// For WITHIN GROUP: the number of leading arguments that are the same for all rows of a group.
  var directArgumentCount = 0

  func updating(_ update: (Expression) throws -> Expression) rethrows -> AggregateCall {
    var call = self
    (call.arguments, call.orderValues, call.filter) = (
      try arguments.map(update), try orderValues.map(update), try filter.map(update)
    )
    return call
  }

  /// Whether the calls compute the same value.
  func isSame(as other: AggregateCall) -> Bool {
    function == other.function && arguments == other.arguments && isDistinct == other.isDistinct
      && orderValues == other.orderValues
      && order == other.order && filter == other.filter && !arguments.contains(where: \.isVolatile)
  }
}

package struct FrameOffset {
  package var size: Expression
  /// For RANGE: computes the first or last value in the frame. It uses the window's `offsetColumn` and its order column.
  package var boundary: Expression?
}

package struct WindowDefinition {
  package var partition: [ColumnID]
  package var order: [SortColumn]
  package var frame: WindowFrame<FrameOffset>
  package var offsetColumn: ColumnID
  /// Set by the optimizer if only this many groups of peers are needed. The filter above the window has the same bound.
  package var groupsMax: Expression?
}

/// A query in a WITH clause. It is computed once, as far as its rows are needed.
package final class CommonTable {
  package let name: String
  /// Replaced by the optimizer.
  package var plan: Plan
  package let columns: [ColumnID]
  package internal(set) var outerColumns: [ColumnID]
  /// The height of the plan as it was bound.
  package let height: Int32
  package var references = 0
  /// Set by the optimizer.
  package var estimatedRows: Double?
  /// Whether it has the keyword MATERIALIZED.
  package internal(set) var isMaterialized = false

  package init(_ name: String, _ plan: Plan, columns: [ColumnID]) {
    self.name = name
    self.plan = plan
    self.columns = columns
    outerColumns = plan.freeColumns.sorted()
    height = plan.height
  }
}
