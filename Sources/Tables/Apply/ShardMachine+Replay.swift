import FSPrimitives
import FSStore

// Replays commands on a tree assembled from key ranges that were copied at different timestamps (Docs/Decisions/0024).
// If a range is ahead of a command, the state that the command originally saw is gone, so its outcome is inferred from
// the current contents. The inference can be wrong, so the caller verifies the state hash.

/// The extra state that a machine needs to replay commands on such a tree.
package final class Replay {
  /// The key ranges that already reflect the next command or a later one. An empty end is unbounded.
  package var keysAhead: [(start: [UInt8], end: [UInt8])] = []
  /// Whether some of those ranges may lack the rest of the command's log entry. A staged batch is checked before it is
  /// written, within one entry.
  package var isAheadWithinEntry = false
  /// The write with the highest sequence number so far, for each slot whose record is ahead.
  fileprivate var slots: [[UInt8]: (sequence: UInt64, version: Timestamp)] = [:]

  package init() {}

  fileprivate func isAhead(_ key: UnsafeRawBufferPointer) -> Bool {
    keysAhead.contains {
      !key.lexicographicallyPrecedes($0.start) && ($0.end.isEmpty || key.lexicographicallyPrecedes($0.end))
    }
  }
}

extension ShardMachine {
  /// Infers the outcome for a row that is ahead, without changing the row. The operation counts as successful unless
  /// the row's last write is older than the operation.
  @inline(never) func outcomeIfAhead(
    _ view: OperationView, _ version: Timestamp, _ store: Store
  ) throws(PrepareFailure) -> RowOutcome? {
    guard let replay, replay.isAhead(view.stateKey) else { return nil }
    guard !replay.isAheadWithinEntry, let found = try find(view.stateKey, store), found.version < version else {
      return .checked(nil)
    }
    return view.kind == .check ? nil : .conditionFailed(current: found.version)
  }

  /// Replays an idempotent write whose record belongs to this write or to a later write in the same slot.
  func replayIdempotentWrite(
    _ view: IdempotentWriteView, _ version: Timestamp, recordedAs record: IdempotencyRecord, _ store: Store
  ) throws(PrepareFailure) -> CommandResult {
    if record.version == version {
      if case .batchFailed = record.reply { return record.reply }
    } else {
      if let last = replay?.slots[view.recordKey], last.version < version, view.sequence <= last.sequence {
        return .superseded
      }
      replay?.slots[view.recordKey] = (view.sequence, version)
    }
    return try decide(view.write, version, store)
  }

  /// Sets a row or an idempotency entry to the value that another replica has; nil deletes it. Other kinds of entry are
  /// ignored.
  package func adopt(key: [UInt8], value: [UInt8]?, store: Store) throws(PrepareFailure) {
    guard !key.isEmpty else { return }
    changeTimes = nil
    return try staged(store) { () throws(PrepareFailure) in
      let old = try entry(key, store)
      guard old?.value != value, let bytes = value ?? old?.value else { return }
      if key[0] == StateKey.rowKind { return try adoptRow(key, value, old: old?.hash, store) }
      guard key.withBytes({ key in bytes.withBytes { IdempotencyRecord.isEntry(key, $0) } }) else { return }
      let entry = Entry(key: key, value: bytes)
      if value == nil { try forget(entry, store) } else { try remember(entry, inPlaceOf: old, store) }
    }
  }

  private func adoptRow(_ key: [UInt8], _ value: [UInt8]?, old: UInt64?, _ store: Store) throws(PrepareFailure) {
    try key.withBytes { (key) throws(PrepareFailure) in
      if let value {
        let start = buffers.staging.appendRawValue { $0.append(contentsOf: value) }
        try buffers.staging.put(key, valueStart: start, old: old, shard: shard, store: store)
      } else if let old {
        try buffers.staging.delete(key, old: old, shard: shard, store: store)
      }
    }
  }
}
