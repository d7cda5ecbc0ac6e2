import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

/// Writes and trims the change index. It owns the entries of the index and `ChangeTotals`. A change is staged together
/// with the write that causes it.
struct ChangeCapture {
  let area: StagingArea

  /// A trim stops after the entry that takes it beyond this many bytes.
  private static let trimmedBytesMax: UInt64 = 256 << 10

  /// Adds the write of a row, which has just been staged, to the change index.
  @inline(__always) func capture(_ stateKey: UnsafeRawBufferPointer, at timestamp: Timestamp) throws(PrepareFailure) {
    if area.totals.changes.isCapturing { try stageChange(of: stateKey, at: timestamp) }
  }

  /// Whether the index needs the changes of rows that are committed at this timestamp.
  func capturesChanges(at timestamp: Timestamp) -> Bool {
    area.totals.changes.isCapturing && timestamp > area.totals.changes.completeAfter && !area.catalog.isSystemCatalog
  }

  private func stageChange(of stateKey: UnsafeRawBufferPointer, at timestamp: Timestamp) throws(PrepareFailure) {
    guard capturesChanges(at: timestamp) else { return }
    let after = area.buffers.staging.step(stateKey)?.value.map {
      area.buffers.staging.bytes[$0].withUnsafeBytes { Array(StoredValue.row($0)) }
    }
    // The tree is unchanged until the commit pass. A row of this timestamp was written by an earlier part of the change.
    let before = try staging { () throws(PageMissing) in
      try area.applied.get(stateKey).flatMap { StoredValue.version($0) == timestamp ? nil : Array($0) }
    }
    if let before { try setChange(ChangeKey.key(timestamp, stateKey, .before), to: before) }
    try setChange(ChangeKey.key(timestamp, stateKey, .after), to: after)
  }

  /// Adds the idempotency record of a write that has succeeded, so that a retry on a standby has no effect either.
  func capture(_ result: RecordedResult, of firstRow: UnsafeRawBufferPointer, at timestamp: Timestamp)
    throws(PrepareFailure)
  {
    guard area.totals.changes.isCapturing, timestamp > area.totals.changes.completeAfter, result.reply.isRowOutcome,
      result.reply.rejection(table: nil) == nil
    else { return }
    try setChange(ChangeKey.key(timestamp, firstRow, .record), to: CarriedRecord(result).encoded)
  }

  /// Adds a `ChangeNote` that is committed at this timestamp.
  @inline(never) func capture(note: UnsafeRawBufferPointer, on key: UnsafeRawBufferPointer, at timestamp: Timestamp)
    throws(PrepareFailure)
  {
    guard capturesChanges(at: timestamp) else { return }
    try setChange(ChangeKey.key(timestamp, key, .note), to: Array(ChangeNote.text(of: note)))
  }

  /// Stages a change to an entry of the index; nil removes it.
  private func setChange(_ key: [UInt8], to value: [UInt8]?) throws(PrepareFailure) {
    let old = try area.entry(key)
    guard old?.value != value else { return }
    if let value {
      try area.stageMetadata(key, old: old?.hash) { $0.append(contentsOf: value) }
    } else if let old {
      try area.remove(old)
    }
    area.buffers.staging.changeBytes += (value.map { key.count + $0.count } ?? 0) - (old?.byteCount ?? 0)
  }

  /// Records the wall-clock time in the system shard's index.
  func markTime(_ reader: inout ByteReader, _ version: Timestamp) throws(PrepareFailure) -> CommandResult {
    guard area.catalog.isSystemCatalog, let time = try? reader.read(Int64.self), reader.isAtEnd,
      DateTime(microseconds: time).isPrintable
    else { return .malformed }
    var value: [UInt8] = []
    value.appendLittleEndian(time)
    try setChange(ChangeKey.start(of: version), to: value)
    return .captured
  }

  // MARK: Retention

  func setCapture(_ reader: inout ByteReader, _ version: Timestamp) throws(PrepareFailure) -> CommandResult {
    // The state hash does not cover the index's totals, so a tree that is being reassembled must not continue.
    guard !area.state.isReplaying else { return .unknownCommand }
    guard let command = try? CaptureCommand(from: &reader), reader.isAtEnd else { return .malformed }
    var next = area.totals.changes
    if command.catalogVersion >= next.catalogVersion, command.neededAfter < version {
      if command.isCapturing != next.isCapturing { next.completeAfter = version }
      next.isCapturing = command.isCapturing
      next.catalogVersion = command.catalogVersion
      next.completeAfter = max(next.completeAfter, command.neededAfter)
    }
    try trim(&next, to: command.bytesMax)
    area.stage(.changeTotalsSet(next))
    return .captured
  }

  /// Removes the oldest entries that are not needed, or that exceed `bytesMax`.
  private func trim(_ index: inout ChangeTotals, to bytesMax: UInt64) throws(PrepareFailure) {
    var next = index
    var end = [ChangeKey.kind + 1]
    var sums = (count: UInt64(0), bytes: UInt64(0), hash: UInt64(0))
    next.isTrimming = false
    try staging { () throws(PageMissing) in
      let cursor = try area.applied.cursor()
      var isOn = try cursor.seek(atOrAfter: [ChangeKey.kind])
      while isOn, let timestamp = ChangeKey.timestamp(of: try cursor.key()) {
        let isDue = timestamp <= next.completeAfter || next.bytes - sums.bytes > bytesMax
        guard isDue, sums.bytes < Self.trimmedBytesMax else {
          end = Array(try cursor.key())
          next.isTrimming = isDue
          return
        }
        next.completeAfter = max(next.completeAfter, timestamp)
        let (key, value) = try cursor.row()
        sums = (
          sums.count + 1, sums.bytes + UInt64(key.count + value.count), sums.hash &+ entryHash(key: key, value: value)
        )
        isOn = try cursor.next()
      }
    }
    if sums.count > 0 {
      try area.dropRange(from: [ChangeKey.kind], to: end, sums)
    }
    next.bytes -= sums.bytes
    index = next
  }

  // MARK: Merges

  /// Adopts an entry from a shard that is being merged into this one. Both have the entries from before their split.
  func absorbChange(_ new: TreeEntry) throws(PrepareFailure) {
    #if PLANTED_BUGS
      if PlantedBug.changesLostInMerge.isPlanted { return }
    #endif
    guard area.totals.changes.isCapturing,
      Timestamp(new.key.withBytes { $0.bigEndian(1) }) > area.totals.changes.completeAfter
    else { return }
    try setChange(new.key, to: new.value)
  }

  /// Ends a merge with a shard whose index has every change after `completeAfter`.
  func finishAbsorbingChanges(completeAfter: Timestamp) {
    guard area.totals.changes.isCapturing else { return }
    var next = area.totals.changes
    next.completeAfter = max(next.completeAfter, completeAfter)
    next.isTrimming = true
    area.stage(.changeTotalsSet(next))
  }
}
