import FSAPI
import FSEncoding
import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes
import FSSchema
import FSTables

/// Lists, describes, creates, changes and drops tables for the row API.
struct TableDefinitions {
  private let call: RowCall
  private var session: SessionState { call.session }

  /// A typed table with a description up to this size is created on the lane.
  private static let laneBodyBytesMax = 4 << 10

  init(_ call: RowCall) { self.call = call }

  func run() throws -> Reply {
    try session.node.perform(.refreshDirectory)
    if let name = try newTypedTable(), let reply = try TypedTableCreation(call, name: name).run() { return reply }
    session.leaveLane()
    let reply = try committing { try run(call.request.operation) }
    if case .dropTable(let name) = call.request.operation,
      session.node.directory.retained.contains(where: { $0.name === name })
    {
      call.awaitRemoval(ofStorage: name)
    }
    return reply
  }

  private func committing<Result>(_ body: () throws -> Result) throws -> Result {
    try call.transaction { transaction in
      let result = try body()
      try transaction.commit()
      return result
    }
  }

  private func recording<Result>(_ action: String, _ table: String, _ change: () throws -> Result) throws -> Result {
    try AuditLog(session).recording(.schemaChange, action, object: table, change)
  }

  /// Returns the name of the table that the call creates, unless that needs the key-value format.
  private func newTypedTable() throws -> String? {
    guard case .createTable(let body) = call.request.operation, call.isInDefaultSchema else { return nil }
    if body.count > Self.laneBodyBytesMax { session.leaveLane() }
    let json = try JSONValue.parse(body).withBoundedMarks
    // Such a table is created with an index.
    guard !DefinitionStatements.has("sql", in: json), !DefinitionStatements.hasExpiry(json) else {
      return nil
    }
    return try TableDescription.parse(body).name
  }

  private func run(_ operation: Operation) throws -> Reply {
    switch operation {
    case .listTables:
      guard let schema = call.catalog.schema(named: call.schemaName) else {
        throw Problem(.notFound, "There is no schema \(call.schemaName).")
      }
      let tables = call.catalog.tables.filter {
        $0.schema == schema.oid && $0.materialized == nil && !$0.isGeneratedPartition
      }.sorted {
        Name($0.name) < Name($1.name)
      }
      return Reply(
        outcome: .result,
        body: Array(#"{"tables":["#.utf8) + tables.map { Self.describe($0, call) }.joined(separator: ",".utf8)
          + "]}".utf8)
    case .describeTable(let name): return Reply(outcome: .result, body: Self.describe(try table(name), call))
    case .dropTable(let name):
      let table = try call.find(name) ?? call.table(name).descriptor
      if try isDroppedByNode(table) { throw NoSQLTable() }
      try session.statement.freeingSpace {
        try recording("DROP TABLE", name) { try execute(["DROP TABLE \(qualified(table.name))"]) }
      }
      return Reply(outcome: .done)
    case .createTable(let body): return try create(body)
    case .alterTable(let name, let body):
      var table = try call.find(name) ?? call.table(name).descriptor
      var statements = DefinitionStatements(schema: call.schemaName, table: table.name)
      try recording("ALTER TABLE", name) {
        let binder = Binder(call.statement, names: call.statement.cachedNames)
        let columns: [(name: String, type: SQLType)] = table.columns.map { (name: $0.name, type: $0.type) }
        let texts = try statements.alter(
          JSONValue.parse(body).withBoundedMarks, columns: columns, resolveType: { try binder.resolve($0).type })
        if table.isImplicit, !texts.isEmpty {
          table = try session.node.engine.definitions.lockForAltering(table, session)
        }
        try execute(texts, on: table.oid)
      }
      return Reply(outcome: .result, body: Self.describe(call.catalog.table(table.oid) ?? table, call))
    default: preconditionFailure("the operation concerns definitions")
    }
  }

  private func table(_ name: String) throws -> TableDescriptor {
    let directory = session.node.directory
    let isOverridden = directory.table(named: name).map { directory.replicaCounts.overrides($0.description) } ?? false
    if !isOverridden || StorageName.isStored(name) { try call.requireSQL(among: [name]) }
    return try call.find(name) ?? call.table(name).descriptor
  }

  private func qualified(_ name: String) -> String {
    DefinitionStatements(schema: call.schemaName, table: name).qualifiedName
  }

  private func execute(_ statements: [String], on table: OID? = nil) throws {
    for text in statements {
      guard case let parsed = try Parser.parse(Array(text.utf8)), parsed.count == 1,
        case .definition(let definition) = parsed[0]
      else {
        throw Problem(.invalidArgument, "The request does not describe a change of a table.")
      }
      if case .drop(.index, let names, _, _, _) = definition,
        case .index(_, let owner)? = try session.cachedNames.find(names[0]), owner.oid != table
      {
        throw Problem(.invalidArgument, "Index \(names[0].name) belongs to table \(owner.name).")
      }
      try session.node.engine.definitions.runAndRefresh(definition, session)
    }
  }

  /// The node can drop a table by itself if no descriptor can appear for it, unless there are privileges to check and to remove.
  private func isDroppedByNode(_ table: TableDescriptor) throws -> Bool {
    let directory = session.node.directory
    guard table.isImplicit,
      !directory.allowsDescriptor(for: table.storage) || CatalogTable(.standard, in: directory) == nil
    else { return false }
    return try session.access.isAdministrator && session.access.currentPolicy().version == nil
  }

  private func create(_ body: [UInt8]) throws -> Reply {
    var statements = DefinitionStatements(schema: call.schemaName, table: "")
    let json = try JSONValue.parse(body).withBoundedMarks
    statements.keepsJSONText = call.isInDefaultSchema && !DefinitionStatements.has("sql", in: json)
    let text = try statements.create(json)
    try recording("CREATE TABLE", statements.table) { try execute([text]) }
    var reply = Reply(outcome: .created, body: Self.describe(try table(statements.table), call))
    reply.resource = .table(statements.table)
    return reply
  }

  static func describe(_ table: TableDescriptor, _ call: RowCall) -> [UInt8] { describe(table, call, call.statement) }

  /// Returns the JSON description of a table. Without a call, the texts of defaults are empty and indexes are left out.
  static func describe(_ table: TableDescriptor, _ call: RowCall?, _ context: any TypeContext) -> [UInt8] {
    func object(_ members: KeyValuePairs<String, JSONValue?>) -> JSONValue {
      .object(members.compactMap { name, value in value.map { JSONValue.Member(name: name, value: $0) } })
    }
    let typed = table.typedStorage.map { TypedDescription(table, storage: $0, context) }
    let inherited = call.map {
      $0.session.node.directory.replicaCounts.count(ofDatabase: $0.session.identity.database.colocationGroup)
    }
    let replicas = table.sharding.replicas ?? inherited.map { UInt32($0) } ?? TableDescription.defaultReplicas
    if let typed, typed.isComplete {
      // The clients of earlier releases reject unknown members.
      var description = typed.renamed
      description.ownsDefaultReplicas = false
      description.replicas = replicas
      var json: [UInt8] = []
      description.appendJSON(to: &json)
      return json
    }
    var printer: DefinitionPrinter? {
      call.map { DefinitionPrinter($0.session.statement, names: $0.session.cachedNames) }
    }
    let key = table.primaryKey?.columns.map(\.id) ?? []
    func storedDefault(at position: Int) -> JSONValue? {
      guard let value = typed?.renamed.columns[position].defaultValue, value != .null,
        typed?.hasStoredDefault[position] == true
      else { return nil }
      var json: [UInt8] = []
      value.appendJSON(to: &json)
      return try? JSONValue.parse(json)
    }
    let columns = table.columns.enumerated().map { position, column in
      let type = key.contains(column.id) && !column.type.rowType.canBeKey ? .text : column.type.rowType
      return object([
        "name": .string(column.name), "type": .string(type.name), "nullable": column.isNotNull ? nil : .bool(true),
        "default": storedDefault(at: position),
        "sql_type": .string(column.type.displayName(modifier: column.modifier)),
        "sql_default": column.defaultValue.map {
          .string((try? printer?.display($0, in: nil, isPretty: true)) ?? "")
        },
      ])
    }
    let indexes = table.indexes.compactMap { index in
      (try? printer?.keys(of: index, in: table, isPretty: true)).map { keys in
        let columns = zip(index.columns, keys).map { JSONValue.string($0.id == 0 ? $1.text : table.column($0.id).name) }
        return object([
          "name": .string(index.name), "columns": .array(columns), "unique": .bool(index.isDeclaredUnique),
          "method": .string(index.method.rawValue),
        ])
      }
    }
    let sharding = table.sharding
    // A table that is created from the description must not delete its rows earlier than this one.
    let expiry = table.expiryColumn == nil ? ExpiryOptions() : table.expiryOptions
    let interval: JSONValue? = expiry.intervalText.map { JSONValue.string($0) }
    let pause: JSONValue? = expiry.isPaused ? JSONValue.bool(true) : nil
    return object([
      "name": .string(table.name), "columns": .array(columns),
      "primary_key": .array(key.map { .string(table.column($0).name) }),
      "partition": .string(sharding.isHashed ? "hash" : "range"),
      "shards": .number(Array(String(sharding.shards).utf8)),
      "replicas": .number(Array(String(replicas).utf8)),
      "auto_split": sharding.autoSplits ? nil : .bool(false),
      "colocation": sharding.colocation.map(JSONValue.string),
      "expiry_column": table.expiryColumn.map { .string(table.column($0).name) },
      "expiry_interval": interval, "expiry_paused": pause,
      "indexes": indexes.isEmpty ? nil : .array(indexes), "storage": .string(typed == nil ? "sql" : "typed"),
    ]).bytes
  }
}
