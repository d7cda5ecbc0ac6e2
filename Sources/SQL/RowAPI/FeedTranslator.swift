import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// Turns the changes of SQL's stored tables into those of its tables. Rows are shown with their table's current columns.
final class FeedTranslator {
  /// A table whose rows are, or were, in one stored table.
  private struct Source {
    let table: RowTable
    let scope: TableScope
    /// What a consumer of its rows needs.
    let requirements: [Requirement]
  }

  private let call: RowCall
  private var session: SessionState { call.session }
  /// By the name of the stored table. The value is nil for an index, and for a table without columns. Never iterated.
  private var sources: [String: Source?] = [:]
  private var databases: [DatabaseDescriptor]?

  init(_ call: RowCall) { self.call = call }

  func run(_ feed: FeedCall) throws -> Reply {
    var (feed, name, id, resumed) = (feed, String?.none, TableID?.none, Reply?.none)
    switch feed {
    case .subscribe(let name, let table, let owner):
      let stored = try table.map { try storage(of: $0, after: nil) }
      try authorize(stored, isAudited: false)
      return try call.passToNode(.feed(.subscribe(name: name, table: stored, owner: owner)))
    case .open(var options):
      resumed = try resumeInNativeTable(options)
      guard resumed == nil else { break }
      options.table = try options.table.map { try storage(of: $0, after: options.after) }
      (feed, name) = (.open(options), options.table)
      if name != nil || options.subscription == nil { try authorize(name, isAudited: false) }
    case .next(let cursor): id = cursor.table
    }
    var reply = try resumed ?? call.passToNode(.feed(feed))
    guard let page = reply.page else { return reply }
    // The page may have changes that are later than a revocation, so it is checked once it has been read.
    let tables = page.events.compactMap(\.tableWithRow)
    if !session.access.isAdministrator, let cursor = page.next {
      try authorize(cursor.table.flatMap(storage), isAudited: false)
    }
    for table in Set(tables.map { Name($0.name) }).sorted() { try authorize(table.text, isAudited: true) }
    var (events, next) = (try page.events.flatMap(translate), page.next)
    if case .checkpoint(let mark)? = events.last, let name = try name ?? (id ?? next?.table).flatMap(storage),
      let (drop, end) = try end(of: name, by: mark)
    {
      (events, next) = (events.dropLast() + [drop, .checkpoint(end)], nil)
    }
    reply.page = FeedPage(events, next: next)
    return reply
  }

  /// Checks that the user may follow a stored table, or all tables.
  private func authorize(_ storage: String?, isAudited: Bool) throws {
    try session.access.require(.changes, to: "read changes")
    guard let storage else { return try session.access.require(.readAllData, to: "read the changes of all tables") }
    guard
      let requirements = try StorageName.isStored(storage)
        ? source(storage)?.requirements : requirements(native: storage)
    else {
      return try session.access.require(.readAllData, to: "read the changes of a stored table")
    }
    if try isAudited || session.access.unmet(requirements) != nil { try session.access.authorize(requirements) }
  }

  /// The access list of a converted table has moved to its successor.
  private func requirements(native name: String) throws -> [Requirement] {
    let own = [
      Requirement(object: Securable(SchemaDescriptor.standard, in: .standard), privileges: .usage),
      Requirement(object: Securable(nativeTable: name), privileges: .select),
    ]
    guard try session.access.unmet(own) != nil, call.hasNativeTables else { return own }
    return try call.transaction { _ in
      call.find(name).flatMap { $0.conversion == nil ? nil : call.requirements(.select, on: $0) } ?? own
    }
  }

  /// Opens a feed whose cursor precedes the conversion or the drop of a native table. Returns nil for any other.
  private func resumeInNativeTable(_ options: FeedOptions) throws -> Reply? {
    guard call.hasNativeTables, options.after != nil, let name = options.table else { return nil }
    try session.perform(.refreshDirectory)
    let directory = session.engine.directory
    guard !StorageName.isStored(name), (directory.tables + directory.retained).contains(where: { $0.name == name })
    else { return nil }
    try authorize(name, isAudited: false)
    let reply = try call.passToNode(.feed(.open(options)))
    return reply.problem?.code == .tableNotFound ? nil : reply
  }

  /// Returns the name of the stored table in which a feed of this table starts.
  private func storage(of name: String, after timestamp: Timestamp?) throws -> String {
    try session.perform(.refreshDirectory)
    return try call.transaction { transaction in
      var first: (storage: String, retiredAt: Timestamp)?
      if let timestamp, let catalog = CatalogTable(call.database, in: session.engine.directory) {
        try transaction.storage.scan(catalog.retired, .never) { rows in
          for (row, state) in zip(rows, try transaction.storage.inspect(rows.map(\.key), .snapshot)) {
            let retired = try RetiredTable(json: Array(KeyValueTable.value(in: row.row)))
            guard retired.table.name == name, retired.schemaName == call.schemaName, let at = state.version,
              at > timestamp
            else { continue }
            if at < first?.retiredAt ?? Timestamp(.max) { first = (retired.table.storage, at) }
          }
        }
      }
      return try first?.storage ?? call.find(name)?.storage
        ?? (call.hasNativeTables ? name : call.table(name).descriptor.storage)
    }
  }

  private func storage(_ id: TableID) throws -> String? {
    var name: String? {
      (session.engine.directory.tables + session.engine.directory.retained).first { $0.id == id }?.name
    }
    if name == nil { try session.perform(.refreshDirectory) }
    return name
  }

  /// Returns the last events of a feed whose table was dropped before a checkpoint. Throws `cursor-too-old` if it was rewritten.
  private func end(of name: String, by checkpoint: TimeMark) throws -> (FeedEvent, TimeMark)? {
    guard let storageID = StorageName.parse(name)?.id else { return nil }
    guard let source = try source(name), let database = try database(of: name) else {
      throw Problem.cursorTooOld(because: "the definition of its table is gone")
    }
    return try reading(database) { transaction in
      let key = try transaction.catalogTable().key(.retired(storageID))
      guard let retiredAt = try transaction.storage.inspect([key], .snapshot)[0].version,
        retiredAt <= checkpoint.timestamp
      else { return nil }
      let table = source.table.descriptor
      guard transaction.catalog.table(table.oid) == nil else {
        throw Problem.cursorTooOld(because: "table \(table.name) was truncated or rewritten")
      }
      let mark = TimeMark(retiredAt, checkpoint.time)
      return (
        .sql(
          SQLChange(
            table: table.name, scope: source.scope, .schema(.drop, description: TableDefinitions.describe(table, nil)),
            at: mark)), mark
      )
    }
  }

  // MARK: - Events

  private func translate(_ event: FeedEvent) throws -> [FeedEvent] {
    let isUnscoped = call.request.scope == TableScope()
    switch event {
    case .created(let table, _), .dropped(let table, _):
      return StorageName.isStored(table.name) || !call.hasNativeTables ? [] : [event]
    case .change(let change, let table, let time), .row(let change, let table, let time):
      guard StorageName.isStored(table.name) else { return call.hasNativeTables ? [event] : [] }
      let isSnapshot = if case .row = event { true } else { false }
      let mark = TimeMark(change.timestamp, time)
      let changes =
        try StorageName.parse(table.name)?.id == nil
        ? schemaChanges(change, in: table.name, at: mark) : rowChanges(change, in: table.name, isSnapshot, at: mark)
      return changes.filter { isUnscoped || $0.scope == scope(call.database, call.schemaName) }.map(FeedEvent.sql)
    case .checkpoint, .sql: return [event]
    }
  }

  private func rowChanges(_ change: RowChange, in storage: String, _ isSnapshot: Bool, at mark: TimeMark) throws
    -> [SQLChange]
  {
    guard let source = try source(storage) else { return [] }
    let table = source.table
    let rows = try [change.before, change.after].map { row -> SQLChange.Row? in
      try row.map { try table.descriptor.values(in: Array($0)) }.map { values in
        try values.enumerated().map { (table.descriptor.columns[$0].name, try table.value($1, at: $0)) }
      }
    }
    let key = table.keyPositions.compactMap { (rows[1] ?? rows[0])?[$0].value }
    return [
      SQLChange(
        table: table.descriptor.name, scope: source.scope,
        .row(key: key, before: rows[0], after: rows[1], isSnapshot: isSnapshot), at: mark)
    ]
  }

  /// A table that gets new storage is dropped and created again, because its rows follow as insertions.
  private func schemaChanges(_ change: RowChange, in catalog: String, at mark: TimeMark) throws -> [SQLChange] {
    guard case .object? = CatalogKey(encoded: change.key[...]), let database = try database(of: catalog) else {
      return []
    }
    let entries = try [change.before, change.after].map {
      try $0.map { try CatalogEntry(json: Array(KeyValueTable.value(in: $0))) }
    }
    // The definitions with which its last changes could be decoded are gone.
    if case .database(let dropped)? = entries[0], entries[1] == nil, call.request.scope == TableScope() {
      throw Problem.cursorTooOld(because: "database \(dropped.name) was dropped")
    }
    let versions = entries.map { entry -> TableDescriptor? in if case .table(let table)? = entry { table } else { nil }
    }
    guard versions.contains(where: { $0 != nil }) else { return [] }
    return try reading(database) { transaction in
      let (view, enums) = (SystemView(session: session, names: session.cachedNames), transaction.catalog.stored.enums)
      let described = versions.map { version in
        version.map { stored -> (table: TableDescriptor, scope: TableScope, json: [UInt8]) in
          let table = stored.resolvingTypes { oid in enums.first { $0.descriptor.oid == oid } }
          return (
            table, scope(database, transaction.catalog.schema(table.schema)?.name ?? ""),
            TableDefinitions.describe(table, view)
          )
        }
      }
      func event(_ action: SQLChange.SchemaAction, _ version: Int) -> SQLChange? {
        described[version].map {
          SQLChange(table: $0.table.name, scope: $0.scope, .schema(action, description: $0.json), at: mark)
        }
      }
      guard let old = described[0], let new = described[1], old.table.storage == new.table.storage else {
        return [event(.drop, 0), event(.create, 1)].compactMap(\.self)
      }
      return old.json == new.json && old.scope == new.scope ? [] : [event(.alter, 1)].compactMap(\.self)
    }
  }

  // MARK: - Catalogs

  private func scope(_ database: DatabaseDescriptor, _ schema: String) -> TableScope {
    TableScope(
      database: database == .standard ? nil : database.name,
      schema: schema == SchemaDescriptor.standard.name ? nil : schema)
  }

  private func reading<Result>(_ database: DatabaseDescriptor, _ body: (Transaction) throws -> Result) throws -> Result
  {
    try session.inOwnTransaction(on: database) { try body(session.transaction) }
  }

  /// Returns nil if the database was dropped. The token of the default database is not in its descriptor.
  private func database(of storage: String) throws -> DatabaseDescriptor? {
    if databases == nil {
      try session.perform(.refreshDirectory)
      databases = try session.databases()
    }
    let token = StorageName.parse(storage)?.token
    return databases?.first { $0.token == token } ?? (StorageName.parse(storage)?.id == nil ? nil : .standard)
  }

  private func source(_ storage: String) throws -> Source? {
    if let known = sources[storage] { return known }
    guard let id = StorageName.parse(storage)?.id, let database = try database(of: storage) else { return nil }
    let source: Source? = try reading(database) { transaction in
      let catalog = transaction.catalog
      if let table = catalog.tables.first(where: { $0.storage == storage }) {
        guard !table.columns.isEmpty else { return nil }
        return Source(
          table: try RowTable(table, session), scope: scope(database, catalog.schema(table.schema)?.name ?? ""),
          requirements: call.requirements(.select, on: table))
      }
      guard let row = try transaction.storage.get([transaction.catalogTable().key(.retired(id))])[0] else { return nil }
      let retired = try RetiredTable(json: Array(KeyValueTable.value(in: row)))
      guard retired.table.storage == storage, !retired.table.columns.isEmpty else { return nil }
      let table = retired.table.resolvingTypes { oid in
        retired.enums.first { $0.oid == oid }.map { EnumType($0, schemaName: "") }
      }
      return Source(
        table: try RowTable(table, session), scope: scope(database, retired.schemaName),
        requirements: call.requirements(.select, on: table))
    }
    sources[storage] = .some(source)
    return source
  }
}

extension FeedEvent {
  /// The stored table, if the event has one of its rows.
  fileprivate var tableWithRow: Table? {
    switch self {
    case .change(_, let table, _), .row(_, let table, _): table
    default: nil
    }
  }
}
