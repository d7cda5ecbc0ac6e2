import FSPrimitives
import FSSQLCatalog
import FSSQLTypes
import FSSchema

/// Gives a session that serves many users the settings with which a session of the present caller would begin
/// (Docs/Decisions/0260).
///
/// After `ALTER ROLE app SET temp_file_limit = '1MB'`, for example, a trigger has that limit in a call of `app`, and not in the next
/// user's call.
///
/// Invariant: callers with the same stored defaults share one `Defaults`, so that a change of the user alone invalidates no cache.
package final class CallerSettings {
  /// The settings with which a call begins.
  package final class Defaults {
    fileprivate let settings: Settings
    fileprivate let sources: [String: String]

    fileprivate init(_ settings: Settings, sources: [String: String]) {
      self.settings = settings
      self.sources = sources
    }
  }

  /// The settings of a caller without stored defaults.
  package let standard: Defaults
  private let access: SessionAccess
  private let settings: SessionSettings
  private let notices: Notices
  private let node: NodeClient
  /// Nil while the session's initial settings are being computed, and after that has failed.
  private var installed: Defaults?
  /// The session's `settings.version` when `installed` was installed.
  private var installedVersion: Int
  /// By the names, values and sources of the stored defaults. Never iterated.
  private var known: [[Name]: Defaults] = [:]

  private static let knownMax = 16
  /// A node serves many calls without a session, and such a call must have the same result. So the row API itself defines the
  /// formats of values, the role and the kind of transaction. A transaction also outlasts the session's part in it.
  package static let ignored = [
    "bytea_output", "client_encoding", "datestyle", "extra_float_digits", "intervalstyle", "timezone", "role",
    "default_transaction_deferrable", "default_transaction_isolation", "default_transaction_read_only",
    "transaction_timeout", PostgresVersion.parameterName,
  ]

  package init(_ access: SessionAccess, _ settings: SessionSettings, _ notices: Notices, _ node: NodeClient) {
    self.access = access
    self.settings = settings
    self.notices = notices
    self.node = node
    standard = Defaults(settings.initial, sources: [:])
    installed = standard
    installedVersion = settings.version
  }

  /// Returns the defaults of the session's user in its database. `install` must follow. Throws if the statement is interrupted.
  package func defaults(under policy: AccessPolicy) throws -> Defaults {
    let identity = access.identity
    let stored = InitialSettings.defaults(of: identity.loginUser, in: identity.database.oid, policy)
      .filter { !Self.ignored.contains($0.name.asciiLowercased) }
    guard !stored.isEmpty else { return standard }
    let key: [Name] = stored.flatMap { [Name($0.name), Name($0.value), Name($0.source)] }
    if let found = known[key] { return found }
    installed = nil
    settings.initial = standard.settings
    settings.sources = [:]
    try InitialSettings(access, settings, notices, node).apply(stored: stored)
    let computed = Defaults(settings.initial, sources: settings.sources)
    if known.count == Self.knownMax { known = [:] }
    known[key] = computed
    return computed
  }

  /// Undoes what the previous call has set, such as the role. Returns whether the settings have changed.
  @inline(__always) package func reset() -> Bool { install(installed ?? standard) }

  /// Returns whether the settings have changed. The session must be between transactions.
  @inline(__always) package func install(_ defaults: Defaults) -> Bool {
    guard defaults !== installed || settings.version != installedVersion else { return false }
    replace(with: defaults)
    return true
  }

  private func replace(with defaults: Defaults) {
    settings.initial = defaults.settings
    settings.sources = defaults.sources
    settings.values = (defaults.settings, defaults.settings)
    settings.version += 1
    // Testing each schema of the path has a cost, which the standard path is spared.
    access.checksSearchPath = defaults.sources["search_path"] != nil
    installed = defaults
    installedVersion = settings.version
  }

  /// Ends the call at `statement_timeout`, if that is shorter than the request's `timeout`.
  @inline(__always) package func limitCall(within timeout: Nanoseconds) {
    guard let limit = settings.current.statementTimeout, limit < timeout else { return }
    node.startStatementTimer(timeout: limit)
  }
}
