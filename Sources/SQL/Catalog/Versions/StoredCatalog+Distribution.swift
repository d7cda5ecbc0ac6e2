import FSSQLSyntax
import FSSQLTypes

// A distributed table is a partitioned table whose partitions are all *generated* (Docs/Decisions/0336). Users, triggers and consumers
// see the table, and the partitions only store its rows.
//
// Invariant: a generated partition has the columns of its table in the same order, and that table's owner and schema.

extension StoredCatalog {
  /// Returns the table whose name, privileges, policies, statement triggers and publications apply to the rows of `table`. That is the
  /// distributed table for a generated partition, and otherwise `table` itself.
  package func logicalTable(of table: TableDescriptor) -> TableDescriptor {
    guard table.isGeneratedPartition else { return table }
    return ancestors(of: table).first { !$0.isGeneratedPartition } ?? table
  }

  /// Whether a table is partitioned, and its partitions are generated.
  package func isDistributed(_ table: TableDescriptor) -> Bool {
    guard table.isPartitioned, let first = (try? partitionMap(of: table.oid))?.partitions.first else { return false }
    return self.table(first.oid)?.isGeneratedPartition == true
  }

  /// Whether a table is distributed, and has no partition that was made by hand. It then accepts more of a plain table's statements.
  package func hasOnlyGeneratedPartitions(_ table: TableDescriptor) -> Bool {
    isDistributed(table) && descendants(of: table.oid).allSatisfy { $0.isGeneratedPartition }
  }

  /// Whether a statement that refers to `table` by this name leaves out the tables below it. ONLY does not leave out generated partitions,
  /// because they are the table's own storage.
  package func excludesChildren(of table: TableDescriptor, named name: Syntax.Name) -> Bool {
    name.isOnly && !hasOnlyGeneratedPartitions(table)
  }

  /// Returns the descriptor from which to bind the triggers of a statement that changes `table` without passing through its logical table.
  /// Throws XX001.
  package func withStatementTriggersOfLogicalTable(_ table: TableDescriptor) throws -> TableDescriptor {
    guard table.isGeneratedPartition else { return table }
    let root = logicalTable(of: table)
    var triggers = table.triggers
    for var trigger in root.triggers where !trigger.isForEachRow {
      trigger.columns = try table.columnIDs(trigger.columns, of: root)
      triggers.append(trigger)
    }
    var result = table
    result.triggers = triggers
    return result
  }

  /// Returns the index that messages name for one of `table`: for a generated partition, the distributed table's original.
  package func logicalIndex(for index: IndexDescriptor, of table: TableDescriptor) -> IndexDescriptor {
    guard table.isGeneratedPartition else { return index }
    var found = index
    for level in ancestors(of: table) {
      guard let original = level.allIndexes.first(where: { $0.oid == found.inheritedFrom }) else { break }
      found = original
      if !level.isGeneratedPartition { break }
    }
    return found
  }

  /// Like `logicalIndex(for:of:)`, for a foreign key.
  package func logicalKey(for key: ForeignKeyDescriptor, of table: TableDescriptor) -> ForeignKeyDescriptor {
    guard table.isGeneratedPartition else { return key }
    var found = key
    for level in ancestors(of: table) {
      guard let original = level.foreignKeys.first(where: { $0.oid == found.inheritedFrom }) else { break }
      found = original
      if !level.isGeneratedPartition { break }
    }
    return found
  }
}

extension SQLError {
  /// Returns the error for a change that would make a generated partition differ from its table.
  package static func generatedPartition(_ partition: TableDescriptor, cannot action: String, in catalog: StoredCatalog)
    -> SQLError
  {
    let name = catalog.logicalTable(of: partition).name
    return SQLError(
      .wrongObjectType, "cannot \(action) \"\(partition.name)\", which is a partition of distributed table \"\(name)\"",
      hint: "Use table \"\(name)\" itself. fs_undistribute removes its partitions.")
  }
}

extension TableDescriptor {
  /// Whether `next`, which is the following version of this table and has other storage, is the result of an online rewrite.
  package func isExchanged(for next: TableDescriptor) -> Bool {
    guard let rewrite else { return false }
    if isPartitioned || next.isPartitioned { return true }
    return rewrite.target?.destinations.contains { $0.table.storage === next.storage } == true
  }
}
