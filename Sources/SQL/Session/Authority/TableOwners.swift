import FSSQLCatalog

/// Chooses the owner as whom the server removes the rows of a table, or their index entries (Docs/Decisions/0250).
///
/// A deletion runs triggers and index expressions. A partition has its own, and copies of those of the tables above it. So the owner
/// of each of these tables controls some of that code, and none of them may gain rights through it.
package struct TableOwners {
  /// The table, and then its ancestors.
  private let levels: [TableDescriptor]

  package init(of table: TableDescriptor, in catalog: StoredCatalog) { levels = [table] + catalog.ancestors(of: table) }

  var names: [String] { levels.map { $0.owner } }

  /// Returns the first table whose owner all the other owners can become. Nil if there is none. `policy` is evaluated only if the
  /// owners differ.
  package func actingTable(under policy: @autoclosure () throws -> AccessPolicy) rethrows -> TableDescriptor? {
    guard levels.contains(where: { $0.owner != levels[0].owner }) else { return levels[0] }
    let current = try policy()
    let owners = levels.map { Principal($0.owner, in: current) }
    return levels.first { candidate in owners.allSatisfy { $0.canSetRole(candidate.owner) } }
  }
}
