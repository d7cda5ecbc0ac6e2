import FSSQLCatalog
import FSSQLTypes

/// Computes the settings with which a client's session begins. Later sources take precedence:
///
///     the node ─► ALTER ROLE ALL ─► the database ─► the role ─► the role in the database ─► the client
package struct InitialSettings {
  private let session: SessionState

  package init(_ session: SessionState) { self.session = session }

  /// Throws the errors of SET for the client's values. A stored value that is no longer valid only causes a warning.
  package func apply(node: [(String, String)], client: [(String, String)]) throws {
    for (name, value) in node { try set(name, to: value, source: "configuration file") }
    let policy = try session.access.policy()
    let database = session.database.oid
    let user = session.loginUser
    let levels: [(OID, String?, String)] = [
      (0, nil, "global"), (database, nil, "database"), (0, user, "user"), (database, user, "database user"),
    ]
    for (database, role, source) in levels where policy.version != nil {
      for assignment in SessionDefaults(database: database, role: role, in: policy).assignments {
        do { try set(assignment.name, to: assignment.value, source: source) } catch let error as SQLError
          where ["0A", "22", "42", "54"].contains(String(error.state.code.prefix(2)))
        {
          session.notify(error.message, error.state, severity: .warning)
        }
      }
    }
    for (name, value) in client {
      try session.access.checkCanSet(name)
      try set(name, to: value, source: "client")
    }
    session.settings = (session.initialSettings, session.initialSettings)
  }

  private func set(_ name: String, to value: String, source: String) throws {
    let key = name.asciiLowercased
    session.charge(work: 64 + session.parameterSources.count)
    if Settings.readsFile(key, for: value) { session.leaveLane() }
    if key == "role", value != "none" { try session.access.checkSetRole(value) }
    session.initialSettings = try session.initialSettings.setting(name, to: value)
    session.parameterSources[key] = source
  }
}
