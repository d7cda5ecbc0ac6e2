import FSSQLTypes

// A distributed table is a partitioned table whose partitions are all *generated* (Docs/Decisions/0336). Users, triggers and consumers
// see the table, and the partitions only store its rows.
//
// Invariant: a generated partition has the columns of its table in the same order, and that table's owner and schema.

extension StoredCatalog {
  /// Returns the table whose name, privileges, policies, statement triggers and publications apply to the rows of `table`. That is the
  /// distributed table for a generated partition, and otherwise `table` itself.
  package func standIn(for table: TableDescriptor) -> TableDescriptor {
    guard table.isGeneratedPartition else { return table }
    return ancestors(of: table).first { !$0.isGeneratedPartition } ?? table
  }

  /// Whether a table is partitioned, and its partitions are generated.
  package func isDistributed(_ table: TableDescriptor) -> Bool {
    guard table.isPartitioned, let first = (try? partitionMap(of: table.oid))?.partitions.first else { return false }
    return self.table(first.oid)?.isGeneratedPartition == true
  }

  /// Returns the descriptor from which to bind the triggers of a statement that changes `table` without passing through its stand-in.
  /// Throws XX001.
  package func withStatementTriggersOfStandIn(_ table: TableDescriptor) throws -> TableDescriptor {
    guard table.isGeneratedPartition else { return table }
    let root = standIn(for: table)
    var triggers = table.triggers
    for var trigger in root.triggers where !trigger.isForEachRow {
      trigger.columns = try table.columnIDs(trigger.columns, of: root)
      triggers.append(trigger)
    }
    var result = table
    result.triggers = triggers
    return result
  }

  /// Returns the index that stands for one of `table` in messages: for a generated partition, the distributed table's original.
  package func standIn(for index: IndexDescriptor, of table: TableDescriptor) -> IndexDescriptor {
    guard table.isGeneratedPartition else { return index }
    var found = index
    for level in ancestors(of: table) {
      guard let original = level.allIndexes.first(where: { $0.oid == found.inheritedFrom }) else { break }
      found = original
      if !level.isGeneratedPartition { break }
    }
    return found
  }
}
