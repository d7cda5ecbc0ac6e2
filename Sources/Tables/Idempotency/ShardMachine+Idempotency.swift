import FSPrimitives
import FSSchema
import FSStore

// Exactly-once writes. A write and the record of its outcome are staged together, so no state contains only one of
// them.

extension ShardMachine {
  func idempotent(_ view: IdempotentWriteView, _ version: Timestamp, _ store: Store) throws(PrepareFailure)
    -> CommandResult
  {
    var result = view.recordedResult(.malformed)
    let old = try record(result.key, store)
    if isReplaying, let known = old?.record, known.version == version || known.version > version && view.sequence > 0 {
      return try replayIdempotentWrite(view, version, recordedAs: known, store)
    }
    if let earlier = obstacle(to: result, old?.record) { return earlier }
    result.reply = try decide(view.write, version, store)
    if result.reply.isRowOutcome { try remember(result, version, inPlaceOf: old?.entry, store) }
    if totals.changes.isCapturing { try capture(result, of: view.firstRow, at: version, store) }
    return result.reply
  }

  /// Returns the reply to a write that must not be executed, because of an earlier use of its key or for lack of space.
  func obstacle(to write: RecordedResult, _ store: Store) throws(PrepareFailure) -> CommandResult? {
    obstacle(to: write, try record(write.key, store)?.record)
  }

  private func obstacle(to write: RecordedResult, _ known: IdempotencyRecord?) -> CommandResult? {
    guard let known else { return totals.idempotency.bytes < write.bytesMax ? nil : .tooManyKeys }
    guard write.sequence == known.sequence else { return write.sequence < known.sequence ? .superseded : nil }
    return known.fingerprint == write.fingerprint || known.fingerprint == IdempotencyRecord.anyFingerprint
      ? .replayed(known.reply) : .keyMismatch
  }

  func remember(_ result: RecordedResult, _ version: Timestamp, _ store: Store) throws(PrepareFailure) {
    try remember(result, version, inPlaceOf: try entry(result.key, store), store)
  }

  private func remember(_ result: RecordedResult, _ version: Timestamp, inPlaceOf old: Entry?, _ store: Store)
    throws(PrepareFailure)
  {
    #if PLANTED_BUGS
      if PlantedBug.keyNotRecorded.isPlanted { return }
    #endif
    let record = IdempotencyRecord(
      until: totals.idempotency.clock + UInt64(result.ttlMilliseconds), version: version, sequence: result.sequence,
      fingerprint: result.fingerprint, reply: result.reply)
    try rememberUntilExpired(Entry(key: result.key, value: record.encoded), inPlaceOf: old, store)
  }

  /// The first state key of the idempotency entries.
  package static let firstRecordKey = [IdempotencyRecord.rowRecordKind]

  /// Adopts a record from a shard that is being merged into this one, preserving its remaining lifetime. `clock` is the
  /// other shard's idempotency clock. If both shards have the record, the later one wins.
  func absorbRecord(_ entry: Entry, clock: UInt64, _ store: Store) throws(PrepareFailure) {
    #if PLANTED_BUGS
      if PlantedBug.mergeForgetsKeys.isPlanted { return }
    #endif
    let old = try record(entry.key, store)
    guard var new = entry.value.withBytes({ IdempotencyRecord($0) }),
      old.map({ ($0.record.sequence, $0.record.version) < (new.sequence, new.version) }) ?? true
    else { return }
    new.until = totals.idempotency.clock + min(max(new.until, clock) - clock, UInt64(UInt32.max))
    try rememberUntilExpired(Entry(key: entry.key, value: new.encoded), inPlaceOf: old?.entry, store)
  }

  /// Advances the idempotency clock and removes a bounded number of expired records.
  func expire(_ reader: inout ByteReader, _ store: Store) throws(PrepareFailure) -> CommandResult {
    guard let elapsed = number(&reader, as: UInt32.self), reader.isAtEnd else { return .malformed }
    let clock = totals.idempotency.clock + UInt64(elapsed)
    buffers.staging.idempotency.clock = clock
    let due = try entries(
      IdempotencyRecord.expiryKind, through: Timestamp(clock), max: TableLimits.expireStepsMax, store)
    var bytes = 0
    for expiry in due.entries {
      guard bytes < TableLimits.partBytesMax / 2 else { return .expired(isFinished: false) }
      try forget(expiry, store)
      // In a tree assembled from ranges of different timestamps, the record may be missing or have two expiry entries.
      guard let entry = try entry(expiry.value, store) else { continue }
      bytes += entry.byteCount
      if entry.until <= clock { try forget(entry, store) } else { try rememberExpiry(of: entry, store) }
    }
    return .expired(isFinished: due.isAll)
  }

  private func record(_ key: [UInt8], _ store: Store) throws(PrepareFailure) -> (
    entry: Entry, record: IdempotencyRecord
  )? {
    guard let entry = try entry(key, store) else { return nil }
    guard let record = entry.value.withBytes({ IdempotencyRecord($0) }) else {
      preconditionFailure("a record key must hold a valid idempotency record")
    }
    return (entry, record)
  }

  /// Returns an entry as the current command sees it, including staged changes.
  func entry(_ key: [UInt8], _ store: Store) throws(PrepareFailure) -> Entry? {
    let value = try key.withBytes { (key) throws(PrepareFailure) -> [UInt8]? in
      if let step = buffers.staging.step(key) { return step.value.map { Array(buffers.staging.bytes[$0]) } }
      do throws(PageMissing) { return try store.getToWrite(shard, key).map { Array($0) } } catch {
        throw .missing(error)
      }
    }
    return value.map { Entry(key: key, value: $0) }
  }

  /// Stores an entry with an expiry. An existing expiry entry stays in place and is rescheduled when it comes due, so a
  /// write to a slot changes one entry instead of three.
  func rememberUntilExpired(_ entry: Entry, inPlaceOf old: Entry?, _ store: Store) throws(PrepareFailure) {
    try remember(entry, inPlaceOf: old, store)
    if old == nil { try rememberExpiry(of: entry, store) }
  }

  /// Removes an entry and its expiry entry. An expiry entry stored under an earlier time remains, and is harmless when
  /// it comes due.
  func forgetWithExpiry(_ target: Entry, _ store: Store) throws(PrepareFailure) {
    try forget(target, store)
    if let expiry = try entry(target.expiryKey, store) { try forget(expiry, store) }
  }

  private func rememberExpiry(of target: Entry, _ store: Store) throws(PrepareFailure) {
    let expiry = Entry(key: target.expiryKey, value: target.key)
    try remember(expiry, inPlaceOf: try entry(expiry.key, store), store)
  }

  func remember(_ entry: Entry, inPlaceOf old: Entry?, _ store: Store) throws(PrepareFailure) {
    try stageMetadata(entry.key, old: old?.hash, store) { $0.append(contentsOf: entry.value) }
    buffers.staging.idempotency.bytes += UInt64(entry.byteCount)
    buffers.staging.idempotency.bytes -= UInt64(old?.byteCount ?? 0)
  }

  func forget(_ entry: Entry, _ store: Store) throws(PrepareFailure) {
    try remove(entry, store)
    buffers.staging.idempotency.bytes -= UInt64(entry.byteCount)
  }
}
