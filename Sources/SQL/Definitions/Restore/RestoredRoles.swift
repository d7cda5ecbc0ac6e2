import FSSQLCatalog
import FSSQLSession
import FSSQLTypes

/// Gives restored objects their owners and access lists. Roles are matched by name, and are never created.
final class RestoredRoles {
  private let editor: PolicyEditor
  /// One for each missing owner, and one for each missing grantee.
  private(set) var warnings: [String] = []

  init(_ access: SessionAccess, _ transaction: SQLTransaction) throws { editor = try PolicyEditor(access, transaction) }

  func exists(_ role: String) -> Bool {
    role == AccessList.Item.everyone || editor.policy.role(named: role) != nil
  }

  private func warn(_ role: String, _ consequence: String) {
    let warning = "role \(role) does not exist, so \(consequence)"
    if !warnings.contains(exactly: warning) { warnings.append(warning) }
  }

  /// The user who restores takes the place of a missing owner, as with pg_restore.
  func owner(replacing old: String) -> String {
    guard !exists(old) else { return old }
    warn(old, "its objects now belong to \(editor.access.identity.user)")
    return editor.access.identity.user
  }

  /// Returns a policy without the missing roles, or nil if it has no other.
  func restoring(_ source: RowPolicy) -> RowPolicy? {
    var policy = source
    policy.roles = source.roles.filter(exists)
    for role in source.roles where !exists(role) { warn(role, "its policies were not restored") }
    return policy.roles.isEmpty ? nil : policy
  }

  /// Writes the access lists of the created objects, and the default privileges of the created schemas. A new database also
  /// gets the lists of its built-in objects, and its own.
  ///
  /// The keys are `acl/DB/OID/KIND`, `acl/default/DB/SCHEMA/KIND/OWNER` and `acl/DB/DB`, whatever the kind of object.
  func restoreLists(of backup: BackedUpCatalog, for restored: RestoredDefinitions, in database: DatabaseDescriptor)
    throws
  {
    let namedKeys = try resetLists(ofNamedStorageIn: restored.entries)
    let isNewDatabase = backup.selectedSchema == nil
    for (key, source) in backup.lists where source.database == backup.database.oid {
      var list = source
      list.database = database.oid
      if key == Securable(backup.database).key {
        if isNewDatabase { try write(list, at: Securable(database).key) }
        continue
      }
      var parts = key.split(separator: "/", omittingEmptySubsequences: false).map(String.init)
      let position = list.defaultsSchema == nil ? 2 : 3
      guard parts.count > position, OID(parts[position - 1]) == source.database, let old = OID(parts[position]),
        let new = restored.created[old] ?? (isNewDatabase && old.isBuiltIn ? old : nil)
      else { continue }
      if list.defaultsSchema != nil {
        guard exists(list.owner) else { continue }
        list.defaultsSchema = new
      }
      parts[position - 1] = String(database.oid)
      parts[position] = String(new)
      try write(list, at: namedKeys[new] ?? parts.joined(separator: "/"))
    }
  }

  /// Gives a new database the backup's defaults for the sessions of all roles.
  func restoreDefaults(of backup: BackedUpCatalog, in database: DatabaseDescriptor) throws {
    guard let source = backup.defaults else { return }
    var defaults = SessionDefaults(database: database.oid, role: nil, in: editor.policy)
    for assignment in source.assignments { defaults.set(assignment.name, to: assignment.value) }
    var entry = AccessPolicy.Entry()
    entry.defaults = defaults
    try editor.write(defaults.key, entry, isRestrictive: true)
  }

  /// The list of named storage is under that name, where an earlier table may have left one. Returns the keys by OID.
  private func resetLists(ofNamedStorageIn entries: [CatalogEntry]) throws -> [OID: String] {
    var keys: [OID: String] = [:]
    for case .table(let table) in entries where table.hasNamedStorage {
      let object = Securable(typedStorage: table.storage)
      keys[table.oid] = object.key
      guard table.owner != Role.administratorName || editor.policy[object.key] != nil else { continue }
      try write(AccessList(initialFor: object, owner: table.owner), at: object.key)
    }
    return keys
  }

  private func write(_ source: AccessList, at key: String) throws {
    var list = source
    list.transfer(to: owner(replacing: source.owner))
    let missing = list.items.map { $0.grantee }.filter { !exists($0) }
    for role in missing { warn(role, "its privileges, and those that it had granted, were not restored") }
    list.items.removeAll { missing.contains($0.grantee) }
    if !missing.isEmpty { list.removeAbandoned() }
    // A node with the earlier policy assumes the initial privileges, which may be more than these.
    try editor.write(key, AccessPolicy.Entry(list: list), isRestrictive: true)
  }
}
