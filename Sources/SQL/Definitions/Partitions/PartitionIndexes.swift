import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

/// ALTER INDEX … ATTACH PARTITION. An index of a partitioned table is valid once each partition has a valid index attached to it.
struct PartitionIndexes {
  private let editor: SchemaEditor

  init(_ editor: SchemaEditor) { self.editor = editor }

  func attach(_ name: Syntax.Name, to parentName: Syntax.Name) throws {
    guard case .index(let parentIndex, let parent)? = try editor.lockRelation(parentName), parent.isPartitioned else {
      throw SQLError(.wrongObjectType, "\"\(parentName.name)\" is not a partitioned index")
    }
    guard let relation = try editor.lockRelation(name) else { throw editor.names.missingRelation(name) }
    guard case .index(let index, var table) = relation else {
      throw SQLError(.invalidObjectDefinition, "\"\(name.name)\" is not an index")
    }
    func error(_ detail: String, _ state: SQLState = .objectNotInPrerequisiteState) -> SQLError {
      SQLError(
        state, "cannot attach index \"\(index.name)\" as a partition of index \"\(parentIndex.name)\"", detail: detail)
    }
    guard index.inheritedFrom != parentIndex.oid else { return }
    guard table.partitionOf?.parent == parent.oid else {
      throw error("Its table is not a partition of \"\(parent.name)\".")
    }
    guard index.inheritedFrom == nil else { throw error("It is attached to another index.") }
    guard !table.allIndexes.contains(where: { $0.inheritedFrom == parentIndex.oid }) else {
      throw error("Another index of partition \"\(table.name)\" is attached.")
    }
    guard index.isValid || table.isPartitioned else { throw error("It is still being built.") }
    guard try DefinitionCopier(fromParent: parent, to: table, editor).canStand(index, for: parentIndex) else {
      throw error("The definitions of the indexes or of their constraints differ.", .invalidObjectDefinition)
    }
    table.updateIndex(index.oid) { $0.inheritedFrom = parentIndex.oid }
    try editor.save(.table(table))
    try validateIfComplete(parentIndex.oid, of: parent.oid)
  }

  /// A valid index can in turn complete the one above it.
  private func validateIfComplete(_ oid: OID, of tableOID: OID) throws {
    var table = try editor.lockTable(tableOID)
    let isComplete = editor.names.catalog.stored.partitions(of: tableOID).allSatisfy { partition in
      partition.allIndexes.contains { $0.inheritedFrom == oid && $0.isValid }
    }
    // The descriptor changes in any case, so that concurrent attachments at old snapshots conflict.
    table.revision &+= 1
    table.updateIndex(oid) { $0.isValid = isComplete }
    try editor.save(.table(table))
    guard isComplete, let above = table.allIndexes.first(where: { $0.oid == oid })?.inheritedFrom,
      let link = table.partitionOf
    else { return }
    try validateIfComplete(above, of: link.parent)
  }
}
