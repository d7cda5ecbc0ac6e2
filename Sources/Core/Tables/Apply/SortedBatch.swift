import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

/// Stages a batch that only adds rows to one table, in key order, as a restore or a sorted import sends them.
///
/// Like a run (Docs/Decisions/0102), such a batch is merged with the stored rows by one cursor, and inserted a leaf at a time.
///
/// Invariant: the result and the entries are those that `RowOperations` would produce. This type only declines, and
/// `RowOperations` then reports any failure. Replicas therefore need not take the same path.
struct SortedBatch {
  let area: StagingArea
  /// Positioned at the first operation.
  let operations: ByteReader
  let count: Int

  /// A smaller batch does not repay the cursor and the buffers.
  static var operationsMin: Int { 8 }

  /// Returns false, having staged nothing, unless every operation creates a row.
  @inline(never) func stage(at version: Timestamp) throws(PrepareFailure) -> Bool {
    guard !area.state.isReplaying, let (table, bytes) = tableOfAscendingPuts(), bytes <= TableLimits.partRowBytesMax
    else { return false }
    let ownsAll = area.span.isPristine && !area.state.isShared || area.state.ownsWhole(table.id)
    let mayBeLocked = area.totals.transactions.participants > 0
    let isCapturing = ChangeCapture(area: area).capturesChanges(at: version)
    var stored = try staging { () throws(PageMissing) in try ForwardProbe(kind: StateKey.rowKind, in: area.applied) }
    var rows = SortedChanges(.insertion, capacity: bytes + count * StoredValue.headerBytes)
    var changes = SortedChanges(.insertion)
    var reader = operations
    for _ in 0..<count {
      guard let view = try? OperationView(from: &reader), table.isValidKey(view.key),
        ownsAll || area.state.owns(view), table.isValidRow(view.body)
      else { return false }
      do throws(PageMissing) { try stored.advance(to: view.stateKey) } catch { throw .missing(error) }
      guard stored.suffix(after: view.stateKey, bytes: 0) == nil else { return false }
      if mayBeLocked, try RowOperations(area: area).outcomeIfLocked(view) != nil { return false }
      rows.insertNewRow(view.stateKey, view.body, at: version)
      if isCapturing { changes.insertChange(ofNewRow: view.stateKey, view.body, at: version) }
    }
    try area.stage(rows, mayUseReserve: false)
    try area.stage(changes, mayUseReserve: true)
    area.buffers.staging.changeBytes += changes.byteCount
    return true
  }

  /// Checks the form of the batch without reading the tree. Also returns the total size of its keys and rows.
  private func tableOfAscendingPuts() -> (table: Table, bytes: Int)? {
    var reader = operations
    var previous: OperationView?
    var bytes = 0
    for _ in 0..<count {
      guard let view = try? OperationView(from: &reader), view.kind == .put else { return nil }
      if case .ifMatch = view.condition { return nil }
      if let previous {
        guard previous.table == view.table, previous.schema == view.schema,
          compareBytes(previous.stateKey, view.stateKey) < 0
        else { return nil }
      }
      previous = view
      bytes += view.stateKey.count + view.body.count
    }
    guard reader.isAtEnd, let previous, let table = area.catalog.table(previous.table), !table.id.isSystem,
      table.schema == previous.schema, !area.state.fencesWrites(to: table.id)
    else { return nil }
    return (table, bytes)
  }
}
