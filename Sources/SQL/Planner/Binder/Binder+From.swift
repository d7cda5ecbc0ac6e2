import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

// The FROM clause.

/// The rows and the names that items in FROM provide.
struct BoundSource {
  var plan: Plan
  var ranges: [Scope.Range]
  var visible: [Output]
  /// The join conditions that every row satisfies.
  var conditions: [Expression] = []

  init(_ plan: Plan, _ range: Scope.Range) { (self.plan, ranges, visible) = (plan, [range], range.columns) }
}

extension Binder {
  /// Binds a list of items as a cross join, optionally after an item that is already bound.
  func bind(_ items: [Syntax.Source], after first: BoundSource? = nil, in scope: Scope) throws -> BoundSource? {
    try items.reduce(first) { left, item in
      // The table of an UPDATE or a DELETE is not visible to lateral items.
      let preceding = left.map {
        (
          ranges: Array($0.ranges.dropFirst(first?.ranges.count ?? 0)),
          visible: Array($0.visible.dropFirst(first?.visible.count ?? 0))
        )
      }
      let right = try bind(
        item, in: scope, lateral: preceding.map { scope.extended(with: $0.ranges, visible: $0.visible) } ?? scope)
      guard var result = left else { return right }
      try Scope.checkAliases(result.ranges, right.ranges)
      result.plan = Plan(.join(Join(kind: .inner, conditions: [])), result.plan, right.plan)
      (result.ranges, result.visible, result.conditions) = (
        result.ranges + right.ranges, result.visible + right.visible, result.conditions + right.conditions
      )
      return result
    }
  }

  /// `lateral` is `scope` with the items to the left.
  private func bind(_ item: Syntax.Source, in scope: Scope, lateral: Scope) throws -> BoundSource {
    try countRelation()
    switch item {
    case .table(let name, let alias): return try table(name, alias, in: scope)
    case .sample(let name, let alias, let sample):
      return try TableSampler.sample(
        bind(.table(name, alias), in: scope, lateral: lateral), by: sample, in: lateral, self)
    case .subquery(let query, let alias, let isLateral):
      inheritedLock = scope.level.lock(for: alias.name)
      scope.level.clause = .from
      let (plan, outputs) = try materialize(
        bind(query, in: isLateral ? lateral : scope), as: alias.name.isEmpty ? FromItem.unnamedSubquery : alias.name,
        depth: scope.depth)
      var source = BoundSource(plan, try range(outputs, named: alias.name, alias))
      source.ranges[0].isSubquery = true
      return source
    case .functions(let calls, let alias, let hasOrdinality):
      return try functions(calls, alias, hasOrdinality: hasOrdinality, in: lateral)
    case .jsonTable(let syntax, let alias):
      let call = try JSONTableBinder.call(syntax, self, in: lateral)
      let ids = call.fields.map {
        newColumn($0.name, of: alias?.name ?? "json_table", type: $0.type, modifier: $0.modifier, depth: scope.depth)
      }
      return BoundSource(Plan(.functions([(call, ids)], ordinality: nil)), try range(ids, named: "json_table", alias))
    case .join(let join): return try bind(join, in: scope, lateral: lateral)
    }
  }

  private func range(_ ids: [ColumnID], named name: String, _ alias: Syntax.Alias?) throws -> Scope.Range {
    Scope.Range(
      alias: alias?.name ?? name,
      columns: try Self.rename(ids.map { Output(name: columns[$0].name, value: reference($0)) }, alias))
  }

  static func rename(_ outputs: [Output], _ alias: Syntax.Alias?) throws -> [Output] {
    guard let alias, !alias.columns.isEmpty else { return outputs }
    guard alias.columns.count <= outputs.count else {
      throw SQLError(
        .invalidColumnReference,
        "table \"\(alias.name)\" has \(outputs.count) columns available but \(alias.columns.count) columns specified")
    }
    return outputs.enumerated().map {
      Output(name: $0 < alias.columns.count ? alias.columns[$0] : $1.name, value: $1.value)
    }
  }

  // MARK: - Tables

  private func table(_ name: Syntax.Name, _ alias: Syntax.Alias?, in scope: Scope) throws -> BoundSource {
    // In a view of release 1.0, a name can mean a table although a later query of WITH RECURSIVE has that name.
    let isRelation = name.schema != nil || view?.references.contains { $0.location == name.location } == true
    for owner in scope.chain where !isRelation {
      guard let query = owner.queries.first(where: { $0.name === name.name }) else { continue }
      guard !query.isIncomplete || query === owner.currentQuery else {
        throw SQLError.unsupported("mutual recursion between queries of WITH", at: name.location)
      }
      try define(query, in: owner)
      return try read(instance(of: query, in: owner), alias, at: name.location, in: scope)
    }
    if let table = transitionTable(named: name) {
      let plan = plan(reading: table, as: alias?.name ?? name.name, depth: scope.depth)
      return BoundSource(plan, try range(plan.newColumns, named: name.name, alias))
    }
    let (relation, reference) = try relation(name, hasAlias: alias != nil)
    let used = UsedColumns()
    need(.select, on: relation, columns: used)
    var source = try read(relation, written: name, as: alias?.name ?? name.name, in: scope)
    security.columns.track(&source, of: relation, in: used)
    try PolicyBinder(source.ranges[0].scan, self)?.restrict(&source.plan, to: [.select])
    return try naming(source, of: relation, reference, name, alias)
  }

  /// Gives the columns of a relation in FROM the names by which the query knows them.
  func naming(
    _ original: BoundSource, of relation: Relation, _ reference: ViewDescriptor.Reference?, _ name: Syntax.Name,
    _ alias: Syntax.Alias?
  ) throws -> BoundSource {
    var source = original
    var outputs = source.visible
    source.ranges[0].scan?.partitions?.applyOnly(of: name)
    source.ranges[0].rowFields = outputs
    source.ranges[0].relation = relation.identity.oid
    if let frozen = reference?.columns {
      // A column that was dropped since is not used, but still counts for a list of aliases.
      let current = Dictionary(zip(relation.columns.map(\.id), outputs.map(\.value))) { first, _ in first }
      outputs = frozen.map { Output(name: $0.name, value: current[$0.id] ?? Expression(.null, type: .text)) }
    }
    source.visible = try Self.rename(outputs, alias)
    source.ranges[0].columns = source.visible
    let schema = reference == nil ? nil : name.schema
    source.ranges[0].schema = alias == nil ? schema ?? names.catalog.schema(relation.identity.schema)?.name : nil
    return source
  }

  private func read(_ relation: Relation, written: Syntax.Name, as name: String, in scope: Scope) throws -> BoundSource
  {
    switch relation {
    case .table(let table):
      return try scan(table, Syntax.Alias(name: name, columns: []), withInheritors: !written.isOnly, in: scope)
    case .index(let index, _): throw SQLError(.wrongObjectType, "\"\(index.name)\" is an index", at: written.location)
    case .view(let view):
      if let lock = scope.level.lock(for: name) {
        need(.update, on: relation, columns: UsedColumns())
        inheritedLock = lock
      }
      let (plan, ids) = try expand(view, as: name, depth: scope.depth)
      var source = BoundSource(plan, try range(ids, named: name, nil))
      source.ranges[0].isSubquery = true
      return source
    case .system, .sequence:
      if case .system = relation { readsSystemTables = true }
      let ids = relation.columns.map { column in
        var type = column.type
        if type == .xid, followsPreviousRelease { type = relation.identity.name == "pg_stat_activity" ? .int8 : .oid }
        return newColumn(column.name, of: name, type: type, depth: scope.depth)
      }
      let tableOID = newColumn("tableoid", of: name, type: .oid, depth: scope.depth)
      let scan = Plan(
        .catalogScan(CatalogScan(relation: relation, columns: ids + [tableOID], positions: Array(ids.indices))))
      var source = BoundSource(scan, try range(ids, named: name, nil))
      source.ranges[0].tableOID = tableOID
      return source
    }
  }

  func scan(_ table: TableDescriptor, _ alias: Syntax.Alias?, withInheritors: Bool = false, in scope: Scope) throws
    -> BoundSource
  {
    referencedTables.append(table.oid)
    let name = alias?.name ?? table.name
    var scan = Scan(
      table: table, alias: name, columns: newColumns(of: table, alias: name, depth: scope.depth),
      hidden: HiddenColumns(
        key: newHiddenColumn("key", type: .bytea, depth: scope.depth),
        row: newHiddenColumn("row", type: .bytea, depth: scope.depth),
        version: newHiddenColumn("version", type: .int8, depth: scope.depth)))
    let isHierarchy = withInheritors && table.hasChildren
    if isHierarchy {
      scannedParents.append(table)
      // The table's indexes say nothing about the rows of its inheritors. Each leaf chooses among its own.
      scan.addStatistics(ofHierarchyIn: names.catalog.stored)
    } else {
      scan.indexes = try table.allIndexes.filter(\.isValid).map { try rule(for: $0, of: table, columns: scan.columns) }
      scan.addStatistics(self)
    }
    if table.isPartitioned || isHierarchy {
      scan.partitions = try PartitionTree(table, columns: scan.columns, alias: name, depth: scope.depth, self)
    }
    try PolicyBinder.select(for: scan, self)
    var range = try range(scan.columns, named: name, alias)
    (range.scan, range.schema) = (scan, alias == nil ? names.catalog.schema(table.schema)?.name : nil)
    return BoundSource(Plan(.scan(scan)), range)
  }

  private func read(_ query: Scope.NamedQuery, _ alias: Syntax.Alias?, at location: Int, in scope: Scope) throws
    -> BoundSource
  {
    let ids = query.columns.map {
      newColumn($0.name, of: alias?.name ?? query.name, like: $0.value, depth: scope.depth)
    }
    let plan: Plan
    switch query.state {
    case .bound(let table):
      table.references += 1
      plan = Plan(.commonTable(table, ids))
    case .workTable(let id, references: 0):
      query.state = .workTable(id, references: 1)
      if let traversal = query.traversal {
        guard traversal.depth == scope.depth, scope.chain.compactMap({ $0.currentQuery }).first === query else {
          throw SQLError.unsupported("SEARCH or CYCLE with the recursive reference in a subquery", at: location)
        }
        scope.level.carriedColumns = Array(ids.suffix(traversal.columnCount))
      }
      plan = Plan(.workTable(id, ids))
    case .workTable:
      throw SQLError(
        .invalidRecursion, "recursive reference to query \"\(query.name)\" must not appear more than once", at: location
      )
    case .unbound: preconditionFailure("a query is defined before it is read")
    case .beingDefined:
      throw SQLError(
        .invalidRecursion,
        "recursive query \"\(query.name)\" does not have the form non-recursive-term UNION [ALL] recursive-term",
        at: location)
    case .withoutResult:
      throw SQLError(
        .featureNotSupported, "WITH query \"\(query.name)\" does not have a RETURNING clause", at: location)
    }
    return BoundSource(plan, try range(ids, named: query.name, alias))
  }

  // MARK: - Functions

  private func functions(_ syntax: [Syntax.TableFunction], _ alias: Syntax.Alias?, hasOrdinality: Bool, in scope: Scope)
    throws -> BoundSource
  {
    let item = try TableFunctionBinder(self, syntax, alias: alias?.name, hasOrdinality: hasOrdinality, in: scope)
    var range = try range(item.columns, named: item.name, alias)
    range.isScalar = range.columns.count == 1 && item.type?.isRow != true
    range.relation = item.type?.base.dependency
    return BoundSource(try item.inlinedPlan() ?? item.plan, range)
  }

  // MARK: - Joins

  private func bind(_ join: Syntax.Join, in scope: Scope, lateral: Scope) throws -> BoundSource {
    var left = try bind(join.left, in: scope, lateral: lateral)
    var right = try bind(join.right, in: scope, lateral: lateral.extended(with: left.ranges, visible: left.visible))
    try Scope.checkAliases(left.ranges, right.ranges)
    let keepsLeft = join.kind == .left || join.kind == .full
    let keepsRight = join.kind == .right || join.kind == .full
    guard !keepsRight || right.plan.freeColumns.isDisjoint(with: left.plan.outputColumns) else {
      throw SQLError(
        .invalidColumnReference, "invalid reference to FROM-clause entry",
        detail: "The combining JOIN type must be INNER or LEFT for a LATERAL reference.")
    }
    var conditions = [Expression]()
    var visible = left.visible + right.visible
    switch join.condition {
    case .none: break
    case .on(let syntax):
      conditions = try bindCondition(
        syntax, in: scope.extended(with: left.ranges + right.ranges, visible: visible), clause: .join,
        construct: "JOIN/ON")
    case .using(let names): (conditions, visible) = try merge(names, left.visible, right.visible, kind: join.kind)
    case .natural:
      let common = left.visible.map(\.name).filter { name in right.visible.contains { $0.name === name } }
      (conditions, visible) = try merge(common, left.visible, right.visible, kind: join.kind)
    }
    if keepsLeft { makeNullable(&right, depth: scope.depth) }
    if keepsRight { makeNullable(&left, depth: scope.depth) }
    var result = left
    let operation = Plan.Operation.join(Join(kind: join.kind == .right ? .left : join.kind, conditions: conditions))
    result.plan = join.kind == .right ? Plan(operation, right.plan, left.plan) : Plan(operation, left.plan, right.plan)
    (result.ranges, result.visible) = (left.ranges + right.ranges, try Self.rename(visible, join.alias))
    result.conditions += right.conditions + (join.kind == .inner ? conditions : [])
    if let alias = join.usingAlias, case .using(let names) = join.condition {
      let merged = Scope.Range(alias: alias, columns: Array(visible.prefix(names.count)), isJoin: true)
      try Scope.checkAliases(result.ranges, [merged])
      result.ranges.append(merged)
    }
    if let alias = join.alias {
      result.ranges = [Scope.Range(alias: alias.name, columns: result.visible, isSubquery: true, isJoin: true)]
    }
    return result
  }

  /// Prepares the side of an outer join that can be missing. Each item gets a constant column, which the join replaces with null
  /// along with the others. That tells a missing row from a row of nulls. The optimizer removes the column if nothing uses it.
  private func makeNullable(_ source: inout BoundSource, depth: Int) {
    var markers: [Projection] = []
    for position in source.ranges.indices where !source.ranges[position].isNullable {
      let column = newColumn("*", of: source.ranges[position].alias, type: .bool, depth: depth)
      source.ranges[position].presence = column
      markers.append(Projection(column: column, value: Expression(.bool(true), type: .bool)))
    }
    source.plan = source.plan.projecting(markers)
    source.conditions = []
  }

  /// Returns the conditions of USING, and the join's columns, among which the merged ones come first.
  private func merge(_ names: [String], _ left: [Output], _ right: [Output], kind: JoinKind) throws -> (
    [Expression], [Output]
  ) {
    var conditions = [Expression]()
    var merged = [Output]()
    for name in names {
      let pair = try [(left, "left"), (right, "right")].map { columns, side in
        guard let value = try Scope.find(name, in: columns, at: -1) else {
          throw SQLError(
            .undefinedColumn, "column \"\(name)\" specified in USING clause does not exist in \(side) table")
        }
        security.columns.note(value)
        return value
      }
      guard !merged.contains(where: { $0.name === name }) else {
        throw SQLError(.duplicateColumn, "column name \"\(name)\" appears more than once in USING clause")
      }
      let (values, type, modifier) = try unify(pair, in: "JOIN/USING")
      conditions.append(try require(UserOperators(self).apply("=", pair), toBe: .bool, in: "JOIN/USING"))
      let value =
        kind == .full ? Expression(.coalesce, values, type: type, modifier: modifier) : values[kind == .right ? 1 : 0]
      merged.append(Output(name: name, value: value))
    }
    return (conditions, merged + (left + right).filter { !names.contains(exactly: $0.name) })
  }
}
