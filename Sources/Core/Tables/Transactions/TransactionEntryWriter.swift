import FSEncoding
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

  /// Like `save`, for an unfinished participant that is known to be new.
  func add(_ participant: Participant) throws(PrepareFailure) {
    let key = TransactionKey.participant(participant.id.begin)
    let value = participant.encoded
    try area.stageMetadata(key) { $0.append(contentsOf: value) }
    area.buffers.staging.transactions.count(key: key, valueBytes: value.count)
  }

  /// Notes that all other participants have recorded a transaction's commit. Does nothing if the shard has no part in it.
  func forgetOthers(of id: TransactionID) throws(PrepareFailure) {
    guard let entry = try area.entry(TransactionKey.participant(id.begin)),
      var own = entry.value.withBytes({ Participant($0) }), own.id == id
    else { return }
    own.others = []
    guard own.isFinished else { return try save(own) }
    try area.remove(entry)
    area.buffers.staging.transactions.count(key: entry.key, valueBytes: entry.value.count, isRemoved: true)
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

  /// Like `record`, for a transaction that is known to have no record.
  func addRecord(_ id: TransactionID, committedAt: Timestamp) throws(PrepareFailure) {
    let record = TransactionRecord(committedAt: committedAt, clock: area.totals.history.clock)
    let start = area.buffers.staging.appendRawValue { record.append(to: &$0) }
    try TransactionKey.withRecord(id) { (key) throws(PrepareFailure) in
      try area.put(key, valueStart: start, old: nil, isRow: false)
      area.buffers.staging.transactions.count(key: key, valueBytes: TransactionRecord.byteCount)
    }
  }

  /// Removes the oldest records that have reached their retention time, but none of a transaction that began at or
  /// after the oldest active one. The horizon then rejects their transactions' late requests.
  func expireRecords(_ reader: inout ByteReader) throws(PrepareFailure) -> CommandResult {
    guard let retention = try? reader.read(UInt32.self), let oldestActive = try? reader.read(UInt64.self),
      let countMax = try? reader.read(UInt16.self), countMax <= TransactionLimits.expiredRecordsMax, reader.isAtEnd
    else { return .malformed }
    // A merge may already have copied the horizon.
    guard !area.span.isFrozen else { return .recordsExpired(isFinished: true) }
    let expired = try staging { () throws(PageMissing) in
      try expiredRecords(retention: UInt64(retention), oldestActive: oldestActive, countMax: UInt64(countMax))
    }
    if let last = expired.last {
      // The records are adjacent, so one range deletion removes them all.
      try area.dropRange(from: Self.firstRecordKey, to: TransactionKey.record(last) + [0], expired.sums)
      area.buffers.staging.transactions.records -= expired.sums.count
      area.buffers.staging.transactions.bytes -= expired.sums.bytes
      try raiseRecordHorizon(to: last.begin)
    }
    return .recordsExpired(isFinished: expired.sums.count < countMax)
  }

  /// Sorts after the horizon and the schema epoch, and before all records.
  private static let firstRecordKey = TransactionKey.schemaEpoch + [0]

  /// Returns the last of the oldest records that may be removed, and the totals of all of them.
  private func expiredRecords(retention: UInt64, oldestActive: UInt64, countMax: UInt64) throws(PageMissing)
    -> (last: TransactionID?, sums: (count: UInt64, bytes: UInt64, hash: UInt64))
  {
    var last: TransactionID?
    var sums = (count: UInt64(0), bytes: UInt64(0), hash: UInt64(0))
    let cursor = try area.applied.cursor()
    var isOn = try cursor.seek(atOrAfter: Self.firstRecordKey)
    while isOn, sums.count < countMax, try cursor.key()[0] == TransactionKey.recordKind {
      let (key, value) = try cursor.row()
      if TransactionKey.isEpochOfTable(key) { break }
      let id = TransactionID(bytes: key.rest(1))
      guard let record = TransactionRecord(value), id.begin.rawValue < oldestActive,
        record.clock + retention <= area.totals.history.clock
      else { break }
      last = id
      sums.count += 1
      sums.bytes += UInt64(key.count + value.count)
      sums.hash &+= entryHash(key: key, value: value)
      isOn = try cursor.next()
    }
    return (last, sums)
  }

  func raiseRecordHorizon(to timestamp: Timestamp) throws(PrepareFailure) {
    try raise(TransactionKey.horizon, to: timestamp)
  }

  func raiseSchemaEpoch(of table: TableID, to epoch: Timestamp) throws(PrepareFailure) {
    try raise(area.state.isShared ? TransactionKey.schemaEpoch(of: table) : TransactionKey.schemaEpoch, to: epoch)
  }

  /// Removes the epoch of a table that a shared shard has purged, if it has one.
  func removeSchemaEpoch(of table: TableID) throws(PrepareFailure) {
    try set(TransactionKey.schemaEpoch(of: table), to: nil)
  }

  private func raise(_ key: [UInt8], to timestamp: Timestamp) throws(PrepareFailure) {
    let old: UInt64 = try area.entry(key)?.value.withBytes { $0.littleEndian(0) } ?? 0
    var value: [UInt8] = []
    value.appendLittleEndian(max(old, timestamp.rawValue))
    try set(key, to: value)
  }

  /// Adopts a record, the horizon or the schema epoch from a shard that is being merged into this one. A commit overrides an abort,
  /// which a status query leaves in every shard but the one that decided.
  func absorbTransactionRecord(_ entry: TreeEntry) throws(PrepareFailure) {
    guard var new = entry.value.withBytes({ TransactionRecord($0) }) else {
      return try raise(entry.key, to: Timestamp(entry.value.withBytes { $0.littleEndian(0) }))
    }
    if new.committedAt == nil, try area.entry(entry.key) != nil { return }
    new.clock = area.totals.history.clock
    try set(entry.key, to: new.encoded)
  }
}
