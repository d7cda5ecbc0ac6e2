import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

/// Exactly-once writes. It owns the idempotency records, their expiry entries and `IdempotencyTotals`. Staged batches
/// store their parts through it, so that those expire too.
///
/// A write and the record of its outcome are staged together, so no state contains only one of them.
struct IdempotentWrites {
  let area: StagingArea

  private var changeIndex: ChangeCapture { ChangeCapture(area: area) }

  /// Stages the wrapped write through `execute` and records its outcome, unless its key has been used before.
  func idempotent(
    _ view: IdempotentWriteView, _ version: Timestamp, execute: () throws(PrepareFailure) -> CommandResult
  ) throws(PrepareFailure)
    -> CommandResult
  {
    var result = view.recordedResult(.malformed)
    let old = try record(result.key)
    if area.state.isReplaying, let known = old?.record,
      known.version == version || known.version > version && view.sequence > 0
    {
      return try replayIdempotentWrite(view, version, recordedAs: known, execute)
    }
    if let earlier = obstacle(to: result, old?.record) { return earlier }
    result.reply = try execute()
    if result.reply.isRowOutcome { try remember(result, version, inPlaceOf: old?.entry) }
    if area.totals.changes.isCapturing { try changeIndex.capture(result, of: view.firstRow, at: version) }
    return result.reply
  }

  /// Replays an idempotent write whose record belongs to this write or to a later write in the same slot.
  private func replayIdempotentWrite(
    _ view: IdempotentWriteView, _ version: Timestamp, recordedAs record: IdempotencyRecord,
    _ execute: () throws(PrepareFailure) -> CommandResult
  ) throws(PrepareFailure) -> CommandResult {
    if record.version == version {
      if case .batchFailed = record.reply { return record.reply }
    } else if area.state.replay?.admit(view, at: version) == false {
      return .superseded
    }
    return try execute()
  }

  /// Returns the reply to a write that must not be executed, because of an earlier use of its key or for lack of space.
  func obstacle(to write: RecordedResult) throws(PrepareFailure) -> CommandResult? {
    obstacle(to: write, try record(write.key)?.record)
  }

  private func obstacle(to write: RecordedResult, _ known: IdempotencyRecord?) -> CommandResult? {
    guard let known else { return area.totals.idempotency.bytes < write.bytesMax ? nil : .tooManyKeys }
    guard write.sequence == known.sequence else { return write.sequence < known.sequence ? .superseded : nil }
    return known.fingerprint == write.fingerprint || known.fingerprint == IdempotencyRecord.anyFingerprint
      ? .replayed(known.reply) : .keyMismatch
  }

  func remember(_ result: RecordedResult, _ version: Timestamp) throws(PrepareFailure) {
    try remember(result, version, inPlaceOf: try area.entry(result.key))
  }

  private func remember(_ result: RecordedResult, _ version: Timestamp, inPlaceOf old: TreeEntry?)
    throws(PrepareFailure)
  {
    #if PLANTED_BUGS
      if PlantedBug.keyNotRecorded.isPlanted { return }
    #endif
    let record = IdempotencyRecord(
      until: area.totals.idempotency.clock + UInt64(result.ttlMilliseconds), version: version,
      sequence: result.sequence, fingerprint: result.fingerprint, reply: result.reply)
    try rememberUntilExpired(TreeEntry(key: result.key, value: record.encoded), inPlaceOf: old)
  }

  /// Adopts a record from a shard that is being merged into this one, preserving its remaining lifetime. `clock` is the
  /// other shard's idempotency clock. If both shards have the record, the later one wins.
  func absorbRecord(_ entry: TreeEntry, clock: UInt64) throws(PrepareFailure) {
    #if PLANTED_BUGS
      if PlantedBug.mergeForgetsKeys.isPlanted { return }
    #endif
    let old = try record(entry.key)
    guard let new = entry.value.withBytes({ IdempotencyRecord($0) }),
      old.map({ ($0.record.sequence, $0.record.version) < (new.sequence, new.version) }) ?? true,
      let moved = entry.movingRecord(from: clock, to: area.totals.idempotency.clock)
    else { return }
    try rememberUntilExpired(moved, inPlaceOf: old?.entry)
  }

  /// Advances the idempotency clock and removes a bounded number of expired records.
  func expire(_ reader: inout ByteReader) throws(PrepareFailure) -> CommandResult {
    guard let elapsed = try? reader.read(UInt32.self), reader.isAtEnd else { return .malformed }
    let clock = area.totals.idempotency.clock + UInt64(elapsed)
    area.buffers.staging.idempotency.clock = clock
    let due = try area.entries(IdempotencyRecord.expiryKind, through: Timestamp(clock), max: TableLimits.expireStepsMax)
    var bytes = 0
    for expiry in due.entries.copied {
      guard bytes < TableLimits.partBytesMax / 2 else { return .expired(isFinished: false) }
      try forget(expiry)
      // In a tree assembled from ranges of different timestamps, the record may be missing or have two expiry entries.
      guard let entry = try area.entry(expiry.value) else { continue }
      bytes += entry.byteCount
      if entry.until <= clock { try forget(entry) } else { try rememberExpiry(of: entry) }
    }
    return .expired(isFinished: due.isAll)
  }

  private func record(_ key: [UInt8]) throws(PrepareFailure) -> (entry: TreeEntry, record: IdempotencyRecord)? {
    guard let entry = try area.entry(key) else { return nil }
    guard let record = entry.value.withBytes({ IdempotencyRecord($0) }) else {
      preconditionFailure("a record key must hold a valid idempotency record")
    }
    return (entry, record)
  }

  /// Stores an entry with an expiry. An existing expiry entry stays in place and is rescheduled when it comes due, so a
  /// write to a slot changes one entry instead of three.
  func rememberUntilExpired(_ entry: TreeEntry, inPlaceOf old: TreeEntry?) throws(PrepareFailure) {
    try remember(entry, inPlaceOf: old)
    if old == nil { try rememberExpiry(of: entry) }
  }

  /// Removes an entry and its expiry entry. An expiry entry stored under an earlier time remains, and is harmless when
  /// it comes due.
  func forgetWithExpiry(_ target: TreeEntry) throws(PrepareFailure) {
    try forget(target)
    if let expiry = try area.entry(target.expiryKey) { try forget(expiry) }
  }

  private func rememberExpiry(of target: TreeEntry) throws(PrepareFailure) {
    let expiry = TreeEntry(key: target.expiryKey, value: target.key)
    try remember(expiry, inPlaceOf: try area.entry(expiry.key))
  }

  func remember(_ entry: TreeEntry, inPlaceOf old: TreeEntry?) throws(PrepareFailure) {
    try area.stageMetadata(entry.key, old: old?.hash) { $0.append(contentsOf: entry.value) }
    area.buffers.staging.idempotency.bytes += UInt64(entry.byteCount)
    area.buffers.staging.idempotency.bytes -= UInt64(old?.byteCount ?? 0)
  }

  func forget(_ entry: TreeEntry) throws(PrepareFailure) {
    try area.remove(entry)
    area.buffers.staging.idempotency.bytes -= UInt64(entry.byteCount)
  }
}
