import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLTypes
import FSSchema
import FSTables

/// A table whose rows are, or were, in one stored table.
struct FeedSource {
  /// How the stored table ceased to hold the table's rows.
  enum End {
    case dropped(at: Timestamp)
    /// The table was truncated or rewritten.
    case replaced(at: Timestamp)

    var timestamp: Timestamp {
      switch self {
      case .dropped(let timestamp), .replaced(let timestamp): timestamp
      }
    }
  }

  let table: RowTable
  let database: DatabaseDescriptor
  let schemaName: String
  /// That of the table as it is now, unless it has been dropped.
  let gate: TableGate
  /// Nil while the stored table is in use.
  let end: End?
  /// When a restore or an online rewrite has published the storage. Its earlier changes were never visible.
  let start: Timestamp?
  /// The catalog in which the table, or its record, was found.
  let catalog: StoredCatalog
  /// Whether an online rewrite has replaced the storage, and the table has the same rows in its new one.
  var isContinued = false
  /// For a generated partition: its distributed table.
  var logicalTable: OID?
  /// See `RetiredTable.ancestors`. Nil if `catalog` has the table with this storage.
  var formerAncestors: [AncestorColumns]?

  var scope: TableScope { TableScope(database, schema: schemaName) }

  /// Returns the id that each column has in this table or in one above it. Returns nil for any other table.
  func columnIDs(in oid: OID) -> [UInt16]? {
    let own = table.descriptor
    // A generated partition has the ids of its distributed table.
    if own.oid == oid || logicalTable == oid { return own.columns.map { $0.id } }
    guard let formerAncestors else { return catalog.columnIDs(of: own, inAncestor: oid) }
    return formerAncestors.first { $0.table == oid }?.ids
  }
}

/// Finds the databases and the tables to which stored tables belong, including dropped ones.
///
/// It caches its results, so they describe a page only if the instance was created after that page had been read.
final class FeedSources {
  enum Database {
    case existing(DatabaseDescriptor)
    /// Its catalog is kept for the subscriptions that have not passed the drop.
    case dropped(DroppedDatabase, at: Timestamp)
    /// It was dropped, and its definitions are gone. The name is nil if release 1.0 has dropped it.
    case removed(name: String?, at: Timestamp)

    /// Nil unless its catalog can be read.
    var descriptor: DatabaseDescriptor? {
      switch self {
      case .existing(let database): database
      case .dropped(let record, _): record.descriptor
      case .removed: nil
      }
    }

    var droppedAt: Timestamp? {
      switch self {
      case .existing: nil
      case .dropped(_, let timestamp), .removed(_, let timestamp): timestamp
      }
    }
  }

  private let call: RowCall
  /// By the name of the stored table. Never iterated.
  private var sources: [Name: FeedSource?] = [:]
  /// For the stored tables whose names can be reused. Never iterated.
  private var namedSources: [TableID: FeedSource?] = [:]
  /// By `RetiredTable.lineage`. Never iterated.
  private var retiredOIDs: [UInt64: OID] = [:]
  /// By token. Never iterated.
  private var databases: [String: Database] = [:]
  private var existing: [DatabaseDescriptor]?
  /// By the name of the database's catalog and the table's OID. Never iterated.
  private var latestSources: [String: [OID: FeedSource]] = [:]
  /// False for the later pages of one table's feed, whose cursor is known not to precede a copy. `FeedSource.start` is then not read for one.
  private let findsStartsOfCopies: Bool

  init(_ call: RowCall) {
    self.call = call
    findsStartsOfCopies =
      if case .feed(.next(let cursor)) = call.request.operation { cursor.table == nil } else { true }
  }

  /// Runs `body` in a transaction with the current catalog of a database.
  func reading<Result>(_ database: DatabaseDescriptor, _ body: (SQLTransaction) throws -> Result) throws -> Result {
    try call.session.inOwnTransaction(on: database, evenIfDropped: true) { try body(call.currentTransaction) }
  }

  func database(of storage: String) throws -> Database {
    guard let token = StorageName.parse(storage)?.token else { return .existing(.standard) }
    // The default database is never dropped, so even an old catalog shows that without a request.
    if call.node.engine.catalog(of: .standard).table(storedIn: storage) != nil { return .existing(.standard) }
    let database = try databases[token] ?? findDatabase(token)
    databases[token] = database
    return database
  }

  private func findDatabase(_ token: String) throws -> Database {
    if existing == nil {
      try call.node.perform(.refreshDirectory)
      existing = try call.node.databases()
    }
    if let database = existing?.first(where: { $0.token == token }) { return .existing(database) }
    // The token of the default database is not in its descriptor.
    guard let catalog = CatalogTable(.standard, in: call.node.engine.directory) else { return .existing(.standard) }
    let state = try call.node.autonomously { try $0.inspect([catalog.key(.droppedDatabase(token))], .snapshot)[0] }
    guard let row = state.row, let droppedAt = state.version else { return .existing(.standard) }
    let json = Array(KeyValueTable.value(in: row))
    let record = try json.isEmpty ? nil : DroppedDatabase(json: json)
    guard let record, CatalogTable(record.descriptor, in: call.node.engine.directory) != nil else {
      return .removed(name: record?.descriptor.name, at: droppedAt)
    }
    return .dropped(record, at: droppedAt)
  }

  /// Returns nil for an index, a table without columns, an implicit table, SQL's own tables, and a table whose definition is gone.
  func source(_ stored: Table) throws -> FeedSource? {
    guard !StorageName.isStored(stored.name) else { return try source(stored.name) }
    if let known = namedSources[stored.id] { return known }
    let source = try namedSource(stored)
    namedSources[stored.id] = .some(source)
    return source
  }

  /// Like `source`, but returns the table as it is now, or was when it was dropped, if an online rewrite has moved its rows to other storage.
  func followed(_ stored: Table) throws -> FeedSource? {
    guard let own = try source(stored) else { return nil }
    return own.isContinued ? try latestSource(of: own.table.descriptor.oid, in: own.database) : own
  }

  /// Returns the table whose name, columns, privileges and policies apply to the rows of a stored table. Throws `cursor-too-old`.
  func shown(_ stored: Table) throws -> FeedSource? {
    guard let own = try source(stored), let oid = own.logicalTable else { return try followed(stored) }
    return try latestSource(of: oid, in: own.database)
  }

  /// Returns a table with its present or its last storage. Throws `cursor-too-old` if its definition is gone.
  func latestSource(of oid: OID, in database: DatabaseDescriptor) throws -> FeedSource {
    if let known = latestSources[database.catalogName]?[oid] { return known }
    let droppedAt = try database == .standard ? nil : self.database(of: database.catalogName).droppedAt
    let source: FeedSource? = try reading(database) { transaction in
      if let table = transaction.stored.table(oid) {
        return try currentSource(table, droppedAt: droppedAt, transaction)
      }
      guard let last = try lastRecord(of: oid, transaction)?.table, let id = last.storageID else { return nil }
      return try retiredSource(last.storage, id: id, transaction)
    }
    guard let source else { throw Problem.droppedChangesAreGone }
    latestSources[database.catalogName, default: [:]][oid] = source
    return source
  }

  /// Returns the record of the storage with which a table was dropped. It reads all records.
  func lastRecord(of oid: OID, _ transaction: SQLTransaction) throws -> RetiredTable? {
    call.node.leaveLane()
    var last: RetiredTable?
    try transaction.storage.scan(transaction.catalogTable().retired, .never) { rows in
      for row in rows where last == nil {
        let record = try RetiredTable(json: Array(KeyValueTable.value(in: row.row)))
        if record.table.oid == oid, record.isLast { last = record }
      }
    }
    return last
  }

  /// Whether the link has brought the exchange that published a copy. That remains so after this cluster has become the primary.
  func isReplicated(_ copy: CopiedStorage, _ transaction: SQLTransaction) throws -> Bool {
    guard !call.node.isStandby else { return true }
    guard let id = copy.sources.first else { return false }
    // The exchange has retired its sources.
    return try transaction.storage.inspect([transaction.catalogTable().key(.retired(id))], .snapshot)[0].origin != nil
  }

  /// Returns the timestamp at which a table had got its retired storage, if that is known. `state` is the record's row.
  func start(of record: RetiredTable, in state: RowState, _ transaction: SQLTransaction) throws -> Timestamp? {
    guard call.node.isStandby || state.origin != nil else { return record.claimedAt.map { Timestamp($0) } }
    // The record has a timestamp of the primary. A source was retired by the same commit, and is removed only below the horizon.
    guard let id = record.table.copiedStorage?.sources.first else { return nil }
    let source = try transaction.storage.inspect([transaction.catalogTable().key(.retired(id))], .snapshot)[0]
    return try source.row == nil ? call.node.readRetention().changeHorizon : source.version
  }

  private func namedSource(_ stored: Table) throws -> FeedSource? {
    var mayHaveDescriptor: Bool { CatalogTable(.standard, in: call.node.engine.directory) != nil }
    if namedSources.isEmpty, !mayHaveDescriptor { try call.node.perform(.refreshDirectory) }
    guard mayHaveDescriptor else { return nil }
    let current = try reading(.standard) { transaction in
      try transaction.stored.table(storedIn: stored.name).map { table in
        FeedSource(
          table: try RowTable(table, call.statement), database: .standard,
          schemaName: transaction.catalog.schema(table.schema)?.name ?? "",
          gate: call.gate(of: table), end: nil, start: nil, catalog: transaction.stored)
      }
    }
    // The descriptor was read first. If the stored table is current afterwards, the descriptor was not a successor's.
    let retention = try call.node.readRetention()
    if let current, retention.isCurrent(stored.id) { return current }
    if let lineage = retention.lineage(of: stored.id), let retired = try retiredSource(stored.name, lineage: lineage) {
      return retired
    }
    // A record is removed only after its stored table, so a table that still exists has never had one.
    guard try call.node.readRetention().name(of: stored.id) != nil else { throw Problem.droppedChangesAreGone }
    return nil
  }

  private func retiredSource(_ storage: String, lineage: Timestamp) throws -> FeedSource? {
    call.node.leaveLane()
    return try reading(.standard) { transaction in
      if retiredOIDs[lineage.rawValue] == nil {
        try transaction.storage.scan(transaction.catalogTable().retired, .never) { rows in
          for row in rows {
            let retired = try RetiredTable(json: Array(KeyValueTable.value(in: row.row)))
            if let known = retired.lineage { retiredOIDs[known] = retired.table.oid }
          }
        }
      }
      return try retiredOIDs[lineage.rawValue].flatMap { try retiredSource(storage, id: $0, transaction) }
    }
  }

  private func source(_ storage: String) throws -> FeedSource? {
    if let known = sources[Name(storage)] { return known }
    guard let id = StorageName.parse(storage)?.id, case let owner = try database(of: storage),
      let database = owner.descriptor
    else { return nil }
    let source: FeedSource? = try reading(database) { transaction in
      guard let table = transaction.stored.table(storedIn: storage) else {
        return try retiredSource(storage, id: id, transaction)
      }
      return try currentSource(table, droppedAt: owner.droppedAt, transaction)
    }
    sources[Name(storage)] = .some(source)
    return source
  }

  /// `droppedAt` is that of the table's database.
  private func currentSource(_ table: TableDescriptor, droppedAt: Timestamp?, _ transaction: SQLTransaction) throws
    -> FeedSource?
  {
    guard !table.columns.isEmpty else { return nil }
    var start: Timestamp?
    if StorageName.isRestored(table.storage) || findsStartsOfCopies && table.copiedStorage != nil,
      let id = table.storageID
    {
      start = try transaction.storage.inspect([transaction.catalogTable().key(.claim(id))], .snapshot)[0].version
    }
    return FeedSource(
      table: try RowTable(table, call.statement), database: transaction.database,
      schemaName: transaction.catalog.schema(table.schema)?.name ?? "", gate: call.gate(of: table),
      end: droppedAt.map { .dropped(at: $0) }, start: start, catalog: transaction.stored,
      logicalTable: table.isGeneratedPartition ? transaction.stored.logicalTable(of: table).oid : nil)
  }

  private func retiredSource(_ storage: String, id: OID, _ transaction: SQLTransaction) throws -> FeedSource? {
    let state = try transaction.storage.inspect([transaction.catalogTable().key(.retired(id))], .snapshot)[0]
    guard let row = state.row, let retiredAt = state.version else { return nil }
    call.node.leaveLane()
    let retired = try RetiredTable(json: Array(KeyValueTable.value(in: row)))
    guard retired.table.storage === storage, !retired.table.columns.isEmpty else { return nil }
    let table = retired.resolvedTable
    // The table may have got another owner or schema since.
    let current = transaction.catalog.table(table.oid)
    // An access list under the storage's name is a successor's by now.
    var withoutList = table
    withoutList.typedStorage = nil
    // A generated partition that ends before its table has only passed its rows on.
    let hasLogicalTable = retired.logicalTable.flatMap(transaction.stored.table) != nil
    let restoredAt = StorageName.isRestored(storage) ? retired.claimedAt.map { Timestamp($0) } : nil
    return FeedSource(
      table: try RowTable(table, call.statement), database: transaction.database, schemaName: retired.schemaName,
      gate: call.gate(of: current ?? withoutList),
      end: hasLogicalTable || retired.isReplaced ?? (current != nil)
        ? .replaced(at: retiredAt) : .dropped(at: retiredAt),
      start: table.copiedStorage == nil ? restoredAt : try start(of: retired, in: state, transaction),
      catalog: transaction.stored,
      isContinued: retired.isContinued == true, logicalTable: retired.logicalTable,
      formerAncestors: retired.ancestors ?? [])
  }
}

extension TableScope {
  /// Creates the scope with which a feed labels the lines of a schema.
  init(_ database: DatabaseDescriptor, schema: String) {
    self.init(
      database: database == .standard ? nil : database.name,
      schema: schema == SchemaDescriptor.standard.name ? nil : schema)
  }
}
