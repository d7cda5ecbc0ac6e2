import FSSQLTypes

// The statements that change roles and privileges.

extension Syntax {
  package enum RoleName: Sendable {
    /// PUBLIC is the name `public`.
    case named(String)
    case current
    case session

    /// The name that stands for all roles. No role can have it.
    package static let everyone = "public"
  }

  package enum RoleOption: Sendable {
    /// The raw values are the parser's.
    package enum Attribute: String, Sendable {
      case superuser, inherit
      case createRole = "createrole"
      case createDatabase = "createdb"
      case login = "canlogin"
      case replication = "isreplication"
      case bypassRowSecurity = "bypassrls"
    }

    case attribute(Attribute, Bool)
    case password(String?)
    case validUntil(String)
    /// -1 stands for no limit.
    case connectionLimit(Int)
    case inRoles([RoleName])
    case members([RoleName], areAdministrators: Bool)
  }

  package struct Grant: Sendable {
    package enum Target: Sendable {
      case relations([Name], areSequences: Bool)
      /// ALL TABLES or ALL SEQUENCES IN SCHEMA.
      case contents(schemas: [String], areSequences: Bool)
      case routines([RoutineName])
      /// ALL FUNCTIONS or ALL PROCEDURES IN SCHEMA, or ALL ROUTINES for nil.
      case allRoutines(RoutineKind?, schemas: [String])
      case schemas([String])
      case types([Name], areDomains: Bool)
      case databases([String])
      /// ALTER DEFAULT PRIVILEGES. No owners mean the current role, and no schemas mean all.
      case defaults(SecurableKind, owners: [RoleName], schemas: [String])
    }

    package var isGrant: Bool
    /// Nil stands for ALL.
    package var privileges: Privileges?
    package var target: Target
    package var grantees: [RoleName]
    /// WITH GRANT OPTION, or GRANT OPTION FOR.
    package var concernsOption: Bool
    package var cascades: Bool
    /// The privileges that were written with columns. They are not part of `privileges`.
    package var columns: [(name: String, privileges: Privileges)] = []
    /// GRANTED BY.
    package var grantor: RoleName?
  }

  /// Nil stands for an option that was not written.
  package struct DatabaseOptions: Sendable {
    package var isTemplate: Bool?
    package var allowsConnections: Bool?
    /// -1 removes the limit.
    package var connectionLimit: Int?
    /// The text of the number, or `.some(nil)` for DEFAULT.
    package var replicas: String??
  }

  package struct NewDatabase: Sendable {
    package var name: String
    package var owner = RoleName.current
    package var template: String?
    /// Nil for the locale of the template.
    package var collate: String?
    package var ctype: String?
    package var usesICU: Bool?
    package var icuLocale: String?
    package var options = DatabaseOptions()
  }

  /// The SET or RESET clause of ALTER ROLE or ALTER DATABASE.
  package enum DefaultChange: Sendable {
    case set(String, values: [String])
    case setFromCurrent(String)
    /// Nil stands for ALL.
    case reset(String?)
  }

  package enum AccessChange: Sendable {
    /// Nil stands for all roles, or for all databases.
    indirect case changeDefault(DefaultChange, role: RoleName?, database: String?, tag: String)
    case alterDatabase(String, DatabaseOptions)
    case commentOnDatabase(String, String?)
    case commentOnRole(String, String?)
    case createRole(String, canLogIn: Bool, [RoleOption])
    case alterRole(RoleName, [RoleOption])
    case dropRoles([RoleName], ifExists: Bool)
    /// REVOKE with an option only turns that off.
    case membership(roles: [String], members: [RoleName], isGrant: Bool, MembershipOptions, grantor: RoleName?)
    /// ALTER GROUP with ADD USER or DROP USER.
    case alterGroup(RoleName, members: [RoleName], adds: Bool)
    case grant(Grant)
    case setDatabaseOwner(String, RoleName)
    case reassignOwned([RoleName], to: RoleName)
    case dropOwned([RoleName], cascades: Bool)
    case setAuditing(Bool)
    /// A nil value restores the default.
    case setAuditOption(String, to: String?)

    package var tag: String {
      switch self {
      case .createRole: return "CREATE ROLE"
      case .alterRole, .alterGroup: return "ALTER ROLE"
      case .dropRoles: return "DROP ROLE"
      case .membership(_, _, let isGrant, _, _): return isGrant ? "GRANT ROLE" : "REVOKE ROLE"
      case .grant(let grant):
        if case .defaults = grant.target { return "ALTER DEFAULT PRIVILEGES" }
        return grant.isGrant ? "GRANT" : "REVOKE"
      case .changeDefault(_, _, _, let tag): return tag
      case .commentOnDatabase, .commentOnRole: return "COMMENT"
      case .setDatabaseOwner, .alterDatabase: return "ALTER DATABASE"
      case .reassignOwned: return "REASSIGN OWNED"
      case .dropOwned: return "DROP OWNED"
      case .setAuditing, .setAuditOption: return "ALTER SYSTEM"
      }
    }
  }
}

/// A set of PostgreSQL's privileges on one object.
package struct Privileges: OptionSet, Hashable, Codable, Sendable {
  package let rawValue: UInt16

  package init(rawValue: UInt16) { self.rawValue = rawValue }

  package static let insert = Privileges(rawValue: 1 << 0)
  package static let select = Privileges(rawValue: 1 << 1)
  package static let update = Privileges(rawValue: 1 << 2)
  package static let delete = Privileges(rawValue: 1 << 3)
  package static let truncate = Privileges(rawValue: 1 << 4)
  package static let references = Privileges(rawValue: 1 << 5)
  package static let trigger = Privileges(rawValue: 1 << 6)
  package static let usage = Privileges(rawValue: 1 << 7)
  package static let create = Privileges(rawValue: 1 << 8)
  package static let temporary = Privileges(rawValue: 1 << 9)
  package static let connect = Privileges(rawValue: 1 << 10)
  package static let execute = Privileges(rawValue: 1 << 11)
  /// `SecurableKind.privileges` leaves it out, as PostgreSQL 15 lacks it.
  package static let maintain = Privileges(rawValue: 1 << 12)
  /// Those that can be granted on single columns.
  package static let ofColumns: Privileges = [.insert, .select, .update, .references]

  /// Each privilege with its keyword and its letter in an access list, in PostgreSQL's order.
  package static let all: [(privilege: Privileges, name: String, letter: Character)] = [
    (.insert, "INSERT", "a"), (.select, "SELECT", "r"), (.update, "UPDATE", "w"), (.delete, "DELETE", "d"),
    (.truncate, "TRUNCATE", "D"), (.references, "REFERENCES", "x"), (.trigger, "TRIGGER", "t"),
    (.execute, "EXECUTE", "X"), (.usage, "USAGE", "U"),
    (.create, "CREATE", "C"), (.temporary, "TEMPORARY", "T"), (.connect, "CONNECT", "c"), (.maintain, "MAINTAIN", "m"),
  ]

  /// Returns nil if the keyword, in any case, is not a privilege.
  package init?(name: String) {
    let key = name.asciiLowercased == "temp" ? "temporary" : name.asciiLowercased
    guard let found = Self.all.first(where: { $0.name.asciiLowercased == key }) else { return nil }
    self = found.privilege
  }

  package var names: [String] { Self.all.filter { contains($0.privilege) }.map(\.name) }
}

/// The kinds of objects on which privileges can be granted.
package enum SecurableKind: String, Codable, Sendable {
  case database, schema, table, view, sequence, type
  /// Any routine.
  case function

  /// Those of PostgreSQL 17.
  package var laterPrivileges: Privileges { self == .table || self == .view ? privileges.union(.maintain) : privileges }

  /// The privileges that PostgreSQL 15 has for this kind.
  package var privileges: Privileges {
    switch self {
    case .database: [.create, .temporary, .connect]
    case .schema: [.usage, .create]
    case .table, .view: [.insert, .select, .update, .delete, .truncate, .references, .trigger]
    case .sequence: [.select, .update, .usage]
    case .type: [.usage]
    case .function: .execute
    }
  }
}

/// The options of GRANT or REVOKE for a role. Nil stands for one that the statement does not mention.
package struct MembershipOptions: Sendable, Equatable {
  package var isAdministrator: Bool?
  package var inherits: Bool?
  package var allowsSetRole: Bool?

  package init(isAdministrator: Bool? = nil) { self.isAdministrator = isAdministrator }
}
