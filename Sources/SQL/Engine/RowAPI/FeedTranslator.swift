import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Serves one call of a change feed, and turns the changes of stored tables into those of the users' tables. Rows are shown with
/// their table's current columns.
///
/// A stored table outlives the transaction that drops, truncates or rewrites its table. The node knows only of the later drop
/// of the stored table, so a feed's end is derived from SQL's catalog here.
///
/// Storage with a user's name is different: it is created before its descriptor, and dropped at the commit's timestamp. So the
/// node's events stand for the creation and the drop of such a table, and its descriptor contributes only the alterations.
///
/// The feed of a partitioned table reads its leaves, and one of a table that is rewritten online reads the old storage and then the new. The
/// node does not know when those change. So the first page of each round is checked with `FeedLocator`, and read again if it is wrong.
final class FeedTranslator {
  private let call: RowCall
  /// It is replaced after each page has been read.
  private var sources: FeedSources
  private let values: FeedValues
  /// Never iterated.
  private var decoders: [TableID: StoredRows] = [:]
  /// The space for the JSON of the page's large values.
  private var jsonBytes: Int { RowTable.jsonBytes(forBytes: values.byteCount) }
  private var isUnscoped: Bool { call.request.scope.database == nil && call.request.scope.schema == nil }
  /// The scope only resolves the name of such a table. The feed then follows it into any schema.
  private var followsOneTable = false
  private var isForWatchers = false

  /// The work that is counted for an event, apart from its rows (`WorkCounter`).
  private static let eventWork = 16

  init(_ call: RowCall) {
    self.call = call
    sources = FeedSources(call)
    values = FeedValues(call.node, call.statement)
  }

  func run(_ feed: FeedCall) throws -> Reply {
    isForWatchers = feed.isForWatchers
    // A watch's pages are small and urgent. On a busy node, a worker thread would wait for the CPU after each of their requests.
    let staysOnLane = if case .next = feed { feed.isForWatchers } else { false }
    if !staysOnLane { call.node.leaveLane() }
    var reply =
      switch feed {
      case .subscribe(let name, let table, let owner, _): try FeedOpener(call).subscribe(name, to: table, owner: owner)
      case .open(let options): try firstPage(options)
      case .next(let cursor): try page(after: cursor)
      case .resubscribe, .coverDatabase, .listSubscriptions, .measure:
        preconditionFailure("the node serves these calls itself")
      }
    if case .open = feed, let table = reply.page?.cursor.table {
      try checkNotReplaced(FeedOpener.storedTable(table, call.node))
    }
    guard let stored = reply.page else { return reply }
    let cursor = FeedCursor(skippingChunksAfter: stored)
    let start: Timestamp? =
      switch feed {
      case .open(let options): options.after
      case .next(let previous): (previous.backlog?.cursor ?? previous).after
      case .subscribe, .resubscribe, .coverDatabase, .listSubscriptions, .measure: nil
      }
    let page = try translate(
      FeedPage(stored.events, cursor: cursor, isLast: stored.isLast), after: start ?? cursor.after)
    reply.page = FeedPage(page.events, cursor: page.cursor, isLast: page.isLast, ranges: stored.ranges)
    guard jsonBytes > 0, let encode = call.request.encodeEvents else { return reply }
    try SQLLimits.checkMemory(jsonBytes)
    reply.body = try encode(page.events, jsonBytes)
    reply.page = FeedPage([], cursor: page.cursor, isLast: page.isLast)
    return reply
  }

  private func firstPage(_ options: FeedOptions) throws -> Reply {
    while true {
      var (reply, after) = try FeedOpener(call).open(options)
      sources = FeedSources(call)
      // A feed from the present starts with only a checkpoint.
      guard let page = reply.page, let first = options.startsWithSnapshot ? page.cursor.after : after.map({ $0 + 1 })
      else {
        return reply
      }
      let located: FeedCursor?
      do {
        located = try FeedLocator(call, sources).locate(page.cursor, at: first)
      } catch let problem as Problem where problem.code == .cursorTooOld && options.startsWithSnapshot {
        located = nil
      }
      // The watchers' ranges are those of the page's table.
      if let located, located.table == page.cursor.table, located.permits(page) {
        reply.page = located.adopting(page)
        return reply
      }
      if page.cursor.round?.isSnapshot == true { _ = try call.passToNode(.releaseSnapshot(first)) }
      try call.node.checkInterrupt()
    }
  }

  private func page(after previous: FeedCursor) throws -> Reply {
    // The stored tables of a round are final once its first page has been checked.
    guard previous.round == nil, previous.backlog == nil else { return try call.passToNode(.feed(.next(previous))) }
    let first = previous.after + 1
    var cursor = previous
    if let through = cursor.members?.through, through < first {
      cursor = try FeedLocator(call, FeedSources(call)).locate(cursor, at: first)
      cursor.pollAt = .zero
    }
    while true {
      var reply = try call.passToNode(.feed(.next(cursor)))
      guard let page = reply.page else { return reply }
      sources = FeedSources(call)
      cursor = try FeedLocator(call, sources).locate(cursor, at: first)
      if cursor.permits(page) {
        reply.page = cursor.adopting(page)
        return reply
      }
      try call.node.checkInterrupt()
    }
  }

  /// Rejects a feed of replaced storage before its response begins. A later error only aborts the stream, and a consumer would
  /// resume from the same checkpoint for ever.
  private func checkNotReplaced(_ stored: Table) throws {
    guard let source = try sources.followed(stored), case .replaced? = source.end else { return }
    throw Problem.replaced(source.table.descriptor)
  }

  /// `checkpoint` is the one that precedes the page.
  private func translate(_ page: FeedPage, after checkpoint: Timestamp) throws -> FeedPage {
    let followed = try page.cursor.table.map { try FeedOpener.storedTable($0, call.node) }
    followsOneTable = followed != nil
    var seen: Set<TableID> = []
    let tables = page.events.compactMap(\.tableWithRow).filter { seen.insert($0.id).inserted }
    // The page may have changes that are later than a revocation, so it is checked once it has been read.
    let access = FeedAccess(call, sources)
    if !call.access.isAdministrator, followed == nil || tables.isEmpty { try access.authorize(followed) }
    if let followed {
      if !tables.isEmpty { try access.authorize(followed, isAudited: true) }
    } else {
      for table in tables where try mayShowDatabase(of: table.name) { try access.authorize(table, isAudited: true) }
    }
    for table in tables { decoders[table.id] = try decoder(of: table, in: followed) }
    var events: [FeedEvent] = []
    var rest = page.events[...]
    if !call.access.isAdministrator, let followed, let source = try sources.shown(followed),
      let rows = WatchedRows(of: source, call)
    {
      rest = try rows.filter(page.events, after: checkpoint, decoders, sources)[...]
    }
    for event in rest { announce(event) }
    while jsonBytes < LargeValueReader.batchBytes, let event = rest.popFirst() {
      events += try translate(event, in: page.cursor)
    }
    try checkSkipped(tables)
    guard rest.isEmpty else { return FeedPage(events, cursor: Self.cursor(postponing: rest, of: page), isLast: false) }
    guard case .checkpoint(let last)? = events.last, let followed, let drop = try drop(of: followed, by: last)
    else { return FeedPage(events, cursor: page.cursor, isLast: page.isLast) }
    // A consumer that resumes by name at the drop gets all changes of the next table with that name.
    let end = page.cursor.subscription == nil ? drop.mark : last
    if page.cursor.subscription != nil {
      call.node.engine.sweeps.requestSurvey()
      call.node.host.requestSweep()
    }
    return FeedPage(events.dropLast() + [.sql(drop), .checkpoint(end)], cursor: page.cursor, isLast: true)
  }

  private func announce(_ event: FeedEvent) {
    switch event {
    case .change(let change, let table, _), .row(let change, let table, _):
      decoders[table.id]?.announce(change, to: values)
    default: break
    }
  }

  /// Returns nil if the stored table has no `FeedSource`. `followed` is the table of the feed's cursor. Throws `cursor-too-old` if
  /// the stored columns cannot be identified.
  private func decoder(of stored: Table, in followed: Table?) throws -> StoredRows? {
    let shown = try sources.shown(followed ?? stored)
    // The partitions of one table need no transaction each.
    if let shown, followed != nil, StorageName.isStored(stored.name),
      let holder = shown.catalog.table(storedIn: stored.name),
      let ids = shown.catalog.columnIDs(of: holder, inAncestor: shown.table.descriptor.oid)
    {
      let mapping = try ColumnMapping(of: holder, ids: ids, to: shown, call.statement)
      return StoredRows(mapping, in: stored, shownAs: shown, from: nil, to: shown.end?.timestamp)
    }
    guard let shown, let own = try sources.source(stored) else {
      guard followed?.id ?? stored.id == stored.id else { throw Problem.droppedChangesAreGone }
      return nil
    }
    return StoredRows(
      try mapping(from: own, to: shown), in: stored, shownAs: shown, from: own.start, to: own.end?.timestamp)
  }

  private func mapping(from own: FeedSource, to shown: FeedSource) throws -> ColumnMapping {
    let holder = own.table.descriptor
    let table = shown.table.descriptor
    if holder.oid == table.oid, holder.storage === table.storage { return ColumnMapping(of: shown) }
    guard let ids = own.columnIDs(in: table.oid) else {
      throw Problem.cursorTooOld(because: "the partitions of table \(table.name) have changed")
    }
    return try ColumnMapping(of: holder, ids: ids, to: shown, call.statement)
  }

  /// Returns the cursor with which the next call gets the remaining events of a page.
  private static func cursor(postponing events: ArraySlice<FeedEvent>, of page: FeedPage) -> FeedCursor {
    var retained = FeedCursor()
    retained.after = page.cursor.after
    for case .change(let change, _, _) in events {
      retained.after = min(retained.after, Timestamp(change.timestamp.rawValue - 1))
    }
    var cursor = page.cursor
    cursor.backlog = FeedPage(Array(events), cursor: retained, isLast: page.isLast)
    return cursor
  }

  /// Confirms that the stored tables without a source are indexes, and not tables whose definitions have just been removed. The
  /// sweeper removes a definition only after its stored table.
  private func checkSkipped(_ tables: [Table]) throws {
    let skipped = tables.filter { StorageName.parse($0.name)?.id != nil && decoders[$0.id] == nil }
    guard !skipped.isEmpty else { return }
    let retention = try call.node.readRetention()
    guard skipped.allSatisfy({ retention.name(of: $0.id) != nil }) else { throw Problem.droppedChangesAreGone }
  }

  /// Returns the drop of a feed's table if it precedes a checkpoint. Throws `cursor-too-old` if the table was rewritten.
  private func drop(of stored: Table, by checkpoint: TimeMark) throws -> SQLChange? {
    guard StorageName.parse(stored.name)?.id != nil else { return nil }
    guard let source = try sources.followed(stored) else {
      throw Problem.cursorTooOld(because: "the definition of its table is gone")
    }
    guard let end = source.end, end.timestamp <= checkpoint.timestamp else { return nil }
    call.node.leaveLane()
    let table = (try sources.shown(stored) ?? source).table.descriptor
    guard case .dropped = end else { throw Problem.replaced(table) }
    return SQLChange(
      table: table.name, scope: source.scope,
      .schema(.drop, description: TableDefinitions.describe(table, nil, call.statement)),
      at: TimeMark(end.timestamp, checkpoint.time))
  }

  // MARK: - Events

  /// `cursor` is that of the event's page.
  private func translate(_ event: FeedEvent, in cursor: FeedCursor) throws -> [FeedEvent] {
    let snapshot = cursor.after
    switch event {
    case .created(let table, let mark):
      guard !StorageName.isStored(table.name) else { return [] }
      // Outside a snapshot, the table's later definitions follow as alterations.
      guard cursor.round?.isSnapshot == true, let source = try sources.source(table) else { return unchanged(event) }
      return try inScope([schemaChange(.create, of: source, at: mark)])
    case .dropped(let table, let mark):
      guard !StorageName.isStored(table.name) else { return [] }
      guard let source = try sources.source(table) else { return unchanged(event) }
      if cursor.table != nil { try checkNotReplaced(table) }
      return try inScope([schemaChange(.drop, of: source, at: mark)])
    case .change(let change, let table, let time), .row(let change, let table, let time):
      call.node.charge(work: Self.eventWork)
      let isNamed = !StorageName.isStored(table.name)
      let decoder = decoders[table.id]
      if isNamed, decoder == nil { return unchanged(event) }
      let isSnapshot = if case .row = event { true } else { false }
      let mark = TimeMark(change.timestamp, time)
      guard try isInUse(table, at: isSnapshot ? snapshot : change.timestamp),
        let database = try readableDatabase(of: table.name)
      else { return [] }
      if let source = decoder?.source, let typed = source.table.typed, source.table.descriptor.storage === table.name,
        source.scope == TableScope()
      {
        return unchanged(isSnapshot ? .row(change, typed.facade, time) : .change(change, typed.facade, time))
      }
      let changes =
        try !isNamed && StorageName.parse(table.name)?.id == nil
        ? schemaChanges(change, in: database, isSnapshot: isSnapshot, at: mark)
        : rowChanges(change, decoder, snapshot: isSnapshot ? snapshot : nil, at: mark, in: cursor)
      return inScope(changes)
    case .checkpoint, .sql: return [event]
    }
  }

  /// Keeps an event of the default schema in the node's form.
  private func unchanged(_ event: FeedEvent) -> [FeedEvent] { followsOneTable || call.isInDefaultSchema ? [event] : [] }

  /// Returns false if the scope leaves out all events from the database of a stored table.
  private func mayShowDatabase(of storage: String) throws -> Bool {
    try followsOneTable || isUnscoped
      || sources.database(of: storage).descriptor?.name ?? call.database.name === call.database.name
  }

  private func inScope(_ changes: [SQLChange]) -> [FeedEvent] {
    let scope = TableScope(call.database, schema: call.schemaName)
    return changes.filter { followsOneTable || isUnscoped || $0.scope == scope }.map(FeedEvent.sql)
  }

  private func schemaChange(_ action: SQLChange.SchemaAction, of source: FeedSource, at mark: TimeMark) throws
    -> SQLChange
  {
    call.node.leaveLane()
    let table = source.table.descriptor
    let json = try sources.reading(source.database) { _ in TableDefinitions.describe(table, call) }
    return SQLChange(table: table.name, scope: source.scope, .schema(action, description: json), at: mark)
  }

  /// Whether a stored table's rows count at a timestamp.
  private func isInUse(_ stored: Table, at timestamp: Timestamp) throws -> Bool {
    if let decoder = decoders[stored.id], !decoder.isInUse(at: timestamp) { return false }
    return try sources.database(of: stored.name).droppedAt.map { timestamp < $0 } ?? true
  }

  /// Returns the database of a stored table. If its definitions are gone, returns nil unless the feed would then skip a change.
  private func readableDatabase(of storage: String) throws -> DatabaseDescriptor? {
    let database = try sources.database(of: storage)
    if case .removed(let name, _) = database, isUnscoped || name === call.database.name {
      throw Problem.cursorTooOld(because: name.map { "database \($0) was dropped" } ?? "a database was dropped")
    }
    return database.descriptor
  }

  /// `snapshot` is set for a row of a snapshot.
  private func rowChanges(
    _ change: RowChange, _ decoder: StoredRows?, snapshot: Timestamp?, at mark: TimeMark, in cursor: FeedCursor
  ) throws
    -> [SQLChange]
  {
    guard let decoder, !decoder.isChunk(change) else { return [] }
    call.node.charge(work: change.translationWork)
    let table = decoder.table
    let decoded = try decoder.rows(of: change, snapshot: snapshot, values)
    let rows = try decoded.map { row -> SQLChange.Row? in
      try row.map { values in
        try values.enumerated().map { (table.descriptor.columns[$0].name, try table.value($1, at: $0)) }
      }
    }
    let key = table.keyPositions.compactMap { (rows[1] ?? rows[0])?[$0].value }
    var translated = SQLChange(
      table: decoder.source.table.descriptor.name, scope: decoder.source.scope,
      .row(key: key, before: rows[0], after: rows[1], isSnapshot: snapshot != nil), at: mark)
    if isForWatchers, let row = decoded[1] ?? decoded[0] {
      translated.storedKey = decoder.watchedKey(of: change, row: row, isHashed: cursor.hashesWatchedKeys)
    } else {
      translated.storedKey = change.key
    }
    return [translated]
  }

  /// A table that gets new storage is dropped and created again, because its rows follow as insertions. An online rewrite that keeps the rows
  /// under the same name is only an alteration. Generated partitions do not appear.
  private func schemaChanges(_ change: RowChange, in database: DatabaseDescriptor, isSnapshot: Bool, at mark: TimeMark)
    throws
    -> [SQLChange]
  {
    switch CatalogKey(encoded: change.key[...]) {
    case .object?: break
    case .reset(let oid)? where !isSnapshot: return try announcement(change, of: oid, in: database, at: mark)
    default: return []
    }
    let entries = try [change.before, change.after].map {
      try $0.map { try CatalogEntry(json: Array(KeyValueTable.value(in: $0))) }
    }
    if case .database(let dropped)? = entries[0], entries[1] == nil { return try drops(of: dropped, at: mark) }
    let versions = entries.map { entry -> TableDescriptor? in
      if case .table(let table)? = entry, !table.isGeneratedPartition { table } else { nil }
    }
    guard versions.contains(where: { $0 != nil }) else { return [] }
    return try sources.reading(database) { transaction in
      let described = versions.map { version in
        version.map { stored -> (table: TableDescriptor, scope: TableScope, json: [UInt8]) in
          let table = stored.resolvingTypes(transaction.stored.userType)
          return (
            table, TableScope(database, schema: transaction.catalog.schema(table.schema)?.name ?? ""),
            TableDefinitions.describe(table, call)
          )
        }
      }
      func event(_ action: SQLChange.SchemaAction, _ version: Int) -> SQLChange? {
        guard case (let table, let scope, var json)? = described[version], action == .alter || !table.hasNamedStorage
        else { return nil }
        if action == .create, StorageName.isRestored(table.storage) || !isSnapshot && table.copiedStorage != nil {
          json = Self.markingRestored(json)
        }
        return SQLChange(table: table.name, scope: scope, .schema(action, description: json), at: mark)
      }
      if described[0] == nil, !isSnapshot, let new = described[1], new.table.hasNamedStorage {
        // The transaction that registers a table can also change it.
        var implicit: [UInt8] = []
        new.table.typedStorage?.description.appendJSON(to: &implicit)
        return new.json == implicit && new.scope == TableScope() ? [] : [event(.alter, 1)].compactMap(\.self)
      }
      guard let old = described[0], let new = described[1],
        old.table.storage === new.table.storage || new.table.copiedStorage?.keepsShownRows == true
      else {
        return [event(.drop, 0), event(.create, 1)].compactMap(\.self)
      }
      return old.json == new.json && old.scope == new.scope ? [] : [event(.alter, 1)].compactMap(\.self)
    }
  }

  /// Returns the description for the creation of a table that has rows already. No insertions follow for those.
  private static func markingRestored(_ json: [UInt8]) -> [UInt8] { json.dropLast() + #","restored":true}"#.utf8 }

  /// Shows the rewrite of generated partitions as the drop and the creation of their table.
  private func announcement(_ change: RowChange, of oid: OID, in database: DatabaseDescriptor, at mark: TimeMark) throws
    -> [SQLChange]
  {
    guard let row = change.after, KeyValueTable.value(in: row).elementsEqual(FeedResets.announcement) else { return [] }
    let source = try sources.latestSource(of: oid, in: database)
    let table = source.table.descriptor
    let json = try sources.reading(database) { _ in TableDefinitions.describe(table, call) }
    return [
      SQLChange(table: table.name, scope: source.scope, .schema(.drop, description: json), at: mark),
      SQLChange(
        table: table.name, scope: source.scope, .schema(.create, description: Self.markingRestored(json)), at: mark),
    ]
  }

  /// Returns a drop for each table of a dropped database.
  private func drops(of database: DatabaseDescriptor, at mark: TimeMark) throws -> [SQLChange] {
    guard try readableDatabase(of: database.catalogName) != nil, try mayShowDatabase(of: database.catalogName) else {
      return []
    }
    try FeedAccess(call, sources).authorizeDatabase(of: database.catalogName)
    return try sources.reading(database) { transaction in
      transaction.catalog.tables.filter { !$0.isGeneratedPartition }.map { table in
        SQLChange(
          table: table.name, scope: TableScope(database, schema: transaction.catalog.schema(table.schema)?.name ?? ""),
          .schema(.drop, description: TableDefinitions.describe(table, nil, call.statement)), at: mark)
      }
    }
  }
}

extension RowChange {
  /// The work of decoding and converting its rows (`WorkCounter`).
  var translationWork: Int { 32 + ((before?.count ?? 0) + (after?.count ?? 0)) / 2 }
}

extension Problem {
  static func replaced(_ table: TableDescriptor) -> Problem {
    .cursorTooOld(because: "table \(table.name) was truncated or rewritten")
  }
}
