import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSVectors

/// UNION ALL of two sorted inputs, in their order. Of equal rows, those of the left input come first.
final class MergeAppendOperator: Operator {
  private final class Side {
    let input: Operator
    /// One for each column of the union.
    let vectors: [Vector]
    /// The rows of the current batch that have not been returned.
    var rest = 0..<0

    init(_ input: Operator) {
      self.input = input
      vectors = input.output.columnVectors
    }

    /// Afterwards, `rest` is empty only if the input has ended.
    func refill(wanted: Int) throws { if rest.isEmpty { rest = 0..<(try input.next(wanted) ?? 0) } }

    func close() {
      input.close()
      rest = 0..<0
    }
  }

  private let left: Side
  private let right: Side
  private let comparator: RowComparator
  /// Set for the outermost of nested unions, if their tables are in several shards.
  var fanOut: FanOut?

  /// Both inputs return the union's output columns.
  init(left: Operator, right: Operator, _ columns: SetColumns) {
    let output = VectorSet(columns.output)
    self.left = Side(left)
    self.right = Side(right)
    comparator = RowComparator(output.sortKeys(columns.order), left.context)
    super.init(filling: output, left.context)
  }

  override func expect(_ limit: RowSorter.Limit) {
    left.input.expect(limit)
    right.input.expect(limit)
  }

  override func start() throws {
    try left.input.open()
    try right.input.open()
  }

  /// A batch ends with that of either input, whose large values are paid for only until it reads on.
  override func produce(wanted: Int) throws -> Int? {
    fanOut?.wanted = wanted
    try left.refill(wanted: wanted)
    try right.refill(wanted: wanted)
    var count = 0
    repeat {
      guard let side = nextSide else { return nil }
      let start = side.rest.lowerBound
      repeat {
        side.rest.removeFirst()
        count += 1
      } while count < wanted && nextSide === side
      output.vectors.append(Rows(start..<side.rest.lowerBound), of: side.vectors)
    } while count < wanted && !left.rest.isEmpty && !right.rest.isEmpty
    return count
  }

  override func addReads(to reads: ExtraReads, wanted: Int) throws {
    try left.input.offerReads(to: reads, wanted: wanted)
    try right.input.offerReads(to: reads, wanted: wanted)
  }

  /// The side that has the first of the remaining rows.
  private var nextSide: Side? {
    guard let first = left.rest.first else { return right.rest.isEmpty ? nil : right }
    guard let second = right.rest.first else { return left }
    return comparator.compare(left.vectors, first, right.vectors, second) <= 0 ? left : right
  }

  override func release() {
    left.close()
    right.close()
  }
}
