import FSSQLCatalog
import FSSQLTypes

/// Computes the settings with which a client's session begins. Later sources take precedence:
///
///     the node ─► ALTER ROLE ALL ─► the database ─► the role ─► the role in the database ─► the client
package struct InitialSettings {
  private let access: SessionAccess
  private let settings: SessionSettings
  private let notices: Notices
  private let node: NodeClient
  private var timer: StatementTimer { node.timer }

  package init(_ access: SessionAccess, _ settings: SessionSettings, _ notices: Notices, _ node: NodeClient) {
    self.access = access
    self.settings = settings
    self.notices = notices
    self.node = node
  }

  /// Throws the errors of SET for the client's values. A stored value that is no longer valid only causes a warning.
  ///
  /// Under the system authority, the owner of the database chooses nothing, and the search path is `pg_catalog`.
  ///
  /// - Parameter ignoredInDatabase: The lower-case names of the parameters that the database's owner must not choose.
  package func apply(node: [(String, String)], client: [(String, String)], ignoredInDatabase: [String] = []) throws {
    let isSystem = access.identity.authority.kind == .system
    for (name, value) in node { try set(name, to: value, source: "configuration file") }
    let identity = access.identity
    let stored = Self.defaults(of: identity.loginUser, in: identity.database.oid, try access.policy())
    try apply(
      stored: stored.filter { name, _, source in
        source != "database" || !isSystem && !ignoredInDatabase.contains(name.asciiLowercased)
      })
    for (name, value) in client {
      try access.checkCanSet(name)
      try set(name, to: value, source: "client")
    }
    if isSystem { try set("search_path", to: "pg_catalog", source: "override") }
    settings.values = (settings.initial, settings.initial)
  }

  /// Adds stored defaults to the settings that RESET restores.
  func apply(stored: [(name: String, value: String, source: String)]) throws {
    for (name, value, source) in stored {
      do { try set(name, to: value, source: source) } catch let error as SQLError
        where ["0A", "22", "42", "54", "55"].contains(String(error.state.code.prefix(2)))
      {
        notices.add(error.message, error.state, severity: .warning)
      }
    }
  }

  /// Returns the stored defaults of a role in a database, in ascending precedence. Sources are named as in `pg_settings`.
  static func defaults(of role: String, in database: OID, _ policy: AccessPolicy) -> [(
    name: String, value: String, source: String
  )] {
    guard policy.version != nil else { return [] }
    let levels: [(database: OID, role: String?, source: String)] = [
      (0, nil, "global"), (database, nil, "database"), (0, role, "user"), (database, role, "database user"),
    ]
    let stored: [(name: String, value: String, source: String)] = levels.flatMap { level in
      SessionDefaults(database: level.database, role: level.role, in: policy).assignments.map {
        ($0.name, $0.value, level.source)
      }
    }
    // Release 1.2 could store it as a custom parameter.
    return stored.filter { !PastSetting.isNamed($0.name) }
  }

  private func set(_ name: String, to value: String, source: String) throws {
    let key = name.asciiLowercased
    timer.charge(work: 64 + settings.sources.count)
    if Settings.readsFile(key, for: value) { timer.leaveLane() }
    if key == "role", value != "none" { try access.checkSetRole(value) }
    settings.initial = try settings.initial.setting(name, to: value)
    settings.sources[key] = source
  }
}
