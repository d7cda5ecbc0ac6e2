import DequeModule
import FSSchema
import FSStore
import FSTables

// Staged batches, which are too large for one command (Tables/Batches, Docs/Decisions/0032). The leader proposes each
// part after the previous one is applied, so other writes proceed in between. A final entry checks and writes all
// parts. A shard stages one batch at a time.

/// A batch that is being staged or is queued for staging.
final class StagedWrite {
  let handle: RequestHandle
  let replica: Replica
  let batch: StagedBatch
  /// The pages that the rows will need, which the size of the final entry does not reflect.
  let pages: Int
  var partsProposed = 0

  init(_ batch: StagedBatch, of handle: RequestHandle, at replica: Replica, patchedPages: Int) {
    (self.batch, self.handle, self.replica) = (batch, handle, replica)
    pages =
      2 * batch.byteCount / Store.pageBytes
      + min(patchedPages, batch.partCount * TableLimits.partRowBytesMax / Store.pageBytes)
  }
}

package struct StagedWrites {
  /// Parsed batches, in order of arrival.
  var planned: [StagedWrite] = []
  /// Requests with large bodies that are not parsed yet. Parsing several in one turn would delay heartbeats.
  var waiting: Deque<RequestHandle> = []

  package var isEmpty: Bool { planned.isEmpty && waiting.isEmpty }
  var hasLong: Bool { planned.contains { $0.batch.byteCount > TableLimits.partBytesMax } }
}
