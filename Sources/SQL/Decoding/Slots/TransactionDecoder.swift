import FSPrimitives
import FSSQLCatalog
import FSSQLExecutor
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Turns the changes of one transaction into events.
///
///     joining ─► begin ─► truncation ─► deletions ─► updates ─► second halves ─► insertions ─► recorded changes ─► commit
///                         └────────────────────────── net effects ──────────────────────────┘
///
/// A transaction records its changes of published tables, and `RecordedTransaction` returns them in their order. Other rows have
/// only net effects, which come in an order that a subscriber's unique indexes accept row by row.
///
/// After the deletions, an update can conflict only with the old value of a row that has yet to be
/// updated. That value then moves between two rows, which overwrites an entry of the unique index. If that has happened, the index is
/// *contested*, and each update of its columns is split into a deletion and a *second half*, which inserts the new row.
final class TransactionDecoder {
  enum Step {
    case event(DecodedEvent)
    /// A change had no event, or a phase has ended.
    case skipped
    /// The commit is missing if the consumer has the transaction already, or if that has only copied rows for a rewrite. A message
    /// that is not transactional takes its place.
    case ended(commit: DecodedEvent?)
  }

  private enum State {
    case joining(RecordedTransaction)
    /// The transaction has so far only written storage that belongs to no table.
    case copying
    case begin, truncation, deletionsAndUpdates
    case secondHalves(next: Int)
    case insertions, recordedChanges
    /// The catalog for this step has just been returned.
    case afterCatalog(RecordedTransaction.Step)
    case skipping
  }

  /// The position after the transaction.
  let end: LogPosition
  private let commit: ChangeRound.Commit
  private let round: ChangeRound
  private let catalog: CatalogHistory
  private let effects: CatalogHistory.Effects
  /// The catalog as of the current record. Nil unless the transaction has changed it after its first record.
  private var intermediate: CatalogHistory?
  /// The rows that have yet to be applied to `intermediate`, or nil if the consumer has that catalog as it is. Only an object's last row
  /// is kept, so the size of the catalog bounds them.
  private var pendingDefinitions: [OID: [UInt8]?]?
  private let transaction: DecodedTransaction
  /// Nil if the transaction has no records, or is skipped.
  private let recorded: RecordedTransaction?
  private let slot: String
  private let node: NodeClient
  private let statement: StatementContext
  private var state: State
  private var lastLSN: LogSequenceNumber
  private var secondHalves: RowSpool?
  /// The result of `contestedColumns` for the table of the last update.
  private var contested: (table: TableID, positions: [Int])?

  /// PostgreSQL reserves the lower ones.
  private static let firstXID: UInt32 = 3

  /// Advances the catalog. The transaction follows the LSN `previous`, and is skipped if it commits before `start`. Throws `SlotLoss`.
  init(
    _ commit: ChangeRound.Commit, of round: ChangeRound, after previous: LogSequenceNumber, start: LogSequenceNumber,
    _ catalog: CatalogHistory, slot: String, _ node: NodeClient, _ statement: StatementContext
  ) throws {
    self.commit = commit
    self.round = round
    self.catalog = catalog
    self.slot = slot
    self.node = node
    self.statement = statement
    intermediate = commit.hasRecords ? catalog.branch() : nil
    let generation = catalog.generation
    effects = try catalog.apply(commit, of: round)
    let count = LogNumbering.lsnCount(transactions: 1, changes: commit.changeCount)
    end = LogPosition(commit.timestamp, previous + count)
    lastLSN = previous + 1
    transaction = DecodedTransaction(
      beginLSN: lastLSN, commitLSN: previous + (count - Self.commitLength), endLSN: end.lsn,
      xid: Self.firstXID + UInt32(commit.timestamp.rawValue % UInt64(UInt32.max - Self.firstXID)),
      time: commit.time.microseconds - Microseconds.unixEpoch, catalog: catalog.snapshot,
      catalogGeneration: catalog.generation, restored: effects.restored)
    let isSkipped = transaction.commitLSN < start
    recorded = commit.hasRecords && !isSkipped ? RecordedTransaction(commit, of: round, statement) : nil
    if isSkipped {
      state = .skipping
    } else if let recorded {
      state = .joining(recorded)
    } else if catalog.generation == generation, round.nextTable(of: commit).map(catalog.isUnattached) == true {
      state = .copying
    } else {
      state = .begin
    }
  }

  /// The distance between the commit LSN and the end LSN.
  private static var commitLength: UInt64 {
    #if PLANTED_BUGS
      if PlantedBug.slotEndEqualsCommit.isPlanted { return 0 }
    #endif
    return 1
  }

  func step() throws -> Step {
    switch state {
    case .joining(let recorded):
      guard try recorded.prepare() else { break }
      if let message = recorded.immediateMessage { return .ended(commit: event(message, at: transaction.endLSN)) }
      pendingDefinitions = recorded.initialDefinitions
      if pendingDefinitions == nil { intermediate = nil }
      state = .begin
    case .copying:
      guard let table = round.nextTable(of: commit) else { return .ended(commit: nil) }
      if catalog.isUnattached(table) {
        _ = try round.takeChange(of: commit, through: .insertions)
      } else {
        state = .begin
      }
    case .begin:
      state = .truncation
      return .event(.begin(transaction))
    case .truncation:
      state = .deletionsAndUpdates
      let truncated = effects.truncated.filter { recorded?.hasTruncations(of: $0.table.oid) != true }
      if !truncated.isEmpty { return .event(.truncate(truncated, lsn: takeLSN())) }
    case .deletionsAndUpdates:
      if let change = try nextNetEffect(through: .updates) { return try deleteOrUpdate(change) }
      state = .secondHalves(next: 0)
    case .secondHalves(let next):
      if let secondHalves, next < secondHalves.count {
        try node.checkInterrupt()
        state = .secondHalves(next: next + 1)
        return event(.insert, RowChange(spooled: try secondHalves.row(at: next)))
      }
      state = .insertions
    case .insertions:
      if let change = try nextNetEffect(through: .insertions) { return event(.insert, change) }
      state = .recordedChanges
    case .recordedChanges:
      guard let step = try recorded?.nextStep() else { return .ended(commit: .commit(transaction)) }
      if let update = try catalogStep(for: step) { return update }
      return event(for: step, at: takeLSN()).map(Step.event) ?? .skipped
    case .afterCatalog(let step):
      state = .recordedChanges
      return event(for: step, at: takeLSN()).map(Step.event) ?? .skipped
    case .skipping:
      if try round.takeChange(of: commit, through: .insertions) == nil { return .ended(commit: nil) }
    }
    return .skipped
  }

  private func takeLSN() -> LogSequenceNumber {
    lastLSN = lastLSN + 1
    precondition(lastLSN != transaction.commitLSN, "a change has at most two events")
    return lastLSN
  }

  private func nextNetEffect(through phase: ChangeRound.Phase) throws -> RowChange? {
    guard let recorded else { return try round.takeChange(of: commit, through: phase) }
    return try recorded.nextNetEffect(through: phase)
  }

  private func layout(of change: RowChange) -> TableLayout? { round.table(change.table).flatMap(catalog.layout) }

  private func event(_ kind: DecodedChange.Kind, _ change: RowChange) -> Step {
    guard let layout = layout(of: change), !effects.rewritten.contains(layout.table.oid), !isReleased(layout.table)
    else {
      return .skipped
    }
    return .event(
      .change(
        DecodedChange(
          lsn: takeLSN(), kind: kind, stored: change, layout: layout, slot: slot, node: node, statement: statement)))
  }

  private func isReleased(_ table: TableDescriptor) -> Bool {
    table.isImplicit && effects.released.contains(Name(table.storage))
  }

  // MARK: - Recorded changes

  /// Collects definitions, and applies them together before the next other step, because only that catalog is consistent. Returns nil
  /// if the step can be decoded as it is.
  private func catalogStep(for step: RecordedTransaction.Step) throws -> Step? {
    guard let intermediate else { return nil }
    if case .other(.definition(let definition)) = step {
      if pendingDefinitions == nil { pendingDefinitions = [:] }
      pendingDefinitions?[definition.object] = .some(definition.row)
      return .skipped
    }
    guard let rows = pendingDefinitions.take() else { return nil }
    let updates: [StoredCatalog.RowUpdate] = rows.sorted { $0.key < $1.key }.map { (.object($0.key), $0.value) }
    try intermediate.apply(updates)
    state = .afterCatalog(step)
    return .event(.catalog(intermediate.snapshot))
  }

  /// Returns nil for the changes of a table that the transaction has dropped, or has left unlogged.
  private func event(for step: RecordedTransaction.Step, at lsn: LogSequenceNumber) -> DecodedEvent? {
    switch step {
    case .change(let change):
      guard let layout = recordedLayout(of: change) else { return nil }
      let rows = change.rows
      let kind: DecodedChange.Kind = rows.before == nil ? .insert : rows.after == nil ? .delete : .update
      return .change(
        DecodedChange(
          lsn: lsn, kind: kind, stored: rows, oldKey: change.oldKey, isSuperseded: change.isSuperseded, layout: layout,
          slot: slot, node: node, statement: statement))
    case .other(.truncation(let oids, let options)):
      let kept: [OID] = oids.filter { recorded?.hasTruncations(of: $0) == true && catalog.stored.table($0) != nil }
      let tables: [TableDescriptor] = kept.compactMap { (intermediate ?? catalog).stored.table($0) }
      return tables.isEmpty ? nil : .truncate(tables.map { DecodedTruncation(table: $0, options: options) }, lsn: lsn)
    case .other(.message(let message)): return event(message, at: lsn)
    case .other(.row), .other(.rewrite), .other(.definition): preconditionFailure("these records have been consumed")
    }
  }

  private func recordedLayout(of change: RecordedTransaction.Change) -> TableLayout? {
    guard !change.isSuperseded else {
      // The committed definition may not fit the row.
      return catalog.stored.table(change.table).map(isPublishable) == true ? intermediate?.layout(of: change) : nil
    }
    guard let committed = catalog.layout(of: change), !isReleased(committed.table) else { return nil }
    // CREATE UNLOGGED TABLE AS marks its table only after it has filled it.
    guard isPublishable(committed.table) else { return nil }
    return intermediate?.layout(of: change) ?? committed
  }

  private func isPublishable(_ table: TableDescriptor) -> Bool { catalog.stored.logicalTable(of: table).isPublishable }

  private func event(_ message: ChangeRecord.Message, at lsn: LogSequenceNumber) -> DecodedEvent {
    .message(
      DecodedMessage(
        lsn: lsn, isTransactional: message.isTransactional, prefix: message.prefix, content: message.content))
  }

  // MARK: - Unique indexes

  private func deleteOrUpdate(_ change: RowChange) throws -> Step {
    guard change.after != nil else { return event(.delete, change) }
    guard try changesContestedColumn(change) else { return event(.update, change) }
    if secondHalves == nil { secondHalves = RowSpool(width: RowChange.spooledWidth, statement) }
    try secondHalves?.append(change.spooled(in: .insertions))
    return event(.delete, change)
  }

  private func changesContestedColumn(_ change: RowChange) throws -> Bool {
    #if PLANTED_BUGS
      if PlantedBug.slotIgnoresUniqueOrder.isPlanted { return false }
    #endif
    guard let layout = layout(of: change), let before = change.before, let after = change.after else { return false }
    if contested?.table != change.table { contested = (change.table, contestedColumns(of: layout.table)) }
    guard let positions = contested?.positions, !positions.isEmpty else { return false }
    node.noteValue(bytes: before.count + after.count)
    let key = StateKey.rowPrefix(change.table) + change.key
    let old = try layout.decodeInline(key: key, row: before)
    let new = try layout.decodeInline(key: key, row: after)
    func pointers(in row: [UInt8]) throws -> [ValuePointer] {
      try layout.pointers(in: row).filter { layout.decoder.index(ofColumn: $0.column).map(positions.contains) == true }
    }
    return try positions.contains { !old[$0].isIdentical(to: new[$0]) } || pointers(in: before) != pointers(in: after)
  }

  /// Returns the positions of the columns of a table's contested indexes. The entries reveal nothing about an exclusion constraint, a
  /// deferrable key, or an index that the transaction may have created or dropped, so those always count.
  private func contestedColumns(of table: TableDescriptor) -> [Int] {
    guard round.updateCount(in: table.storage, of: commit) > 1 else { return [] }
    let previous = effects.previous[table.oid]
    let indexes = (table.indexes + (previous?.indexes ?? [])).filter { index in
      guard index.isUnique else { return index.conflicts != nil }
      return previous != nil || round.updateCount(in: index.storage ?? "", of: commit) > 0
    }
    let used = Set(indexes.flatMap { $0.usedColumns })
    return table.columns.indices.filter { used.contains(table.columns[$0].id) }
  }
}
