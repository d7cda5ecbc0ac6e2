import FSSQLSyntax
import FSSQLTypes

/// A policy of row-level security. It is stored in the descriptor of its table.
package struct RowPolicy: Codable, Sendable {
  /// A condition is stored like the view `SELECT FROM table WHERE (condition)`, so it can have subqueries. The first reference is
  /// the policy's table.
  package struct Condition: Codable, Sendable {
    package var text: String
    package var references: [ViewDescriptor.Reference]
    /// These two are like those of `ViewDescriptor`.
    package var resolution: Resolution?
    package var primaryKeys: [OID]

    package init(text: String, references: [ViewDescriptor.Reference], resolution: Resolution?, primaryKeys: [OID]) {
      self.text = text
      self.references = references
      self.resolution = resolution
      self.primaryKeys = primaryKeys
    }

    /// Whether a subquery reads a table or a view.
    package var readsRelations: Bool { references.dropFirst().contains { $0.columns != nil } }

    /// Returns a view that reads with the rights of `role`, or with those of the current role.
    package func asView(for role: String? = nil) -> ViewDescriptor {
      var view = ViewDescriptor(
        oid: references.first?.oid ?? 0, schema: 0, name: "policy", owner: role ?? AccessList.Item.everyone,
        columns: [],
        text: text, references: references, resolution: resolution, primaryKeys: primaryKeys)
      if role == nil { StorageHints.set("security_invoker", to: "true", in: &view.options) }
      return view
    }

    fileprivate mutating func mapOIDs(_ map: (OID) -> OID) {
      for position in references.indices { references[position].oid = map(references[position].oid) }
      resolution?.mapOIDs(map)
      primaryKeys = primaryKeys.map(map)
    }
  }

  package var oid: OID
  package var name: String
  package var event: PolicyEvent
  /// A row must satisfy one permissive policy, and all others.
  package var isPermissive: Bool
  package var roles: [String] = []
  /// The condition on existing rows, and the one on new rows. The first also serves for a missing second.
  package var using: Condition?
  package var check: Condition?
  package var comment: String?

  package init(oid: OID, name: String, event: PolicyEvent, isPermissive: Bool) {
    self.oid = oid
    self.name = name
    self.event = event
    self.isPermissive = isPermissive
  }

  package var conditions: [Condition] { [using, check].compactMap { $0 } }
  package var references: [ViewDescriptor.Reference] { conditions.flatMap { $0.references } }
  /// The OIDs of the relations, types, routines and primary keys on which the policy depends. Some may be repeated.
  package var usedObjects: [OID] { references.map { $0.oid } + conditions.flatMap { $0.primaryKeys } }

  package func mappingOIDs(_ map: (OID) -> OID) -> RowPolicy {
    var copy = self
    copy.oid = map(oid)
    copy.using?.mapOIDs(map)
    copy.check?.mapOIDs(map)
    return copy
  }
}

/// The row-level security of one table (Docs/Decisions/0150).
package struct RowSecurity: Codable, Sendable {
  package var isEnabled = false
  /// Whether the policies also apply to the table's owner.
  package var isForced = false
  /// Sorted by name, which is the order in which restrictive policies are checked.
  package var policies: [RowPolicy] = []
  /// Counts the changes. See `AccessList.securityRevision`.
  package var revision = 0

  var isUnused: Bool { revision == 0 && !isEnabled && !isForced && policies.isEmpty }

  /// Whether a policy names this role.
  package func mentions(_ role: String) -> Bool { policies.contains { $0.roles.contains(role) } }
}

/// The policies of a table that applied when a plan was made. The plan serves every role to which the same ones apply.
package struct PolicySelection: Sendable {
  package let table: TableDescriptor
  /// The owner of the view through which the table is used. Nil stands for the current role.
  package let role: String?
  /// Nil if the role is exempt.
  package let policies: [OID]?

  package init(table: TableDescriptor, role: String?, policies: [OID]?) {
    self.table = table
    self.role = role
    self.policies = policies
  }
}

extension CatalogSnapshot {
  /// Returns the policy with this OID.
  package func policy(_ oid: OID) -> (policy: RowPolicy, table: TableDescriptor)? {
    guard let table = stored.index.table(withPart: oid)?.table else { return nil }
    return table.rowSecurity.policies.first { $0.oid == oid }.map { ($0, table) }
  }

  /// Returns the policies that depend on an object, including those of a table itself.
  package func policies(using oid: OID) -> [(policy: RowPolicy, table: TableDescriptor)] {
    var found: [(policy: RowPolicy, table: TableDescriptor)] = []
    for table in (self.table(oid).map { [$0] } ?? []) + tables(using: oid).filter({ $0.oid != oid }) {
      for policy in table.rowSecurity.policies where policy.usedObjects.contains(oid) { found.append((policy, table)) }
    }
    return found
  }
}
