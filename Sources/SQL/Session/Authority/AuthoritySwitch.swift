import FSSQLCatalog
import FSSQLTypes

/// The only ways to change the current role or the authority of a session for a part of its work (Docs/Internals/Authority.md).
///
/// Each function restores everything on return, also after an error. Whatever the work causes meanwhile has the same authority,
/// including cascades and triggers. Deferred triggers run in the commit, so `borrow` must enclose that.
package final class AuthoritySwitch {
  /// The settings of an owner, and what they were computed from.
  private struct OwnerSettings {
    let owner: String
    let database: OID
    let schemas: [String]
    let keepsCallers: Bool
    let policyVersion: [UInt8]?
    let caller: Settings
    let settings: Settings
  }

  private unowned(unsafe) let session: SessionState
  private var identity: SessionIdentity { session.identity }
  private var access: SessionAccess { session.access }
  /// A deletion needs the same ones for each row.
  private var lastOwnerSettings: OwnerSettings?

  /// These override the defaults of a borrowed role and of the database.
  private static let borrowedSettings: [(String, String)] = [
    ("role", "none"), ("lock_timeout", "200ms"), ("transaction_timeout", "0"), ("default_transaction_read_only", "off"),
  ]
  /// What an owner's code takes from the caller: the limits and the protocol of the session, and the formats of values, with which
  /// the same session would write an index entry. None of them can change the meaning of a name.
  private static let callerSettings =
    [
      "client_encoding", "client_min_messages", "statement_timeout", "lock_timeout", "transaction_timeout", "work_mem",
      "temp_file_limit",
    ] + Settings.valueFormats

  init(_ session: SessionState) { self.session = session }

  // MARK: - Another role

  /// Runs `body` as another role under the same authority, as SECURITY DEFINER and the action of a foreign key do. Nil stands for
  /// the session's own role.
  ///
  /// Unless PostgreSQL's rules apply, the settings are restored on return, so that one role's code cannot prepare a trap for the next.
  package func acting<Result>(as role: String?, _ body: () throws -> Result) rethrows -> Result {
    let statement = session.statement
    let saved = identity.authority.testsCode && role != identity.user ? session.settings.values : nil
    let outer = exchange(&statement.actingOwner, with: role)
    defer {
      statement.actingOwner = outer
      if let saved { restore(saved) }
    }
    return try body()
  }

  private func restore(_ values: (current: Settings, committed: Settings)) {
    let settings = session.settings
    guard values.current !== settings.current || values.committed !== settings.committed else { return }
    settings.values = values
    settings.version += 1
  }

  // MARK: - Queued work

  /// Throws 53200.
  func capture() throws -> CapturedAuthority {
    try CapturedAuthority(identity.authority, session.settings.current, session.statement)
  }

  /// Runs `body` as captured. If anything has changed since, any settings that `body` changes are restored afterwards.
  func resuming(_ captured: CapturedAuthority, _ body: () throws -> Void) rethrows {
    guard
      captured.authority != identity.authority || captured.actingOwner != session.statement.actingOwner
        || captured.settings !== session.settings.current
    else { return try body() }
    let saved = session.settings.values
    defer {
      restore(saved)
      session.nested.noteScope()
    }
    session.settings.current = captured.settings
    try under(captured.authority) { try acting(as: captured.actingOwner, body) }
  }

  // MARK: - The borrowed authority

  /// Runs `body` as a role that is not present, with that role's default settings and none of the session's. The session must have
  /// no transaction, before and afterwards. `ignored` has the lower-case names of the parameters whose defaults do not apply.
  package func borrow<Result>(_ role: String, ignoring ignored: [String] = [], _ body: () throws -> Result) throws
    -> Result
  {
    precondition(session.currentTransaction == nil, "a borrowed authority encloses whole transactions")
    let settings = session.settings
    let outer = (
      authority: identity.authority, values: settings.values, initial: settings.initial, sources: settings.sources,
      checksSearchPath: access.checksSearchPath
    )
    defer {
      identity.begin(outer.authority)
      settings.initial = outer.initial
      settings.sources = outer.sources
      access.checksSearchPath = outer.checksSearchPath
      restore(outer.values)
    }
    identity.begin(.borrowed(role))
    settings.initial = try Self.borrowedSettings.reduce(defaults(of: role, ignoring: ignored)) {
      try $0.setting($1.0, to: $1.1)
    }
    settings.sources = [:]
    restore((settings.initial, settings.initial))
    access.checksSearchPath = true
    return try body()
  }

  /// Runs `body` with the same role and settings, but under the system authority.
  package func withoutUserCode<Result>(_ body: () throws -> Result) rethrows -> Result {
    try under(.system(as: identity.loginUser), body)
  }

  private func under<Result>(_ authority: Authority, _ body: () throws -> Result) rethrows -> Result {
    let outer = exchange(&identity.authority, with: authority)
    defer { identity.authority = outer }
    return try body()
  }

  /// The owner of the database must not choose what names mean for a role that it cannot become. It could do so with the
  /// database's search path, and also with the standard one, because it can create the schema `$user`.
  private func defaults(of role: String, ignoring ignored: [String] = []) throws -> Settings {
    let policy = try access.policy()
    let database = session.workingDatabase
    let trustsDatabase = Principal(policy.owner(of: Securable(database)), in: policy).canSetRole(role)
    var settings = try trustsDatabase ? Settings() : Settings().setting("search_path", to: "pg_catalog, pg_temp")
    for (name, value, source) in InitialSettings.defaults(of: role, in: database.oid, policy) {
      let key = name.asciiLowercased
      if key == "role" || ignored.contains(key) || key == "search_path" && source == "database" && !trustsDatabase {
        continue
      }
      session.charge(work: 64)
      if Settings.readsFile(key, for: value) { session.leaveLane() }
      // A stored value that is no longer valid is ignored, as it is for a client.
      settings = (try? settings.setting(name, to: value)) ?? settings
    }
    return settings
  }

  // MARK: - The owner's authority

  /// Evaluates the expressions of some of a table's indexes, and those of `checks`, as its owner, for a build or a rewrite.
  package func building<Result>(
    _ indexes: [IndexDescriptor], of table: TableDescriptor, checks: [StoredExpression] = [],
    _ body: () throws -> Result
  ) throws -> Result {
    let expressions: [StoredExpression] = indexes.flatMap { $0.expressions } + checks
    let named: [OID] = expressions.flatMap { $0.objects }
    return try hidingValues(of: table) {
      guard !named.isEmpty else { return try acting(as: table.owner, body) }
      return try rebuilding(table, naming: named, allowing: .nothing, body)
    }
  }

  /// Evaluates the query and the indexes of a materialized view as its owner.
  package func refreshing<Result>(_ table: TableDescriptor, _ body: () throws -> Result) throws -> Result {
    let named: [OID] = (table.definingView?.dependencies ?? []) + table.storedExpressions.flatMap { $0.objects }
    return try hidingValues(of: table) { try rebuilding(table, naming: named, allowing: .rowsAsOwner, body) }
  }

  /// Removes the detail of a violated constraint or check option unless the caller may see its values. Within `body`, the owner's
  /// rights have decided about that detail, but the error goes to the caller, which may only have MAINTAIN.
  private func hidingValues<Result>(of table: TableDescriptor, _ body: () throws -> Result) throws -> Result {
    do { return try body() } catch var error as SQLError where ["23", "44"].contains(error.state.code.prefix(2)) {
      if (try? mayShowDetail(of: error, whileRebuilding: table)) != true { error.detail = nil }
      throw error
    }
  }

  /// The functions of a refresh can write to other tables. Only a caller with the owner's rights gets the values of those.
  private func mayShowDetail(of error: SQLError, whileRebuilding table: TableDescriptor) throws -> Bool {
    guard try access.mayShowValues(of: table) else { return false }
    if error.table === table.name, error.schema === session.transaction.catalog.schema(table.schema)?.name {
      return true
    }
    let object = access.securable(.table(table))
    return try access.allows { $0.owns(object) }
  }

  /// Evaluates the indexes, constraints and generated columns of a table as its owner, for `fscluster check`. Nobody has asked to
  /// write the table, so an owner that is a superuser trusts no other role's code here.
  package func checking<Result>(_ table: TableDescriptor, _ body: () throws -> Result) throws -> Result {
    precondition(identity.authority.kind == .borrowed, "a check has no client, and takes no setting from one")
    let catalog = session.transaction.catalog
    var expressions: [StoredExpression] = table.indexes.flatMap { $0.expressions } + table.checks.map { $0.expression }
    expressions += table.columns.compactMap { $0.generation }
    expressions += catalog.stored.ancestors(of: table).flatMap { $0.partitionKey?.expressions ?? [] }
    let named = NamedCode(expressions.flatMap { $0.objects }, of: table, in: catalog)
    let isPrivileged = Principal(table.owner, in: try access.policy()).canSetRole(Role.administratorName)
    return try asOwner(
      table.owner, trusting: isPrivileged ? [] : named.authors, with: settings(of: table.owner, adding: named.schemas),
      allowing: .nothing, body)
  }

  /// A client that has the owner's rights anyway gets the rules of PostgreSQL 15, and keeps its settings.
  private func rebuilding<Result>(
    _ table: TableDescriptor, naming objects: [OID], allowing routineAccess: RoutineAccess, _ body: () throws -> Result
  ) throws -> Result {
    precondition(!table.isImplicit, "the descriptor of an implicit table does not name its owner")
    let object = access.securable(.table(table))
    guard try identity.authority.testsCode || !access.allows({ $0.owns(object) }) else {
      let saved = session.settings.values
      defer { restore(saved) }
      return try acting(as: table.owner, body)
    }
    let named = NamedCode(objects, of: table, in: session.transaction.catalog)
    return try asOwner(
      table.owner, trusting: named.authors, with: settings(of: table.owner, adding: named.schemas),
      allowing: routineAccess, body)
  }

  /// Evaluates the expressions of an index for a row that is deleted or replaced. PostgreSQL evaluates none, so no role may gain
  /// rights here.
  func removingEntries(from index: IndexDescriptor, of table: TableDescriptor, _ body: () throws -> Void) throws {
    let catalog = session.transaction.catalog
    let policy = try access.policy()
    let named = NamedCode(index.expressions.flatMap { $0.objects }, of: table, in: catalog)
    let owners = TableOwners(of: table, in: catalog.stored)
    let user = identity.user
    // The current role has chosen its own settings, and every author that the index names has its rights anyway. A body can still
    // lead to the code of another role, so the gate applies. If that code is SECURITY DEFINER, it passes the gate, and must leave
    // nothing in the session.
    if session.statement.actingOwner == nil,
      (owners.names + named.authors).allSatisfy({ $0 == user || Principal($0, in: policy).canSetRole(user) })
    {
      guard !identity.authority.testsCode else { return try body() }
      return try asOwner(user, trusting: [], with: session.settings.current, allowing: .rowsAsOwner, body)
    }
    let owner = owners.actingTable(under: policy)?.owner ?? (index.inheritedFrom == nil ? table.owner : nil)
    let role = owner ?? table.owner
    let settings = try settings(of: role, adding: named.schemas, keepsCallers: hasSettings(acceptableTo: role, policy))
    try asOwner(role, trusting: owner == nil ? [] : named.authors, with: settings, allowing: .nothing, body)
  }

  /// Whether the settings come from a client that can become this role. Only foreign keys may have changed the role since.
  private func hasSettings(acceptableTo role: String, _ policy: AccessPolicy) -> Bool {
    var statement = session.statement
    while let cause = statement.cause { statement = cause }
    guard !identity.authority.testsCode, statement.actingOwner == nil else { return false }
    return Principal(session.settings.current.role ?? identity.loginUser, in: policy).canSetRole(role)
  }

  /// Enters the owner's authority, which is a restricted operation. The system authority is never left.
  private func asOwner<Result>(
    _ owner: String, trusting authors: [String], with settings: Settings, allowing routineAccess: RoutineAccess,
    _ body: () throws -> Result
  ) rethrows -> Result {
    let statement = session.statement
    let saved = session.settings.values
    let outer = exchange(&statement.routineAccess, with: routineAccess)
    defer {
      statement.routineAccess = outer
      restore(saved)
      session.nested.noteScope()
    }
    restore((settings, saved.committed))
    let authority = identity.authority.kind == .system ? identity.authority : .owner(owner, trusting: authors)
    return try under(authority) { try acting(as: owner, body) }
  }

  /// Returns an owner's default settings, or with `keepsCallers` the current ones. The search path ends with `schemas` and then `pg_temp`.
  private func settings(of owner: String, adding schemas: [String], keepsCallers: Bool = false) throws -> Settings {
    let caller = session.settings.current
    let version = try access.policy().version
    let database = session.workingDatabase.oid
    if let last = lastOwnerSettings, last.caller === caller, last.owner == owner, last.database == database,
      last.schemas === schemas,
      last.keepsCallers == keepsCallers, last.policyVersion == version
    {
      return last.settings
    }
    var settings = try keepsCallers ? caller : defaults(of: owner).withUsers(of: caller)
    for name in Self.callerSettings {
      guard let value = try? caller.get(name).value, value !== (try? settings.get(name).value) else { continue }
      if Settings.readsFile(name, for: value) { session.leaveLane() }
      settings = try settings.setting(name, to: value)
    }
    var path: [String] = []
    for name in settings.searchPath + schemas
    where !name.isEmpty && name != SchemaDescriptor.temporaryAlias && !path.contains(exactly: name) {
      path.append(name)
    }
    settings = try settings.setting(
      "search_path", to: (path + [SchemaDescriptor.temporaryAlias]).map(Quoting.identifier).joined(separator: ", "))
    lastOwnerSettings = OwnerSettings(
      owner: owner, database: database, schemas: schemas, keepsCallers: keepsCallers, policyVersion: version,
      caller: caller, settings: settings)
    return settings
  }
}

/// The functions, operators, types and views that a table's definition names.
private struct NamedCode {
  /// Their owners, whom the table's owner trusts.
  var authors: [String] = []
  /// The schemas of the table and of the functions. The owner's search path may lack them, because it is often set by the client.
  var schemas: [String] = []

  init(_ objects: [OID], of table: TableDescriptor, in catalog: CatalogSnapshot) {
    var schemaOIDs = [table.schema]
    // An operator stands for its function.
    for oid in objects + objects.compactMap({ catalog.addOn($0)?.operation?.function?.oid }) {
      if let routine = catalog.routine(oid) { schemaOIDs.append(routine.schema) }
      if let owner = catalog.stored.ownerOfCode(oid), !authors.contains(owner) { authors.append(owner) }
    }
    schemas = schemaOIDs.filter { !$0.isTemporary }.compactMap { catalog.schema($0)?.name }
  }
}
