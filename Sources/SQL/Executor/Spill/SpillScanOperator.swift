import FSSQLStorage

/// Returns the rows of a `SpillFile` in the order in which they were appended. It serves one run, after which the file is deleted.
final class SpillScanOperator: Operator {
  /// Nil for a file without rows, which is never created.
  private var file: SpillFile?

  init(_ file: SpillFile?, filling output: VectorSet, _ context: ExecutionContext) {
    self.file = file
    super.init(filling: output, context)
  }

  override func produce(wanted: Int) throws -> Int? { try file?.readBlock(appendingTo: output.vectors) }

  override func release() { file = nil }
}
