import FSSQLCatalog
import FSSQLStorage
import FSVectors

/// The WHERE clause of COPY FROM. It takes the place of the source for the operator above it, so that the remaining rows keep
/// their lines in errors.
final class CopyFilterOperator: UnaryOperator, FieldSource {
  private let source: any FieldSource
  private let condition: Conjunction
  /// Has only the origins.
  private(set) var batch = FieldBatch()

  init(_ input: Operator, _ condition: Conjunction, source: any FieldSource) {
    self.source = source
    self.condition = condition
    super.init(input, passingOn: input.output)
  }

  var columns: [ColumnDescriptor] { source.columns }
  var isBinary: Bool { source.isBinary }
  var locator: CopyLocator { source.locator }

  func read(wanted: Int) throws -> Bool { try next(wanted) != nil }

  override func produce(wanted: Int) throws -> Int? {
    guard let count = try input.next(context.runsRowByRow ? 1 : wanted) else { return nil }
    let kept = try condition.select(Rows(count: count))
    let origins = source.batch.origins
    batch.origins = (0..<kept.count).map { origins[kept[$0]] }
    if kept.count < count { output.keep(kept) }
    return kept.count
  }
}
