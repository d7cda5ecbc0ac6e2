// Schemas, databases, and DROP.

extension SchemaEditor {
  func createSchema(_ name: String, ifNotExists: Bool) throws {
    guard !name.hasPrefix("pg_") else {
      throw SQLError(
        .reservedName, "unacceptable schema name \"\(name)\"",
        detail: "The prefix \"pg_\" is reserved for system schemas.")
    }
    try lock([.name(schema: 0, name)])
    guard names.catalog.schema(named: name) == nil else {
      return try skip(SQLError(.duplicateSchema, "schema \"\(name)\" already exists"), if: ifNotExists)
    }
    guard name != SchemaDescriptor.standard.name else { return try write(.object(SchemaDescriptor.standard.oid), nil) }
    try save(.schema(SchemaDescriptor(oid: allocateOID(), name: name)))
  }

  func drop(_ kind: Syntax.ObjectKind, _ list: [Syntax.Name], ifExists: Bool, cascades: Bool) throws {
    var relations: [Relation] = []
    for name in list {
      if kind == .schema {
        try dropSchema(name.name, ifExists: ifExists, cascades: cascades)
        continue
      }
      switch (try lockRelation(name), kind) {
      case (nil, _):
        try skip(
          SQLError(
            kind == .index ? .undefinedObject : .undefinedTable,
            "\(kind.rawValue) \"\(name.description)\" does not exist"), if: ifExists)
      case (.table(let table)?, .table): relations.append(.table(table))
      case (.sequence(let sequence)?, .sequence): relations.append(.sequence(sequence))
      case (.index(let index, var table)?, .index):
        guard index.constraint == nil else {
          throw SQLError(
            .dependentObjectsStillExist,
            "cannot drop index \(index.name) because constraint \(index.name) on table \(table.name) requires it")
        }
        table.indexes.removeAll { $0.oid == index.oid }
        try releaseStorage(index.storage)
        try save(.table(table))
        try refresh()
      default:
        throw SQLError(.wrongObjectType, "\"\(name.name)\" is not \(kind == .index ? "an" : "a") \(kind.rawValue)")
      }
    }
    try remove(relations, cascades: cascades)
  }

  /// Removes locked tables with their sequences, and locked sequences.
  private func remove(_ relations: [Relation], cascades: Bool) throws {
    let oids = Set(relations.map(\.identity.oid))
    func isRemoved(_ sequence: SequenceDescriptor) -> Bool {
      oids.contains(sequence.oid) || sequence.column.map { oids.contains($0.table) } == true
    }
    try lock(names.catalog.sequences.filter(isRemoved).map { .object($0.oid) })
    for sequence in names.catalog.sequences.filter(isRemoved) {
      for user in names.catalog.tables
      where !oids.contains(user.oid) && user.columns.contains(where: { $0.sequences.contains(sequence.oid) }) {
        try dropDefaults(using: sequence, of: user, cascades: cascades)
      }
      try write(.claim(sequence.counter), nil)
      try write(.object(sequence.oid), nil)
    }
    for case .table(let table) in relations {
      guard table.native == nil else {
        transaction.droppedNative.append(table.name)
        continue
      }
      for name in [table.storage] + table.indexes.map(\.storage) { try releaseStorage(name) }
      try write(.object(table.oid), nil)
    }
    try refresh()
  }

  private func dropDefaults(using sequence: SequenceDescriptor, of user: TableDescriptor, cascades: Bool) throws {
    guard cascades, !user.columns.contains(where: { $0.identity != nil && $0.sequences.contains(sequence.oid) }) else {
      throw SQLError(
        .dependentObjectsStillExist, "cannot drop sequence \(sequence.name) because other objects depend on it",
        detail: "A column of table \(user.name) takes its default value from the sequence.",
        hint: "Use DROP ... CASCADE to drop the dependent objects too.")
    }
    try lock([.object(user.oid)])
    guard case .table(var table)? = names.catalog.relation(user.oid) else { return }
    for position in table.columns.indices where table.columns[position].sequences.contains(sequence.oid) {
      (table.columns[position].defaultValue, table.columns[position].sequences) = (nil, [])
      session.notify("drop cascades to default value for column \(table.columns[position].name) of table \(table.name)")
    }
    try save(.table(table))
  }

  private func dropSchema(_ name: String, ifExists: Bool, cascades: Bool) throws {
    if let oid = names.catalog.schema(named: name)?.oid { try lock([.name(schema: 0, name), .object(oid)]) }
    guard var schema = names.catalog.schema(named: name) else {
      return try skip(SQLError(.invalidSchemaName, "schema \"\(name)\" does not exist"), if: ifExists)
    }
    guard !schema.isBuiltIn else {
      throw SQLError(
        .dependentObjectsStillExist, "cannot drop schema \(name) because it is required by the database system")
    }
    func contents() -> [Relation] {
      (names.catalog.tables.map(Relation.table) + names.catalog.sequences.map(Relation.sequence)).filter {
        $0.identity.schema == schema.oid
      }
    }
    guard cascades || contents().isEmpty else {
      throw SQLError(
        .dependentObjectsStillExist, "cannot drop schema \(name) because other objects depend on it",
        hint: "Use DROP ... CASCADE to drop the dependent objects too.")
    }
    try lock(contents().map { .object($0.identity.oid) })
    if !contents().isEmpty { session.notify("drop cascades to \(contents().count) other objects") }
    try remove(contents(), cascades: true)
    schema.isDropped = true
    try write(.object(schema.oid), schema.oid == SchemaDescriptor.standard.oid ? CatalogEntry.schema(schema).json : nil)
    try refresh()
  }

  /// Databases share the namespace of schema 1, which does not exist.
  private func lockDatabase(_ name: String) throws -> DatabaseDescriptor? {
    try lock([.name(schema: 1, name)])
    return names.catalog.stored.databases.first { $0.name == name }
  }

  func createDatabase(_ name: String) throws {
    guard try lockDatabase(name) == nil else {
      throw SQLError(.duplicateDatabase, "database \"\(name)\" already exists")
    }
    let database = DatabaseDescriptor(oid: try allocateOID(), name: name, owner: session.user, token: randomToken())
    try createCatalog(of: database)
    try save(.database(database))
  }

  func dropDatabase(_ name: String, ifExists: Bool) throws {
    guard let database = try lockDatabase(name) else {
      return try skip(SQLError(.invalidCatalogName, "database \"\(name)\" does not exist"), if: ifExists)
    }
    guard let token = database.token, database != session.database else {
      throw SQLError(.objectInUse, "cannot drop the default or the currently open database")
    }
    try write(.object(database.oid), nil)
    try write(.droppedDatabase(token), [])
  }
}
