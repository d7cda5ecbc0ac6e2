import FSPrimitives
import FSSQLExecutor
import FSSQLOptimizer
import FSSQLPlanner
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes

struct ExplainOptions {
  private(set) var analyzes = false
  /// Whether the estimated rows are shown. By default, they are only with ANALYZE.
  private(set) var showsEstimates: Bool?
  private(set) var showsTime = true

  init(_ options: [Syntax.Option]) throws {
    for option in options where (option.name, option.values) != ("format", ["text"]) {
      switch (option.name, option.values.first.map(TextFormat.boolean) ?? true) {
      case ("analyze", let isOn?): analyzes = isOn
      case ("costs", let isOn?): showsEstimates = isOn
      case ("timing", let isOn?): showsTime = isOn
      case (_, false): break
      default: throw SQLError.unsupported("the EXPLAIN option \(option.name.uppercased())", at: option.location)
      }
    }
  }
}

/// Describes a plan for EXPLAIN, in PostgreSQL's text format and with its names for operations, but without costs.
struct PlanExplainer {
  private let options: ExplainOptions
  private let profile: Profile?
  private let parameters: [Datum]
  private let context: StatementContext
  private var deparser: Deparser
  /// Set if estimates, and the counts of all nodes but this one, would describe hidden rows.
  private var onlyMeasuredNode: Int?
  private var lines: [String] = []
  private var explained: [ObjectIdentifier] = []

  static func explain(
    _ statement: StatementPlan, _ options: ExplainOptions, _ profile: Profile?, parameters: [Datum],
    _ context: StatementContext
  ) throws -> [String] {
    var explainer = PlanExplainer(
      options: options, profile: profile, parameters: parameters, context: context,
      deparser: Deparser(columns: statement.columns, context: context))
    explainer.deparser.qualifiesColumns = Set(statement.columns.compactMap(\.qualifier)).count > 1
    if statement.hidesRows, try !context.isSuperuser() { explainer.onlyMeasuredNode = statement.plan.id }
    try explainer.add(statement.plan, indent: 0)
    for table in statement.sideEffects {
      try explainer.add(table.plan, titled: "CTE \(table.name)", id: table, indent: 2)
    }
    guard let total = profile?.total else { return explainer.lines }
    if explainer.onlyMeasuredNode == nil { explainer.lines.append("Shards: \(total.shards.count)") }
    return explainer.lines + (options.showsTime ? ["Execution Time: \(text(total.time)) ms"] : [])
  }

  /// In milliseconds.
  private static func text(_ time: Nanoseconds) -> String {
    String(utf8: Numeric(time.rawValue / 1_000, scale: 3).text)
  }

  /// The actual rows and time are those of all loops together.
  private func numbers(of plan: Plan) -> String {
    if let onlyMeasuredNode {
      guard plan.id == onlyMeasuredNode, let actual = profile?.measurements[plan.id] else { return "" }
      return " (actual rows=\(actual.rows) loops=\(actual.loops))"
    }
    let estimate =
      options.showsEstimates ?? options.analyzes ? "  (rows=\(Int(min(plan.estimatedRows ?? 1, 1e15).rounded())))" : ""
    guard let profile else { return estimate }
    guard let actual = profile.measurements[plan.id] else { return estimate + " (never executed)" }
    let time = options.showsTime ? "time=\(Self.text(actual.time)) " : ""
    let shards = actual.shards.isEmpty ? "" : " shards=\(actual.shards.count)"
    return estimate + " (actual \(time)rows=\(actual.rows) loops=\(actual.loops)\(shards))"
  }

  private mutating func add(_ plan: Plan, titled title: String, id: AnyObject, indent: Int) throws {
    guard !explained.contains(ObjectIdentifier(id)) else { return }
    explained.append(ObjectIdentifier(id))
    lines.append(String(repeating: " ", count: indent) + title)
    try add(plan, indent: indent + 2)
  }

  /// Filters and projections are shown as properties of the node below them.
  private mutating func add(_ top: Plan, indent: Int) throws {
    try StackGuard.check()
    try deparser.context.checkInterrupt()
    var plan = top
    var merged = [Plan]()
    while plan.isProperty { (merged, plan) = (merged + [plan], plan.inputs[0]) }
    let start = lines.count
    let inner = indent == 0 ? 2 : indent + 6
    // The inputs come first, because they define the computed columns.
    for input in plan.inputs { try add(input, indent: inner) }
    for node in [plan] + merged.reversed() { try define(node) }
    var (title, details) = try describe(plan)
    var filters = merged.reversed().flatMap { node -> [Expression] in
      if case .filter(let conditions) = node.operation { conditions } else { [] }
    }
    var pushdown: Pushdown?
    if case .scan(let scan) = plan.operation {
      filters.removeAll { scan.partitions == nil && scan.access.conditions.contains($0) && $0.function?.name != "~~" }
      pushdown = scan.pushdown
    }
    for (label, isPushed) in [("Shard Filter: ", true), ("Filter: ", false)] {
      let list = filters.filter { (pushdown?.conditions.contains($0) ?? false) == isPushed }
      if !list.isEmpty { details.append(label + (try deparser.text(.all(list)))) }
    }
    if let partials = pushdown?.aggregation?.partials {
      details.append(
        "Shard Aggregate: "
          + (partials.isEmpty ? "keys" : try partials.map { try text(of: $0.call) }.joined(separator: ", ")))
    }
    if case .scan(let scan) = plan.operation, let tree = scan.partitions {
      details += try describeLeaves(of: scan, tree)
    }
    title += numbers(of: top)
    title = indent == 0 ? title : String(repeating: " ", count: indent) + "->  " + title
    lines.insert(contentsOf: [title] + details.map { String(repeating: " ", count: inner) + $0 }, at: start)
    if case .commonTable(let table, _) = plan.operation {
      try add(table.plan, titled: "CTE \(table.name)", id: table, indent: inner)
    }
    var subqueries: [Subquery] = []
    for expression in (merged + [plan]).flatMap(\.expressions) {
      expression.forEach { subqueries += $0.subquery.map { [$0] } ?? [] }
    }
    for subquery in subqueries {
      try add(
        subquery.plan, titled: subquery.outerColumns.isEmpty ? "InitPlan" : "SubPlan", id: subquery, indent: inner)
    }
  }

  private mutating func define(_ plan: Plan) throws {
    switch plan.operation {
    case .project(let projections), .projectSet(let projections):
      for projection in projections {
        deparser.definitions[projection.column] = String(try deparser.text(projection.value).prefix(1_000))
      }
    case .aggregate(_, let calls), .window(_, let calls):
      for call in calls { deparser.definitions[call.column] = try text(of: call) }
    default: break
    }
  }

  private func text(of call: AggregateCall) throws -> String {
    let arguments = call.arguments.isEmpty && call.function.name == "count" ? "*" : try deparser.list(call.arguments)
    return "\(BoundRoutine.displayName(of: call.function))(\(call.isDistinct ? "DISTINCT " : "")\(arguments))"
  }

  private func describe(_ plan: Plan) throws -> (title: String, details: [String]) {
    func names(_ columns: [ColumnID]) -> String { columns.map(deparser.name).joined(separator: ", ") }
    switch plan.operation {
    case .values(_, let rows):
      return (rows.count > 1 ? "Values Scan" : "Result", rows.isEmpty ? ["One-Time Filter: false"] : [])
    case .scan(let scan) where scan.partitions != nil:
      return (
        "\(scan.pruning?.order.isEmpty == false ? "Merge Append" : "Append") on \(Quoting.identifier(scan.table.name))",
        []
      )
    case .scan(let scan): return try describe(scan)
    case .catalogScan(let scan): return try describe(scan)
    case .functions(let calls, _):
      return ("Function Scan on \(calls[0].call.function.map(BoundRoutine.displayName) ?? "expression")", [])
    case .filter, .barrier, .project: return ("Result", [])
    case .projectSet: return ("ProjectSet", [])
    case .join(let join):
      let keys = try join.keys.map { "(\(try deparser.text($0.left)) = \(try deparser.text($0.right)))" }
      let method = !join.lookups.isEmpty ? "Index" : join.keys.isEmpty || join.isLateral ? "Nested Loop" : "Hash"
      let kinds: [JoinKind: String] = [
        .left: " Left Join", .full: " Full Join", .semi: " Semi Join", .anti: " Anti Join",
      ]
      let title = method + (kinds[join.kind] ?? (method == "Nested Loop" ? "" : " Join"))
      let filter = join.conditions.isEmpty ? [] : ["Join Filter: " + (try deparser.text(.all(join.conditions)))]
      return (title, (keys.isEmpty ? [] : ["Join Cond: " + keys.joined(separator: " AND ")]) + filter)
    case .hashedRows(let node):
      let keys = try node.keys.map { "(\(try deparser.text($0.inner)) = \(try deparser.text($0.outer)))" }
      let filter = node.conditions.isEmpty ? [] : ["Hash Filter: " + (try deparser.text(.all(node.conditions)))]
      let title = node.lookups.isEmpty ? "Hashed Rows" : "Batched Rows"
      return (title, ["Hash Cond: " + keys.joined(separator: " AND ")] + filter)
    case .aggregate(let keys, _):
      return keys.isEmpty ? ("Aggregate", []) : ("HashAggregate", ["Group Key: " + names(keys)])
    case .window: return ("WindowAgg", [])
    case .sort(let keys):
      let list = keys.map {
        deparser.name(of: $0.column) + ($0.isDescending ? " DESC" : "")
          + ($0.nullsFirst == $0.isDescending ? "" : $0.nullsFirst ? " NULLS FIRST" : " NULLS LAST")
      }
      return ("Sort", ["Sort Key: " + list.joined(separator: ", ")])
    case .distinct(let keys, _): return ("Unique", ["Key: " + names(keys)])
    case .limit: return ("Limit", [])
    case .setOperation(.union, isAll: true, _): return ("Append", [])
    case .setOperation(let kind, let isAll, _):
      return ("HashSetOp \(kind.rawValue.prefix(1))\(kind.rawValue.dropFirst().lowercased())\(isAll ? " All" : "")", [])
    case .recursion: return ("Recursive Union", [])
    case .workTable: return ("WorkTable Scan", [])
    case .commonTable(let table, _): return ("CTE Scan on \(table.name)", [])
    case .lock: return ("LockRows", [])
    case .modify(let change):
      let conflict = change.onConflict.map { ["Conflict Resolution: \($0.values == nil ? "NOTHING" : "UPDATE")"] }
      return (
        "\(change.verb.prefix(1))\(change.verb.dropFirst().lowercased()) on \(Quoting.identifier(change.table.name))",
        conflict ?? []
      )
    }
  }

  /// Lists the partitions that the constants and the parameters leave. Each run may prune further ones.
  private func describeLeaves(of scan: Scan, _ tree: PartitionTree) throws -> [String] {
    var lines: [String] = []
    for leaf in try PartitionPruner.leaves(of: scan, tree, parameters: parameters, context) {
      try context.checkInterrupt()
      var own = try LeafScanPlanner(tree).scan(of: leaf, for: scan, context)
      own.alias = leaf.name
      let (title, details) = try describe(own)
      lines += ["->  " + title] + details.map { "      " + $0 }
    }
    return lines
  }

  private func describe(_ scan: CatalogScan) throws -> (title: String, details: [String]) {
    let table = scan.relation.identity.name
    guard !scan.lookups.isEmpty else { return ("Catalog Scan on \(table)", []) }
    let conditions = try scan.lookups.map { lookup in
      let value = try deparser.text(lookup.value)
      return "(\(deparser.name(of: lookup.column)) = \(lookup.isList ? "ANY (\(value))" : value))"
    }
    return ("Catalog Lookup on \(table)", ["Lookup Cond: " + conditions.joined(separator: " OR ")])
  }

  private func describe(_ scan: Scan) throws -> (title: String, details: [String]) {
    let access = scan.access
    let table =
      Quoting.identifier(scan.table.name) + (scan.alias == scan.table.name ? "" : " " + Quoting.identifier(scan.alias))
    guard let index = access.index ?? (access.isWhole && !access.isBackward ? nil : scan.table.primaryKey) else {
      return ("Seq Scan on \(table)", [])
    }
    let details = access.conditions.isEmpty ? [] : ["Index Cond: " + (try deparser.text(.all(access.conditions)))]
    return (
      "Index \(scan.isIndexOnly ? "Only " : "")Scan\(access.isBackward ? " Backward" : "") using \(Quoting.identifier(index.name)) on \(table)",
      details
    )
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
