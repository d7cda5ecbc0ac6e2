import FSSQLCatalog
import FSSQLSession
import FSSQLTypes

/// Keeps the generated partitions of a distributed table from getting properties that only the table may have (Docs/Decisions/0336).
///
/// Its owner may still give a partition another name, a comment, indexes, constraints and options for its storage.
struct DistributionReaction: CatalogReaction {
  let editor: SchemaEditor
  private var catalog: StoredCatalog { editor.names.catalog.stored }

  /// Throws 42809.
  func react(to change: CatalogChange) throws {
    for versions in change.tables {
      guard let new = versions.new, versions.old?.isGeneratedPartition == true || new.isInHierarchy else { continue }
      if let old = versions.old, old.isGeneratedPartition, new.isGeneratedPartition {
        try check(new, formerly: old)
      } else if let old = versions.old, new.isPartitioned {
        try invalidatePartitions(of: new, formerly: old)
      }
      if !new.isGeneratedPartition, let link = new.partitionOf, link != versions.old?.partitionOf,
        let parent = catalog.table(link.parent), parent.isGeneratedPartition
      {
        throw SQLError.generatedPartition(parent, cannot: "add a partition to", in: catalog)
      }
    }
  }

  /// Throws 42809 if some tables include a generated partition, but not the table that stands for it.
  func checkHasWholeTables(_ oids: [OID], to action: String) throws {
    for partition in oids.compactMap({ catalog.table($0) }) where partition.isGeneratedPartition {
      guard !oids.contains(catalog.logicalTable(of: partition).oid) else { continue }
      throw SQLError.generatedPartition(partition, cannot: action, in: catalog)
    }
  }

  private func check(_ new: TableDescriptor, formerly old: TableDescriptor) throws {
    if new.owner != old.owner || new.schema != old.schema { try editor.refreshNames() }
    try checkGenerationExpressions(of: new, formerly: old)
    guard let action = forbiddenAction(leadingTo: new, from: old) else { return }
    throw SQLError.generatedPartition(new, cannot: action, in: catalog)
  }

  /// The expressions change together with those of the table, or else its rows would depend on their partitions.
  private func checkGenerationExpressions(of new: TableDescriptor, formerly old: TableDescriptor) throws {
    let before: [StoredExpression] = old.columns.compactMap { $0.generation }
    let after: [StoredExpression] = new.columns.compactMap { $0.generation }
    guard !after.isEmpty, before.json != after.json else { return }
    try editor.refreshNames()
    guard let partition = catalog.table(new.oid), let parent = catalog.ancestors(of: partition).first,
      try PartitionDifferences(of: partition, from: parent, editor).hasOwnGenerationExpression()
    else { return }
    throw SQLError.generatedPartition(partition, cannot: "change a generation expression of", in: catalog)
  }

  private func forbiddenAction(leadingTo new: TableDescriptor, from old: TableDescriptor) -> String? {
    let table = catalog.logicalTable(of: new)
    if new.owner != old.owner, new.owner != table.owner { return "change the owner of" }
    if new.schema != old.schema, new.schema != table.schema { return "move" }
    if new.rowSecurity.revision != old.rowSecurity.revision,
      new.rowSecurity.isEnabled || !new.rowSecurity.policies.isEmpty
    {
      return "use row-level security on"
    }
    if new.publications.count > old.publications.count { return "publish" }
    if new.referencedBy.count > old.referencedBy.count { return "refer to" }
    if new.expiryColumn != old.expiryColumn || new.expiryOptions != old.expiryOptions { return "change the expiry of" }
    if new.triggers.contains(where: { $0.inheritedFrom == nil }) { return "create a trigger on" }
    return nil
  }

  /// Expiry and the statements that name a partition lock only that partition, but obey the table's policies and statement triggers.
  private func invalidatePartitions(of new: TableDescriptor, formerly old: TableDescriptor) throws {
    guard old.isPartitioned, catalog.isDistributed(new) else { return }
    let before: [TriggerDescriptor] = old.triggers.filter { !$0.isForEachRow }
    let after: [TriggerDescriptor] = new.triggers.filter { !$0.isForEachRow }
    guard old.rowSecurity.revision != new.rowSecurity.revision || before.json != after.json else { return }
    for partition in catalog.partitions(of: new.oid) {
      try editor.locking(.againstWriters).hierarchy.invalidateWriters(below: partition.oid)
    }
  }
}
