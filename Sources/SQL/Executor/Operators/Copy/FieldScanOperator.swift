import FSSQLStorage
import FSSQLTypes
import FSVectors

/// Returns the rows of a `FieldSource`, which can be read only once, with the fields converted to the types of their columns.
///
/// It converts a column at a time, but reports the error that comes first in the data. It first returns the rows before that error,
/// because one of them may violate a constraint. Each batch of the output is the start of the source's current batch.
final class FieldScanOperator: Operator {
  private let source: any FieldSource
  private let parsers: [FieldParser]
  /// The error that follows the rows that were returned last.
  private var failure: (any Error)?

  init(_ source: any FieldSource, columns: [ColumnID], _ context: ExecutionContext) {
    self.source = source
    parsers = source.columns.map { FieldParser($0, isBinary: source.isBinary) }
    super.init(filling: VectorSet(columns), context)
  }

  override func produce(wanted: Int) throws -> Int? {
    if let failure { throw failure }
    guard try source.read(wanted: wanted) else { return nil }
    let batch = source.batch
    let width = parsers.count
    let usesKernels = context.usesKernels(rows: batch.count)
    var count = batch.count
    // The fields before the first known error.
    var fields = batch.fields[...]
    failure = batch.failure
    for column in 0..<width {
      let vector = output.vectors[column]
      do {
        try fields.withUnsafeBufferPointer {
          try parsers[column].parse(
            $0, from: column, stride: width, into: vector, usesKernels: usesKernels, context.environment)
        }
      } catch let error as SQLError where error.concernsRow {
        count = vector.count
        let text = source.isBinary ? nil : fields[count * width + column]
        failure = source.locator.locate(error, line: batch.origins[count].line, column: column, text: text)
        fields = fields.prefix(count * width)
      }
    }
    if failure != nil { output.keep(Rows(count: count)) }
    return count
  }

  override func release() { failure = nil }
}
