import FSPrimitives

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
  private var slots: [[UInt8]: (sequence: UInt64, version: Timestamp)] = [:]

  package init() {}

  func isAhead(_ key: UnsafeRawBufferPointer) -> Bool {
    keysAhead.contains {
      !key.lexicographicallyPrecedes($0.start) && ($0.end.isEmpty || key.lexicographicallyPrecedes($0.end))
    }
  }

  /// Notes a write to a slot whose record is ahead. Returns false if an earlier command has superseded the write.
  func admit(_ write: IdempotentWriteView, at version: Timestamp) -> Bool {
    if let last = slots[write.recordKey], last.version < version, write.sequence <= last.sequence { return false }
    slots[write.recordKey] = (write.sequence, version)
    return true
  }
}
