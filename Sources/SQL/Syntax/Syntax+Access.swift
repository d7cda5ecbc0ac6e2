// The statements that change roles and privileges.

extension Syntax {
  enum RoleName: Sendable {
    /// PUBLIC is the name `public`.
    case named(String)
    case current
    case session

    func name(in session: SessionState) -> String {
      switch self {
      case .named(let name): name
      case .current: session.user
      case .session: session.loginUser
      }
    }
  }

  enum RoleOption: Sendable {
    /// The raw values are the parser's.
    enum Attribute: String, Sendable {
      case superuser, inherit
      case createRole = "createrole"
      case createDatabase = "createdb"
      case login = "canlogin"
    }

    case attribute(Attribute, Bool)
    case password(String?)
    case validUntil(String)
    case inRoles([RoleName])
    case members([RoleName], areAdministrators: Bool)
  }

  struct Grant: Sendable {
    enum Target: Sendable {
      case relations([Name], areSequences: Bool)
      /// ALL TABLES or ALL SEQUENCES IN SCHEMA.
      case contents(schemas: [String], areSequences: Bool)
      case schemas([String])
      case databases([String])
      /// ALTER DEFAULT PRIVILEGES. No owners mean the current role, and no schemas mean all.
      case defaults(Securable.Kind, owners: [RoleName], schemas: [String])
    }

    var isGrant: Bool
    /// Nil stands for ALL.
    var privileges: Privileges?
    var target: Target
    var grantees: [RoleName]
    /// WITH GRANT OPTION, or GRANT OPTION FOR.
    var concernsOption: Bool
    var cascades: Bool
  }

  enum AccessChange: Sendable {
    case createRole(String, canLogIn: Bool, [RoleOption])
    case alterRole(RoleName, [RoleOption])
    case dropRoles([RoleName], ifExists: Bool)
    /// The option is WITH ADMIN OPTION, or ADMIN OPTION FOR.
    case membership(roles: [String], members: [RoleName], isGrant: Bool, concernsOption: Bool)
    case grant(Grant)
    case setDatabaseOwner(String, RoleName)
    case reassignOwned([RoleName], to: RoleName)
    case dropOwned([RoleName], cascades: Bool)
    case setAuditing(Bool)

    var tag: String {
      switch self {
      case .createRole: return "CREATE ROLE"
      case .alterRole: return "ALTER ROLE"
      case .dropRoles: return "DROP ROLE"
      case .membership(_, _, let isGrant, _): return isGrant ? "GRANT ROLE" : "REVOKE ROLE"
      case .grant(let grant):
        if case .defaults = grant.target { return "ALTER DEFAULT PRIVILEGES" }
        return grant.isGrant ? "GRANT" : "REVOKE"
      case .setDatabaseOwner: return "ALTER DATABASE"
      case .reassignOwned: return "REASSIGN OWNED"
      case .dropOwned: return "DROP OWNED"
      case .setAuditing: return "ALTER SYSTEM"
      }
    }
  }
}
