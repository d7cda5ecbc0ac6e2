import FSSQLTypes

/// Combines small batches, for a consumer whose cost depends on their number. A selective filter or join leaves only a few rows of
/// each batch, and an index join would visit the shards for each.
///
/// It reads no more rows than its consumer wants.
final class CoalescingOperator: UnaryOperator {
  /// The needed columns of the input, and `output` under the same columns.
  private let source: VectorSet
  private let rows: VectorSet
  private let combinesBatches: Bool

  /// No further batch is added to rows of this size.
  private static let bytesMax = 256 << 10

  /// Returns only the `needed` columns. Nil stands for all.
  init(_ input: Operator, needed: ColumnSet?, combinesBatches: Bool = true) {
    self.combinesBatches = combinesBatches
    let source = input.output.restricted(to: needed)
    let rows = source.withNewVectors()
    self.source = source
    self.rows = rows
    super.init(input, filling: rows)
  }

  override func produce(wanted: Int) throws -> Int? {
    var total = 0
    var bytes = 0
    while 2 * total < wanted, total == 0 || combinesBatches, bytes < Self.bytesMax,
      let count = try input.next(wanted - total)
    {
      total += count
      if 2 * total < wanted { bytes += source.byteCount(rows: count) }
      rows.takeAll(from: source)
    }
    return total > 0 ? total : nil
  }
}
