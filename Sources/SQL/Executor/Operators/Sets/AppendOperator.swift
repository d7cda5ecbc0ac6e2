import FSSQLStorage
import FSSQLTypes

/// UNION ALL: returns the rows of the left input, and then those of the right one. UNION is a `DistinctOperator` above it.
final class AppendOperator: UnaryOperator {
  private let right: Operator
  /// Set for the outermost of nested unions, if their tables are in several shards.
  var fanOut: FanOut?
  private var isFirstBatch = true

  /// Both inputs have the same number of columns.
  init(left: Operator, right: Operator, columns: [ColumnID]) {
    self.right = right
    super.init(left, filling: VectorSet(columns))
  }

  override func expect(_ limit: RowSorter.Limit) {
    input.expect(limit)
    right.expect(limit)
  }

  override func start() throws {
    try super.start()
    try right.open()
  }

  override func produce(wanted: Int) throws -> Int? {
    if let fanOut {
      fanOut.wanted = wanted
      if exchange(&isFirstBatch, with: false) { fanOut.triesFirstInput = wanted < Batch.sizeMax }
    }
    return try copy(input, wanted: wanted) ?? copy(right, wanted: wanted)
  }

  override func addReads(to reads: ExtraReads, wanted: Int) throws {
    try input.offerReads(to: reads, wanted: wanted)
    try right.offerReads(to: reads, wanted: wanted)
  }

  private func copy(_ source: Operator, wanted: Int) throws -> Int? {
    guard let count = try source.next(wanted) else { return nil }
    output.appendColumns(of: source.output, count: count)
    return count
  }

  override func release() {
    super.release()
    right.close()
    isFirstBatch = true
  }
}
