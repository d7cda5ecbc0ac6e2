import FSSQLTypes

extension TableDescriptor {
  /// Returns, for each column of another table in the same partition tree, the position of the same column here. The tables of a tree
  /// have the same names and types, but their order and ids can differ. Throws XX001.
  package func positions(ofColumnsOf other: TableDescriptor) throws -> [Int] {
    let own = columns
    return try other.columns.enumerated().map { (position: Int, column: ColumnDescriptor) -> Int in
      if position < own.count, own[position].name === column.name { return position }
      guard let found = own.firstIndex(where: { $0.name === column.name }) else { throw SQLError.invalidCatalog }
      return found
    }
  }

  /// Translates ids of columns of another table in the same partition tree. Throws XX001.
  package func columnIDs(_ ids: [UInt16], of other: TableDescriptor) throws -> [UInt16] {
    try ids.map { (id: UInt16) -> UInt16 in
      let name = other.column(id).name
      guard let found = columns.first(where: { $0.name === name }) else { throw SQLError.invalidCatalog }
      return found.id
    }
  }

  /// Whether a constraint of a partition is a copy of one of its parent's.
  package func inheritsConstraint(named name: String, from parent: TableDescriptor?) -> Bool {
    guard let parent else { return false }
    if parent.checks.contains(where: { $0.name === name }) { return true }
    if foreignKeys.contains(where: { $0.name === name && $0.inheritedFrom != nil }) { return true }
    return allIndexes.contains { $0.name === name && $0.constraint != nil && $0.inheritedFrom != nil }
  }
}
