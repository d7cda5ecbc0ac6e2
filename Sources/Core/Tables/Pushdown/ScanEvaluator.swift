import FSPrimitives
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
    func scaled(_ full: Int) -> Int { max(1, full * Int(request.effortPercent) / 100) }
    var left = RowBlock.Limits(
      rows: scaled(program.rowsPerRequest), bytes: scaled(program.bytesPerRequest),
      lookups: BlockScanner.requestLookupsMax)
    let snapshot = applied.snapshot(at: timestamp)
    let resultRows = min(limit, ScanResult.countMax)
    var rest = try run(runner, on: here, limit: resultRows, snapshot, within: &left, isFirst: true)
    var results = [runner.takeResult()]
    // Further results share the limits on the work of the request.
    var bytes = results[0].byteCount
    while let range = rest, results.count < limit / resultRows, bytes < TransactionLimits.responseBytes / 2 {
      rest = try run(runner, on: range, limit: resultRows, snapshot, within: &left, isFirst: false)
      guard rest != range else { break }
      results.append(runner.takeResult())
      bytes += results[results.count - 1].byteCount
    }
    var covered = here
    if let rest {
      if here.isDescending { covered.lower = rest.upper } else { covered.upper = rest.lower }
    }
    return results.count == 1 ? .evaluated(results[0], covered: covered) : .evaluatedPages(results, covered: covered)
  }

  /// Adds blocks to the runner's result until it is full, or the request has examined enough. Returns the rest of the range. Only
  /// the first result of a request waits for a page.
  private func run(
    _ runner: ScanRunner, on range: KeyRange, limit: Int, _ snapshot: Snapshot, within left: inout RowBlock.Limits,
    isFirst: Bool
  ) throws(PageMissing) -> KeyRange? {
    let block = RowBlock(keepsKeys: true)
    runner.screen(block)
    // With a small limit, the first rows may suffice. A screen works only from the second block on.
    var blockRows = runner.hasScreen ? min(limit, 64) : limit
    var rest = range
    var hasProgress = !isFirst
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
