import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

/// A condition of row-level security or of a view whose violation is an error.
package struct PolicyCheck {
  /// The rows to which a check applies.
  package enum Subject {
    case inserted
    /// The new version of an updated row.
    case updated
    /// The row that ON CONFLICT or MERGE is about to change.
    case existing
  }

  enum Origin {
    /// The name is that of a restrictive policy. Nil stands for all permissive ones.
    case policy(String?, table: String)
    case view(String)
  }

  package let subject: Subject
  let origin: Origin
  package var condition: Expression

  package var violation: SQLError {
    switch origin {
    case .policy(let policy, let table):
      let name: String = policy.map { " \"\($0)\"" } ?? ""
      let clause: String = subject == .existing ? " (USING expression)" : ""
      return SQLError(
        .insufficientPrivilege, "new row violates row-level security policy\(name)\(clause) for table \"\(table)\"")
    case .view(let view):
      return SQLError(
        .featureNotSupported, "ON CONFLICT cannot update a row that view \"\(view)\" hides",
        hint: "Use another key, or ON CONFLICT DO NOTHING.")
    }
  }

  func updating(_ update: (Expression) throws -> Expression) rethrows -> PolicyCheck {
    var copy = self
    copy.condition = try update(condition)
    return copy
  }
}

/// What a binder has recorded for column privileges and row-level security.
package struct StatementSecurity {
  /// False if the plan only describes a definition, and never runs.
  package var appliesPolicies = true
  var columns = ColumnTracker()
  fileprivate(set) var hidesRows = false
  fileprivate(set) var selections: [PolicySelection] = []
  /// The selection for each scan that policies restrict, by its key column. Never iterated.
  fileprivate var scans: [ColumnID: PolicySelection] = [:]
  /// The tables whose policies are being bound, from the outside in.
  fileprivate var expanding: [OID] = []

  var isInPolicy: Bool { !expanding.isEmpty }

  /// Protects the rows that a security barrier view hides.
  mutating func barrier(over plan: Plan) -> Plan {
    hidesRows = true
    return Plan(.barrier, plan)
  }
}

/// Adds the policies of one scan's table to a plan (Docs/Decisions/0150).
///
/// The conditions on existing rows become a filter and a barrier directly above the scan. Those on new rows become `PolicyCheck`s.
/// A statement that reads the rows that it changes is also subject to the policies for SELECT.
package struct PolicyBinder {
  private let binder: Binder
  private let scan: Scan
  private let selection: PolicySelection

  /// Decides which policies apply to a new scan. It must be called within the view that names the table.
  static func select(for scan: Scan, _ binder: Binder) throws {
    guard scan.table.rowSecurity.isEnabled, binder.security.appliesPolicies else { return }
    let role = binder.checkedRole
    let known = binder.security.selections.first { $0.table.oid == scan.table.oid && $0.role == role }
    let selection =
      try known
      ?? PolicySelection(table: scan.table, role: role, policies: binder.context.policies(of: scan.table, for: role))
    if known == nil { binder.security.selections.append(selection) }
    guard selection.policies != nil else { return }
    binder.security.scans[scan.keyColumn] = selection
    binder.security.hidesRows = true
  }

  /// Returns nil if the scan is not restricted.
  init?(_ scan: Scan?, _ binder: Binder) {
    guard let scan, let selection = binder.security.scans[scan.keyColumn] else { return nil }
    self.binder = binder
    self.scan = scan
    self.selection = selection
  }

  // MARK: - Statements

  /// Hides the rows that the policies for any of the events exclude. Returns the conditions.
  @discardableResult func restrict(_ plan: inout Plan, to events: [PolicyEvent]) throws -> [Expression] {
    let conditions: [Expression] = try checks(.existing, for: events).flatMap { $0.condition.conjuncts }
    if !conditions.isEmpty { plan = try inserting(conditions, into: plan) }
    return conditions
  }

  private func inserting(_ conditions: [Expression], into original: Plan) throws -> Plan {
    try StackGuard.check()
    if case .scan(let found) = original.operation, found.keyColumn == scan.keyColumn {
      return Plan(.barrier, original.filtered(by: conditions))
    }
    var plan = original
    plan.inputs = try plan.inputs.map { try inserting(conditions, into: $0) }
    return plan
  }

  /// Restricts an INSERT, an UPDATE or a DELETE. `reads` is whether it needs the privilege SELECT.
  func restrict(_ change: inout Modification, input: inout Plan, reads: Bool) throws {
    let reading: [PolicyEvent] = reads ? [.select] : []
    if change.source == nil {
      change.policyChecks = try checks(.inserted, for: [.insert] + reading)
      guard change.onConflict?.values != nil else { return }
      change.policyChecks += try checks(.existing, for: [.update] + reading)
    } else {
      let event: PolicyEvent = change.values == nil ? .delete : .update
      change.recheck = try restrict(&input, to: [event] + reading) + change.recheck
      guard event == .update else { return }
    }
    change.policyChecks += try checks(.updated, for: [.update] + reading)
  }

  /// Returns the node that locks rows. These must satisfy the policies for UPDATE, also after a concurrent change.
  ///
  /// The policies are the first step of the recheck, so that no expression of the query sees a version that they hide.
  static func locking(_ locks: [(scan: Scan, lock: RowLock)], recheck: [Expression], _ original: Plan, _ binder: Binder)
    throws -> Plan
  {
    var input = original
    var conditions: [Expression] = []
    for (scan, _) in locks {
      guard let policies = PolicyBinder(scan, binder) else { continue }
      conditions += try policies.restrict(&input, to: [.update])
      conditions += try policies.checks(.existing, for: [.select]).map { $0.condition }
    }
    return Plan(.lock(locks, steps: conditions.isEmpty ? [] : [.filter(conditions)], recheck: recheck), input)
  }

  /// Returns a query whose parameters are a row's columns at `positions`, and whose result is the number of the first check that
  /// the row violates, or null. The caller optimizes it. Returns nil if the table is not restricted.
  package static func test(
    _ subject: PolicyCheck.Subject, for events: [PolicyEvent], of table: TableDescriptor, _ binder: Binder
  )
    throws -> (plan: StatementPlan, checks: [PolicyCheck], positions: [Int])?
  {
    guard let policies = PolicyBinder(try binder.scan(table, nil, in: Scope()).ranges[0].scan, binder) else {
      return nil
    }
    let checks = try policies.checks(subject, for: events)
    var branches: [Expression] = []
    for (position, check) in checks.enumerated() {
      branches.append(Expression(.isTruth(true, isNegated: true), [check.condition], type: .bool))
      branches.append(Expression(.int(Int64(position)), type: .int4))
    }
    let result = Expression(.conditional, branches + [Expression(.null, type: .int4)], type: .int4)
    let ids = policies.scan.columns
    let used = result.freeColumns
    let positions: [Int] = ids.indices.filter { used.contains(ids[$0]) }
    let row: [Expression] = positions.enumerated().map { Expression(.parameter($0), type: table.columns[$1].type) }
    let query = BoundQuery(
      plan: Plan(.values(positions.map { ids[$0] }, rows: [row])), outputs: [Output(name: "violation", value: result)])
    return (try binder.finish(query, verb: "SELECT"), checks, positions)
  }

  // MARK: - Conditions

  /// Returns, for each event, one check for its permissive policies and one for each restrictive policy. Without a permissive
  /// policy, no row passes, and the restrictive ones are not bound, so they can raise no error.
  func checks(_ subject: PolicyCheck.Subject, for events: [PolicyEvent]) throws -> [PolicyCheck] {
    let selected = Set(selection.policies ?? [])
    var checks: [PolicyCheck] = []
    // A policy for ALL would otherwise be evaluated once for each event.
    var seen: [[String]] = []
    func add(_ group: [(policy: RowPolicy, condition: RowPolicy.Condition)], as name: String?) throws {
      let identity: [String] = group.map { "\($0.policy.oid) \($0.condition.text)" }
      guard !seen.contains(where: { $0 === identity }) else { return }
      seen.append(identity)
      let alternatives: [Expression] = try group.map { try bind($0.condition) }
      let condition: Expression = alternatives.isEmpty ? Expression(.bool(false), type: .bool) : .any(alternatives)
      checks.append(PolicyCheck(subject: subject, origin: .policy(name, table: scan.table.name), condition: condition))
    }
    for event in events {
      var found: [(policy: RowPolicy, condition: RowPolicy.Condition)] = []
      for policy in selection.table.rowSecurity.policies where selected.contains(policy.oid) {
        let condition = subject == .existing || event == .select ? policy.using : policy.check ?? policy.using
        if let condition, policy.event == .all || policy.event == event { found.append((policy, condition)) }
      }
      let permissive = found.filter { $0.policy.isPermissive }
      try add(permissive, as: nil)
      guard !permissive.isEmpty else { continue }
      for item in found where !item.policy.isPermissive { try add([item], as: item.policy.name) }
    }
    return checks
  }

  /// Throws 42P17 if the subqueries of policies lead back to one of them.
  private func bind(_ condition: RowPolicy.Condition) throws -> Expression {
    let table = scan.table
    guard !condition.readsRelations || !binder.security.expanding.contains(table.oid) else {
      throw SQLError(.invalidObjectDefinition, "infinite recursion detected in policy for relation \"\(table.name)\"")
    }
    let enclosing = exchange(&binder.view, with: condition.asView(for: selection.role))
    binder.security.expanding.append(table.oid)
    defer {
      binder.view = enclosing
      binder.security.expanding.removeLast()
    }
    binder.context.charge(work: Parser.work(bytes: condition.text.utf8.count))
    guard let (select, name, _) = try ViewDescriptor.selection(in: Parser.query(text: condition.text)) else {
      throw SQLError.invalidCatalog
    }
    let columns: [Output] = zip(table.columns, scan.columns).map { Output(name: $0.name, value: binder.reference($1)) }
    var range = Scope.Range(alias: name.name, columns: columns)
    range.scan = scan
    let source = try binder.naming(BoundSource(.unit, range), of: .table(table), condition.references.first, name, nil)
    let scope = Scope(level: Scope.Level(depth: binder.columns[scan.keyColumn].depth))
    scope.add(source.ranges, visible: source.visible)
    do {
      return try binder.writtenBy([.role(table.owner)]) {
        .all(try binder.bindCondition(select.condition, in: scope, clause: .condition))
      }
    } catch var error as SQLError {
      error.location = nil
      throw error
    }
  }
}
