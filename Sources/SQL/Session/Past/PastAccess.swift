import FSSQLCatalog
import FSSQLTypes

/// What a transaction that reads the past may see and run, besides having today's privileges (Docs/Decisions/0311).
///
/// | Rule | Exempt |
/// |---|---|
/// | The client's role is a member of `fs_history` | |
/// | No view, routine or domain is used that has changed since | Nobody |
/// | No table is read under row-level security, then or now | The roles that the policies do not restrict |
/// | Nothing is read that has been dropped, detached or given away since (`SupersededDefinitions`) | Superusers |
/// | No statistics are read, because they have samples of all of the above | Superusers |
struct PastAccess {
  private let access: SessionAccess
  private let transaction: SQLTransaction

  private static let tablesWithSamples = [
    "pg_statistic", "pg_statistic_ext_data", "pg_stats", "pg_stats_ext", "pg_stats_ext_exprs",
  ]

  init(_ access: SessionAccess, _ transaction: SQLTransaction) {
    self.access = access
    self.transaction = transaction
  }

  /// Precedes each statement, because the role may have changed or lost its membership since SET. Throws 42501.
  func checkRole() throws {
    // The owner of a SECURITY DEFINER function needs no membership of its own.
    guard access.identity.user == access.identity.outerUser else { return }
    try access.require(.history, to: "read the past")
  }

  /// Checks requirements that are met under the definitions of the past. Throws 42501 or 55000.
  func check(_ requirements: [Requirement]) throws {
    guard !requirements.isEmpty else { return }
    let policy = try access.policy()
    let current = access.principal(in: policy)
    let superseded = try SupersededDefinitions(of: transaction, for: current, recipient: access.identity.outerUser)
    let latest = superseded?.latest ?? transaction.stored
    for requirement in requirements {
      let object = requirement.object
      if let routine = object.routine { try checkUnchanged(routine, object.description, in: latest) }
      guard let oid = object.oid, !oid.isTemporary else { continue }
      switch transaction.stored.relation(oid) {
      case .view?: try checkUnchanged(oid, object.description, in: latest)
      case .table(let old)?:
        let user = requirement.role.map { Principal($0, in: policy) } ?? current
        try check(requirement, of: user, on: old, now: latest.table(oid))
      default: break
      }
    }
    try superseded?.check(requirements)
  }

  private func check(_ requirement: Requirement, of user: Principal, on old: TableDescriptor, now new: TableDescriptor?)
    throws
  {
    for table in [old, new ?? old] { try Self.checkUnrestricted(table, for: user, in: transaction.database) }
    guard let new else { return }
    // The access list of named storage is found by a name, which may belong to another table by now.
    var today = requirement
    today.object = access.securable(.table(new))
    guard today.object.key == requirement.object.key || user.meets(today) else {
      throw SQLError(.insufficientPrivilege, "permission denied for \(requirement.object.description)")
    }
  }

  /// Throws 42501 if the policies of this version of a table restrict the role.
  static func checkUnrestricted(_ table: TableDescriptor, for user: Principal, in database: DatabaseDescriptor) throws {
    guard user.policies(of: table, in: database.oid) != nil else { return }
    throw SQLError(
      .insufficientPrivilege, "cannot read the past of table \(table.name) under row-level security",
      hint: "Role \"\(user.name)\" needs the attribute BYPASSRLS.")
  }

  /// Throws 55000 if a definition with code has been changed or dropped since the snapshot.
  func checkUnchanged(_ oid: OID, _ description: String) throws {
    let current = access.principal(in: try access.policy())
    guard let superseded = try SupersededDefinitions(of: transaction, for: current, recipient: current.name) else {
      return
    }
    try checkUnchanged(oid, description, in: superseded.latest)
  }

  private func checkUnchanged(_ oid: OID, _ description: String, in latest: StoredCatalog) throws {
    guard !oid.isTemporary, transaction.stored.row(of: oid) != latest.row(of: oid) else { return }
    throw SQLError(
      .objectNotInPrerequisiteState, "\(description) has been changed or dropped since that time",
      detail: "A read of the past does not run code that has been replaced.")
  }

  /// Throws 42501.
  func checkRead(of table: SystemTableDescriptor) throws {
    guard Self.tablesWithSamples.contains(table.name) else { return }
    try access.require("must be superuser to read the past of \(table.name)") { $0.isSuperuser }
  }
}

extension SQLError {
  static func pastStorageIsGone(of table: TableDescriptor, index: IndexDescriptor? = nil) -> SQLError {
    guard let index, index.storage != nil else {
      return SQLError(
        .snapshotTooOld, "the rows that table \"\(table.name)\" had at that time are no longer retained",
        detail: "The table has been dropped, truncated or rewritten since.", hint: "Restore it from a backup.")
    }
    return SQLError(
      .snapshotTooOld, "the entries that index \"\(index.name)\" had at that time are no longer retained",
      hint: "Turn off enable_indexscan, or use the function fs_as_of.")
  }
}
