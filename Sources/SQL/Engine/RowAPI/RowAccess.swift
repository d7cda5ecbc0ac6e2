import FSAPI
import FSSQLCatalog
import FSSQLStorage
import FSSQLSyntax
import FSSchema
import FSTables

extension RowCall {
  /// Checks the privileges for the rows that the call accesses, with the transaction's catalog. Throws 42501, or
  /// `table-not-found` for a table that SQL does not show.
  func authorizeRows() throws {
    // The call may have waited for longer than the policy's lease. A change of row-level security does not wait for that lease,
    // so only the latest policy shows whether the catalog at an old snapshot lacks one.
    let readsOldCatalog = session.currentTransaction?.storage.fixedSnapshot != nil
    policy = try readsOldCatalog && !access.isAdministrator ? access.read() : access.policy()
    if restrictions != nil { restrictions = nil }
    guard !isAllowedWithoutAudit(), !access.isAdministrator || policy.isAuditing else { return }
    var needed: [(table: Name, privileges: Privileges)] = []
    let isWellFormed = request.operation.allSatisfyTables { table, privileges in
      let all = withLock(privileges)
      if !needed.contains(where: { $0 == (Name(table), all) }) { needed.append((Name(table), all)) }
      return true
    }
    guard isWellFormed else { throw Problem(.invalidArgument, "This call cannot be used with this table.") }
    var required = try needed.flatMap { name, privileges in
      try requirements(privileges, on: find(name.text) ?? table(name.text).descriptor)
    }
    if try access.unmet(required) != nil {
      // The columns and the rows are checked once the call has been parsed.
      restrictions = RowRestrictions(access, session.statement)
      required = required.map { Requirement(object: $0.object, privileges: $0.privileges, columns: UsedColumns()) }
    }
    try access.authorize(required)
  }

  /// Returns whether the user has the privileges for the call's rows, and no access is audited. It has no effect that a client
  /// could notice, so the transaction's catalog may be out of date.
  func isAllowedWithoutAudit() -> Bool {
    request.operation.allSatisfyTables { name, privileges in
      entry(name)?.unauditedPrivileges(of: access, session.statements, in: policy).isSuperset(
        of: withLock(privileges)) ?? false
    }
  }

  private func withLock(_ privileges: Privileges) -> Privileges {
    request.transaction?.lock == nil ? privileges : privileges.union(.update)
  }

  /// Returns what a user needs in order to access all rows and columns of a table.
  func requirements(_ privileges: Privileges, on table: TableDescriptor) -> [Requirement] {
    var own = Requirement(object: access.securable(.table(table)), privileges: privileges)
    own.unfilteredTable = table
    return session.cachedNames.usage(ofSchemaOf: .table(table), in: session.transaction.database) + [own]
  }
}
