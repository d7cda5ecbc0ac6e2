import FSSQLTypes

/// Reads its whole input before it returns a row. It keeps a modification from finding the rows that it has written itself (the
/// Halloween problem). A large input moves to a temporary file.
final class MaterializeOperator: UnaryOperator {
  private let rows: RowStore
  /// The number of rows that have been returned. Nil until the input has been read.
  private var position: Int?

  init(_ input: Operator) {
    rows = RowStore(width: input.output.vectors.count, input.context)
    super.init(input, filling: input.output.withNewVectors())
  }

  override func produce(wanted: Int) throws -> Int? {
    if position == nil {
      while let count = try input.next() { try rows.append(count: count, from: input.output.vectors) }
    }
    let first = position ?? 0
    guard first < rows.count else { return nil }
    let count = try rows.read(from: first, wanted: wanted, appendingTo: output.vectors)
    position = first + count
    return count
  }

  override func release() {
    super.release()
    rows.reset()
    position = nil
  }
}
