import FSSQLCatalog

/// Chooses the role that deletes the expired rows of a table (Docs/Decisions/0250).
///
/// A deletion runs triggers and index expressions. A partition has its own, and copies of those of the tables above it. So the owner
/// of each of these tables controls some of that code, and none of them may gain rights through it.
struct ExpiryRights {
  /// The table, and then its ancestors.
  private let levels: [TableDescriptor]

  init(of table: TableDescriptor, in catalog: StoredCatalog) { levels = [table] + catalog.ancestors(of: table) }

  /// Returns the table whose owner deletes the rows: the first whose owner all the other owners can become. Nil if there is none.
  /// `policy` is evaluated only if the owners differ.
  func actingTable(under policy: @autoclosure () throws -> AccessPolicy) rethrows -> TableDescriptor? {
    guard levels.contains(where: { $0.owner != levels[0].owner }) else { return levels[0] }
    let current = try policy()
    let owners = levels.map { Principal($0.owner, in: current) }
    return levels.first { candidate in owners.allSatisfy { $0.canSetRole(candidate.owner) } }
  }
}
