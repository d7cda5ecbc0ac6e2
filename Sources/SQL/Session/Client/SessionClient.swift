import FSEncoding
import FSSQLExecutor
import FSSQLPlanner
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
  let batch: Batch
  let formats: Formats
  let context: any TypeContext

  package var count: Int { batch.count }

  package subscript(row: Int, column: Int) -> Datum { batch.vectors[column][row] }

  /// Appends a value that is not null, in the format that the client has requested.
  package func append(row: Int, column: Int, to out: inout [UInt8]) throws {
    if formats.isBinary(column) {
      try BinaryFormat.append(self[row, column], as: columns[column].type, to: &out)
    } else {
      try TextFormat.append(self[row, column], as: columns[column].type, to: &out, context)
    }
  }

  /// Appends a row's values, each after its length in four bytes, which is -1 for null. Throws 54000 if they exceed `bytesMax`.
  package func appendSized(row: Int, to out: inout [UInt8], bytesMax: Int) throws {
    let first = out.count
    for column in 0..<columns.count {
      let start = out.count
      out.appendBigEndian(Int32(-1))
      guard !self[row, column].isNull else { continue }
      try append(row: row, column: column, to: &out)
      guard out.count - first <= bytesMax else {
        throw SQLError(.programLimitExceeded, "a row of the result is larger than \(bytesMax) bytes")
      }
      out.patch(Int32(out.count - start - 4).byteSwapped, at: start)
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
