import FSSQLCatalog
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes

/// One execution of COPY FROM, or the rest of a large INSERT. It checks and writes batches of rows, and chooses the error.
///
/// The error is that of the first row that fails. Duplicates are found long after their rows were read, so any other error first
/// ends the load for the rows before it, and is thrown only if none of those is a duplicate.
final class InsertLoad {
  private let checker: BatchChecker
  private let writer: BulkWriter
  /// Set for COPY. A row's ordinal is then the number of its line.
  private let source: (any FieldSource)?
  private let context: ExecutionContext
  private var rowCount = 0

  /// `rows` has the columns of the rules, and will hold each batch. Throws `StaleCatalog`.
  init(_ rules: TableRules, rows: VectorSet, source: (any FieldSource)?, _ context: ExecutionContext) throws {
    checker = try BatchChecker(rules, rows: rows, isExisting: false, context)
    writer = try BulkWriter(
      rules, columns: rules.columns.map { rows.vector(of: $0) }, writesRows: true, areRowsNew: true, context)
    self.source = source
    self.context = context
  }

  /// Writes a batch. `failure` is a row of it that is already known to fail.
  func write(count: Int, failure known: RowFailure?) throws {
    let ordinals = source?.batch.origins.map { $0.line } ?? Array(rowCount..<rowCount + count)
    rowCount += count
    var failure = known
    failure = try checker.firstFailure(count: failure?.row ?? count) ?? failure
    failure = try writer.write(count: failure?.row ?? count, ordinals: ordinals) ?? failure
    if let failure {
      let ordinal = ordinals[failure.row]
      let text = source?.batch.origins[failure.row].text
      let error = source?.locator.locate(failure.error, line: ordinal, text: text) ?? failure.error
      throw try writer.abandon(at: ordinal).map(violation) ?? error
    }
    if writer.hasDuplicate { try finish() }
  }

  /// Completes the writes. Throws 23505.
  func finish() throws { if let duplicate = try writer.finish() { throw try violation(duplicate) } }

  /// Returns the error to throw if the input has failed.
  func abandon(afterLastRow error: SQLError) throws -> SQLError {
    try writer.abandon(at: .max).map(violation) ?? error
  }

  private func violation(_ duplicate: BulkWriter.Duplicate) throws -> SQLError {
    let error = try duplicate.table.duplicate(duplicate.values, in: duplicate.index, context.environment)
    return source?.locator.locate(error, line: duplicate.ordinal) ?? error
  }
}
