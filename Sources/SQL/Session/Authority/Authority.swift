import FSSQLCatalog

/// For whom a session works. It determines whose code may run (Docs/Internals/Authority.md).
///
/// | Kind           | For                                                  | A user's code                                       |
/// |----------------|------------------------------------------------------|-----------------------------------------------------|
/// | `client`       | A statement or a call that a role has sent           | Runs as in PostgreSQL                               |
/// | `subscription` | The changes that a subscription applies              | Runs as in PostgreSQL 15                            |
/// | `owner`        | Index entries, refreshes and checks for an owner     | Its author is trusted, or can become the role       |
/// | `borrowed`     | Expiry and the end of a lease, for an absent role    | It is SECURITY DEFINER, or its author can become it |
/// | `system`       | The server's own work, and the queries of its tools  | Never runs                                          |
///
/// No session exists without one. Only `AuthoritySwitch` can create the kinds `owner` and `borrowed`, because they are safe only
/// with the settings that it applies. `CodeGate` enforces the last column.
package struct Authority: Equatable, Sendable {
  package enum Kind: UInt8, Sendable { case client, subscription, owner, borrowed, system }

  package let kind: Kind
  /// The role for which the work is done. SET ROLE, a foreign key or SECURITY DEFINER can make another role the current one.
  package let role: String
  /// For `owner`: the authors of the objects that the owner's definition names.
  let trustedAuthors: [String]

  private init(_ kind: Kind, _ role: String, trusting trustedAuthors: [String] = []) {
    self.kind = kind
    self.role = role
    self.trustedAuthors = trustedAuthors
  }

  /// A role that has authenticated, and has chosen the statement.
  package static func client(_ role: String) -> Authority { Authority(.client, role) }
  /// The owner of a subscription, who must be a superuser.
  package static func subscription(owner: String) -> Authority { Authority(.subscription, owner) }
  /// Work with the privileges of `role`, who has not chosen it, such as a query of the console.
  package static func system(as role: String) -> Authority { Authority(.system, role) }
  /// The server's own work, with all privileges.
  package static var system: Authority { system(as: Role.administratorName) }

  static func borrowed(_ role: String) -> Authority { Authority(.borrowed, role) }
  static func owner(_ role: String, trusting authors: [String]) -> Authority {
    Authority(.owner, role, trusting: authors)
  }

  /// Whether `CodeGate` tests the authors of code. Otherwise the rules of PostgreSQL apply.
  @inline(__always) package var testsCode: Bool { kind != .client && kind != .subscription }
}
