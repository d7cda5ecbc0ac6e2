import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLTypes
import FSSchema
import FSTables

/// Starts feeds and subscriptions: it finds the stored table that a name meant at the cursor, and checks the privileges for it.
struct FeedOpener {
  private let call: RowCall
  private let sources: FeedSources
  private let access: FeedAccess

  init(_ call: RowCall) {
    self.call = call
    sources = FeedSources(call)
    access = FeedAccess(call, sources)
  }

  func subscribe(_ name: String, to table: String?, owner: String) throws -> Reply {
    try call.access.require(.changes, to: "read changes")
    let stored = try table.map { try storedTable(of: $0, after: nil) }
    try access.authorize(stored)
    let coversDatabase = try stored.map(isPartitioned) ?? false
    return try call.passToNode(
      .feed(.subscribe(name: name, table: stored?.name, owner: owner, coversDatabase: coversDatabase)))
  }

  /// Throws 55000 for a partitioned table before cluster version 4.
  private func isPartitioned(_ stored: Table) throws -> Bool {
    guard StorageName.isStored(stored.name), try sources.source(stored)?.table.descriptor.isPartitioned == true else {
      return false
    }
    try call.node.require(.fourth, for: "a bookmark of a partitioned table")
    return true
  }

  /// Returns the node's first page, which has yet to be checked and translated, and the checkpoint after which it starts. That is nil for
  /// the present.
  func open(_ requested: FeedOptions) throws -> (reply: Reply, after: Timestamp?) {
    try call.access.require(.changes, to: "read changes")
    var options = requested
    var after = options.after
    if let name = options.subscription {
      let subscription = try prepareSubscription(name, forSnapshot: options.startsWithSnapshot)
      if !options.startsWithSnapshot { after = after ?? subscription.cursor }
      if let id = subscription.table { try locate(&options, in: id, after: after, for: subscription) }
    } else if let name = options.table {
      let stored = try implicitTable(name, after: options.after) ?? storedTable(of: name, after: options.after)
      try access.authorize(stored)
      try checkIsFirst(stored, after: options.after)
      options.table = stored.name
      if StorageName.isStored(stored.name) { try locate(&options, in: stored.id, after: after, for: nil) }
      if !options.selections.isEmpty {
        let anchor = try options.anchor.map { try Self.storedTable($0, call.node) }
        return (try openForWatchers(options, of: anchor ?? stored), after)
      }
    } else {
      try access.authorize(nil)
    }
    return (try call.passToNode(.feed(.open(options))), after)
  }

  /// Sets the stored tables of a feed, unless the one with this id has all of its rows.
  private func locate(_ options: inout FeedOptions, in id: TableID, after: Timestamp?, for bookmark: Subscription?)
    throws
  {
    var cursor = FeedCursor()
    cursor.table = id
    cursor.subscription = options.subscription
    // Such a bookmark can be older than its stored table.
    if bookmark?.coversDatabase == true { cursor.members = FeedMembers() }
    // The node rejects a checkpoint that is in the future.
    let first = after.flatMap { $0 < FeedLocator.present ? $0 + 1 : nil }
    let located = try FeedLocator(call, sources).locate(cursor, at: first ?? FeedLocator.present)
    guard located.members != nil || located.table != id || cursor.members != nil else { return }
    options.anchor = located.table
    options.members = located.members
    guard let bookmark else { return }
    // The bookmark may be acknowledged meanwhile, but these are the stored tables for its present cursor.
    options.after = after
    if located.members == nil, let table = located.table, after == bookmark.cursor,
      try sources.source(Self.storedTable(table, call.node))?.table.descriptor.rewrite == nil
    {
      try FeedCoverage(call.node).narrow(bookmark.name, to: table)
    }
  }

  /// Adds the ranges of the watchers' keys to the first page. A single watcher's snapshot has only its rows.
  private func openForWatchers(_ requested: FeedOptions, of stored: Table) throws -> Reply {
    var options = requested
    let keys = try WatchedKeys(of: stored, sources)
    let ranges = try keys.ranges(options.selections, for: call.request.operation)
    options.hashesWatchedKeys = keys.areHashed
    if ranges.count == 1 {
      options.snapshotSpans = [ChangeSpan(try ranges[0].get(), of: stored.id)]
      if let members = options.members, options.startsWithSnapshot {
        let tables = try members.tables.map { try Self.storedTable($0, call.node) }
        options.snapshotSpans = try keys.spans(of: options.selections[0], in: tables)
      }
    }
    var reply = try call.passToNode(.feed(.open(options)))
    guard let page = reply.page else { return reply }
    guard page.cursor.table == stored.id else {
      throw Problem(.conflict, "The table was replaced while the watch was starting: retry.")
    }
    reply.page = FeedPage(page.events, cursor: page.cursor, isLast: page.isLast, ranges: ranges)
    return reply
  }

  // MARK: - Tables by name

  /// Returns the implicit table in which a feed resumes, if any. It may have been dropped or converted since the cursor.
  private func implicitTable(_ name: String, after cursor: Timestamp?) throws -> Table? {
    guard call.isInDefaultSchema, let cursor, !StorageName.isStored(name),
      let (table, createdAt) = try call.node.readRetention().firstTable(named: name, after: cursor),
      try sources.source(table) == nil
    else { return nil }
    guard createdAt > cursor else { return table }
    // A table of SQL may have had the name before.
    return try call.transaction { try firstRetired(name, after: cursor, $0) } == nil ? table : nil
  }

  /// The node resumes in the first stored table of a name. Throws `cursor-too-old` if that is the storage of a renamed table.
  private func checkIsFirst(_ stored: Table, after cursor: Timestamp?) throws {
    guard let cursor, !StorageName.isStored(stored.name),
      let first = try call.node.readRetention().firstTable(named: stored.name, after: cursor),
      first.table.id != stored.id
    else { return }
    throw Problem.cursorTooOld(because: "a table was renamed to or from \(stored.name)")
  }

  /// Returns the stored table in which a feed of this table starts. Throws `table-not-found` or `cursor-too-old`.
  private func storedTable(of name: String, after cursor: Timestamp?) throws -> Table {
    try cursor.map(checkSameDatabase)
    let horizon = try call.node.readRetention().changeHorizon
    let (storage, lineage): (String?, UInt64?) = try call.transaction { transaction in
      let retired = try cursor.flatMap { try firstRetired(name, after: $0, transaction) }
      guard let table = retired?.table ?? call.find(name) else {
        guard call.isInDefaultSchema else { return (try call.table(name).descriptor.storage, nil) }
        // The storage of a renamed table keeps the old name.
        let isRenamed = !StorageName.isStored(name) && transaction.stored.table(storedIn: name) != nil
        return (isRenamed ? nil : name, nil)
      }
      // Storage exists before it replaces its predecessor, whose changes may be gone.
      if let cursor, cursor < horizon || StorageName.isRestored(table.storage),
        let claimedAt = try retired?.claimedAt.map({ Timestamp($0) }) ?? claimTime(of: table, transaction),
        cursor < claimedAt
      {
        guard StorageName.isRestored(table.storage) else { throw Problem.droppedChangesAreGone }
        throw Problem.cursorTooOld(because: "table \(name) was restored from a backup")
      }
      return (table.storage, retired?.lineage)
    }
    let retention = try call.node.readRetention()
    let directory = call.node.engine.directory
    func matches(_ table: Table) -> Bool {
      table.name === storage && (lineage == nil || retention.lineage(of: table.id)?.rawValue == lineage)
    }
    if let table = storage.flatMap(directory.table(named:)), matches(table) { return table }
    guard lineage != nil || storage ?? name !== name else {
      throw Rejection(.tableNotFound, "There is no table \(name). GET /v1/tables lists the tables.", table: name)
    }
    guard let table = directory.retained.last(where: matches) else { throw Problem.droppedChangesAreGone }
    return table
  }

  /// Throws `cursor-too-old` if a database with the name of the call's one was dropped after a cursor. The present database
  /// does not know of that one's tables, so the feed would skip their last changes and their drop.
  private func checkSameDatabase(since cursor: Timestamp) throws {
    guard call.database != .standard, let catalog = CatalogTable(.standard, in: call.node.engine.directory) else {
      return
    }
    try call.node.autonomously { storage in
      try storage.scan(catalog.droppedDatabases, .never) { rows in
        let namesakes = try rows.filter { row in
          // Release 1.0 did not record the name.
          let json = Array(KeyValueTable.value(in: row.row))
          return try json.isEmpty || DatabaseDescriptor(json: json).name === call.database.name
        }
        guard !namesakes.isEmpty else { return }
        guard try storage.inspect(namesakes.map(\.key), .snapshot).allSatisfy({ $0.version ?? .zero <= cursor }) else {
          throw Problem.cursorTooOld(because: "a database was dropped that may have had the name \(call.database.name)")
        }
      }
    }
  }

  /// Returns the first table with this name that was dropped, truncated or rewritten after a cursor. Throws `cursor-too-old`
  /// if a table has got or lost the name by a renaming since then.
  private func firstRetired(_ name: String, after cursor: Timestamp, _ transaction: SQLTransaction) throws
    -> RetiredTable?
  {
    guard let catalog = CatalogTable(call.database, in: call.node.engine.directory) else { return nil }
    let renamings = [name, ""].map { catalog.key(.renamed(schema: call.schemaName, table: $0)) }
    guard try transaction.storage.inspect(renamings, .snapshot).allSatisfy({ $0.version ?? .zero <= cursor }) else {
      throw Problem.cursorTooOld(because: "a table was renamed to or from \(name)")
    }
    var first: (table: RetiredTable, retiredAt: Timestamp)?
    try transaction.storage.scan(catalog.retired, .never) { rows in
      for (row, state) in zip(rows, try transaction.storage.inspect(rows.map(\.key), .snapshot)) {
        let retired = try RetiredTable(json: Array(KeyValueTable.value(in: row.row)))
        guard retired.table.name === name, retired.schemaName === call.schemaName, let retiredAt = state.version,
          retiredAt > cursor
        else { continue }
        // One transaction can retire several stored tables. Only the one that it found has a committed claim.
        let wasFound = retired.claimedAt != nil || retired.lineage != nil
        let isEarlier = first.map { retiredAt < $0.retiredAt || retiredAt == $0.retiredAt && wasFound }
        if isEarlier ?? true { first = (retired, retiredAt) }
      }
    }
    return first?.table
  }

  /// Returns the timestamp at which a table got its storage, unless that is retired or has no claim.
  private func claimTime(of table: TableDescriptor, _ transaction: SQLTransaction) throws -> Timestamp? {
    guard !table.hasNamedStorage, let id = StorageName.parse(table.storage)?.id else { return nil }
    return try transaction.storage.inspect([transaction.catalogTable().key(.claim(id))], .snapshot)[0].version
  }

  // MARK: - Subscriptions

  /// Checks the privileges for a subscription's table. Before a snapshot, it moves a subscription whose stored table is no
  /// longer in use to the one that has taken its place. Returns the subscription as it is then.
  private func prepareSubscription(_ name: String, forSnapshot: Bool) throws -> Subscription {
    let retention = try call.node.readRetention()
    guard var subscription = retention.subscriptions.first(where: { Name($0.name) == Name(name) && !$0.isTemporary })
    else { throw Problem.subscriptionNotFound(name) }
    let stored = try subscription.table.map { try FeedOpener.storedTable($0, call.node) }
    guard forSnapshot, let stored, let successor = try successor(of: stored, retention) else {
      try access.authorize(stored)
      return subscription
    }
    try access.authorize(successor)
    try call.access.require("must be owner of bookmark \(name) to start it again") {
      Name($0.name) == Name(subscription.owner) || $0.has(.administration)
    }
    subscription.table = successor.id
    subscription.coversDatabase = try isPartitioned(successor)
    let move = FeedCall.resubscribe(name: name, table: successor.name, coversDatabase: subscription.coversDatabase)
    if let problem = try call.passToNode(.feed(move)).problem { throw problem }
    return subscription
  }

  /// Returns the current storage of the same table or, if that was dropped, of the table that has its name now. Returns nil if
  /// `stored` is still in use, and throws `table-not-found` if nothing has taken its place.
  private func successor(of stored: Table, _ retention: Retention) throws -> Table? {
    let table: TableDescriptor?
    if let source = try sources.followed(stored) {
      guard source.end != nil else { return nil }
      table = try successor(of: source)
    } else {
      guard !StorageName.isStored(stored.name), !retention.isCurrent(stored.id) else { return nil }
      table = try sources.reading(.standard) { $0.catalog.table(stored.name, in: SchemaDescriptor.standard.name) }
    }
    try call.node.perform(.refreshDirectory)
    guard let successor = table.flatMap({ call.node.engine.directory.table(named: $0.storage) }) else {
      throw Problem(.tableNotFound, "The bookmark's table was dropped. Drop the bookmark too.")
    }
    return successor
  }

  private func successor(of source: FeedSource) throws -> TableDescriptor? {
    guard let database = try call.node.catalogOfDatabases().database(named: source.database.name) else { return nil }
    let old = source.table.descriptor
    return try sources.reading(database) { transaction in
      let same = database == source.database ? transaction.catalog.table(old.oid) : nil
      return same ?? transaction.catalog.table(old.name, in: source.schemaName)
    }
  }
}

extension CatalogSnapshot {
  fileprivate func table(_ name: String, in schemaName: String) -> TableDescriptor? {
    guard let schema = schema(named: schemaName), case .table(let table)? = relation(named: name, in: schema.oid) else {
      return nil
    }
    return table
  }
}

extension FeedOpener {
  /// Returns the stored table of a feed, which may have been dropped. Throws `cursor-too-old` once it has been removed.
  static func storedTable(_ id: TableID, _ node: NodeClient) throws -> Table {
    func find() -> Table? {
      let directory = node.engine.directory
      return directory.table(id) ?? directory.retained.first { $0.id == id }
    }
    if let table = find() { return table }
    try node.perform(.refreshDirectory)
    guard let table = find() else { throw Problem.droppedChangesAreGone }
    return table
  }
}
