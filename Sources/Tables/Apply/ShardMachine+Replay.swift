import Primitives
import Store

// Commands on a tree that was put together of ranges of several moments (Docs/Decisions/0024). What a command found in a range that is
// ahead of it is gone, so its outcome is inferred from what it left there. That may be wrong: the caller compares the state hash.

/// What a machine knows that applies commands to such a tree.
package final class Replay {
  /// These state keys are as the next command has left them, or a later one. An empty end is open.
  package var keysAhead: [(start: [UInt8], end: [UInt8])] = []
  /// Some of them may lack the rest of the command's entry: a staged batch is checked there before it is written.
  package var isAheadWithinEntry = false
  /// Of slots whose records are ahead: the write with the greatest number so far.
  fileprivate var slots: [[UInt8]: (sequence: UInt64, version: Timestamp)] = [:]

  package init() {}

  fileprivate func isAhead(_ key: UnsafeRawBufferPointer) -> Bool {
    keysAhead.contains {
      !key.lexicographicallyPrecedes($0.start) && ($0.end.isEmpty || key.lexicographicallyPrecedes($0.end))
    }
  }
}

extension ShardMachine {
  /// A row that is ahead is left alone. The operation held, unless the row has not been written since before it.
  @inline(never) func outcomeIfAhead(
    _ view: OperationView, _ version: Timestamp, _ store: Store
  ) throws(PrepareFailure) -> RowOutcome? {
    guard let replay, replay.isAhead(view.stateKey) else { return nil }
    guard !replay.isAheadWithinEntry, let found = try find(view.stateKey, store), found.version < version else {
      return .checked(nil)
    }
    return view.kind == .check ? nil : .conditionFailed(current: found.version)
  }

  /// The record is that of this very write, or of a later one in its slot.
  func onceAgain(
    _ view: OnceView, _ version: Timestamp, recordedAs record: IdempotencyRecord, _ store: Store
  ) throws(PrepareFailure) -> Reply {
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

  /// Makes a row, or what is kept for idempotency keys, what it is at another replica; nil: that has none. Anything else is passed over.
  package func adopt(key: [UInt8], value: [UInt8]?, store: Store) throws(PrepareFailure) {
    guard !key.isEmpty else { return }
    try staged(store) { () throws(PrepareFailure) in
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
        let start = room.staging.appendNote { $0.append(contentsOf: value) }
        try room.staging.put(key, valueStart: start, old: old, shard: shard, store: store)
      } else if let old {
        try room.staging.delete(key, old: old, shard: shard, store: store)
      }
    }
  }
}
