import FSPrimitives
import FSSQLCatalog
import FSSQLExecutor
import FSSQLSyntax
import FSSQLTypes
import FSSchema

/// What a transaction has done to the policy. It takes no lock before its commit, so an idle transaction cannot hold up a
/// revocation.
struct PolicyChange {
  /// The committed policy on which the changes rely, and that policy with the changes.
  fileprivate var base = AccessPolicy()
  fileprivate(set) var edited: AccessPolicy?
  /// The keys that have been written. Iterated only if followed by a sort, or where the order does not matter.
  fileprivate var keys: Set<Name> = []
  /// Whether a node with the earlier policy would allow, or fail to audit, something that this one does not.
  var isRestrictive = false
  /// The accounts whose limits the commit checks again if the policy has changed meanwhile.
  fileprivate var grownAccounts: [PolicyUsage.Account] = []
  /// Set before the commit: the version that it replaces, and the policy that it stores.
  var versions: (replaced: [UInt8]?, written: AccessPolicy)?

  var changesReplicas: Bool {
    keys.contains { base.entries[$0]?.entry.database?.replicas != edited?.entries[$0]?.entry.database?.replicas }
  }

  /// Returns a committed policy with the changes.
  func applied(to committed: AccessPolicy) -> AccessPolicy {
    guard let edited, !keys.isEmpty else { return committed }
    guard committed.version != base.version else { return edited }
    var policy = committed
    for key in keys { policy.set(key, to: edited.entries[key]) }
    policy.version = (committed.version ?? []) + (edited.version ?? [])
    return policy
  }

  /// Called before the commit. Throws 40001 if another transaction has changed an entry that this one has written or relied on.
  /// Returns the value for `versions`.
  func write(_ access: SessionAccess, _ transaction: SQLTransaction) throws -> (
    replaced: [UInt8]?, written: AccessPolicy
  )? {
    guard let edited, !keys.isEmpty else { return nil }
    let table = try ServiceTable(creating: AccessPolicy.tableName, transaction.node)
    let storage = transaction.storage
    storage.beginStatement()
    var written = edited
    let replaced = try table.lock([AccessPolicy.versionKey], in: storage)[0]
    if replaced != base.version {
      transaction.node.leaveLane()
      let latest = try access.read()
      guard !conflicts(with: latest) else {
        throw SQLError(
          .serializationFailure, "could not serialize access due to a concurrent change of roles or privileges")
      }
      written = applied(to: latest)
      for account in grownAccounts {
        try written.usage.checkGrowth(
          of: account, since: latest.usage, limit: transaction.node.engine.catalogBudget.policyBytesMax)
      }
    }
    let rows = keys.sorted().map { ($0.text, edited.entries[$0]?.json) }
    let version = Array("\(storage.beginTimestamp ?? .zero)/\(transaction.node.host.random())".utf8)
    for start in stride(from: 0, to: rows.count, by: Batch.sizeMax) {
      try table.write(Array(rows[start...].prefix(Batch.sizeMax)), in: storage)
    }
    try table.write([(AccessPolicy.versionKey, version)], in: storage)
    written.version = version
    return (replaced, written)
  }

  /// Called after the commit. It saves the lane reading the whole policy again.
  func publishCommitted(_ transaction: SQLTransaction) {
    // Without a timestamp, the transaction is part of another one, or has only repeated an idempotent write.
    guard let versions, transaction.storage.commitTimestamp != nil, !versions.written.isProvisional,
      transaction.node.directory.table(named: StorageName.restoreMarker) == nil
    else { return }
    transaction.node.engine.policies.advance(from: versions.replaced, to: versions.written)
  }

  /// Every change relies on the roles that exist. Dropping a role also relies on all access lists and tokens.
  private func conflicts(with latest: AccessPolicy) -> Bool {
    let dropsRole = keys.contains { base.entries[$0]?.entry.role != nil && edited?.entries[$0] == nil }
    return Set(base.entries.keys).union(latest.entries.keys).contains { key in
      base.entries[key]?.json != latest.entries[key]?.json
        && (dropsRole || keys.contains(key) || base.entries[key]?.entry.role != nil)
    }
  }

  /// The administrator takes no lease in a lane that has yet to learn of the policy's table, so only waiting covers these changes.
  private var concernsAdministrator: Bool {
    guard let edited, !edited.isAuditing else { return true }
    return keys.contains { key in
      let entry = (edited.entries[key] ?? base.entries[key])?.entry
      return entry?.defaults != nil || entry?.database != nil
    }
  }

  /// Called after the commit of a restrictive change. Returns once no node can use the earlier policy.
  func awaitLeases(_ node: NodeClient) {
    #if PLANTED_BUGS
      if PlantedBug.revocationNotAwaited.isPlanted { return }
    #endif
    let end = node.host.now + AccessPolicy.revocationWait
    // A node that joins after this refresh reads the policy after the commit.
    if !concernsAdministrator, node.host.isOnlyNode, (try? node.refreshDirectory()) != nil, node.host.isOnlyNode {
      return node.engine.policies.epoch.advance()
    }
    while node.host.now < end, node.host.interruption != .terminated {
      node.host.clearCancellation()
      node.host.sleep(end - node.host.now)
    }
  }
}

/// Changes the policy within the session's transaction.
package struct PolicyEditor {
  package let access: SessionAccess
  private let transaction: SQLTransaction

  private static let restrictionBytesMax = 1_024

  package var policy: AccessPolicy { transaction.changes.policy.edited ?? AccessPolicy() }
  package var principal: Principal { access.principal(in: policy) }

  package init(_ access: SessionAccess, _ transaction: SQLTransaction) throws {
    self.access = access
    self.transaction = transaction
    try refresh()
  }

  /// Makes `policy` the latest one, unless the transaction has already changed it.
  package func refresh() throws {
    guard transaction.changes.policy.keys.isEmpty else { return }
    let latest = try access.read()
    transaction.changes.policy.base = latest
    transaction.changes.policy.edited = latest
  }

  /// Makes the commit wait for the nodes' leases. A statement does so even if it changes nothing, because it may repeat one
  /// whose wait was interrupted.
  package func restrict() { transaction.changes.policy.isRestrictive = true }

  /// A nil entry is a deletion. Throws 54000 or 53200.
  package func write(_ key: String, _ entry: AccessPolicy.Entry?, isRestrictive: Bool) throws {
    let json = entry?.json
    if isRestrictive { restrict() }
    guard json != policy.entries[Name(key)]?.json else { return }
    guard json?.count ?? 0 <= KeyValueTable.valueBytesMax else {
      throw SQLError(.programLimitExceeded, "the role or the access list is too large")
    }
    if let entry, let json { try checkSpace(for: (json, entry), at: key, isRestrictive: isRestrictive) }
    transaction.changes.policy.keys.insert(Name(key))
    transaction.changes.policy.edited?.set(Name(key), to: entry.map { (json ?? [], $0) })
    transaction.changes.policy.edited?.version = Array("\(transaction.node.host.random())".utf8)
  }

  private func checkSpace(for new: (json: [UInt8], entry: AccessPolicy.Entry), at key: String, isRestrictive: Bool)
    throws
  {
    let old = policy.entries[Name(key)]
    let growth = new.json.count - (old?.json.count ?? 0)
    // Taking a right away can enlarge an entry, or create an access list. A superuser must always be able to do that.
    let isSmallRestriction =
      isRestrictive && growth <= Self.restrictionBytesMax && (old != nil || new.entry.list != nil)
    guard growth > 0, !isSmallRestriction || !principal.isSuperuser else { return }
    let before = policy.usage
    var usage = before
    if let old { usage.count(old, at: key, sign: -1) }
    usage.count(new, at: key, sign: 1)
    let account = PolicyUsage.account(of: new.entry, at: key)
    try usage.checkGrowth(of: account, since: before, limit: transaction.node.engine.catalogBudget.policyBytesMax)
    if !transaction.changes.policy.grownAccounts.contains(account) {
      transaction.changes.policy.grownAccounts.append(account)
    }
  }

  package func save(_ role: Role, isRestrictive: Bool) throws {
    try write(AccessPolicy.key(ofRole: role.name), .init(role: role), isRestrictive: isRestrictive)
  }

  package func update(_ object: Securable, isRestrictive: Bool, _ change: (inout AccessList) throws -> Void) throws {
    var list = policy.list(of: object)
    try change(&list)
    if isRestrictive { restrict() }
    guard list != policy.list(of: object) else { return }
    guard !object.isTemporary else {
      throw SQLError.unsupported("changing the privileges on this kind of temporary object")
    }
    let initial = AccessList(initialFor: object, owner: list.owner).items
    let isRemoved =
      object.defaultsSchema != nil && list.items.count == initial.count && list.items.allSatisfy(initial.contains)
    try write(object.key, isRemoved ? nil : .init(list: list), isRestrictive: isRestrictive)
  }

  /// Throws 42704.
  package func role(named name: String) throws -> Role {
    guard let role = policy.role(named: name) else { throw SQLError.noRole(name) }
    return role
  }

  /// Implements `ALTER SYSTEM SET audit_log`.
  package func setAuditing(_ isOn: Bool) throws {
    if isOn { _ = try ServiceTable(creating: AuditLog.tableName, transaction.node) }
    try write(AccessPolicy.auditKey, isOn ? .init(isAuditing: true) : nil, isRestrictive: isOn)
  }

  /// Implements `ALTER SYSTEM SET` for `audit_retention` and `audit_fail_closed`. Throws 22023.
  package func setAuditOption(_ name: String, to value: String?) throws {
    var options = policy.auditOptions
    try options.set(name, to: value)
    var entry = AccessPolicy.Entry()
    entry.auditOptions = options
    try write(AccessPolicy.auditOptionsKey, options == AuditOptions() ? nil : entry, isRestrictive: options.failsClosed)
  }
}

/// Keeps the access lists in step with the creation, the owners and the removal of objects.
package struct ObjectAccess {
  private let access: SessionAccess
  private let transaction: SQLTransaction

  package init(_ access: SessionAccess, _ transaction: SQLTransaction) {
    self.access = access
    self.transaction = transaction
  }

  /// Applies the owner's default privileges, and records the owner if the object has no descriptor for that.
  package func created(_ object: Securable, schema: OID? = nil, owner: String) throws {
    guard !object.isTemporary else { return }
    if object.owner == nil { try RoleLocks(access, transaction).lock(owner: owner) }
    let policy = try access.currentPolicy()
    let database = transaction.database
    let sources = ([nil] + (schema.map { [$0] } ?? [])).map {
      Securable(defaultsOf: owner, object.kind, schema: $0, in: database)
    }
    let hasDefaults = sources.contains { policy[$0.key] != nil }
    guard hasDefaults || object.owner == nil && owner != Role.administratorName else { return }
    let editor = try PolicyEditor(access, transaction)
    var list = AccessList(initialFor: object, owner: owner)
    if hasDefaults {
      list.items = []
      for item in sources.flatMap({ editor.policy.list(of: $0).items }) { list.add(item) }
    }
    // A node with the earlier policy has no list for the object, and so assumes the initial privileges.
    let ownPrivileges = Privileges(list.items.filter { $0.grantee == owner }.map(\.privileges))
    let publicPrivileges = Privileges(list.items.filter { $0.grantee == AccessList.Item.everyone }.map(\.privileges))
    let isRestrictive =
      !publicPrivileges.isSuperset(of: object.publicPrivileges) || ownPrivileges != object.kind.privileges
      || list.mentions(PredefinedRole.audited.rawValue)
    try editor.write(object.key, .init(list: list), isRestrictive: isRestrictive)
  }

  /// `object` still has its previous owner.
  package func transfer(_ object: Securable, to owner: String) throws {
    if !object.isTemporary { try RoleLocks(access, transaction).lock(owner: owner) }
    guard try object.owner == nil || access.currentPolicy()[object.key] != nil else { return }
    try PolicyEditor(access, transaction).update(object, isRestrictive: true) { $0.transfer(to: owner) }
  }

  /// Gives the access list of named storage to its table, which no longer has that storage. Returns the owner.
  package func move(from old: Securable, to new: Securable) throws -> String {
    guard try access.currentPolicy()[old.key] != nil else { return Role.administratorName }
    let editor = try PolicyEditor(access, transaction)
    let list = editor.policy.list(of: old)
    try editor.write(new.key, .init(list: list), isRestrictive: false)
    try editor.write(old.key, nil, isRestrictive: true)
    return list.owner
  }

  package func dropped(column: UInt16, of object: Securable) throws {
    guard try access.currentPolicy()[object.key]?.list?.items(on: column).isEmpty == false else { return }
    try PolicyEditor(access, transaction).update(object, isRestrictive: false) {
      $0.items.removeAll { $0.column == column }
    }
  }

  /// Also removes the settings of a database and the lists of what it contained, and the default privileges of a schema.
  package func dropped(_ object: Securable, schema: OID? = nil) throws {
    func keys(in policy: AccessPolicy) -> [String] {
      guard object.kind == .database || schema != nil else { return policy[object.key] == nil ? [] : [object.key] }
      var keys: [String] = policy.lists.filter { key, list in
        list.database == object.database && (schema == nil || key == object.key || list.defaultsSchema == schema)
      }.map(\.key)
      guard object.kind == .database else { return keys }
      keys += policy.sessionDefaults.filter { $0.database == object.database }.map(\.key)
      return keys + [DatabaseProperties.key(of: object.database)].filter { policy[$0] != nil }
    }
    guard try !keys(in: access.currentPolicy()).isEmpty else { return }
    let editor = try PolicyEditor(access, transaction)
    // An OID is never reused, but the name of typed storage is.
    for key in keys(in: editor.policy) {
      try editor.write(key, nil, isRestrictive: object.kind == .table && object.owner == nil)
    }
  }
}
