import FSAPI
import FSEncoding
import FSSQLCatalog
import FSSQLPlanner
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSSchema

/// Checks the rights of one session. The checks throw 42501.
package final class SessionAccess {
  private unowned(unsafe) let session: SessionState
  package let identity: SessionIdentity
  private let node: NodeClient
  private let statements: StatementStack
  private var cached: (principal: Principal, loginUser: String)?
  /// Whether the directory of this generation has the policy's table.
  private var policyTable: (generation: UInt64, exists: Bool)?
  /// A catalog that was found to be the latest after a policy had been read. No grant of that policy is newer than the catalog.
  private var matchingVersions: (database: OID, catalog: [UInt8]?, policy: [UInt8]?)?

  /// Whether `usableSchemas` checks privileges. The node's own sessions and the row API name their schemas.
  package var checksSearchPath = false
  /// Whether a replication connection is starting, or is running a command that is not SQL.
  var runsReplicationCommand = false
  /// Whether its last call has left out a schema.
  private(set) var hidesSchemas = false

  init(_ session: SessionState) {
    self.session = session
    identity = session.identity
    node = session.node
    statements = session.statements
  }

  package func securable(_ relation: Relation) -> Securable { Securable(relation, in: session.workingDatabase) }
  package func securable(_ schema: SchemaDescriptor) -> Securable { Securable(schema, in: session.workingDatabase) }

  /// Returns the object whose privileges apply to a relation. It differs from `securable(_:)` for a generated partition.
  package func securable(guarding relation: Relation, _ catalog: CatalogSnapshot) -> Securable {
    guard case .table(let table) = relation, table.isGeneratedPartition else { return securable(relation) }
    return securable(.table(catalog.stored.logicalTable(of: table)))
  }

  /// Whether nothing has to be checked.
  package var isAdministrator: Bool {
    identity.loginUser == Role.administratorName && identity.user == Role.administratorName
  }

  // MARK: - Acting as an owner

  /// Throws under a borrowed authority. One role's temporary objects could hide those that the next role's trigger names.
  package func checkMayCreateTemporaryObjects() throws {
    guard identity.authority.kind == .borrowed else { return }
    throw SQLError(
      .insufficientPrivilege, "cannot create temporary objects while rows expire or a lease ends",
      hint: "Use a permanent table in the trigger.")
  }

  /// Whether an error may show values of a table, because the current role can read all its rows and columns.
  ///
  /// The action of a foreign key acts as the table's owner, but its errors go to the role that has caused it. Both count.
  func mayShowValues(of changed: TableDescriptor) throws -> Bool {
    let table = session.currentTransaction?.stored.logicalTable(of: changed) ?? changed
    var requirement = Requirement(object: securable(.table(table)), privileges: .select)
    requirement.unfilteredTable = table
    return try sequence(first: statements.current, next: { $0.cause }).map { $0.actingOwner }.allSatisfy { role in
      try session.authority.acting(as: role) { try allows { $0.meets(requirement) } }
    }
  }

  /// Throws while the session acts as an owner, whose expressions could otherwise choose any role of the client.
  func checkRoleCanChange(_ parameter: String) throws {
    guard statements.current.actingOwner != nil else { return }
    throw SQLError(
      .insufficientPrivilege, "cannot set parameter \"\(parameter)\" while acting as the owner of a table or a function"
    )
  }

  // MARK: - The policy

  /// Returns a policy whose lease is valid, with the transaction's own changes.
  package func policy() throws -> AccessPolicy {
    guard needsPolicy else { return withChanges(AccessPolicy()) }
    return withChanges(try node.engine.policies.policy(at: node.host.now) ?? read())
  }

  /// False for the administrator as long as no policy has been stored.
  var needsPolicy: Bool { hasPolicyTable() || !isAdministrator }

  /// Returns the committed policy, or nil if it would have to be read.
  package func leasedPolicy() -> AccessPolicy? {
    needsPolicy ? node.engine.policies.policy(at: node.host.now) : AccessPolicy()
  }

  private func hasPolicyTable() -> Bool {
    let generation = node.directoryGeneration
    if let policyTable, policyTable.generation == generation { return policyTable.exists }
    let exists = ServiceTable(AccessPolicy.tableName, node) != nil
    policyTable = (generation, exists)
    return exists
  }

  /// Returns a policy that has every change that was committed before the statement began.
  package func currentPolicy() throws -> AccessPolicy { try statements.hasReadPolicy ? policy() : withChanges(read()) }

  private func withChanges(_ committed: AccessPolicy) -> AccessPolicy {
    guard let transaction = session.currentTransaction, transaction.changesPolicy else { return committed }
    return transaction.changes.policy.applied(to: committed)
  }

  /// Reads the latest committed policy.
  package func read() throws -> AccessPolicy {
    let start = node.engine.policies.beginRead(at: node.host.now)
    if ServiceTable(AccessPolicy.tableName, node) == nil { try node.refreshDirectory() }
    var policy = AccessPolicy()
    if let table = ServiceTable(AccessPolicy.tableName, node) {
      let row = try node.latestRow(table.key(AccessPolicy.versionKey))?.row
      policy = node.engine.policies.latest
      if policy.isProvisional || row.map({ Array(KeyValueTable.value(in: $0)) }) != policy.version {
        policy = try load(table, reusing: policy)
      }
    }
    node.engine.policies.publish(policy, readSince: start)
    statements.hasReadPolicy = true
    return policy
  }

  private func load(_ table: ServiceTable, reusing previous: AccessPolicy) throws -> AccessPolicy {
    node.leaveLane()
    let isRestoring = node.engine.directory.table(named: StorageName.restoreMarker) != nil
    return try node.autonomously { storage in
      var rows: [(key: String, value: [UInt8])] = []
      try storage.scan(table.range(""), .never) { rows += $0.map(table.decode) }
      var policy = try AccessPolicy(rows: rows, reusing: previous)
      // Whatever is derived from this policy must not outlast it.
      if isRestoring { (policy.isProvisional, policy.version) = (true, Array("\(node.host.random())".utf8)) }
      return policy
    }
  }

  /// Returns the current role. It has no rights if the user who logged in may no longer act as it.
  package func principal(in policy: AccessPolicy) -> Principal {
    if let actingOwner = statements.current.actingOwner { return Principal(actingOwner, in: policy) }
    if let cached, cached.principal.policy.version == policy.version, cached.principal.name == identity.user,
      cached.loginUser == identity.loginUser
    {
      return cached.principal
    }
    let isAllowed =
      identity.user == identity.loginUser || Principal(identity.loginUser, in: policy).canSetRole(identity.user)
    let principal = Principal(isAllowed ? identity.user : "", in: policy)
    cached = (principal, identity.loginUser)
    return principal
  }

  /// Whether the current role is a superuser, as far as the node knows without a request.
  var isKnownSuperuser: Bool {
    principal(in: withChanges(node.engine.policies.latest)).isSuperuser
  }

  // MARK: - Checks

  package func allows(_ test: (Principal) -> Bool) throws -> Bool {
    try isAdministrator || test(principal(in: policy())) || test(principal(in: currentPolicy()))
  }

  package func require(_ message: @autoclosure () -> String, hint: String? = nil, _ test: (Principal) -> Bool) throws {
    if try !allows(test) { throw SQLError(.insufficientPrivilege, message(), hint: hint) }
  }

  package func require(_ role: PredefinedRole, to action: String) throws {
    try require("must be a member of \(role.rawValue) to \(action)") { $0.has(role) }
  }

  /// Requires the attribute REPLICATION. It gives access to the changes of all rows, whatever the privileges and policies are.
  ///
  /// As in PostgreSQL, the replication protocol checks the role that has logged in, because the owner of a database can set a
  /// default for `role`. Functions check the current role.
  package func requireReplication() throws {
    try require("must be superuser or have the attribute REPLICATION") { (current: Principal) -> Bool in
      let principal = runsReplicationCommand ? Principal(identity.loginUser, in: current.policy) : current
      return principal.isSuperuser || principal.role?.replicates == true
    }
  }

  /// Requires any one of the privileges.
  package func require(anyOf privileges: Privileges, on object: Securable) throws {
    try require("permission denied for \(object.description)") {
      !$0.privileges(on: object).isDisjoint(with: privileges)
    }
  }

  package func requireOwnership(of object: Securable) throws {
    try require("must be owner of \(object.description)") { $0.owns(object) }
  }

  /// Requires that the current role can give an object to this one. Throws 42704 if there is no such role.
  package func requireMembership(in role: String) throws {
    guard try currentPolicy().role(named: role) != nil else { throw SQLError.noRole(role) }
    try require("must be member of role \"\(role)\"") { $0.canSetRole(role) }
  }

  /// Requires that the session user can use SET ROLE.
  package func checkSetRole(_ role: String) throws {
    let policy = try currentPolicy()
    guard policy.role(named: role) != nil else { throw SQLError.noRole(role, state: .invalidParameterValue) }
    guard Principal(identity.sessionUser, in: policy).canSetRole(role) else {
      throw SQLError(.insufficientPrivilege, "permission denied to set role \"\(role)\"")
    }
  }

  /// Implements SET SESSION AUTHORIZATION, which also resets the role. Nil stands for the user who has logged in.
  func setAuthorization(to user: String?, isLocal: Bool) throws {
    if let user, user != identity.loginUser {
      let policy = try currentPolicy()
      guard policy.role(named: user) != nil else { throw SQLError.noRole(user, state: .invalidParameterValue) }
      guard Principal(identity.loginUser, in: policy).isSuperuser else {
        throw SQLError(.insufficientPrivilege, "permission denied to set session authorization \"\(user)\"")
      }
    }
    session.openTransaction()
    let other = user == identity.loginUser ? nil : user
    if !isLocal { session.settings.committed = session.settings.committed.authorized(as: other) }
    session.settings.current = session.settings.current.authorized(as: other)
    try session.set("role", to: user == nil ? nil : "none", isLocal: isLocal)
  }

  /// Whether only superusers may set a parameter. A session's threshold can only add to the log, so anyone may set that.
  package static func needsSuperuser(_ parameter: String) -> Bool {
    if parameter.asciiLowercased == "plpgsql.variable_conflict" { return true }
    return PostgresBuiltins.parameter(named: parameter)?.context == "superuser"
      && parameter.asciiLowercased != "log_min_duration_statement"
  }

  package func checkCanSet(_ parameter: String) throws {
    guard !isAdministrator, Self.needsSuperuser(parameter) else { return }
    try require("permission denied to set parameter \"\(parameter)\"") { $0.isSuperuser }
  }

  /// Leaves out the schemas of a search path on which the current role has no USAGE.
  ///
  /// Like any denial, that is confirmed with the latest policy. If the policy cannot be read, the schema remains, and the check
  /// of the statement's requirements decides.
  func usableSchemas(of path: [String]) -> [String] {
    hidesSchemas = false
    guard checksSearchPath, !isAdministrator else { return path }
    let catalog = session.openTransaction().catalog
    func usable(in policy: AccessPolicy) -> [String] {
      let principal = principal(in: policy)
      guard principal.role != nil, !principal.isSuperuser else { return path }
      return path.filter { name in
        guard let schema = catalog.schema(named: name), !schema.isBuiltIn, !schema.oid.isTemporary else { return true }
        return principal.privileges(on: securable(schema)).contains(.usage)
      }
    }
    var found = (try? policy()).map(usable) ?? path
    if found.count < path.count, !statements.hasReadPolicy { found = (try? currentPolicy()).map(usable) ?? path }
    hidesSchemas = found.count < path.count
    return found
  }

  /// Returns the first requirement that is not met.
  package func unmet(_ requirements: [Requirement]) throws -> Requirement? {
    guard needsCheck(requirements), unmet(requirements, in: try policy()) != nil else { return nil }
    return unmet(requirements, in: try currentPolicy())
  }

  private func needsCheck(_ requirements: [Requirement]) -> Bool {
    !requirements.isEmpty
      && (!isAdministrator || requirements.contains { $0.role ?? Role.administratorName != Role.administratorName })
  }

  private func unmet(_ requirements: [Requirement], in policy: AccessPolicy) -> Requirement? {
    requirements.first { requirement in
      let principal = requirement.role.map { Principal($0, in: policy) } ?? principal(in: policy)
      return !principal.meets(requirement)
    }
  }

  /// Checks requirements, and records the accesses that are audited. Throws 40001 if a relation that they read has been superseded.
  /// `statement` has no constants.
  package func authorize(_ requirements: [Requirement], statement: @autoclosure () -> String? = nil) throws {
    if let unmet = try unmet(requirements) { throw try denial(unmet) }
    if let transaction = session.currentTransaction,
      transaction.readsPast || requirements.contains(where: { $0.privileges.contains(.select) })
    {
      try checkDefinitions(for: requirements, in: transaction)
    }
    try recordAccess(requirements, statement: statement())
  }

  /// Like `authorize`, for the requirements of a `TableGate`. A connection is recorded when the call begins, and not for each table.
  package func authorize(tableUse requirements: [Requirement]) throws {
    if let unmet = try unmet(requirements) { throw try denial(unmet) }
    try recordAccess(requirements.filter { $0.object.kind != .database })
  }

  /// Requires EXECUTE. Throws 40001 if this version of the routine lends its owner's rights, and the latest version does not
  /// lend them in the same way.
  ///
  /// The access list is that of the latest version. A dropped routine has no list, and by default every role has EXECUTE.
  func authorize(callOf routine: RoutineDescriptor) throws {
    let transaction = session.transaction
    let object = Securable(routine, in: transaction.database)
    try require(anyOf: .execute, on: object)
    if transaction.readsPast { try PastAccess(self, transaction).checkUnchanged(routine.oid, object.description) }
    guard routine.isSecurityDefiner, !isAdministrator else { return }
    // A running statement keeps its routines, also after a nested statement has loaded a newer catalog.
    var latest = transaction.catalog.routine(routine.oid)
    if let superseded = try supersededDefinitions(evenUnderSamePolicy: false) {
      latest = superseded.latestRoutine(routine.oid)
    }
    // A SET clause can be what keeps the caller's search path away from the owner's rights.
    if let latest, latest.isSecurityDefiner, latest.owner == routine.owner, latest.schema == routine.schema,
      latest.settings == routine.settings
    {
      return
    }
    guard try allows({ $0.inherits(routine.owner, in: object.database) }) else {
      throw SupersededDefinitions.error(about: object, in: transaction)
    }
  }

  /// Returns what has changed since the catalog of the transaction, or nil if that cannot matter. Call it after the privileges have been
  /// checked.
  ///
  /// - Parameter evenUnderSamePolicy: Otherwise a change is ignored if the role's privileges are known to be older than that change.
  package func supersededDefinitions(evenUnderSamePolicy: Bool) throws -> SupersededDefinitions? {
    guard !isAdministrator else { return nil }
    let transaction = session.transaction
    let policy = try policy()
    let versions = (transaction.database.oid, transaction.stored.version, policy.version)
    if !evenUnderSamePolicy, let matchingVersions, matchingVersions == versions { return nil }
    let superseded = try SupersededDefinitions(
      of: transaction, for: principal(in: policy), recipient: identity.outerUser)
    if superseded == nil { matchingVersions = versions }
    return superseded
  }

  /// Returns the privileges on an object that the current role can use without an audit record.
  package func unauditedPrivileges(on object: Securable, in policy: AccessPolicy) -> Privileges {
    let held = isAdministrator ? object.kind.privileges : principal(in: policy).privileges(on: object)
    return held.subtracting(policy.audited(on: object))
  }

  /// Records the accesses that are audited, without checking them. Throws 58030 if that fails and auditing fails closed.
  package func recordAccess(_ requirements: [Requirement], statement: @autoclosure () -> String? = nil) throws {
    guard !requirements.isEmpty, case let policy = try policy(), policy.isAuditing else { return }
    var recorded: [(key: String, privileges: Privileges)] = []
    for requirement in requirements {
      let audited = policy.audited(on: requirement.object).intersection(requirement.privileges)
      guard !audited.isEmpty, !recorded.contains(where: { $0 == (requirement.object.key, audited) }) else { continue }
      recorded.append((requirement.object.key, audited))
      // The text of the statement can be long.
      node.leaveLane()
      var record = AuditRecord(.tableAccess, audited.names.joined(separator: ", "), by: node)
      (record.object, record.statement) = (requirement.object.name, statement())
      if !write(record), policy.auditOptions.failsClosed { throw SQLError.auditUnavailable }
    }
  }

  /// Like `authorize`, for a plan that was made with a cached catalog. Throws `StaleCatalog` if that explains a denial.
  package func authorize(_ plan: StatementPlan, of statement: PreparedStatement) throws {
    guard !plan.requirements.isEmpty else { return }
    if session.settings.current.restrictsViews { try checkUsesNoView(plan) }
    var isAllowed = false
    if let (clearance, scope) = statement.clearance(of: plan) {
      isAllowed = try clearance.map { holds($0, in: scope) } == true || clear(plan, of: statement, in: scope)
    }
    if !isAllowed { try authorizeFully(plan, of: statement) }
    // A routine that is not volatile reads at its caller's snapshot.
    if let transaction = session.currentTransaction,
      transaction.storage.isolation != .readCommitted || session.nested.innermost?.isReadOnly == true
    {
      try checkDefinitions(for: plan.requirements, in: transaction)
    }
  }

  /// Implements `restrict_nonsystem_relation_kind`. Throws 55000, or `StaleCatalog` if the name may no longer be that of a view.
  @inline(never) private func checkUsesNoView(_ plan: StatementPlan) throws {
    guard let view = plan.requirements.first(where: { $0.object.kind == .view })?.object else { return }
    let planned = session.transaction.stored
    guard try session.names().catalog.stored === planned else { throw StaleCatalog() }
    throw SQLError(.objectNotInPrerequisiteState, "access to non-system view \"\(view.name)\" is restricted")
  }

  /// Checks that the privileges apply to a plan whose catalog may be much older than they are.
  @inline(never) private func checkDefinitions(for requirements: [Requirement], in transaction: SQLTransaction) throws {
    guard !transaction.readsPast else { return try PastAccess(self, transaction).check(requirements) }
    guard let superseded = try supersededDefinitions(evenUnderSamePolicy: false) else { return }
    do { try superseded.check(requirements) } catch {
      let planned = transaction.stored
      throw try session.names().catalog.stored === planned ? error : StaleCatalog()
    }
  }

  @inline(never) private func authorizeFully(_ plan: StatementPlan, of statement: PreparedStatement) throws {
    let planned = session.transaction.stored
    if try unmet(plan.requirements) != nil, try session.names().catalog.stored !== planned || session.renewScope() {
      throw StaleCatalog()
    }
    if let unmet = try unmet(plan.requirements) { throw try denial(unmet) }
    try recordAccess(plan.requirements, statement: statement.auditedText(hidesConstants: true))
  }

  /// Whether a clearance is for this role, and for the policy that `policy` would return without a request.
  private func holds(_ clearance: PlanClearance, in scope: PlanningScope) -> Bool {
    guard session.currentTransaction?.changesPolicy != true, clearance.isFor(scope) else { return false }
    guard scope.needsPolicy else { return clearance.policyVersion == nil }
    return node.engine.policies.hasLease(onVersion: clearance.policyVersion, at: node.host.now)
  }

  /// Returns whether the session may run a plan without an audit record. The statement remembers that for one policy and role.
  @inline(never) private func clear(_ plan: StatementPlan, of statement: PreparedStatement, in scope: PlanningScope)
    throws -> Bool
  {
    let policy = try policy()
    let requirements = plan.requirements
    guard !needsCheck(requirements) || unmet(requirements, in: policy) == nil,
      requirements.allSatisfy({ policy.audited(on: $0.object).isDisjoint(with: $0.privileges) })
    else { return false }
    statement.keep(PlanClearance(policyVersion: policy.version, scope: scope), for: plan)
    return true
  }

  private func denial(_ requirement: Requirement) throws -> SQLError {
    let object = requirement.object
    let role = requirement.role ?? identity.user
    if Principal(role, in: try policy()).hasOutdatedPolicies(object) {
      // A retry helps unless the client has chosen the snapshot.
      return SQLError(
        session.currentTransaction?.storage.fixedSnapshot == nil ? .serializationFailure : .insufficientPrivilege,
        "the row-level security of \(object.description) has changed since the snapshot",
        hint: SupersededDefinitions.hint(in: session.currentTransaction))
    }
    if requirement.unfilteredTable?.rowSecurity.isEnabled == true {
      return SQLError(
        .insufficientPrivilege, "permission denied for \(object.description), which has row-level security",
        hint: "Role \"\(role)\" needs SELECT on the whole table, and the attribute BYPASSRLS.")
    }
    return SQLError(
      .insufficientPrivilege, "permission denied for \(object.description)",
      hint:
        "Role \"\(role)\" needs \(requirement.privileges.names.joined(separator: " and ")), which the owner can grant.")
  }

  /// Records an error in the audit log if it is a denial.
  package func audit(_ error: SQLError) {
    guard error.state == .insufficientPrivilege, node.engine.policies.latest.isAuditing else { return }
    write(AuditRecord(.denied, error.message, by: node))
  }

  /// Blocks until the record is on the disk. Returns false if it cannot be.
  @discardableResult private func write(_ record: AuditRecord) -> Bool {
    node.leaveLane()
    return node.engine.audit.add(record)
  }

  // MARK: - Other sessions

  /// Throws 53300 if this session exceeds the CONNECTION LIMIT of its user or of its database. Both apply to each node. The
  /// sessions of superusers are counted, but never rejected.
  package func checkConnectionLimits() throws {
    let policy = try policy()
    guard let role = policy.role(named: identity.loginUser), !role.isSuperuser else { return }
    let monitor = node.engine.monitor
    if let limit = role.connectionLimit, monitor.sessionCount(where: { $0.user == role.name }) > limit {
      throw SQLError(.tooManyConnections, "too many connections for role \"\(role.name)\"")
    }
    let name = identity.database.name
    if let limit = DatabaseProperties(of: identity.database, in: policy).connectionLimit,
      monitor.sessionCount(where: { $0.hasFoundDatabase && $0.database === name }) > limit
    {
      throw SQLError(.tooManyConnections, "too many connections for database \"\(name)\"")
    }
  }

  /// Returns whether the session may cancel the statements of this user's sessions, and terminate them.
  package func canSignal(_ user: String) throws -> Bool {
    try allows { principal in
      principal.isSuperuser
        || principal.policy.role(named: user)?.isSuperuser != true
          && (principal.inherits(user) || principal.has(.signalBackend))
    }
  }

  /// Returns whether the session sees a row of a monitoring table that belongs to this user, or to no user if it is nil.
  ///
  /// After SET ROLE, the session user's rows stay visible. Code that acts as an owner cannot return to that user, and does not see them.
  package func canSee(rowOf owner: String?) -> Bool {
    let viewers = statements.current.actingOwner.map { [$0] } ?? [identity.user, identity.sessionUser]
    if viewers.contains(where: { owner?.utf8.elementsEqual($0.utf8) == true }) { return true }
    return (try? allows { $0.has(owner == nil ? .monitor : .readAllStatistics) }) ?? false
  }
}

extension SessionAccess: SchemaAuthorizer {
  package func authorizeUsage(of schema: SchemaDescriptor) throws {
    let usage = Requirement(object: securable(schema), privileges: .usage)
    if try unmet([usage]) != nil { throw try denial(usage) }
  }
}

extension SQLError {
  /// The error has `state`, or 0A000 for a predefined role that only PostgreSQL has.
  package static func noRole(_ name: String, state: SQLState = .undefinedObject) -> SQLError {
    guard !PostgresBuiltins.isPredefinedRole(name) else { return .unsupported("the predefined role \(name)") }
    return SQLError(state, "role \"\(name)\" does not exist")
  }
}

extension Syntax.RoleName {
  package func name(in identity: SessionIdentity) -> String {
    switch self {
    case .named(let name): name
    case .current: identity.user
    case .session: identity.sessionUser
    }
  }
}
