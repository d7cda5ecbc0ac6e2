import FSSQLCatalog

/// Identifies a session: its users, its database and its process ID.
package final class SessionIdentity {
  /// The user who has logged in.
  package var loginUser: String { didSet { settings.planningScope = nil } }
  /// What `loginUser` has presented.
  package var credential = LoginCredential.token
  package let processID: Int32
  package var database = DatabaseDescriptor.standard
  private let settings: SessionSettings
  private let statements: StatementStack

  init(user: String, processID: Int32, _ settings: SessionSettings, _ statements: StatementStack) {
    loginUser = user
    self.processID = processID
    self.settings = settings
    self.statements = statements
  }

  /// It differs from `loginUser` after SET SESSION AUTHORIZATION.
  package var sessionUser: String { settings.current.sessionUser ?? loginUser }
  /// The role whose privileges apply.
  package var user: String { statements.current.actingOwner ?? settings.current.role ?? loginUser }
  /// False for the node's own sessions, including those of the row API.
  package var hasClient: Bool { processID != 0 }
}
