import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes
import FSSchema

/// Makes the descriptors that an exchange will save, with their OIDs, names and empty storage. It writes only the claims of that storage.
///
/// A new partition keeps the column ids of its model, so expressions and statistics need no translation.
final class SuccessorBuilder {
  let editor: SchemaEditor
  /// A trial allocates and creates nothing. Its results only show errors and sizes.
  private let isTrial: Bool
  /// The stored tables that have been created.
  private(set) var storage: [String] = []
  /// The names that have been chosen. Never iterated.
  private var names: Set<Name> = []

  init(_ editor: SchemaEditor, isTrial: Bool) {
    self.editor = editor
    self.isTrial = isTrial
  }

  // MARK: - OIDs, names and storage

  func allocateOID() throws -> OID { try isTrial ? TableDescriptor.firstImplicitOID - 1 : editor.allocateOID() }

  /// Returns a name that is free now. It is not reserved, so the exchange may have to change it.
  func chooseName(_ stem: String, _ parts: [String], _ label: String, beside table: TableDescriptor) -> String {
    let catalog = editor.names.catalog
    let constraints = table.constraintNames
    func isTaken(_ name: String) -> Bool {
      names.contains(Name(name)) || constraints.contains(exactly: name)
        || catalog.relation(named: name, in: table.schema) != nil
        || catalog.declaredType(named: name, in: table.schema) != nil
    }
    let plain = editor.chooseName(stem, parts, label) { _ in false }
    // The usual suffix is a number, which would make `t_0_of_2` look like a partition with another modulus.
    let needsWord = isTaken(plain) && label.last?.isNumber == true
    let name =
      needsWord
      ? editor.chooseName(plain, [], "new", isTaken: isTaken) : editor.chooseName(stem, parts, label, isTaken: isTaken)
    names.insert(Name(name))
    return name
  }

  /// Gives a table and its indexes empty key-value storage. The copy will store the values that old rows lack.
  func createStorage(for table: inout TableDescriptor) throws {
    for position in table.columns.indices { table.columns[position].retireMissingValue(isRemembered: true) }
    guard !isTrial else { return }
    try editor.createStorage(for: &table)
    try table.primaryKey?.refreshCollators()
    try TableEditor(editor).createIndexStorage(of: &table)
    storage += [table.storage] + table.indexes.compactMap { $0.storage }
  }

  /// Creates the stored table for `RewriteTarget.sources`.
  func createSources(for table: TableDescriptor) throws -> String {
    guard !isTrial else { return table.storage }
    let name = try editor.createStorage(for: table.name, table.shardingOfStorage.ofIndexes)
    storage.append(name)
    return name
  }

  // MARK: - Tables

  /// Returns a table as a partitioned one, with new storage. The parameters of storage and an automatic index belong to partitions.
  func partitioning(_ original: TableDescriptor, by key: PartitionKey) throws -> TableDescriptor {
    var table = original
    table.partitionKey = key
    table.indexes.removeAll { $0.isAutomatic }
    for parameter in original.hints?.parameters ?? [] { StorageHints.set(parameter.name, to: nil, in: &table.hints) }
    for index in table.allIndexes {
      table.updateIndex(index.oid) { StorageHints.set(.clustered, to: nil, in: &$0.hints) }
    }
    try createStorage(for: &table)
    return table
  }

  /// Returns a table that could be a partition of `model`, with the same parts as `InheritedParts` and `PartitionCopies` would give it. It
  /// still needs a link and storage.
  func partition(of model: TableDescriptor, named name: String) throws -> TableDescriptor {
    var columns = model.columns.map { $0.inherited(id: $0.id) }
    for position in model.generatedPositions { columns[position].generation = model.columns[position].generation }
    var table = TableDescriptor(
      oid: try allocateOID(), schema: model.schema, name: name, owner: model.owner, columns: columns,
      lastColumn: model.lastColumn, storage: model.storage)
    table.sharding = model.sharding
    table.hints = model.hints
    table.isGeneratedPartition = model.isGeneratedPartition
    for var check in model.checks {
      check.oid = try allocateOID()
      check.comment = nil
      table.checks.append(check)
    }
    for var key in model.foreignKeys {
      key.inheritedFrom = key.oid
      key.oid = try allocateOID()
      key.comment = nil
      table.foreignKeys.append(key)
    }
    for var trigger in model.triggers where trigger.isForEachRow {
      trigger.inheritedFrom = trigger.oid
      trigger.oid = try allocateOID()
      trigger.comment = nil
      if trigger.constraint != nil { trigger.constraint?.oid = try allocateOID() }
      trigger.constraint?.comment = nil
      table.triggers.append(trigger)
    }
    if let key = model.primaryKey { table.primaryKey = try copy(key, for: table) }
    for index in model.indexes { table.indexes.append(try copy(index, for: table)) }
    return table
  }

  private func copy(_ original: IndexDescriptor, for table: TableDescriptor) throws -> IndexDescriptor {
    var index = original
    let parts = original.columns.map { $0.id == 0 ? "expr" : table.column($0.id).name }
    let label = original.isAutomatic ? "expiry_idx" : original.nameLabel
    index.name = chooseName(table.name, original.isDeclaredPrimary ? [] : parts, label, beside: table)
    index.oid = try allocateOID()
    if original.constraint != nil { index.constraint = try allocateOID() }
    index.inheritedFrom = original.isAutomatic ? nil : original.oid
    index.wasAddedAutomatically = original.isAutomatic
    index.comment = nil
    index.constraintComment = nil
    return index
  }

  /// Like `partition(of:named:)`, for a table below the model's parent.
  func sibling(of model: TableDescriptor, named name: String) throws -> TableDescriptor {
    var table = try partition(of: model, named: name)
    table.partitionKey = model.partitionKey
    table.redirectCopies(by: model.originalsOfCopies)
    return table
  }

  /// Links a new table to its parent, and puts it in the colocation group of its bound. Equal bounds share a group in all tables.
  func placeInOwnGroup(_ table: inout TableDescriptor, below parent: TableDescriptor, _ bound: PartitionBound<[UInt8]>)
    throws
  {
    let link = PartitionLink(parent: parent.oid, bound: bound)
    table.partitionOf = link
    table.sharding.colocation = nil
    table.sharding.shards = 1
    guard !isTrial else { return }
    var grouping = parent
    grouping.sharding.groupsPartitions = true
    try GroupChooser(editor).place(&table.sharding, below: grouping) { link }
  }
}

extension TableDescriptor {
  /// The OID of the parent's index, foreign key or trigger, by the OID of this partition's copy. Iterated only to build another map.
  var originalsOfCopies: [OID: OID] {
    var originals: [OID: OID] = [:]
    for index in allIndexes { originals[index.oid] = index.inheritedFrom }
    for key in foreignKeys { originals[key.oid] = key.inheritedFrom }
    for trigger in triggers { originals[trigger.oid] = trigger.inheritedFrom }
    return originals
  }

  /// Attaches the copies to other originals. `map` has the new original for each old one.
  mutating func redirectCopies(by map: [OID: OID]) {
    func redirected(_ original: OID?) -> OID? { original.flatMap { map[$0] } }
    if let key = primaryKey { primaryKey?.inheritedFrom = redirected(key.inheritedFrom) }
    for (position, index) in indexes.enumerated() { indexes[position].inheritedFrom = redirected(index.inheritedFrom) }
    for (position, key) in foreignKeys.enumerated() {
      foreignKeys[position].inheritedFrom = redirected(key.inheritedFrom)
    }
    for (position, trigger) in triggers.enumerated() {
      triggers[position].inheritedFrom = redirected(trigger.inheritedFrom)
    }
  }
}

extension RewriteTarget.Destination {
  /// Leaves out the parts of a successor that its source's writers already enforce.
  init(storing successor: TableDescriptor, bound: PartitionBound<[UInt8]>? = nil) {
    var table = successor
    table.foreignKeys = []
    table.referencedBy = []
    table.disabledForeignKeys = nil
    table.triggers = []
    table.rowSecurity.isEnabled = false
    table.rowSecurity.policies = []
    table.publications = []
    table.partitionOf = nil
    table.conversion = nil
    table.formerStorage = []
    table.rewrite = nil
    self.init(table, bound: bound)
  }
}
