import FSSQLTypes

/// Rows that come from outside the plan, such as those of COPY FROM.
package protocol BatchSource: AnyObject {
  /// Returns up to `wanted` rows, or nil at the end.
  func read(wanted: Int) throws -> Batch?
}

/// Returns the rows of a `BatchSource`, which can be read only once.
final class SourceScanOperator: Operator {
  private let source: any BatchSource

  init(_ source: any BatchSource, columns: [ColumnID], _ context: ExecutionContext) {
    self.source = source
    super.init(filling: VectorSet(columns), context)
  }

  override func produce(wanted: Int) throws -> Int? {
    guard let batch = try source.read(wanted: wanted) else { return nil }
    output.append(batch)
    return batch.count
  }
}
