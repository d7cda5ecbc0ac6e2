// The statements about row-level security.

/// The statements to which a policy applies. The raw values are stored.
package enum PolicyEvent: String, Codable, Sendable { case all, select, insert, update, delete }

extension Syntax {
  /// The clauses that CREATE POLICY and ALTER POLICY share. Each is empty or nil if it was not written.
  package struct PolicyClauses: Sendable {
    package var roles: [RoleName]
    /// The texts of the conditions, with their parentheses.
    package var using: String?
    package var check: String?
  }

  package struct PolicyCommand: Sendable {
    package enum Action: Sendable {
      case create(PolicyEvent, isPermissive: Bool, PolicyClauses)
      case alter(PolicyClauses)
      case rename(to: String)
      case comment(String?)
      case drop(ifExists: Bool)
    }

    package var name: String
    package var table: Name
    package var action: Action

    var tag: String {
      switch action {
      case .create: "CREATE POLICY"
      case .alter, .rename: "ALTER POLICY"
      case .comment: "COMMENT"
      case .drop: "DROP POLICY"
      }
    }
  }

  package enum RowSecurityChange: Sendable {
    case setEnabled(Bool)
    case setForced(Bool)
  }
}
