import FSAPI
import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes
import FSTables

/// Adds and validates constraints.
struct ConstraintEditor {
  private let editor: SchemaEditor

  init(_ editor: SchemaEditor) { self.editor = editor }

  /// A table that has just been created has no rows to check or to move.
  func add(_ constraint: Syntax.Constraint, to oid: OID, isEmpty: Bool) throws {
    var table = try editor.lockTable(oid)
    if isEmpty, try repeatsInheritedCheck(constraint, of: table) { return }
    if try mergesWithInheritedCheck(constraint, of: &table) { return try editor.save(.table(table)) }
    // The name of a key is also that of a relation, for which there is another error.
    if let name = constraint.name, table.constraintNames.contains(exactly: name),
      !table.allIndexes.contains(where: { $0.name === name && $0.constraint != nil })
    {
      throw Self.exists(name, in: table)
    }
    let isValidated = isEmpty || constraint.checksExistingRows
    switch constraint.kind {
    case .check(let syntax, let isNoInherit):
      let name = try addCheck(constraint.name, syntax, to: &table, isValidated: isValidated, isNoInherit: isNoInherit)
      if isValidated, !isEmpty { try editor.rebuilder.validate(table, checks: [name]) }
    case .unique(let syntax) where table.isPartitioned && syntax.conflicts?.kind == .exclusion:
      throw SQLError.unsupported("an exclusion constraint on a partitioned table")
    case .unique(let syntax):
      var index = try IndexEditor(editor).define(syntax, on: table, label: syntax.constraintLabel)
      let isRedundant = table.allIndexes.contains {
        $0.columns.map(\.id) == index.columns.map(\.id) && $0.nullsAreDistinct == index.nullsAreDistinct
          && $0.included == index.included && $0.hasTiming(of: index) && $0.inheritedFrom == nil
      }
      guard !isEmpty || constraint.name != nil || !isRedundant else { return }
      index.constraint = try editor.allocateOID(in: table.oid)
      try IndexEditor(editor).add(index, to: &table, fills: !isEmpty)
    case .primaryKey(let syntax): try addPrimaryKey(syntax, to: &table, isEmpty: isEmpty, at: constraint.location)
    case .foreignKey(let syntax):
      let key = try addForeignKey(constraint.name, syntax, to: oid, isValidated: isValidated)
      if isValidated, !isEmpty, !table.isPartitioned { try validate(key, of: oid) }
      return
    }
    try editor.save(.table(table))
  }

  /// A new partition may declare a check that it also inherits.
  private func repeatsInheritedCheck(_ constraint: Syntax.Constraint, of table: TableDescriptor) throws -> Bool {
    guard case .check(let syntax, false) = constraint.kind,
      let parent = table.partitionOf.flatMap({ editor.names.catalog.table($0.parent) }),
      let inherited = parent.checks.first(where: { $0.name === constraint.name })
    else { return false }
    var declared = table
    declared.checks = []
    _ = try addCheck(inherited.name, syntax, to: &declared, isValidated: true, isNoInherit: false)
    return try DefinitionCopier(fromParent: parent, to: table, editor).isSame(
      inherited.expression, as: declared.checks[0].expression)
  }

  /// An inheritor may declare a check that it also inherits. Returns false for any other constraint.
  private func mergesWithInheritedCheck(_ constraint: Syntax.Constraint, of table: inout TableDescriptor) throws -> Bool
  {
    guard case .check(let syntax, let isNoInherit) = constraint.kind, let name = constraint.name,
      table.inheritableCheck(name)?.isOnlyInherited == true
    else { return false }
    var declared = table
    declared.checks = []
    _ = try addCheck(name, syntax, to: &declared, isValidated: constraint.checksExistingRows, isNoInherit: isNoInherit)
    let copier = try DefinitionCopier(fromParent: declared, to: table, editor)
    return try InheritedParts(editor).merge(declared.checks[0], into: &table, copier)
  }

  static func exists(_ name: String, in table: TableDescriptor) -> SQLError {
    SQLError(.duplicateObject, "constraint \"\(name)\" for relation \"\(table.name)\" already exists")
  }

  static func checkHasNoPrimaryKey(_ table: TableDescriptor, at location: Int) throws {
    guard table.declaredPrimaryKey == nil else {
      throw SQLError(
        .invalidTableDefinition, "multiple primary keys for table \"\(table.name)\" are not allowed", at: location)
    }
  }

  static func missing(_ name: String, in table: TableDescriptor) -> SQLError {
    SQLError(.undefinedObject, "constraint \"\(name)\" of relation \"\(table.name)\" does not exist")
  }

  private func name(_ given: String?, in table: TableDescriptor, _ columns: [String], _ label: String) throws -> String
  {
    guard let given else {
      return editor.chooseName(table.name, columns, label, isTaken: table.constraintNames.contains(exactly:))
    }
    guard !table.constraintNames.contains(exactly: given) else { throw Self.exists(given, in: table) }
    return given
  }

  /// Returns the constraint's name.
  func addCheck(
    _ given: String?, _ syntax: Syntax.Expression, to table: inout TableDescriptor, isValidated: Bool, isNoInherit: Bool
  ) throws -> String {
    let binder = Binder(editor.statement, names: editor.names)
    let condition = try binder.require(
      binder.bind(syntax, in: binder.scope(for: table).scope, clause: .check), toBe: .bool, in: "CHECK")
    return try addCheck(
      given, condition, boundBy: binder, to: &table, isValidated: isValidated, isNoInherit: isNoInherit)
  }

  func addCheck(
    _ given: String?, _ condition: Expression, boundBy binder: Binder, to table: inout TableDescriptor,
    isValidated: Bool, isNoInherit: Bool
  ) throws -> String {
    let used = condition.freeColumns.map { binder.columns[$0].name }
    let stored = try binder.stored(condition)
    let name = try name(given, in: table, used.count == 1 ? used : [], "check")
    table.checks.append(
      CheckDescriptor(
        oid: try editor.allocateOID(in: table.oid), name: name, expression: stored, isValidated: isValidated,
        isNoInherit: isNoInherit ? true : nil))
    table.sortChecks()
    try editor.depend(on: stored.objects)
    // A stored expression must be readable again.
    let reader = Binder(editor.statement, names: editor.names)
    _ = try reader.condition(stored, in: table, columns: reader.scope(for: table).columns)
    return name
  }

  /// The rows are stored by their primary key, so adding one rewrites the table.
  private func addPrimaryKey(_ syntax: Syntax.Index, to table: inout TableDescriptor, isEmpty: Bool, at location: Int)
    throws
  {
    try Self.checkHasNoPrimaryKey(table, at: location)
    let old = table
    var index = try IndexEditor(editor).define(syntax, on: table, label: "pkey")
    index.constraint = try editor.allocateOID(in: table.oid)
    table.setPrimaryKey(index)
    guard !index.isDeferrable else {
      if !isEmpty { try editor.rebuilder.validate(table, notNull: index.columns.map(\.id)) }
      return try IndexEditor(editor).add(index, to: &table, fills: !isEmpty)
    }
    if !isEmpty { try TableEditor(editor).rewrite(old, as: &table) }
  }

  // MARK: - Foreign keys

  private func addForeignKey(_ given: String?, _ syntax: Syntax.ForeignKey, to oid: OID, isValidated: Bool) throws
    -> ForeignKeyDescriptor
  {
    let parentEditor = editor.locking(.againstWriters)
    guard let parent = try parentEditor.lockTable(syntax.parent, for: .references(syntax.parentColumns)) else {
      preconditionFailure("a missing table is an error")
    }
    let child = try editor.lockTable(oid)
    guard oid.isTemporary == parent.oid.isTemporary else {
      let kind = oid.isTemporary ? "temporary" : "permanent"
      throw SQLError(.invalidTableDefinition, "constraints on \(kind) tables may reference only \(kind) tables")
    }
    for column in syntax.columns { try child.checkIsNoSystemColumn(column.name) }
    for column in syntax.parentColumns { try parent.checkIsNoSystemColumn(column.name) }
    let columns = try syntax.columns.map { child.columns[try child.position(of: $0)].id }
    let assigning: [ForeignKeyAction] = [.setNull, .setDefault]
    var options = syntax.options
    options.assignedOnDelete = try assignedPositions(of: syntax, in: child)
    if options.onUpdate == .cascade || assigning.contains(options.onUpdate) || assigning.contains(options.onDelete),
      columns.contains(where: { child.column($0).generation != nil })
    {
      throw SQLError(.syntaxError, "the action of a foreign key cannot assign to a generated column")
    }
    guard !syntax.parentColumns.isEmpty || parent.declaredPrimaryKey != nil else {
      throw SQLError(.undefinedObject, "there is no primary key for referenced table \"\(parent.name)\"")
    }
    let named = try syntax.parentColumns.map { parent.columns[try parent.position(of: $0)].id }
    let parentColumns = named.isEmpty ? parent.declaredPrimaryKey?.columns.map(\.id) ?? [] : named
    let index = parent.referenceableIndex(on: parentColumns)
    for other in parent.indexes where index == nil && other.isDeferrable && !other.isExclusion {
      guard other.columns.map({ $0.id }).sorted() == parentColumns.sorted() else { continue }
      throw SQLError(
        .objectNotInPrerequisiteState, "cannot use a deferrable key for referenced table \"\(parent.name)\"")
    }
    guard let index, Set(parentColumns).count == parentColumns.count else {
      throw SQLError(
        .invalidForeignKey, "there is no unique constraint matching given keys for referenced table \"\(parent.name)\"")
    }
    guard columns.count == parentColumns.count else {
      throw SQLError(.invalidForeignKey, "number of referencing and referenced columns for foreign key disagree")
    }
    try HintEditor(editor).checkReference(from: child, to: parent)
    let key = ForeignKeyDescriptor(
      oid: try editor.allocateOID(in: oid), name: try name(given, in: child, syntax.columns.map(\.name), "fkey"),
      columns: columns,
      parent: parent.oid, parentColumns: parentColumns, parentIndex: index.oid, options: options,
      isValidated: isValidated)
    try checkTypes(of: key, from: child, to: parent)
    try editor.updateTable(oid) { $0.foreignKeys.append(key) }
    return key
  }

  /// Checks that a key may be declared between its columns, as they are new or have new types. Throws 42804, 0A000 or 55000.
  func checkTypes(of key: ForeignKeyDescriptor, from child: TableDescriptor, to parent: TableDescriptor) throws {
    var needsVersion: String?
    for (own, other) in zip(key.columns.map(child.column), key.parentColumns.map(parent.column)) {
      let (from, to) = (own.type, other.type)
      // PostgreSQL's operators for enums take no domain.
      guard ColumnComparison(child: own, parent: other) != nil, !(from.isEnum && (from.isDomain || to.isDomain)) else {
        let casts = editor.names.catalog.operatorsAndCasts.compactMap { $0.operation }
        let types: [OID] = [from.base.oid, to.indexedType.oid]
        guard casts.contains(where: { $0.castContext == .implicit && $0.typeOIDs == types }) else {
          throw key.incompatibility(of: own, with: other)
        }
        throw SQLError.unsupported(
          "a foreign key that needs a user-defined cast",
          hint: "Give column \"\(own.name)\" the type \(to.displayName).")
      }
      // Release 1.2 looks a value up as it is, and cannot search for arrays.
      let hasOneRepresentation = Cast.preservesValues(from: from, to: to) || Cast.preservesValues(from: to, to: from)
      if !hasOneRepresentation || from.element != nil {
        needsVersion = "a foreign key from type \(from.displayName) to type \(to.displayName)"
      }
    }
    if let needsVersion { try editor.node.require(.fourth, for: needsVersion) }
  }

  private func assignedPositions(of syntax: Syntax.ForeignKey, in table: TableDescriptor) throws -> [Int]? {
    guard !syntax.assignedColumns.isEmpty else { return nil }
    var positions: [Int] = []
    for column in syntax.assignedColumns {
      _ = try table.position(of: column)
      guard let position = syntax.columns.firstIndex(where: { $0.name === column.name }) else {
        throw SQLError(
          .invalidColumnReference, "column \"\(column.name)\" of ON DELETE must be part of the foreign key")
      }
      if !positions.contains(position) { positions.append(position) }
    }
    return positions
  }

  /// Checks the rows of a locked table against a foreign key, which the writers of the referenced table may not obey yet. Throws 23503.
  func validate(_ key: ForeignKeyDescriptor, of oid: OID) throws {
    let parentEditor = editor.locking(.againstWriters)
    _ = try parentEditor.lockTable(key.parent)
    try parentEditor.hierarchy.lockPartitions(below: key.parent)
    try editor.rebuilder.validate(key, of: editor.lockTable(oid))
  }

  /// VALIDATE CONSTRAINT.
  func validate(_ name: String, of oid: OID) throws {
    if let key = try editor.lockTable(oid).foreignKeys.first(where: { $0.name === name }) {
      try editor.lock([.object(key.parent)], SessionLock(.keyShare))
    }
    try editor.updateTable(oid) { table in
      if let position = table.checks.firstIndex(where: { $0.name === name }) {
        if !exchange(&table.checks[position].isValidated, with: true) {
          try editor.rebuilder.validate(table, checks: [name])
        }
      } else if let position = table.foreignKeys.firstIndex(where: { $0.name === name }) {
        guard !exchange(&table.foreignKeys[position].isValidated, with: true) else { return }
        let key = table.foreignKeys[position]
        guard let parent = editor.names.catalog.table(key.parent) else { throw SQLError.droppedConcurrently }
        // An earlier action of the statement may have changed a type, which is otherwise checked only at its end.
        _ = try KeyComparison(key, from: table, to: parent)
        try editor.rebuilder.validate(key, of: table)
      } else {
        throw Self.wrongKind(name, in: table, "a foreign key or check")
      }
    }
  }

  func setTiming(of name: String, in oid: OID, isDeferrable: Bool, isInitiallyDeferred: Bool) throws {
    try editor.updateTable(oid) { table in
      guard let position = table.foreignKeys.firstIndex(where: { $0.name === name }) else {
        throw Self.wrongKind(name, in: table, "a foreign key")
      }
      table.foreignKeys[position].options.isDeferrable = isDeferrable
      table.foreignKeys[position].options.isInitiallyDeferred = isInitiallyDeferred
    }
  }

  private static func wrongKind(_ name: String, in table: TableDescriptor, _ kind: String) -> SQLError {
    guard table.constraintNames.contains(exactly: name) else { return missing(name, in: table) }
    return SQLError(.wrongObjectType, "constraint \"\(name)\" of relation \"\(table.name)\" is not \(kind) constraint")
  }
}

extension TableDescriptor {
  /// Also makes the key's columns NOT NULL. The caller adds a deferrable key as a secondary index.
  mutating func setPrimaryKey(_ index: IndexDescriptor) {
    if !index.isDeferrable { primaryKey = index }
    for column in index.columns { columns[position(ofColumn: column.id)].isNotNull = true }
  }

  mutating func sortChecks() { checks.sort { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) } }
}

extension IndexDescriptor {
  /// Whether both are keys that are checked at the same time.
  fileprivate func hasTiming(of other: IndexDescriptor) -> Bool {
    isDeclaredUnique && other.isDeclaredUnique && conflicts?.isInitiallyDeferred == other.conflicts?.isInitiallyDeferred
  }
}
