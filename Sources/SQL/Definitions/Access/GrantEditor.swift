import FSAPI
import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// GRANT and REVOKE on objects, ALTER DEFAULT PRIVILEGES, REASSIGN OWNED and DROP OWNED, by the rules of PostgreSQL 15.
struct GrantEditor {
  private let session: SessionState
  private var names: NameResolver { session.cachedNames }

  /// The work of changing and encoding an access list, and of each item in it (`WorkCounter`).
  private static let objectWork = 256
  private static let itemWork = 64

  init(_ session: SessionState) { self.session = session }

  func run(_ grant: Syntax.Grant) throws {
    guard grant.grantor?.name(in: session.identity) ?? session.identity.user == session.identity.user else {
      throw SQLError(.featureNotSupported, "the grantor must be the current role")
    }
    let objects = try lockObjects(of: grant)
    let editor = try PolicyEditor(session.access, session.transaction)
    let grantees = grant.grantees.map { $0.name(in: session.identity) }
    for name in grantees where name != AccessList.Item.everyone { _ = try editor.role(named: name) }
    guard !grant.isGrant || !grant.concernsOption || !grantees.contains(AccessList.Item.everyone) else {
      throw SQLError(.invalidGrantOperation, "grant options can only be granted to roles")
    }
    for (oid, object) in objects where !skipsGeneratedPartition(oid, grant) {
      let listLength = editor.policy.list(of: object).items.count
      if listLength > Syntax.laneListLengthMax { session.leaveLane() }
      session.node.charge(work: Self.objectWork + Self.itemWork * listLength)
      let parts = try parts(of: grant, on: object, oid: oid)
      var items: [AccessList.Item] = parts.flatMap { self.items(grant, $0, on: object, grantees, editor, warns: true) }
      // Revoking a privilege on a table also revokes it on each column.
      let columns: [UInt16] = grant.isGrant ? [] : editor.policy.list(of: object).items.compactMap { $0.column }
      for column in Set(columns).sorted() {
        items += self.items(grant, (column, grant.privileges ?? .ofColumns), on: object, grantees, editor, warns: false)
      }
      if !items.isEmpty { try apply(grant, items, to: object, oid: oid, editor) }
    }
  }

  /// A generated partition has the privileges of its table. The client gets a warning if it has named the partition.
  private func skipsGeneratedPartition(_ oid: OID?, _ grant: Syntax.Grant) -> Bool {
    let catalog = names.catalog.stored
    guard let partition = oid.flatMap({ catalog.table($0) }), partition.isGeneratedPartition else { return false }
    switch grant.target {
    case .relations:
      session.notices.add(
        "no privileges \(grant.isGrant ? "were granted" : "could be revoked") for \"\(partition.name)\", which has those of "
          + "distributed table \"\(catalog.logicalTable(of: partition).name)\"",
        grant.isGrant ? .privilegeNotGranted : .privilegeNotRevoked, severity: .warning)
      return true
    case .contents: return true
    default: return false
    }
  }

  /// Some privileges on one column, or on the whole object.
  private typealias Part = (column: UInt16?, privileges: Privileges)

  /// Throws 0LP01 or 42703.
  private func parts(of grant: Syntax.Grant, on object: Securable, oid: OID?) throws -> [Part] {
    func check(_ privileges: Privileges, areAmong valid: Privileges, for kind: String) throws {
      guard let invalid = privileges.subtracting(valid).names.first else { return }
      throw SQLError(.invalidGrantOperation, "invalid privilege type \(invalid) for \(kind)")
    }
    let all = grant.isGrant && session.postgresVersion < .v17 ? object.kind.privileges : object.kind.laterPrivileges
    let whole = grant.privileges ?? all
    try check(whole, areAmong: object.kind.laterPrivileges, for: object.kind.rawValue)
    var parts: [Part] = whole.isEmpty ? [] : [(nil, whole)]
    for (name, privileges) in grant.columns {
      guard object.defaultsSchema == nil, let oid, let table = names.catalog.relation(oid)?.asTable else {
        throw SQLError(.invalidGrantOperation, "only the columns of existing tables and views have privileges")
      }
      try check(privileges, areAmong: .ofColumns, for: "column")
      try table.checkIsNoSystemColumn(name)
      parts.append((table.columns[try table.position(of: Syntax.Name(name: name))].id, privileges))
    }
    return parts
  }

  /// Returns what the current role can grant or revoke of one part.
  private func items(
    _ grant: Syntax.Grant, _ part: Part, on object: Securable, _ grantees: [String], _ editor: PolicyEditor, warns: Bool
  ) -> [AccessList.Item] {
    let (grantor, privileges) = editor.principal.grantor(of: part.privileges, on: object, column: part.column)
    if warns, privileges.isEmpty || privileges != part.privileges && grant.privileges != nil {
      session.notices.add(
        "\(privileges.isEmpty ? "no" : "not all") privileges \(grant.isGrant ? "were granted" : "could be revoked") "
          + "for \"\(object.name)\"", grant.isGrant ? .privilegeNotGranted : .privilegeNotRevoked, severity: .warning)
    }
    guard !privileges.isEmpty else { return [] }
    return grantees.map { grantee in
      var item = AccessList.Item(grantee: grantee, grantor: grantor, privileges: privileges)
      if grant.concernsOption { item.grantable = privileges }
      item.column = part.column
      return item
    }
  }

  private func apply(
    _ grant: Syntax.Grant, _ items: [AccessList.Item], to object: Securable, oid: OID?, _ editor: PolicyEditor
  ) throws {
    func change(_ list: inout AccessList) throws {
      for item in items {
        try session.checkInterrupt()
        // In version 17, an owner who loses another privilege keeps MAINTAIN, which the list has only implied.
        if !grant.isGrant, item.grantee == list.owner {
          for shown in list.shownItems(on: nil, in: session.postgresVersion) { list.add(shown) }
        }
        if grant.isGrant, grant.concernsOption, item.grantor != editor.policy.owner(of: object),
          list.isCircular(item, grantor: Principal(item.grantor, in: editor.policy))
        {
          throw SQLError(.invalidGrantOperation, "grant options cannot be granted back to your own grantor")
        }
        if grant.isGrant { list.add(item) } else { list.remove(item, onlyOption: grant.concernsOption) }
      }
      if !grant.isGrant, list.removeAbandoned(), !grant.cascades {
        throw SQLError(
          .dependentObjectsStillExist, "dependent privileges exist", hint: "Use CASCADE to revoke them too.")
      }
    }
    if let oid, oid.isTemporary, let relation = names.catalog.relation(oid) {
      var list = editor.policy.list(of: object)
      try change(&list)
      return try TemporaryEditor(SchemaEditor(session)).setGrants(list, of: relation)
    }
    let startsAuditing = items.contains { $0.grantee == PredefinedRole.audited.rawValue }
    try editor.update(object, isRestrictive: object.defaultsSchema == nil && (!grant.isGrant || startsAuditing), change)
  }

  /// Returns the objects, and keeps those whose privileges will change from being dropped or given away until the transaction
  /// ends. A role that can change nothing gets no lock, with which it could block the owner's schema changes.
  private func lockObjects(of grant: Syntax.Grant) throws -> [(oid: OID?, object: Securable)] {
    let found = try resolve(grant.target)
    let changed = try grantableObjects(among: found, grant)
    let editor = SchemaEditor(session, hasShortSteps: grant.hasShortSteps)
    try editor.lock(changed.map { .object($0) }, SessionLock(.accessShare))
    let current = try resolve(grant.target)
    guard current.map(\.oid) == found.map(\.oid), try grantableObjects(among: current, grant) == changed else {
      throw SQLError.droppedConcurrently
    }
    return current
  }

  /// Returns the OIDs of the objects on which the current role can grant some of the privileges. Throws 42501 if it has no
  /// privilege at all on one of them.
  private func grantableObjects(among objects: [(oid: OID?, object: Securable)], _ grant: Syntax.Grant) throws -> [OID]
  {
    let principal = session.access.principal(in: try session.access.currentPolicy())
    return try objects.compactMap { oid, object in
      let parts = try parts(of: grant, on: object, oid: oid)
      for (column, _) in parts {
        try session.access.require("permission denied for \(object.description)") { role in
          let held: Privileges =
            column.map { role.privileges(on: object, column: $0).intersection(.ofColumns) }
            ?? role.privileges(on: object)
          return role.owns(object) || !held.isEmpty
        }
      }
      return parts.allSatisfy { principal.grantor(of: $0.privileges, on: object, column: $0.column).privileges.isEmpty }
        ? nil : oid
    }
  }

  private func schema(_ name: String) throws -> SchemaDescriptor {
    guard let schema = names.catalog.schema(named: name) else {
      throw SQLError.noSchema(name)
    }
    guard !schema.isBuiltIn else { throw SQLError.unsupported("changing the privileges of a system schema") }
    return schema
  }

  private func resolve(_ target: Syntax.Grant.Target) throws -> [(oid: OID?, object: Securable)] {
    switch target {
    case .relations(let list, let areSequences):
      return try list.map { name in
        if let error = names.missingSchema(of: name) { throw error }
        let relation = try names.relation(name)
        try session.access.authorize(names.usage(ofSchemaOf: relation, in: session.transaction.database))
        if case .system = relation { throw SQLError.unsupported("changing the privileges of a system table") }
        guard areSequences ? relation.kind == .sequence : relation.kind != .index else {
          throw SQLError.wrongKind(name, areSequences ? .sequence : .table)
        }
        return (relation.identity.oid, session.access.securable(relation))
      }
    case .contents(let schemas, let areSequences):
      let oids = try schemas.map { try schema($0).oid }
      let kinds = areSequences ? [Syntax.ObjectKind.sequence] : [.table, .view, .materializedView]
      return Set(oids).sorted().flatMap(names.catalog.relations(in:)).filter { kinds.contains($0.kind) }.map {
        ($0.identity.oid, session.access.securable($0))
      }
    case .routines(let list):
      let editor = RoutineEditor(SchemaEditor(session))
      return try list.map { name in
        if let function = try editor.findRevocableBuiltIn(name) {
          return (nil, Securable(builtIn: function, in: session.transaction.database))
        }
        let routine = try editor.find(name)
        return (routine.oid, editor.securable(routine))
      }
    case .allRoutines(let kind, let schemas):
      let routines = try schemas.flatMap { try names.catalog.routines(in: schema($0).oid) }
      return routines.filter { $0.kind.isMeant(by: kind) }.map {
        ($0.oid, Securable($0, in: session.transaction.database))
      }
    case .types(let list, let areDomains):
      return try list.map { try TypeEditor(SchemaEditor(session)).grantTarget($0, isDomain: areDomains) }
    case .schemas(let list): return try list.map(schema).map { ($0.oid, session.access.securable($0)) }
    case .databases(let list): return try list.map { (nil, Securable(try session.node.database(named: $0))) }
    case .defaults(let kind, let owners, let schemas):
      guard kind != .schema || schemas.isEmpty else {
        throw SQLError(.invalidGrantOperation, "cannot use IN SCHEMA clause when using GRANT/REVOKE ON SCHEMAS")
      }
      let places: [OID?] = try schemas.isEmpty ? [nil] : schemas.map { try schema($0).oid }
      return try (owners.isEmpty ? [.current] : owners).map { $0.name(in: session.identity) }.flatMap { owner in
        try requireRights(of: owner)
        return places.map { ($0, Securable(defaultsOf: owner, kind, schema: $0, in: session.transaction.database)) }
      }
    }
  }

  /// Requires that the role exists, and that the user inherits its privileges or can become it.
  private func requireRights(of role: String) throws {
    guard try !session.access.allows({ !$0.isSuperuser && $0.inherits(role) }) else { return }
    try session.access.requireMembership(in: role)
  }

  // MARK: - Everything that a role owns

  func setOwner(ofDatabase name: String, to owner: String) throws {
    let database = Securable(try session.node.database(named: name))
    try session.access.requireOwnership(of: database)
    try session.access.requireMembership(in: owner)
    try session.access.require("permission denied to change owner of database") {
      $0.isSuperuser || $0.role?.createsDatabases == true
    }
    try ObjectAccess(session.access, session.transaction).transfer(database, to: owner)
  }

  /// Returns the objects of the current database that some roles own. A column's sequence and a generated partition follow their table.
  private func objects(of roles: [String]) throws -> [(oid: OID, object: Syntax.Object)] {
    for role in roles {
      try requireRights(of: role)
      guard role != Role.administratorName, PredefinedRole(rawValue: role) == nil else {
        throw SQLError(.dependentObjectsStillExist, "the objects of role \(role) are required by the database system")
      }
    }
    let catalog = names.catalog
    let policy = try session.access.currentPolicy()
    let relations = catalog.relations.filter { relation in
      if case .sequence(let sequence) = relation, sequence.column != nil { return false }
      if case .table(let table) = relation, table.isGeneratedPartition { return false }
      return relation.kind != .index && roles.contains(policy.owner(of: session.access.securable(relation)))
    }
    return relations.map { ($0.identity.oid, .init(kind: $0.kind, name: SchemaEditor(session).qualifiedName($0))) }
      + catalog.stored.types.filter { roles.contains($0.owner) }.map {
        (
          $0.oid,
          .init(kind: .type, name: .init(schema: catalog.schema($0.schema)?.name, name: $0.name))
        )
      }
      + catalog.stored.schemas.filter { roles.contains($0.owner) }.map {
        ($0.oid, .init(kind: .schema, name: .init(name: $0.name)))
      }
  }

  func reassignOwned(by roles: [String], to owner: String) throws {
    try session.access.requireMembership(in: owner)
    for (_, object) in try objects(of: roles) {
      try ObjectEditor(SchemaEditor(session)).setOwner(of: object, to: owner)
    }
    try PublicationEditor(SchemaEditor(session)).reassign(ownedBy: roles, to: owner)
    try SubscriptionStore(session)?.reassign(ownedBy: roles, to: owner)
    try AddOnEditor(SchemaEditor(session)).reassign(ownedBy: roles, to: owner)
    try RoutineEditor(SchemaEditor(session)).reassign(ownedBy: roles, to: owner)
    for database in try session.node.databases().map(Securable.init)
    where try roles.contains(session.access.currentPolicy().owner(of: database)) {
      try ObjectAccess(session.access, session.transaction).transfer(database, to: owner)
    }
    try SchemaEditor(session).refresh()
  }

  func dropOwned(by roles: [String], cascades: Bool) throws {
    let dropper = ObjectDropper(SchemaEditor(session), cascades: cascades)
    let owned = try objects(of: roles)
    let addOns: [OID] = names.catalog.stored.addOns.filter { roles.contains($0.owner) }.map { $0.oid }
    let routines: [OID] = names.catalog.routines.filter { roles.contains($0.owner) }.map { $0.oid }
    try dropper.remove(addOns + routines + owned.filter { $0.object.kind != .schema }.map(\.oid))
    try dropper.drop(.schema, owned.filter { $0.object.kind == .schema }.map(\.object.name), ifExists: true)
    try PublicationEditor(SchemaEditor(session)).drop(ownedBy: roles)
    try RowPolicyEditor(SchemaEditor(session)).remove(roles: roles)
    let editor = try PolicyEditor(session.access, session.transaction)
    for (key, old) in editor.policy.lists
    where old.database == session.transaction.database.oid || old.kind == .database {
      var list = old
      list.items.removeAll { roles.contains($0.grantee) && $0.grantee != list.owner }
      list.removeAbandoned()
      guard let schema = list.defaultsSchema else {
        try editor.write(key, .init(list: list), isRestrictive: true)
        continue
      }
      if roles.contains(list.owner) {
        try editor.write(key, nil, isRestrictive: true)
      } else {
        let defaults = Securable(
          defaultsOf: list.owner, list.kind, schema: schema == 0 ? nil : schema, in: session.transaction.database)
        try editor.update(defaults, isRestrictive: true) { $0 = list }
      }
    }
  }
}

extension Syntax.AccessChange {
  /// Runs the statement within the session's transaction.
  func run(_ session: SessionState) throws {
    try SchemaEditor(session, hasShortSteps: hasShortSteps).begin(tag)
    func names(_ roles: [Syntax.RoleName]) -> [String] { roles.map { $0.name(in: session.identity) } }
    switch self {
    case .createRole(let name, let canLogIn, let options):
      try RoleEditor(session).create(name, canLogIn: canLogIn, options)
    case .alterRole(let role, let options): try RoleEditor(session).alter(role.name(in: session.identity), options)
    case .dropRoles(let roles, let ifExists):
      for name in names(roles) { try RoleEditor(session).drop(name, ifExists: ifExists) }
    case .membership(let roles, let members, let isGrant, let options, let grantor):
      let editor = try RoleEditor(session)
      try isGrant
        ? editor.grant(
          roles, to: names(members), options, by: grantor?.name(in: session.identity))
        : editor.revoke(roles, from: names(members), options)
    case .alterGroup(let group, let members, let adds):
      let editor = try RoleEditor(session)
      try adds
        ? editor.grant(names([group]), to: names(members), MembershipOptions())
        : editor.revoke(names([group]), from: names(members), MembershipOptions())
    case .grant(let grant): try GrantEditor(session).run(grant)
    case .setDatabaseOwner(let database, let owner):
      try GrantEditor(session).setOwner(ofDatabase: database, to: owner.name(in: session.identity))
    case .changeDefault(let change, let role, let database, _):
      try PropertyEditor(session).changeDefault(change, role: role?.name(in: session.identity), database: database)
    case .alterDatabase(let name, let options): try PropertyEditor(session).alter(database: name, options)
    case .commentOnDatabase(let name, let text): try PropertyEditor(session).comment(onDatabase: name, text)
    case .commentOnRole(let name, let text): try PropertyEditor(session).comment(onRole: name, text)
    case .reassignOwned(let roles, let owner):
      try GrantEditor(session).reassignOwned(by: names(roles), to: owner.name(in: session.identity))
    case .dropOwned(let roles, let cascades): try GrantEditor(session).dropOwned(by: names(roles), cascades: cascades)
    case .setAuditing(let isOn):
      try session.access.require("permission denied to set parameter \"audit_log\"") { $0.isSuperuser }
      try PolicyEditor(session.access, session.transaction).setAuditing(isOn)
    case .setAuditOption(let name, let value):
      try session.access.require("permission denied to set parameter \"\(name)\"") { $0.isSuperuser }
      try PolicyEditor(session.access, session.transaction).setAuditOption(name, to: value)
    }
  }
}
