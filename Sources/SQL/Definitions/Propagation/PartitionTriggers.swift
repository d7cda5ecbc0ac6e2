import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLTypes

/// Maintains the copies of a partitioned table's row triggers. Statement triggers have none.
struct PartitionTriggers {
  private let editor: SchemaEditor

  init(_ editor: SchemaEditor) { self.editor = editor }

  /// Copies a new or replaced trigger to all partitions below its table.
  func propagate(_ trigger: TriggerDescriptor, of table: TableDescriptor, replaces: Bool) throws {
    if table.usesInheritance { try InheritanceEditor.checkIsSupported(trigger) }
    guard table.isPartitioned || table.partitionOf != nil else { return }
    try PartitionRequirements.checkHasNoTransitionTables(trigger)
    guard trigger.isForEachRow else { return try updateCopies(of: trigger.oid, below: table.oid) { $0 = nil } }
    for partition in editor.names.catalog.stored.partitions(of: table.oid) {
      try copy(trigger, of: table, to: partition.oid, replaces: replaces)
    }
  }

  /// Copies a trigger to one partition and to those below it. Throws 42710 if one has a trigger with that name, unless it `replaces`.
  func copy(_ trigger: TriggerDescriptor, of parent: TableDescriptor, to oid: OID, replaces: Bool) throws {
    guard trigger.isForEachRow else { return }
    let table = try editor.lockTable(oid)
    try editor.access.require(
      anyOf: .trigger, on: editor.access.securable(guarding: .table(table), editor.names.catalog))
    let old = table.triggers.first { $0.name === trigger.name }
    guard old == nil || replaces && old?.constraint == nil else {
      throw TriggerEditor.exists(trigger.name, on: table.name)
    }
    var copy = trigger
    copy.oid = try old?.oid ?? editor.allocateOID(in: oid)
    copy.inheritedFrom = trigger.oid
    copy.comment = old?.comment
    copy.columns = try table.columnIDs(trigger.columns, of: parent)
    if let name = trigger.constraint?.name {
      guard !table.constraintNames.contains(exactly: name) else { throw ConstraintEditor.exists(name, in: table) }
      copy.constraint?.oid = try editor.allocateOID(in: oid)
      copy.constraint?.comment = nil
    }
    if let condition = trigger.condition, try table.columnIDs(condition.columns, of: parent) != condition.columns {
      let binder = Binder(editor.statement, names: editor.names)
      copy.condition = try binder.copy(condition: condition, of: parent, to: table)
    }
    try TriggerEditor(editor).save(table.triggers.filter { $0.name !== copy.name } + [copy], of: .table(table))
    try propagate(copy, of: table, replaces: replaces)
  }

  /// Changes the copies of a table's trigger on all levels below it. Setting a copy to nil removes it.
  func updateCopies(of trigger: OID, below oid: OID, _ change: (inout TriggerDescriptor?) -> Void) throws {
    var family: Set<OID?> = [trigger]
    for table in try editor.hierarchy.lockPartitions(below: oid) {
      var triggers = table.triggers
      guard let position = triggers.firstIndex(where: { family.contains($0.inheritedFrom) }) else { continue }
      var copy: TriggerDescriptor? = triggers.remove(at: position)
      family.insert(copy?.oid)
      change(&copy)
      if let copy {
        guard !triggers.contains(where: { $0.name === copy.name }) else {
          throw TriggerEditor.exists(copy.name, on: table.name)
        }
        triggers.append(copy)
      }
      try TriggerEditor(editor).save(triggers, of: .table(table))
    }
  }
}
