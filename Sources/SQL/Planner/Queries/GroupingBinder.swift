import FSSQLCatalog
import FSSQLFunctions
import FSSQLSyntax
import FSSQLTypes

/// Builds the aggregation of one SELECT, and rewrites the expressions above it to use its columns.
///
/// Grouping sets need only one pass and the ordinary operators (Docs/Decisions/0140). Each row is joined with a table of constants
/// that has a row for each set. The keys that a set lacks become null, and the set's number is a further key:
///
///     input ─► join with the sets ─► key = CASE WHEN in set THEN value END ─► aggregate by number and keys
///
/// If possible, the input is first reduced to its `FinestGrouping`.
///
/// An empty set has a group even without any input. The join is then a full one, and the aggregates skip the row that it adds.
final class GroupingBinder {
  private struct Key {
    let value: Expression
    /// The column that has the value, and the one that is null in the sets without the key. They are the same if all sets have it.
    let source: ColumnID
    let column: ColumnID
    let repeatedOutput: Int?
  }

  /// `GROUPING(…)` follows the rules for the placement of aggregates, so it is bound as one. It never reaches a plan.
  static let groupingFunction = Function(
    "grouping", [], .int4, [], .aggregate { preconditionFailure("GROUPING is a constant of each set") })

  private let binder: Binder
  private let scope: Scope
  private let sets: [[Int]]
  private let input: Plan
  private var keys: [Key] = []
  /// The columns by which rows are grouped.
  private var columns: [ColumnID] = []
  /// The results of aggregates and window functions. Never iterated.
  private let computed: ColumnSet
  /// A subquery refers to a key by its source, so that column is defined again above the aggregation.
  private var redefinitions: [Projection] = []
  /// The aggregates that choose a value for a column that the primary key of an inheritance parent is taken to determine.
  private var choices: [AggregateCall] = []

  init(_ groups: GroupingSets, over plan: Plan, in scope: Scope, _ binder: Binder) {
    self.binder = binder
    self.scope = scope
    sets = groups.sets
    computed = ColumnSet(scope.level.aggregates.map { $0.column } + scope.level.windowColumns)
    var projector = Projector(binder, depth: scope.depth)
    for (position, key) in groups.keys.enumerated() {
      let value = key.value
      let source = projector.column(for: value)
      let isInAll = groups.sets.allSatisfy { $0.contains(position) }
      let column = isInAll ? source : binder.newColumn(binder.columns[source].name, like: value, depth: scope.depth)
      keys.append(Key(value: value, source: source, column: column, repeatedOutput: key.repeatedOutput))
      if !columns.contains(column) { columns.append(column) }
    }
    input = projector.computing(over: plan)
  }

  /// Throws 42803 if the expression uses a column that is not grouped.
  func rewrite(_ expression: Expression) throws -> Expression {
    try expression.replacing { node in
      // A constant within a larger expression does not stand for a key.
      if node.isKnown, expression.size > 1 { return nil }
      let equal = keys.filter { $0.value == node }.sorted { $0.repeatedOutput ?? 0 < $1.repeatedOutput ?? 0 }
      if let key = equal.first(where: { CollationBinder(binder).agree($0.value, node) }) ?? equal.first {
        return binder.reference(key.column, replacing: node)
      }
      if node.operation == .wholeRow, usesMaskedKey(node) {
        throw SQLError.unsupported("a whole row with a key that a grouping set lacks", at: node.location)
      }
      let used: [ColumnID] = node.column.map { [$0] } ?? node.subquery?.outerColumns ?? []
      for id in used where binder.columns[id].depth == scope.depth && !computed.contains(id) && !columns.contains(id) {
        do { try provide(id, at: node.location) } catch  where mayRepeatKey(node) {
          throw SQLError.unsupported(
            "repeating a subquery of GROUP BY", hint: "Group by the number or the name of the output column.")
        }
      }
      return nil
    }
  }

  /// Subqueries are not compared, so one that resembles a key's may well be the same.
  private func mayRepeatKey(_ node: Expression) -> Bool {
    guard let subquery = node.subquery else { return false }
    return keys.contains { key in
      key.value.contains { $0.type == node.type && $0.subquery?.outerColumns == subquery.outerColumns }
    }
  }

  func rewriteOutput(_ value: Expression, at position: Int) throws -> Expression {
    guard let key = keys.first(where: { $0.repeatedOutput == position }) else { return try rewrite(value) }
    return binder.reference(key.column, replacing: value)
  }

  private func usesMaskedKey(_ value: Expression) -> Bool {
    !value.freeColumns.isDisjoint(with: keys.map { $0.source }.filter { !columns.contains($0) })
  }

  private func provide(_ id: ColumnID, at location: Int) throws {
    if let key = keys.first(where: { $0.source == id }) {
      guard !redefinitions.contains(where: { $0.column == id }) else { return }
      return redefinitions.append(Projection(column: id, value: binder.reference(key.column)))
    }
    // Grouping by a table's primary key determines its other columns.
    for range in scope.ranges {
      guard let scan = range.scan, scan.outputColumns.contains(id) || range.presence == id,
        let index = scan.table.primaryKey, index.isValid,
        let constraint = index.constraint,
        index.columns.allSatisfy({ columns.contains(scan.columns[scan.table.position(ofColumn: $0.id)]) })
      else { continue }
      if binder.view == nil { binder.primaryKeys.insert(constraint) }
      return scan.partitions != nil && scan.table.hasChildren
        ? try chooseValue(of: id, at: location) : columns.append(id)
    }
    let name = [binder.columns[id].qualifier, binder.columns[id].name].compactMap { $0 }.joined(separator: ".")
    throw SQLError(
      .groupingError, "column \"\(name)\" must appear in the GROUP BY clause or be used in an aggregate function",
      at: location)
  }

  /// The inheritors of a table can repeat its key. As in PostgreSQL, such rows still form one group, which shows any of their values.
  private func chooseValue(of id: ColumnID, at location: Int) throws {
    guard !redefinitions.contains(where: { $0.column == id }) else { return }
    guard sets.isEmpty else {
      throw SQLError.unsupported(
        "grouping sets that rely on the primary key of a table with children", hint: "Use ONLY.", at: location)
    }
    let value = binder.reference(id)
    guard let function = binder.context.functions.named("any_value").first else {
      preconditionFailure("the aggregate is built in")
    }
    let column = binder.newColumn(binder.columns[id].name, like: value, depth: scope.depth)
    choices.append(AggregateCall(column: column, function: function, arguments: [value], type: value.type))
    redefinitions.append(Projection(column: id, value: binder.reference(column)))
  }

  /// Returns the aggregation. All expressions above it must have been rewritten, because they can add keys.
  func finish() throws -> Plan {
    var calls = scope.level.aggregates.filter { $0.function !== Self.groupingFunction }
    // A view of release 1.0 can have direct arguments that are not grouped.
    for position in calls.indices where !binder.isLenient || !sets.isEmpty {
      for argument in 0..<calls[position].directArgumentCount {
        let value = try rewrite(calls[position].arguments[argument])
        guard !usesMaskedKey(value) else {
          throw SQLError.unsupported("a direct argument whose subquery uses a key that a grouping set lacks")
        }
        calls[position].arguments[argument] = value
      }
    }
    let groupings = scope.level.aggregates.filter { $0.function === Self.groupingFunction }
    guard sets.isEmpty else { return try aggregateSets(calls, groupings: groupings) }
    let zeros = try groupings.map {
      Projection(column: $0.column, value: try values(of: $0, in: [Array(keys.indices)])[0])
    }
    // With only HAVING, the one group does not depend on any row, so none is read.
    let rows = columns.isEmpty && calls.isEmpty ? input.filtered(by: [Expression(.bool(false), type: .bool)]) : input
    return Plan(.aggregate(keys: columns, calls + choices), rows).projecting(zeros + redefinitions)
  }

  /// Returns the result of GROUPING for each set. It has a bit for each argument that the set lacks.
  private func values(of grouping: AggregateCall, in sets: [[Int]]) throws -> [Expression] {
    let positions = try grouping.arguments.map { argument -> Int in
      guard let position = keys.firstIndex(where: { $0.value == argument }) else {
        throw SQLError(
          .groupingError, "arguments to GROUPING must be grouping expressions of the associated query level",
          at: argument.location)
      }
      return position
    }
    return sets.map { set in
      let bits: Int64 = positions.reduce(0) { (bits: Int64, key: Int) in 2 * bits + (set.contains(key) ? 0 : 1) }
      return Expression(.int(bits), type: .int4)
    }
  }

  private func aggregateSets(_ original: [AggregateCall], groupings: [AggregateCall]) throws -> Plan {
    var ids: [ColumnID] = []
    var rows = [[Expression]](repeating: [], count: sets.count)
    func add(_ id: ColumnID, _ values: [Expression]) throws {
      ids.append(id)
      for (row, value) in values.enumerated() {
        try binder.count(value)
        rows[row].append(value)
      }
    }
    func flag(_ name: String, _ holds: ([Int]) -> Bool) throws -> Expression {
      let id = binder.newColumn(name, type: .bool, depth: scope.depth)
      try add(id, sets.map { Expression(.bool(holds($0)), type: .bool) })
      return binder.reference(id)
    }
    try add(
      binder.newColumn("grouping_set", type: .int4, depth: scope.depth),
      sets.indices.map { Expression(.integer($0), type: .int4) })
    for grouping in groupings { try add(grouping.column, values(of: grouping, in: sets)) }
    let allKeys = ids + columns
    var masked: [Projection] = []
    for (position, key) in keys.enumerated() where key.column != key.source {
      let isInSet = try flag("in_set") { $0.contains(position) }
      masked.append(Projection(column: key.column, value: binder.reference(key.source).orNull(unless: isInSet)))
    }

    let finestKeys = Set(keys.map { $0.source } + columns).subtracting(masked.map { $0.column }).sorted()
    let finest = FinestGrouping(of: input, by: finestKeys, original, depth: scope.depth, binder)
    var source = finest?.plan ?? input
    var calls = finest?.calls ?? original.map { computingVolatileInputs(of: $0, in: &source) }
    var conditions: [Expression] = []
    if sets.contains([]) {
      let presence = binder.newColumn("has_row", type: .bool, depth: scope.depth)
      let hasRow = binder.reference(presence)
      source = source.projecting([Projection(column: presence, value: Expression(.bool(true), type: .bool))])
      conditions = [.any([hasRow, try flag("is_total") { $0.isEmpty }])]
      for position in calls.indices {
        calls[position].filter = calls[position].filter?.orNull(unless: hasRow) ?? hasRow
      }
    }
    // An outer join keeps its inputs in this order, so the rows are streamed.
    let join = Join(kind: conditions.isEmpty ? .left : .full, conditions: [])
    let expanded = Plan(.join(join), source, Plan(.values(ids, rows: rows))).filtered(by: conditions).projecting(masked)
    return Plan(.aggregate(keys: allKeys, calls), expanded).projecting(redefinitions)
  }

  /// All sets must see the same value for a row.
  private func computingVolatileInputs(of original: AggregateCall, in plan: inout Plan) -> AggregateCall {
    func compute(_ value: Expression, if filter: Expression?) -> Expression {
      guard value.isVolatile else { return value }
      let id = binder.newColumn("?column?", like: value, depth: scope.depth)
      plan = plan.projecting([Projection(column: id, value: filter.map(value.orNull) ?? value)])
      return binder.reference(id)
    }
    var call = original
    let filter = call.filter.map { compute($0, if: nil) }
    call.filter = filter
    for position in call.directArgumentCount..<call.arguments.count {
      call.arguments[position] = compute(call.arguments[position], if: filter)
    }
    call.orderValues = original.orderValues.map { value in
      original.arguments.firstIndex(of: value).map { call.arguments[$0] } ?? compute(value, if: filter)
    }
    return call
  }
}

extension Expression {
  fileprivate func orNull(unless condition: Expression) -> Expression {
    Expression(.conditional, [condition, self, Expression(.null, type: type)], type: type, modifier: modifier)
  }
}
