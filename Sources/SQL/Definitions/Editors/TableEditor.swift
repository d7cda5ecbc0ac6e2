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

/// CREATE TABLE, and the replacement of a table's storage.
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

  func createIndexStorage(of table: inout TableDescriptor) throws {
    for position in table.indexes.indices {
      try table.indexes[position].refreshCollators()
      PatternConverter(editor).convert(&table.indexes[position])
      table.indexes[position] = try editor.withNewStorage(table.indexes[position], of: table)
    }
  }

  /// Copies the rows of `old` to new storage in the form that `table` describes. `values` computes the new rows from the columns
  /// `ids`; without it, they stay the same.
  func rewrite(
    _ old: TableDescriptor, as table: inout TableDescriptor, values: (ids: [ColumnID], list: [Expression])? = nil
  ) throws {
    try replaceStorage(of: &table, retiring: old)
    let hasEarlierCopy = table.lastCopy != nil
    for (position, column) in table.columns.enumerated() {
      let keepsType = old.columns.contains { $0.id == column.id && $0.type == column.type }
      table.columns[position].retireMissingValue(isRemembered: hasEarlierCopy && keepsType)
    }
    let new = table
    let rowCount = try DefinitionWriter(editor.transaction).rowsWritten(to: new.oid) {
      try editor.rebuilder.copy(old, to: new, values: values)
    }
    var recomputed: [UInt16] = []
    if let values {
      // Never iterated.
      let sources = Dictionary(uniqueKeysWithValues: zip(old.columns.map { $0.id }, values.ids))
      for (column, value) in zip(new.columns, values.list) {
        if let source = sources[column.id], value.column != source { recomputed.append(column.id) }
      }
    }
    editor.note { $0.rewrites.append(.init(of: old, as: new, rowCount: rowCount, recomputedColumns: recomputed)) }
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
