import FSSQLFunctions
import FSSQLTypes

/// Makes the nodes of a bound plan that sort or group obey the collations of their columns (Docs/Decisions/0147).
///
/// A node that passes its rows on gets further columns with collation keys, and compares these. A node that returns the values
/// which it compares works on pairs of a value and its key, from which a projection above it takes the values again:
///
///     ORDER BY a:   project k = key(a)  ─► sort by k
///     GROUP BY a:   project p = pair(a) ─► aggregate by p ─► project a = value(p)
///
/// A node that only tests for equality is unchanged unless the collation is nondeterministic.
struct CollationRewriter {
  private let binder: Binder
  /// The subqueries and common tables that have been rewritten. Never iterated.
  private var visited: Set<ObjectIdentifier> = []
  /// For the work table of each recursive UNION, the collators of its columns. Never iterated.
  private var workTables: [ColumnID: [Collator?]] = [:]
  /// The projections that the current node needs.
  private var below: [Projection] = []
  private var above: [Projection] = []

  static func rewrite(_ plan: Plan, _ binder: Binder) throws -> Plan {
    var rewriter = CollationRewriter(binder: binder)
    for table in binder.sideEffects { try rewriter.visit(table) }
    return try rewriter.rewrite(plan)
  }

  private init(binder: Binder) { self.binder = binder }

  private mutating func visit(_ table: CommonTable) throws {
    if visited.insert(ObjectIdentifier(table)).inserted { table.plan = try rewrite(table.plan) }
  }

  private mutating func rewrite(_ original: Plan) throws -> Plan {
    try StackGuard.check()
    var plan = original
    var subqueries: [Subquery] = []
    for expression in plan.expressions {
      expression.forEach { if let subquery = $0.subquery { subqueries.append(subquery) } }
    }
    for subquery in subqueries where visited.insert(ObjectIdentifier(subquery)).inserted {
      subquery.plan = try rewrite(subquery.plan)
    }
    if case .commonTable(let table, _) = plan.operation { try visit(table) }
    if case .recursion(let id, isAll: false, let columns) = plan.operation {
      workTables[id] = try columns.output.map { try collator(of: $0) }
    }
    for position in plan.inputs.indices { plan.inputs[position] = try rewrite(plan.inputs[position]) }
    try adapt(&plan)
    if !below.isEmpty { plan.inputs[0] = plan.inputs[0].projecting(exchange(&below, with: [])) }
    return plan.projecting(exchange(&above, with: []))
  }

  private mutating func adapt(_ plan: inout Plan) throws {
    switch plan.operation {
    case .sort(let columns): plan.operation = .sort(try keys(of: columns, orders: true))
    case .distinct(let columns, let isSorted):
      plan.operation = .distinct(try columns.map { try key(of: $0) }, isSorted: isSorted)
    case .limit(let count, let offset, let ties):
      plan.operation = .limit(count: count, offset: offset, ties: try ties.map { try key(of: $0) })
    case .window(var window, let calls):
      window.partition = try window.partition.map { try key(of: $0) }
      window.order = try keys(of: window.order, orders: false)
      plan.operation = .window(window, try calls.map { try adapted($0) })
    case .aggregate(var keys, let calls):
      for (position, column) in keys.enumerated() {
        guard let collator = try collator(of: column) else { continue }
        keys[position] = pairs(returnedAs: column, collator)
        below.append(Projection(column: keys[position], value: binder.reference(column).paired(by: collator)))
      }
      plan.operation = .aggregate(keys: keys, try calls.map { try adapted($0) })
    case .setOperation(let kind, let isAll, let columns) where kind != .union || !isAll:
      plan.operation = .setOperation(kind, isAll: isAll, try adapted(columns, of: &plan.inputs))
    case .recursion(let id, isAll: false, let columns):
      plan.operation = .recursion(workTable: id, isAll: false, try adapted(columns, of: &plan.inputs))
    case .workTable(let id, var columns):
      for case (let position, let collator?) in (workTables[id] ?? []).enumerated() {
        columns[position] = pairs(returnedAs: columns[position], collator)
      }
      plan.operation = .workTable(id, columns)
    default: break
    }
  }

  private mutating func adapted(_ original: SetColumns, of inputs: inout [Plan]) throws -> SetColumns {
    var columns = original
    var left: [Projection] = []
    var right: [Projection] = []
    for (position, output) in original.output.enumerated() {
      guard let collator = try collator(of: output) else { continue }
      columns.left[position] = project(binder.reference(original.left[position]).paired(by: collator), in: &left)
      columns.right[position] = project(binder.reference(original.right[position]).paired(by: collator), in: &right)
      columns.output[position] = pairs(returnedAs: output, collator)
    }
    inputs = [inputs[0].projecting(left), inputs[1].projecting(right)]
    return columns
  }

  private mutating func adapted(_ original: AggregateCall) throws -> AggregateCall {
    let collations = CollationBinder(binder)
    let function = original.function
    var call = original
    for value in call.orderValues
    where CollationDerivation(of: [value], columns: binder.columns).collation == .indeterminate {
      throw SQLError.implicitCollationMismatch
    }
    call.orderValues = try original.orderValues.map { try collations.collator(of: [$0]).map($0.collationKey) ?? $0 }
    if ["min", "max", "mode"].contains(function.name), let collator = try collations.collator(of: call.arguments) {
      call.function = Function(function.name, [.any], .any, function.traits, function.body)
      call.arguments = [original.arguments[0].paired(by: collator)]
      call.type = .any
      call.column = pairs(returnedAs: original.column, collator)
    } else if call.isDistinct {
      for (position, argument) in original.arguments.enumerated() {
        guard let collator = try collations.collator(of: [argument]),
          function.name != "count" || !collator.isDeterministic
        else { continue }
        call.arguments[position] = argument.paired(by: collator)
        call.function = CollatedFunctions.takingPairs(function, of: original.arguments.map { $0.type })
      }
    }
    return call
  }

  // MARK: - Columns

  /// Returns nil if bytes give the right order, or without `orders` the right equality. Throws 42P21.
  private func collator(of column: ColumnID, orders: Bool = false) throws -> Collator? {
    let info = binder.columns[column]
    guard info.collation != .indeterminate else { throw SQLError.implicitCollationMismatch }
    let collator = try CollationBinder(binder).collator(info.collation, for: info.type)
    return orders || collator?.isDeterministic == false ? collator : nil
  }

  private func project(_ value: Expression, in projections: inout [Projection]) -> ColumnID {
    let column = binder.newColumn("?column?", like: value, depth: .max)
    projections.append(Projection(column: column, value: value))
    return column
  }

  private mutating func key(of column: ColumnID, orders: Bool = false) throws -> ColumnID {
    guard let collator = try collator(of: column, orders: orders) else { return column }
    var added: [Projection] = []
    defer { below += added }
    return project(binder.reference(column).collationKey(by: collator), in: &added)
  }

  private mutating func keys(of columns: [SortColumn], orders: Bool) throws -> [SortColumn] {
    var keys = columns
    for position in keys.indices { keys[position].column = try key(of: columns[position].column, orders: orders) }
    return keys
  }

  /// Returns a new column for the node's output, whose values become those of `column`.
  private mutating func pairs(returnedAs column: ColumnID, _ collator: Collator) -> ColumnID {
    let pairs = binder.newColumn(binder.columns[column].name, type: .any, depth: .max)
    let value = binder.reference(pairs).unpaired(by: collator, like: binder.reference(column))
    above.append(Projection(column: column, value: value))
    return pairs
  }
}
