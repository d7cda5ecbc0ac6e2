import FSPrimitives
import FSTables

/// The direct reads that copy many rows into a block (Docs/Decisions/0099). The conditions are those of `LocalReads`.
///
/// They read committed rows, and do not see the transaction's own writes. Those of a serializable transaction are declined. The
/// block must not be full, and its limits bound the work of a call.
package protocol BlockReads: AnyObject {
  /// Appends the first rows of a range.
  func scan(_ range: KeyRange, at timestamp: Timestamp, in slot: SessionRequest.Slot, into block: RowBlock)
    -> DirectScan

  /// Starts loading the first pages of an ascending range, for a caller that is going to scan all of it. Returns false if none is
  /// missing, or if `scan` would be declined even with the pages.
  func readAhead(_ range: KeyRange, at timestamp: Timestamp, in slot: SessionRequest.Slot) -> Bool

  /// Appends the rows of the keys of another block, from a position on. The keys are in one table, and a key without a row adds
  /// nothing.
  ///
  /// - Returns: The position after the last key that was read. It is `start` if the call is declined.
  func get(
    _ keys: RowBlock, from start: Int, at timestamp: Timestamp, in slot: SessionRequest.Slot, into block: RowBlock
  )
    -> Int
}

/// Takes part in a scan beside the session that has started it. The host calls `read` and `process` in turn, until `read` returns
/// false.
package protocol ScanHelper: AnyObject {
  /// Runs on the lane. It hands in what `process` has produced, and reads the next block. A nil node declines every read.
  func read(from node: (any BlockReads)?) -> Bool
  /// The work of processing the block that has been read, in the units of `WorkCounter`.
  var work: Int { get }
  /// Runs on a worker thread unless it has little work, and uses nothing of the session or the lane.
  func process()
  /// Runs on the lane after `process` has trapped, and ends the scan without a result. Returns about how many bytes the helper
  /// holds, which are never freed.
  func abandon() -> Int
}

/// The lane of a session that is running on a worker thread.
package protocol SessionLane: AnyObject {
  /// The number of rows that are worth a change of threads.
  var blockRows: Int { get }

  /// Runs `body` on the lane, and then continues in the previous place. `body` may not run at all, as if it had been declined.
  func visit(_ body: (any BlockReads) -> Void)

  // The next two may be called only within `visit`.

  /// Returns false if the lane already has `helpersMax` helpers, or cannot have another.
  func start(_ helper: any ScanHelper, helpersMax: Int) -> Bool
  /// Waits until a `read` of the session's helpers has made a condition true, or the session is interrupted.
  func wait(until isReady: @escaping () -> Bool)
}
