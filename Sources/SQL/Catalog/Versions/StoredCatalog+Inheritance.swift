import FSSQLTypes

// Tables that inherit from each other form a *hierarchy*: a directed graph without cycles (Docs/Decisions/0230).

extension StoredCatalog {
  /// Returns the tables that inherit from one, directly or not. Each appears once, level by level.
  package func inheritors(of table: TableDescriptor) -> [TableDescriptor] { reachable(from: table) { $0.children } }

  /// Returns the tables from which one inherits, directly or not. The nearest come first.
  package func inheritedTables(of table: TableDescriptor) -> [TableDescriptor] { reachable(from: table) { $0.parents } }

  /// Returns the other tables whose rows a query of this one includes, and those between: its partitions or its inheritors.
  package func tables(below table: TableDescriptor) -> [TableDescriptor] {
    table.isPartitioned ? descendants(of: table.oid) : inheritors(of: table)
  }

  /// Returns the direct parents of a table from which it inherits the column with this name.
  package func parents(of table: TableDescriptor, withColumn name: String) -> [OID] {
    table.parents.filter { self.table($0)?.hasColumn(name) == true }
  }

  /// Like `parents(of:withColumn:)`, for a check constraint.
  package func parents(of table: TableDescriptor, withCheck name: String) -> [OID] {
    table.parents.filter { self.table($0)?.inheritableCheck(name) != nil }
  }

  /// A breadth-first search, whose result lacks the start.
  private func reachable(from start: TableDescriptor, by edges: (TableDescriptor) -> [OID]) -> [TableDescriptor] {
    guard start.isInHierarchy else { return [] }
    var found: [TableDescriptor] = [start]
    var seen: Set<OID> = [start.oid]
    var position = 0
    while position < found.count {
      found += edges(found[position]).filter { seen.insert($0).inserted }.compactMap { table($0) }
      position += 1
    }
    return Array(found.dropFirst())
  }
}

extension TableDescriptor {
  package func hasColumn(_ name: String) -> Bool { columns.contains { $0.name == name } }

  /// Returns nil if there is no check with this name, or if it is NO INHERIT.
  package func inheritableCheck(_ name: String) -> CheckDescriptor? {
    checks.first { $0.name == name && $0.isNoInherit != true }
  }

  /// Marks the columns and checks that none of these parents has as the table's own.
  package mutating func adoptParts(missingFrom parents: [TableDescriptor]) {
    for (position, column) in columns.enumerated() where !parents.contains(where: { $0.hasColumn(column.name) }) {
      columns[position].isOnlyInherited = nil
    }
    for (position, check) in checks.enumerated() where parents.allSatisfy({ $0.inheritableCheck(check.name) == nil }) {
      checks[position].isOnlyInherited = nil
    }
  }
}
