import FSAPI
import FSSQLCatalog
import FSSQLExecutor
import FSSQLSession
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSSchema
import FSTables

/// Shows that a call of the row API has passed the `TableGate` of each of its tables, and applies what can only be checked for a
/// column or a row (Docs/Decisions/0262).
///
/// Everything that reads or writes rows for a call takes a permit, and only the functions of this file create one. A permit is valid for
/// the catalog that the call's transaction had at that time.
struct RowPermit {
  /// Nil if the user has the privileges on all rows and columns.
  private let restrictions: RowRestrictions?
  /// Nil unless the call reads with a catalog that is no longer the latest.
  private let superseded: SupersededDefinitions?

  private init(restrictions: RowRestrictions?, superseded: SupersededDefinitions?) {
    self.restrictions = restrictions
    self.superseded = superseded
  }

  // MARK: - Passing the gate

  /// Checks the privileges of a call that reads at a snapshot. Throws 42501, 40001, or `table-not-found` for a table that SQL does not
  /// show.
  static func forReading(_ call: RowCall) throws -> RowPermit {
    let restrictions = try authorize(call)
    let isOld = call.currentTransaction.storage.fixedSnapshot != nil || call.request.transaction != nil
    guard let superseded = try call.access.supersededDefinitions(evenUnderSamePolicy: isOld) else {
      return RowPermit(restrictions: restrictions, superseded: nil)
    }
    try superseded.check(requirements(of: call, on: .visiblePart))
    return RowPermit(restrictions: restrictions, superseded: superseded)
  }

  /// Like `forReading`, for a call that locks the descriptors of its tables, and so uses their latest definitions.
  static func forWriting(_ call: RowCall) throws -> RowPermit {
    RowPermit(restrictions: try authorize(call), superseded: nil)
  }

  /// Returns a permit if the user has the privileges for all rows and columns, and no access is audited. That has no effect which a
  /// client could notice, so the caller may confirm the transaction's catalog later.
  static func ifUnaudited(_ call: RowCall) -> RowPermit? {
    isAllowedWithoutAudit(call) ? RowPermit(restrictions: nil, superseded: nil) : nil
  }

  /// Records the deletion of a lease's rows from a table. The right to delete them was checked when they were attached.
  static func forEnd(ofLease id: ClientLeaseID, deletingFrom table: TableDescriptor, _ call: RowCall) throws
    -> RowPermit
  {
    let requirement = Requirement(object: call.access.securable(.table(table)), privileges: .delete)
    try call.access.recordAccess([requirement], statement: "end of lease \(id)")
    return RowPermit(restrictions: nil, superseded: nil)
  }

  private static func authorize(_ call: RowCall) throws -> RowRestrictions? {
    let access = call.access
    // The call may have waited for longer than the policy's lease. A change of row-level security does not wait for that lease,
    // so only the latest policy shows whether the catalog at an old snapshot lacks one.
    let readsOldCatalog = call.session.currentTransaction?.storage.fixedSnapshot != nil
    call.policy = try readsOldCatalog && !access.isAdministrator ? access.read() : access.policy()
    guard !isAllowedWithoutAudit(call), !access.isAdministrator || call.policy.isAuditing else { return nil }
    let whole = try requirements(of: call, on: .whole)
    guard try access.unmet(whole) != nil else {
      try access.authorize(tableUse: whole)
      return nil
    }
    // The columns and the rows are checked once the call has been parsed.
    try access.authorize(tableUse: requirements(of: call, on: .visiblePart))
    return RowRestrictions(access, call.statement)
  }

  private static func isAllowedWithoutAudit(_ call: RowCall) -> Bool {
    call.request.operation.allSatisfyTables { name, privileges in
      call.entry(name)?.unauditedPrivileges(
        of: call.access, call.currentTransaction, at: call.policy.version, in: call.policy
      ).isSuperset(
        of: withLock(privileges, call)) ?? false
    }
  }

  private static func requirements(of call: RowCall, on extent: TableGate.Extent) throws -> [Requirement] {
    var needed: [(table: Name, privileges: Privileges)] = []
    let isWellFormed = call.request.operation.allSatisfyTables { table, privileges in
      let all = withLock(privileges, call)
      if !needed.contains(where: { $0 == (Name(table), all) }) { needed.append((Name(table), all)) }
      return true
    }
    guard isWellFormed else { throw Problem(.invalidArgument, "This call cannot be used with this table.") }
    return try needed.flatMap { name, privileges in
      try call.gate(of: call.find(name.text) ?? call.table(name.text).descriptor).requirements(privileges, on: extent)
    }
  }

  private static func withLock(_ privileges: Privileges, _ call: RowCall) -> Privileges {
    call.request.transaction?.lock == nil ? privileges : privileges.union(.update)
  }

  // MARK: - Columns and rows

  /// Whether a policy or the privileges on columns may restrict the call. The node cannot serve such a call.
  var isRestricted: Bool { restrictions != nil }

  /// Returns the positions of the columns that a read gets if it names none.
  func defaultPositions(of table: RowTable) -> [Int] {
    guard let hidden = superseded?.hiddenColumns(of: table.descriptor) else { return table.allPositions }
    return table.allPositions.filter { !hidden.contains(table.descriptor.columns[$0].id) }
  }

  /// Throws 42501 unless the user has SELECT, INSERT or UPDATE on the columns at these positions.
  func require(_ privilege: Privileges, at positions: @autoclosure () -> [Int], of table: TableDescriptor) throws {
    if let hidden = superseded?.hiddenColumns(of: table) {
      for column in positions().map({ table.columns[$0] }) where hidden.contains(column.id) {
        throw SQLError(
          .insufficientPrivilege,
          "column \"\(column.name)\" of table \"\(table.name)\" has been dropped since the snapshot",
          hint: "Leave out the column, or use a new snapshot.")
      }
    }
    try restrictions?.require(privilege, at: positions(), of: table)
  }

  /// Returns the violation if the policies for SELECT or for `event` hide a stored row. `partition` has the row if the table is partitioned.
  func violation(
    by row: KeyedRow, of table: RowTable, in partition: @autoclosure () -> RowPartition?, for event: PolicyEvent,
    from source: LargeValueReader.Source
  ) throws -> SQLError? {
    try restrictions?.violation(
      by: row, of: table.descriptor, in: partition()?.layout ?? table.layout(), for: event, from: source)
  }

  /// Throws 42501 unless the policies allow the new row of a change, which must have all its large values.
  func check(_ change: @autoclosure () throws -> TableWriter.Change, isInsertion: Bool, of table: TableDescriptor)
    throws
  {
    try restrictions?.check(change(), isInsertion: isInsertion, of: table)
  }
}
