import FSPrimitives
import FSSchema
import FSStore

extension ShardMachine {
  /// Runs a program on the committed rows at the start of a range. Throws if a page has to be loaded first.
  func evaluate(
    _ program: ScanProgram, on whole: KeyRange, limit: Int, at timestamp: Timestamp, _ request: ShardRequest,
    _ store: Store
  ) throws(PageMissing) -> ShardResponse {
    let here = whole.divided(by: span).here
    guard let table = table(request.table), KeyValueTable.matches(table.description) else {
      var result = ScanResult()
      result.hasInvalidRow = true
      return .evaluated(result, covered: here)
    }
    if let other = try blocker(in: here, at: timestamp, besides: request.transaction, store) {
      return .blocked(by: other.id, key: other.lowest)
    }
    let interpreter = ScanInterpreter(program, limit: limit, seed: timestamp.rawValue)
    let covered = try visitCommittedRows(
      in: here, limit: program.rowsPerRequest, bytesMax: program.bytesPerRequest, at: timestamp, store,
      until: { interpreter.isFull }
    ) { interpreter.add(StoredValue.row($1)) }
    return .evaluated(interpreter.result, covered: covered)
  }
}
