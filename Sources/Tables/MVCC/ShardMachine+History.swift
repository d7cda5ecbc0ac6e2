import FSPrimitives
import FSSchema
import FSStore

// Retention and garbage collection of replaced and deleted row versions.
//
// Age is measured on the shard's replicated clock, which `advance` commands move, so every replica drops the same
// versions at the same log position. Each advance closes the open chunk and then works on the oldest chunk that is due.
// It removes that chunk's tombstones a bounded number at a time, and then all its versions at once. The horizon is
// raised first, so reads never reach dropped versions.

extension ShardMachine {
  /// Decides whether to retain the version that a write replaces. A value written by the same command is not retained;
  /// the new value inherits its link to the previous version.
  func displace(_ found: Found?, _ version: Timestamp) -> (previous: UInt16, retained: RetainedVersion?) {
    guard let found else { return (StoredValue.noPrevious, nil) }
    guard case .tree(let stored) = found.stored else { return (found.previous, nil) }
    guard buffers.staging.history.isRetained else { return (StoredValue.noPrevious, nil) }
    let retained = buffers.staging.retain(stored, until: version)
    return (retained.ordinal, retained)
  }

  /// Stages the deletion of an existing row. If an old version is retained, also stages two tombstones: one by key for
  /// snapshot reads, and one by time for garbage collection.
  func delete(
    _ stateKey: UnsafeRawBufferPointer, _ found: Found, _ version: Timestamp, _ store: Store
  ) throws(PrepareFailure) {
    let (previous, retained) = displace(found, version)
    try buffers.staging.delete(stateKey, old: found.hash, retaining: retained, shard: shard, store: store)
    try capture(stateKey, at: version, store)
    guard previous != StoredValue.noPrevious else { return }
    var key: [UInt8] = []
    HistoryKey.appendDeleted(stateKey, version, to: &key)
    try stageMetadata(key, store) { $0.appendLittleEndian(previous) }
    key.removeAll(keepingCapacity: true)
    HistoryKey.appendDeletion(version, previous, to: &key)
    try stageMetadata(key, store) { $0.append(contentsOf: stateKey) }
  }

  /// Stages the tombstones of a write at `timestamp` that the later command `version` has applied.
  func stageLateTombstones(
    _ stateKey: UnsafeRawBufferPointer, at timestamp: Timestamp, retainedBy version: Timestamp, _ ordinal: UInt16,
    _ store: Store
  ) throws(PrepareFailure) {
    var byTime = Entry(key: [], value: [])
    HistoryKey.appendDeletion(version, ordinal, to: &byTime.key)
    HistoryKey.appendDeleted(stateKey, timestamp, to: &byTime.value)
    try stageTombstones(byTime, store)
  }

  private func stageTombstones(_ byTime: Entry, _ store: Store) throws(PrepareFailure) {
    for entry in [tombstoneByKey(byTime), byTime] {
      try stageMetadata(entry.key, store) { $0.append(contentsOf: entry.value) }
    }
  }

  /// Derives a tombstone by key from its tombstone by time.
  private func tombstoneByKey(_ byTime: Entry) -> Entry {
    let version = Timestamp(byTime.key.withBytes { $0.bigEndian(1) })
    var byKey = Entry(key: [], value: byTime.key.suffix(2).reversed())
    if byTime.value[0] == HistoryKey.deletedKind {
      byKey.key = byTime.value
      byKey.value.appendLittleEndian(version.rawValue)
    } else {
      byTime.value.withBytes { HistoryKey.appendDeleted($0, version, to: &byKey.key) }
    }
    return byKey
  }

  /// Adopts a retained version or a tombstone by time from a shard that is being merged into this one. Both shards have
  /// the entries from before their split, and those below the horizon are not needed.
  func absorbHistory(_ new: Entry, _ store: Store) throws(PrepareFailure) {
    let version = Timestamp(new.key.withBytes { $0.bigEndian(1) })
    guard totals.history.isRetained, version > totals.history.horizon, try entry(new.key, store) == nil else { return }
    guard new.key[0] == HistoryKey.retainedKind else {
      if try entry(tombstoneByKey(new).key, store) == nil { try stageTombstones(new, store) }
      return
    }
    try stageMetadata(new.key, store) { $0.append(contentsOf: new.value) }
    guard let closed = try chunk(covering: version, store), var chunk = closed.value.withBytes({ HistoryChunk($0) })
    else { return buffers.staging.history.count(new.hash, bytes: new.byteCount) }
    (chunk.records, chunk.bytes) = (chunk.records + 1, chunk.bytes + UInt64(new.byteCount))
    chunk.hash &+= new.hash
    buffers.staging.history.records += 1
    buffers.staging.history.bytes += UInt64(new.byteCount)
    try stageMetadata(closed.key, old: closed.hash, store) { chunk.append(to: &$0) }
  }

  /// Returns the closed chunk that counts the versions retained at `version`, or nil if the open chunk does.
  private func chunk(covering version: Timestamp, _ store: Store) throws(PrepareFailure) -> Entry? {
    var start: [UInt8] = []
    HistoryKey.appendChunk(version, to: &start)
    let key = try staging { () throws(PageMissing) -> [UInt8]? in
      let cursor = try store.cursor(shard)
      return try cursor.seek(atOrAfter: start) ? Array(try cursor.key()) : nil
    }
    guard let key, key[0] == HistoryKey.chunkKind else { return nil }
    return try entry(key, store)
  }

  func stageMetadata(
    _ key: [UInt8], old: UInt64? = nil, _ store: Store, _ append: (inout [UInt8]) -> Void
  ) throws(PrepareFailure) {
    let start = buffers.staging.appendRawValue(append)
    try key.withBytes { (key) throws(PrepareFailure) in
      try buffers.staging.put(key, valueStart: start, old: old, isRow: false, shard: shard, store: store)
    }
  }

  // MARK: Garbage collection

  func advance(
    _ reader: inout ByteReader, _ version: Timestamp, _ store: Store
  ) throws(PrepareFailure) -> CommandResult {
    guard let elapsed = number(&reader, as: UInt32.self), let retention = number(&reader, as: UInt32.self),
      let pinnedElsewhere = number(&reader, as: UInt64.self), reader.isAtEnd
    else { return .malformed }
    buffers.staging.history.clock += UInt64(min(elapsed, TableLimits.advanceMax))
    let remotePin = pinnedElsewhere == 0 ? nil : Timestamp(pinnedElsewhere)
    let pinned = try expirePins(retaining: retention > 0, remotePin, version, store)
    try expireSubscription(version, store)
    let isClosed = try closeChunk(version, store)
    let isFinished = try dropOldest(UInt64(retention), pinned, store)
    buffers.staging.isHistoryUnfinished = !isFinished || (isClosed && !buffers.staging.history.isRetained)
    return .advanced(isFinished: !buffers.staging.isHistoryUnfinished)
  }

  private func closeChunk(_ version: Timestamp, _ store: Store) throws(PrepareFailure) -> Bool {
    let history = buffers.staging.history
    guard history.open.records > 0 else { return false }
    var key: [UInt8] = []
    HistoryKey.appendChunk(version, to: &key)
    try stageMetadata(key, store) { HistoryChunk(clock: history.clock, history.open).append(to: &$0) }
    buffers.staging.history.open = HistoryTotals.Open()
    return true
  }

  /// Collects from the oldest chunk if it is due and no pinned snapshot can see its versions. Returns true if nothing
  /// more is due.
  private func dropOldest(
    _ retention: UInt64, _ pinned: Timestamp?, _ store: Store
  ) throws(PrepareFailure) -> Bool {
    guard let oldest = try first(HistoryKey.chunkKind, store) else { return true }
    guard let end = oldest.key.withBytes({ HistoryKey.version($0, of: HistoryKey.chunkKind) }),
      let chunk = oldest.value.withBytes({ HistoryChunk($0) })
    else { preconditionFailure("a chunk key must hold a valid history chunk") }
    guard chunk.clock + retention <= buffers.staging.history.clock, end <= pinned ?? end,
      !buffers.staging.history.isHeld
    else {
      return true
    }
    buffers.staging.history.horizon = max(buffers.staging.history.horizon, end)
    guard try dropDeletions(through: end, store) else { return false }
    try dropRetained(through: end, chunk, store)
    try remove(oldest, store)
    return false
  }

  /// Removes both tombstones of a bounded number of deletions. Returns true if none remain.
  private func dropDeletions(through end: Timestamp, _ store: Store) throws(PrepareFailure) -> Bool {
    let found = try entries(HistoryKey.deletionKind, through: end, max: TableLimits.advanceStepsMax, store)
    for entry in found.entries {
      try remove(tombstoneByKey(entry), store)
      try remove(entry, store)
    }
    return found.isAll
  }

  /// Removes a chunk's versions. They are contiguous, so one range deletion removes any number of them.
  private func dropRetained(through end: Timestamp, _ chunk: HistoryChunk, _ store: Store) throws(PrepareFailure) {
    var upper: [UInt8] = []
    HistoryKey.appendRetained(Timestamp(end.rawValue + 1), 0, to: &upper)
    try buffers.staging.dropRange(
      from: [HistoryKey.retainedKind], to: upper, (chunk.records, chunk.bytes, chunk.hash), shard: shard, store: store)
    buffers.staging.history.records -= chunk.records
    buffers.staging.history.bytes -= chunk.bytes
  }

  func remove(_ entry: Entry, _ store: Store) throws(PrepareFailure) {
    try entry.key.withBytes { (key) throws(PrepareFailure) in
      try buffers.staging.delete(key, old: entry.hash, isRow: false, shard: shard, store: store)
    }
  }

  // MARK: Finding old entries

  struct Entry {
    var key: [UInt8]
    var value: [UInt8]

    var byteCount: Int { key.count + value.count }
    var hash: UInt64 { key.withBytes { key in value.withBytes { entryHash(key: key, value: $0) } } }
  }

  private func first(_ kind: UInt8, _ store: Store) throws(PrepareFailure) -> Entry? {
    try entries(kind, through: Timestamp(.max), max: 1, store).entries.first
  }

  /// Returns the oldest entries, through `end`, of a kind whose keys begin with a version. Their total size is limited
  /// to about one maximum-size row.
  func entries(
    _ kind: UInt8, through end: Timestamp, max count: Int, _ store: Store
  ) throws(PrepareFailure) -> (entries: [Entry], isAll: Bool) {
    var result: [Entry] = []
    var bytes = 0
    do throws(PageMissing) {
      let cursor = try store.cursor(shard)
      var isOn = try [kind].withBytes { (key) throws(PageMissing) in try cursor.seek(atOrAfter: key) }
      while isOn {
        let key = try cursor.key()
        guard let version = HistoryKey.version(key, of: kind), version <= end else { break }
        guard result.count < count, bytes <= TableLimits.rowBytesMax else { return (result, false) }
        let entry = Entry(key: Array(key), value: Array(try cursor.value()))
        bytes += entry.byteCount
        result.append(entry)
        isOn = try cursor.next()
      }
    } catch { throw .missing(error) }
    return (result, true)
  }
}
