import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLTypes

/// Returns the transactions of a slot that the session has locked, and stores what its consumer confirms.
///
///     collecting ──checkpoint──► between transactions ◄──► in a transaction
///         ▲                              │
///         └──────── the round is empty ──┘
///
/// After an error, it can only be closed.
final class SlotReader {
  private enum State {
    case collecting(ChangeRound?)
    case betweenTransactions(ChangeRound, checkpoint: Timestamp)
    case inTransaction(TransactionDecoder, ChangeRound, checkpoint: Timestamp)
    case closed
  }

  /// As it was last stored.
  private var slot: SlotRecord
  private let numbering: LogNumbering
  private let node: NodeClient
  private let statement: StatementContext
  private let catalog: CatalogHistory
  private var feed: SlotFeed
  private var state = State.collecting(nil)
  /// The transactions that commit before this LSN are skipped.
  private let start: LogSequenceNumber
  /// The position after the last transaction that was returned completely, or skipped.
  private var decoded: LogPosition
  /// The stored head is not before this position.
  private(set) var head: LogPosition
  private(set) var confirmed: LogSequenceNumber
  /// The ends of the rounds that are not confirmed yet, in order. One of them will be the next restart position.
  private var checkpoints: [LogPosition] = []
  private var savedAt: Instant

  private static let checkpointsMax = 4_096
  private static let skippedStepsMax = 4_096
  private static let saveInterval = Nanoseconds.seconds(1)
  /// An idle slot moves too, because it would otherwise retain dropped tables and the changes that get no LSN.
  private static let idleSaveInterval = Nanoseconds.seconds(10)

  /// Throws `SlotLoss`.
  init(_ slot: SlotRecord, from requested: LogSequenceNumber, _ numbering: LogNumbering, _ statement: StatementContext)
    throws
  {
    self.slot = slot
    self.numbering = numbering
    node = numbering.store.node
    self.statement = statement
    let stored = try numbering.store.head(of: slot.group)
    guard stored.epoch == slot.epoch, try numbering.store.subscriptions().contains(slot.subscription) else {
      throw SlotLoss()
    }
    head = stored.position
    catalog = try CatalogHistory(of: slot, node, statement)
    feed = SlotFeed(slot, of: numbering.database, after: slot.restart.timestamp, node)
    start = max(requested, slot.confirmed)
    decoded = slot.restart
    confirmed = slot.confirmed
    savedAt = node.host.now
  }

  var plugin: PluginName { slot.plugin }

  /// The LSN for keepalives. Every transaction that commits before it has been returned completely, or is not wanted.
  var position: LogSequenceNumber { max(decoded.lsn, min(start, slot.confirmed)) }

  /// Whether every transaction has been returned that was committed before the first call of `next`.
  var hasCaughtUp: Bool { if case .collecting = state { feed.hasCaughtUp } else { false } }

  // MARK: - Reading

  /// Returns the next event, or nil if there is none yet. It waits for one poll of the feed at most. Throws 55000 if the slot is lost.
  func next() throws -> DecodedEvent? {
    try reportingLoss {
      for _ in 0..<Self.skippedStepsMax {
        switch state {
        case .closed: return nil
        case .collecting(let round): guard try collect(into: round) else { return nil }
        case .betweenTransactions(let round, let checkpoint):
          guard try beginTransaction(of: round, checkpoint: checkpoint) else { return nil }
        case .inTransaction(let decoder, let round, let checkpoint):
          switch try decoder.step() {
          case .event(let event): return event
          case .skipped: break
          case .ended(let commit):
            decoded = decoder.end
            state = .betweenTransactions(round, checkpoint: checkpoint)
            if let commit { return commit }
          }
        }
      }
      return nil
    }
  }

  /// Reads one page. Returns whether it has completed the round.
  private func collect(into begun: ChangeRound?) throws -> Bool {
    try saveIfDue()
    let round = begun ?? ChangeRound(catalog: catalog.stored, statement)
    state = .collecting(round)
    guard let checkpoint = try feed.readPage(round.add) else { return false }
    let end = LogPosition(checkpoint, try decoded.lsn + round.finish())
    if end.lsn > head.lsn { head = try numbering.raiseHead(to: end, for: slot) }
    state = .betweenTransactions(round, checkpoint: checkpoint)
    return true
  }

  /// Returns false if the round has ended instead.
  private func beginTransaction(of round: ChangeRound, checkpoint: Timestamp) throws -> Bool {
    if let commit = round.takeCommit() {
      let decoder = try TransactionDecoder(
        commit, of: round, after: decoded.lsn, start: start, catalog, slot: slot.name, node, statement)
      state = .inTransaction(decoder, round, checkpoint: checkpoint)
      return true
    }
    state = .collecting(nil)
    decoded = LogPosition(checkpoint, decoded.lsn)
    if checkpoints.last?.lsn == decoded.lsn { checkpoints.removeLast() }
    if checkpoints.count == Self.checkpointsMax {
      checkpoints = stride(from: 0, to: checkpoints.count, by: 2).map { checkpoints[$0] }
    }
    checkpoints.append(decoded)
    return false
  }

  /// Passes an event to the consumer's plugin. Throws 55000 if the plugin finds that the slot is lost.
  func encode(_ event: DecodedEvent, with plugin: any OutputPlugin, emit: OutputPlugin.Emit) throws {
    try reportingLoss { try plugin.encode(event, emit: emit) }
  }

  private func reportingLoss<Result>(_ body: () throws -> Result) throws -> Result {
    do { return try body() } catch let loss as SlotLoss {
      // A session that has lost its lock may have been overtaken by the slot's next consumer.
      if try numbering.store.slot(named: slot.name)?.restart == slot.restart {
        try numbering.store.unsubscribe(slot.subscription)
      }
      throw loss.error(for: slot.name)
    }
  }

  // MARK: - Confirming

  /// Records that the consumer no longer needs the transactions that commit before an LSN. It is stored within about a second. An
  /// LSN that has not been assigned yet counts only up to the head, so that future transactions are not skipped.
  func confirm(_ lsn: LogSequenceNumber) throws {
    confirmed = max(confirmed, min(lsn, head.lsn))
    try reportingLoss(saveIfDue)
  }

  /// Like `confirm`, but the LSN is stored before the call returns.
  func confirmDurably(_ lsn: LogSequenceNumber) throws {
    confirmed = max(confirmed, min(lsn, head.lsn))
    try reportingLoss(save)
  }

  private func saveIfDue() throws {
    let interval = confirmed > slot.confirmed ? Self.saveInterval : Self.idleSaveInterval
    if node.host.now - savedAt >= interval { try save() }
  }

  /// Moves the head, the slot and its subscription, in that order, so that none of them passes the one before it.
  private func save() throws {
    savedAt = node.host.now
    var moved = slot
    moved.confirmed = confirmed
    moved.restart = decoded.lsn <= confirmed ? decoded : checkpoints.last { $0.lsn <= confirmed } ?? slot.restart
    #if PLANTED_BUGS
      if PlantedBug.slotReleasesUnconfirmed.isPlanted { moved.restart = head }
    #endif
    guard moved.confirmed != slot.confirmed || moved.restart != slot.restart else { return }
    if moved.restart.timestamp > head.timestamp { head = try numbering.raiseHead(to: moved.restart, for: slot) }
    try numbering.store.update(moved)
    slot = moved
    checkpoints.removeAll { $0.lsn <= moved.confirmed }
    // After a failure, the changes are retained until the next time.
    try? numbering.store.releaseChanges(of: moved)
  }

  /// Stores the last confirmation if it can, and unlocks the slot.
  func close() {
    if case .closed = state { return }
    if confirmed > slot.confirmed { try? save() }
    unlock()
  }

  /// Like `close`, but it stores nothing.
  func unlock() {
    // The round may have temporary files.
    node.leaveLane()
    state = .closed
    SlotLock(slot.name, in: numbering.store).release()
  }
}
