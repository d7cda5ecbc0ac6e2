import FSAPI
import FSSQLCatalog
import FSSQLExecutor
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSTables

/// The entry point of the module.
package struct LogicalDecoding: SlotProvider {
  package init() {}

  package func slots(for session: SessionState) -> any SlotCommands { ReplicationSlots(session) }

  package func makeSweeper(engine: SQLEngine, host: any SessionHost) -> () throws -> Void {
    SlotSweeper(engine: engine, host: host).sweep
  }
}

/// Creates, lists, opens and drops slots for a session. A rollback undoes none of that.
struct ReplicationSlots: SlotCommands {
  private let session: SessionState

  init(_ session: SessionState) { self.session = session }

  /// Returns an LSN that is after every acknowledged commit in the session's database. It stands still while that has no valid slot.
  /// Throws 55000 on a standby.
  func currentLSN() throws -> LogSequenceNumber {
    guard try !isStandby() else {
      throw SQLError(.objectNotInPrerequisiteState, "recovery is in progress", hint: "Connect to the primary.")
    }
    guard let store = try SlotStore(session.node, session.advisoryLocks) else { return LogHead().position.lsn }
    let head = try LogNumbering(database: session.identity.database, store: store).catchUp()
    return try (head ?? store.head(of: session.identity.database.colocationGroup)).position.lsn
  }

  /// Returns the highest LSN that has been announced in the session's database. Every later commit has higher ones.
  func announcedLSN() throws -> LogSequenceNumber {
    let store = try SlotStore(session.node, session.advisoryLocks)
    return try (store?.head(of: session.identity.database.colocationGroup) ?? LogHead()).position.lsn
  }

  /// Returns the slots of all databases by name. Without `checksRetention`, which asks the shards, none is measured or reported as lost.
  func list(checksRetention: Bool) throws -> [SlotStatus] {
    guard let store = try SlotStore(session.node, session.advisoryLocks) else { return [] }
    return try store.slots().compactMap { slot -> SlotStatus? in
      let isActive = try SlotLock(slot.name, in: store).isTaken()
      guard isActive || !slot.isTemporary, let database = try store.database(of: slot) else { return nil }
      let retained: SlotStatus.Retained = checksRetention ? try measure(slot, of: database, in: store) : .unknown
      return SlotStatus(
        name: slot.name, plugin: slot.plugin, database: database, isTemporary: slot.isTemporary,
        processID: isActive ? slot.processID : nil,
        positions: slot.epoch == nil ? nil : (slot.restart.lsn, slot.confirmed), retained: retained)
    }
  }

  /// Measures the changes that the slot with this subscription needs. Returns nil if the slot is being created, is gone, or has
  /// lost changes.
  ///
  /// The subscription's own cursor cannot be measured from: that of a new slot is older than the first change that the shards capture.
  func backlog(ofSubscription name: String) throws -> BacklogSize? {
    guard let store = try SlotStore(session.node, session.advisoryLocks),
      let slot = try store.slots().first(where: { $0.subscription == name }), slot.epoch != nil
    else { return nil }
    return try session.node.backlog(of: name, after: slot.restart.timestamp)
  }

  /// Invalidates the slot if its changes are gone.
  private func measure(_ listed: SlotRecord, of database: DatabaseDescriptor, in store: SlotStore) throws
    -> SlotStatus.Retained
  {
    var slot = listed
    while slot.epoch != nil {
      if try store.head(of: slot.group).epoch == slot.epoch,
        let size = try session.node.backlog(of: slot.subscription, after: slot.restart.timestamp)
      {
        return .changes(size)
      }
      let isValid = try LogNumbering(database: database, store: store).checkRetention(of: slot)
      // Meanwhile, the slot may have been dropped, or its consumer may have released the changes that were to be measured.
      guard let latest = try store.slot(named: slot.name), latest.subscription == slot.subscription else { break }
      guard isValid else { return .lost }
      guard latest.restart != slot.restart else { break }
      slot = latest
    }
    return .unknown
  }

  // MARK: - Creating and dropping

  /// Creates a slot in the session's database, and returns its consistent point. Throws 42602, 42710, 53400, 55000 or 0A000.
  ///
  /// With `atTransactionSnapshot`, the session's transaction gets a snapshot with exactly the commits before that point. It must be at
  /// repeatable read, and must not have run a query (25001).
  func create(_ name: String, plugin: String, isTemporary: Bool, atTransactionSnapshot: Bool) throws
    -> LogSequenceNumber
  {
    let store = try prepare()
    try checkCanCreate(name, isTemporary: isTemporary)
    let plugin = try availablePlugin(named: plugin)
    if atTransactionSnapshot { try checkTransactionIsUnused() }
    // Locking an existing slot could make its consumer fail to connect.
    if let other = try store.slot(named: name), !other.isTemporary, try store.database(of: other) != nil {
      throw SQLError.slotExists(name)
    }
    guard try store.subscriptions().count < Settings.replicationSlotsMax else {
      throw SQLError(.configurationLimitExceeded, "all replication slots are in use", hint: "Drop an unused slot.")
    }
    let lock = SlotLock(name, in: store)
    guard !lock.isHeld, try lock.acquire(waits: false) else { throw SQLError.slotExists(name) }
    let group = session.identity.database.colocationGroup
    var slot = SlotRecord(
      name: name, plugin: plugin, group: group,
      subscription: Subscription.slotName(
        id: session.node.host.random(), group: group, hasAllTables: plugin != .pgoutput),
      processID: session.identity.processID)
    do {
      _ = try SlotSweeper.removingIfAbandoned(name, in: store)
      try store.insert(slot)
      try establish(&slot, atTransactionSnapshot: atTransactionSnapshot, in: store)
      guard !isTemporary else { return slot.confirmed }
      slot.isTemporary = false
      try store.update(slot)
    } catch {
      lock.release()
      session.node.host.requestSweep()
      throw (error as? SlotLoss)?.error(for: name) ?? error
    }
    lock.release()
    return slot.confirmed
  }

  private func availablePlugin(named name: String) throws -> PluginName {
    guard let plugin = PluginName(rawValue: name) else {
      throw SQLError.unsupported(
        "the output plugin \"\(name.prefix(100))\"", hint: "Use pgoutput, test_decoding or wal2json.")
    }
    return plugin
  }

  private func checkCanCreate(_ name: String, isTemporary: Bool) throws {
    guard Self.isValid(name) else {
      throw SQLError(
        .invalidName, "replication slot name \"\(name.prefix(100))\" is invalid",
        hint: "Use 1 to 63 lower-case letters, digits and underscores.")
    }
    guard session.identity.hasClient || !isTemporary else {
      throw SQLError.unsupported("a temporary slot in a call of the row API")
    }
    guard session.currentTransaction?.storage.hasWritten != true else {
      throw SQLError(.activeTransaction, "cannot create a replication slot in a transaction that has written")
    }
  }

  private static func isValid(_ name: String) -> Bool {
    (1...63).contains(name.utf8.count) && name.utf8.allSatisfy("abcdefghijklmnopqrstuvwxyz0123456789_".utf8.contains)
  }

  private func checkTransactionIsUnused() throws {
    guard session.openTransaction().canRestartSnapshot else {
      throw SQLError(
        .activeTransaction, "a slot's snapshot requires a REPEATABLE READ transaction that has run no query")
    }
  }

  /// Starts retaining changes, and finds the consistent point.
  private func establish(_ slot: inout SlotRecord, atTransactionSnapshot: Bool, in store: SlotStore) throws {
    let numbering = LogNumbering(database: session.identity.database, store: store)
    try store.subscribe(slot)
    // Without a publication, the present writers have not recorded the order of their changes.
    if slot.plugin != .pgoutput { try RecordedChanges(session.openTransaction()).awaitWriters() }
    try numbering.join(&slot)
    guard atTransactionSnapshot else { return }
    // The node's transaction may have begun before the shards were capturing.
    let snapshot = try session.openTransaction().restartSnapshot()
    let point = try numbering.count(from: slot.restart, through: snapshot, for: slot)
    try numbering.start(&slot, at: point)
  }

  /// Drops a slot of any database. Throws 42704, or 55006 if it is in use and `waits` is not set.
  func drop(_ name: String, waits: Bool) throws {
    let store = try prepare()
    let slot = try acquire(name, waits: waits, in: store)
    let lock = SlotLock(name, in: store)
    defer { while lock.isHeld { lock.release() } }
    try store.remove(slot)
  }

  // MARK: - Reading

  /// Locks a slot of the session's database until the reader is closed. It returns the transactions that commit at or after both `start`
  /// and the confirmed LSN. Throws 42704, 55006, or 55000 if the slot is lost or `start` has not been assigned yet.
  func open(_ name: String, from start: LogSequenceNumber) throws -> SlotReader {
    let reader = try makeReader(name, from: start)
    guard start > reader.head.lsn + 1 else { return reader }
    reader.unlock()
    throw SQLError(
      .objectNotInPrerequisiteState, "requested starting point \(start.text) is ahead of this database's LSNs",
      hint: "The position belongs to another database. Reset the consumer, and copy the tables again.")
  }

  /// Passes events to `visit`, up to the present, the LSN `end`, or the first commit for which `visit` returns false. With `confirms`,
  /// the slot then moves past them.
  private func read(
    _ reader: SlotReader, upTo end: LogSequenceNumber?, confirms: Bool, visit: (DecodedEvent) throws -> Bool
  ) throws {
    while !reader.hasCaughtUp {
      let position = reader.position
      guard let event = try reader.next() else { continue }
      if case .begin(let transaction) = event, let end, transaction.commitLSN >= end { break }
      if case .message(let message) = event, !message.isTransactional, let end, message.lsn > end {
        // The reader's position is after the message already.
        if confirms { try reader.confirmDurably(position) }
        return
      }
      if try !visit(event), event.endsCommit { break }
    }
    if confirms { try reader.confirmDurably(reader.position) }
  }

  /// Returns the LSN, the transaction's ID and the bytes of each message of the slot's plugin, as `read` finds them. No transaction
  /// begins after `countMax` messages. With `asText`, it throws 0A000 for pgoutput, and 22021 for a message that is not text.
  func messages(
    of name: String, upTo end: LogSequenceNumber?, countMax: Int, options: PluginOptions, asText: Bool, confirms: Bool
  ) throws -> RowSpool {
    let reader = try makeReader(name, from: .zero)
    defer { reader.unlock() }
    let output = try reader.plugin.start(options: options, pluginContext)
    let hint = "Use pg_logical_slot_\(confirms ? "get" : "peek")_binary_changes."
    guard !asText || reader.plugin.isTextual else {
      throw SQLError(.featureNotSupported, "the output of \(reader.plugin.rawValue) is not text", hint: hint)
    }
    let messages = RowSpool(width: 3, session.statement)
    var xid = Datum.null
    try read(reader, upTo: end, confirms: confirms) { event in
      if case .begin(let transaction) = event { xid = .integer(transaction.xid) }
      if case .message(let message) = event, !message.isTransactional { xid = .int(0) }
      try reader.encode(event, with: output) { lsn, message in
        guard !asText || message.withUnsafeBytes({ $0.isValidText }) else {
          throw SQLError(.characterNotInRepertoire, "the message at \(lsn.text) is not valid UTF-8 text", hint: hint)
        }
        try messages.append([lsn.datum, xid, .bytes(message)])
      }
      return messages.count < countMax
    }
    return messages
  }

  /// Sends a slot's changes to a replication connection, until the client ends the stream.
  func stream(
    _ name: String, from start: LogSequenceNumber, options: PluginOptions, to client: any ReplicationClient,
    activity: SessionActivity
  ) throws {
    let reader = try open(name, from: start)
    defer { reader.close() }
    let plugin = try reader.plugin.start(options: options, pluginContext)
    try ChangeSender(reader, plugin, to: client, activity: activity, session).run()
    // A subscriber waits for both tags.
    try client.complete(tag: CommandTag("COPY", count: 0))
  }

  /// Confirms an LSN, or the current one if that is lower, and returns it. Throws 55000 if the slot is further already.
  func advance(_ name: String, to target: LogSequenceNumber) throws -> LogSequenceNumber {
    guard target != .zero else { throw SQLError.invalidParameter("invalid target WAL LSN") }
    let reader = try makeReader(name, from: target)
    defer { reader.unlock() }
    guard target >= reader.confirmed else {
      throw SQLError(
        .objectNotInPrerequisiteState,
        "cannot advance replication slot to \(target.text), minimum is \(reader.confirmed.text)")
    }
    while !reader.hasCaughtUp, try reader.next() == nil {}
    try reader.confirmDurably(target)
    return reader.confirmed
  }

  private func makeReader(_ name: String, from start: LogSequenceNumber) throws -> SlotReader {
    let store = try prepare()
    var slot = try acquire(name, waits: false, in: store)
    do {
      guard slot.group == session.identity.database.colocationGroup else {
        throw SQLError(.objectNotInPrerequisiteState, "replication slot \"\(name)\" was not created in this database")
      }
      if slot.processID != session.identity.processID {
        slot.processID = session.identity.processID
        try store.update(slot)
      }
      return try SlotReader(
        slot, from: start, LogNumbering(database: session.identity.database, store: store), session.statement)
    } catch {
      SlotLock(name, in: store).release()
      throw (error as? SlotLoss)?.error(for: name) ?? error
    }
  }

  // MARK: - Common steps

  private var pluginContext: PluginContext {
    PluginContext(
      access: session.access, settings: session.settings, statement: session.statement, notices: session.notices,
      searchPath: session.usableSearchPath)
  }

  private func isStandby() throws -> Bool {
    // The cluster may have been promoted since the last request.
    if session.node.isStandby { try session.node.perform(.refreshDirectory) }
    return session.node.isStandby
  }

  /// Throws 42501, or 0A000 on a standby.
  private func prepare() throws -> SlotStore {
    try session.access.requireReplication()
    guard try !isStandby() else {
      throw SQLError.unsupported("using a replication slot on a standby", hint: "Connect to the primary.")
    }
    // A statement that has changed a slot must not be planned or run again.
    try session.currentTransaction?.checkPreconditions()
    session.node.effects.noteLasting()
    if let store = try SlotStore(session.node, session.advisoryLocks) { return store }
    try session.node.requireCatalog(of: .standard)
    guard let store = try SlotStore(session.node, session.advisoryLocks) else { throw SQLError.invalidCatalog }
    return store
  }

  /// Locks a slot and returns it. Throws 42704 or 55006.
  private func acquire(_ name: String, waits: Bool, in store: SlotStore) throws -> SlotRecord {
    guard Self.isValid(name), let seen = try store.slot(named: name) else { throw SQLError.noSlot(name) }
    let lock = SlotLock(name, in: store)
    let isOwn = lock.isHeld
    guard try lock.acquire(waits: waits) else {
      throw SQLError(.objectInUse, "replication slot \"\(name)\" is active for PID \(seen.processID)")
    }
    do {
      guard let slot = try isOwn ? seen : SlotSweeper.removingIfAbandoned(name, in: store) else {
        throw SQLError.noSlot(name)
      }
      return slot
    } catch {
      lock.release()
      throw error
    }
  }
}
