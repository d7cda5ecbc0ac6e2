import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes

/// Reads the data of COPY FROM.
///
///     client ─► CopyInput ─► CopyDecoder ─► FieldScanOperator ─► InsertOperator ─► BulkWriter
///               bytes        fields         typed vectors        checked rows      sorted runs
///
/// A batch has the complete rows that have already arrived. The reader waits for the client only if there is none.
final class CopyReader: FieldSource {
  let columns: [ColumnDescriptor]
  let isBinary: Bool
  let locator: CopyLocator
  private(set) var batch = FieldBatch()
  let marksDefaults: Bool
  let skipped: SkippedRows?
  private let input: CopyInput
  private let decoder: any CopyDecoder
  private let progress: CopyProgress
  private var hasMoreRows = true
  /// The rows of the batches before the current one.
  private var rowCount = 0

  /// Limits the rows in a batch of a wide table.
  private static let batchFieldsMax = 32 << 10

  /// Asks the client for the data.
  init(
    _ options: CopyOptions, into table: TableDescriptor, columns: [ColumnDescriptor], _ client: any SessionClient,
    _ progress: CopyProgress, _ notices: Notices, catalog: CatalogSnapshot, memory: MemoryAccount
  ) throws {
    marksDefaults = options.defaultMarker != nil
    skipped = options.skipsInvalidRows ? SkippedRows(options, notices) : nil
    self.columns = columns
    self.progress = progress
    isBinary = options.format == .binary
    locator = CopyLocator(table: table.name, columns: columns.map(\.name))
    if isBinary, options.transcoder != nil, columns.contains(where: { Transcoder.affectsBinaryForm(of: $0.type) }) {
      throw SQLError.unsupported("binary COPY FROM of text in an encoding other than UTF8")
    }
    input = CopyInput(client, transcoder: isBinary ? nil : options.transcoder, memory: memory)
    if isBinary {
      decoder = BinaryCopyDecoder(input, locator)
    } else {
      let hasDefault: [Bool] = columns.map { column in
        let ofDomain = column.type.isDomain ? catalog.typeDescriptor(column.type.oid)?.columns.first : nil
        return column.defaultValue != nil || ofDomain?.defaultValue != nil
      }
      decoder = try TextCopyDecoder(input, options, into: table, hasDefault: hasDefault, locator)
    }
    try client.beginCopy(isInput: true, isBinary: isBinary, columnCount: columns.count)
  }

  var skippedRows: (any SkippedRowLog)? { skipped }

  func read(wanted: Int) throws -> Bool {
    rowCount += batch.count
    batch.removeAll()
    let rowsMax = min(wanted, Self.batchFieldsMax / max(columns.count, 1))
    progress.update(bytes: input.receivedBytes, rows: rowCount)
    while hasMoreRows {
      do { hasMoreRows = try decoder.decode(into: &batch, rowsMax: rowsMax) } catch {
        batch.failure = error
        return true
      }
      if batch.count > 0 { return true }
      if hasMoreRows { try locating(input.receive) }
    }
    try locating(decoder.finish)
    return false
  }

  private func locating(_ body: () throws -> Void) throws {
    do { try body() } catch let error as SQLError { throw locator.locate(error, line: decoder.line) }
  }
}

/// Splits one of COPY's formats into rows and fields.
protocol CopyDecoder: AnyObject {
  /// The number of the line or the row that is being read.
  var line: Int { get }

  /// Consumes the complete rows of the input, until the batch has `rowsMax`. Returns false at the end of the rows.
  ///
  /// An error names its line. The batch then has the earlier rows, and the fields of the failed row that precede the error.
  func decode(into batch: inout FieldBatch, rowsMax: Int) throws -> Bool
  /// Reads what the client sends after the rows.
  func finish() throws
}
