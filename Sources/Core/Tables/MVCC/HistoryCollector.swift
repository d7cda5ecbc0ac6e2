import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

/// Garbage collection of replaced and deleted row versions. It owns the history clock and the history chunks.
///
/// Age is measured on the shard's replicated clock, which `advance` commands move, so every replica drops the same
/// versions at the same log position. Each advance closes the open chunk and then works on the oldest chunk that is due.
/// It removes that chunk's tombstones a bounded number at a time, and then all its versions at once. The horizon is
/// raised first, so reads never reach dropped versions.
struct HistoryCollector {
  let area: StagingArea

  private var pins: PinCommands { PinCommands(area: area) }
  private var subscriptions: SubscriptionCommands { SubscriptionCommands(area: area) }

  func advance(_ reader: inout ByteReader, _ version: Timestamp) throws(PrepareFailure) -> CommandResult {
    guard let elapsed = try? reader.read(UInt32.self), let retention = try? reader.read(UInt32.self),
      let pinnedElsewhere = try? reader.read(UInt64.self)
    else { return .malformed }
    if !reader.isAtEnd {
      guard (try? reader.read(UInt8.self)) == 1, reader.isAtEnd else { return .malformed }
      area.history.cutsChains = true
    }
    area.history.clock += UInt64(min(elapsed, TableLimits.advanceMax))
    let remotePin = pinnedElsewhere == 0 ? nil : Timestamp(pinnedElsewhere)
    let pinned = try pins.expirePins(retaining: retention > 0, remotePin, version)
    try subscriptions.expireSubscription(version)
    let hasClosedChunk = try closeChunk(version)
    let isFinished = try dropOldest(UInt64(retention), pinned)
    area.buffers.staging.isHistoryUnfinished = !isFinished || (hasClosedChunk && !area.history.isRetained)
    return .advanced(isFinished: !area.buffers.staging.isHistoryUnfinished)
  }

  private func closeChunk(_ version: Timestamp) throws(PrepareFailure) -> Bool {
    let history = area.history
    guard history.open.records > 0 else { return false }
    var key: [UInt8] = []
    HistoryKey.appendChunk(version, to: &key)
    try area.stageMetadata(key) { HistoryChunk(clock: history.clock, history.open).append(to: &$0) }
    area.history.open = HistoryTotals.Open()
    return true
  }

  /// Collects from the oldest chunk if it is due and no pinned snapshot can see its versions. Returns true if nothing
  /// more is due.
  private func dropOldest(_ retention: UInt64, _ pinned: Timestamp?) throws(PrepareFailure) -> Bool {
    guard let oldest = try first(HistoryKey.chunkKind) else { return true }
    guard let end = oldest.key.withBytes({ HistoryKey.version($0, of: HistoryKey.chunkKind) }),
      let chunk = oldest.value.withBytes({ HistoryChunk($0) })
    else { preconditionFailure("a chunk key must hold a valid history chunk") }
    guard chunk.clock + retention <= area.history.clock, end <= pinned ?? end,
      !area.history.isHeld
    else { return true }
    area.history.horizon = max(area.history.horizon, end)
    guard try dropDeletions(through: end) else { return false }
    try dropRetained(through: end, chunk)
    try area.remove(oldest)
    return false
  }

  /// Removes both tombstones of a bounded number of deletions. Returns true if none remain.
  private func dropDeletions(through end: Timestamp) throws(PrepareFailure) -> Bool {
    let found = try area.entries(HistoryKey.deletionKind, through: end, max: TableLimits.advanceStepsMax)
    try found.entries.visit { (key, value) throws(PrepareFailure) in
      let version = Timestamp(key.bigEndian(1))
      let ordinal: UInt16 = key.bigEndian(9)
      if value[0] == HistoryKey.deletedKind {
        try removeTombstone(value, ordinal: ordinal, retainedBy: version)
      } else {
        try HistoryKey.withDeleted(value, version) { (byKey) throws(PrepareFailure) in
          try removeTombstone(byKey, ordinal: ordinal, retainedBy: nil)
        }
      }
      try area.delete(key, old: entryHash(key: key, value: value), isRow: false)
      return true
    }
    return found.isAll
  }

  /// Removes a tombstone by key without reading it. Only that of a late write names the command that has retained the version.
  private func removeTombstone(_ key: UnsafeRawBufferPointer, ordinal: UInt16, retainedBy version: Timestamp?)
    throws(PrepareFailure)
  {
    try withTemporaryBytes(bytesMax: 10) { value in
      value.write(ordinal)
      if let version { value.write(version.rawValue) }
    } do: { (value) throws(PrepareFailure) in
      try area.delete(key, old: entryHash(key: key, value: value), isRow: false)
    }
  }

  /// Removes a chunk's versions. They are contiguous, so one range deletion removes any number of them.
  private func dropRetained(through end: Timestamp, _ chunk: HistoryChunk) throws(PrepareFailure) {
    var upper: [UInt8] = []
    HistoryKey.appendRetained(Timestamp(end.rawValue + 1), 0, to: &upper)
    try area.dropRange(from: [HistoryKey.retainedKind], to: upper, (chunk.records, chunk.bytes, chunk.hash))
    area.history.records -= chunk.records
    area.history.bytes -= chunk.bytes
  }

  private func first(_ kind: UInt8) throws(PrepareFailure) -> TreeEntry? {
    try area.entries(kind, through: Timestamp(.max), max: 1).entries.copied.first
  }
}
