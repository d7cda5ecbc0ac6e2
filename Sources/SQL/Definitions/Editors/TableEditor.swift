import FSAPI
import FSSQLCatalog
import FSSQLExecutor
import FSSQLOptimizer
import FSSQLPlanner
import FSSQLSession
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSSchema
import FSTables

/// CREATE TABLE and TRUNCATE.
///
/// Each step reads the table's current descriptor and saves it again, because a step can change the table through a foreign key.
struct TableEditor {
  private let editor: SchemaEditor

  init(_ editor: SchemaEditor) { self.editor = editor }

  func create(
    _ name: Syntax.Name, _ listed: [Syntax.Column], _ likes: [Syntax.Like], _ constraints: [Syntax.Constraint],
    _ partitioning: Syntax.Partitioning, of type: TypeDescriptor? = nil, ifNotExists: Bool
  ) throws {
    try editor.lockNames(ofTable: name) { namesOfParts(ofTable: name.name, in: $0, listed, constraints) }
    guard try isNeeded(name, ifNotExists: ifNotExists) else { return }
    let columnEditor = ColumnEditor(editor)
    let parent: TableDescriptor? = try partitioning.parent.map {
      try PartitionEditor(editor.locking(.againstWriters)).lockParent($0.name)
    }
    let inherits = try InheritsClause(partitioning.inherited, editor)
    let columns: [Syntax.Column] = parent == nil && type == nil ? listed : []
    var descriptors: [ColumnDescriptor] =
      try parent.map { try PartitionClauses(editor).columns(inheritedFrom: $0, options: listed) } ?? []
    if let type { descriptors = try TypedTables(editor).columns(of: type, options: listed) }
    var clauses: [LikeClause] = []
    // `start` rejects a table with too many columns.
    for position in 0...min(columns.count, SQLLimits.columnsMax) {
      for like in likes where like.position == position && descriptors.count <= SQLLimits.columnsMax {
        let clause = try LikeClause(like, at: descriptors.count, editor)
        descriptors += clause.columns
        clauses.append(clause)
      }
      guard position < columns.count else { break }
      descriptors.append(try columnEditor.descriptor(columns[position], id: UInt16(clamping: descriptors.count + 1)))
    }
    descriptors = try inherits.columns(mergedWith: descriptors)
    guard let oid = try start(name, descriptors, partitioning, parent: parent, ifNotExists: ifNotExists) else { return }
    try editor.updateTable(oid) { table in
      table.ofType = type?.oid
      try inherits.addDefaults(to: &table, besides: columns)
      for clause in clauses { try clause.addDefaults(to: &table) }
      try columnEditor.addDefaults(of: columns, to: &table)
      try table.checkInputsOfGeneratedColumns()
    }
    try PartitionEditor(editor).define(partitioning, for: oid, parent: parent)
    try inherits.link(oid)
    for clause in clauses { try clause.addConstraints(to: oid) }
    for constraint in constraints.sorted(by: { $0.rank < $1.rank }) {
      try ConstraintEditor(editor).add(constraint, to: oid, isEmpty: true)
    }
    if partitioning.key != nil { try PartitionRequirements.checkConstraints(of: editor.lockTable(oid)) }
  }

  /// Returns the names that the sequences and indexes of a new table will probably get.
  private func namesOfParts(
    ofTable table: String, in schema: OID, _ columns: [Syntax.Column], _ constraints: [Syntax.Constraint]
  ) -> [String] {
    var names: [String] = []
    for column in columns where ColumnEditor.serialType(column.type) != nil || column.identity != nil {
      names.append(editor.generatedName(inTable: table, schema: schema, [column.name.name], "seq"))
    }
    for constraint in constraints {
      switch constraint.kind {
      case .primaryKey(let index):
        names.append(index.name ?? editor.generatedName(inTable: table, schema: schema, [], "pkey"))
      case .unique(let index):
        names.append(
          index.name ?? editor.generatedName(inTable: table, schema: schema, index.nameParts, index.constraintLabel))
      case .check, .foreignKey: break
      }
    }
    return names
  }

  /// Checks the right to create a table. Returns false if the name is taken and `ifNotExists` is set; the definition is then
  /// not examined.
  private func isNeeded(_ name: Syntax.Name, ifNotExists: Bool) throws -> Bool {
    guard try editor.creationSchema(for: name).oid.isTemporary || name.commitAction == nil else {
      throw SQLError(.invalidTableDefinition, "ON COMMIT can only be used on temporary tables", at: name.location)
    }
    return try !ifNotExists || editor.claim(name, ifNotExists: true) != nil
  }

  /// Returns nil if the table exists and `ifNotExists` is set.
  func start(
    _ name: Syntax.Name, _ columns: [ColumnDescriptor], _ partitioning: Syntax.Partitioning? = nil,
    parent: TableDescriptor? = nil, ifNotExists: Bool
  ) throws -> OID? {
    for column in columns { try ColumnEditor.checkName(column.name) }
    try ColumnEditor(editor).check(columns)
    guard let schema = try editor.claim(name, ifNotExists: ifNotExists) else { return nil }
    let sharding = try ShardingEditor(editor).sharding(ofNew: name.name, in: schema.oid, partitioning, parent: parent)
    let oid = try editor.allocateOID(in: schema.oid)
    editor.storageBatch?.tables.insert(oid)
    var table = TableDescriptor(
      oid: oid, schema: schema.oid, name: name.name, owner: editor.identity.user,
      columns: columns,
      lastColumn: columns.last?.id ?? 0,
      storage: try editor.createStorage(for: name.name, in: oid, partitioning?.key == nil ? sharding : Sharding()))
    table.sharding = sharding
    try editor.add(.table(table), as: .table(table))
    if let action = name.commitAction { editor.session.temporary.schema?.setCommitAction(action, of: table.oid) }
    return table.oid
  }

  /// Returns the number of rows, or nil if none were to be inserted.
  func create(_ name: Syntax.Name, columns: [String], as source: Syntax.TableSource, hasData: Bool, ifNotExists: Bool)
    throws
    -> Int?
  {
    let query: Syntax.Query
    var arguments: SchemaEditor.Arguments?
    switch source {
    case .query(let given): query = given
    case .execute(let statement, let expressions):
      guard let prepared = try editor.preparedQuery?(statement, expressions) else {
        throw SQLError(.wrongObjectType, "prepared statement \"\(statement)\" is not a SELECT")
      }
      query = prepared.query
      arguments = prepared.arguments
    }
    let binder = Binder(editor.statement, names: editor.names, parameterTypes: arguments?.types)
    if arguments == nil { editor.session.nested.addNames(to: binder) }
    let result = try binder.bind(.query(query)).result ?? []
    guard try isNeeded(name, ifNotExists: ifNotExists),
      let oid = try start(name, result.descriptors(named: columns), ifNotExists: ifNotExists)
    else {
      return nil
    }
    guard hasData else { return arguments == nil ? nil : 0 }
    let target = editor.qualifiedName(.table(try editor.lockTable(oid)))
    let insert = Syntax.Modification(table: target, action: .insert(columns: [], query, nil, nil), returning: [])
    return try run(insert, newTable: oid, arguments: arguments)
  }

  private func run(_ modification: Syntax.Modification, newTable: OID? = nil, arguments: SchemaEditor.Arguments? = nil)
    throws -> Int
  {
    try editor.transaction.confirmCatalogAtSnapshot()
    var names = editor.names
    names.unlisted = newTable
    let binder = Binder(editor.statement, names: names, parameterTypes: arguments?.types)
    if arguments == nil { editor.session.nested.addNames(to: binder) }
    let plan = try Optimizer.optimize(binder.bind(.modification(modification)), editor.statement)
    // The caller has checked the right to the table that is changed, whose requirement is the last.
    try editor.access.authorize(plan.requirements.dropLast())
    try editor.transaction.prepare(for: plan)
    return try Execution(
      plan, parameters: arguments?.values ?? editor.session.nested.parameters(of: plan), editor.statement
    ).count
  }

  func truncate(_ names: [Syntax.Name], restartsIdentity: Bool, cascades: Bool) throws {
    var oids: [OID] = []
    for name in names {
      if let relation = try editor.lockRelation(name, for: .privilege(.truncate)), relation.kind != .table {
        throw SQLError.wrongKind(name, .table)
      }
      if let error = editor.names.missingSchema(of: name) { throw error }
      let table = try editor.names.table(name)
      guard !table.isPartitioned || !name.isOnly else {
        throw SQLError(.wrongObjectType, "cannot truncate only a partitioned table", hint: "Omit ONLY.")
      }
      // As with partitions, the privilege on the named table suffices.
      let inheritors = try name.isOnly || table.isPartitioned ? [] : editor.hierarchy.lockTables(below: table.oid)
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
    var options: TruncateOptions = cascades ? .cascade : []
    if restartsIdentity { options.insert(.restartIdentity) }
    try editor.firingTruncateTriggers(of: oids) {
      try editor.refreshNames()
      let unchanged = try emptyTables(among: oids)
      let tables = oids.compactMap(editor.names.catalog.table(_:))
      try editor.batchingStorage { editor in
        for oid in oids {
          try editor.session.nested.checkIsUnused(oid)
          if !unchanged.contains(oid) { try TableEditor(editor).empty(oid, options) }
          if restartsIdentity { try TableEditor(editor).restartSequences(of: oid) }
        }
      }
      try RecordedChanges(editor.transaction).add(truncated: tables, options)
    }
  }

  /// Returns those locked tables that TRUNCATE can leave as they are. A test suite truncates many tables, most of which are empty.
  private func emptyTables(among oids: [OID]) throws -> Set<OID> {
    let transaction = editor.transaction
    // An older snapshot does not show the latest rows.
    guard transaction.storage.isolation == .readCommitted else { return [] }
    let retention = try editor.node.readRetention()
    var empty: Set<OID> = []
    for table in oids.compactMap(editor.names.catalog.table(_:)) {
      // Feeds and subscribers recognize a truncation by the new storage.
      // New storage also repairs a lost shard, and keys of an outdated collator.
      guard !isPublished(table), table.partitionOf == nil, !table.isPartitioned, !table.hasNamedStorage,
        let stored = table.storedTable(in: editor.node.directory),
        retention.subscriptions(covering: stored.id).isEmpty, !transaction.storage.hasWritten(to: stored.id),
        table.sharding.isDefault,
        ([table.storage] + table.indexes.compactMap(\.storage)).allSatisfy(isBesideCatalog),
        table.allIndexes.allSatisfy({ $0.columns.allSatisfy { $0.collator == nil } })
      else { continue }
      let range = try transaction.layout(of: table).wholeRange
      let page = try transaction.storage.execute([.scan(range, limit: 1, .never)])[0].page
      if page.rows.isEmpty, page.rest == nil { empty.insert(table.oid) }
    }
    return empty
  }

  private func isBesideCatalog(_ storage: String) -> Bool {
    let directory = editor.node.directory
    return directory.table(named: storage)?.description.colocation != nil
      && directory.detachedTable(named: storage) == nil
  }

  /// Whether a publication or a slot without publications includes the table.
  private func isPublished(_ table: TableDescriptor) -> Bool {
    editor.transaction.stored.publishes(table) || RecordedChanges(editor.transaction).include(table)
  }

  private func empty(_ oid: OID, _ options: TruncateOptions) throws {
    try editor.updateTable(oid) { table in
      // A slot recognizes a truncation only by the new storage.
      if table.hasNamedStorage, table.partitionOf == nil, !isPublished(table) {
        try NamedStorageEditor(editor).deleteRows(of: table)
        for index in table.indexes { try editor.releaseStorage(index.storage) }
        return try createIndexStorage(of: &table)
      }
      if !table.hasNamedStorage { editor.storageBatch?.tables.insert(oid) }
      try replaceStorage(of: &table, retiring: table)
      editor.transaction.changes.noteTruncation(of: table, options)
    }
  }

  private func restartSequences(of oid: OID) throws {
    for sequence in editor.names.catalog.sequences(ownedBy: oid) {
      try editor.alterSequence(
        editor.qualifiedName(.sequence(sequence)), [Syntax.Option(name: "restart", values: [], location: -1)],
        ifExists: false)
    }
  }

  /// Gives a table and its indexes new, empty stored tables.
  func replaceStorage(of table: inout TableDescriptor, retiring old: TableDescriptor) throws {
    try editor.retireStorage(of: old, isReplaced: true)
    if old.hasNamedStorage {
      try NamedStorageEditor(editor).replace(old, in: &table) { try editor.createStorage(for: &$0) }
    } else {
      try editor.createStorage(for: &table)
    }
    try table.primaryKey?.refreshCollators()
    try createIndexStorage(of: &table)
  }

  private func createIndexStorage(of table: inout TableDescriptor) throws {
    for position in table.indexes.indices {
      try table.indexes[position].refreshCollators()
      table.indexes[position].storage = try editor.createStorage(for: table.indexes[position], of: table)
    }
  }

  /// Copies the rows of `old` to new storage in the form that `table` describes. `values` computes the new rows from the columns
  /// `ids`; without it, they stay the same.
  func rewrite(
    _ old: TableDescriptor, as table: inout TableDescriptor, values: (ids: [ColumnID], list: [Expression])? = nil
  ) throws {
    try replaceStorage(of: &table, retiring: old)
    // The copy stores these values in the rows.
    for position in table.columns.indices { table.columns[position].missingValue = nil }
    try DefinitionWriter(editor.transaction).copying(old, to: table) {
      try editor.rebuilder.copy(old, to: table, values: values)
    }
  }
}

extension Syntax.Constraint {
  /// A primary key comes first, because it determines how rows are stored. A foreign key may need a unique index of its own table.
  var rank: Int {
    switch kind {
    case .primaryKey: 0
    case .unique, .check: 1
    case .foreignKey: 2
    }
  }
}

extension Array where Element == ResultColumn {
  /// Returns the columns of a table or a view with this result. The names replace those of the first columns.
  func descriptors(named names: [String]) throws -> [ColumnDescriptor] {
    guard names.count <= count else { throw SQLError(.syntaxError, "too many column names were specified") }
    return enumerated().map {
      ColumnDescriptor(
        id: UInt16(clamping: $0 + 1), name: $0 < names.count ? names[$0] : $1.name, type: $1.type,
        modifier: $1.modifier, collation: $1.collation
      )
    }
  }
}
