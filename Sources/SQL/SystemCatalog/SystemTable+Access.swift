// The system tables that describe roles and privileges.

extension SystemTable {
  static let accessTables: [SystemTable] = [
    SystemTable(
      12_000, "pg_roles",
      """
      rolname:name rolsuper:bool rolinherit:bool rolcreaterole:bool rolcreatedb:bool rolcanlogin:bool rolreplication:bool
      rolconnlimit:int4 rolpassword:text rolvaliduntil:timestamptz rolbypassrls:bool rolconfig:_text oid
      """
    ) { view in
      try view.policy.roles.map { role -> Row in
        [
          "rolname": .text(role.name), "rolsuper": .bool(role.isSuperuser), "rolinherit": .bool(role.inherits),
          "rolcreaterole": .bool(role.createsRoles), "rolcreatedb": .bool(role.createsDatabases),
          "rolcanlogin": .bool(role.canLogIn), "rolconnlimit": .int(-1),
          "rolpassword": role.password == nil ? .null : .text("********"),
          "rolvaliduntil": role.validUntil.map(Datum.int) ?? .null, "oid": SystemView.roleOID(role.name),
        ]
      }
    },
    SystemTable(12_050, "pg_user", "usename:name usesysid usecreatedb:bool usesuper:bool valuntil:timestamptz") {
      view in
      try view.policy.roles.filter(\.canLogIn).map { role -> Row in
        [
          "usename": .text(role.name), "usesysid": SystemView.roleOID(role.name),
          "usecreatedb": .bool(role.createsDatabases),
          "usesuper": .bool(role.isSuperuser), "valuntil": role.validUntil.map(Datum.int) ?? .null,
        ]
      }
    },
    SystemTable(1261, "pg_auth_members", "roleid member grantor admin_option:bool") { view in
      try view.policy.roles.flatMap { role in
        role.memberships.map { membership -> Row in
          [
            "roleid": SystemView.roleOID(membership.role), "member": SystemView.roleOID(role.name),
            "grantor": SystemView.roleOID(membership.grantor), "admin_option": .bool(membership.isAdministrator),
          ]
        }
      }
    },
    SystemTable(826, "pg_default_acl", "oid defaclrole defaclnamespace defaclobjtype:char defaclacl:_text") { view in
      let lists = try view.policy.lists.map(\.value).filter { $0.database == view.session.database.oid }
      return lists.filter { $0.defaultsSchema != nil }.enumerated().map { number, list -> Row in
        [
          "oid": .integer(0x5000_0000 + number), "defaclrole": SystemView.roleOID(list.owner),
          "defaclnamespace": .integer(list.defaultsSchema ?? 0),
          "defaclobjtype": .text(list.kind == .table ? "r" : list.kind == .sequence ? "S" : "n"),
          "defaclacl": list.datum,
        ]
      }
    },
    SystemTable(13_050, "table_privileges", in: .information, privilegeColumns, rows: tablePrivileges),
    SystemTable(13_051, "role_table_grants", in: .information, privilegeColumns, rows: tablePrivileges),
  ]

  private static let privilegeColumns =
    "grantor:name grantee:name table_catalog:name table_schema:name table_name:name privilege_type:text is_grantable:text"

  @Sendable private static func tablePrivileges(_ view: SystemView) throws -> [Row] {
    let policy = try view.policy
    var rows: [Row] = []
    for relation in view.catalog.relations where [.table, .view].contains(relation.kind) {
      if case .system = relation { continue }
      let list = policy.list(of: view.session.securable(relation))
      for item in list.items {
        rows += Privileges.all.filter { item.privileges.contains($0.privilege) }.map { privilege, name, _ -> Row in
          [
            "grantor": .text(item.grantor),
            "grantee": .text(item.grantee == AccessList.Item.everyone ? "PUBLIC" : item.grantee),
            "table_catalog": .text(view.session.databaseName),
            "table_schema": view.schemaName(relation.identity.schema),
            "table_name": .text(relation.identity.name), "privilege_type": .text(name),
            "is_grantable": .text(item.grantee == list.owner || item.grantable.contains(privilege) ? "YES" : "NO"),
          ]
        }
      }
    }
    return rows
  }
}

extension SystemView {
  var policy: AccessPolicy { get throws { try session.access.currentPolicy() } }

  static func roleOID(_ name: String) -> Datum { .integer(Role.oid(name)) }

  /// Returns nil if no role has this OID.
  func roleName(_ oid: Datum) throws -> String? { try policy.roles.first { Self.roleOID($0.name) == oid }?.name }

  func owner(of relation: Relation) throws -> String { try policy.owner(of: session.securable(relation)) }

  /// Returns the object's access list, which is null until the first GRANT or REVOKE.
  func accessList(of object: Securable) throws -> Datum { try policy[object.key]?.list?.datum ?? .null }
}

extension AccessList {
  fileprivate var datum: Datum { .list(items.map { .text($0.text) }, of: .text) }
}
