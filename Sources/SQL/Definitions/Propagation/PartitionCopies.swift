import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// Gives partitions their copies of a parent's indexes, foreign keys and row triggers. Inheritors get none of these.
///
/// A partition that has an equivalent part uses it. Otherwise it gets a new one, and passes that on to its own partitions. Every
/// table that stores rows thus has a complete descriptor, and is written like any other.
struct PartitionCopies {
  private let editor: SchemaEditor
  /// Whether no rows have to be checked or indexed.
  private let isEmpty: Bool
  /// False while a table becomes a partition, because the parent's indexes must stay valid.
  private var adoptsInvalidIndexes = true

  init(_ editor: SchemaEditor, isEmpty: Bool = false) {
    self.editor = editor
    self.isEmpty = isEmpty
  }

  /// Brings the copies below a locked, partitioned table up to date after a change of its descriptor `old`. With `isOnly`, a new index
  /// is instead left invalid until an index of each partition is attached to it.
  func follow(_ changed: TableDescriptor, from old: TableDescriptor, isOnly: Bool = false) throws {
    let oid = changed.oid
    for key in changed.foreignKeys {
      guard let before = old.foreignKeys.first(where: { $0.oid == key.oid }),
        before.options != key.options || before.isValidated != key.isValidated
      else { continue }
      try updateCopies(ofKey: key.oid, below: oid) { copy in
        copy?.options = key.options
        if key.isValidated { copy?.isValidated = true }
      }
    }
    let known = Set(old.allIndexes.map { $0.oid } + old.foreignKeys.map { $0.oid })
    guard !known.isSuperset(of: changed.allIndexes.map { $0.oid } + changed.foreignKeys.map { $0.oid }) else { return }
    let partitions = editor.names.catalog.stored.partitions(of: oid)
    guard isOnly, !partitions.isEmpty else {
      for partition in partitions { try inherit(from: changed, except: known, to: partition.oid) }
      return try invalidateIncompleteIndexes(of: oid, except: known)
    }
    try editor.updateTable(oid) { table in
      for index in table.allIndexes where !known.contains(index.oid) {
        table.updateIndex(index.oid) { $0.isValid = false }
      }
    }
  }

  /// A new index that has adopted an invalid one is itself invalid, until `PartitionIndexes` completes both.
  private func invalidateIncompleteIndexes(of oid: OID, except known: Set<OID>) throws {
    for partition in editor.names.catalog.stored.partitions(of: oid) {
      for index in partition.allIndexes where !index.isValid {
        guard let parentIndex = index.inheritedFrom, !known.contains(parentIndex) else { continue }
        try editor.updateTable(oid) { $0.updateIndex(parentIndex) { $0.isValid = false } }
      }
    }
  }

  /// Gives a new partition copies of all its parent's parts.
  func copyAll(from parent: TableDescriptor, to oid: OID) throws {
    var attaching = self
    attaching.adoptsInvalidIndexes = false
    try attaching.inherit(from: parent, except: [], to: oid)
    for trigger in parent.triggers { try PartitionTriggers(editor).copy(trigger, of: parent, to: oid, replaces: false) }
  }

  private func inherit(from parent: TableDescriptor, except known: Set<OID>, to oid: OID) throws {
    let copier = try DefinitionCopier(fromParent: parent, to: editor.lockTable(oid), editor)
    try passingOn(changesOf: oid) {
      for index in parent.allIndexes where !known.contains(index.oid) {
        try editor.updateTable(oid) { try inherit(index, to: &$0, copier) }
      }
    }
    // A key to the same tree is validated through the indexes of all partitions.
    try passingOn(changesOf: oid) {
      for key in parent.foreignKeys where !known.contains(key.oid) { try inherit(key, to: oid, copier) }
    }
  }

  /// Runs a change of a partition, whose own partitions then follow.
  private func passingOn(changesOf oid: OID, _ change: () throws -> Void) throws {
    guard editor.names.catalog.table(oid)?.isPartitioned == true else { return try change() }
    let old = try editor.lockTable(oid)
    try change()
    let table = try editor.lockTable(oid)
    try PartitionRequirements.checkConstraints(of: table)
    try follow(table, from: old)
  }

  private func inherit(_ index: IndexDescriptor, to table: inout TableDescriptor, _ copier: DefinitionCopier) throws {
    // An invalid index of a leaf is still being built, and is removed if that fails.
    let adoptsInvalid = adoptsInvalidIndexes && table.isPartitioned
    for own in table.allIndexes where own.inheritedFrom == nil && (own.isValid || adoptsInvalid) {
      guard try copier.canStand(own, for: index) else { continue }
      return table.updateIndex(own.oid) { $0.inheritedFrom = index.oid }
    }
    // The entries are computed with the rights of the partition's owner, so no other role may choose the code.
    if !index.expressions.allSatisfy({ $0.objects.isEmpty }) { try editor.requireOwnership(of: table) }
    var copy = try copier.copy(index, for: table)
    copy.inheritedFrom = index.oid
    try copier.add(copy, to: &table, isEmpty: isEmpty)
  }

  private func inherit(_ key: ForeignKeyDescriptor, to oid: OID, _ copier: DefinitionCopier) throws {
    var table = try editor.lockTable(oid)
    var copy = key
    copy.columns = key.columns.map(copier.id)
    if let position = table.foreignKeys.firstIndex(where: { $0.canStand(for: copy) }) {
      table.foreignKeys[position].inheritedFrom = key.oid
      table.foreignKeys[position].parentIndex = key.parentIndex
      try editor.save(.table(table))
      try updateCopies(ofKey: table.foreignKeys[position].oid, below: oid) { $0?.parentIndex = key.parentIndex }
      return
    }
    copy.oid = try editor.allocateOID(in: oid)
    copy.inheritedFrom = key.oid
    copy.comment = nil
    let taken = table.constraintNames
    if taken.contains(exactly: key.name) {
      copy.name = editor.chooseName(table.name, copy.columns.map { table.column($0).name }, "fkey") {
        taken.contains(exactly: $0)
      }
    }
    table.foreignKeys.append(copy)
    try editor.save(.table(table))
    if !isEmpty, !table.isPartitioned { try ConstraintEditor(editor).validate(copy, of: oid) }
  }

  /// Changes the copies of a table's foreign key on all levels below it. Setting a copy to nil removes it.
  func updateCopies(ofKey key: OID, below oid: OID, _ change: (inout ForeignKeyDescriptor?) -> Void) throws {
    var family: Set<OID?> = [key]
    for var table in try editor.hierarchy.lockPartitions(below: oid) {
      guard let position = table.foreignKeys.firstIndex(where: { family.contains($0.inheritedFrom) }) else { continue }
      var copy: ForeignKeyDescriptor? = table.foreignKeys.remove(at: position)
      family.insert(copy?.oid)
      change(&copy)
      if let copy { table.foreignKeys.insert(copy, at: position) }
      try editor.save(.table(table))
    }
  }
}

extension ForeignKeyDescriptor {
  fileprivate func canStand(for other: ForeignKeyDescriptor) -> Bool {
    guard inheritedFrom == nil, isValidated, parent == other.parent else { return false }
    return columns == other.columns && parentColumns == other.parentColumns && options == other.options
  }
}
