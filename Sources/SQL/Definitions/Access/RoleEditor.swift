import FSAPI
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSSchema

/// CREATE ROLE, ALTER ROLE, DROP ROLE, and the granting of roles, by the rules of PostgreSQL 15.
struct RoleEditor {
  private let editor: PolicyEditor
  private let session: SessionState

  private static let rolesMax = 10_000

  init(_ session: SessionState) throws {
    self.session = session
    editor = try PolicyEditor(session.access, session.transaction)
  }

  private func require(_ message: String, _ test: (Principal) -> Bool) throws {
    try session.access.require(message, test)
  }

  func create(_ name: String, canLogIn: Bool, _ options: [Syntax.RoleOption]) throws {
    try require("permission denied to create role") { $0.isSuperuser || $0.role?.createsRoles == true }
    guard !name.hasPrefix("pg_"), !name.hasPrefix("fs_") else {
      throw SQLError(
        .reservedName, "role name \"\(name)\" is reserved",
        detail: "Role names starting with \"pg_\" or \"fs_\" are reserved.")
    }
    let roles = editor.policy.roles
    // Owners, grants, tokens and shares compare the names of roles by canonical equivalence, so no two roles may be equivalent.
    if let other = roles.first(where: { $0.name == name }) {
      guard other.name !== name else { throw SQLError(.duplicateObject, "role \"\(name)\" already exists") }
      throw SQLError.unsupported(
        "a role whose name differs from another's only in Unicode normalization", hint: "Choose another name.")
    }
    guard roles.count < Self.rolesMax else {
      throw SQLError(.programLimitExceeded, "a cluster can have at most \(Self.rolesMax) roles")
    }
    if let subscription = try feedSubscription(ownedBy: name) {
      throw SQLError(
        .objectNotInPrerequisiteState, "a dropped role named \"\(name)\" still owns bookmark \"\(subscription)\"",
        hint: "Choose another name, or drop the bookmark with DELETE /v1/bookmarks/\(URLText.encoded(subscription)).")
    }
    if let lease = try clientLease(ownedBy: name) {
      throw SQLError(
        .objectNotInPrerequisiteState, "a dropped role named \"\(name)\" still owns lease \(lease)",
        hint: "Wait until the lease expires, or revoke it with DELETE /v1/leases/\(lease)?all=true.")
    }
    var role = Role(name: name, incarnation: session.node.host.random(), canLogIn: canLogIn)
    try apply(options, to: &role)
    try require("must be superuser to create superusers") { $0.isSuperuser || !role.isSuperuser }
    try require("must be superuser to create roles with REPLICATION or BYPASSRLS") {
      $0.isSuperuser || !role.readsAllRows
    }
    try editor.save(role, isRestrictive: false)
    for option in options {
      switch option {
      case .inRoles(let roles):
        try grant(roles.map { $0.name(in: session.identity) }, to: [name], MembershipOptions())
      case .members(let members, let areAdministrators):
        let options = MembershipOptions(isAdministrator: areAdministrators ? true : nil)
        try grant([name], to: members.map { $0.name(in: session.identity) }, options)
      default: break
      }
    }
  }

  func alter(_ name: String, _ options: [Syntax.RoleOption]) throws {
    var role = try editor.role(named: name)
    guard !role.isPredefined else { throw SQLError(.reservedName, "role name \"\(name)\" is reserved") }
    let setsOnlyPassword = options.allSatisfy { if case .password = $0 { true } else { false } }
    let setsSuperuser = options.contains { if case .attribute(.superuser, _) = $0 { true } else { false } }
    try require("must be superuser to alter superuser roles or change superuser attribute") {
      $0.isSuperuser || !role.isSuperuser && !setsSuperuser
    }
    for case .attribute(let attribute, _) in options where attribute == .replication || attribute == .bypassRowSecurity
    {
      try require("must be superuser to change the attribute REPLICATION or BYPASSRLS") { $0.isSuperuser }
    }
    try require("permission denied") {
      $0.isSuperuser || $0.manages(name) || setsOnlyPassword && $0.name == name
    }
    for case .password in options { try checkPasswordChange(of: role) }
    try apply(options, to: &role)
    guard name != Role.administratorName || role.isSuperuser && role.canLogIn else {
      throw SQLError(
        .insufficientPrivilege, "permission denied: role \"\(name)\" must remain a superuser that can log in")
    }
    try editor.save(role, isRestrictive: true)
  }

  /// A token must not replace or remove its own user's password: a thief could then issue tokens that outlast the stolen one.
  /// A superuser can issue those anyway.
  private func checkPasswordChange(of role: Role) throws {
    guard session.identity.credential == .token, role.password != nil,
      [session.identity.loginUser, session.identity.user].contains(role.name)
    else {
      return
    }
    try session.access.require(
      "a session that has logged in with a token cannot change the password of role \"\(role.name)\"",
      hint: "Log in with the current password, or ask an administrator to reset it."
    ) { $0.isSuperuser }
  }

  private func apply(_ options: [Syntax.RoleOption], to role: inout Role) throws {
    for option in options {
      switch option {
      case .attribute(.superuser, let isOn): role.isSuperuser = isOn
      case .attribute(.inherit, let isOn): role.inherits = isOn
      case .attribute(.createRole, let isOn): role.createsRoles = isOn
      case .attribute(.createDatabase, let isOn): role.createsDatabases = isOn
      case .attribute(.login, let isOn): role.canLogIn = isOn
      case .attribute(.replication, let isOn): role.replicates = isOn ? true : nil
      case .attribute(.bypassRowSecurity, let isOn): role.bypassesRowSecurity = isOn ? true : nil
      case .connectionLimit(let limit):
        guard limit >= -1 else { throw SQLError.invalidParameter("invalid connection limit: \(limit)") }
        role.connectionLimit = limit < 0 ? nil : limit
      case .password(let text): role.password = try text.flatMap(verifier)
      case .validUntil(let text):
        role.validUntil = try TextFormat.parse(Array(text.utf8), as: .timestamptz, session).int
      case .inRoles, .members: break
      }
    }
  }

  /// Clients normalize other passwords with SASLprep before they hash them, which leaves ASCII unchanged.
  private func verifier(for text: String) throws -> ScramVerifier? {
    guard !text.isEmpty else {
      session.notices.add("empty string is not a valid password, clearing password")
      return nil
    }
    if let verifier = ScramVerifier(text: text) { return verifier }
    guard !text.hasPrefix(ScramExchange.mechanism + "$") else {
      throw SQLError.invalidParameter(
        "the SCRAM verifier is invalid, or has more than \(ScramVerifier.iterationsMax) iterations")
    }
    guard text.utf8.allSatisfy({ $0 < 0x80 }), text.utf8.count != 35 || !text.hasPrefix("md5") else {
      throw SQLError.unsupported(
        "an MD5 hash, or a password in clear text that is not ASCII",
        hint: "Set the password with psql's \\password, which sends a SCRAM verifier.")
    }
    return ScramVerifier(password: Array(text.utf8), salt: Digest.secret(16))
  }

  // MARK: - Membership

  /// Returns a role whose members the current role may change. Unlike in PostgreSQL 15, CREATEROLE does not suffice for
  /// the predefined roles.
  private func administered(_ name: String) throws -> Role {
    let role = try editor.role(named: name)
    try require("must be superuser to alter superusers") { $0.isSuperuser || !role.isSuperuser }
    try require("must have admin option on role \"\(name)\"") {
      $0.hasAdminOption(on: name) || $0.manages(name) && !role.isPredefined
    }
    return role
  }

  private func member(_ name: String) throws -> Role {
    let role = try editor.role(named: name)
    guard !role.isPredefined else { throw SQLError.unsupported("changing the memberships of a predefined role") }
    return role
  }

  func grant(_ roles: [String], to members: [String], _ options: MembershipOptions, by grantor: String? = nil) throws {
    if let grantor {
      _ = try editor.role(named: grantor)
      try require("must be superuser to set grantor") { $0.isSuperuser || $0.name == grantor }
    }
    if try affectsPolicies(roles) { editor.restrict() }
    for role in try roles.map(administered) {
      guard ![.databaseOwner, .audited].contains(PredefinedRole(rawValue: role.name)) else {
        throw SQLError(.invalidGrantOperation, "role \"\(role.name)\" cannot have explicit members")
      }
      if role.name == PredefinedRole.history.rawValue {
        try session.node.require(.fourth, for: "the role \(role.name)")
      }
      for name in members {
        var member = try member(name)
        guard !editor.policy.roles(of: role.name, onlyInherited: false).contains(name) else {
          throw SQLError(.invalidGrantOperation, "role \"\(role.name)\" is a member of role \"\(name)\"")
        }
        let old = member.memberships.first { $0.role == role.name }
        var new = try applying(options, to: old ?? Role.Membership(role: role.name, grantor: ""))
        guard new != old else {
          session.notices.add("role \"\(name)\" is already a member of role \"\(role.name)\"")
          continue
        }
        new.grantor = grantor ?? session.identity.user
        member.memberships.removeAll { $0.role == role.name }
        member.memberships.append(new)
        let turnsOff = [options.isAdministrator, options.inherits, options.allowsSetRole].contains(false)
        try editor.save(member, isRestrictive: old != nil && turnsOff)
      }
    }
  }

  private func applying(_ options: MembershipOptions, to old: Role.Membership) throws -> Role.Membership {
    var new = old
    new.isAdministrator = options.isAdministrator ?? old.isAdministrator
    new.inherits = options.inherits ?? old.inherits
    if let isAllowed = options.allowsSetRole { new.allowsSetRole = isAllowed ? nil : false }
    return new
  }

  /// Whether new members of these roles can get other policies. No denial would make a node notice that.
  private func affectsPolicies(_ granted: [String]) throws -> Bool {
    var roles: [String] = granted.flatMap { editor.policy.roles(of: $0, onlyInherited: true).sorted() }
    roles.append(PredefinedRole.databaseOwner.rawValue)
    return try session.node.databases().contains { database in
      let tables: [TableDescriptor] = try catalog(of: database)?.securedTables ?? []
      return tables.contains { roles.contains($0.owner) || roles.contains(where: $0.rowSecurity.mentions) }
    }
  }

  private func catalog(of database: DatabaseDescriptor) throws -> StoredCatalog? {
    guard let table = CatalogTable(database, in: session.node.engine.directory) else { return nil }
    guard database != session.transaction.database else { return try session.names().catalog.stored }
    return try session.node.autonomously { try CatalogReader(table, in: $0, session.node).loadCommitted(database) }
  }

  /// Removes the memberships, or with an option only turns that off.
  func revoke(_ roles: [String], from members: [String], _ options: MembershipOptions) throws {
    editor.restrict()
    for role in try roles.map(administered) {
      for name in members {
        var member = try member(name)
        guard let position = member.memberships.firstIndex(where: { $0.role == role.name }) else {
          session.notices.add("role \"\(name)\" is not a member of role \"\(role.name)\"", .warning, severity: .warning)
          continue
        }
        if options != MembershipOptions() {
          member.memberships[position] = try applying(options, to: member.memberships[position])
        } else {
          member.memberships.remove(at: position)
        }
        try editor.save(member, isRestrictive: true)
      }
    }
  }

  // MARK: - Removal

  /// Throws unless the current role may drop the role. Returns false if it does not exist and `ifExists` is set.
  private func checkDrop(of name: String, ifExists: Bool) throws -> Bool {
    try require("permission denied to drop role") { $0.isSuperuser || $0.role?.createsRoles == true }
    editor.restrict()
    guard let role = editor.policy.role(named: name) else {
      try SchemaEditor(session).skip(.noRole(name), if: ifExists)
      return false
    }
    guard name != session.identity.user, name != session.identity.loginUser, name != session.identity.sessionUser else {
      throw SQLError(.objectInUse, "\(name == session.identity.user ? "current" : "session") user cannot be dropped")
    }
    try require("must be superuser to drop superusers") { $0.isSuperuser || !role.isSuperuser }
    guard !role.isPredefined, name != Role.administratorName else {
      throw SQLError(
        .dependentObjectsStillExist, "cannot drop role \(name) because it is required by the database system")
    }
    return true
  }

  func drop(_ name: String, ifExists: Bool) throws {
    guard try checkDrop(of: name, ifExists: ifExists) else { return }
    try RoleLocks(session.access, session.transaction).lock(toDrop: name)
    // The transactions for which that has waited may have changed the catalog and the policy.
    try SchemaEditor(session).refresh()
    try editor.refresh()
    guard try checkDrop(of: name, ifExists: ifExists) else { return }
    if let database = try databaseThatDepends(on: name) {
      throw SQLError(
        .dependentObjectsStillExist, "role \"\(name)\" cannot be dropped because some objects depend on it",
        detail: "It owns objects, or has privileges or policies, in database \(database).",
        hint: "Run REASSIGN OWNED and DROP OWNED in that database.")
    }
    if let subscription = try feedSubscription(ownedBy: name) {
      throw SQLError(
        .dependentObjectsStillExist, "role \"\(name)\" cannot be dropped because some objects depend on it",
        detail: "It owns bookmark \"\(subscription)\" of a change feed.",
        hint: "Drop the bookmark with DELETE /v1/bookmarks/\(URLText.encoded(subscription)).")
    }
    if session.transaction.storage.isolation != .readCommitted,
      let table = CatalogTable(session.transaction.database, in: session.node.engine.directory)
    {
      // The role may have got objects after the snapshot. Locking one of those fails with 40001. This transaction has already
      // locked the others, in order to drop or reassign them.
      let latest = try session.node.autonomously {
        try CatalogReader(table, in: $0, session.node).loadCommitted(session.transaction.database)
      }
      var owned = latest.relations.filter { $0.owner == name }.map(\.identity.oid)
      owned += latest.schemas.filter { $0.owner == name }.map(\.oid)
      owned += latest.types.filter { $0.owner == name }.map(\.oid)
      owned += latest.publications.filter { $0.owner == name }.map(\.oid)
      owned += latest.addOns.filter { $0.owner == name }.map(\.oid)
      owned += latest.routines.filter { $0.owner == name }.map(\.oid)
      for oid in owned { _ = try session.transaction.storage.lock([table.key(.object(oid))], SessionLock(.share)) }
    }
    for var member in editor.policy.roles where member.memberships.contains(where: { $0.role == name }) {
      member.memberships.removeAll { $0.role == name }
      try editor.save(member, isRestrictive: true)
    }
    for defaults in editor.policy.sessionDefaults where defaults.role == name {
      try editor.write(defaults.key, nil, isRestrictive: true)
    }
    for (key, token) in editor.policy.tokens where token.user == name {
      try editor.write(key, nil, isRestrictive: true)
    }
    try editor.write(AccessPolicy.key(ofRole: name), nil, isRestrictive: true)
  }

  /// Returns the name of a subscription to a change feed that has this owner.
  ///
  /// Such a subscription has only its owner's name, and is created outside transactions. One can therefore outlast its role, and
  /// must then not pass to a new role of that name.
  private func feedSubscription(ownedBy role: String) throws -> String? {
    try session.node.readRetention().subscriptions.first { !$0.isTemporary && $0.owner.utf8.elementsEqual(role.utf8) }?
      .name
  }

  /// Returns the ID of a client's lease that has this owner. A lease outlasts its role until it expires, and has only the role's name too.
  private func clientLease(ownedBy role: String) throws -> String? {
    if ServiceTable(ClientLeaseTable.name, session.node) == nil { try session.node.perform(.refreshDirectory) }
    guard let table = ServiceTable(ClientLeaseTable.name, session.node) else { return nil }
    return try session.node.autonomously { storage -> String? in
      var found: String?
      try storage.scan(table.range(ClientLeaseTable.leasePrefix), .never) { rows in
        for (key, value) in rows.map(table.decode)
        where ClientLeaseRecord(value: value)?.owner.utf8.elementsEqual(role.utf8) == true {
          found = String(key.dropFirst(ClientLeaseTable.leasePrefix.count))
        }
      }
      return found
    }
  }

  private func databaseThatDepends(on role: String) throws -> String? {
    try session.node.perform(.refreshDirectory)
    let listed = Set(editor.policy.lists.filter { $0.value.mentions(role) }.map(\.value.database))
    let subscriptions = try SubscriptionStore(session)?.summaries().map { $0.definition } ?? []
    return try session.node.databases().first { database in
      guard !listed.contains(database.oid) else { return true }
      if subscriptions.contains(where: { $0.database == database.oid && $0.owner == role }) { return true }
      guard let catalog = try catalog(of: database) else { return false }
      if catalog.securedTables.contains(where: { $0.rowSecurity.mentions(role) }) { return true }
      if catalog.publications.contains(where: { $0.owner == role }) { return true }
      if catalog.addOns.contains(where: { $0.owner == role }) { return true }
      return catalog.relations.contains { $0.owner == role } || catalog.schemas.contains { $0.owner == role }
        || catalog.types.contains { $0.owner == role } || catalog.routines.contains { $0.owner == role }
    }?.name
  }
}
