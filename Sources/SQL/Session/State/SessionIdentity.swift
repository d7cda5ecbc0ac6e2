import FSSQLCatalog

/// Identifies a session: its authority, its users, its database and its process ID.
package final class SessionIdentity {
  /// For whom the session works at present. `AuthoritySwitch` changes it for parts of the work.
  package internal(set) var authority: Authority { didSet { settings.planningScope = nil } }
  /// The user who has logged in, or the role for which a session without a client works.
  package private(set) var loginUser: String
  /// What `loginUser` has presented.
  package var credential = LoginCredential.token
  package let processID: Int32
  package var database = DatabaseDescriptor.standard
  private let settings: SessionSettings
  private let statements: StatementStack

  init(authority: Authority, processID: Int32, _ settings: SessionSettings, _ statements: StatementStack) {
    self.authority = authority
    loginUser = authority.role
    self.processID = processID
    self.settings = settings
    self.statements = statements
  }

  /// Makes a session that serves many callers work for the next one.
  @inline(__always) package func begin(_ next: Authority) {
    authority = next
    loginUser = next.role
  }

  /// It differs from `loginUser` after SET SESSION AUTHORIZATION.
  package var sessionUser: String { settings.current.sessionUser ?? loginUser }
  /// The role whose privileges apply.
  package var user: String { statements.current.actingOwner ?? settings.current.role ?? loginUser }
  /// The role that is current outside the code that acts as an owner.
  var outerUser: String { settings.current.role ?? loginUser }
  /// False for the node's own sessions, including those of the row API.
  package var hasClient: Bool { processID != 0 }
}
