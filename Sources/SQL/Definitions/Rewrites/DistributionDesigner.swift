import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes
import FSSchema

/// Designs the change of a plain table into a hash-partitioned one, and back. The table keeps its OID, and so everything that refers to it.
struct DistributionDesigner {
  private let design: RewriteDesign
  private var editor: SchemaEditor { design.editor }
  private var catalog: CatalogSnapshot { design.catalog }

  private static let groupCounts = 1...1_024

  init(_ design: RewriteDesign) { self.design = design }

  // MARK: - Distributing

  func distribute(_ tables: [RewriteRequest.Distribution], groups: Int) throws {
    guard Self.groupCounts.contains(groups) else {
      throw SQLError.invalidParameter("the number of groups must be between 1 and \(Self.groupCounts.upperBound)")
    }
    for entry in tables { try distribute(design.ownedTable(entry.table), by: entry.column, groups: groups) }
  }

  private func distribute(_ table: TableDescriptor, by name: String, groups: Int) throws {
    let column = table.columns[try table.position(of: Syntax.Name(name: name))]
    guard !table.isPartitioned, table.partitionOf == nil else {
      let kind = table.isPartitioned ? "already partitioned" : "a partition"
      return design.reject(table, "table \"\(table.name)\" is \(kind)", state: .wrongObjectType)
    }
    design.include(table)
    guard !table.oid.isTemporary else { return }
    _ = try editor.creationSchema(for: editor.qualifiedName(.table(table)))
    guard let key = try hashKey(of: table, by: name) else { return }
    try checkParts(of: table, becomingPartitionedBy: key, column)
    warnAboutPlacement(of: table, by: column)
    design.warn(
      "pg_dump --table writes no rows of a distributed table, and reports no error. Name its partitions too, as in --table 'orders*'."
    )
    design.warn(
      "A dump loads a distributed table as an ordinary partitioned one, in which ONLY finds no rows. Check the application and the bodies of functions."
    )
    design.addStep(
      "Distribute \(design.sqlName(of: table)) by the hash of \(Quoting.identifier(name)) over \(groups) \(groups == 1 ? "group" : "groups")."
    )
    try design.replace(table, copying: [table]) { builder in
      var model = table
      model.typedStorage = nil
      model.sharding = Self.shardingOfRoot(table.sharding)
      let root = try builder.partitioning(model, by: key)
      var leaves: [TableDescriptor] = []
      for remainder in 0..<groups {
        let name = builder.chooseName(table.name, [String(remainder), "of"], String(groups), beside: table)
        var leaf = try builder.partition(of: model, named: name)
        leaf.isGeneratedPartition = true
        try builder.placeInOwnGroup(&leaf, below: root, .hash(modulus: groups, remainder: remainder))
        try builder.createStorage(for: &leaf)
        leaves.append(leaf)
      }
      let destinations = leaves.map { RewriteTarget.Destination(storing: $0, bound: $0.partitionOf?.bound) }
      return ([root] + leaves, RewriteTarget(key: key, destinations: destinations, conversions: [], sources: nil))
    }
  }

  /// Returns nil after an obstacle.
  private func hashKey(of table: TableDescriptor, by name: String) throws -> PartitionKey? {
    let syntax = Syntax.IndexColumn(try Parser.expression(text: Quoting.identifier(name)))
    do {
      return try design.checking(table) { try PartitionClauses(editor).key(.hash, [syntax], of: table) }
    } catch let error as SQLError where error.state == .undefinedObject {
      throw SQLError(
        error.state, "cannot distribute table \"\(table.name)\" by column \"\(name)\": \(error.message)",
        hint: "Choose another column.")
    }
  }

  private static func shardingOfRoot(_ original: Sharding) -> Sharding {
    var sharding = original
    sharding.shards = 1
    sharding.colocation = nil
    sharding.automaticGroup = nil
    sharding.groupsPartitions = true
    return sharding
  }

  private func checkParts(
    of table: TableDescriptor, becomingPartitionedBy key: PartitionKey, _ column: ColumnDescriptor
  ) throws {
    let narrow = table.allIndexes.filter { $0.isDeclaredUnique && !$0.columns.contains { $0.id == column.id } }
    for index in narrow { reject(index, of: table, lacking: column) }
    var partitioned = table
    partitioned.partitionKey = key
    partitioned.indexes.removeAll { index in narrow.contains { $0.oid == index.oid } }
    if narrow.contains(where: { $0.oid == table.primaryKey?.oid }) { partitioned.primaryKey = nil }
    try design.checking(table) { try PartitionRequirements.checkConstraints(of: partitioned) }
    for trigger in table.triggers {
      try design.checking(table) { try PartitionRequirements.checkHasNoTransitionTables(trigger) }
    }
    for foreignKey in table.foreignKeys where !foreignKey.isValidated {
      design.reject(
        table, "a partitioned table cannot have foreign key \"\(foreignKey.name)\", which is not validated",
        remedy: "ALTER TABLE \(design.sqlName(of: table)) VALIDATE CONSTRAINT \(Quoting.identifier(foreignKey.name))")
    }
    if table.disabledForeignKeys != nil {
      design.reject(
        table, "table \"\(table.name)\" has disabled foreign keys",
        remedy: "ALTER TABLE \(design.sqlName(of: table)) ENABLE TRIGGER ALL")
    }
  }

  /// Each partition enforces a key only among its own rows.
  private func reject(_ index: IndexDescriptor, of table: TableDescriptor, lacking column: ColumnDescriptor) {
    let old = index.columns.map { $0.id == 0 ? "…" : Quoting.identifier(table.column($0.id).name) }.joined(
      separator: ", ")
    let wider = Quoting.identifier(column.name) + ", " + old
    let options: [String] = index.columns.map(options(of:))
    // Only CREATE INDEX can express the options.
    var losesOptions = options.contains { !$0.isEmpty }
    let remedy: String
    if index.oid == table.primaryKey?.oid {
      remedy = design.rewriteCommand(for: table, action: "ADD PRIMARY KEY (\(wider))")
    } else {
      let name = Quoting.identifier(index.name)
      let drop =
        index.constraint == nil
        ? "DROP INDEX CONCURRENTLY \(Quoting.identifier(catalog.schema(table.schema)?.name ?? "")).\(name)"
        : "ALTER TABLE \(design.sqlName(of: table)) DROP CONSTRAINT \(name)"
      let condition = index.predicate == nil ? "" : " WHERE …"
      let included = index.included.map { Quoting.identifier(table.column($0).name) }.joined(separator: ", ")
      let include = included.isEmpty ? "" : " INCLUDE (\(included))"
      let nulls = index.nullsAreDistinct ? "" : " NULLS NOT DISTINCT"
      let target = design.sqlName(of: table)
      if let rule = index.conflicts, rule.isDeferrable {
        // Only a constraint can be deferred.
        let timing = rule.isInitiallyDeferred ? "DEFERRABLE INITIALLY DEFERRED" : "DEFERRABLE"
        let kind = index.isDeclaredPrimary ? "PRIMARY KEY" : "UNIQUE"
        remedy = "\(drop), ADD \(kind)\(nulls) (\(wider))\(include) \(timing)"
      } else {
        let keys: [String] = zip(index.columns, options).map { key, suffix in
          (key.id == 0 ? "…" : Quoting.identifier(table.column(key.id).name)) + suffix
        }
        let columns = "(\(Quoting.identifier(column.name)), \(keys.joined(separator: ", ")))\(include)"
        losesOptions = false
        remedy = "CREATE UNIQUE INDEX CONCURRENTLY ON \(target) \(columns)\(nulls)\(condition); \(drop)"
      }
    }
    var consequence =
      "With the wider key, (\(old)) is no longer unique by itself, and ON CONFLICT (\(old)) must become ON CONFLICT (\(wider))."
    if losesOptions {
      consequence += " The new key cannot keep the collations, operator classes and order of the old one."
    }
    for (child, key) in catalog.references(to: table) where key.parentIndex == index.oid {
      consequence +=
        " Foreign key \"\(key.name)\" of table \"\(child.name)\" must be dropped first, and needs the further column."
    }
    let kind = index.isDeclaredPrimary ? "primary key" : "unique key"
    design.reject(
      table, "\(kind) \"\(index.name)\" of table \"\(table.name)\" lacks the distribution column \"\(column.name)\"",
      remedy: remedy, advice: consequence)
  }

  /// Returns what follows a column in CREATE INDEX, with a leading space unless it is empty.
  private func options(of key: IndexDescriptor.Column) -> String {
    var text = ""
    if let collation = key.collation { text += " COLLATE \(editor.names.name(of: collation))" }
    if let name = key.operatorClass { text += " \(name)" }
    if key.isDescending { text += " DESC" }
    if key.nullsFirst != key.isDescending { text += key.nullsFirst ? " NULLS FIRST" : " NULLS LAST" }
    return text
  }

  private func warnAboutPlacement(of table: TableDescriptor, by column: ColumnDescriptor) {
    if let group = table.sharding.colocation {
      design.warn("Table \"\(table.name)\" leaves colocation group \"\(group)\".")
    }
    for trigger in table.triggers
    where trigger.isForEachRow && trigger.timing == .before && trigger.events.contains(.insert) {
      design.warn(
        "Trigger \"\(trigger.name)\" runs after the partition has been chosen. An insert fails if it changes column \"\(column.name)\" of table \"\(table.name)\"."
      )
    }
  }

  // MARK: - Undistributing

  func undistribute(_ table: TableDescriptor) throws {
    guard table.partitionKey?.strategy == .hash, table.partitionOf == nil else {
      return design.reject(table, "table \"\(table.name)\" is not distributed", state: .wrongObjectType)
    }
    let partitions = catalog.stored.descendants(of: table.oid)
    let leaves = partitions.filter { !$0.isPartitioned }
    for partition in partitions { try design.checkHasNothingOfItsOwn(partition) }
    try design.checkHasNoAttachedRows(leaving: partitions)
    for leaf in leaves
    where !leaf.isGeneratedPartition && ReplicaIdentity(of: leaf).kind != ReplicaIdentity(of: table).kind {
      design.reject(
        leaf, "partition \"\(leaf.name)\" has another replica identity than table \"\(table.name)\"",
        advice: "Use ALTER TABLE … REPLICA IDENTITY.")
    }
    design.addStep("Gather the rows of \(design.sqlName(of: table)) from \(leaves.count) partitions, and drop those.")
    try design.replace(table, copying: leaves, dropping: partitions) { builder in
      var plain = table
      plain.partitionKey = nil
      plain.sharding.groupsPartitions = false
      for parameter in leaves.first?.hints?.parameters ?? [] {
        StorageHints.set(parameter.name, to: parameter.value, in: &plain.hints)
      }
      if let column = plain.expiryColumn, plain.expiryIndex(on: column) == nil {
        let name = builder.chooseName(plain.name, [plain.column(column).name], "expiry_idx", beside: plain)
        var index = IndexDescriptor(
          oid: try builder.allocateOID(), name: name, columns: [.init(id: column)], isUnique: false)
        index.wasAddedAutomatically = true
        plain.indexes.append(index)
      }
      try builder.createStorage(for: &plain)
      return ([plain], RewriteTarget(key: nil, destinations: [.init(storing: plain)], conversions: [], sources: nil))
    }
  }
}
