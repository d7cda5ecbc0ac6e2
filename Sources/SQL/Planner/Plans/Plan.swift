import FSSQLCatalog
import FSSQLFunctions
import FSSQLSyntax
import FSSQLTypes

/// A tree of relational operations. The binder builds it, and the optimizer rewrites it and chooses how to access tables and
/// how to join them.
package struct Plan {
  /// Large payloads are indirect, so that copying a plan retains few references (Docs/Decisions/0086).
  package enum Operation {
    case values([ColumnID], rows: [[Expression]])
    indirect case scan(Scan)
    indirect case catalogScan(CatalogScan)
    /// Calls functions side by side. Each has one or more columns.
    case functions([(call: Expression, columns: [ColumnID])], ordinality: ColumnID?)
    case filter([Expression])
    /// Returns its input. Only leakproof conditions may move below it. The optimizer removes it (`SecurityBarrier`).
    case barrier
    /// Adds columns to the input's.
    case project([Projection])
    /// Adds the results of set-returning functions, and repeats the input row for each.
    case projectSet([Projection])
    case join(Join)
    /// Returns the rows of the first input, or finds the same rows in a hash table of the second.
    indirect case hashedRows(HashedRows)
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
    indirect case modify(Modification)
  }

  package var operation: Operation
  package var inputs: [Plan]
  /// Set by the optimizer: the expected number of rows, and a number that identifies the node within its statement.
  package var estimatedRows: Double?
  package var id = 0

  package init(_ operation: Operation, _ inputs: Plan...) {
    self.operation = operation
    self.inputs = inputs
  }

  /// One row without columns.
  static var unit: Plan { Plan(.values([], rows: [[]])) }

  package func filtered(by conditions: [Expression]) -> Plan {
    conditions.isEmpty ? self : Plan(.filter(conditions), self)
  }
  package func projecting(_ projections: [Projection]) -> Plan {
    projections.isEmpty ? self : Plan(.project(projections), self)
  }

  /// The columns that this node introduces.
  package var newColumns: [ColumnID] {
    switch operation {
    case .values(let columns, _), .workTable(_, let columns), .commonTable(_, let columns): columns
    case .catalogScan(let scan): scan.columns
    case .scan(let scan): scan.outputColumns
    case .functions(let calls, let ordinality): calls.flatMap(\.columns) + (ordinality.map { [$0] } ?? [])
    case .project(let projections), .projectSet(let projections): projections.map(\.column)
    case .aggregate(_, let calls), .window(_, let calls): calls.map(\.column)
    case .setOperation(_, _, let columns), .recursion(_, _, let columns): columns.output
    case .modify(let modification): modification.partitions.map { $0.columns + [$0.tableOID] } ?? modification.columns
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
    case .values(let columns, let rows): operation = .values(columns, rows: try rows.map { try $0.map(update) })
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
  package var freeColumns: Set<ColumnID> {
    var used = Set<ColumnID>()
    var bound = Set<ColumnID>()
    forEach { node in
      used.formUnion(node.usedColumns)
      for expression in node.expressions { used.formUnion(expression.freeColumns) }
      bound.formUnion(node.newColumns)
      if case .recursion(let workTable, _, _) = node.operation { bound.insert(workTable) }
      if case .join(let join) = node.operation { bound.formUnion(join.lookups.map(\.column)) }
      if case .hashedRows(let hashed) = node.operation { bound.formUnion(hashed.lookups.map(\.column)) }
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
  /// Only in an order that the optimizer asks of a scan: the function that computes the collation keys of the column.
  package var collationKey: Function?
}

/// The output columns of a set operation, and the corresponding columns of its inputs.
package struct SetColumns {
  package var output: [ColumnID]
  package var left: [ColumnID]
  package var right: [ColumnID]
}

package struct Scan {
  package var table: TableDescriptor
  package var alias: String
  /// One column for each of the table's. Only those at `positions` are read.
  package var columns: [ColumnID]
  package var positions: [Int]
  /// The stored key and the stored row, which are read if `returnsStoredRow`.
  package var keyColumn: ColumnID
  package var rowColumn: ColumnID
  package var returnsStoredRow = true
  /// The indexes that can be read, starting with the primary key.
  package var indexes: [IndexRule] = []
  package var statistics: TableStatistics?
  package var access = Access()
  /// Whether the entries of the index have all the columns that are read.
  package var isIndexOnly = false
  /// Set if the one row that is read is certain to be changed, so that it can be locked instead of read.
  package var rowLock: RowLock.Strength?
  /// Set by the optimizer if the shards can do more than return stored rows.
  package var pushdown: Pushdown?
  /// Set for a partitioned table. The optimizer adds the pruning.
  package var partitions: PartitionTree?
  package var pruning: PartitionPruning?

  package var outputColumns: [ColumnID] {
    let read = positions.map { columns[$0] } + (returnsStoredRow ? [keyColumn, rowColumn] : [])
    return partitions.map { read + [$0.tableOID] } ?? read
  }
}

/// The part of an index that a scan reads. It can include rows that do not match, so the filter above the scan still has all
/// conditions.
package struct Access {
  package struct Bound {
    package var value: Expression
    package var isInclusive: Bool

    package init(value: Expression, isInclusive: Bool) {
      self.value = value
      self.isInclusive = isInclusive
    }
  }

  /// Nil for the primary key.
  package var index: IndexDescriptor?
  /// The values of the leading columns. A list is an array of alternatives. Several lists have the same length, and their elements
  /// at one position belong together.
  package var prefix: [(value: Expression, isList: Bool)] = []
  /// The bounds on the next column.
  package var lower: Bound?
  package var upper: Bound?
  /// For an inverted index: its columns with their types, each with an operator and its right operand.
  package var search: [(column: Int, type: SQLType, symbol: String, operand: Expression)]?
  /// For WHERE CURRENT OF: the stored key of the only row.
  package var storedKey: Expression?
  package var isBackward = false
  /// Whether the plan relies on the order of the rows.
  package var providesOrder = false
  /// Whether the prefix covers all columns of a unique index.
  package var isPoint = false
  package var isOnePrimaryKey: Bool { isPoint && index == nil && !prefix.contains { $0.isList } }
  /// The conditions from which the above were derived.
  package var conditions: [Expression] = []
  /// Those of `conditions` that hold for every row that is read.
  package var impliedConditions: [Expression] = []

  package init(index: IndexDescriptor? = nil) { self.index = index }

  package var isWhole: Bool { prefix.isEmpty && lower == nil && upper == nil && search == nil && storedKey == nil }

  /// Returns the conditions that have to be checked for the rows that are read.
  package func removingImplied(from conditions: [Expression]) -> [Expression] {
    conditions.filter { !impliedConditions.contains(where: $0.hasSameLiterals) }
  }
}

package struct Join {
  /// Never `right`: the binder exchanges the inputs.
  package var kind: JoinKind
  package var conditions: [Expression]
  /// The pairs that must be equal, by which rows are hashed.
  package var keys: [(left: Expression, right: Expression)] = []
  /// Whether the right input uses columns of the left one, and so runs for each row.
  package var isLateral = false
  /// If there are any, the right input runs for each batch of the left one.
  package var lookups: [KeyLookup] = []

  package init(
    kind: JoinKind, conditions: [Expression], keys: [(left: Expression, right: Expression)] = [],
    isLateral: Bool = false, lookups: [KeyLookup] = []
  ) {
    self.kind = kind
    self.conditions = conditions
    self.keys = keys
    self.isLateral = isLateral
    self.lookups = lookups
  }
}

/// Passes the values that a batch of rows has for one key to a plan, whose scan finds them in an index.
package struct KeyLookup {
  /// The position of the key.
  package let key: Int
  /// The outer column that holds the values, as an array.
  package let column: ColumnID

  package init(key: Int, column: ColumnID) {
    self.key = key
    self.column = column
  }
}

/// The rows that equal some outer values, in a plan that runs for many outer rows (Docs/Decisions/0101).
///
/// The node's first input, the *direct plan*, has all conditions and returns the rows for the current outer values. The second, the
/// *source*, uses no outer values and returns the same columns.
package struct HashedRows {
  /// The pairs that must be equal. One side uses only columns of the source, and the other only outer columns.
  package var keys: [(inner: Expression, outer: Expression)]
  /// The further conditions that the source lacks.
  package var conditions: [Expression]
  /// If there are any, the source returns the rows for one batch of outer rows. Otherwise it returns all rows.
  package var lookups: [KeyLookup] = []
  /// Whether the keys use only the outer columns of the enclosing subquery, whose caller therefore knows them in advance.
  package var areKeysKnownToCaller: Bool
  /// The number of runs from which hashing all rows costs less than repeating the direct plan.
  package var runsMin: Int

  package init(
    keys: [(inner: Expression, outer: Expression)], conditions: [Expression], lookups: [KeyLookup] = [],
    areKeysKnownToCaller: Bool, runsMin: Int
  ) {
    self.keys = keys
    self.conditions = conditions
    self.lookups = lookups
    self.areKeysKnownToCaller = areKeysKnownToCaller
    self.runsMin = runsMin
  }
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
}

/// A query in a WITH clause. It is computed once, as far as its rows are needed.
package final class CommonTable {
  package let name: String
  /// Replaced by the optimizer.
  package var plan: Plan
  package let columns: [ColumnID]
  package let outerColumns: [ColumnID]
  /// The height of the plan as it was bound.
  let height: Int32
  package var references = 0

  package init(_ name: String, _ plan: Plan, columns: [ColumnID]) {
    self.name = name
    self.plan = plan
    self.columns = columns
    outerColumns = plan.freeColumns.sorted()
    height = plan.height
  }
}

/// An INSERT, an UPDATE, a DELETE or a MERGE. It returns its input rows with the table's new values, or the old ones for DELETE.
package struct Modification {
  package struct OnConflict {
    /// The unique indexes whose conflicts are handled.
    package var arbiters: [OID]
    /// The columns of the row that could not be inserted.
    package var excluded: [ColumnID]
    /// The new values of the existing row. Nil for DO NOTHING.
    package var values: [Expression]?
    package var condition: Expression?
    /// Set by the optimizer: the positions of the existing row's columns that the statement does more with than keep.
    package var usedPositions: [Int]?
  }

  package var rules: TableRules
  /// The scan that finds the rows. Nil for INSERT, and for a view.
  package var source: Scan?
  /// The new value of each column. That of a generated column reads the new values of the others. Nil for DELETE.
  package var values: [Expression]?
  /// The conditions that a row must still satisfy if it has changed since the snapshot.
  package var recheck: [Expression] = []
  package var onConflict: OnConflict?
  /// Whether the input can name a row more than once.
  package var mayRepeatRows = false
  /// Whether the whole input must be read first, because it could otherwise see the statement's own writes.
  package var buffersInput = false
  package var triggers: TriggerRules?
  /// Set if the table stands for a view, whose INSTEAD OF triggers make the changes.
  package var viewEvent: TriggerEvent?
  /// Set for MERGE, which has no `values`.
  package var merge: [MergeAction]?
  /// Set for a partitioned table. Then `triggers` has only those for the statement, and the leaves compute the generated columns.
  package var partitions: PartitionTree?
  /// The conditions of views that each new row must satisfy.
  package var viewChecks: [(view: String, condition: Expression)] = []
  package var policyChecks: [PolicyCheck] = []

  package var table: TableDescriptor { rules.table }
  /// One column for each of the table's.
  package var columns: [ColumnID] { rules.columns }
  /// The positions of the columns whose values an UPDATE or a DO UPDATE keeps.
  package var unchangedPositions: [Int] {
    guard let new = source == nil ? onConflict?.values : values else { return [] }
    return columns.indices.filter { new[$0].column == columns[$0] }
  }

  /// The expressions, except those that only keep the value of a column. Such a column is taken from the locked row, so a
  /// large value in it is not read.
  package var computedExpressions: [Expression] {
    let unchanged = Set(unchangedPositions)
    func assigned(_ list: [Expression]?) -> [Expression] {
      (list ?? []).enumerated().filter { !unchanged.contains($0.offset) }.map { $0.element }
    }
    var conditions: [Expression] = recheck + viewChecks.map { $0.condition }
    conditions += policyChecks.map { $0.condition }
    if let merge { conditions += merge.flatMap { $0.expressions } }
    guard let onConflict else { return assigned(values) + conditions }
    if let condition = onConflict.condition { conditions.append(condition) }
    return (values ?? []) + assigned(onConflict.values) + conditions
  }

  package var event: TriggerEvent { viewEvent ?? (source == nil ? .insert : values == nil ? .delete : .update) }
  package var events: [TriggerEvent] {
    guard let merge else { return onConflict?.values == nil ? [event] : [.insert, .update] }
    return [TriggerEvent.insert, .update, .delete].filter { event in merge.contains { $0.event == event } }
  }
  package var verb: String { merge == nil ? event.rawValue : "MERGE" }
  /// Whether rows are written whole, and each to the table and in the way that its values decide.
  package var isRouted: Bool { merge != nil || partitions != nil }

  /// Whether triggers can change a row between the time at which it is read or computed, and its write.
  package var isIntercepted: Bool {
    if partitions?.interceptsRows == true { return true }
    return triggers.map { source == nil ? $0.interceptsRows : $0.interruptsStatement } ?? false
  }

  /// The columns that are needed apart from those in expressions.
  package var usedColumns: [ColumnID] {
    let stored: [ColumnID] = source.map { [$0.keyColumn, $0.rowColumn] } ?? []
    let usesRows = triggers?.usesRows == true || isRouted || isIntercepted || !viewChecks.isEmpty
    return usesRows ? stored + columns : stored
  }

  func updating(_ update: (Expression) throws -> Expression) rethrows -> Modification {
    var copy = self
    (copy.values, copy.recheck) = (try values?.map(update), try recheck.map(update))
    copy.merge = try merge?.map { try $0.updating(update) }
    copy.onConflict?.values = try onConflict?.values?.map(update)
    copy.onConflict?.condition = try onConflict?.condition.map(update)
    copy.policyChecks = try policyChecks.map { try $0.updating(update) }
    copy.viewChecks = try viewChecks.map { ($0.view, try update($0.condition)) }
    return copy
  }
}
