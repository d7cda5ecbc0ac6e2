import FSEncoding
import FSSchema
import FSStore

/// The commands that change a user shard's span. A split or a detach is only admitted here; `ShardSplitter` performs
/// it, after tally commands have prepared it (`SplitTally`).
///
/// In a merge (Docs/Decisions/0029), the right shard is frozen, and its rows, history and records are replicated
/// through the left shard's log in chunks. Each entry goes to the component that owns its kind. The last chunk extends
/// the left shard's span.
struct SpanCommands {
  let area: StagingArea

  private var versions: VersionWriter { VersionWriter(area: area) }
  private var locks: TableLockLookup { TableLockLookup(applied: area.applied) }
  private var sharedTables: SharedTableCommands { SharedTableCommands(area: area) }
  private var idempotency: IdempotentWrites { IdempotentWrites(area: area) }
  private var changeIndex: ChangeCapture { ChangeCapture(area: area) }
  private var transactionEntries: TransactionEntryWriter { TransactionEntryWriter(area: area) }

  /// `saveTally` receives the result of a tally command and the bytes that it has read. It is called at once, so that the progress
  /// is kept if a page is missing.
  func splitOrMerge(_ reader: inout ByteReader, saveTally: (SplitTally, Int) -> Void) throws(PrepareFailure)
    -> CommandResult
  {
    guard !area.catalog.isSystemCatalog, let request = try? SplitMergeCommand(from: &reader), reader.isAtEnd else {
      return .malformed
    }
    guard request.epoch == area.span.epoch, !area.span.isFrozen, let table = area.catalog.ownTable else {
      return .splitMergeApplied
    }
    var next = area.span.inNextEpoch
    func isSealed(_ table: TableID) throws(PrepareFailure) -> Bool {
      try staging { () throws(PageMissing) in try locks.isSealed(table) }
    }
    switch request.step {
    // The drop of a sealed table waits for its jobs, so they are cancelled.
    case .detach(let id, _) where try isSealed(id): break
    case .split where try isSealed(table.id), .freeze where try isSealed(table.id): break
    case .detach(let id, _):
      if area.state.hosts(id) { return try sharedTables.hasTransactions(on: id) ? .transactionsPending : .splitPending }
    case .tally(let start, let goal, let partBytes):
      guard canDivide(at: start, table) else { break }
      try tally(from: start, until: goal, partBytes: partBytes, saveTally)
      return .splitMergeApplied
    case _ where area.state.isShared, .fence: break
    case .split(let key, _):
      if area.span.canSplit(at: key) {
        return area.totals.transactions.participants > 0 ? .transactionsPending : .splitPending
      }
    case .freeze:
      guard area.totals.transactions.participants == 0 else { return .transactionsPending }
      next.isFrozen = true
    case .absorb(let bytes):
      guard let chunk = try? MergeChunk(bytes), fits(chunk, table) else { return .malformed }
      try absorb(chunk)
      guard chunk.isLast else { return .splitMergeApplied }
      next = area.span.extended(to: chunk.span.end)
      area.history.horizon = max(area.totals.history.horizon, chunk.horizon)
      changeIndex.finishAbsorbingChanges(completeAfter: chunk.changesAfter)
    }
    area.stage(.spanSet(next))
    return .splitMergeApplied
  }

  /// Whether a split or a detach could move the rows from this state key on.
  private func canDivide(at start: [UInt8], _ table: Table) -> Bool {
    let id = StateKey.table(of: start)
    let key = Array(start.dropFirst(StateKey.rowPrefixBytes))
    return area.state.isShared ? key.isEmpty && area.state.hosts(id) : id == table.id && area.span.canSplit(at: key)
  }

  private func tally(from start: [UInt8], until goal: Int64, partBytes: UInt64?, _ save: (SplitTally, Int) -> Void)
    throws(PrepareFailure)
  {
    // Parts of a salvaged tree are ahead of the log.
    guard !area.state.isReplaying else { return }
    var tally = SplitTally.covering(start, kept: area.state.tally)
    tally.use(partBytes: partBytes)
    let before = tally.progress
    defer { save(tally, Int(tally.progress - before)) }
    do throws(PageMissing) { try tally.read(until: goal, in: area.applied) } catch { throw .missing(error) }
  }

  private func fits(_ chunk: MergeChunk, _ table: Table) -> Bool {
    var audit = StateAudit(area.catalog)
    return !area.span.end.isEmpty && chunk.span.start == area.span.end
      && chunk.entries.allSatisfy { entry in
        let found = entry.key.withBytes { key in entry.value.withBytes { audit.take(key: key, value: $0) } }
        if entry.key[0] == ChangeKey.kind { return found == .history && entry.key.count > ChangeKey.prefixBytes }
        return found == .row(table.id)
          ? !area.span.holds(entry.key.dropFirst(StateKey.rowPrefixBytes)) : found == .history && entry.isMerged
      }
  }

  private func absorb(_ chunk: MergeChunk) throws(PrepareFailure) {
    area.buffers.staging.isBatch = true
    for entry in chunk.entries {
      switch entry.key[0] {
      case StateKey.rowKind: try area.setRow(entry)
      case HistoryKey.retainedKind, HistoryKey.deletionKind: try versions.absorbHistory(entry)
      case ChangeKey.kind: try changeIndex.absorbChange(entry)
      case TransactionKey.recordKind: try transactionEntries.absorbTransactionRecord(entry)
      default: try idempotency.absorbRecord(entry, clock: chunk.clock)
      }
    }
  }
}
