import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// Changes the settings and comments of roles and databases, which are part of the policy (Docs/Decisions/0135).
///
/// A new session reads them under the policy's lease, so a change that concerns it waits for the leases like a revocation.
struct PropertyEditor {
  private let session: SessionState

  init(_ session: SessionState) { self.session = session }

  private func ownedDatabase(_ name: String) throws -> DatabaseDescriptor {
    let database = try session.node.database(named: name)
    try session.access.requireOwnership(of: Securable(database))
    return database
  }

  /// Nil stands for all roles, or for all databases.
  func changeDefault(_ change: Syntax.DefaultChange, role: String?, database name: String?) throws {
    let editor = try PolicyEditor(session.access, session.transaction)
    let database = try name.map { try role == nil ? ownedDatabase($0) : session.node.database(named: $0) }
    if let role {
      let altered = try editor.role(named: role)
      guard !altered.isPredefined else { throw SQLError(.reservedName, "role name \"\(role)\" is reserved") }
      try session.access.require("permission denied") {
        $0.isSuperuser || !altered.isSuperuser && ($0.name == role || $0.manages(role))
      }
    } else if database == nil {
      try session.access.require("must be superuser to alter settings globally") { $0.isSuperuser }
    }
    if role == nil, let database, try changeReplicas(change, of: database) { return }
    var defaults = SessionDefaults(database: database?.oid ?? 0, role: role, in: editor.policy)
    switch change {
    case .set(let name, let values): try set(name, to: Settings.value(of: name, listing: values), in: &defaults)
    case .setFromCurrent(let name): try set(name, to: session.show(name).value, in: &defaults)
    case .reset(let name?):
      if !name.contains(".") { _ = try session.show(name) }
      try checkCanStore(name)
      defaults.set(name, to: nil)
    case .reset(nil):
      for assignment in defaults.assignments where (try? checkCanStore(assignment.name)) != nil {
        defaults.set(assignment.name, to: nil)
      }
    }
    // pg_dump would announce that setting, but definitions are always printed with standard strings.
    for own in defaults.assignments
    where own.name == "standard_conforming_strings" && TextFormat.boolean(own.value) != true {
      throw SQLError.unsupported("standard_conforming_strings = off as a default", hint: "Use SET in the session.")
    }
    var entry = AccessPolicy.Entry()
    entry.defaults = defaults
    try editor.write(defaults.key, defaults.assignments.isEmpty ? nil : entry, isRestrictive: true)
  }

  /// Applies a change to the parameter in which pg_dump carries the number of replicas. Returns false for any other change.
  /// RESET ALL is one, because it is meant for the defaults of sessions, and must not remove replicas.
  private func changeReplicas(_ change: Syntax.DefaultChange, of database: DatabaseDescriptor) throws -> Bool {
    let editor = ReplicaChoiceEditor(session.access, session.transaction, for: database)
    switch change {
    case .set(let name, let values) where name.asciiLowercased == ReplicaChoices.parameterName:
      try editor.chooseCount(ReplicaChoices.count(parsing: values.joined(separator: ", ")))
      return true
    case .reset(let name?) where name.asciiLowercased == ReplicaChoices.parameterName:
      try editor.setCount(nil)
      return true
    default: return false
    }
  }

  /// As in PostgreSQL, only a superuser can store a custom parameter.
  private func checkCanStore(_ name: String) throws {
    try session.access.checkCanSet(name)
    guard !Settings.isDefined(name.asciiLowercased) else { return }
    try session.access.require("permission denied to set parameter \"\(name)\"") { $0.isSuperuser }
  }

  private func set(_ name: String, to value: String, in defaults: inout SessionDefaults) throws {
    try PastSetting.checkCanStore(name)
    let changed = try Settings().setting(name, to: value)
    let canonical = try changed.get(name).name
    try checkCanStore(name)
    defaults.set(canonical, to: value)
  }

  func alter(database name: String, _ options: Syntax.DatabaseOptions) throws {
    try apply(options, to: ownedDatabase(name))
  }

  func apply(_ options: Syntax.DatabaseOptions, to database: DatabaseDescriptor) throws {
    if let text = options.replicas {
      try ReplicaChoiceEditor(session.access, session.transaction, for: database).chooseCount(
        text.map(ReplicaChoices.count(parsing:)))
    }
    guard options.isTemplate != nil || options.allowsConnections != nil || options.connectionLimit != nil else {
      return
    }
    try check(options)
    guard options.allowsConnections != false || database != session.identity.database && database != .standard else {
      throw SQLError.invalidParameter("cannot disallow connections for the default or the current database")
    }
    try update(database, isRestrictive: true) { properties in
      properties.isTemplate = options.isTemplate ?? properties.isTemplate
      properties.allowsConnections = options.allowsConnections ?? properties.allowsConnections
      if let limit = options.connectionLimit { properties.connectionLimit = limit < 0 ? nil : limit }
    }
  }

  /// Throws 22023.
  func check(_ options: Syntax.DatabaseOptions) throws {
    if case let text?? = options.replicas {
      _ = try ReplicaChoices.count(parsing: text)
    }
  }

  func setConnectionLimit(_ limit: Int, of database: DatabaseDescriptor) throws {
    try update(database, isRestrictive: true) { $0.connectionLimit = limit }
  }

  func comment(onDatabase name: String, _ text: String?) throws {
    try update(ownedDatabase(name), isRestrictive: false) { $0.comment = text }
  }

  private func update(_ database: DatabaseDescriptor, isRestrictive: Bool, _ change: (inout DatabaseProperties) -> Void)
    throws
  {
    let editor = try PolicyEditor(session.access, session.transaction)
    var properties = DatabaseProperties(of: database, in: editor.policy)
    change(&properties)
    guard properties != DatabaseProperties(of: database, in: editor.policy) else { return }
    var entry = AccessPolicy.Entry()
    entry.database = properties
    try editor.write(DatabaseProperties.key(of: database.oid), entry, isRestrictive: isRestrictive)
  }

  func comment(onRole name: String, _ text: String?) throws {
    let editor = try PolicyEditor(session.access, session.transaction)
    var role = try editor.role(named: name)
    guard !role.isPredefined else { throw SQLError.unsupported("a comment on a predefined role") }
    try session.access.require("permission denied") { $0.isSuperuser || !role.isSuperuser && $0.manages(name) }
    role.comment = text
    try editor.save(role, isRestrictive: false)
  }
}
