import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// Gives partitions their copies of a parent's *parts*: checks, indexes, foreign keys and row triggers.
///
/// A partition that has an equivalent part adopts it. Otherwise it gets a new one, and passes that on to its own partitions. Every
/// table that stores rows thus has a complete descriptor, and is written like any other.
struct PartitionInheritance {
  private let editor: SchemaEditor
  /// Whether no rows have to be checked or indexed.
  private let isEmpty: Bool
  /// False while a table becomes a partition, because the parent's indexes must stay valid.
  private var adoptsInvalidIndexes = true

  init(_ editor: SchemaEditor, isEmpty: Bool = false) {
    self.editor = editor
    self.isEmpty = isEmpty
  }

  /// Runs a change of a locked table, and copies the checks, indexes and foreign keys that it adds to all partitions. With `isOnly`,
  /// a new index is instead left invalid until an index of each partition is attached to it.
  func propagatingNewParts(of oid: OID, isOnly: Bool = false, _ change: () throws -> Void) throws {
    guard editor.names.catalog.table(oid)?.isPartitioned == true else { return try change() }
    let known = Set(try editor.lockTable(oid).definedOIDs.joined())
    try change()
    var table = try editor.lockTable(oid)
    try PartitionRequirements.checkConstraints(of: table)
    guard !known.isSuperset(of: table.definedOIDs.joined()) else { return }
    let partitions = editor.names.catalog.stored.partitions(of: oid)
    guard isOnly, !partitions.isEmpty else {
      for partition in partitions { try inherit(from: table, except: known, to: partition.oid) }
      return try invalidateIncompleteIndexes(of: oid, except: known)
    }
    for partition in partitions
    where try !Self.columnsLackingNotNull(in: editor.lockTable(partition.oid), of: table).isEmpty {
      throw SQLError.mustRecurse("constraint must be added to child tables too")
    }
    for index in table.allIndexes where !known.contains(index.oid) {
      table.updateIndex(index.oid) { $0.isValid = false }
    }
    try editor.save(.table(table))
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

  /// Gives a new partition all parts of its parent.
  func inheritAll(from parent: TableDescriptor, to oid: OID) throws {
    var attaching = self
    attaching.adoptsInvalidIndexes = false
    try attaching.inherit(from: parent, except: [], to: oid)
    for trigger in parent.triggers { try PartitionTriggers(editor).copy(trigger, of: parent, to: oid, replaces: false) }
  }

  private func inherit(from parent: TableDescriptor, except known: Set<OID>, to oid: OID) throws {
    let partition = try editor.lockTable(oid)
    let copier = try DefinitionCopier(fromParent: parent, to: partition, editor)
    try propagatingNewParts(of: oid) {
      for name in try Self.columnsLackingNotNull(in: partition, of: parent) {
        for table in try [partition] + editor.lockDescendants(of: oid) {
          try ColumnEditor(editor).alter(name, of: table.oid, .setNotNull(true))
        }
      }
      for check in parent.checks where !known.contains(check.oid) {
        try editor.updateTable(oid) { try inherit(check, to: &$0, copier) }
      }
      for index in parent.allIndexes where !known.contains(index.oid) {
        try editor.updateTable(oid) { try inherit(index, to: &$0, copier) }
      }
    }
    // A key to the same tree is validated through the indexes of all partitions.
    try propagatingNewParts(of: oid) {
      for key in parent.foreignKeys where !known.contains(key.oid) { try inherit(key, to: oid, copier) }
    }
  }

  private static func columnsLackingNotNull(in partition: TableDescriptor, of parent: TableDescriptor) throws
    -> [String]
  {
    let positions = try partition.positions(ofColumnsOf: parent)
    return zip(parent.columns, positions).filter { $0.isNotNull && !partition.columns[$1].isNotNull }.map { $0.0.name }
  }

  /// A check is inherited if the parent has one with the same name.
  private func inherit(_ check: CheckDescriptor, to table: inout TableDescriptor, _ copier: DefinitionCopier) throws {
    if let own = table.checks.first(where: { $0.name == check.name }),
      try copier.isSame(check.expression, as: own.expression)
    {
      guard own.isNoInherit != true, own.isValidated || !check.isValidated else {
        throw SQLError(
          .invalidObjectDefinition,
          "constraint \"\(check.name)\" of partition \"\(table.name)\" is NO INHERIT or NOT VALID")
      }
      return
    }
    var inherited = check
    inherited.isValidated = check.isValidated || isEmpty
    inherited.comment = nil
    try copier.add(inherited, to: &table)
    if check.isValidated, !isEmpty { try editor.rebuilder.validate(table, checks: [check.name]) }
  }

  private func inherit(_ index: IndexDescriptor, to table: inout TableDescriptor, _ copier: DefinitionCopier) throws {
    // An invalid index of a leaf is still being built, and is removed if that fails.
    let adoptsInvalid = adoptsInvalidIndexes && table.isPartitioned
    for own in table.allIndexes where own.inheritedFrom == nil && (own.isValid || adoptsInvalid) {
      guard try copier.canStand(own, for: index) else { continue }
      return table.updateIndex(own.oid) { $0.inheritedFrom = index.oid }
    }
    // The entries are computed with the rights of the partition's owner, so no other role may choose the code.
    if !index.expressions.allSatisfy({ $0.objects.isEmpty }) {
      try editor.access.requireOwnership(of: editor.access.securable(.table(table)))
    }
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
      return try ConstraintEditor(editor).updateReferences(from: oid, to: key.parent)
    }
    copy.oid = try editor.allocateOID(in: oid)
    copy.inheritedFrom = key.oid
    copy.comment = nil
    let taken = table.constraintNames
    if taken.contains(key.name) {
      copy.name = editor.chooseName(table.name, copy.columns.map { table.column($0).name }, "fkey") {
        taken.contains($0)
      }
    }
    table.foreignKeys.append(copy)
    try editor.save(.table(table))
    if !isEmpty, !table.isPartitioned { try editor.rebuilder.validate(copy, of: editor.lockTable(oid)) }
  }

  /// Adds the last `count` columns of a table to all of its partitions.
  func addColumns(last count: Int, of parent: TableDescriptor) throws {
    guard parent.isPartitioned else { return }
    for old in try editor.lockDescendants(of: parent.oid) {
      var table = old
      for column in parent.columns.suffix(count) {
        guard column.identity == nil else {
          throw SQLError(.invalidTableDefinition, "cannot add an identity column to a table that has partitions")
        }
        table.lastColumn += 1
        table.columns.append(column.inherited(id: table.lastColumn))
      }
      try ColumnEditor(editor).check(table.columns, newCount: 0)
      try DefinitionCopier(fromParent: parent, to: table, editor).addGenerationExpressions(to: &table)
      try ColumnEditor(editor).fillAndSave(&table, from: old)
    }
  }

  /// Changes the copies of a table's foreign key on all levels below it. Setting a copy to nil removes it.
  func updateCopies(ofKey key: OID, below oid: OID, _ change: (inout ForeignKeyDescriptor?) -> Void) throws {
    var family: Set<OID?> = [key]
    for var table in try editor.lockDescendants(of: oid) {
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
