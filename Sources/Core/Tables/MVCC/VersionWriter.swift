import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

/// Writes and deletes rows, and moves the versions that they replace into the MVCC history. It owns the links between a
/// row's versions, and the tombstones. `HistoryCollector` removes them later.
struct VersionWriter {
  let area: StagingArea

  private var changeIndex: ChangeCapture { ChangeCapture(area: area) }

  /// A new version of a row whose header has been staged.
  struct Replacement {
    fileprivate let valueStart: Int
    fileprivate let oldHash: UInt64?
    fileprivate let retained: RetainedVersion?
    fileprivate let cutsChain: Bool
  }

  /// Stages the header of a row's new value. The caller appends the row to the staging buffers, and then calls `finishPut`.
  @inline(__always) func beginPut(replacing found: FoundRow?, _ version: Timestamp) -> Replacement {
    let (previous, retained) = displace(found, version)
    var cutsChain = false
    if let found, retained != nil {
      cutsChain = area.totals.history.cutsChain(after: found.version, previous: found.previous, hash: found.hash)
    }
    let start = area.buffers.staging.beginValue(version, previous: cutsChain ? StoredValue.noPrevious : previous)
    return Replacement(valueStart: start, oldHash: found?.hash, retained: retained, cutsChain: cutsChain)
  }

  /// Stages the put of the value that `beginPut` has begun.
  @inline(__always) func finishPut(_ new: Replacement, at stateKey: UnsafeRawBufferPointer, _ version: Timestamp)
    throws(PrepareFailure)
  {
    try area.put(stateKey, valueStart: new.valueStart, old: new.oldHash, retaining: new.retained)
    if new.cutsChain, let retained = new.retained { try stageTombstones(stateKey, version, retained.ordinal) }
  }

  /// Decides whether to retain the version that a write replaces. A value written by the same command is not retained;
  /// the new value inherits its link to the previous version.
  private func displace(_ found: FoundRow?, _ version: Timestamp) -> (previous: UInt16, retained: RetainedVersion?) {
    guard let found else { return (StoredValue.noPrevious, nil) }
    guard case .tree(let stored) = found.stored else { return (found.previous, nil) }
    guard area.history.isRetained else { return (StoredValue.noPrevious, nil) }
    let retained = area.buffers.staging.retain(stored, until: version)
    return (retained.ordinal, retained)
  }

  /// Stages the deletion of an existing row. If an old version is retained, also stages two tombstones: one by key for
  /// snapshot reads, and one by time for garbage collection.
  func delete(_ stateKey: UnsafeRawBufferPointer, _ found: FoundRow, _ version: Timestamp) throws(PrepareFailure) {
    let (previous, retained) = displace(found, version)
    try area.delete(stateKey, old: found.hash, retaining: retained)
    try changeIndex.capture(stateKey, at: version)
    if previous != StoredValue.noPrevious { try stageTombstones(stateKey, version, previous) }
  }

  /// Stages the tombstones of a chain that the command `version` ends.
  private func stageTombstones(_ stateKey: UnsafeRawBufferPointer, _ version: Timestamp, _ ordinal: UInt16)
    throws(PrepareFailure)
  {
    try HistoryKey.withDeleted(stateKey, version) { (byKey) throws(PrepareFailure) in
      try area.stageMetadata(byKey) { $0.appendLittleEndian(ordinal) }
    }
    try stageTombstoneByTime(version, ordinal, value: stateKey)
  }

  /// Writes or deletes a row with a version that is older than the command. The history is ordered by command, so the
  /// version that it replaces is linked through a tombstone. Returns that version's size.
  ///
  /// The bytes must not point into the store. Without `mayBeStaged`, the command has not changed the row before.
  func writeLate(
    _ key: UnsafeRawBufferPointer, _ row: UnsafeRawBufferPointer?, etag: Timestamp? = nil, mayBeStaged: Bool = true,
    at timestamp: Timestamp, _ version: Timestamp
  ) throws(PrepareFailure) -> Int {
    let found = mayBeStaged ? try area.find(key) : try area.findApplied(key)
    var retained = RetainedVersion?.none
    var oldBytes = 0
    if let found, found.version != timestamp, case .tree(let stored) = found.stored {
      oldBytes = stored.count
      if area.history.isRetained { retained = area.buffers.staging.retain(stored, until: version) }
    }
    if let row {
      let start = area.buffers.staging.beginValue(
        timestamp, previous: etag == nil ? StoredValue.noPrevious : StoredValue.hasOrigin)
      if let etag { _ = area.buffers.staging.appendRawValue { $0.appendLittleEndian(etag.rawValue) } }
      area.buffers.staging.appendValue(row)
      try area.put(key, valueStart: start, old: found?.hash, retaining: retained, mayUseReserve: true)
    } else if let found {
      try area.delete(key, old: found.hash, retaining: retained)
    }
    if row != nil || found != nil { try changeIndex.capture(key, at: timestamp) }
    #if PLANTED_BUGS
      if PlantedBug.lateVersionUnlinked.isPlanted { return oldBytes }
    #endif
    if let retained { try stageLateTombstones(key, at: timestamp, retainedBy: version, retained.ordinal) }
    return oldBytes
  }

  /// Stages the tombstones of a write at `timestamp` that the later command `version` has applied.
  private func stageLateTombstones(
    _ stateKey: UnsafeRawBufferPointer, at timestamp: Timestamp, retainedBy version: Timestamp, _ ordinal: UInt16
  ) throws(PrepareFailure) {
    try HistoryKey.withDeleted(stateKey, timestamp) { (byKey) throws(PrepareFailure) in
      try area.stageMetadata(byKey) { value in
        value.appendLittleEndian(ordinal)
        value.appendLittleEndian(version.rawValue)
      }
      try stageTombstoneByTime(version, ordinal, value: byKey)
    }
  }

  private func stageTombstoneByTime(_ version: Timestamp, _ ordinal: UInt16, value: UnsafeRawBufferPointer)
    throws(PrepareFailure)
  {
    try withTemporaryBytes(bytesMax: HistoryKey.byTimeBytes) {
      HistoryKey.write(HistoryKey.deletionKind, version, ordinal, to: &$0)
    } do: { (key) throws(PrepareFailure) in
      try area.stageMetadata(key) { $0.appendBytes(value) }
    }
  }

  private func stageTombstones(_ byTime: TreeEntry) throws(PrepareFailure) {
    for entry in [byTime.tombstoneByKey, byTime] {
      try area.stageMetadata(entry.key) { $0.append(contentsOf: entry.value) }
    }
  }

  // MARK: Merges

  /// Adopts a retained version or a tombstone by time from a shard that is being merged into this one. Both shards have
  /// the entries from before their split, and those below the horizon are not needed.
  func absorbHistory(_ new: TreeEntry) throws(PrepareFailure) {
    let version = Timestamp(new.key.withBytes { $0.bigEndian(1) })
    guard area.totals.history.isRetained, version > area.totals.history.horizon, try area.entry(new.key) == nil else {
      return
    }
    guard new.key[0] == HistoryKey.retainedKind else {
      if try area.entry(new.tombstoneByKey.key) == nil { try stageTombstones(new) }
      return
    }
    try area.stageMetadata(new.key) { $0.append(contentsOf: new.value) }
    guard let closed = try chunk(covering: version), var chunk = closed.value.withBytes({ HistoryChunk($0) })
    else { return area.history.count(new.hash, bytes: new.byteCount) }
    chunk.records += 1
    chunk.bytes += UInt64(new.byteCount)
    chunk.hash &+= new.hash
    area.history.records += 1
    area.history.bytes += UInt64(new.byteCount)
    try area.stageMetadata(closed.key, old: closed.hash) { chunk.append(to: &$0) }
  }

  /// Returns the closed chunk that counts the versions retained at `version`, or nil if the open chunk does.
  private func chunk(covering version: Timestamp) throws(PrepareFailure) -> TreeEntry? {
    var start: [UInt8] = []
    HistoryKey.appendChunk(version, to: &start)
    let key = try staging { () throws(PageMissing) -> [UInt8]? in
      let cursor = try area.applied.cursor()
      return try cursor.seek(atOrAfter: start) ? Array(try cursor.key()) : nil
    }
    guard let key, key[0] == HistoryKey.chunkKind else { return nil }
    return try area.entry(key)
  }
}

extension TreeEntry {
  /// The tombstone by key that belongs to this tombstone by time.
  var tombstoneByKey: TreeEntry {
    let version = Timestamp(key.withBytes { $0.bigEndian(1) })
    var byKey = TreeEntry(key: [], value: key.suffix(2).reversed())
    if value[0] == HistoryKey.deletedKind {
      byKey.key = value
      byKey.value.appendLittleEndian(version.rawValue)
    } else {
      value.withBytes { HistoryKey.appendDeleted($0, version, to: &byKey.key) }
    }
    return byKey
  }
}
