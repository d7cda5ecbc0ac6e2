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
    guard let table = applied.state.table(request.table), KeyValueTable.matches(table.description) else {
      var result = ScanResult()
      result.hasInvalidRow = true
      return .evaluated(result, covered: here)
    }
    if let other = try transactions.blocker(in: here, at: timestamp, besides: request.transaction) {
      return .blocked(by: other.id, key: other.lowest)
    }
    let interpreter = ScanInterpreter(program, limit: limit, seed: timestamp.rawValue)
    let covered = try applied.snapshot(at: timestamp).visitRows(
      in: here, limit: program.rowsPerRequest, bytesMax: program.bytesPerRequest, until: { interpreter.isFull }
    ) { interpreter.add(StoredValue.row($1)) }
    return .evaluated(interpreter.result, covered: covered)
  }
}
