import FSSQLCatalog
import FSSQLSession
import FSSQLTypes

// The system tables that describe roles and privileges.

extension SystemTable {
  static let accessTables: [SystemTable] = [
    SystemTable("pg_authid") { view in try view.policy.roles.map { try roleRow($0, password: $0.password?.text, view) }
    },
    SystemTable("pg_roles", oid: 12_000) { view in
      try view.policy.roles.map { try roleRow($0, password: $0.password == nil ? nil : hiddenPassword, view) }
    },
    SystemTable("pg_shadow") { view in
      try view.policy.roles.filter(\.canLogIn).map { try userRow($0, password: $0.password?.text, view) }
    },
    SystemTable("pg_user", oid: 12_050) { view in
      try view.policy.roles.filter(\.canLogIn).map { try userRow($0, password: hiddenPassword, view) }
    },
    SystemTable("pg_group", rows: groups),
    SystemTable("pg_auth_members", rows: memberships),
    SystemTable("pg_default_acl") { view in
      try view.policy.defaultLists(in: view.identity.database).map { oid, list -> Row in
        [
          "oid": .integer(oid), "defaclrole": SystemView.roleOID(list.owner),
          "defaclnamespace": .integer(list.defaultsSchema ?? 0),
          "defaclobjtype": .text(
            list.kind == .table
              ? "r" : list.kind == .function ? "f" : list.kind == .type ? "T" : list.kind == .sequence ? "S" : "n"),
          "defaclacl": view.datum(of: list),
        ]
      }
    },
    SystemTable("pg_init_privs") { initialPrivileges($0) + ExtensionListing(view: $0).initialPrivileges },
  ]

  private static let hiddenPassword = "********"

  private static func roleRow(_ role: Role, password: String?, _ view: SystemView) throws -> Row {
    [
      "rolconfig": SessionDefaults(database: 0, role: role.name, in: try view.policy).datum,
      "oid": SystemView.roleOID(role.name), "rolname": .text(role.name), "rolsuper": .bool(role.isSuperuser),
      "rolinherit": .bool(role.inherits), "rolcreaterole": .bool(role.createsRoles),
      "rolcreatedb": .bool(role.createsDatabases), "rolcanlogin": .bool(role.canLogIn),
      "rolconnlimit": .integer(role.connectionLimit ?? -1), "rolreplication": .bool(role.showsReplication),
      "rolbypassrls": .bool(role.bypassesRowSecurity == true),
      "rolpassword": password.map(Datum.text) ?? .null, "rolvaliduntil": role.validUntil.map(Datum.int) ?? .null,
    ]
  }

  private static func userRow(_ role: Role, password: String?, _ view: SystemView) throws -> Row {
    [
      "useconfig": SessionDefaults(database: 0, role: role.name, in: try view.policy).datum,
      "usename": .text(role.name), "usesysid": SystemView.roleOID(role.name),
      "usecreatedb": .bool(role.createsDatabases), "usesuper": .bool(role.isSuperuser),
      "userepl": .bool(role.showsReplication), "usebypassrls": .bool(role.bypassesRowSecurity == true),
      "passwd": password.map(Datum.text) ?? .null, "valuntil": role.validUntil.map(Datum.int) ?? .null,
    ]
  }

  /// Memberships have no stored OID, so they are numbered.
  ///
  /// From version 16, a grantor must be the bootstrap superuser or have the admin option, and pg_dumpall fails for any other. So those
  /// versions show the bootstrap superuser in place of a role that has granted by another right.
  @Sendable private static func memberships(_ view: SystemView) throws -> [Row] {
    let policy = try view.policy
    var rows: [Row] = []
    for role in policy.roles {
      for membership in role.memberships {
        let ofGrantor = policy.role(named: membership.grantor)?.memberships.first { $0.role == membership.role }
        // Two roles can have given each other the option, so such a grant is never shown as theirs.
        let isValid: Bool = ofGrantor?.isAdministrator == true && !membership.isAdministrator
        let grantor: String = view.version < .v16 || isValid ? membership.grantor : Role.administratorName
        rows.append([
          "oid": .integer(0x5400_0000 + rows.count), "roleid": SystemView.roleOID(membership.role),
          "member": SystemView.roleOID(role.name), "grantor": SystemView.roleOID(grantor),
          "admin_option": .bool(membership.isAdministrator),
          "inherit_option": .bool(role.inherits(through: membership)),
          "set_option": .bool(membership.allowsSetRole != false),
        ])
      }
    }
    return rows
  }

  @Sendable private static func groups(_ view: SystemView) throws -> [Row] {
    let roles = try view.policy.roles
    // Never iterated.
    var members: [String: [Datum]] = [:]
    for role in roles {
      for membership in role.memberships { members[membership.role, default: []].append(SystemView.roleOID(role.name)) }
    }
    return roles.filter { !$0.canLogIn }.map { group -> Row in
      [
        "groname": .text(group.name), "grosysid": SystemView.roleOID(group.name),
        "grolist": .list(members[group.name] ?? [], of: .oid),
      ]
    }
  }

  /// Lists the privileges that the built-in schemas and tables start with. pg_dump writes only the changes from them.
  @Sendable private static func initialPrivileges(_ view: SystemView) -> [Row] {
    func row(_ oid: OID, in list: OID, _ object: Securable) -> Row? {
      guard let privileges = view.initialAccessList(of: object) else { return nil }
      return ["objoid": .integer(oid), "classoid": .integer(list), "privtype": .text("i"), "initprivs": privileges]
    }
    let schemas = [SchemaDescriptor.system, .standard, .information].filter { view.catalog.schema($0.oid) != nil }
    return schemas.compactMap { row($0.oid, in: SystemOID.namespace, view.access.securable($0)) }
      + view.systemTables.all.compactMap { row($0.oid, in: SystemOID.relation, view.access.securable(.system($0))) }
  }
}

extension SystemView {
  var policy: AccessPolicy { get throws { try session.access.currentPolicy() } }

  var principal: Principal { get throws { Principal(session.identity.user, in: try policy) } }

  static func roleOID(_ name: String) -> Datum { .integer(Role.oid(name)) }

  /// Returns nil if no role has this OID.
  func roleName(_ oid: Datum) throws -> String? { try policy.roles.first { Self.roleOID($0.name) == oid }?.name }

  func owner(of relation: Relation) throws -> String { try policy.owner(of: session.access.securable(relation)) }

  /// Returns the object's access list. Null stands for the default privileges of its kind.
  func accessList(of object: Securable) throws -> Datum {
    guard let list = try policy.storedList(of: object) else { return initialAccessList(of: object) ?? .null }
    // Policies and grants on columns also create a list.
    let hasOtherUse = list.securityRevision != nil || list.items.contains { $0.column != nil }
    let isInitial = hasOtherUse && list.items(on: nil) == AccessList(initialFor: object, owner: list.owner).items
    return isInitial ? .null : datum(of: list)
  }

  /// Adds `attacl` to a relation's rows of `pg_attribute`.
  func addingAccessLists(to rows: [SystemTable.Row], of relation: Relation) throws -> [SystemTable.Row] {
    guard relation.kind != .index, let list = try policy.storedList(of: session.access.securable(relation)) else {
      return rows
    }
    return rows.map { original in
      var row = original
      if let id = row["attnum"].flatMap({ UInt16(exactly: $0.int) }), !list.items(on: id).isEmpty {
        row["attacl"] = datum(of: list, on: id)
      }
      return row
    }
  }

  /// Returns nil unless this is a built-in object that starts with more than the default privileges of its kind.
  func initialAccessList(of object: Securable) -> Datum? {
    guard !object.publicPrivileges.isEmpty, object.kind != .function, object.kind != .type, let owner = object.owner
    else { return nil }
    return datum(of: AccessList(initialFor: object, owner: owner))
  }

  /// Returns the grants on one column, or for nil those on the whole object.
  func datum(of list: AccessList, on column: UInt16? = nil) -> Datum {
    .list(list.shownItems(on: column, in: version).map { .text($0.text) }, of: .text)
  }
}

extension AccessPolicy {
  /// The default privileges in a database, with their OIDs in `pg_default_acl`.
  func defaultLists(in database: DatabaseDescriptor) -> [(oid: OID, list: AccessList)] {
    let found: [AccessList] = lists.map { $0.value }.filter { $0.database == database.oid && $0.defaultsSchema != nil }
    return found.enumerated().map { (0x5000_0000 + OID($0.offset), $0.element) }
  }
}

extension Role {
  /// Like PostgreSQL's first superuser, the administrator has the attribute REPLICATION. Consumers of slots check it.
  fileprivate var showsReplication: Bool { replicates == true || name == Role.administratorName }
}
