import FSSQLCatalog
import FSSQLPlanner
import FSSQLTypes
import FSTables

/// Adds a `Pushdown` to each scan of an optimized plan that can have one.
struct PushdownPlanner {
  let estimator: Estimator
  let version: ClusterVersion
  /// Returns a reference to a column of the statement, or to a new one of this type.
  let reference: (ColumnID) -> Expression
  let newColumn: (SQLType) -> Expression

  func annotated(_ original: Plan, conditions: [Expression] = []) -> Plan {
    var plan = original
    switch plan.operation {
    case .scan(var scan) where scan.allowsPushdown:
      scan.pushdown = scan.pushdown(filteringBy: conditions, at: version)
      plan.operation = .scan(scan)
    case .filter(let own): plan.inputs[0] = annotated(plan.inputs[0], conditions: own)
    case .aggregate(let keys, let calls) where plan.presortedKeys == 0:
      let pushdown = aggregating(keys, calls, over: plan.inputs[0])
      plan.inputs[0] = pushdown.map { Self.attaching($0, below: plan.inputs[0]) } ?? annotated(plan.inputs[0])
    default: plan.inputs = plan.inputs.map { annotated($0) }
    }
    return plan
  }

  private static func attaching(_ pushdown: Pushdown, below original: Plan) -> Plan {
    var plan = original
    if case .scan(var scan) = plan.operation {
      scan.pushdown = pushdown
      plan.operation = .scan(scan)
    } else {
      plan.inputs[0] = attaching(pushdown, below: plan.inputs[0])
    }
    return plan
  }

  /// For a partitioned table, the result is only the model for those of its leaves, which `LeafScanPlanner` derives from it.
  private func aggregating(_ keys: [ColumnID], _ calls: [AggregateCall], over input: Plan) -> Pushdown? {
    guard let (whole, conditions, projections) = input.tableScan else { return nil }
    var scan = whole
    scan.partitions = nil
    guard scan.allowsPushdown, calls.count <= ScanProgram.listMax,
      !input.isVolatile, !(conditions + projections.joined().map(\.value)).contains(where: \.hasSubquery)
    else { return nil }
    let kinds = calls.compactMap(Self.kind)
    var values = keys.map(reference) + calls.map { $0.arguments.first ?? Expression(.bool(true), type: .bool) }
    for list in projections.reversed() { values = values.compactMap { $0.inlining(list) } }
    guard kinds.count == calls.count, values.count == keys.count + calls.count else { return nil }
    if let tree = whole.partitions, (values + conditions).contains(where: { $0.freeColumns.contains(tree.tableOID) }) {
      return nil
    }
    // Partial aggregation computes a policy's pinned values again, and a user's function could have changed their settings.
    guard scan.pinnedValues.isEmpty || !(values + conditions).contains(where: scan.runsUserCodeForRows) else {
      return nil
    }
    let keyValues = Array(values[..<keys.count])
    let arguments = Array(values[keys.count...])
    guard
      let program = GroupingProgram(
        scan, keys: keyValues, arguments: arguments, kinds: kinds, conditions: conditions, at: version)
    else { return nil }
    let columns = scan.outputColumns
    let groups = program.grouping.keys.reduce(1.0) { $0 * (estimator.distinctValues(of: reference(columns[$1])) ?? 1) }
    guard groups < Double(ScanResult.countMax) else { return nil }
    let partials = zip(calls, arguments).map {
      PartialAggregation.Partial(call: $0, argument: $1, count: newColumn(.int8), value: newColumn($1.type))
    }
    let projected = zip(keys, keyValues).map { Projection(column: $0, value: $1) }
    return program.pushdown(keys: projected, partials: partials, rows: newColumn(.int8))
  }

  /// Returns nil unless the result is exact and does not depend on the order of the rows.
  private static func kind(of call: AggregateCall) -> ScanProgram.Aggregate.Kind? {
    guard !call.isDistinct, call.order.isEmpty, call.filter == nil else { return nil }
    guard call.function.name != "count" else { return .count }
    guard let argument = call.arguments.first else { return nil }
    switch call.function.name {
    case "sum", "avg": return argument.type.isWholeNumber || argument.type == .numeric ? .sum : nil
    case "min", "max":
      // Without a fixed scale, equal numbers can print differently.
      let isExact = argument.type.scanEncoding == .integer || argument.type == .numeric && argument.modifier >= 0
      return !isExact ? nil : call.function.name == "min" ? .min : .max
    default: return nil
    }
  }
}

/// The program that computes the partial aggregates of one scan.
///
/// The shards group by every column that the keys and the remaining conditions use, so these can be any expressions.
private struct GroupingProgram {
  let grouping: ScanProgram.Grouping
  private let compiler: ProgramCompiler
  /// The conditions that the scan's range does not imply, and those of them that the shards apply.
  private let needed: [Expression]
  private let pushed: [Expression]

  /// Returns nil if the shards cannot compute one of the arguments.
  init?(
    _ scan: Scan, keys: [Expression], arguments: [Expression], kinds: [ScanProgram.Aggregate.Kind],
    conditions: [Expression], at version: ClusterVersion
  ) {
    var compiler = ProgramCompiler(scan, at: version)
    let needed = scan.access.removingImplied(from: conditions)
    let pushed = needed.filter { compiler.require($0) }
    let registers = arguments.compactMap { compiler.value(of: $0) }
    guard registers.count == arguments.count else { return nil }
    let kept = needed.filter { !pushed.contains($0) }
    let used = Set((keys + kept).flatMap(\.freeColumns))
    let columns = scan.outputColumns
    grouping = ScanProgram.Grouping(
      keys: columns.indices.filter { used.contains(columns[$0]) },
      aggregates: zip(kinds, registers).map { ScanProgram.Aggregate($0, of: compiler.number(of: $1)) })
    self.compiler = compiler
    self.needed = needed
    self.pushed = pushed
  }

  func pushdown(keys: [Projection], partials: [PartialAggregation.Partial], rows: Expression) -> Pushdown {
    let aggregation = PartialAggregation(
      grouping: grouping, keys: keys, conditions: needed, groupConditions: needed.filter { !pushed.contains($0) },
      partials: partials, rows: rows)
    return compiler.pushdown(conditions: pushed, aggregation: aggregation)
  }
}

extension Scan {
  /// Lets the shards of a partition compute the partial aggregates of its table. Returns nil if they cannot.
  func pushdown(aggregatingLike whole: PartialAggregation, at version: ClusterVersion) -> Pushdown? {
    let program = GroupingProgram(
      self, keys: whole.keys.map { $0.value }, arguments: whole.partials.map { $0.argument },
      kinds: whole.grouping.aggregates.map { $0.kind }, conditions: whole.conditions, at: version)
    return program?.pushdown(keys: whole.keys, partials: whole.partials, rows: whole.rows)
  }

  /// Whether an expression can call a user's function outside the pinned values.
  fileprivate func runsUserCodeForRows(_ expression: Expression) -> Bool {
    replacingPinnedValues(in: expression).contains { node in
      node.appliedFunction?.definition != nil || node.operation == .domainCheck
        || node.appliedFunction?.traits.isDisjoint(with: [.runsStatements, .checksDomains]) == false
    }
  }

  /// Whether the scan reads one range, and needs only the values of some columns.
  var allowsPushdown: Bool {
    partitions == nil && !returnsStoredRow && !table.oid.isTemporary && access.isOneRange
      && (access.index?.storage == nil || isIndexOnly)
      && positions.count <= ScanProgram.listMax
      && positions.allSatisfy { table.columns[$0].missingValue?.count ?? 0 <= ScanProgram.cellBytesMax }
  }

  /// Lets the shards apply as many of the conditions as they can.
  func pushdown(filteringBy conditions: [Expression], at version: ClusterVersion) -> Pushdown {
    var compiler = ProgramCompiler(self, at: version)
    let pushed = access.removingImplied(from: conditions).filter { compiler.require($0) }
    return compiler.pushdown(conditions: pushed)
  }
}

extension ProgramCompiler {
  fileprivate func pushdown(conditions: [Expression], aggregation: PartialAggregation? = nil) -> Pushdown {
    Pushdown(conditions: conditions, aggregation: aggregation, constants: constants, template: program)
  }
}
