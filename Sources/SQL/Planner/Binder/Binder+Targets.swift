import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

/// The relation that an INSERT, an UPDATE or a DELETE names, in terms of the one that it changes (Docs/Decisions/0128).
///
/// The latter is the *base*: a table, or a view with an INSTEAD OF trigger. Between them may be automatically updatable views, each
/// of which renames or computes columns, and adds conditions.
struct ModificationTarget {
  /// Describes the base. For a view, it is not part of any plan.
  var scan: Scan
  let isBaseView: Bool
  /// All rows of the base, with the named relation's columns as expressions over them.
  var source: BoundSource
  /// The relations from the base up to the named one.
  var relations: [Relation]
  var conditions: [Expression] = []
  /// Set if a view has a default for a column that takes no value, so that every INSERT fails.
  var defaultError: SQLError?
  /// The conditions below a security barrier. Unlike the others, they are already in the plan of `source`.
  var securedConditions: [Expression] = []
  /// One for each of `relations`.
  var usedColumns: [UsedColumns] = []
  var checks: [(view: String, condition: Expression)] = []
  /// For an INSERT: the condition of each view, from the base up. A row that ON CONFLICT updates comes from no scan, and must pass them.
  var conflictChecks: [PolicyCheck] = []

  var isThroughView: Bool { relations.count > 1 }

  /// Returns the position in the base of a column of the named relation, or nil if the column is computed.
  func position(of output: Output) -> Int? { output.value.column.flatMap { scan.columns.firstIndex(of: $0) } }

  /// The positions in the base of the named relation's columns, up to the first that is computed or repeated.
  var leadingPositions: [Int] {
    var positions: [Int] = []
    for output in source.visible {
      guard let position = position(of: output), !positions.contains(position) else { break }
      positions.append(position)
    }
    return positions
  }

  /// Returns the base's name for an assigned column. Throws 42703, or 0A000 for a computed one.
  func baseName(of name: Syntax.Name) throws -> Syntax.Name {
    guard isThroughView, let view = relations.last?.asTable else { return name }
    guard let position = position(of: source.visible[try view.position(of: name)]) else {
      throw SQLError(
        .featureNotSupported, "cannot change column \"\(name.name)\" of view \"\(view.name)\"",
        detail: "Only the columns that a view takes unchanged from its base relation are updatable.")
    }
    return Syntax.Name(name: scan.table.columns[position].name, location: name.location)
  }

  /// Replaces the defaults of the base's columns with those of the named view. In an UPDATE, DEFAULT never means that of a relation below.
  /// As in PostgreSQL, a view's column also has the default of its domain.
  mutating func useDefaults(of view: ViewDescriptor, for event: TriggerEvent, _ binder: Binder) {
    for (column, output) in zip(view.columns, source.visible) {
      guard column.defaultValue != nil || event == .update else {
        if binder.domainDefault(of: column.type) != nil, let position = position(of: output) {
          scan.table.columns[position].defaultValue = nil
        }
        continue
      }
      guard let position = position(of: output) else {
        defaultError = SQLError(
          .featureNotSupported, "cannot insert into column \"\(column.name)\" of view \"\(view.name)\"")
        continue
      }
      guard scan.table.columns[position].identity != .always, scan.table.columns[position].generation == nil else {
        defaultError = scan.table.columns[position].givenValueError
        continue
      }
      scan.table.columns[position].defaultValue = column.defaultValue
      scan.table.columns[position].identity = nil
    }
  }

  func forBase(_ assignments: [Syntax.Assignment]) throws -> [Syntax.Assignment] {
    guard isThroughView else { return assignments }
    return try assignments.map { original in
      var assignment = original
      assignment.columns = try original.columns.map(baseName)
      return assignment
    }
  }

  /// Returns the named relation's columns for another row of the base. A subquery cannot be redirected, and is left out.
  func columns(over row: [Expression]) -> [Output] {
    source.visible.filter { !$0.value.hasSubquery }.map { output in
      var value = output.value.replacing { node in
        node.column.flatMap { scan.columns.firstIndex(of: $0) }.map { row[$0] }
      }
      value.access = output.value.access
      return Output(name: output.name, value: value)
    }
  }

  /// Whether an expression uses a column of the named relation, which needs the privilege SELECT.
  func isRead(by expression: Expression) -> Bool {
    let used = expression.freeColumns
    guard used.isDisjoint(with: scan.columns) else { return true }
    // Only `ctid` uses the stored row. WHERE CURRENT OF uses the key, and needs no such privilege.
    if !used.isEmpty, used.contains(scan.rowColumn) || used.contains(scan.versionColumn) { return true }
    if let tree = scan.partitions, used.contains(tree.tableOID) { return true }
    // A view's column can also be computed from something other than the base.
    return isThroughView && source.visible.contains { $0.value.freeColumns.isEmpty }
      && expression.contains { node in node.subquery != nil || source.visible.contains { $0.value == node } }
  }
}

extension Binder {
  /// With `isChecked`, a view above has a cascaded check option. With `isRead`, even an INSERT needs the existing rows. Throws 55000
  /// for a view that is not updatable.
  func target(
    _ relation: Relation, isOnly: Bool, for event: TriggerEvent, alias: String?, in scope: Scope,
    isChecked: Bool = false,
    isRead: Bool = false
  ) throws -> ModificationTarget {
    if case .view(let view) = relation, !view.hasInsteadOfTrigger(for: event) {
      viewOwners.append(.role(view.owner))
      return try writtenBy([.role(view.owner)]) {
        try target(through: view, for: event, alias: alias, in: scope, isChecked: isChecked, isRead: isRead)
      }
    }
    guard let table = relation.asTable, table.materialized == nil else {
      throw SQLError.notUpdatable(view?.name ?? relation.identity.name, event)
    }
    var source = try scan(
      table, alias.map { Syntax.Alias(name: $0, columns: []) }, withInheritors: !isOnly && (event != .insert || isRead),
      in: scope)
    guard let scan = source.ranges[0].scan else { preconditionFailure("the range of a table has its scan") }
    if case .view(let view) = relation, event != .insert || isRead {
      let (plan, ids) = try expand(view, as: scan.alias, depth: scope.depth)
      source.plan = plan.projecting(zip(scan.columns, ids).map { Projection(column: $0, value: reference($1)) })
    }
    return security.columns.tracking(
      ModificationTarget(scan: scan, isBaseView: relation.kind == .view, source: source, relations: [relation]))
  }

  private func target(
    through named: ViewDescriptor, for event: TriggerEvent, alias: String?, in outer: Scope, isChecked: Bool,
    isRead: Bool
  )
    throws -> ModificationTarget
  {
    try countRelation()
    let enclosing = exchange(&view, with: named)
    defer { view = enclosing }
    context.charge(work: Parser.work(bytes: named.text.utf8.count))
    guard let (select, name, innerAlias) = try ViewDescriptor.selection(in: Parser.query(text: named.text)) else {
      throw SQLError.notUpdatable(named.name, event)
    }
    let scope = Scope(level: Scope.Level(depth: outer.depth))
    let (inner, reference) = try relation(name, hasAlias: innerAlias != nil)
    var target = try target(
      inner, isOnly: name.isOnly, for: event, alias: innerAlias?.name ?? name.name, in: scope,
      isChecked: isChecked || named.checkOption == .cascaded, isRead: isRead)
    let source = try naming(target.source, of: inner, reference, name, innerAlias)
    scope.add(source.ranges, visible: source.visible)
    let values: [Expression] = try bind(select.targets, in: scope, clause: .select).map {
      try resolvingUnknown($0.value)
    }
    guard values.count == named.columns.count else { throw SQLError.invalidCatalog }
    guard scope.level.aggregates.isEmpty, scope.level.windows.isEmpty, !values.contains(where: { $0.returnsSet }),
      event == .delete || values.contains(where: { $0.column != nil })
    else { throw SQLError.notUpdatable(named.name, event) }
    let conditions = try bindCondition(select.condition, in: scope, clause: .condition)
    target.conditions += conditions
    if event == .insert, !conditions.isEmpty {
      target.conflictChecks.append(
        PolicyCheck(subject: .existing, origin: .view(named.name), condition: .all(conditions)))
    }
    if isChecked || named.checkOption != nil, event != .delete, !conditions.isEmpty {
      // The subqueries of a check are its own, because the scan's are planned for other rows.
      target.checks.append((named.name, .all(try bindCondition(select.condition, in: scope, clause: .condition))))
    }
    var range = Scope.Range(
      alias: alias ?? named.name, columns: zip(named.columns, values).map { Output(name: $0.name, value: $1) })
    range.relation = named.oid
    if alias == nil { range.schema = names.catalog.schema(named.schema)?.name }
    target.source = BoundSource(source.plan, range)
    target.relations.append(.view(named))
    target.useDefaults(of: named, for: event, self)
    if named.isSecurityBarrier {
      target.source.plan = security.barrier(over: source.plan.filtered(by: target.conditions))
      target.securedConditions += exchange(&target.conditions, with: [])
    }
    return security.columns.tracking(target)
  }

  /// Notes privileges on the named relation. The owner of each view needs the same ones on the relation below it.
  func need(_ privileges: Privileges, on target: ModificationTarget) {
    let enclosing = view
    defer { view = enclosing }
    var owners: [CodeAuthor] = []
    for (relation, used) in zip(target.relations, target.usedColumns).reversed() {
      writtenBy(owners) { need(privileges, on: relation, columns: used) }
      guard case .view(let above) = relation else { continue }
      view = above
      owners.append(.role(above.owner))
    }
  }

  /// Returns whether each column of a relation can be assigned, or nil if the relation cannot be changed in this way.
  package func updatableColumns(of relation: Relation, for event: TriggerEvent, countsTriggers: Bool) throws -> [Bool]?
  {
    security.appliesPolicies = false
    var examined = relation
    if !countsTriggers, case .view(var view) = relation {
      view.triggers = []
      examined = .view(view)
    }
    do {
      let target = try target(examined, isOnly: true, for: event, alias: nil, in: Scope())
      if !countsTriggers, target.isBaseView,
        try updatableColumns(of: target.relations[0], for: event, countsTriggers: false) == nil
      {
        return nil
      }
      return target.source.visible.map { target.position(of: $0) != nil }
    } catch let error as SQLError where error.state == .objectNotInPrerequisiteState { return nil }
  }
}

extension SQLError {
  fileprivate static func notUpdatable(_ view: String, _ event: TriggerEvent) -> SQLError {
    let action: String = event == .insert ? "insert into" : event == .delete ? "delete from" : "update"
    return SQLError(
      .objectNotInPrerequisiteState, "cannot \(action) view \"\(view)\"",
      detail: "Only a view that selects rows and columns of a single table or view is automatically updatable.",
      hint: "Create an INSTEAD OF \(event.rawValue) trigger on the view.")
  }
}

extension ViewDescriptor {
  /// Returns the parts of a query that has the clauses of an automatically updatable view.
  package static func selection(in query: Syntax.Query) -> (
    select: Syntax.Select, name: Syntax.Name, alias: Syntax.Alias?
  )? {
    guard query.with == nil, query.limit == nil, query.offset == nil, case .select(let select) = query.body,
      select.distinct == nil,
      select.groups.isEmpty, select.having == nil, select.windows.isEmpty, select.from.count == 1,
      case .table(let name, let alias) = select.from[0]
    else { return nil }
    return (select, name, alias)
  }
}
