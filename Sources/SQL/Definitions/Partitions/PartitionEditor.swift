import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes
import FSTables

/// Adds partitions to a table and removes them (Docs/Decisions/0137).
///
/// A writer decides where a row belongs from the catalog with which it has locked the table that its statement names. A change of
/// the partitions therefore locks and rewrites the descriptor of every table whose writers could now decide wrongly:
///
///          root            1. the parent and its ancestors, from the top down, as writers do
///           │
///         parent
///       ┌───┼───────┐      2. the partition itself, with everything below it
///     other new  default   3. the default partition, with everything below it
///
/// Rows are checked only after that. Writers of the other partitions are not disturbed.
struct PartitionEditor {
  private let editor: SchemaEditor
  private var catalog: StoredCatalog { editor.names.catalog.stored }

  init(_ editor: SchemaEditor) { self.editor = editor }

  func alter(_ name: Syntax.Name, of parentName: Syntax.Name, _ change: Syntax.PartitionChange, ifExists: Bool) throws {
    guard try editor.names.find(parentName) != nil else {
      return try editor.skip(editor.names.missingRelation(parentName), if: ifExists)
    }
    // This lock keeps the tree as it is, while the lock against writers is chosen.
    let beside = PartitionEditor(editor.locking(.besideWriters(removesStorage: false)))
    switch change {
    case .attachIndex: try PartitionIndexes(editor.locking(.againstWriters)).attach(name, to: parentName)
    case .attach(let values):
      let parent = try beside.lockParent(parentName)
      let attacher = try admitsWriters(of: parent) ? beside : PartitionEditor(editor.locking(.againstWriters))
      try attacher.attach(name, to: attacher.lockParent(parentName), values)
    case .detach(isConcurrent: false): try detach(name, from: lockParent(parentName), addsCheck: false)
    case .detach(isConcurrent: true):
      let parent = try beside.lockParent(parentName)
      guard try defaultPartition(of: parent.oid) == nil else {
        throw SQLError(
          .objectNotInPrerequisiteState, "cannot detach partitions concurrently when a default partition exists")
      }
      let lock: SchemaLock = try admitsWriters(of: parent) ? .besideWriters(removesStorage: true) : .exclusive
      let detacher = PartitionEditor(editor.locking(lock))
      try detacher.detach(name, from: detacher.lockParent(parentName), addsCheck: true)
    case .finalizeDetach:
      _ = try beside.lockPartition(name, of: beside.lockParent(parentName))
      throw SQLError(
        .objectNotInPrerequisiteState, "cannot complete detaching partition \"\(name.name)\"",
        detail: "A concurrent detach is one transaction, so it is never pending.")
    }
  }

  // MARK: - Locks

  /// Whether the parent's writers can continue until the commit, because they need none of the other tables that are locked.
  private func admitsWriters(of parent: TableDescriptor) throws -> Bool {
    let isReferenced = ([parent] + catalog.ancestors(of: parent)).contains { !$0.referencedBy.isEmpty }
    return try defaultPartition(of: parent.oid) == nil && parent.foreignKeys.isEmpty && !isReferenced
  }

  private func defaultPartition(of parent: OID) throws -> OID? {
    let map = try catalog.partitionMap(of: parent)
    return map.defaultPosition.map { map.partitions[$0].oid }
  }

  /// Locks a partitioned table after its ancestors.
  func lockParent(_ name: Syntax.Name) throws -> TableDescriptor {
    try editor.hierarchy.lockTables(above: name, for: .ownership)
    guard let relation = try editor.lockRelation(name) else { throw editor.names.missingRelation(name) }
    guard case .table(let table) = relation, relation.kind == .table else { throw SQLError.wrongKind(name, .table) }
    guard table.isPartitioned else {
      throw SQLError(.invalidObjectDefinition, "table \"\(table.name)\" is not partitioned")
    }
    return table
  }

  private func lockPartition(_ name: Syntax.Name, of parent: TableDescriptor) throws -> TableDescriptor {
    guard case .table(let table) = try editor.names.relation(name), table.partitionOf?.parent == parent.oid else {
      throw SQLError(.undefinedTable, "relation \"\(name.name)\" is not a partition of relation \"\(parent.name)\"")
    }
    guard !table.isGeneratedPartition else { throw SQLError.generatedPartition(table, cannot: "detach", in: catalog) }
    return try editor.lockTable(table.oid)
  }

  /// Steps 1 and 3 of the diagram.
  private func invalidateWriters(around parent: OID) throws {
    try editor.hierarchy.invalidateWriters(above: parent)
    #if PLANTED_BUGS
      if PlantedBug.defaultPartitionNotLocked.isPlanted { return }
    #endif
    if let fallback = try defaultPartition(of: parent) { try editor.hierarchy.invalidateWriters(below: fallback) }
  }

  // MARK: - Adding

  /// Applies PARTITION BY and PARTITION OF to a new table, which has its columns but no constraints yet.
  func define(_ syntax: Syntax.Partitioning, for oid: OID, parent: TableDescriptor?) throws {
    guard syntax.key != nil || parent != nil else { return }
    try editor.updateTable(oid) { table in
      if let parent { try DefinitionCopier(fromParent: parent, to: table, editor).addGenerationExpressions(to: &table) }
      if let key = syntax.key {
        table.partitionKey = try PartitionClauses(editor).key(key.strategy, key.columns, of: table)
      }
    }
    guard let parent, let values = syntax.parent?.bound else { return }
    let table = try editor.lockTable(oid)
    try PartitionRequirements.checkPlace(of: table, below: parent, in: catalog)
    let link = try PartitionClauses(editor).link(values, of: table.name, to: parent.oid)
    try PartitionEditor(editor.locking(.againstWriters)).add(oid, by: link, isEmpty: true)
  }

  private func attach(_ name: Syntax.Name, to parent: TableDescriptor, _ values: Syntax.PartitionValues) throws {
    let exclusive = editor.locking(.exclusive)
    guard let table = try exclusive.lockTable(name) else { return }
    guard table.ofType == nil else { throw SQLError(.wrongObjectType, "cannot attach a typed table as partition") }
    try exclusive.hierarchy.lockPartitions(below: table.oid)
    try PartitionRequirements.checkPlace(of: table, below: parent, in: catalog)
    let link = try PartitionClauses(editor).link(values, of: table.name, to: parent.oid)
    try PartitionRequirements.checkDefinition(of: table, against: parent, editor)
    // The move comes first, so that the inherited indexes are built only once.
    try ShardingEditor(exclusive).follow(parent, attaching: table.oid, by: link)
    try add(table.oid, by: link, isEmpty: false)
  }

  private func add(_ oid: OID, by link: PartitionLink, isEmpty: Bool) throws {
    let exclusive = editor.locking(.exclusive)
    let fallback = try defaultPartition(of: link.parent)
    try invalidateWriters(around: link.parent)
    try exclusive.updateTable(oid) { $0.partitionOf = link }
    if !isEmpty { try exclusive.hierarchy.invalidateWriters(below: oid) }
    let parent = try editor.lockTable(link.parent)
    let validator = PartitionValidator(editor)
    if !isEmpty { try validator.checkPlacement(ofRowsBelow: oid, constraint: "partition constraint of relation") }
    if let fallback {
      try validator.checkPlacement(
        ofRowsBelow: fallback, constraint: "updated partition constraint for default partition")
    }
    try InheritedParts(exclusive, isEmpty: isEmpty).inheritChecks(of: parent, by: oid)
    try PartitionCopies(exclusive, isEmpty: isEmpty).copyAll(from: parent, to: oid)
  }

  // MARK: - Removing

  private func detach(_ name: Syntax.Name, from parent: TableDescriptor, addsCheck: Bool) throws {
    let oid = try lockPartition(name, of: parent).oid
    try invalidateWriters(around: parent.oid)
    try editor.hierarchy.invalidateWriters(below: oid)
    var table = try editor.lockTable(oid)
    try PartitionValidator(editor).checkIsNotReferenced(table)
    try editor.transaction.foreignKeys.extendPending(toDetached: table)
    let triggers: [TriggerDescriptor] = table.triggers.filter { $0.inheritedFrom != nil }
    let binder = Binder.forInternalText(editor.statement, catalog: editor.names.catalog)
    if addsCheck, catalog.ancestors(of: table).allSatisfy({ $0.partitionKey?.strategy != .hash }),
      let condition = try binder.condition(ofPartition: table)
    {
      try InheritedParts(editor, isEmpty: true).passingOn(changesOf: oid) {
        _ = try ConstraintEditor(editor).addCheck(
          nil, condition, boundBy: binder, to: &table, isValidated: true, isNoInherit: false)
        try editor.save(.table(table))
      }
    }
    try editor.updateTable(oid) { $0.removePartitionLink() }
    for trigger in triggers { try PartitionTriggers(editor).updateCopies(of: trigger.oid, below: oid) { $0 = nil } }
  }

  /// Must precede the drop of a locked partition whose parent remains.
  func prepareDrop(of link: PartitionLink) throws {
    try invalidateWriters(around: link.parent)
    try editor.refresh()
  }
}

extension TableDescriptor {
  /// Makes a partition a table of its own. It keeps the inherited indexes and constraints, and loses the inherited triggers.
  mutating func removePartitionLink() {
    partitionOf = nil
    for index in allIndexes { updateIndex(index.oid) { $0.inheritedFrom = nil } }
    for position in foreignKeys.indices { foreignKeys[position].inheritedFrom = nil }
    triggers.removeAll { $0.inheritedFrom != nil }
  }
}
