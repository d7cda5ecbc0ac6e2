import FSPrimitives
import FSSchema
import FSStore

/// Writes a shard's participants, intents, table locks and transaction records, and keeps `TransactionTotals` equal to
/// them. It also expires the records, and owns the horizon below which they are forgotten.
struct TransactionEntryWriter {
  let area: StagingArea

  func save(_ participant: Participant) throws(PrepareFailure) {
    try set(TransactionKey.participant(participant.id.begin), to: participant.isFinished ? nil : participant.encoded)
  }

  /// Stages a change to a transaction entry; nil removes it. Returns the old value.
  @discardableResult
  func set(_ key: [UInt8], to value: [UInt8]?) throws(PrepareFailure) -> [UInt8]? {
    let old = try area.entry(key)
    if let value {
      try area.stageMetadata(key, old: old?.hash) { $0.append(contentsOf: value) }
      area.buffers.staging.transactions.count(key: key, valueBytes: value.count)
    } else if let old {
      try area.remove(old)
    }
    if let old { area.buffers.staging.transactions.count(key: key, valueBytes: old.value.count, isRemoved: true) }
    return old?.value
  }

  // MARK: Records

  func record(_ id: TransactionID, committedAt: Timestamp?) throws(PrepareFailure) {
    let record = TransactionRecord(committedAt: committedAt, clock: area.totals.history.clock)
    try set(TransactionKey.record(id), to: record.encoded)
  }

  /// Removes the oldest records that have reached their retention time, but none of a transaction that began at or
  /// after the oldest active one. The horizon then rejects their transactions' late requests.
  func expireRecords(_ reader: inout ByteReader) throws(PrepareFailure) -> CommandResult {
    guard let retention = try? reader.read(UInt32.self), let oldestActive = try? reader.read(UInt64.self),
      let countMax = try? reader.read(UInt16.self), countMax <= TransactionLimits.expiredRecordsMax, reader.isAtEnd
    else { return .malformed }
    // A merge may already have copied the horizon.
    guard !area.span.isFrozen else { return .recordsExpired(isFinished: true) }
    area.buffers.staging.isBatch = true
    var count = 0
    var horizon = Timestamp.zero
    for entry in try area.firstEntries(
      from: TransactionKey.horizon + [0], withPrefix: TransactionKey.horizon, max: Int(countMax))
    {
      let begin = entry.key.withBytes { TransactionID(bytes: $0.rest(1)).begin }
      guard let record = entry.value.withBytes({ TransactionRecord($0) }), begin.rawValue < oldestActive,
        record.clock + UInt64(retention) <= area.totals.history.clock
      else { break }
      try set(entry.key, to: nil)
      count += 1
      horizon = begin
    }
    if count > 0 { try raiseRecordHorizon(to: horizon) }
    return .recordsExpired(isFinished: count < countMax)
  }

  func raiseRecordHorizon(to timestamp: Timestamp) throws(PrepareFailure) {
    let old: UInt64 = try area.entry(TransactionKey.horizon)?.value.withBytes { $0.littleEndian(0) } ?? 0
    var value: [UInt8] = []
    value.appendLittleEndian(max(old, timestamp.rawValue))
    try set(TransactionKey.horizon, to: value)
  }

  /// Adopts a record or the horizon from a shard that is being merged into this one. A commit overrides an abort,
  /// which a status query leaves in every shard but the one that decided.
  func absorbTransactionRecord(_ entry: TreeEntry) throws(PrepareFailure) {
    guard var new = entry.value.withBytes({ TransactionRecord($0) }) else {
      return try raiseRecordHorizon(to: Timestamp(entry.value.withBytes { $0.littleEndian(0) }))
    }
    if new.committedAt == nil, try area.entry(entry.key) != nil { return }
    new.clock = area.totals.history.clock
    try set(entry.key, to: new.encoded)
  }
}
