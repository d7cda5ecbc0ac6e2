import FSSQLSyntax
import FSSQLTypes
import FSSchema

/// The rights of one role under one version of the policy. It must be used on one thread.
package final class Principal {
  package let name: String
  package let policy: AccessPolicy
  /// Nil if there is no such role. The principal then has no rights, not even those of PUBLIC.
  package let role: Role?
  package let isSuperuser: Bool
  /// The roles whose privileges it has. Iterated only if followed by a sort.
  package let inherited: Set<String>
  /// The results of `directPrivileges`, and the most recent one. Never iterated.
  private var typedTables: [Name: Privileges] = [:]
  private var lastTable: (name: Name, privileges: Privileges)?

  private static let typedTablesMax = 1_000

  package init(_ name: String, in policy: AccessPolicy) {
    self.name = name
    self.policy = policy
    role = policy.role(named: name)
    isSuperuser = role?.isSuperuser ?? false
    inherited = policy.roles(of: name, onlyInherited: true)
  }

  /// The roles whose privileges it has, apart from its own, sorted by name.
  package var inheritedRoles: [String] { inherited.filter { $0 != name }.sorted() }

  package func has(_ role: PredefinedRole) -> Bool { inherits(role.rawValue) }

  package func inherits(_ role: String) -> Bool { isSuperuser || inherited.contains(role) }

  /// Whether it may use SET ROLE, and give objects to the role. That needs no inheritance.
  package func canSetRole(_ role: String) -> Bool {
    isSuperuser || policy.roles(of: name, following: { $1.allowsSetRole != false }).contains(role)
  }

  /// Whether it is a member, with whichever options.
  package func isMember(of role: String) -> Bool {
    isSuperuser || policy.roles(of: name, onlyInherited: false).contains(role)
  }

  /// Whether it may grant a role to others because of WITH ADMIN OPTION. It must be able to become the role with that option, or to
  /// use its privileges.
  package func hasAdminOption(on role: String) -> Bool {
    guard !isSuperuser else { return true }
    let assumable = policy.roles(of: name, following: { $1.allowsSetRole != false })
    return assumable.flatMap { policy.roles(of: $0, onlyInherited: true) }.contains { member in
      policy.role(named: member)?.memberships.contains { $0.role == role && $0.isAdministrator } == true
    }
  }

  package func inherits(_ role: String, in database: OID) -> Bool {
    inherits(
      role == PredefinedRole.databaseOwner.rawValue ? policy.owner(of: Securable(database: database, name: "")) : role)
  }

  package func owns(_ object: Securable) -> Bool { inherits(policy.owner(of: object), in: object.database) }

  /// Whether it may analyze, reindex, refresh and lock a relation.
  package func maintains(_ object: Securable) -> Bool { owns(object) || privileges(on: object).contains(.maintain) }

  /// Returns the privileges that it has on an object, by any means.
  package func privileges(on object: Securable) -> Privileges { privileges(on: object) { _ in false } }

  /// Returns the privileges on a column, including those on its relation.
  package func privileges(on object: Securable, column: UInt16) -> Privileges {
    privileges(on: object) { $0 == column }
  }

  /// Returns the privileges that it has on a relation, or on at least one of its columns.
  package func privileges(onAnyColumnOf object: Securable) -> Privileges { privileges(on: object) { _ in true } }

  private func privileges(on object: Securable, includingColumns isIncluded: (UInt16) -> Bool) -> Privileges {
    guard role != nil else { return [] }
    guard !isSuperuser else { return object.kind.privileges }
    let list = policy.list(of: object)
    guard list.securityRevision == nil || !hasOutdatedPolicies(object) else { return [] }
    var held: Privileges = []
    for item in list.items where isAmong(item.grantee, in: object.database) {
      if item.column.map(isIncluded) ?? true { held.formUnion(item.privileges) }
    }
    let implied: Privileges = object.kind == .schema ? .usage : []
    if has(.readAllData) { held.formUnion([implied, .select]) }
    if has(.writeAllData) { held.formUnion([implied, .insert, .update, .delete]) }
    return held.intersection(object.kind.laterPrivileges)
  }

  package func meets(_ requirement: Requirement) -> Bool {
    let object = requirement.object
    if let table = requirement.unfilteredTable, policies(of: table, in: object.database) != nil { return false }
    let missing = requirement.privileges.subtracting(privileges(on: object))
    guard !missing.isEmpty else { return true }
    guard let columns = requirement.columns, role != nil, !hasOutdatedPolicies(object) else { return false }
    let grants = policy.list(of: object).items.filter { isAmong($0.grantee, in: object.database) }
    for (privilege, _, _) in Privileges.all where missing.contains(privilege) {
      let granted = Set(grants.compactMap { $0.privileges.contains(privilege) ? $0.column : nil })
      guard !granted.isEmpty, columns[privilege].isSubset(of: granted) else { return false }
    }
    return true
  }

  /// Whether the role would use a table with other row-level security than the latest.
  package func hasOutdatedPolicies(_ object: Securable) -> Bool {
    role?.bypassesRowSecurity != true && policy[object.key]?.list?.securityRevision ?? 0 > object.securityRevision
  }

  private func isAmong(_ grantee: String, in database: OID) -> Bool {
    grantee == AccessList.Item.everyone || inherits(grantee, in: database)
  }

  /// Returns the OIDs of a table's policies that apply to this role, or nil if row-level security does not restrict the role.
  package func policies(of table: TableDescriptor, in database: OID) -> [OID]? {
    let security = table.rowSecurity
    guard security.isEnabled, !isSuperuser, role?.bypassesRowSecurity != true,
      security.isForced || !inherits(table.owner, in: database)
    else { return nil }
    return security.policies.filter { $0.roles.contains { isAmong($0, in: database) } }.map { $0.oid }
  }

  /// Returns the role in whose name it grants some privileges, and those of them that this role can grant.
  package func grantor(of wanted: Privileges, on object: Securable, column: UInt16? = nil) -> (
    role: String, privileges: Privileges
  ) {
    guard !owns(object) else { return (policy.owner(of: object), wanted) }
    let items = policy.list(of: object).items.filter { $0.column == nil || $0.column == column }
    var best = (role: name, privileges: Privileges())
    for candidate in [name] + inheritedRoles {
      let options = Privileges(items.filter { $0.grantee == candidate }.map(\.grantable)).intersection(wanted)
      if options.rawValue.nonzeroBitCount > best.privileges.rawValue.nonzeroBitCount { best = (candidate, options) }
    }
    return best
  }

  /// Returns the privileges that it can use on typed storage without an audit record.
  package func directPrivileges(onTypedStorage table: String) -> Privileges {
    let name = Name(table)
    if let lastTable, lastTable.name == name { return lastTable.privileges }
    if typedTables.count >= Self.typedTablesMax { typedTables = [:] }
    let held = typedTables[name] ?? findDirectPrivileges(on: table)
    (typedTables[name], lastTable) = (held, (name, held))
    return held
  }

  package func hasAnyPrivilege(onTypedStorage table: String) -> Bool {
    !StorageName.isStored(table) && meets(TableGate.connection(to: .standard))
      && !privileges(on: Securable(typedStorage: table)).isEmpty
  }

  private func findDirectPrivileges(on table: String) -> Privileges {
    guard isSuperuser || !StorageName.isStored(table) && !Name(table).isReserved else { return [] }
    return TableGate(typedStorage: table).unauditedPrivileges(of: self)
  }

  /// Returns whether CREATEROLE lets this role change or grant another. It does not if that would lead to a superuser, a
  /// predefined role, REPLICATION or BYPASSRLS, unless this role can already act as the role in question.
  package func manages(_ other: String) -> Bool {
    role?.createsRoles == true
      && policy.roles(of: other, onlyInherited: false).compactMap(policy.role(named:)).allSatisfy {
        !$0.isSuperuser && !$0.isPredefined && !$0.readsAllRows || canSetRole($0.name)
      }
  }
}
