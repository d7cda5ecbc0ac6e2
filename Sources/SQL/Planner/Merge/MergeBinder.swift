import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

/// Binds MERGE as a modification whose input is the source joined with the target (Docs/Decisions/0139).
///
/// The join is a left join if the statement has a clause for rows without a match. The target's stored key is null in such a row.
struct MergeBinder {
  private let binder: Binder
  private let syntax: Syntax.Modification
  private let target: ModificationTarget
  private let source: BoundSource
  /// The names in ON and WHEN MATCHED, and those in WHEN NOT MATCHED.
  private let joined: Scope
  private let unmatched: Scope
  private var privileges: Privileges = []
  private var assignments: [Syntax.Assignment] = []
  /// The expressions that may read the target.
  private var used: [Expression] = []

  init(_ binder: Binder, _ syntax: Syntax.Modification, in parent: Scope, isTopLevel: Bool) throws {
    guard isTopLevel else { throw SQLError.unsupported("MERGE in a WITH query") }
    guard syntax.with?.isRecursive != true else { throw SQLError(.syntaxError, "MERGE cannot have WITH RECURSIVE") }
    let outer = try binder.bind(syntax.with, in: parent, isTopLevel: true)
    let kind = try binder.names.relation(syntax.table).kind
    guard kind == .table || kind == .index else {
      throw SQLError.unsupported("MERGE into the \(kind.rawValue) \"\(syntax.table.name)\"")
    }
    let relation = try binder.changedRelation(syntax.table)
    binder.references.append(.init(location: syntax.table.location, oid: relation.identity.oid))
    let scope = Scope(parent: outer)
    let target = binder.pinningColumns(
      of: try binder.target(relation, isOnly: syntax.table.isOnly, for: .update, alias: syntax.alias, in: scope),
      at: syntax.table.location)
    if syntax.table.isOnly { target.scan.partitions?.excludesPartitions = true }
    guard let source = try binder.bind(syntax.from, in: scope) else { preconditionFailure("MERGE has a source") }
    guard !source.ranges.contains(where: { $0.alias == target.scan.alias }) else {
      throw SQLError(
        .duplicateAlias, "name \"\(target.scan.alias)\" is used for both the target and the source of MERGE")
    }
    self.binder = binder
    self.syntax = syntax
    self.target = target
    self.source = source
    joined = scope.extended(with: target.source.ranges + source.ranges, visible: target.source.visible + source.visible)
    unmatched = scope.extended(with: source.ranges, visible: source.visible)
  }

  mutating func bind(_ clauses: [Syntax.MergeClause]) throws -> BoundQuery {
    try Self.checkAreReachable(clauses)
    let scan = target.scan
    let conditions = try binder.bindCondition(syntax.condition, in: joined, clause: .join, construct: "JOIN/ON")
    var change = Modification(rules: try binder.rules(for: scan.table, columns: scan.columns))
    change.merge = try clauses.map { try action(of: $0) }
    change.source = scan
    change.partitions = scan.partitions
    change.recheck = conditions
    change.mayRepeatRows = true
    change.buffersInput = true
    if (conditions + used).contains(where: target.isRead) { privileges.insert(.select) }
    binder.need(privileges, on: target)
    var rows = target.source.plan
    if let policies = PolicyBinder(scan, binder) { try restrict(&change, rows: &rows, by: policies) }
    let kind: JoinKind = clauses.allSatisfy { $0.isMatched } ? .inner : .left
    let input = Plan(.join(Join(kind: kind, conditions: conditions)), source.plan, rows)
    return BoundQuery(plan: try binder.plan(change, input, assignments: assignments), outputs: [])
  }

  /// Only the policies for SELECT hide rows from the join. A matched row that the policies for its action exclude is an error.
  private func restrict(_ change: inout Modification, rows: inout Plan, by policies: PolicyBinder) throws {
    let reading: [PolicyEvent] = privileges.contains(.select) ? [.select] : []
    change.recheck = try policies.restrict(&rows, to: [.select]) + change.recheck
    for (position, action) in change.actions.enumerated() where action.isMatched && action.event != nil {
      change.merge?[position].policyChecks = try policies.checks(
        .existing, for: [action.event == .update ? .update : .delete])
    }
    if privileges.contains(.update) { change.policyChecks += try policies.checks(.updated, for: [.update] + reading) }
    if privileges.contains(.insert) { change.policyChecks += try policies.checks(.inserted, for: [.insert]) }
  }

  private static func checkAreReachable(_ clauses: [Syntax.MergeClause]) throws {
    for isMatched in [true, false] {
      let earlier = clauses.filter { $0.isMatched == isMatched }.dropLast()
      guard earlier.contains(where: { $0.condition == nil }) else { continue }
      throw SQLError(.syntaxError, "unreachable WHEN clause specified after unconditional WHEN clause")
    }
  }

  private mutating func action(of clause: Syntax.MergeClause) throws -> MergeAction {
    try binder.countRelation()
    let scope = clause.isMatched ? joined : unmatched
    let conditions = try binder.bindCondition(clause.condition, in: scope, clause: .mergeCondition, construct: "WHEN")
    var action = MergeAction(isMatched: clause.isMatched, conditions: conditions)
    used += conditions
    switch clause.action {
    case .insert(let names, let row, let overriding, _):
      privileges.insert(.insert)
      action.event = .insert
      scope.level.clause = .values
      action.values = try insertedValues(InsertTargets(names, paths: clause.paths), row, overriding)
    case .update(let list):
      privileges.insert(.update)
      action.event = .update
      action.values = try binder.bind(list, to: target.scan, in: scope)
      assignments += list
      for name in list.flatMap({ $0.columns }) {
        used += action.values[try target.scan.table.position(of: name)].assignedOperands
      }
    case .delete:
      privileges.insert(.delete)
      action.event = .delete
    case .merge, nil: privileges.insert(.select)
    }
    return action
  }

  /// Binds the clause like an INSERT of one row, and puts that row's expressions in the place of its columns.
  private func insertedValues(
    _ columns: InsertTargets, _ row: Syntax.Query?, _ overriding: Syntax.Modification.Overriding?
  )
    throws -> [Expression]
  {
    let (input, values) = try binder.insertion(into: target, columns, row, overriding, in: unmatched)
    guard case .values(let ids, let rows) = input.operation else {
      throw SQLError.unsupported("a set-returning function in MERGE")
    }
    return values.map { value in value.column.flatMap { ids.firstIndex(of: $0) }.map { rows[0][$0] } ?? value }
  }
}
