import FSEncoding
import FSSQLTypes

/// A user or a group, as in PostgreSQL. Roles belong to the cluster, not to a database.
package struct Role: Codable, Sendable {
  package struct Membership: Codable, Sendable, Equatable {
    package var role: String
    package var grantor: String
    /// Whether the member may grant the role to others.
    package var isAdministrator = false
    /// The options INHERIT and SET. Without the first, the member's attribute INHERIT decides. The
    /// second is nil instead of true.
    package var inherits: Bool?
    package var allowsSetRole: Bool?

    package init(role: String, grantor: String, isAdministrator: Bool = false) {
      self.role = role
      self.grantor = grantor
      self.isAdministrator = isAdministrator
    }
  }

  package var name: String
  /// Distinguishes this role from a dropped one of the same name.
  package var incarnation: UInt64 = 0
  package var isSuperuser = false
  package var inherits = true
  package var createsRoles = false
  package var createsDatabases = false
  package var canLogIn = false
  package var password: ScramVerifier?
  /// When the password expires, in microseconds since 2000.
  package var validUntil: Int64?
  /// The roles of which this one is a direct member.
  package var memberships: [Membership] = []
  package var comment: String?
  /// These are nil instead of false or unlimited.
  package var replicates: Bool?
  package var bypassesRowSecurity: Bool?
  /// The number of sessions on one node.
  package var connectionLimit: Int?

  package init(
    name: String, incarnation: UInt64 = 0, isSuperuser: Bool = false, createsRoles: Bool = false,
    createsDatabases: Bool = false,
    canLogIn: Bool = false, memberships: [Membership] = []
  ) {
    self.name = name
    self.incarnation = incarnation
    self.isSuperuser = isSuperuser
    self.createsRoles = createsRoles
    self.createsDatabases = createsDatabases
    self.canLogIn = canLogIn
    self.memberships = memberships
  }

  /// The superuser that always exists. It cannot be dropped or restricted, so a node admits it without knowing the policy.
  package static let administratorName = "admin"

  package static let administrator = Role(
    name: administratorName, isSuperuser: true, createsRoles: true, createsDatabases: true, canLogIn: true)

  /// Whether it has an attribute that policies do not restrict, and that only a superuser can give.
  package var readsAllRows: Bool { replicates == true || bypassesRowSecurity == true }
  package var isPredefined: Bool { PredefinedRole(rawValue: name) != nil }

  /// Whether one of its memberships gives it the privileges of that role.
  package func inherits(through membership: Membership) -> Bool { membership.inherits ?? inherits }

  /// `now` is in seconds since 1970.
  package func hasPasswordExpired(at now: UInt64) -> Bool {
    validUntil.map { $0 <= Int64(now) * 1_000_000 - Microseconds.unixEpoch } ?? false
  }

  package static func oid(_ name: String) -> OID {
    name == administratorName ? 10 : 0x6000_0000 + OID(Array(name.utf8).withBytes { stableHash($0) } & 0xFFF_FFFF)
  }
}

/// The roles that always exist. Membership in one is a privilege on the whole cluster.
package enum PredefinedRole: String, CaseIterable, Sendable {
  /// Its only member is the owner of the database in question.
  case databaseOwner = "pg_database_owner"
  case readAllData = "pg_read_all_data"
  case writeAllData = "pg_write_all_data"
  case monitor = "pg_monitor"
  /// Reads the parameters that describe the installation, such as `data_directory`.
  case readAllSettings = "pg_read_all_settings"
  /// Sees the sessions and the statements of other users.
  case readAllStatistics = "pg_read_all_stats"
  case signalBackend = "pg_signal_backend"
  /// Changes nodes, shards and jobs, and switches datacenters.
  case administration = "fs_admin"
  case backup = "fs_backup"
  case changes = "fs_changes"
  /// Reads the past of the tables that it can read now.
  case history = "fs_history"
  /// Reads the audit log.
  case audit = "fs_audit"
  /// Has no use for its privileges on a table: they select the accesses that are audited.
  case audited = "fs_audited"

  package var role: Role {
    let included: [PredefinedRole] =
      switch self {
      case .administration: [.monitor, .signalBackend]
      case .monitor: [.readAllSettings, .readAllStatistics]
      case .backup: [.readAllData, .changes, .history]
      default: []
      }
    return Role(name: rawValue, memberships: included.map { .init(role: $0.rawValue, grantor: Role.administratorName) })
  }
}

/// A bearer token that the cluster has issued. Only the SHA-256 digest of its text is stored.
package struct IssuedToken: Codable, Sendable {
  package static let prefix = "fst2."

  package var serial: String
  package var user: String
  package var issuer: String
  /// In seconds since 1970.
  package var created: UInt64

  package var expires: UInt64

  package init(serial: String, user: String, issuer: String, created: UInt64, expires: UInt64) {
    self.serial = serial
    self.user = user
    self.issuer = issuer
    self.created = created
    self.expires = expires
  }
}

/// What a user has presented in order to log in.
package enum LoginCredential: String, Sendable {
  case certificate, password, token
}
