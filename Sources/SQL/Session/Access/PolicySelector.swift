import FSPrimitives
import FSSQLCatalog
import FSSQLPlanner
import FSSQLTypes

/// Decides which policies of row-level security apply to a session's statement (Docs/Decisions/0150).
///
/// A plan is made with the latest roles, so a new policy never meets older memberships. It is reused under the lease of the access
/// policy, for which every change of roles waits that could alter the selection.
struct PolicySelector {
  private let access: SessionAccess
  private let settings: SessionSettings
  private let statement: StatementContext

  init(_ access: SessionAccess, _ settings: SessionSettings, _ statement: StatementContext) {
    self.access = access
    self.settings = settings
    self.statement = statement
  }

  /// See `PlanningContext.policies`.
  func policies(of table: TableDescriptor, for role: String?) throws -> [OID]? {
    let selected = try select(from: table, for: role, access.currentPolicy)
    guard selected == nil || settings.current.allowsRowSecurity else {
      throw SQLError(
        .insufficientPrivilege, "query would be affected by row-level security policy for table \"\(table.name)\"",
        hint: "Set row_security to on, or use a role with BYPASSRLS.")
    }
    return selected
  }

  /// Whether the policies in a plan are those that apply now. False if that cannot be determined.
  @inline(never) func allows(_ plan: StatementPlan) -> Bool {
    #if PLANTED_BUGS
      if PlantedBug.planIgnoresPolicies.isPlanted { return true }
    #endif
    return plan.policySelections.allSatisfy { selection in
      guard selection.policies == nil || settings.current.allowsRowSecurity else { return false }
      do {
        return try select(from: selection.table, for: selection.role, access.policy) == selection.policies
      } catch { return false }
    }
  }

  private func select(from table: TableDescriptor, for role: String?, _ policy: () throws -> AccessPolicy) throws
    -> [OID]?
  {
    // The checks and actions of a foreign key must reach every row.
    guard statement.cause == nil, role != nil || !access.isAdministrator else { return nil }
    func principal(in policy: AccessPolicy) -> Principal {
      role.map { Principal($0, in: policy) } ?? access.principal(in: policy)
    }
    var found = principal(in: try policy())
    // The creation of a role does not wait for the lease.
    if found.role == nil { found = principal(in: try access.currentPolicy()) }
    return found.policies(of: table, in: statement.database.oid)
  }
}
