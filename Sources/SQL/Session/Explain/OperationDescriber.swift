import FSSQLCatalog
import FSSQLPlanner
import FSSQLTypes

/// Describes one operation of a plan, without its inputs and its numbers.
///
/// A node's type is the closest one that PostgreSQL has, because plan viewers know only those. Its title can be FileStore's own.
struct OperationDescriber {
  let deparser: Deparser
  let isVerbose: Bool

  func describe(_ plan: Plan) throws -> ExplainNode {
    switch plan.operation {
    case .values(_, let rows, _):
      return ExplainNode(
        rows.count > 1 ? "Values Scan" : "Result", details: rows.isEmpty ? [.text("One-Time Filter", "false")] : [])
    case .scan(let scan) where scan.partitions != nil:
      return node(scan.pruning?.order.isEmpty == false ? "Merge Append" : "Append", on: scan.table)
    case .scan(let scan): return try describe(scan)
    case .catalogScan(let scan): return try describe(scan)
    case .functions(let calls, _):
      let name = calls[0].call.function.map(BoundRoutine.displayName) ?? "expression"
      return ExplainNode(
        "Function Scan", title: "Function Scan on \(name)",
        attributes: [.text("Function Name", name), .text("Alias", name)],
        details: isVerbose ? [.text("Function Call", try deparser.list(calls.map { $0.call }))] : [])
    case .filter, .barrier, .project: return ExplainNode("Result")
    case .projectSet: return ExplainNode("ProjectSet")
    case .join(let join): return try describe(join)
    case .hashedRows(let hashed):
      let keys = try equalities(hashed.keys.map { ($0.inner, $0.outer) })
      return ExplainNode(
        "Hash", title: hashed.lookups.isEmpty ? "Hashed Rows" : "Batched Rows",
        details: try [.text("Hash Cond", keys)] + condition("Hash Filter", hashed.conditions))
    case .aggregate(let keys, _) where plan.presortedKeys > 0:
      let names = keys.map(deparser.name)
      return ExplainNode(
        "Aggregate", title: "GroupAggregate",
        attributes: [.text("Strategy", "Sorted"), .text("Partial Mode", "Simple")],
        details: [.list("Group Key", names), .list("Presorted Key", Array(names[..<plan.presortedKeys]))])
    case .aggregate(let keys, _):
      return ExplainNode(
        "Aggregate", title: keys.isEmpty ? "Aggregate" : "HashAggregate",
        attributes: [.text("Strategy", keys.isEmpty ? "Plain" : "Hashed"), .text("Partial Mode", "Simple")],
        details: keys.isEmpty ? [] : [.list("Group Key", keys.map(deparser.name))])
    case .window: return ExplainNode("WindowAgg")
    case .sort(let keys) where plan.presortedKeys > 0:
      let presorted = keys[..<plan.presortedKeys].map { deparser.name(of: $0.column) }
      return ExplainNode(
        "Incremental Sort", details: [.list("Sort Key", keys.map(sortKey)), .list("Presorted Key", presorted)])
    case .sort(let keys): return ExplainNode("Sort", details: [.list("Sort Key", keys.map(sortKey))])
    case .distinct(let keys, _): return ExplainNode("Unique", details: [.list("Key", keys.map(deparser.name))])
    case .limit: return ExplainNode("Limit")
    case .setOperation(_, _, let columns) where !columns.order.isEmpty:
      return ExplainNode("Merge Append", details: [.list("Sort Key", columns.order.map(sortKey))])
    case .setOperation(.union, isAll: true, _): return ExplainNode("Append")
    case .setOperation(let kind, let isAll, _):
      let command = capitalized(kind.rawValue) + (isAll ? " All" : "")
      return ExplainNode(
        "SetOp", title: "HashSetOp " + command, attributes: [.text("Strategy", "Hashed"), .text("Command", command)])
    case .recursion: return ExplainNode("Recursive Union")
    case .workTable: return ExplainNode("WorkTable Scan")
    case .commonTable(let table, _):
      return ExplainNode(
        "CTE Scan", title: "CTE Scan on \(table.name)",
        attributes: [.text("CTE Name", table.name), .text("Alias", table.name)])
    case .lock: return ExplainNode("LockRows")
    case .modify(let change):
      let verb = capitalized(change.verb)
      var result = node("ModifyTable", title: verb, attributes: [.text("Operation", verb)], on: change.table)
      if let conflict = change.onConflict {
        result.details = [.text("Conflict Resolution", conflict.values == nil ? "NOTHING" : "UPDATE")]
      }
      return result
    }
  }

  // MARK: - Joins

  private func describe(_ join: Join) throws -> ExplainNode {
    let method = !join.lookups.isEmpty ? "Index" : join.keys.isEmpty || join.isLateral ? "Nested Loop" : "Hash"
    var kind = capitalized(String(describing: join.kind))
    if join.hashesLeft, join.kind != .full { kind = join.kind == .left ? "Right" : "Right " + kind }
    let suffix = join.kind != .inner ? " \(kind) Join" : method == "Nested Loop" ? "" : " Join"
    var result = ExplainNode(
      method == "Hash" ? "Hash Join" : "Nested Loop", title: method + suffix, attributes: [.text("Join Type", kind)])
    if !join.keys.isEmpty {
      let keys = try equalities(join.keys.map { ($0.left, $0.right) })
      let name = method == "Hash" ? "Hash Cond" : "Join Cond"
      result.details = [ExplainProperty(name: name, value: .text(keys), line: "Join Cond: " + keys)]
    }
    result.details += try condition("Join Filter", join.conditions)
    return result
  }

  private func equalities(_ pairs: [(Expression, Expression)]) throws -> String {
    try pairs.map { "(\(try deparser.text($0)) = \(try deparser.text($1)))" }.joined(separator: " AND ")
  }

  // MARK: - Scans

  func describe(_ scan: Scan) throws -> ExplainNode {
    let access = scan.access
    if access.storedKey != nil, !access.conditions.isEmpty {
      var result = node("Tid Scan", on: scan.table, alias: scan.alias)
      result.details = try condition("TID Cond", access.conditions)
      return result
    }
    if access.combination != nil {
      var result = node("Bitmap Heap Scan", on: scan.table, alias: scan.alias)
      result.details = try condition("Recheck Cond", access.conditions)
      result.add(try describe(part: access, of: scan.table), as: "Outer")
      return result
    }
    let isIndexScanByHint = scan.constraint?.allowsSequential == false && scan.followsHints
    guard
      let index = access.index
        ?? (access.isWhole && !access.isBackward && !isIndexScanByHint ? nil : scan.table.primaryKey)
    else {
      return node("Seq Scan", on: scan.table, alias: scan.alias)
    }
    let type = scan.isIndexOnly ? "Index Only Scan" : "Index Scan"
    var result = node(
      type, title: "\(type)\(access.isBackward ? " Backward" : "") using \(Quoting.identifier(index.name))",
      attributes: [
        .text("Scan Direction", access.isBackward ? "Backward" : "Forward"), .text("Index Name", index.name),
      ],
      on: scan.table, alias: scan.alias)
    result.details = try condition("Index Cond", access.conditions)
    if let column = access.prefix.firstIndex(where: { $0.isSkipped }) {
      let name = scan.table.columns[scan.table.position(ofColumn: index.columns[column].id)].name
      result.details.append(.text("Skipped Key", Quoting.identifier(name)))
    }
    if let distance = access.nearest?.distance ?? access.ranking?.distance {
      result.details += try condition("Order By", [distance])
    }
    return result
  }

  /// Describes how the keys of rows are found. The names are those of PostgreSQL, although the keys are a sorted list.
  private func describe(part access: Access, of table: TableDescriptor) throws -> ExplainNode {
    if let combination = access.combination {
      if combination.parts.count == 1 { return try describe(part: combination.parts[0], of: table) }
      var result = ExplainNode(combination.kind == .union ? "BitmapOr" : "BitmapAnd")
      for part in combination.parts { result.add(try describe(part: part, of: table), as: "Member") }
      return result
    }
    let name = (access.index ?? table.primaryKey)?.name ?? table.name
    return ExplainNode(
      "Bitmap Index Scan", title: "Bitmap Index Scan on \(Quoting.identifier(name))",
      attributes: [.text("Index Name", name)],
      details: try condition("Index Cond", access.conditions))
  }

  private func describe(_ scan: CatalogScan) throws -> ExplainNode {
    let table = scan.relation.identity.name
    let attributes: [ExplainProperty] = [.text("Relation Name", table), .text("Alias", table)]
    guard !scan.lookups.isEmpty else {
      return ExplainNode("Seq Scan", title: "Catalog Scan on \(table)", attributes: attributes)
    }
    let conditions = try scan.lookups.map { lookup in
      let value = try deparser.text(lookup.value)
      return "(\(deparser.name(of: lookup.column)) = \(lookup.isList ? "ANY (\(value))" : value))"
    }
    return ExplainNode(
      "Custom Scan", title: "Catalog Lookup on \(table)",
      attributes: [.text("Custom Plan Provider", "Catalog Lookup")] + attributes,
      details: [.text("Lookup Cond", conditions.joined(separator: " OR "))])
  }

  /// Returns a node that reads or writes a table.
  private func node(
    _ type: String, title: String? = nil, attributes: [ExplainProperty] = [], on table: TableDescriptor,
    alias: String? = nil
  ) -> ExplainNode {
    var result = ExplainNode(type, title: title, attributes: attributes + [.text("Relation Name", table.name)])
    result.title += " on "
    if isVerbose, let schema = deparser.context.cachedNames.catalog.schema(table.schema)?.name {
      result.title += Quoting.identifier(schema) + "."
      result.attributes.append(.text("Schema", schema))
    }
    result.title += Quoting.identifier(table.name)
    if let alias, alias !== table.name { result.title += " " + Quoting.identifier(alias) }
    result.attributes.append(.text("Alias", alias ?? table.name))
    return result
  }

  // MARK: - Expressions

  /// Describes the conditions that are checked for the rows of a node, and the work that its shards do.
  func describe(filters all: [Expression], over plan: Plan) throws -> [ExplainProperty] {
    guard case .scan(let scan) = plan.operation else { return try condition("Filter", all) }
    var filters = all
    // An index finds only a part of a pattern.
    let patterns = scan.access.search == nil ? ["~~", "~", "^@", "starts_with"] : ["~~"]
    let indexed = scan.partitions == nil ? scan.access.conditions + scan.access.impliedConditions : []
    filters.removeAll { indexed.contains($0) && !patterns.contains($0.function?.name ?? "") }
    // The partitions show their own pushdown.
    guard scan.partitions == nil else { return try condition("Filter", filters) }
    let pushed = scan.pushdown?.conditions ?? []
    var details = try condition("Shard Filter", filters.filter(pushed.contains))
    details += try condition("Filter", filters.filter { !pushed.contains($0) })
    return try details + aggregates(of: scan)
  }

  /// Describes the work that the shards of a partition do.
  func describe(pushdown scan: Scan) throws -> [ExplainProperty] {
    let pushed = (scan.pushdown?.conditions ?? []).filter { !scan.access.conditions.contains($0) }
    return try condition("Shard Filter", pushed) + aggregates(of: scan)
  }

  private func aggregates(of scan: Scan) throws -> [ExplainProperty] {
    guard let partials = scan.pushdown?.aggregation?.partials else { return [] }
    return [.list("Shard Aggregate", partials.isEmpty ? ["keys"] : try partials.map { try text(of: $0.call) })]
  }

  /// Returns no property for an empty list.
  private func condition(_ name: String, _ conjuncts: [Expression]) throws -> [ExplainProperty] {
    conjuncts.isEmpty ? [] : [.text(name, try deparser.text(.all(conjuncts)))]
  }

  func text(of call: AggregateCall) throws -> String {
    let arguments = call.arguments.isEmpty && call.function.name == "count" ? "*" : try deparser.list(call.arguments)
    return "\(BoundRoutine.displayName(of: call.function))(\(call.isDistinct ? "DISTINCT " : "")\(arguments))"
  }

  private func sortKey(_ key: SortColumn) -> String {
    let nulls = key.nullsFirst == key.isDescending ? "" : key.nullsFirst ? " NULLS FIRST" : " NULLS LAST"
    return deparser.name(of: key.column) + (key.isDescending ? " DESC" : "") + nulls
  }

  private func capitalized(_ word: String) -> String { word.prefix(1).uppercased() + word.dropFirst().lowercased() }
}
