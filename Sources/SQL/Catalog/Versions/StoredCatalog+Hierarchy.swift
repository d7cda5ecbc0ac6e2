import FSSQLTypes

// A *hierarchy* is a set of tables that are connected by partitioning or by inheritance, which exclude each other. It is a directed
// graph without cycles, and for partitions a tree. A *child* is a partition or an inheritor on the next level.

/// A part of a table that its children have too, under the same name.
package enum InheritedPart {
  case column(String)
  /// A check constraint that is not NO INHERIT.
  case check(String)
}

extension StoredCatalog {
  /// Returns the partitions or the inheritors on the next level, sorted by OID.
  package func children(of table: TableDescriptor) -> [TableDescriptor] {
    table.isPartitioned ? partitions(of: table.oid) : table.children.compactMap(self.table(_:))
  }

  /// Returns the other tables whose rows a query of this one includes, and those between. Each appears once, level by level.
  package func tables(below table: TableDescriptor) -> [TableDescriptor] {
    table.mayHaveChildren ? reachable(from: table, by: children(of:)) : []
  }

  /// Like `tables(below:)`, but a partitioned table has none.
  package func inheritors(of table: TableDescriptor) -> [TableDescriptor] {
    table.hasChildren ? tables(below: table) : []
  }

  /// Returns the parents of a table, their parents, and so on. Each appears once, and the nearest come first.
  package func tables(above table: TableDescriptor) -> [TableDescriptor] {
    reachable(from: table) { $0.allParents.compactMap(self.table(_:)) }
  }

  /// Returns the parents from which a table inherits a part.
  package func parents(of table: TableDescriptor, with part: InheritedPart) -> [OID] {
    table.allParents.filter { self.table($0)?.has(part) == true }
  }

  /// A breadth-first search, whose result lacks the start.
  private func reachable(from start: TableDescriptor, by neighbours: (TableDescriptor) -> [TableDescriptor])
    -> [TableDescriptor]
  {
    var found: [TableDescriptor] = [start]
    var seen: Set<OID> = [start.oid]
    var position = 0
    while position < found.count {
      found += neighbours(found[position]).filter { seen.insert($0.oid).inserted }
      position += 1
    }
    return Array(found.dropFirst())
  }
}

extension TableDescriptor {
  /// The parent of a partition, or those of an inheritor.
  package var allParents: [OID] { partitionOf.map { [$0.parent] } ?? parents }
  /// A partitioned table does not list its partitions.
  package var mayHaveChildren: Bool { isPartitioned || hasChildren }
  package var isInHierarchy: Bool { isPartitioned || partitionOf != nil || usesInheritance }

  package func has(_ part: InheritedPart) -> Bool {
    switch part {
    case .column(let name): hasColumn(name)
    case .check(let name): inheritableCheck(name) != nil
    }
  }

  /// Whether the table loses a part once none of its parents has it. A partition never declares an inherited part itself.
  package func onlyInherits(_ part: InheritedPart) -> Bool {
    guard partitionOf == nil else { return true }
    return switch part {
    case .column(let name): columns.contains { $0.name === name && $0.isOnlyInherited == true }
    case .check(let name): inheritableCheck(name)?.isOnlyInherited == true
    }
  }

  package func hasColumn(_ name: String) -> Bool { columns.contains { $0.name === name } }

  /// Returns nil if there is no check with this name, or if it is NO INHERIT.
  package func inheritableCheck(_ name: String) -> CheckDescriptor? {
    checks.first { $0.name === name && $0.isNoInherit != true }
  }

  /// Marks a column or a check as the table's own, whichever parents have it too.
  package mutating func adopt(_ part: InheritedPart) {
    switch part {
    case .column(let name):
      for position in columns.indices where columns[position].name === name { columns[position].isOnlyInherited = nil }
    case .check(let name):
      for position in checks.indices where checks[position].name === name { checks[position].isOnlyInherited = nil }
    }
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
