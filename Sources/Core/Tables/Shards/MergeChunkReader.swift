import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

/// Reads a frozen shard in chunks, which the shard before it absorbs (`SpanCommands`).
struct MergeChunkReader {
  let applied: ShardView

  /// The pages of the largest chunk, if they are half full.
  private static let pagesAhead = 32

  /// Reads at most `count` entries of a frozen shard, starting at the state key `start`, for
  /// `SplitMergeCommand.Step.absorb`. Also returns the key at which the next chunk starts. `latestVersion` is the
  /// version of the last applied command.
  ///
  /// After a miss, `Store.takeReadAhead` returns the other pages that the chunk probably needs.
  func mergeChunk(from start: [UInt8], count: Int, latestVersion: Timestamp) throws(PageMissing)
    -> (bytes: [UInt8], next: [UInt8]?)
  {
    var position = start
    do throws(PageMissing) { return try read(from: &position, count: count, latestVersion: latestVersion) } catch {
      withBytes(position, [IdempotencyRecord.expiryKind]) { from, to in
        applied.store.noteReadAhead(applied.shard, scanning: from, to: to, count: Self.pagesAhead)
      }
      throw error
    }
  }

  /// Advances `position` as it reads.
  private func read(from position: inout [UInt8], count: Int, latestVersion: Timestamp) throws(PageMissing)
    -> (bytes: [UInt8], next: [UInt8]?)
  {
    var chunk = MergeChunk(
      span: applied.span, horizon: applied.totals.history.isRetained ? applied.totals.history.horizon : latestVersion,
      changesAfter: applied.totals.changes.isCapturing ? applied.totals.changes.completeAfter : latestVersion,
      clock: applied.totals.idempotency.clock)
    let cursor = try applied.cursor()
    if position.isEmpty { position = [0] }
    var isOn = try cursor.seek(atOrAfter: position)
    var bytes = 0
    while isOn, try cursor.key()[0] < IdempotencyRecord.expiryKind {
      let entry = TreeEntry(key: Array(try cursor.key()), value: Array(try cursor.value()))
      bytes += entry.byteCount
      if chunk.entries.count == count || !chunk.entries.isEmpty && bytes > 256 << 10 {
        return (chunk.encoded, entry.key)
      }
      if entry.isMerged { chunk.entries.append(entry) }
      // Skip the tombstones by key, of which there can be any number.
      let isTombstone = entry.key[0] == HistoryKey.deletedKind
      position = isTombstone ? [HistoryKey.deletionKind] : entry.key
      isOn = isTombstone ? try cursor.seek(atOrAfter: position) : try cursor.next()
    }
    chunk.isLast = true
    return (chunk.encoded, nil)
  }
}

extension TreeEntry {
  /// Whether a merge transfers this entry. Expiry entries, tombstones by key and history chunks are rebuilt.
  var isMerged: Bool {
    [
      StateKey.rowKind, HistoryKey.retainedKind, HistoryKey.deletionKind, TransactionKey.recordKind, ChangeKey.kind,
      IdempotencyRecord.rowRecordKind, IdempotencyRecord.slotRecordKind,
    ].contains(key[0])
  }
}
