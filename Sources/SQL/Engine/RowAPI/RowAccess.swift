import FSAPI
import FSSQLCatalog
import FSSQLSyntax
import FSSchema
import FSTables

extension Operation {
  /// Calls `allows` with each table whose rows the operation reads or writes, and the privileges that this needs. Returns
  /// false as soon as it does, and if the operation does not access rows or its body is malformed.
  package func allSatisfyTables(_ allows: (_ table: String, Privileges) throws -> Bool) rethrows -> Bool {
    switch self {
    case .get(let path, _): return try allows(path.table, .select)
    case .put(let path, _, let condition): return try allows(path.table, Privileges(.put, condition))
    case .patch(let path, _, _): return try allows(path.table, .update)
    case .delete(let path, _): return try allows(path.table, .delete)
    case .scan(let query): return try allows(query.table, .select)
    case .read(let read): return try allows(read.table.name, .select)
    case .write(let write):
      return try write.changes.allSatisfy { try allows($0.table.name, Privileges($0.kind, $0.condition)) }
    case .snapshot(_, let inner), .follower(let inner), .idempotent(_, let inner):
      return try inner.allSatisfyTables(allows)
    case .lookups(let lookups): return try lookups.allSatisfy { try $0.allSatisfyTables(allows) }
    case .lookup(let body):
      guard let table = try? body.withBytes({ try LookupRequest($0).table }) else { return false }
      return try allows(table, .select)
    case .batch(let body):
      guard let operations = try? body.withBytes(BatchReader.operations) else { return false }
      return try operations.allSatisfy { try allows($0.table, Privileges($0.kind, $0.condition)) }
    case .transaction(let call):
      guard case .on(_, .execute(let statement, let lock)) = call.action else { return false }
      return try statement.allSatisfyTables { try allows($0, lock == nil ? $1 : $1.union(.update)) }
    default: return false
    }
  }
}

extension Privileges {
  /// A put without a condition may insert or update.
  init(_ kind: OperationKind, _ condition: Condition) {
    switch (kind, condition) {
    case (.put, .none), (.put, .ifInline): self = Privileges.insert.union(.update)
    case (.put, .ifNoneMatch): self = .insert
    case (.put, .ifMatch), (.patch, _): self = .update
    case (.delete, _): self = .delete
    case (.check, _): self = .select
    }
  }
}

extension RowCall {
  /// Checks the privileges for the rows that the call accesses, with the transaction's catalog. Throws 42501, or
  /// `table-not-found` for a table that SQL does not show.
  func authorizeRows() throws {
    // The call may have waited for longer than the policy's lease.
    policy = try session.access.policy()
    if restrictions != nil { restrictions = nil }
    guard !isAllowedWithoutAudit(), !session.access.isAdministrator || policy.isAuditing else { return }
    var needed: [(table: Name, privileges: Privileges)] = []
    let isWellFormed = request.operation.allSatisfyTables { table, privileges in
      let all = withLock(privileges)
      if !needed.contains(where: { $0 == (Name(table), all) }) { needed.append((Name(table), all)) }
      return true
    }
    guard isWellFormed else { throw Problem(.invalidArgument, "This call cannot be used with a table of SQL.") }
    var required = try needed.flatMap { name, privileges in
      try requirements(privileges, on: find(name.text) ?? table(name.text).descriptor)
    }
    if try session.access.unmet(required) != nil {
      // The columns and the rows are checked once the call has been parsed.
      restrictions = RowRestrictions(session)
      required = required.map { Requirement(object: $0.object, privileges: $0.privileges, columns: UsedColumns()) }
    }
    try session.access.authorize(required)
  }

  /// Returns whether the user has the privileges for the call's rows, and no access is audited. It has no effect that a client
  /// could notice, so the transaction's catalog may be out of date.
  func isAllowedWithoutAudit() -> Bool {
    request.operation.allSatisfyTables { name, privileges in
      entry(name)?.unauditedPrivileges(of: session, in: policy).isSuperset(of: withLock(privileges)) ?? false
    }
  }

  private func withLock(_ privileges: Privileges) -> Privileges {
    request.transaction?.lock == nil ? privileges : privileges.union(.update)
  }

  /// Returns what a user needs in order to access all rows and columns of a table.
  func requirements(_ privileges: Privileges, on table: TableDescriptor) -> [Requirement] {
    var own = Requirement(object: session.securable(.table(table)), privileges: privileges)
    own.unfilteredTable = table
    return session.cachedNames.usage(ofSchemaOf: .table(table), in: session.transaction.database) + [own]
  }
}
