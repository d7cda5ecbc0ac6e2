import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes

/// Takes the place of `FieldScanOperator` for COPY FROM with ON_ERROR or DEFAULT. It converts a row at a time.
///
/// Like `CopyFilterOperator`, it is the source for the operator above it, so that the remaining rows keep their lines in errors.
final class LenientFieldScanOperator: Operator, FieldSource {
  private let source: any FieldSource
  /// Has only the origins.
  private(set) var batch = FieldBatch()
  /// The error that follows the rows that were returned last.
  private var failure: (any Error)?

  init(_ source: any FieldSource, columns: [ColumnID], _ context: ExecutionContext) {
    precondition(columns.count == source.columns.count * (source.marksDefaults ? 2 : 1), "the plan fits the source")
    self.source = source
    super.init(filling: VectorSet(columns), context)
  }

  var columns: [ColumnDescriptor] { source.columns }
  var isBinary: Bool { source.isBinary }
  var locator: CopyLocator { source.locator }

  func read(wanted: Int) throws -> Bool { try next(wanted) != nil }

  override func produce(wanted: Int) throws -> Int? {
    if let failure { throw failure }
    guard try source.read(wanted: wanted) else { return nil }
    let fields = source.batch
    failure = fields.failure
    batch.removeAll()
    do {
      for row in 0..<fields.count {
        try context.environment.checkInterruptOccasionally()
        guard let values = try convert(row, of: fields) else { continue }
        output.append(row: values)
        batch.origins.append(fields.origins[row])
      }
    } catch let error as SQLError where error.concernsRow {
      failure = error
    }
    return batch.origins.count
  }

  /// Returns the values of a row, followed by its marks if the source has those. Returns nil if the row is skipped.
  private func convert(_ row: Int, of fields: FieldBatch) throws -> [Datum]? {
    let origin = fields.origins[row]
    let columns = source.columns
    var values: [Datum] = []
    var marks: [Datum] = []
    for (position, column) in columns.enumerated() {
      let index = row * columns.count + position
      let mark = fields.marks[index]
      guard mark != .missing else {
        throw locator.locate(locator.missingData(in: position), line: origin.line, text: origin.text)
      }
      if source.marksDefaults { marks.append(.bool(mark == .defaultValue)) }
      guard mark == nil else {
        values.append(.null)
        continue
      }
      do {
        guard let value = try value(of: fields.fields[index], in: column, line: origin.line) else { return nil }
        values.append(value)
      } catch let error as SQLError where error.concernsRow {
        throw locator.locate(error, line: origin.line, column: position, text: fields.fields[index])
      }
    }
    return values + marks
  }

  /// Returns nil if the field is invalid, and its row is skipped.
  private func value(of field: UnsafeRawBufferPointer?, in column: ColumnDescriptor, line: Int) throws -> Datum? {
    if let field, field.count > SQLLimits.smallValueBytes {
      try SQLLimits.checkLength(field.count)
      try context.environment.checkInterrupt()
    }
    let text: [UInt8]? = field.map { Array($0) }
    switch try context.environment.input(text, as: column.type, modifier: column.modifier) {
    case .success(let value): return value
    case .failure(let error):
      guard let log = source.skippedRows else { throw error }
      try log.noteSkipped(line: line, column: column.name, text: text)
      return nil
    }
  }

  override func release() { failure = nil }
}
