import FSPrimitives
import FSSchema
import FSStore

/// Executes the scan programs that SQL pushes down to a shard, so that only their results leave it.
struct ScanEvaluator {
  let applied: ShardView

  private var transactions: TransactionLookup { TransactionLookup(applied: applied) }

  /// Runs a program on the committed rows at the start of a range. Throws if a page has to be loaded first.
  func evaluate(
    _ program: ScanProgram, on whole: KeyRange, limit: Int, at timestamp: Timestamp, _ request: ShardRequest
  ) throws(PageMissing) -> ShardResponse {
    let here = whole.divided(by: applied.span).here
    guard let table = applied.state.table(request.table),
      let cells = CellLocator(program.source, columns: program.columns, in: table)
    else {
      var result = ScanResult()
      result.hasInvalidRow = true
      return .evaluated(result, covered: here)
    }
    if let other = try transactions.blocker(in: here, at: timestamp, besides: request.transaction) {
      return .blocked(by: other.id, key: other.lowest)
    }
    let runner = ScanRunner(program, cells: cells, limit: limit, seed: timestamp.rawValue)
    let rest = try run(runner, of: program, on: here, limit: limit, applied.snapshot(at: timestamp))
    var covered = here
    if let rest {
      if here.isDescending { covered.lower = rest.upper } else { covered.upper = rest.lower }
    }
    return .evaluated(runner.takeResult(), covered: covered)
  }

  /// Adds blocks to the runner's result until it is full, or the request has examined enough. Returns the rest of the range.
  private func run(_ runner: ScanRunner, of program: ScanProgram, on range: KeyRange, limit: Int, _ snapshot: Snapshot)
    throws(PageMissing) -> KeyRange?
  {
    let block = RowBlock(keepsKeys: true)
    var left = RowBlock.Limits(
      rows: program.rowsPerRequest, bytes: program.bytesPerRequest, lookups: BlockScanner.requestLookupsMax)
    // With a small limit, the first rows may suffice.
    var blockRows = limit
    var rest = range
    var hasProgress = false
    // Once the result is half full, much of another block would be read in vain.
    while left.rows > 0, left.bytes > 0, left.lookups > 0, !runner.isFull, 2 * runner.rowCount <= limit {
      block.begin(RowBlock.Limits(rows: min(blockRows, left.rows), bytes: left.bytes, lookups: left.lookups))
      var covered: KeyRange
      do throws(PageMissing) { covered = try snapshot.read(rest, into: block, readsAhead: !hasProgress) } catch {
        guard hasProgress else { throw error }
        break
      }
      hasProgress = true
      left.rows -= block.count
      left.bytes -= block.byteCount
      left.lookups -= block.lookups
      let end = runner.add(block, from: 0)
      if end < block.count { covered = rest.through(Array(block.key(at: end - 1))) }
      guard let next = rest.rest(after: covered) else { return nil }
      rest = next
      blockRows = min(4 * blockRows, CellLocator.windowRows)
    }
    return rest
  }
}
