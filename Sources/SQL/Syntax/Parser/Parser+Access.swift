import FSCPgQuery
import FSSQLTypes

extension Parser {
  /// Returns nil if the statement does not concern roles or privileges.
  static func accessChange(_ pointer: Node) throws -> Syntax.AccessChange? {
    let node = pointer.pointee
    switch node.node_case {
    case PG_QUERY__NODE__NODE_CREATE_ROLE_STMT:
      let create = node.create_role_stmt.pointee
      return .createRole(
        string(create.role) ?? "", canLogIn: create.stmt_type == PG_QUERY__ROLE_STMT_TYPE__ROLESTMT_USER,
        try roleOptions(create.n_options, create.options))
    case PG_QUERY__NODE__NODE_ALTER_ROLE_STMT:
      let alter = node.alter_role_stmt.pointee
      let options = try roleOptions(alter.n_options, alter.options)
      for case .members(let members, _) in options {
        guard options.count == 1 else {
          throw unsupported("changing the members of a role together with its attributes")
        }
        return .alterGroup(role(alter.role), members: members, adds: alter.action > 0)
      }
      return .alterRole(role(alter.role), options)
    case PG_QUERY__NODE__NODE_DROP_ROLE_STMT:
      let drop = node.drop_role_stmt.pointee
      let specifiers = nodes(drop.n_roles, drop.roles)
      guard
        specifiers.allSatisfy({ $0.pointee.role_spec.pointee.roletype == PG_QUERY__ROLE_SPEC_TYPE__ROLESPEC_CSTRING })
      else {
        throw SQLError.invalidParameter("cannot use special role specifier in DROP ROLE")
      }
      return .dropRoles(roles(specifiers), ifExists: drop.missing_ok != 0)
    case PG_QUERY__NODE__NODE_GRANT_ROLE_STMT:
      let grant = node.grant_role_stmt.pointee
      // PostgreSQL 15 ignores GRANTED BY in REVOKE.
      return .membership(
        roles: try roleNames(grant.n_granted_roles, grant.granted_roles),
        members: roles(nodes(grant.n_grantee_roles, grant.grantee_roles)), isGrant: grant.is_grant != 0,
        try membershipOptions(grant), grantor: grant.is_grant != 0 ? grant.grantor.map(role) : nil)
    case PG_QUERY__NODE__NODE_GRANT_STMT:
      return .grant(try grant(node.grant_stmt.pointee, on: target(node.grant_stmt.pointee)))
    case PG_QUERY__NODE__NODE_ALTER_DEFAULT_PRIVILEGES_STMT:
      return .grant(try defaultPrivileges(node.alter_default_privileges_stmt.pointee))
    case PG_QUERY__NODE__NODE_ALTER_OWNER_STMT
    where node.alter_owner_stmt.pointee.object_type == PG_QUERY__OBJECT_TYPE__OBJECT_DATABASE:
      return .setDatabaseOwner(
        try word(node.alter_owner_stmt.pointee.object), role(node.alter_owner_stmt.pointee.newowner))
    case PG_QUERY__NODE__NODE_REASSIGN_OWNED_STMT:
      let reassign = node.reassign_owned_stmt.pointee
      return .reassignOwned(roles(nodes(reassign.n_roles, reassign.roles)), to: role(reassign.newrole))
    case PG_QUERY__NODE__NODE_DROP_OWNED_STMT:
      let drop = node.drop_owned_stmt.pointee
      return .dropOwned(
        roles(nodes(drop.n_roles, drop.roles)), cascades: drop.behavior == PG_QUERY__DROP_BEHAVIOR__DROP_CASCADE)
    case PG_QUERY__NODE__NODE_ALTER_SYSTEM_STMT:
      let set = node.alter_system_stmt.pointee.setstmt.pointee
      let name = string(set.name) ?? ""
      guard ["audit_log", "audit_retention", "audit_fail_closed"].contains(name) else {
        throw SQLError.unsupported(
          name.isEmpty ? "ALTER SYSTEM RESET ALL" : "ALTER SYSTEM for the parameter \"\(name)\"",
          hint:
            "It sets only those of the audit log. Use ALTER DATABASE … SET, ALTER ROLE … SET or `fscluster settings`.")
      }
      let values = try words(set.n_args, set.args)
      guard name == "audit_log" else {
        return .setAuditOption(name, to: values.isEmpty ? nil : values.joined(separator: ", "))
      }
      guard values.count <= 1, let isOn = TextFormat.boolean(values.first ?? "off") else {
        throw SQLError.invalidParameter("parameter \"audit_log\" requires a Boolean value")
      }
      return .setAuditing(isOn)
    default: return try propertyChange(pointer)
    }
  }

  static func role(_ role: UnsafeMutablePointer<PgQuery__RoleSpec>) -> Syntax.RoleName {
    switch role.pointee.roletype {
    case PG_QUERY__ROLE_SPEC_TYPE__ROLESPEC_CSTRING: .named(string(role.pointee.rolename) ?? "")
    case PG_QUERY__ROLE_SPEC_TYPE__ROLESPEC_PUBLIC: .named(Syntax.RoleName.everyone)
    case PG_QUERY__ROLE_SPEC_TYPE__ROLESPEC_SESSION_USER: .session
    default: .current
    }
  }

  private static func roles(_ list: [Node]) -> [Syntax.RoleName] { list.map { role($0.pointee.role_spec) } }

  private static func roleOptions(_ count: Int, _ list: NodeList) throws -> [Syntax.RoleOption] {
    let elements = nodes(count, list).map(\.pointee.def_elem.pointee)
    guard Set(elements.map { string($0.defname) }).count == elements.count else {
      throw SQLError(.syntaxError, "conflicting or redundant options")
    }
    return try elements.compactMap { element in
      let name = string(element.defname) ?? ""
      let arguments = items(element.arg)
      if name == "addroleto" { return .inRoles(roles(arguments)) }
      if name.hasSuffix("members") { return .members(roles(arguments), areAdministrators: name == "adminmembers") }
      let value = try arguments.first.map(word)
      if let attribute = Syntax.RoleOption.Attribute(rawValue: name) { return .attribute(attribute, value == "true") }
      switch (name, value) {
      case ("password", _): return .password(value)
      case ("validUntil", let time?): return .validUntil(time)
      case ("connectionlimit", let limit?): return .connectionLimit(Int(limit) ?? -1)
      // PostgreSQL ignores it too.
      case ("sysid", _): return nil
      default: throw unsupported("the option \(name) of a role", element.location)
      }
    }
  }

  private static func membershipOptions(_ grant: PgQuery__GrantRoleStmt) throws -> MembershipOptions {
    var result = MembershipOptions()
    for option in try options(grant.n_opt, grant.opt) {
      let isOn = option.values == ["true"]
      switch option.name {
      case "admin": result.isAdministrator = isOn
      case "inherit": result.inherits = isOn
      case "set": result.allowsSetRole = isOn
      default: throw SQLError(.syntaxError, "unrecognized role option \"\(option.name)\"", at: option.location)
      }
    }
    return result
  }

  private static func roleNames(_ count: Int, _ list: NodeList) throws -> [String] {
    try nodes(count, list).map(\.pointee.access_priv.pointee).map { role in
      guard role.n_cols == 0 else { throw SQLError(.invalidGrantOperation, "a role cannot be granted on columns") }
      return string(role.priv_name) ?? ""
    }
  }

  private static func grant(_ grant: PgQuery__GrantStmt, on target: Syntax.Grant.Target) throws -> Syntax.Grant {
    var result = Syntax.Grant(
      isGrant: grant.is_grant != 0, privileges: grant.n_privileges == 0 ? nil : Privileges(), target: target,
      grantees: roles(nodes(grant.n_grantees, grant.grantees)), concernsOption: grant.grant_option != 0,
      cascades: grant.behavior == PG_QUERY__DROP_BEHAVIOR__DROP_CASCADE)
    result.grantor = grant.grantor.map(role)
    for node in nodes(grant.n_privileges, grant.privileges) {
      let item = node.pointee.access_priv.pointee
      // ALL with a list of columns has no name.
      var privileges = Privileges.ofColumns
      if let name = string(item.priv_name) {
        guard let named = Privileges(name: name) else {
          throw SQLError(.syntaxError, "unrecognized privilege type \"\(name)\"")
        }
        privileges = named
      }
      if item.n_cols == 0 { result.privileges?.formUnion(privileges) }
      for column in try words(item.n_cols, item.cols) { result.columns.append((column, privileges)) }
    }
    return result
  }

  private static func securableKind(_ grant: PgQuery__GrantStmt) throws -> SecurableKind {
    let keywords = FeatureNames.name(of: grant.objtype)
    guard let kind = SecurableKind(rawValue: keywords.asciiLowercased) else {
      throw unsupported("a privilege on objects of the kind \(keywords)")
    }
    return kind
  }

  private static func target(_ grant: PgQuery__GrantStmt) throws -> Syntax.Grant.Target {
    if isRoutine(grant.objtype) {
      return try grant.targtype == PG_QUERY__GRANT_TARGET_TYPE__ACL_TARGET_ALL_IN_SCHEMA
        ? .allRoutines(routineKind(grant.objtype), schemas: words(grant.n_objects, grant.objects))
        : .routines(routineNames(grant.n_objects, grant.objects, grant.objtype))
    }
    let areDomains = grant.objtype == PG_QUERY__OBJECT_TYPE__OBJECT_DOMAIN
    if areDomains || grant.objtype == PG_QUERY__OBJECT_TYPE__OBJECT_TYPE {
      return .types(
        try nodes(grant.n_objects, grant.objects).map { try name(items($0).map(word)) }, areDomains: areDomains)
    }
    let kind = try securableKind(grant)
    if kind == .database { return .databases(try words(grant.n_objects, grant.objects)) }
    if kind == .schema { return .schemas(try words(grant.n_objects, grant.objects)) }
    return try grant.targtype == PG_QUERY__GRANT_TARGET_TYPE__ACL_TARGET_ALL_IN_SCHEMA
      ? .contents(schemas: words(grant.n_objects, grant.objects), areSequences: kind == .sequence)
      : .relations(names(grant.n_objects, grant.objects), areSequences: kind == .sequence)
  }

  private static func defaultPrivileges(_ alter: PgQuery__AlterDefaultPrivilegesStmt) throws -> Syntax.Grant {
    func list(_ name: String) -> [Node] {
      nodes(alter.n_options, alter.options).map(\.pointee.def_elem.pointee).filter { string($0.defname) == name }
        .flatMap { items($0.arg) }
    }
    let clauses = nodes(alter.n_options, alter.options).map { string($0.pointee.def_elem.pointee.defname) }
    guard Set(clauses).count == clauses.count else { throw SQLError(.syntaxError, "conflicting or redundant options") }
    let action = alter.action.pointee
    return try grant(
      action, on: .defaults(securableKind(action), owners: roles(list("roles")), schemas: list("schemas").map(word)))
  }
}
