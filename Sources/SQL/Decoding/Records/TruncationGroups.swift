import FSSQLTypes

/// The tables that a transaction has truncated, as a disjoint-set forest. Two are in one group if a statement has truncated both, or
/// if other tables connect them in that way.
struct TruncationGroups {
  /// The root of a group is its least table, and its own parent.
  private var parents: [OID: OID] = [:]

  mutating func add(statement tables: [OID]) {
    let roots = tables.map(root)
    guard let least = roots.min() else { return }
    for table in roots + tables { parents[table] = least }
  }

  func contains(_ table: OID) -> Bool { parents[table] != nil }

  /// Returns the truncated tables that share a group with one of `others`.
  func tables(inGroupsOf others: Set<OID>) -> Set<OID> {
    guard !others.isEmpty else { return [] }
    let roots = Set(others.map(root))
    return Set(parents.keys.filter { roots.contains(root(of: $0)) })
  }

  private func root(of table: OID) -> OID {
    var current = table
    while let parent = parents[current], parent != current { current = parent }
    return current
  }
}
