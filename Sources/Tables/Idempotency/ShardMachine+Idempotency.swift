import Primitives
import Store

// Exactly once: a write and the record of its outcome are staged together, so there is no state with one and without the other.

extension ShardMachine {
  func once(_ view: OnceView, _ version: Timestamp, _ store: Store) throws(PrepareFailure) -> Reply {
    let (key, fingerprint) = (view.recordKey, stableHash(view.write))
    let old = try record(key, store)
    if isReplaying, let known = old?.record, known.version == version || known.version > version && view.sequence > 0 {
      return try onceAgain(view, version, recordedAs: known, store)
    }
    if let known = old?.record, view.sequence <= known.sequence {
      guard view.sequence == known.sequence else { return .superseded }
      return known.fingerprint == fingerprint ? .replayed(known.reply) : .keyMismatch
    }
    guard old != nil || totals.idempotency.bytes < view.bytesMax else { return .tooManyKeys }
    let reply = try decide(view.write, version, store)
    guard reply.isAboutRows else { return reply }
    #if PLANTED_BUGS
      if PlantedBug.keyNotRecorded.isPlanted { return reply }
    #endif
    let record = IdempotencyRecord(
      until: totals.idempotency.clock + UInt64(view.keepMilliseconds), version: version, sequence: view.sequence,
      fingerprint: fingerprint, reply: reply)
    try rememberUntilExpired(Entry(key: key, value: record.encoded), inPlaceOf: old?.entry, store)
    return reply
  }

  /// What is kept for idempotency keys stands from here on in the tree.
  package static let firstRecordKey = [IdempotencyRecord.ofRowKind]

  /// Takes a record of a shard that is merged into this one, whose clock shows `clock`, for the rest of its time. Of two the later counts.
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

  /// Moves the records' clock on, and drops some of those whose time has passed.
  func expire(_ reader: inout ByteReader, _ store: Store) throws(PrepareFailure) -> Reply {
    guard let elapsed = number(&reader, as: UInt32.self), reader.isAtEnd else { return .malformed }
    let clock = totals.idempotency.clock + UInt64(elapsed)
    room.staging.idempotency.clock = clock
    let due = try entries(
      IdempotencyRecord.expiryKind, through: Timestamp(clock), max: TableLimits.expireStepsMax, store)
    var bytes = 0
    for expiry in due.entries {
      guard bytes < TableLimits.partBytesMax / 2 else { return .expired(isFinished: false) }
      try forget(expiry, store)
      // A tree that is put together of ranges of several moments may have none for it, or two expiries of one.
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
      preconditionFailure("a record is what its key says")
    }
    return (entry, record)
  }

  /// As this command sees it.
  func entry(_ key: [UInt8], _ store: Store) throws(PrepareFailure) -> Entry? {
    let value = try key.withBytes { (key) throws(PrepareFailure) -> [UInt8]? in
      if let step = room.staging.step(key) { return step.value.map { Array(room.staging.bytes[$0]) } }
      do throws(PageMissing) { return try store.getToWrite(shard, key).map { Array($0) } } catch {
        throw .missing(error)
      }
    }
    return value.map { Entry(key: key, value: $0) }
  }

  /// The expiry of what was there stays where it is, and is moved when it comes: a write to a slot changes one entry, not three.
  func rememberUntilExpired(_ entry: Entry, inPlaceOf old: Entry?, _ store: Store) throws(PrepareFailure) {
    try remember(entry, inPlaceOf: old, store)
    if old == nil { try rememberExpiry(of: entry, store) }
  }

  /// An expiry that is not where the entry says finds nothing when it comes.
  func forgetWithExpiry(_ kept: Entry, _ store: Store) throws(PrepareFailure) {
    try forget(kept, store)
    if let expiry = try entry(kept.expiryKey, store) { try forget(expiry, store) }
  }

  private func rememberExpiry(of kept: Entry, _ store: Store) throws(PrepareFailure) {
    let expiry = Entry(key: kept.expiryKey, value: kept.key)
    try remember(expiry, inPlaceOf: try entry(expiry.key, store), store)
  }

  func remember(_ entry: Entry, inPlaceOf old: Entry?, _ store: Store) throws(PrepareFailure) {
    try note(entry.key, old: old?.hash, store) { $0.append(contentsOf: entry.value) }
    room.staging.idempotency.bytes += UInt64(entry.byteCount)
    room.staging.idempotency.bytes -= UInt64(old?.byteCount ?? 0)
  }

  func forget(_ entry: Entry, _ store: Store) throws(PrepareFailure) {
    try remove(entry, store)
    room.staging.idempotency.bytes -= UInt64(entry.byteCount)
  }
}
