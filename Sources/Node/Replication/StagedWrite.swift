import DequeModule
import FSSchema
import FSStore
import FSTables

// Batches that are too large for one command (Tables/Batches, Docs/Decisions/0032). The leader proposes a part when the one before is
// applied, so other writes go on in between, and at last the entry that checks and writes all of them. A shard has one place for parts:
// its batches take turns.

/// A batch on its way into the log, or waiting for its turn.
final class StagedWrite {
  let handle: RequestHandle
  let replica: Replica
  let batch: StagedBatch
  /// What its rows will take, of which the bytes of its last entry say nothing.
  let pages: Int
  var partsProposed = 0

  init(_ batch: StagedBatch, of handle: RequestHandle, at replica: Replica, patchedPages: Int) {
    (self.batch, self.handle, self.replica) = (batch, handle, replica)
    pages =
      2 * batch.byteCount / Store.pageBytes
      + min(patchedPages, batch.partCount * TableLimits.partRowBytesMax / Store.pageBytes)
  }
}

struct StagedWrites {
  /// In the order in which they came.
  var planned: [StagedWrite] = []
  /// Requests with long bodies, which are not parsed yet. To parse several in one turn would hold up heartbeats.
  var waiting: Deque<RequestHandle> = []

  var isEmpty: Bool { planned.isEmpty && waiting.isEmpty }
  var hasLong: Bool { planned.contains { $0.batch.byteCount > TableLimits.partBytesMax } }
}
