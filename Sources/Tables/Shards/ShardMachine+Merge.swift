// Merges two shards (Docs/Decisions/0029). The right shard is frozen, and its rows, history and records are
// replicated through the left shard's log in chunks. The last chunk extends the left shard's span.

import FSPrimitives
import FSSchema
import FSStore

extension ShardMachine {
  func splitOrMerge(_ reader: inout ByteReader, _ store: Store) throws(PrepareFailure) -> CommandResult {
    guard !catalog.isSystemCatalog, let request = try? SplitMergeCommand(from: &reader), reader.isAtEnd else {
      return .malformed
    }
    guard request.epoch == span.epoch, !span.isFrozen, let table = catalog.allTables.first else {
      return .splitMergeApplied
    }
    var next = span.fenced
    func isSealed(_ table: TableID) throws(PrepareFailure) -> Bool {
      try staging { () throws(PageMissing) in try self.isSealed(table, store) }
    }
    switch request.step {
    // The drop of a sealed table waits for its jobs, so they are cancelled.
    case .detach(let id, _) where try isSealed(id): break
    case .split where try isSealed(table.id), .freeze where try isSealed(table.id): break
    case .detach(let id, _):
      if hosts(id) { return try hasTransactions(on: id, store) ? .transactionsPending : .splitPending }
    case _ where isShared, .fence: break
    case .split(let key, _):
      if span.canSplit(at: key) { return totals.transactions.participants > 0 ? .transactionsPending : .splitPending }
    case .freeze:
      guard totals.transactions.participants == 0 else { return .transactionsPending }
      next.isFrozen = true
    case .absorb(let bytes):
      guard let chunk = try? MergeChunk(bytes), fits(chunk, table) else { return .malformed }
      try absorb(chunk, store)
      guard chunk.isLast else { return .splitMergeApplied }
      next = span.extended(to: chunk.span.end)
      buffers.staging.history.horizon = max(totals.history.horizon, chunk.horizon)
      finishAbsorbingChanges(completeAfter: chunk.changesAfter)
    }
    buffers.staging.catalogChanges.append(.spanSet(next))
    return .splitMergeApplied
  }

  private func fits(_ chunk: MergeChunk, _ table: Table) -> Bool {
    var audit = StateAudit(catalog)
    return !span.end.isEmpty && chunk.span.start == span.end
      && chunk.entries.allSatisfy { entry in
        let found = entry.key.withBytes { key in entry.value.withBytes { audit.take(key: key, value: $0) } }
        if entry.key[0] == ChangeKey.kind { return found == .history && entry.key.count > ChangeKey.prefixBytes }
        return found == .row(table.id)
          ? !span.holds(entry.key.dropFirst(StateKey.rowPrefixBytes)) : found == .history && entry.isMerged
      }
  }

  private func absorb(_ chunk: MergeChunk, _ store: Store) throws(PrepareFailure) {
    buffers.staging.isBatch = true
    for entry in chunk.entries {
      switch entry.key[0] {
      case StateKey.rowKind: try absorbRow(entry, store)
      case HistoryKey.retainedKind, HistoryKey.deletionKind: try absorbHistory(entry, store)
      case ChangeKey.kind: try absorbChange(entry, store)
      case TransactionKey.recordKind: try absorbTransactionRecord(entry, store)
      default: try absorbRecord(entry, clock: chunk.clock, store)
      }
    }
  }

  private func absorbRow(_ entry: Entry, _ store: Store) throws(PrepareFailure) {
    try entry.key.withBytes { (key) throws(PrepareFailure) in
      let old = try find(key, store)?.hash
      let start = buffers.staging.appendRawValue { $0.append(contentsOf: entry.value) }
      try buffers.staging.put(key, valueStart: start, old: old, shard: shard, store: store)
    }
  }

  /// Reads at most `count` entries of a frozen shard, starting at the state key `start`, for
  /// `SplitMergeCommand.Step.absorb`. Also returns the key at which the next chunk starts. `latestVersion` is the
  /// version of the last applied command.
  package func mergeChunk(from start: [UInt8], count: Int, latestVersion: Timestamp, store: Store) throws(PageMissing)
    -> (
      bytes: [UInt8], next: [UInt8]?
    )
  {
    var chunk = MergeChunk(
      span: span, horizon: totals.history.isRetained ? totals.history.horizon : latestVersion,
      changesAfter: totals.changes.isCapturing ? totals.changes.completeAfter : latestVersion,
      clock: totals.idempotency.clock)
    let cursor = try store.cursor(shard)
    var isOn = try (start.isEmpty ? [0] : start).withBytes { (key) throws(PageMissing) in
      try cursor.seek(atOrAfter: key)
    }
    var bytes = 0
    while isOn, try cursor.key()[0] < IdempotencyRecord.expiryKind {
      let entry = Entry(key: Array(try cursor.key()), value: Array(try cursor.value()))
      bytes += entry.byteCount
      if chunk.entries.count == count || !chunk.entries.isEmpty && bytes > 256 << 10 {
        return (chunk.encoded, entry.key)
      }
      if entry.isMerged { chunk.entries.append(entry) }
      // Skip the tombstones by key, of which there can be any number.
      isOn =
        entry.key[0] == HistoryKey.deletedKind
        ? try cursor.seek(atOrAfter: [HistoryKey.deletionKind]) : try cursor.next()
    }
    chunk.isLast = true
    return (chunk.encoded, nil)
  }
}

extension ShardMachine.Entry {
  /// Whether a merge transfers this entry. Expiry entries, tombstones by key and history chunks are rebuilt.
  fileprivate var isMerged: Bool {
    [
      StateKey.rowKind, HistoryKey.retainedKind, HistoryKey.deletionKind, TransactionKey.recordKind, ChangeKey.kind,
      IdempotencyRecord.rowRecordKind, IdempotencyRecord.slotRecordKind,
    ].contains(key[0])
  }
}
