import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

/// The first byte of an intent. It says what happens to the row, and in which mode the intent locks the row.
enum IntentTag {
  /// A `ChangeNote` may follow.
  static var delete: UInt8 { 0 }
  /// A `ReplicatedRow` follows.
  static var replicated: UInt8 { 2 }
  private static var modeOffset: UInt8 { 0x10 }

  /// A row follows.
  static func put(_ mode: LockMode) -> UInt8 { mode == .update ? 1 : modeOffset + mode.rawValue }

  /// Returns nil for an invalid tag.
  static func mode(of tag: UInt8) -> LockMode? { tag <= replicated ? .update : LockMode(rawValue: tag &- modeOffset) }
}

/// Stores and resolves the intents on single rows (Docs/Decisions/0105). TransactionEntries.swift has their layout.
///
/// A command handles hundreds of rows in key order. It allocates nothing for a row, and looks up no staged change unless a row
/// occurs twice. The store finds each entry beside the previous one of its kind (`SlotHints`).
struct RowIntents {
  let area: StagingArea

  private var versions: VersionWriter { VersionWriter(area: area) }
  private var replicatedRows: ReplicatedRowWriter { ReplicatedRowWriter(area: area) }

  // MARK: Storing

  /// Returns the conflict if a row is not the version that the transaction saw, or another transaction writes it. Of replicated
  /// rows, only the anchor's version counts.
  func conflict(with request: WriteRequest, of id: TransactionID) throws(PageMissing) -> Conflict? {
    let others = try WriterSearch(rowCount: request.rows.count, besides: id, in: area.applied)
    for write in request.rows {
      if let other = try others.writer(of: write.key) {
        return Conflict(.beingChanged, key: write.key, other: other.id)
      }
      if write.takesLock,
        let conflict = try StoredLockLookup(area.applied)?.conflict(withDeferredLockOn: write.key, write.mode, of: id)
      {
        return conflict
      }
      guard !request.isReplicated || write.key == request.anchor else { continue }
      let latest = try area.applied.getInOrder(write.key).map { StoredValue.version($0) }
      guard latest == write.version else { return Conflict(.changed, key: write.key, committedAt: latest) }
    }
    return nil
  }

  /// Stages the request's intents, and counts those in `own` that it did not have yet. The command must not have staged any.
  func store(_ request: WriteRequest, for own: inout Participant) throws(PrepareFailure) {
    var added: (first: Int, last: Int)?
    var count: UInt64 = 0
    for index in request.rows.indices {
      guard try store(request.rows[index], isReplicated: request.isReplicated, own.id.begin) else { continue }
      added = (added?.first ?? index, index)
      count += 1
    }
    guard let added else { return }
    // The keys ascend, so these two extend the participant's range as all of them would.
    own.cover(request.rows[added.first].key)
    own.cover(request.rows[added.last].key)
    own.intents += count
  }

  /// Returns false if the intent replaces one from an earlier copy of the request.
  private func store(_ write: RowWrite, isReplicated: Bool, _ begin: Timestamp) throws(PrepareFailure) -> Bool {
    let isReplicatedRow = isReplicated && write.row != nil
    let tag = isReplicatedRow ? IntentTag.replicated : write.storesRow ? IntentTag.put(write.mode) : IntentTag.delete
    var isNew = true
    try write.key.withBytes { (row) throws(PrepareFailure) in
      try TransactionKey.withIntent(row, begin, write.generation) { (key) throws(PrepareFailure) in
        let old = try area.appliedValue(key).map { (hash: entryHash(key: key, value: $0), bytes: $0.count) }
        let start = area.buffers.staging.appendRawValue { bytes in
          bytes.appendLittleEndian(tag)
          write.row?.withBytes { bytes.appendBytes($0) }
        }
        try put(key, valueStart: start, old: old?.hash)
        guard let old else { return }
        area.buffers.staging.transactions.count(key: key, valueBytes: old.bytes, isRemoved: true)
        isNew = false
      }
      guard isNew else { return }
      try TransactionKey.withListed(row, begin, write.generation) { (key) throws(PrepareFailure) in
        try put(key, valueStart: area.buffers.staging.bytes.count, old: nil)
      }
    }
    return isNew
  }

  private func put(_ key: UnsafeRawBufferPointer, valueStart: Int, old: UInt64?) throws(PrepareFailure) {
    let valueBytes = area.buffers.staging.bytes.count - valueStart
    try area.put(key, valueStart: valueStart, old: old, isRow: false)
    area.buffers.staging.transactions.count(key: key, valueBytes: valueBytes)
  }

  // MARK: Resolving

  /// Applies or discards the participant's first intents, oldest generation first. It stops after `countMax` of them, or once it
  /// has handled `TableLimits.partBytesMax` bytes. The command must not have staged a change of a row or an intent.
  func resolve(of own: inout Participant, countMax: Int, _ version: Timestamp) throws(PrepareFailure) {
    let begin = own.id.begin
    let committedAt = own.committedAt
    let discarded = own.discarded
    let hasRuns = own.hasRuns
    var count: UInt64 = 0
    var bytes = 0
    var intent: [UInt8] = []
    var previous = UnsafeRawBufferPointer(start: nil, count: 0)
    // The rows of one generation ascend, but the next generation may have the same rows again.
    var mayRepeatRows = false
    let list = TransactionKey.list(begin)
    try area.firstEntries(from: list, withPrefix: list, max: countMax).visit { (listed, empty) throws(PrepareFailure) in
      guard bytes < TableLimits.partBytesMax else { return false }
      let (row, generation) = TransactionKey.decodeListed(listed)
      try TransactionKey.withIntent(row, begin, generation) { (key) throws(PrepareFailure) in
        guard let value = try area.appliedValue(key) else { preconditionFailure("a listed intent exists") }
        intent.removeAll(keepingCapacity: true)
        intent.appendBytes(value)
        try remove(key, value)
      }
      try remove(listed, empty)
      count += 1
      bytes += row.count + intent.count
      if row.order(previous) <= 0 { mayRepeatRows = true }
      previous = row
      guard let committedAt, discarded.isEmpty || !discarded.covers(generation) else { return true }
      if hasRuns { count += try RunResolver(area: area).removeIntents(on: row, of: begin, before: generation) }
      bytes += try intent.withBytes { (intent) throws(PrepareFailure) in
        try apply(intent, to: row, mayBeStaged: mayRepeatRows, at: committedAt, version)
      }
      return true
    }
    own.intents -= count
  }

  private func remove(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) throws(PrepareFailure) {
    try area.delete(key, old: entryHash(key: key, value: value), isRow: false)
    area.buffers.staging.transactions.count(key: key, valueBytes: value.count, isRemoved: true)
  }

  /// Returns the size of the row's old version.
  private func apply(
    _ intent: UnsafeRawBufferPointer, to row: UnsafeRawBufferPointer, mayBeStaged: Bool, at timestamp: Timestamp,
    _ version: Timestamp
  ) throws(PrepareFailure) -> Int {
    guard intent[0] != IntentTag.replicated else {
      return try replicatedRows.writeReplicated(row, intent.rest(1), mayBeStaged: mayBeStaged, at: timestamp, version)
    }
    let new = intent[0] == IntentTag.delete ? nil : intent.rest(1)
    if new == nil, intent.count > 1 {
      try ChangeCapture(area: area).capture(note: intent.rest(1), on: row, at: timestamp)
    }
    return try versions.writeLate(row, new, mayBeStaged: mayBeStaged, at: timestamp, version)
  }
}
