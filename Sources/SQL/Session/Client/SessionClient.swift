import FSEncoding
import FSSQLExecutor
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes

/// Receives the results of statements, and provides the data of COPY. Methods may block, and throw if the client is gone.
package protocol SessionClient: AnyObject {
  /// Announces a result of a simple query.
  func begin(_ columns: [ResultColumn]) throws
  func send(_ rows: ResultRows) throws
  /// Ends a statement. The tag is nil for an empty one.
  func complete(tag: CommandTag?) throws
  func notify(_ notice: SQLError) throws

  func beginCopy(isInput: Bool, isBinary: Bool, columnCount: Int) throws
  /// Returns the next chunk of input, or nil at its end. The chunk is valid until the next call.
  func receiveCopyData() throws -> UnsafeRawBufferPointer?
  /// Whether another chunk has arrived, so that `receiveCopyData` would return it at once.
  var hasCopyData: Bool { get }
  /// Sends one row, or the header or the trailer.
  func sendCopyData(_ data: [UInt8]) throws
  func endCopyOutput() throws
}

/// Some rows of a result.
package struct ResultRows {
  package let columns: [ResultColumn]
  package let count: Int
  /// The values of each column, unless they are read in place.
  private let copies: [[Datum]]
  /// The vectors of a running plan, and for each the way to write its typed values. Both are empty if the values are copies.
  private let vectors: [Vector]
  private let typedFormats: [ColumnFormat?]
  /// Keeps the zone of `typedFormats` alive.
  private let zone: SQLTimeZone?
  private let formats: Formats
  private let context: any TypeContext

  init(columns: [ResultColumn], batch: Batch, formats: Formats, context: any TypeContext) {
    self.columns = columns
    self.formats = formats
    self.context = context
    count = batch.count
    copies = batch.vectors
    vectors = []
    typedFormats = []
    zone = nil
  }

  /// The vectors must not change while the rows are in use.
  init(columns: [ResultColumn], vectors: [Vector], count: Int, formats: Formats, context: any TypeContext) {
    self.columns = columns
    self.formats = formats
    self.context = context
    self.count = count
    copies = []
    self.vectors = vectors
    typedFormats = columns.indices.map { column in
      vectors[column].typed.flatMap {
        ColumnFormat($0, of: columns[column].type, isBinary: formats.isBinary(column), context)
      }
    }
    zone = context.timeZone
  }

  package subscript(row: Int, column: Int) -> Datum { vectors.isEmpty ? copies[column][row] : vectors[column][row] }

  /// Appends a value in the format that the client has requested. Returns false, and appends nothing, if it is null.
  @discardableResult @inline(__always) package func append(row: Int, column: Int, to out: inout [UInt8]) throws -> Bool
  {
    if column < typedFormats.count, let format = typedFormats[column] { return format.append(row: row, to: &out) }
    return try appendDatum(row: row, column: column, to: &out)
  }

  private func appendDatum(row: Int, column: Int, to out: inout [UInt8]) throws -> Bool {
    let value = self[row, column]
    guard !value.isNull else { return false }
    if formats.isBinary(column) {
      try BinaryFormat.send(value, as: columns[column].type, to: &out)
    } else {
      try TextFormat.append(value, as: columns[column].type, to: &out, context)
    }
    return true
  }

  /// Appends a row's values, each after its length in four bytes, which is -1 for null. Throws 54000 if they exceed `bytesMax`.
  package func appendSized(row: Int, to out: inout [UInt8], bytesMax: Int) throws {
    let first = out.count
    for column in 0..<columns.count {
      if column < typedFormats.count, let format = typedFormats[column] {
        format.appendSized(row: row, to: &out)
      } else {
        let start = out.count
        out.appendBigEndian(Int32(-1))
        guard try appendDatum(row: row, column: column, to: &out) else { continue }
        out.patch(Int32(clamping: out.count - start - 4).byteSwapped, at: start)
      }
      guard out.count - first <= bytesMax else {
        throw SQLError(.programLimitExceeded, "a row of the result is larger than \(bytesMax) bytes")
      }
    }
    context.charge(work: 4 + columns.count)
  }

  /// Like the other `appendSized`, for a client with another encoding. Also throws 22P05.
  @inline(never) package func appendSized(row: Int, to out: inout [UInt8], bytesMax: Int, _ transcoder: Transcoder)
    throws
  {
    var original: [UInt8] = []
    try appendSized(row: row, to: &original, bytesMax: bytesMax)
    context.charge(work: 16 * columns.count + original.count)
    var reader = BinaryReader(original)
    for (position, column) in columns.enumerated() {
      let type: SQLType = formats.isBinary(position) ? column.type : .text
      let value = try reader.readSized().map { try transcoder.convert(binary: $0, of: type, .encoding) }
      out.appendBigEndian(Int32(value?.count ?? -1))
      out += value ?? []
    }
  }

  /// Returns a value as `to_json` converts it.
  package func json(row: Int, column: Int) throws -> [UInt8] {
    try JSONWriter.text(self[row, column], of: columns[column].type, context)
  }
}
