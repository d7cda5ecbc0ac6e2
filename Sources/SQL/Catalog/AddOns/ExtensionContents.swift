import FSSQLTypes

/// What the catalog keeps about an extension whose scripts have run. No node needs its files afterwards (Docs/Decisions/0228).
///
/// It is stored as JSON, so renaming a property changes the format.
package struct ExtensionContents: Codable, Sendable {
  /// The privileges that the scripts have left on a member. pg_dump writes only the changes from them.
  package struct InitialPrivileges: Codable, Sendable {
    package var member: OID
    package var list: AccessList

    package init(member: OID, list: AccessList) {
      self.member = member
      self.list = list
    }
  }

  /// A table or a sequence whose rows pg_dump includes (`pg_extension_config_dump`).
  package struct DumpedTable: Codable, Sendable {
    package var oid: OID
    /// A WHERE clause, or nothing.
    package var condition: String

    package init(oid: OID, condition: String) {
      self.oid = oid
      self.condition = condition
    }
  }

  package var isRelocatable = false
  /// The extensions on which this one depends, other than `plpgsql`.
  package var required: [OID] = []
  /// Those of them that cannot be moved to another schema while this one is installed.
  package var unmovable: [OID] = []
  /// Schemas, relations other than indexes, types, routines and add-ons. Each exists, and belongs to no other extension.
  package var members: [OID] = []
  package var initialPrivileges: [InitialPrivileges] = []
  package var dumpedTables: [DumpedTable] = []
  /// Only for `pg_hint_plan`, and from cluster version 4. It is not empty.
  package var storedHints: [StoredHint]?

  package init() {}

  package mutating func removeMembers(where isRemoved: (OID) -> Bool) {
    members.removeAll(where: isRemoved)
    initialPrivileges.removeAll { isRemoved($0.member) }
    dumpedTables.removeAll { isRemoved($0.oid) }
  }

  package mutating func mapOIDs(_ map: (OID) -> OID) {
    required = required.map(map)
    unmovable = unmovable.map(map)
    members = members.map(map)
    initialPrivileges = initialPrivileges.map { InitialPrivileges(member: map($0.member), list: $0.list) }
    dumpedTables = dumpedTables.map { DumpedTable(oid: map($0.oid), condition: $0.condition) }
  }
}
