import FSSQLCatalog
import FSSQLFunctions
import FSSQLSyntax
import FSSQLTypes

// Calls of functions, operators, aggregates and window functions.

extension Binder {
  /// Chooses a signature, and converts the arguments to it. Unless `isCollated`, the caller applies their collation.
  func call(_ name: String, _ arguments: [Expression], isCollated: Bool = true) throws -> Expression {
    let types = arguments.map(\.type)
    let resolved = view?.resolution?.signature(of: name, for: types)
    var overloads = Overloads(name: name, arguments: types, in: context.functions, stored: resolved)
    var candidates = overloads.resolve()
    if candidates.isEmpty, !operatorsAndCasts.isEmpty {
      overloads = Overloads(name: name, arguments: types, in: context.functions, stored: resolved)
      overloads.userCasts = UserOperators(self).implicitCasts
      candidates = overloads.resolve()
    }
    guard candidates.count == 1, let function = candidates.first?.function else {
      return try unresolvedCall(name, arguments, isAmbiguous: !candidates.isEmpty)
    }
    if types.contains(.unknown), !isLenient, function.isShadowedInPostgres(for: types) {
      return try unresolvedCall(name, arguments, isAmbiguous: false)
    }
    if let activeRecorder {
      try checkCanStore(callOf: function)
      activeRecorder.note(function, named: name, for: types)
    }
    // A conversion to `name` would truncate the other string, and keep its index from serving `tenant = current_user`.
    if function.comparison != nil, function.parameters[0] == .name,
      let position = types.firstIndex(where: { $0 == .varchar || $0 == .bpchar })
    {
      var widened = arguments
      widened[position] = try require(arguments[position], toBe: .text, in: name)
      return try call(name, widened, isCollated: isCollated)
    }
    if function.traits.contains(.runsStatements) { noteRoutine(.stable) }
    if function.traits.contains([.runsStatements, .volatile]) { noteRoutine(.volatile) }
    let (parameters, result) = try candidates[0].concreteTypes(types)
    let comparesScalars: Bool = function.comparison != nil && function.parameters[0] != .anyArray
    if comparesScalars || name == "min" || name == "max", !parameters[0].isComparable {
      throw SQLError.noOperator("a comparison", for: parameters[0])
    }
    var converted = try zip(arguments, parameters).map { $1 == .unknown ? $0 : try coerce($0, to: $1) ?? $0 }
    // A dump writes out the cast from a domain to its base type. An index with it must still match a query without it.
    for position in converted.indices {
      guard case .cast = converted[position].operation, case let operand = converted[position].arguments[0],
        operand.type.isDomain, operand.type == converted[position].type, converted[position].modifier < 0,
        converted[position].collation == nil, candidates[0].parameters[position] != .any
      else { continue }
      converted[position] = operand
    }
    if let comparison = function.comparison, comparisonCanFail(converted[0], converted[1]) {
      let checked = CheckedComparisons.function(for: comparison)
      if activeRecorder != nil { try checkCanStore(callOf: checked) }
      return Expression(.call(checked), converted, type: .bool)
    }
    if function.needsSpecialArgument, let adapted = try SystemColumnBinder(self).adapt(function, converted) {
      return adapted
    }
    let isAdapted = isCollated && (usesCollations || CollationBinder.takesPattern(function))
    let variant = isAdapted ? try CollationBinder(self).adapt(function, to: &converted) : function
    let isOfUserRange = function.needsRange && result.definition != nil
    var call = Expression(
      .call(guarded(variant)), converted, type: isOfUserRange ? names.catalog.resolved(result) : result)
    if result == .record {
      call.fields = function.fields.map {
        $0.type == .anyElement ? Field($0.name, parameters[0].element ?? $0.type) : $0
      }
    }
    return call
  }

  func bind(_ syntax: Syntax.Call, in scope: Scope) throws -> Expression {
    if let construct = try jsonConstruct(writtenAs: syntax) { return try JSONBinder(self, in: scope).bind(construct) }
    guard syntax.arguments.count <= RoutineDescriptor.parametersMax else { throw SQLError.tooManyArguments }
    return try bind(syntax, arguments: syntax.arguments.map { try bind($0, in: scope) }, in: scope)
  }

  /// Binds a call whose arguments have been bound.
  func bind(_ syntax: Syntax.Call, arguments: [Expression], in scope: Scope) throws -> Expression {
    let name = syntax.name.name
    let routines = try routines(named: syntax.name)
    if arguments.count == 1, let cast = try requestedCast(syntax, of: arguments[0], among: routines) { return cast }
    if !routines.isEmpty || !syntax.isPositional, !syntax.isWithinGroup,
      let result = try RoutineBinder(self, syntax, arguments: arguments).function(among: routines)
    {
      return try place(result, syntax, sortedBy: syntax.order.map { try bind($0.expression, in: scope) }, in: scope)
    }
    if isBindingStored, !routines.isEmpty {
      throw RoutineBinder(self, syntax, arguments: arguments).failure(.function, isAmbiguous: false)
    }
    let isFound =
      FunctionTable.informationSchemaNames.contains(name)
      ? isInDefinition || names.schemas(for: syntax.name).contains { $0.oid == SchemaDescriptor.information.oid }
      : syntax.name.schema ?? "pg_catalog" == "pg_catalog"
    guard try isFound || isAggregateOfExtension(syntax.name, arguments) else {
      return try callInOtherSchema(syntax, arguments)
    }
    if arguments.count == 1, !syntax.isWithinGroup,
      storedReference(at: syntax.name.location) != nil
        || !context.functions.named(name).contains(where: { $0.parameters.count == 1 }),
      let value = try castOrField(named: syntax.name, of: arguments[0])
    {
      return value
    }
    if arguments.count == 1, name == "json", routines.isEmpty {
      return try JSONBinder(self, in: scope).parse(arguments[0], hasUniqueKeys: false)
    }
    let sortValues = try syntax.order.map { try bind($0.expression, in: scope) }
    let rank =
      syntax.isWithinGroup ? try HypotheticalRank.bind(syntax, direct: arguments, sorted: sortValues, self) : nil
    var result = try rank ?? call(name, arguments + (syntax.isWithinGroup ? sortValues : []))
    if result.type == .xid8 { result = try withPreviousType(result) }
    guard rank != nil || syntax.isWithinGroup == OrderedSets.names.contains(name) else {
      throw SQLError(
        .wrongObjectType, "WITHIN GROUP is \(syntax.isWithinGroup ? "not allowed" : "required") for \(name)")
    }
    guard rank != nil || !syntax.isWithinGroup || sortValues.count == 1 else {
      throw SQLError(.undefinedFunction, "function \(name) takes one ordering column")
    }
    if result.type.isTextSearch { result = choosingVersion(of: result, named: syntax.name) }
    // With WITHIN GROUP, the signature gives the sorted values their types.
    let typedValues = syntax.isWithinGroup ? Array(result.arguments.suffix(sortValues.count)) : sortValues
    return try place(result, syntax, sortedBy: typedValues, in: scope)
  }

  /// Returns nil unless a call is a construct of SQL/JSON. A user's function keeps its name, as in PostgreSQL 15.
  private func jsonConstruct(writtenAs call: Syntax.Call) throws -> Syntax.JSON? {
    guard let construct = Syntax.JSON(call) else { return nil }
    // A newer catalog may have such a function.
    usesCatalog = true
    return try routines(named: call.name).isEmpty ? construct : nil
  }

  /// Checks that the kind of function fits the call's clauses and its place in the query.
  func place(_ result: Expression, _ syntax: Syntax.Call, sortedBy values: [Expression], in scope: Scope) throws
    -> Expression
  {
    let name = syntax.name.name
    let order = try zip(values, syntax.order).map { try sortable($0, by: $1) }
    guard let function = result.function else { preconditionFailure("the result is a call") }
    switch function.body {
    case .aggregate, .window: return try aggregate(function, result, syntax, order: order, in: scope)
    case .rows where ![.select, .from, .groupBy, .window].contains(scope.level.clause) && !scope.level.isInsertedRow:
      throw SQLError.setNotAllowed(in: scope.level.clause.rawValue)
    case .scalar, .rows:
      guard !syntax.hasStar, !syntax.isDistinct, order.isEmpty, syntax.filter == nil, syntax.window == nil else {
        throw SQLError(.wrongObjectType, "\(name) is not an aggregate or window function")
      }
      // Each level of nested set-returning calls adds a node to the plan.
      if function.returnsSet, result.arguments.contains(where: \.returnsSet) { try countRelation() }
      volatileCalls.add(result, isInCondition: scope.level.clause == .condition || scope.level.clause == .join)
      return result
    }
  }

  /// Prepares a key of ORDER BY. Throws 42883, or 42809 if the operator after USING does not define an order.
  func sortable(_ original: Expression, by key: Syntax.SortKey) throws -> Expression {
    var value = try comparable(original, for: "an ordering")
    guard !value.type.isUnordered else { throw SQLError.noOperator("an ordering", for: value.type, at: value.location) }
    guard let written = key.usingOperator else { return value }
    switch try UserOperators(self).apply(written, [value, value], isCollated: false).function?.name {
    case "<", ">": break
    case "~<~", "~>~": if usesCollations { value.collation = .c }
    case "*<", "*>": throw SQLError.unsupported("ORDER BY … USING \(written)")
    default:
      throw SQLError(.wrongObjectType, "operator \(written) is not a valid ordering operator", at: value.location)
    }
    return value
  }

  /// Binds `merge_action()`. Returns nil for any other call. Throws 42601 outside the RETURNING list of MERGE.
  func mergeAction(_ syntax: Syntax.Call, in scope: Scope) throws -> Expression? {
    guard syntax.arguments.isEmpty, syntax.name.name == "merge_action", syntax.name.schema == nil, !syntax.hasStar,
      syntax.window == nil, syntax.filter == nil, try routines(named: syntax.name).isEmpty
    else { return nil }
    guard let action = scope.chain.compactMap({ $0.level.mergeAction }).first else {
      throw SQLError(.syntaxError, "MERGE_ACTION() can only be used in the RETURNING list of a MERGE command")
    }
    return action
  }

  /// Binds `GROUPING(…)`.
  func grouping(_ arguments: [Expression], in scope: Scope) throws -> Expression {
    guard arguments.count < 32 else { throw SQLError(SQLState("54023"), "GROUPING must have fewer than 32 arguments") }
    let function = GroupingBinder.groupingFunction
    return try aggregate(
      function, Expression(.call(function), arguments, type: .int4),
      Syntax.Call(name: Syntax.Name(name: function.name), arguments: []), order: [], in: scope)
  }

  private func aggregate(
    _ function: Function, _ result: Expression, _ syntax: Syntax.Call, order: [Expression], in scope: Scope
  ) throws -> Expression {
    var call = AggregateCall(
      column: -1, function: function, arguments: result.arguments, type: result.type, isDistinct: syntax.isDistinct,
      orderValues: order,
      order: syntax.order.map { SortOrder(isDescending: $0.isDescending, nullsFirst: $0.nullsFirst) })
    if syntax.isWithinGroup { call.directArgumentCount = syntax.arguments.count }
    if syntax.filter != nil { call.filter = .all(try bindCondition(syntax.filter, in: scope, clause: .filter)) }
    let inputs = call.arguments + order + (call.filter.map { [$0] } ?? [])
    guard !inputs.contains(where: \.returnsSet) else {
      throw SQLError.setNotAllowed(in: "calls of aggregates and window functions")
    }
    let used = inputs.reduce(into: ColumnSet()) { $0.formUnion($1.freeColumns) }
    if scope.level.windows.contains(where: { $0.calls.contains { used.contains($0.column) } }) {
      throw SQLError(
        syntax.window == nil ? .groupingError : .windowingError, "window function calls cannot be nested in other calls"
      )
    }
    if case .aggregate = function.body, call.arguments.isEmpty, !syntax.hasStar {
      throw SQLError(
        .wrongObjectType,
        "\(BoundRoutine.displayName(of: function))(*) must be used to call a parameterless aggregate function")
    }
    if let window = syntax.window { return try windowCall(call, over: window, in: scope) }
    guard case .aggregate = function.body else {
      throw SQLError(.wrongObjectType, "window function \(function.name) requires an OVER clause")
    }
    if call.isDistinct {
      call.arguments = try call.arguments.map { try comparable($0) }
      guard order.allSatisfy({ value in call.arguments.contains { $0 == value || $0.arguments == [value] } }) else {
        throw SQLError(
          .invalidColumnReference, "in an aggregate with DISTINCT, ORDER BY expressions must appear in argument list")
      }
    }
    // An aggregate belongs to the innermost query whose columns it uses.
    let depth = used.map { columns[$0].depth }.max()
    if syntax.isWithinGroup, !isLenient {
      let aggregated: [ColumnID] = inputs.dropFirst(call.directArgumentCount).flatMap { $0.freeColumns }
      guard aggregated.isEmpty || aggregated.contains(where: { columns[$0].depth == depth }) else {
        throw SQLError(
          .groupingError, "outer-level aggregate cannot contain a lower-level variable in its direct arguments")
      }
    }
    let level = scope.chain.first { $0.depth == depth }?.level ?? scope.level
    guard level.clause.allowsAggregates else {
      throw SQLError(.groupingError, "aggregate functions are not allowed in \(level.clause.rawValue)")
    }
    guard !level.aggregates.contains(where: { used.contains($0.column) }) else {
      throw SQLError(.groupingError, "aggregate function calls cannot be nested")
    }
    return register(call, in: &level.aggregates, depth: level.depth)
  }

  private func register(_ call: AggregateCall, in calls: inout [AggregateCall], depth: Int) -> Expression {
    func collation(of call: AggregateCall) -> [Collation?] {
      (call.arguments + call.orderValues).map { CollationDerivation(of: [$0], columns: columns).collation }
    }
    if let same = calls.first(where: { call.isSame(as: $0) && collation(of: $0) == collation(of: call) }) {
      return reference(same.column)
    }
    calls.append(call)
    calls[calls.count - 1].column = newColumn(
      BoundRoutine.displayName(of: call.function), type: call.type, depth: depth)
    inheritCollation(of: calls[calls.count - 1].column, from: call.arguments)
    return reference(calls[calls.count - 1].column)
  }

  // MARK: - Windows

  private func windowCall(_ call: AggregateCall, over syntax: Syntax.Window, in scope: Scope) throws -> Expression {
    let level = scope.level
    guard level.clause == .select else {
      throw SQLError(.windowingError, "window functions are not allowed in \(level.clause.rawValue)")
    }
    guard !call.isDistinct, call.order.isEmpty else {
      throw SQLError.unsupported("DISTINCT or ORDER BY in the call of a window function")
    }
    if case .window = call.function.body, call.filter != nil {
      throw SQLError.unsupported("FILTER for a window function that is not an aggregate")
    }
    let definition = try syntax.name.map { try namedWindow($0, in: level) } ?? extend(syntax, in: level)
    func bound(_ syntax: Syntax.Expression) throws -> Expression {
      try comparable(bind(syntax, in: scope, clause: .window))
    }
    var window = BoundWindow(
      partition: try definition.partition.map(bound),
      orderValues: try definition.order.map { try sortable(bound($0.expression), by: $0) },
      order: definition.order.map { SortOrder(isDescending: $0.isDescending, nullsFirst: $0.nullsFirst) })
    window.frame = try definition.frame.map { try frame($0, order: window.orderValues, in: scope) }
    let same = level.windows.firstIndex {
      $0.partition == window.partition && $0.orderValues == window.orderValues && $0.order == window.order
        && $0.frame == nil && window.frame == nil
        && ($0.partition + $0.orderValues).elementsEqual(
          window.partition + window.orderValues, by: CollationBinder(self).agree)
    }
    if same == nil { level.windows.append(window) }
    var framed = call
    framed.function = try UserAggregate.function(for: call, over: window.frame, self)
    return register(framed, in: &level.windows[same ?? level.windows.count - 1].calls, depth: level.depth)
  }

  private func namedWindow(_ name: String, in level: Scope.Level) throws -> Syntax.Window {
    guard let window = level.namedWindows.first(where: { $0.name === name }) else {
      throw SQLError(.undefinedObject, "window \"\(name)\" does not exist")
    }
    return window
  }

  /// Returns a definition with the clauses of the window that it extends.
  func extend(_ window: Syntax.Window, in level: Scope.Level) throws -> Syntax.Window {
    guard let name = window.base else { return window }
    let base = try namedWindow(name, in: level)
    guard window.partition.isEmpty, window.order.isEmpty || base.order.isEmpty, base.frame == nil else {
      throw SQLError(.windowingError, "cannot override the clauses of window \"\(name)\"", at: window.location)
    }
    var result = window
    (result.partition, result.order) = (base.partition, base.order + window.order)
    return result
  }

  private func frame(_ syntax: WindowFrame<Syntax.Expression>, order: [Expression], in scope: Scope) throws
    -> WindowFrame<Expression>
  {
    guard syntax.unit != .groups || !order.isEmpty else {
      throw SQLError(.windowingError, "GROUPS mode requires an ORDER BY clause")
    }
    return try syntax.map { syntaxOffset, _ in
      let offset = try bind(syntaxOffset, in: scope, clause: .limit)
      guard !offset.freeColumns.contains(where: { columns[$0].depth == scope.depth }) else {
        throw SQLError(.invalidColumnReference, "a frame's offset must not contain variables", at: offset.location)
      }
      guard syntax.unit == .range else {
        return try require(offset, toBe: .int8, in: syntax.unit == .rows ? "ROWS" : "GROUPS")
      }
      guard order.count == 1 else {
        throw SQLError(.windowingError, "RANGE with offset PRECEDING/FOLLOWING requires exactly one ORDER BY column")
      }
      let type = order[0].type
      let wanted: SQLType = type.isInteger ? .int8 : type.isFloat ? .float8 : type == .numeric ? .numeric : .interval
      guard type.isNumber || type.category == .dateTime || type == .interval,
        let converted = try coerce(offset, to: wanted)
      else {
        throw SQLError.unsupported(
          "RANGE with an offset of type \(offset.type.displayName) for a column of type \(type.displayName)")
      }
      return converted
    }
  }

  /// Adds a window's sort and its functions to a plan. `rewrite` replaces the expressions that grouping has computed.
  func addWindow(_ window: BoundWindow, to input: Plan, depth: Int, rewrite: (Expression) throws -> Expression) throws
    -> Plan
  {
    var projector = Projector(self, depth: depth)
    let partition = try window.partition.map { projector.column(for: try rewrite($0)) }
    var orderValues = try window.orderValues.map(rewrite)
    let isZonedTime = orderValues.first?.type == .timetz
    func extract(_ field: String, from value: Expression) throws -> Expression {
      try call("extract", [Expression(.text(field), type: .text), value])
    }
    let frame = window.frame ?? WindowFrame()
    if frame.unit == .range, frame.start.offset != nil || frame.end.offset != nil {
      // In the wider type, the boundary neither overflows nor wraps around.
      let type = orderValues[0].type
      let wide: SQLType =
        type.isInteger
        ? .numeric : type.isFloat ? .float8 : type == .date ? .timestamp : type == .time ? .interval : type
      orderValues[0] = try coerce(orderValues[0], to: wide) ?? orderValues[0]
      if isZonedTime {
        // The seconds in UTC, with the zone in the digits below a microsecond, sort as the values do.
        let weight = Expression(.numeric(Numeric(1, scale: 13)), type: .numeric)
        let zone = try call("*", [extract("timezone", from: orderValues[0]), weight])
        orderValues[0] = try call("-", [extract("epoch", from: orderValues[0]), zone])
      }
    }
    let order = zip(orderValues, window.order).map {
      SortColumn(column: projector.column(for: $0), isDescending: $1.isDescending, nullsFirst: $1.nullsFirst)
    }
    let offsetColumn = newColumn("offset", type: (frame.start.offset ?? frame.end.offset)?.type ?? .int8, depth: depth)
    let offsets = try frame.map { size, isPreceding -> FrameOffset in
      guard frame.unit == .range else { return FrameOffset(size: size) }
      let distance = isZonedTime ? try extract("epoch", from: reference(offsetColumn)) : reference(offsetColumn)
      return FrameOffset(
        size: size,
        boundary: try call(isPreceding == order[0].isDescending ? "+" : "-", [reference(order[0].column), distance]))
    }
    let keys = partition.map { SortColumn(column: $0) } + order
    let projected = input.projecting(projector.projections)
    let definition = WindowDefinition(partition: partition, order: order, frame: offsets, offsetColumn: offsetColumn)
    return Plan(
      .window(definition, try window.calls.map { try $0.updating(rewrite) }),
      keys.isEmpty ? projected : Plan(.sort(keys), projected))
  }
}

/// Collects the expressions that have to be computed into columns.
struct Projector {
  private let binder: Binder
  private let depth: Int
  private(set) var projections: [Projection] = []

  init(_ binder: Binder, depth: Int) {
    self.binder = binder
    self.depth = depth
  }

  /// Adds the projections to a plan. They may have set-returning functions.
  func computing(over input: Plan) -> Plan {
    var plan = input
    var values: [Expression] = projections.map { $0.value }
    expandSets(in: &values, over: &plan)
    return plan.projecting(zip(projections, values).map { Projection(column: $0.column, value: $1) })
  }

  /// Replaces the calls of set-returning functions by columns. Nested calls are computed from the inside out, and calls at the same
  /// depth side by side. Equal calls share a column, except in the values at the positions `unshared`.
  func expandSets(in values: inout [Expression], over plan: inout Plan, unshared: [Int] = []) {
    while values.contains(where: { $0.returnsSet }) {
      var calls: [Projection] = []
      for position in values.indices {
        values[position] = values[position].replacing { node in
          guard node.function?.returnsSet == true, !node.arguments.contains(where: \.returnsSet) else { return nil }
          if !unshared.contains(position), let same = calls.first(where: { $0.value == node }) {
            return binder.reference(same.column)
          }
          calls.append(Projection(column: binder.newColumn("?column?", like: node, depth: depth), value: node))
          return binder.reference(calls[calls.count - 1].column)
        }
      }
      plan = Plan(.projectSet(calls), plan)
    }
  }

  mutating func column(for value: Expression) -> ColumnID {
    if let column = value.column, binder.columns[column].depth >= depth,
      value.collation == nil || CollationBinder(binder).agree(value, binder.reference(column))
    {
      return column
    }
    if let same = projections.first(where: { $0.value == value && CollationBinder(binder).agree($0.value, value) }),
      !value.isVolatile
    {
      return same.column
    }
    projections.append(Projection(column: binder.newColumn("?column?", like: value, depth: depth), value: value))
    return projections[projections.count - 1].column
  }
}
