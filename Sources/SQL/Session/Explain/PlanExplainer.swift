import FSPrimitives
import FSSQLCatalog
import FSSQLExecutor
import FSSQLOptimizer
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSSchema

/// Produces the output of EXPLAIN (Docs/Decisions/0182).
///
///     Plan ── OperationDescriber ──► a tree of ExplainNodes ── ExplainRenderer ──► text, JSON, YAML or XML
struct PlanExplainer {
  private let statement: StatementPlan
  private let options: ExplainOptions
  private let profile: Profile?
  private let context: StatementContext
  /// Whether estimates, and the counts of all nodes but the top one, would describe rows that the user must not see.
  private let hidesNumbers: Bool
  /// Whether the blocks and the shards would do so. They include those of the statements that functions and triggers have run.
  private let hidesTraffic: Bool
  private var deparser: Deparser
  /// The subqueries and common tables that have been shown. Never iterated.
  private var explained: Set<ObjectIdentifier> = []
  private var groups: ExplainedGroups
  /// If set, it is shown with the plan's identifier.
  var fingerprint: Int64?

  private var describer: OperationDescriber {
    var own = deparser
    // As in PostgreSQL, VERBOSE qualifies the columns of a single table everywhere but in the outputs.
    if options.isVerbose { own.qualifiesColumns = true }
    return OperationDescriber(deparser: own, isVerbose: options.isVerbose)
  }

  /// `parameters` has the values of all parameters of the plan, including those for literals. It is empty for a generic plan.
  init(
    _ statement: StatementPlan, _ options: ExplainOptions, _ profile: Profile?, parameters: [Datum],
    _ context: StatementContext
  ) throws {
    self.statement = statement
    self.options = options
    self.profile = profile
    self.context = context
    groups = ExplainedGroups(context.session.node, in: context.database)
    let hasRestrictedSteps = profile.map { $0.total.traffic.restrictedSteps > 0 } ?? false
    hidesTraffic = try (statement.hidesRows || hasRestrictedSteps) && !context.isSuperuser()
    hidesNumbers = hidesTraffic && statement.hidesRows
    deparser = Deparser(columns: statement.columns, context: context)
    deparser.qualifiesColumns = Set(statement.columns.compactMap { $0.qualifier.map(Name.init) }).count > 1
    deparser.parameters = parameters
  }

  /// `planBytes` is the memory that is charged for the plan.
  mutating func rows(
    planningTime: Nanoseconds, planBytes: Int, _ serialization: SerializationMeter?, _ settings: Settings
  ) throws -> [String] {
    var top = try node(for: statement.plan, outputs: statement.outputs)
    for table in statement.sideEffects { try add(table, to: &top) }
    var totals = groups.totals(hasCrossed: profile == nil ? nil : context.session.node.hasCrossedGroups)
    if options.showsSettings, case let changed = settings.changedForPlanning,
      !changed.isEmpty || options.format != .text
    {
      totals.append(ExplainProperty(name: "Settings", value: .group(changed.map { .text($0.name, $0.value) })))
    }
    if let hints = statement.hintReport?.followed, !hints.isEmpty { totals.append(.list("Hints Used", hints)) }
    if let fingerprint {
      totals += [.count("Query Identifier", Int(fingerprint)), .count("Plan Identifier", Int(statement.id))]
    }
    if options.showsMemory { totals += memoryProperties(bytes: planBytes) }
    if options.showsSummary {
      if let profile, !hidesTraffic { totals.append(.count("Shards", profile.total.shards.count)) }
      totals.append(.time("Planning Time", planningTime))
    }
    if let serialization { totals.append(serialization.property(showsTime: options.showsTime)) }
    if options.showsSummary, let profile { totals.append(.time("Execution Time", profile.total.time)) }
    if options.showsRules {
      try PlanValidator.check(statement)
      totals.append(.list("Rules", statement.appliedRules.rules.map { $0.rawValue }))
    }
    return try ExplainRenderer.rows(of: top, totals: totals, as: options.format, context.memory)
  }

  /// The planner has no pool of its own, so it has allocated only what it uses.
  private func memoryProperties(bytes: Int) -> [ExplainProperty] {
    let sizes: [ExplainProperty] = ["Memory Used", "Memory Allocated"].map { .kilobytes($0, bytes: bytes) }
    let planning = ExplainProperty(name: "Planning", value: .group(sizes), line: "Planning:")
    guard options.format == .text else { return [planning] }
    let line = "  Memory: used=\(sizes[0].plainValue)kB  allocated=\(sizes[1].plainValue)kB"
    return [planning, ExplainProperty(name: "Memory", value: .group(sizes), line: line)]
  }

  /// Filters and projections are shown as properties of the node below them.
  private mutating func node(for top: Plan, outputs: [ColumnID]? = nil) throws -> ExplainNode {
    try StackGuard.check()
    try context.checkInterrupt()
    var merged = [top]
    while let last = merged.last, last.isProperty { merged.append(last.inputs[0]) }
    let plan = merged[merged.count - 1]
    // The inputs come first, because they define the computed columns.
    var inputs = try plan.inputs.map { try node(for: $0) }
    if case .join(let join) = plan.operation, join.hashesLeft { inputs.reverse() }
    var result = try describe(merged.reversed(), outputs: outputs ?? top.outputColumns)
    let isAppend = result.attributes[0].plainValue.hasSuffix("Append")
    for (position, input) in inputs.enumerated() {
      result.add(input, as: isAppend ? "Member" : position == 0 ? "Outer" : "Inner")
    }
    if case .commonTable(let table, _) = plan.operation { try add(table, to: &result) }
    var subqueries: [Subquery] = []
    for expression in merged.flatMap(\.expressions) {
      expression.forEach { if let subquery = $0.subquery { subqueries.append(subquery) } }
    }
    for subquery in subqueries { try add(subquery, to: &result) }
    return result
  }

  /// `steps` are an operation, and the filters and projections above it from the bottom up.
  @inline(never) private mutating func describe(_ steps: [Plan], outputs: [ColumnID]) throws -> ExplainNode {
    var filters: [Expression] = []
    for step in steps {
      try defineColumns(of: step)
      if case .filter(let conditions) = step.operation { filters += conditions }
    }
    var result = try describer.describe(steps[0])
    if options.isVerbose, !outputs.isEmpty { result.details.insert(.list("Output", outputs.map(deparser.name)), at: 0) }
    result.details += try describer.describe(filters: filters, over: steps[0])
    addNumbers(of: steps[steps.count - 1], outputs: outputs, to: &result)
    if case .scan(let scan) = steps[0].operation, let tree = scan.partitions {
      try addLeaves(of: scan, tree, to: &result)
    }
    result.details += describeGroup(of: steps[0])
    return result
  }

  private mutating func describeGroup(of plan: Plan) -> [ExplainProperty] {
    switch plan.operation {
    case .scan(let scan) where scan.partitions == nil: return groups.add(scan.table)
    case .modify(let change) where change.viewEvent == nil:
      guard change.partitions != nil else { return groups.add(change.table) }
      // The scan of any other statement shows its partitions.
      guard change.source == nil || change.merge != nil else { return [] }
      return groups.add(routingTo: context.catalog.stored.leaves(of: fixedPartition(of: change) ?? change.table))
    default: return []
    }
  }

  /// Returns the partition that gets all rows of an INSERT, if the parameters determine it.
  private func fixedPartition(of change: Modification) -> TableDescriptor? {
    guard !options.isGeneric, let routes = statement.leafRoutes, let tree = change.partitions,
      let position = routes.trees.firstIndex(where: { $0 === tree })
    else { return nil }
    var partitions: [OID] = []
    let inputs = FixedValue.Inputs(parameters: deparser.parameters, literals: deparser.parameters, context)
    var key: [Datum] = []
    guard (try? routes.findPartitions(inputs, appendingTo: &partitions, key: &key)) == true else { return nil }
    return try? tree.table(partitions[position])
  }

  private mutating func defineColumns(of plan: Plan) throws {
    switch plan.operation {
    case .project(let projections), .projectSet(let projections):
      for projection in projections {
        deparser.definitions[projection.column] = String(try deparser.text(projection.value).prefix(1_000))
      }
    case .aggregate(_, let calls), .window(_, let calls):
      for call in calls { deparser.definitions[call.column] = try describer.text(of: call) }
    default: break
    }
  }

  // MARK: - Further children

  private mutating func add(_ table: CommonTable, to parent: inout ExplainNode) throws {
    guard explained.insert(ObjectIdentifier(table)).inserted else { return }
    var child = try node(for: table.plan, outputs: table.columns)
    child.heading = "CTE \(table.name)"
    child.attributes.insert(.text("Subplan Name", "CTE \(table.name)"), at: 1)
    parent.add(child, as: "InitPlan")
  }

  private mutating func add(_ subquery: Subquery, to parent: inout ExplainNode) throws {
    guard explained.insert(ObjectIdentifier(subquery)).inserted else { return }
    let kind = subquery.outerColumns.isEmpty ? "InitPlan" : "SubPlan"
    let name = "\(kind) \(explained.count)"
    var child = try node(for: subquery.plan, outputs: subquery.columns)
    child.heading = kind
    child.attributes.insert(.text("Subplan Name", name), at: 1)
    parent.add(child, as: kind)
  }

  /// Lists the partitions that the constants and the parameters leave. Each run may prune further ones.
  private mutating func addLeaves(of scan: Scan, _ tree: PartitionTree, to parent: inout ExplainNode) throws {
    let leaves = try PartitionPruner.leaves(of: scan, tree, parameters: deparser.parameters, context)
    let showsPushdown = groups.differ(leaves)
    for leaf in leaves {
      try context.checkInterrupt()
      var own = try LeafScanPlanner(tree).scan(of: leaf, for: scan, context)
      own.alias = leaf.name
      var child = try describer.describe(own)
      if showsPushdown { child.details += try describer.describe(pushdown: own) }
      child.details += groups.add(leaf)
      parent.add(child, as: "Member")
    }
  }

  // MARK: - Numbers

  private func addNumbers(of plan: Plan, outputs: [ColumnID], to node: inout ExplainNode) {
    let actual = profile.map { $0.measurements[plan.id] ?? Profile.Measurement() }
    guard !hidesNumbers else {
      if let actual, plan.id == statement.plan.id { node.add(actual, showsTime: false) }
      return
    }
    if options.showsCosts { node.addEstimates(of: plan, width: outputs.reduce(0) { $0 + width(of: $1) }) }
    guard let actual else { return }
    node.add(actual, showsTime: options.showsTime)
    guard !hidesTraffic else { return }
    if !actual.shards.isEmpty { node.details.append(.count("Shards", actual.shards.count)) }
    if options.showsBuffers { node.addBuffers(actual.traffic, as: options.format) }
  }

  /// In bytes. The guess for a type of variable length without statistics is PostgreSQL's.
  private func width(of id: ColumnID) -> Int {
    let column = statement.columns[id]
    guard column.type.length <= 0 else { return Int(column.type.length) }
    return column.origin.flatMap { context.catalog.stored.statistics(of: $0.table)?.column($0.column)?.averageBytes }
      ?? 32
  }
}

extension Plan {
  fileprivate var isProperty: Bool {
    switch operation {
    case .filter, .project: true
    default: false
    }
  }
}
