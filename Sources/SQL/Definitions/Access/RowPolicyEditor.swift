import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// Creates, changes and drops the policies of row-level security. Each change rewrites the descriptor of the policy's table.
struct RowPolicyEditor {
  private let editor: SchemaEditor

  init(_ editor: SchemaEditor) { self.editor = editor }

  func run(_ command: Syntax.PolicyCommand) throws {
    var ifExists = false
    if case .drop(ifExists: true) = command.action { ifExists = true }
    if case .create(let event, let isPermissive, let clauses) = command.action {
      return try create(command, event, isPermissive: isPermissive, clauses)
    }
    guard let relation = try editor.lockRelation(command.table) else {
      let names = editor.names
      return try editor.skip(
        names.missingSchema(of: command.table) ?? names.missingRelation(command.table), if: ifExists)
    }
    guard case .table(let table) = relation,
      var policy = table.rowSecurity.policies.first(where: { $0.name === command.name })
    else {
      let message = "policy \"\(command.name)\" for table \"\(command.table.name)\" does not exist"
      return try editor.skip(SQLError(.undefinedObject, message), if: ifExists)
    }
    switch command.action {
    case .drop: return try replace(policy.oid, of: table.oid, with: nil)
    case .create(_, _, let clauses), .alter(let clauses): try apply(clauses, to: &policy, of: table)
    case .comment(let text): policy.comment = text
    case .rename(let name):
      try Self.checkIsFree(name, in: table)
      policy.name = name
    }
    try replace(policy.oid, of: table.oid, with: policy)
  }

  private func create(
    _ command: Syntax.PolicyCommand, _ event: PolicyEvent, isPermissive: Bool, _ clauses: Syntax.PolicyClauses
  ) throws {
    guard let table = try editor.lockTable(command.table) else { preconditionFailure("a missing table is an error") }
    var policy = RowPolicy(
      oid: try editor.allocateOID(in: table.oid), name: command.name, event: event, isPermissive: isPermissive)
    try apply(clauses, to: &policy, of: table)
    try Self.checkIsFree(command.name, in: table)
    try replace(policy.oid, of: table.oid, with: policy)
  }

  func apply(_ change: Syntax.RowSecurityChange, to oid: OID) throws {
    try update(oid) { security in
      switch change {
      case .setEnabled(let isOn): security.isEnabled = isOn
      case .setForced(let isOn): security.isForced = isOn
      }
    }
  }

  func drop(_ policy: OID, of table: OID) throws { try replace(policy, of: table, with: nil) }

  /// Removes roles from all policies, and drops those that have no other role.
  func remove(roles: [String]) throws {
    for found in editor.names.catalog.stored.securedTables where roles.contains(where: found.rowSecurity.mentions) {
      // A role must not free itself from a restrictive policy.
      if found.rowSecurity.policies.contains(where: { !$0.isPermissive && $0.roles.contains(where: roles.contains) }) {
        try editor.require(.ownership, to: .table(found))
      }
      for var policy in try editor.lockTable(found.oid).rowSecurity.policies
      where policy.roles.contains(where: roles.contains) {
        policy.roles.removeAll(where: roles.contains)
        try replace(policy.oid, of: found.oid, with: policy.roles.isEmpty ? nil : policy)
      }
    }
  }

  private static func checkIsFree(_ name: String, in table: TableDescriptor) throws {
    guard table.rowSecurity.policies.contains(where: { $0.name === name }) else { return }
    throw SQLError(.duplicateObject, "policy \"\(name)\" for table \"\(table.name)\" already exists")
  }

  private func replace(_ oid: OID, of table: OID, with policy: RowPolicy?) throws {
    try update(table) { security in
      var policies = security.policies.filter { $0.oid != oid }
      if let policy { policies.append(policy) }
      security.policies = policies.sorted { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) }
    }
  }

  private func update(_ oid: OID, _ change: (inout RowSecurity) -> Void) throws {
    try editor.updateTable(oid) { table in
      change(&table.rowSecurity)
      table.rowSecurity.revision += 1
      guard !oid.isTemporary else { return }
      let object = editor.access.securable(.table(table))
      try PolicyEditor(editor.access, editor.transaction).update(object, isRestrictive: false) {
        $0.securityRevision = object.securityRevision
      }
    }
    try editor.refresh()
  }

  private func apply(_ clauses: Syntax.PolicyClauses, to policy: inout RowPolicy, of table: TableDescriptor) throws {
    guard clauses.check == nil || policy.event != .select && policy.event != .delete else {
      throw SQLError(.syntaxError, "a policy for SELECT or DELETE cannot have WITH CHECK")
    }
    guard clauses.using == nil || policy.event != .insert else {
      throw SQLError(.syntaxError, "a policy for INSERT cannot have USING")
    }
    if !clauses.roles.isEmpty { policy.roles = try roles(clauses.roles) }
    if let text = clauses.using { policy.using = try condition(text, on: table) }
    if let text = clauses.check { policy.check = try condition(text, on: table) }
  }

  private func roles(_ list: [Syntax.RoleName]) throws -> [String] {
    let names: [String] = list.map { $0.name(in: editor.identity) }
    guard !names.contains(AccessList.Item.everyone) else { return [AccessList.Item.everyone] }
    let policy = try editor.access.currentPolicy()
    for name in names where policy.role(named: name) == nil { throw SQLError.noRole(name) }
    return names
  }

  private func condition(_ text: String, on table: TableDescriptor) throws -> RowPolicy.Condition {
    let views = ViewEditor(editor)
    let query = "SELECT FROM \(editor.names.displayName(Relation.table(table), isQualified: true)) WHERE \(text)"
    let view = try views.lockDependencies(of: views.define(columns: [], text: query), columns: [])
    // A new row has no system columns yet when its policies are checked.
    let binder = Binder(editor.statement, names: editor.names)
    binder.security.appliesPolicies = false
    _ = try binder.bind(.query(Parser.query(text: query)))
    guard !binder.usesSystemColumns else { throw SQLError.unsupported("ctid, xmin or xmax in a policy") }
    // Operators and casts have no location.
    let references = view.references.filter { $0.location >= 0 } + view.references.filter { $0.location < 0 }
    guard references.first?.oid == table.oid else { throw SQLError.droppedConcurrently }
    for reference in view.references {
      guard table.oid.isTemporary || !reference.oid.isTemporary else {
        throw SQLError.unsupported("a policy of a permanent table that uses a temporary object")
      }
      if let other = editor.names.catalog.table(reference.oid), other.isImplicit {
        throw editor.lacksDescriptor(for: "a policy that reads table \"\(other.name)\"")
      }
    }
    return RowPolicy.Condition(
      text: view.text, references: references, resolution: view.resolution, primaryKeys: view.primaryKeys)
  }
}
