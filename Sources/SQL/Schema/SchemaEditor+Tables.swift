// CREATE TABLE, ALTER TABLE, CREATE INDEX and TRUNCATE.

extension SchemaEditor {
  private static let serialTypes: [String: SQLType] = [
    "smallserial": .int2, "serial2": .int2, "serial": .int4, "serial4": .int4, "bigserial": .int8, "serial8": .int8,
  ]

  /// Returns nil if the table exists and `ifNotExists` is set.
  func createTable(
    _ name: Syntax.Name, _ columns: [Syntax.Column], _ constraints: [Syntax.Constraint], ifNotExists: Bool
  ) throws -> TableDescriptor? {
    let descriptors = try columns.enumerated().map { position, column in
      let serial = column.type.isArray || column.type.name.schema != nil ? nil : Self.serialTypes[column.type.name.name]
      let (type, modifier) = try serial.map { ($0, -1) } ?? SQLType.resolve(column.type)
      return ColumnDescriptor(
        id: UInt16(clamping: position + 1), name: column.name.name, type: type, modifier: modifier,
        isNotNull: column.isNotNull == true)
    }
    guard var table = try startTable(name, descriptors, ifNotExists: ifNotExists) else { return nil }
    for (position, column) in columns.enumerated() {
      if column.identity != nil || Self.serialTypes[column.type.name.name] != nil {
        guard column.defaultValue == nil, column.isNotNull != false else {
          throw SQLError(
            .syntaxError, "conflicting declarations for column \"\(column.name.name)\" of table \"\(name.name)\"")
        }
        try addSequence(to: position, of: &table, identity: column.identity)
      } else {
        try setDefault(column.defaultValue, of: &table.columns[position])
      }
    }
    for constraint in constraints.filter(\.isPrimaryKey) + constraints.filter({ !$0.isPrimaryKey }) {
      try add(constraint, to: &table, isNew: true)
    }
    try save(.table(table))
    return table
  }

  private func startTable(_ name: Syntax.Name, _ columns: [ColumnDescriptor], ifNotExists: Bool) throws
    -> TableDescriptor?
  {
    guard columns.count <= SQLLimits.columnsMax else {
      throw SQLError(.tooManyColumns, "tables can have at most \(SQLLimits.columnsMax) columns")
    }
    var seen: Set<String> = []
    for column in columns {
      guard seen.insert(column.name).inserted else {
        throw SQLError(.duplicateColumn, "column \"\(column.name)\" specified more than once")
      }
      guard column.type.isStorable else { throw SQLError.unsupported("a column of type \(column.type.displayName)") }
    }
    guard let schema = try claim(name, ifNotExists: ifNotExists) else { return nil }
    let table = TableDescriptor(
      oid: try allocateOID(), schema: schema.oid, name: name.name, owner: session.user, columns: columns,
      storage: try createStorage(for: name.name))
    try save(.table(table))
    return table
  }

  /// Returns the number of rows, or nil if none were to be inserted.
  func createTable(_ name: Syntax.Name, columns: [String], as query: Syntax.Query, hasData: Bool, ifNotExists: Bool)
    throws -> Int?
  {
    let result = try Binder(session, names: names).bind(.query(query)).result ?? []
    guard columns.count <= result.count else { throw SQLError(.syntaxError, "too many column names were specified") }
    let descriptors = result.enumerated().map {
      ColumnDescriptor(
        id: UInt16($0 + 1), name: $0 < columns.count ? columns[$0] : $1.name, type: $1.type, modifier: $1.modifier)
    }
    guard let table = try startTable(name, descriptors, ifNotExists: ifNotExists), hasData else { return nil }
    try refresh()
    let target = Syntax.Name(schema: names.catalog.schema(table.schema)?.name, name: table.name)
    return try run(
      Syntax.Modification(table: target, action: .insert(columns: [], query, nil, nil), returning: []),
      readsTarget: false)
  }

  private func run(_ modification: Syntax.Modification, readsTarget: Bool) throws -> Int {
    let binder = Binder(session, names: names)
    let plan = try Optimizer.optimize(binder.bind(.modification(modification)), session)
    guard readsTarget || binder.referencedTables.count(where: { $0 == plan.lockedTables.last?.table.oid }) == 1 else {
      throw SQLError.unsupported(
        "a new table that hides one in its own query", hint: "Qualify the name in the query with its schema.")
    }
    try transaction.prepare(for: plan)
    return try Execution(plan, parameters: [], session).count
  }

  /// Locks a table that was created through SQL. Returns nil if there is none and `ifExists` is set.
  func lockTable(_ name: Syntax.Name, ifExists: Bool = false) throws -> TableDescriptor? {
    guard try lockRelation(name) != nil else {
      try skip(SQLError(.undefinedTable, "relation \"\(name.description)\" does not exist"), if: ifExists)
      return nil
    }
    let table = try names.table(name)
    guard table.native == nil else {
      throw SQLError.unsupported(
        "changing a table that was created through the row API", hint: "Copy it with CREATE TABLE … AS.")
    }
    return table
  }

  func alterTable(_ name: Syntax.Name, _ changes: [Syntax.TableChange], ifExists: Bool) throws {
    guard var table = try lockTable(name, ifExists: ifExists) else { return }
    for change in changes {
      switch change {
      case .addConstraint(let constraint): try add(constraint, to: &table, isNew: false)
      case .dropConstraint(let name, let ifExists): try dropConstraint(name, of: &table, ifExists: ifExists)
      case .setDefault(let column, let value):
        let position = try table.position(of: Syntax.Name(name: column))
        guard table.columns[position].identity == nil else {
          throw SQLError(.syntaxError, "column \"\(column)\" of relation \"\(table.name)\" is an identity column")
        }
        try setDefault(value, of: &table.columns[position])
      case .setNotNull(let column, let isNotNull):
        let position = try table.position(of: Syntax.Name(name: column))
        let isKey = table.primaryKey?.columns.contains { $0.id == table.columns[position].id } ?? false
        guard isNotNull || !isKey && table.columns[position].identity == nil else {
          throw SQLError(
            isKey ? .invalidTableDefinition : .syntaxError,
            "column \"\(column)\" is \(isKey ? "in a primary key" : "an identity column")")
        }
        table.columns[position].isNotNull = isNotNull
        if isNotNull { try TableRebuilder(session).validate(table) }
      }
      try save(.table(table))
    }
  }

  func truncate(_ name: Syntax.Name, restartsIdentity: Bool) throws {
    _ = try lockRelation(name)
    var table = try names.table(name)
    guard table.native == nil else {
      _ = try run(Syntax.Modification(table: name, action: .delete, returning: []), readsTarget: true)
      return
    }
    try replaceStorage(of: &table)
    try save(.table(table))
    for sequence in names.catalog.sequences where restartsIdentity && sequence.column?.table == table.oid {
      try alterSequence(
        qualifiedName(.sequence(sequence)), [Syntax.Option(name: "restart", values: [], location: -1)], ifExists: false)
    }
    try refresh()
  }

  func qualifiedName(_ relation: Relation) -> Syntax.Name {
    Syntax.Name(schema: names.catalog.schema(relation.identity.schema)?.name, name: relation.identity.name)
  }

  /// Gives a table and its indexes new, empty stored tables.
  private func replaceStorage(of table: inout TableDescriptor) throws {
    for name in [table.storage] + table.indexes.map(\.storage) { try releaseStorage(name) }
    table.storage = try createStorage(for: table.name)
    for position in table.indexes.indices {
      table.indexes[position].storage = try createStorage(for: table.indexes[position].name)
    }
  }

  // MARK: - Defaults

  private func setDefault(_ syntax: Syntax.Expression?, of column: inout ColumnDescriptor) throws {
    (column.defaultValue, column.sequences) = (nil, [])
    guard let syntax else { return }
    let binder = Binder(session, names: names)
    var value = try binder.bind(syntax, in: Scope(), clause: .defaultValue)
    _ = try binder.assign(value, to: column)
    if value.type == .unknown {
      value =
        try binder.coerce(value, to: column.type, modifier: column.type == .interval ? column.modifier : -1) ?? value
    }
    guard value.constant?.isNull != true else { return }
    column.defaultValue = try Deparser(binder, isStored: true).text(value)
    value.forEach { if $0.type == .regclass, case .int(let oid)? = $0.constant { column.sequences.append(OID(oid)) } }
    // A sequence must not be dropped before the default that uses it is visible.
    try lock(column.sequences.map { .object($0) }, .init(.share))
    guard column.sequences.allSatisfy({ names.catalog.relation($0) != nil }) else {
      throw SQLError(.serializationFailure, "a sequence was dropped concurrently")
    }
  }

  private func addSequence(
    to position: Int, of table: inout TableDescriptor, identity: (isAlways: Bool, options: [Syntax.Option])?
  ) throws {
    let column = table.columns[position]
    guard column.type.isInteger else {
      throw SQLError.invalidParameter("identity column type must be smallint, integer, or bigint")
    }
    let name = try claimName(nil, of: table, [column.name], "seq")
    var sequence = try makeSequence(
      name, in: table.schema,
      [Syntax.Option(name: "as", values: [column.type.name], location: -1)] + (identity?.options ?? []))
    sequence.column = SequenceDescriptor.Owner(table: table.oid, column: column.id)
    try save(.sequence(sequence))
    table.columns[position].defaultValue =
      "nextval(\(Quoting.standardLiteral(names.displayName(.sequence(sequence), isQualified: true)))::regclass)"
    (table.columns[position].sequences, table.columns[position].isNotNull) = ([sequence.oid], true)
    table.columns[position].identity = identity.map { $0.isAlways ? .always : .byDefault }
  }

  // MARK: - Constraints and indexes

  /// A new table has no rows to check or to move.
  private func add(_ constraint: Syntax.Constraint, to table: inout TableDescriptor, isNew: Bool) throws {
    if let name = constraint.name, table.checks.contains(where: { $0.name == name }) {
      throw SQLError(.duplicateObject, "constraint \"\(name)\" for relation \"\(table.name)\" already exists")
    }
    switch constraint.kind {
    case .check(let syntax): try addCheck(constraint.name, syntax, to: &table, isNew: isNew)
    case .unique(let columns, let nullsAreDistinct):
      var index = try makeIndex(constraint.name, on: table, columns, label: "key")
      guard
        !isNew || constraint.name != nil
          || !table.allIndexes.contains(where: {
            $0.columns.map(\.id) == index.columns.map(\.id) && $0.nullsAreDistinct == nullsAreDistinct
          })
      else { return }
      (index.isUnique, index.nullsAreDistinct, index.constraint) = (true, nullsAreDistinct, try allocateOID())
      try build(index, of: &table, isNew: isNew)
    case .primaryKey(let columns):
      guard table.primaryKey == nil else {
        throw SQLError(
          .invalidTableDefinition, "multiple primary keys for table \"\(table.name)\" are not allowed",
          at: constraint.location)
      }
      var index = try makeIndex(constraint.name, on: table, columns, label: "pkey")
      (index.isUnique, index.constraint) = (true, try allocateOID())
      try setPrimaryKey(index, of: &table, isNew: isNew)
    }
    try save(.table(table))
  }

  private func addCheck(_ given: String?, _ syntax: Syntax.Expression, to table: inout TableDescriptor, isNew: Bool)
    throws
  {
    let binder = Binder(session, names: names)
    let condition = try binder.require(
      binder.bind(syntax, in: binder.scope(for: table).scope, clause: .check), toBe: .bool, in: "CHECK")
    let (used, taken) = (
      condition.freeColumns.map { binder.columns[$0].name }, table.checks.map(\.name) + table.allIndexes.map(\.name)
    )
    let name = given ?? chooseName(table.name, used.count == 1 ? used : [], "check", isTaken: taken.contains)
    table.checks.append(
      CheckDescriptor(
        oid: try allocateOID(), name: name, expression: try Deparser(binder, isStored: true).text(condition)))
    table.checks.sort { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) }
    // A stored expression must be readable again.
    _ = try Binder(session, names: names).checks(of: table, columns: nil)
    if !isNew { try TableRebuilder(session).validate(table) }
  }

  /// The rows are stored by their primary key, so changing it rewrites the table.
  private func setPrimaryKey(_ index: IndexDescriptor?, of table: inout TableDescriptor, isNew: Bool) throws {
    let old = table
    table.primaryKey = index
    for column in index?.columns ?? [] { table.columns[table.position(ofColumn: column.id)].isNotNull = true }
    guard !isNew else { return }
    try replaceStorage(of: &table)
    try TableRebuilder(session).copy(old, to: table)
  }

  private func dropConstraint(_ name: String, of table: inout TableDescriptor, ifExists: Bool) throws {
    if let position = table.checks.firstIndex(where: { $0.name == name }) {
      table.checks.remove(at: position)
    } else if let position = table.indexes.firstIndex(where: { $0.name == name && $0.constraint != nil }) {
      try releaseStorage(table.indexes.remove(at: position).storage)
    } else if table.primaryKey?.name == name {
      try setPrimaryKey(nil, of: &table, isNew: false)
    } else {
      try skip(
        SQLError(.undefinedObject, "constraint \"\(name)\" of relation \"\(table.name)\" does not exist"), if: ifExists)
    }
  }

  func createIndex(
    _ name: String?, on tableName: Syntax.Name, _ columns: [Syntax.IndexColumn], isUnique: Bool, nullsAreDistinct: Bool,
    ifNotExists: Bool
  ) throws {
    guard var table = try lockTable(tableName) else { return }
    if let name,
      try claim(Syntax.Name(schema: names.catalog.schema(table.schema)?.name, name: name), ifNotExists: ifNotExists)
        == nil
    {
      return
    }
    var index = try makeIndex(name, on: table, columns, label: "idx")
    (index.isUnique, index.nullsAreDistinct) = (isUnique, nullsAreDistinct)
    try build(index, of: &table, isNew: false)
    try save(.table(table))
  }

  private func makeIndex(_ name: String?, on table: TableDescriptor, _ columns: [Syntax.IndexColumn], label: String)
    throws -> IndexDescriptor
  {
    guard columns.count <= 32 else { throw SQLError(.tooManyColumns, "cannot use more than 32 columns in an index") }
    let keys = try columns.map { key -> IndexDescriptor.Column in
      let column = table.columns[try table.position(of: key.name)]
      guard column.type.isComparable else {
        throw SQLError(
          .undefinedObject,
          "data type \(column.type.displayName) has no default operator class for access method \"btree\"")
      }
      return IndexDescriptor.Column(id: column.id, isDescending: key.isDescending, nullsFirst: key.nullsFirst)
    }
    guard label == "idx" || Set(keys.map(\.id)).count == keys.count else {
      throw SQLError(.duplicateColumn, "a column appears twice in a constraint")
    }
    let name = try claimName(name, of: table, label == "pkey" ? [] : columns.map(\.name.name), label)
    return IndexDescriptor(oid: try allocateOID(), name: name, columns: keys, isUnique: false)
  }

  private func build(_ definition: IndexDescriptor, of table: inout TableDescriptor, isNew: Bool) throws {
    var index = definition
    index.storage = try createStorage(for: index.name)
    table.indexes.append(index)
    if !isNew { try TableRebuilder(session).fill(index, of: table) }
  }
}

extension Syntax.Constraint {
  fileprivate var isPrimaryKey: Bool { if case .primaryKey = kind { true } else { false } }
}
