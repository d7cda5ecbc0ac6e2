import FSPrimitives
import FSSchema

/// What a transaction has done to the policy.
struct PolicyChange {
  /// The policy with the changes. It is set while the transaction holds the lock on the policy's version.
  var policy: AccessPolicy?
  /// Whether a node with the earlier policy would allow, or fail to audit, something that this one does not.
  var isRestrictive = false

  /// Called after the commit. Returns once no node can use the earlier policy.
  func awaitLeases(_ session: SessionState) {
    #if PLANTED_BUGS
      if PlantedBug.revocationNotAwaited.isPlanted { return }
    #endif
    let end = session.host.now + AccessPolicy.revocationWait
    while isRestrictive, session.host.now < end, session.host.interruption != .terminated {
      session.host.clearCancellation()
      session.host.sleep(end - session.host.now)
    }
  }
}

/// Changes the policy within the session's transaction. One transaction at a time can do so.
struct PolicyEditor {
  let session: SessionState
  private let table: ServiceTable

  var policy: AccessPolicy { session.transaction.policyChange.policy ?? AccessPolicy() }
  var principal: Principal { session.access.principal(in: policy) }

  /// Waits for the lock on the policy.
  init(_ session: SessionState) throws {
    (self.session, table) = (session, try ServiceTable(creating: AccessPolicy.tableName, session))
    guard session.transaction.policyChange.policy == nil else { return }
    try table.lock([AccessPolicy.versionKey], in: session.transaction.storage)
    session.transaction.policyChange.policy = try session.access.read()
  }

  /// A nil entry is a deletion.
  func write(_ key: String, _ entry: AccessPolicy.Entry?, isRestrictive: Bool) throws {
    let (transaction, json) = (session.transaction, entry?.json)
    guard json != policy.entries[Name(key)]?.json else { return }
    let version = Array("\(transaction.storage.beginTimestamp ?? .zero)/\(session.host.random())".utf8)
    try table.write([(key, json), (AccessPolicy.versionKey, version)], in: transaction.storage)
    transaction.policyChange.policy?.entries[Name(key)] = entry.map { (json ?? [], $0) }
    transaction.policyChange.policy?.version = version
    if isRestrictive { transaction.policyChange.isRestrictive = true }
  }

  func save(_ role: Role, isRestrictive: Bool) throws {
    try write(AccessPolicy.key(ofRole: role.name), .init(role: role), isRestrictive: isRestrictive)
  }

  func update(_ object: Securable, isRestrictive: Bool, _ change: (inout AccessList) throws -> Void) throws {
    var list = policy.list(of: object)
    try change(&list)
    guard list != policy.list(of: object) else { return }
    let isRemoved = object.defaultsSchema != nil && list == AccessList(initialFor: object, owner: list.owner)
    try write(object.key, isRemoved ? nil : .init(list: list), isRestrictive: isRestrictive)
  }

  /// Throws 42704.
  func role(named name: String) throws -> Role {
    guard let role = policy.role(named: name) else { throw SQLError.noRole(name) }
    return role
  }

  /// Implements `ALTER SYSTEM SET audit_log`.
  func setAuditing(_ isOn: Bool) throws {
    if isOn { _ = try ServiceTable(creating: AuditLog.tableName, session) }
    try write(AccessPolicy.auditKey, isOn ? .init(isAuditing: true) : nil, isRestrictive: isOn)
  }
}

/// Keeps the access lists in step with the creation, the owners and the removal of objects. It locks the policy only if a
/// list is affected.
struct ObjectAccess {
  private let session: SessionState

  init(_ session: SessionState) { self.session = session }

  /// Applies the owner's default privileges, and records the owner if the object has no descriptor for that.
  func created(_ object: Securable, schema: OID? = nil, owner: String) throws {
    let (policy, database) = (try session.access.currentPolicy(), session.transaction.database)
    let sources = ([nil] + (schema.map { [$0] } ?? [])).map {
      Securable(defaultsOf: owner, object.kind, schema: $0, in: database)
    }
    let hasDefaults = sources.contains { policy[$0.key] != nil }
    guard hasDefaults || object.owner == nil && owner != Role.administratorName else { return }
    let editor = try PolicyEditor(session)
    var list = AccessList(initialFor: object, owner: owner)
    if hasDefaults {
      list.items = []
      for item in sources.flatMap({ editor.policy.list(of: $0).items }) { list.add(item) }
    }
    try editor.write(object.key, .init(list: list), isRestrictive: list.mentions(PredefinedRole.audited.rawValue))
  }

  /// `object` still has its previous owner.
  func transfer(_ object: Securable, to owner: String) throws {
    guard try object.owner == nil || session.access.currentPolicy()[object.key] != nil else { return }
    try PolicyEditor(session).update(object, isRestrictive: true) { $0.transfer(to: owner) }
  }

  /// Also removes the lists of what a database contained, and the default privileges of a schema.
  func dropped(_ object: Securable, schema: OID? = nil) throws {
    func keys(in policy: AccessPolicy) -> [String] {
      guard object.kind == .database || schema != nil else { return policy[object.key] == nil ? [] : [object.key] }
      return policy.lists.filter { key, list in
        list.database == object.database && (schema == nil || key == object.key || list.defaultsSchema == schema)
      }.map(\.key)
    }
    guard try !keys(in: session.access.currentPolicy()).isEmpty else { return }
    let editor = try PolicyEditor(session)
    // An OID is never reused, but the name of a table of the row API is.
    for key in keys(in: editor.policy) {
      try editor.write(key, nil, isRestrictive: object.kind == .table && object.owner == nil)
    }
  }
}
