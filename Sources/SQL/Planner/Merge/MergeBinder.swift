import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

/// Binds MERGE as a modification whose input is the source joined with the target (Docs/Decisions/0139).
///
/// The join keeps the unmatched rows of a side if the statement has a clause for them. `MergeMarkers` tell which sides a row has.
struct MergeBinder {
  private let binder: Binder
  private let syntax: Syntax.Modification
  private let clauses: [Syntax.MergeClause]
  private let relation: Relation
  /// The event for which `target` is bound.
  private let event: TriggerEvent
  private let target: ModificationTarget
  /// Set if INSERT needs other defaults of a view than UPDATE does. Its rows are not read.
  private var insertionTarget: ModificationTarget?
  private var source: BoundSource
  /// Has the names of neither side.
  private let scope: Scope
  private var privileges: Privileges = []
  private var assignments: [Syntax.Assignment] = []
  /// The expressions that may read the target.
  private var used: [Expression] = []

  init(
    _ binder: Binder, _ syntax: Syntax.Modification, _ clauses: [Syntax.MergeClause], in parent: Scope, isTopLevel: Bool
  ) throws {
    guard syntax.with?.isRecursive != true else { throw SQLError(.syntaxError, "MERGE cannot have WITH RECURSIVE") }
    try Self.checkAreReachable(clauses)
    let outer = try binder.bind(syntax.with, in: parent, isTopLevel: isTopLevel)
    let kind = try binder.names.relation(syntax.table).kind
    guard kind == .table || kind == .index || kind == .view else {
      throw SQLError.unsupported("MERGE into the \(kind.rawValue) \"\(syntax.table.name)\"")
    }
    let relation = try binder.changedRelation(syntax.table)
    binder.references.append(.init(location: syntax.table.location, oid: relation.identity.oid))
    let scope = Scope(parent: outer)
    // The target for UPDATE has all that the other events need, apart from the defaults of INSERT.
    let events: [TriggerEvent] = clauses.compactMap(\.event)
    let event: TriggerEvent = events.contains(.update) ? .update : events.contains(.insert) ? .insert : .delete
    let target = binder.pinningColumns(
      of: try binder.target(
        relation, isOnly: syntax.table.isOnly, for: event, alias: syntax.alias, in: scope, isRead: true),
      at: syntax.table.location)
    if !target.isThroughView { target.scan.partitions?.applyOnly(of: syntax.table) }
    guard let source = try binder.bind(syntax.from, in: scope) else { preconditionFailure("MERGE has a source") }
    let alias = target.source.ranges[0].alias
    guard !source.ranges.contains(where: { $0.alias === alias }) else {
      throw SQLError(.duplicateAlias, "name \"\(alias)\" is used for both the target and the source of MERGE")
    }
    self.binder = binder
    self.syntax = syntax
    self.clauses = clauses
    self.relation = relation
    self.event = event
    self.target = target
    self.source = source
    self.scope = scope
  }

  mutating func bind() throws -> BoundQuery {
    try checkTriggersOfViews()
    let scan = target.scan
    let conditions = try binder.bindCondition(
      syntax.condition, in: scope(for: .both), clause: .join, construct: "JOIN/ON")
    var change = Modification(rules: try binder.rules(for: scan.table, columns: scan.columns))
    change.merge = try clauses.map { try action(of: $0) }
    if target.isBaseView { change.viewEvent = event } else { change.source = scan }
    change.partitions = scan.partitions
    change.mayRepeatRows = true
    change.buffersInput = true
    var rows = target.source.plan.filtered(by: target.conditions)
    if target.isBaseView { change.markers.target = mark(&rows) }
    if has(.targetOnly) { change.markers.source = markSource() }
    let outputs = try bindReturning(of: &change)
    if change.changeColumns.readsOldRow || (conditions + used).contains(where: target.isRead) {
      privileges.insert(.select)
    }
    if let insertionTarget { binder.need(.insert, on: insertionTarget) }
    binder.need(insertionTarget == nil ? privileges : privileges.subtracting(.insert), on: target)
    var visibility = target.securedConditions + target.conditions
    if let policies = PolicyBinder(scan, binder) {
      visibility = try policies.restrict(&rows, to: [.select]) + visibility
      try addChecks(of: policies, to: &change)
    }
    change.recheck = visibility + conditions
    // A concurrent change can hide a row, which then is not one without a source either.
    for (position, action) in change.actions.enumerated() where action.match == .targetOnly && !target.isBaseView {
      change.merge?[position].conditions = visibility + action.conditions
    }
    let input = join(rows, on: conditions)
    return BoundQuery(plan: try binder.plan(change, input, assignments: assignments), outputs: outputs)
  }

  // MARK: - The join

  private func has(_ match: MergeAction.Match) -> Bool { clauses.contains { $0.match == match } }

  /// Returns the names that a clause can use. The source's columns come first.
  private func scope(for match: MergeAction.Match) -> Scope {
    let sides: [BoundSource] = (match == .targetOnly ? [] : [source]) + (match == .sourceOnly ? [] : [target.source])
    return scope.extended(with: sides.flatMap { $0.ranges }, visible: sides.flatMap { $0.visible })
  }

  private func join(_ rows: Plan, on conditions: [Expression]) -> Plan {
    if has(.targetOnly), !has(.sourceOnly) {
      return Plan(.join(Join(kind: .left, conditions: conditions)), rows, source.plan)
    }
    let kind: JoinKind = has(.targetOnly) ? .full : has(.sourceOnly) ? .left : .inner
    return Plan(.join(Join(kind: kind, conditions: conditions)), source.plan, rows)
  }

  /// Adds a constant column, which an outer join replaces with null along with the others.
  private func mark(_ plan: inout Plan) -> ColumnID {
    let marker = binder.newColumn("*", type: .bool, depth: scope.depth)
    plan = plan.projecting([Projection(column: marker, value: Expression(.bool(true), type: .bool))])
    return marker
  }

  private mutating func markSource() -> ColumnID {
    var plan = source.plan
    let marker = mark(&plan)
    source.plan = plan
    for position in source.ranges.indices where !source.ranges[position].isNullable {
      source.ranges[position].presence = marker
    }
    return marker
  }

  // MARK: - Checks

  private static func checkAreReachable(_ clauses: [Syntax.MergeClause]) throws {
    for match in MergeAction.Match.allCases {
      let earlier = clauses.filter { $0.match == match }.dropLast()
      guard earlier.contains(where: { $0.condition == nil }) else { continue }
      throw SQLError(.syntaxError, "unreachable WHEN clause specified after unconditional WHEN clause")
    }
  }

  /// All actions must change the same relation. Throws 55000 if one cannot change the view at all, and otherwise 0A000.
  private func checkTriggersOfViews() throws {
    for case .view(let view) in target.relations {
      for case let other? in clauses.map(\.event)
      where view.hasInsteadOfTrigger(for: other) != view.hasInsteadOfTrigger(for: event) {
        _ = try binder.target(relation, isOnly: syntax.table.isOnly, for: other, alias: syntax.alias, in: scope)
        throw SQLError(
          .featureNotSupported, "cannot merge into view \"\(view.name)\"",
          detail: "The view has INSTEAD OF triggers for only some of the statement's actions.",
          hint: "Create the missing triggers, or drop the others.")
      }
    }
  }

  /// Only the policies for SELECT hide rows from the join. A row that the policies for its action exclude is an error.
  private func addChecks(of policies: PolicyBinder, to change: inout Modification) throws {
    let reading: [PolicyEvent] = privileges.contains(.select) ? [.select] : []
    for (position, action) in change.actions.enumerated() where action.match != .sourceOnly && action.event != nil {
      change.merge?[position].policyChecks = try policies.checks(
        .existing, for: [action.event == .update ? .update : .delete])
    }
    if privileges.contains(.update) { change.policyChecks += try policies.checks(.updated, for: [.update] + reading) }
    guard privileges.contains(.insert) else { return }
    change.policyChecks += try policies.checks(.inserted, for: [.insert] + (syntax.returning.isEmpty ? [] : reading))
  }

  // MARK: - Clauses

  /// Also adds the check options of views, which see the same rows as RETURNING.
  private mutating func bindReturning(of change: inout Modification) throws -> [Output] {
    guard !syntax.returning.isEmpty || !target.checks.isEmpty else { return [] }
    let returning = ReturningBinder(binder, target, event: nil, in: scope(for: .both))
    scope.level.mergeAction = returning.action
    let outputs = try returning.bind(syntax.returning)
    used += outputs.map(\.value)
    change.viewChecks = target.checks.map { ($0.view, returning.ofNewRow($0.condition, otherwise: .bool(true))) }
    change.changeColumns = returning.changeColumns
    if binder.usesSystemColumns, !target.isBaseView {
      try SystemColumnBinder.checkAreUnused(target.scan.hiddenColumns, byNewRowsOf: change)
      change.returnedHiddenColumns = target.scan.hiddenColumns
    }
    return outputs
  }

  private mutating func action(of clause: Syntax.MergeClause) throws -> MergeAction {
    try binder.countRelation()
    let scope = scope(for: clause.match)
    let conditions = try binder.bindCondition(clause.condition, in: scope, clause: .mergeCondition, construct: "WHEN")
    var action = MergeAction(match: clause.match, conditions: conditions, event: clause.event)
    used += conditions
    switch clause.action {
    case .insert(let names, let row, let overriding, _):
      privileges.insert(.insert)
      scope.level.clause = .values
      action.values = try insertedValues(names, paths: clause.paths, row, overriding, in: scope)
    case .update(let written):
      privileges.insert(.update)
      let list = try target.forBase(written)
      action.values = try binder.bind(list, to: target.scan, in: scope)
      assignments += list
      for name in list.flatMap({ $0.columns }) {
        used += action.values[try target.scan.table.position(of: name)].assignedOperands
      }
    case .delete: privileges.insert(.delete)
    case .merge, nil: privileges.insert(.select)
    }
    return action
  }

  /// Binds the clause like an INSERT of one row, and puts that row's expressions in the place of its columns.
  private mutating func insertedValues(
    _ names: [Syntax.Name], paths: [[Syntax.Indirection]], _ row: Syntax.Query?,
    _ overriding: Syntax.Modification.Overriding?, in scope: Scope
  ) throws -> [Expression] {
    if target.isThroughView, event != .insert, insertionTarget == nil {
      insertionTarget = binder.pinningColumns(
        of: try binder.target(relation, isOnly: syntax.table.isOnly, for: .insert, alias: syntax.alias, in: scope),
        at: syntax.table.location)
    }
    let target = insertionTarget ?? target
    let columns = InsertTargets(try names.map(target.baseName), paths: paths)
    let (input, values) = try binder.insertion(into: target, columns, row, overriding, in: scope)
    if let error = target.defaultError { throw error }
    guard case .values(let ids, let rows, _) = input.operation else {
      throw SQLError.unsupported("a set-returning function in MERGE")
    }
    return values.map { value in value.column.flatMap { ids.firstIndex(of: $0) }.map { rows[0][$0] } ?? value }
  }
}

extension Syntax.MergeClause {
  /// Nil for DO NOTHING.
  fileprivate var event: TriggerEvent? {
    switch action {
    case .insert?: .insert
    case .update?: .update
    case .delete?: .delete
    case .merge?, nil: nil
    }
  }
}
