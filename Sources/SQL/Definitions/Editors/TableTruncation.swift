import FSAPI
import FSSQLCatalog
import FSSQLExecutor
import FSSQLPlanner
import FSSQLSession
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSSchema
import FSTables

/// TRUNCATE. A table gets new storage, unless it is empty already or the rows of its named storage can be deleted instead.
struct TableTruncation {
  private let editor: SchemaEditor
  private let restartsIdentity: Bool
  private let cascades: Bool

  init(_ editor: SchemaEditor, restartsIdentity: Bool, cascades: Bool) {
    self.editor = editor
    self.restartsIdentity = restartsIdentity
    self.cascades = cascades
  }

  func run(on names: [Syntax.Name]) throws {
    let oids = try lockTables(names)
    try DistributionReaction(editor: editor).checkHasWholeTables(oids, to: "truncate")
    try firingTriggers(of: oids) {
      try editor.refreshNames()
      let tables = oids.compactMap(editor.names.catalog.table(_:))
      var observed: Set<OID> = []
      for reaction in editor.reactions { observed.formUnion(try reaction.tablesNeedingNewStorage(toTruncate: tables)) }
      let mayKeepStorage = tables.filter { $0.partitionOf == nil && !observed.contains($0.oid) }
      let unchanged = Set(try mayKeepStorage.filter(canStayAsItIs).map { $0.oid })
      let emptiedInPlace = Set(mayKeepStorage.filter { $0.hasNamedStorage }.map { $0.oid })
      try editor.batchingStorage { editor in
        for oid in oids {
          try editor.session.nested.checkIsUnused(oid)
          if !unchanged.contains(oid) { try Self.empty(oid, inPlace: emptiedInPlace.contains(oid), editor) }
          if restartsIdentity { try Self.restartSequences(of: oid, editor) }
        }
      }
      editor.note { $0.truncations.append(.init(of: tables, cascades: cascades, restartsIdentity: restartsIdentity)) }
      try editor.runReactions()
    }
  }

  /// Locks the named tables, the tables below them, and with CASCADE those that refer to any of these. Throws 0A000 without it.
  private func lockTables(_ names: [Syntax.Name]) throws -> [OID] {
    var oids: [OID] = []
    for name in names {
      if let relation = try editor.lockRelation(name, for: .privilege(.truncate)), relation.kind != .table {
        throw SQLError.wrongKind(name, .table)
      }
      if let error = editor.names.missingSchema(of: name) { throw error }
      let table = try editor.names.table(name)
      let isOnly = editor.names.catalog.stored.excludesChildren(of: table, named: name)
      guard !table.isPartitioned || !isOnly else {
        throw SQLError(.wrongObjectType, "cannot truncate only a partitioned table", hint: "Omit ONLY.")
      }
      // As with partitions, the privilege on the named table suffices.
      let inheritors = try isOnly || table.isPartitioned ? [] : editor.hierarchy.lockTables(below: table.oid)
      let known = Set(oids)
      oids += ([table] + inheritors).map { $0.oid }.filter { !known.contains($0) }
    }
    // A partition of a table that is named later may refer to an earlier one.
    for oid in oids {
      for partition in try editor.hierarchy.lockPartitions(below: oid) where !oids.contains(partition.oid) {
        oids.append(partition.oid)
      }
    }
    var position = 0
    while position < oids.count {
      let table = try editor.lockTable(oids[position])
      for partition in try editor.hierarchy.lockPartitions(below: table.oid) where !oids.contains(partition.oid) {
        oids.append(partition.oid)
      }
      let referencing: [OID] = ([table] + editor.names.catalog.stored.ancestors(of: table)).flatMap { $0.referencedBy }
      for child in referencing.compactMap(editor.names.catalog.table(_:)) where !oids.contains(child.oid) {
        guard cascades else {
          throw SQLError(
            .featureNotSupported, "cannot truncate a table referenced in a foreign key constraint",
            detail: "Table \"\(child.name)\" references \"\(table.name)\".",
            hint: "Truncate table \"\(child.name)\" at the same time, or use TRUNCATE ... CASCADE.")
        }
        try editor.require(.privilege(.truncate), to: .table(child))
        editor.notices.add("truncate cascades to table \"\(child.name)\"")
        oids.append(child.oid)
      }
      position += 1
    }
    return oids
  }

  /// Calls `truncate` between the BEFORE and the AFTER triggers of some locked tables.
  private func firingTriggers(of oids: [OID], _ truncate: () throws -> Void) throws {
    try editor.transaction.confirmCatalogAtSnapshot()
    let context = ExecutionContext(editor.statement, parameters: [])
    defer { context.end() }
    var runners: [TriggerRunner] = []
    for table in oids.compactMap(editor.names.catalog.table(_:)) {
      try editor.transaction.triggers.checkHasNoEvents(.table(table), command: "TRUNCATE")
      let rules = try Binder(editor.statement, names: editor.names).triggers(of: table, for: [.truncate])
      if let rules { runners.append(try TriggerRunner(rules, context)) }
    }
    for runner in runners { try runner.beginStatement(.truncate) }
    try truncate()
    try editor.refresh()
    if !runners.isEmpty { try editor.transaction.confirmCatalogAtSnapshot() }
    for runner in runners { try runner.endStatement(.truncate) }
    try context.finishWrites()
  }

  /// Whether a table is empty, and has no other use for new storage. A test suite truncates many tables, most of which are empty.
  private func canStayAsItIs(_ table: TableDescriptor) throws -> Bool {
    let transaction = editor.transaction
    // An older snapshot does not show the latest rows. New storage also repairs a lost shard, and keys of an outdated collator.
    guard transaction.storage.isolation == .readCommitted, !table.isPartitioned, !table.hasNamedStorage,
      let stored = table.storedTable(in: editor.node.directory), !transaction.storage.hasWritten(to: stored.id),
      table.sharding.isDefault, ([table.storage] + table.indexes.compactMap(\.storage)).allSatisfy(isBesideCatalog),
      table.allIndexes.allSatisfy({ $0.columns.allSatisfy { $0.collator == nil } })
    else { return false }
    let range = try transaction.layout(of: table).wholeRange
    let page = try transaction.storage.execute([.scan(range, limit: 1, .never)])[0].page
    return page.rows.isEmpty && page.rest == nil
  }

  private func isBesideCatalog(_ storage: String) -> Bool {
    let directory = editor.node.directory
    return directory.table(named: storage)?.description.colocation != nil
      && directory.detachedTable(named: storage) == nil
  }

  private static func empty(_ oid: OID, inPlace: Bool, _ editor: SchemaEditor) throws {
    try editor.updateTable(oid) { table in
      guard inPlace else {
        if !table.hasNamedStorage { editor.storageBatch?.tables.insert(oid) }
        return try TableEditor(editor).replaceStorage(of: &table, retiring: table)
      }
      try NamedStorageEditor(editor).deleteRows(of: table)
      for index in table.indexes { try editor.releaseStorage(index.storage, withItsTable: true) }
      try TableEditor(editor).createIndexStorage(of: &table)
    }
  }

  private static func restartSequences(of oid: OID, _ editor: SchemaEditor) throws {
    for sequence in editor.names.catalog.sequences(ownedBy: oid) {
      try editor.alterSequence(
        editor.qualifiedName(.sequence(sequence)), [Syntax.Option(name: "restart", values: [], location: -1)],
        ifExists: false)
    }
  }
}
