import FSSQLCatalog
import FSSQLExecutor
import FSSQLPlanner
import FSSQLSession
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSSchema

/// Adds and changes the columns of tables.
struct ColumnEditor {
  /// One ADD COLUMN.
  struct Addition {
    let column: Syntax.Column
    let constraints: [Syntax.Constraint]
    let ifNotExists: Bool
  }

  private let editor: SchemaEditor

  private static let serialTypes: [String: SQLType] = [
    "smallserial": .int2, "serial2": .int2, "serial": .int4, "serial4": .int4, "bigserial": .int8, "serial8": .int8,
  ]

  init(_ editor: SchemaEditor) { self.editor = editor }

  /// Throws 42701 if a table's column cannot have this name.
  static func checkName(_ name: String) throws {
    guard SystemColumnNames.all.contains(name) else { return }
    throw SQLError(.duplicateColumn, "column name \"\(name)\" conflicts with a system column name")
  }

  static func serialType(_ type: Syntax.TypeName) -> SQLType? {
    type.name.schema == nil ? serialTypes[type.name.name] : nil
  }

  /// Returns a column without its default.
  func descriptor(_ column: Syntax.Column, id: UInt16) throws -> ColumnDescriptor {
    var syntax = column.type
    if let integer = Self.serialType(syntax) {
      guard !syntax.isArray else { throw SQLError.unsupported("an array of serial", at: syntax.name.location) }
      syntax.name.name = integer.name
    }
    var result = try descriptor(named: column.name.name, syntax, id: id)
    result.isNotNull = column.isNotNull == true
    if let method = column.compression { try HintEditor(editor).set(.compression, to: method, of: &result) }
    if let storage = column.storage { try HintEditor(editor).set(.storage, to: storage, of: &result) }
    return result
  }

  func descriptor(named name: String, _ syntax: Syntax.TypeName, id: UInt16) throws -> ColumnDescriptor {
    let (named, modifier) = try Binder(editor.statement, names: editor.names).resolve(syntax)
    let type = try TableRegistrar(editor).registering(named)
    return ColumnDescriptor(
      id: id, name: name, type: type, modifier: modifier, collation: try collation(syntax.collation, for: type))
  }

  /// Returns what is stored for a column's COLLATE clause. Throws 42804 if the type is not text.
  func collation(_ name: Syntax.Name?, for type: SQLType) throws -> Collation? {
    let named = try name.map(editor.names.collation)
    if named != nil { try Collation.check(appliesTo: type) }
    return named == .default ? nil : named ?? type.definition.flatMap { SQLType($0).underlying?.collation }
  }

  /// Checks the columns of a relation, and keeps their types from being dropped. With `newCount`, only that many of the last
  /// columns are new, and the types of the others need no privilege.
  func check(_ columns: [ColumnDescriptor], areStored: Bool = true, newCount: Int? = nil) throws {
    guard columns.count <= SQLLimits.columnsMax, columns.last?.id ?? 0 <= SQLLimits.columnsMax else {
      throw SQLError(.tooManyColumns, "tables can have at most \(SQLLimits.columnsMax) columns")
    }
    var seen: Set<Name> = []
    for column in columns {
      guard seen.insert(Name(column.name)).inserted else {
        throw SQLError(.duplicateColumn, "column \"\(column.name)\" specified more than once")
      }
      let scalar = column.type.element ?? column.type
      if scalar.isPlanar { try editor.node.require(.fourth, for: "the type \(scalar.displayName)") }
      guard column.collation != .indeterminate else {
        throw SQLError.indeterminateCollation(for: "column \"\(column.name)\"")
      }
      if let definition = column.type.definition {
        guard !definition.object.isBuiltIn || InformationDomains.oids.contains(definition.object) else {
          throw SQLError.unsupported("a column with the row type of a system table")
        }
        guard definition.object < TableDescriptor.firstImplicitOID else {
          throw editor.lacksDescriptor(for: "a column with the row type \(column.type.displayName)")
        }
      }
      guard scalar.category != .pseudo && scalar != .unknown || !areStored else {
        throw SQLError(.invalidTableDefinition, "column \"\(column.name)\" has pseudo-type \(column.type.displayName)")
      }
      guard areStored ? column.type.isStorable : column.type.category != .pseudo else {
        throw SQLError.unsupported("a column of type \(column.type.displayName)")
      }
    }
    try editor.requireUsage(of: columns.suffix(newCount ?? columns.count).map { $0.type })
    try editor.depend(on: columns.flatMap { $0.typeAndCollation })
  }

  /// Gives new columns of a table their defaults. The sequences come first, because any default may refer to them.
  func addDefaults(of columns: [Syntax.Column], to table: inout TableDescriptor) throws {
    let added: [(Int, Syntax.Column)] = try columns.map { (try table.position(of: $0.name), $0) }
    let generated: [Int] = table.generatedPositions + added.filter { $1.generation != nil }.map { $0.0 }
    for (position, column) in added {
      guard let syntax = column.generation else { continue }
      let binder = Binder(editor.statement, names: editor.names)
      let stored = try binder.storedGeneration(syntax, of: table.columns[position], in: table, generated: generated)
      try editor.depend(on: stored.objects)
      table.columns[position].generation = stored
    }
    for (position, column) in added {
      let isSerial = Self.serialType(column.type) != nil
      guard isSerial || column.identity != nil else { continue }
      guard column.defaultValue == nil, column.generation == nil, column.isNotNull != false,
        !isSerial || column.identity == nil
      else {
        throw SQLError(
          .syntaxError, "conflicting declarations for column \"\(column.name.name)\" of table \"\(table.name)\"")
      }
      try addSequence(to: position, of: &table, identity: column.identity)
    }
    guard columns.contains(where: { $0.defaultValue != nil }) else { return }
    try editor.refreshNames()
    for (position, column) in added where column.defaultValue != nil {
      try setDefault(column.defaultValue, of: &table.columns[position])
    }
  }

  /// Adds the columns of one statement together, so that their defaults are computed row by row. Rows are rewritten only if they have
  /// the typed format, or a default differs between them or has a domain with constraints.
  ///
  /// Returns the constraints of the columns that did not exist.
  func add(_ requests: [Addition], to oid: OID) throws -> [Syntax.Constraint] {
    let old = try editor.lockTable(oid)
    var table = old
    var added: [Addition] = []
    for request in requests {
      let name = request.column.name.name
      guard !table.columns.contains(where: { $0.name === name }) else {
        try editor.skip(
          SQLError(.duplicateColumn, "column \"\(name)\" of relation \"\(old.name)\" already exists"),
          if: request.ifNotExists)
        continue
      }
      try Self.checkName(name)
      table.lastColumn += 1
      table.columns.append(try descriptor(request.column, id: table.lastColumn))
      try check(table.columns, newCount: 1)
      added.append(request)
    }
    guard !added.isEmpty else { return [] }
    try addDefaults(of: added.map(\.column), to: &table)
    try fillAndSave(&table, from: old)
    return added.flatMap { $0.constraints }
  }

  /// Gives the existing rows values in the columns that `old` lacks, and saves the table.
  func fillAndSave(_ table: inout TableDescriptor, from old: TableDescriptor) throws {
    try editor.refresh()
    let generated = table.generatedPositions.filter { $0 >= old.columns.count }
    // A generated column can use the other new columns, so it is null until those have their values.
    let required = generated.filter { table.columns[$0].isNotNull }
    for position in required { table.columns[position].isNotNull = false }
    try fillNewColumns(of: &table, from: old)
    for position in required { table.columns[position].isNotNull = true }
    if !generated.isEmpty { try fillGeneratedColumns(at: generated, of: &table) }
    try editor.save(.table(table))
  }

  private func fillGeneratedColumns(at positions: [Int], of table: inout TableDescriptor) throws {
    let old = table
    let binder = Binder(editor.statement, names: editor.names)
    let rules = try binder.rules(for: old)
    var values: [Expression] = rules.columns.map { binder.reference($0) }
    for (position, value) in rules.generated where positions.contains(position) { values[position] = value }
    try TableEditor(editor).rewrite(old, as: &table, values: (rules.columns, values))
  }

  /// Gives the existing rows the defaults of the columns that `old` lacks.
  private func fillNewColumns(of table: inout TableDescriptor, from old: TableDescriptor) throws {
    let binder = Binder(editor.statement, names: editor.names)
    let ids = binder.scope(for: old).columns
    let positions = old.columns.count..<table.columns.count
    let values = try table.columns[positions].map { try binder.defaultValue(of: $0, in: table) }
    // A default that violates a domain is an error only if there is a row.
    guard table.fitsStorage, !values.contains(where: { $0.isVolatile || hasConstraints($0.type) }) else {
      return try TableEditor(editor).rewrite(old, as: &table, values: (ids, ids.map(binder.reference) + values))
    }
    for (position, value) in zip(positions, values) {
      let missing = try Evaluator(ExecutionContext(editor.statement, parameters: [])).value(of: value)
      guard !missing.isNull else { continue }
      var cell: [UInt8] = []
      try RowCodec.append(missing, as: value.type, to: &cell)
      table.columns[position].missingValue = cell
    }
    let unfilled = table.columns[positions].filter { $0.isNotNull && $0.missingValue == nil }
    try editor.rebuilder.validate(table, notNull: unfilled.map(\.id))
  }

  /// Whether a type is a domain that can reject a value.
  private func hasConstraints(_ type: SQLType) -> Bool {
    guard type.isDomain, let domain = editor.names.catalog.typeDescriptor(type.oid) else { return false }
    return !domain.checks.isEmpty || domain.columns.contains { $0.isNotNull || hasConstraints($0.type) }
  }

  /// Removes a column that has no dependents. Only the typed format needs a rewrite for that.
  func remove(_ id: UInt16, from table: inout TableDescriptor) throws {
    let old = table
    let position = old.position(ofColumn: id)
    table.columns.remove(at: position)
    guard !table.fitsStorage else { return }
    let binder = Binder(editor.statement, names: editor.names)
    let ids = binder.scope(for: old).columns
    var values = ids.map(binder.reference)
    values.remove(at: position)
    // The rows are not checked again, because their values stay the same.
    table.checks = []
    try TableEditor(editor).rewrite(old, as: &table, values: (ids, values))
    table.checks = old.checks
  }

  func alter(_ name: String, of oid: OID, _ change: Syntax.ColumnChange) throws {
    var table = try editor.lockTable(oid)
    try table.checkIsNoSystemColumn(name)
    let position = try table.position(of: Syntax.Name(name: name))
    let (column, place) = (table.columns[position], "column \"\(name)\" of relation \"\(table.name)\"")
    switch change {
    case .setType(let change): return try ColumnTypeEditor(editor).setTypes([(name, change)], of: oid)
    case .setDefault(let value):
      guard column.generation == nil else { throw SQLError(.syntaxError, "\(place) is a generated column") }
      guard column.identity == nil else { throw SQLError(.syntaxError, "\(place) is an identity column") }
      try setDefault(value, of: &table.columns[position])
    case .setNotNull(let isNotNull):
      let isKey = table.declaredPrimaryKey?.columns.contains { $0.id == column.id } ?? false
      guard isNotNull || !isKey && column.identity == nil else {
        throw SQLError(
          isKey ? .invalidTableDefinition : .syntaxError,
          "column \"\(name)\" is \(isKey ? "in a primary key" : "an identity column")")
      }
      guard isNotNull || ReplicaIdentity(of: table).index?.columns.contains(where: { $0.id == column.id }) != true
      else {
        throw SQLError(.invalidTableDefinition, "column \"\(name)\" is in the index of the replica identity")
      }
      let old = table
      table.columns[position].isNotNull = isNotNull
      if !table.fitsStorage { try TableEditor(editor).rewrite(old, as: &table) }
      if isNotNull, !column.isNotNull { try editor.rebuilder.validate(table, notNull: [column.id]) }
    case .addIdentity(let identity):
      // `addSequence` reports a wrong type, which takes precedence.
      guard !column.type.isInteger || column.isNotNull && column.defaultValue == nil && column.generation == nil else {
        throw SQLError(
          .objectNotInPrerequisiteState, "\(place) must be NOT NULL and have no default before identity can be added")
      }
      try addSequence(to: position, of: &table, identity: identity)
    case .setIdentity(let options):
      guard let sequence = identitySequence(of: column) else { throw notIdentity(place) }
      guard options.count(where: { $0.name == "generated" }) <= 1 else {
        throw SQLError(.syntaxError, "conflicting or redundant options")
      }
      for option in options where option.name == "generated" {
        table.columns[position].identity = option.values == ["97"] ? .always : .byDefault
      }
      try editor.alterSequence(
        editor.qualifiedName(sequence), options.filter { $0.name != "generated" }, ifExists: false)
    case .setExpression(let syntax):
      guard column.generation != nil else {
        throw SQLError(.objectNotInPrerequisiteState, "\(place) is not a generated column")
      }
      return try setGeneration(syntax, at: position, of: &table)
    case .dropExpression(let ifExists):
      guard column.generation != nil else {
        return try editor.skip(
          SQLError(.objectNotInPrerequisiteState, "\(place) is not a stored generated column"), if: ifExists)
      }
      table.columns[position].generation = nil
    case .dropIdentity(let ifExists):
      guard let sequence = identitySequence(of: column) else {
        return try editor.skip(notIdentity(place), if: ifExists)
      }
      table.columns[position].identity = nil
      table.columns[position].defaultValue = nil
      try editor.save(.table(table))
      return try ObjectDropper(editor, cascades: false).remove([sequence.identity.oid])
    }
    try editor.save(.table(table))
  }

  /// Replaces the expression of a generated column, and computes its values again.
  private func setGeneration(_ syntax: Syntax.Expression, at position: Int, of table: inout TableDescriptor) throws {
    try editor.transaction.foreignKeys.checkPending(holding: [table.columns[position].name], of: table)
    let stored = try Binder(editor.statement, names: editor.names).storedGeneration(
      syntax, of: table.columns[position], in: table, generated: table.generatedPositions)
    try editor.depend(on: stored.objects)
    table.columns[position].generation = stored
    try fillGeneratedColumns(at: [position], of: &table)
    try editor.save(.table(table))
  }

  func identitySequence(of column: ColumnDescriptor) -> Relation? {
    column.identity == nil ? nil : column.defaultValue?.objects.first.flatMap(editor.names.catalog.relation)
  }

  private func notIdentity(_ place: String) -> SQLError {
    SQLError(.objectNotInPrerequisiteState, "\(place) is not an identity column")
  }

  // MARK: - Defaults

  func setDefault(_ syntax: Syntax.Expression?, of column: inout ColumnDescriptor) throws {
    column.defaultValue = nil
    guard let syntax else { return }
    let binder = Binder(editor.statement, names: editor.names)
    var value = try binder.bind(syntax, in: Scope(), clause: .defaultValue)
    _ = try binder.assign(value, to: column)
    let isNullLiteral = value.type == .unknown && value.constant?.isNull == true
    if value.type == .unknown || value.type == .record && column.type.isComposite {
      value =
        try binder.coerce(
          value, to: column.type.base, modifier: column.type == .interval ? column.modifier : -1, in: .assignment)
        ?? value
    }
    // PostgreSQL stores a null default only if it still has to be converted to the column's type or length.
    let isConverted =
      column.type.isDomain || value.type != column.type || column.modifier >= 0 && value.modifier != column.modifier
    guard value.constant?.isNull != true && !isNullLiteral || isConverted else { return }
    column.defaultValue = try binder.stored(value, assignedTo: column.type)
    try editor.depend(on: column.defaultValue?.objects ?? [])
  }

  func addSequence(to position: Int, of table: inout TableDescriptor, identity: Syntax.Identity?) throws {
    let column = table.columns[position]
    let options = identity?.options ?? []
    try column.type.checkCanBeCounted(as: "identity column")
    let given = try options.filter { $0.name == "sequence_name" }.map { try Parser.name($0.values) }
    guard given.count <= 1 else { throw SQLError(.syntaxError, "conflicting or redundant options") }
    guard given.allSatisfy({ $0.schema == nil || $0.schema === editor.names.catalog.schema(table.schema)?.name }) else {
      throw SQLError.unsupported("an identity sequence in another schema than its table")
    }
    let name = try editor.claimName(given.first?.name, of: table, [column.name], "seq")
    var sequence = try editor.makeSequence(
      name, in: table.schema,
      [Syntax.Option(name: "as", values: [column.type.name], location: -1)]
        + options.filter { $0.name != "sequence_name" })
    (sequence.column, sequence.owner) = (SequenceDescriptor.Owner(table: table.oid, column: column.id), table.owner)
    if table.hints?[.persistence] != nil { sequence.isUnlogged = true }
    try editor.add(.sequence(sequence), as: .sequence(sequence))
    table.columns[position].defaultValue = StoredExpression(
      text: "nextval('\(sequence.oid)'::regclass)", objects: [sequence.oid])
    table.columns[position].isNotNull = true
    table.columns[position].identity = identity.map { $0.isAlways ? .always : .byDefault }
  }
}

extension TableDescriptor {
  /// Throws 0A000 if a schema change names one of PostgreSQL's system columns.
  func checkIsNoSystemColumn(_ name: String) throws {
    guard SystemColumnNames.all.contains(name), !columns.contains(where: { $0.name === name }) else { return }
    throw SQLError.unsupported("the system column \"\(name)\" in a schema change")
  }
}
