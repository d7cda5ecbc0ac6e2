import FSSQLExecutor
import FSSQLPlanner
import FSSQLTypes

/// Receives the results of statements, and provides the data of COPY. Methods may block, and throw if the client is gone.
package protocol SessionClient: AnyObject {
  /// Announces a result of a simple query.
  func begin(_ columns: [ResultColumn]) throws
  func send(_ rows: ResultRows) throws
  /// Ends a statement. The tag is nil for an empty one.
  func complete(tag: String?) throws
  func notify(_ notice: SQLError) throws

  func beginCopy(isInput: Bool, isBinary: Bool, columnCount: Int) throws
  /// Returns the next chunk of input, or nil at its end.
  func receiveCopyData() throws -> [UInt8]?
  /// Sends one row, or the header or the trailer.
  func sendCopyData(_ data: [UInt8]) throws
  func endCopyOutput() throws
}

/// Some rows of a result.
package struct ResultRows {
  package let columns: [ResultColumn]
  let batch: Batch
  let formats: [Bool]
  let context: any TypeContext

  package var count: Int { batch.count }

  package subscript(row: Int, column: Int) -> Datum { batch.vectors[column][row] }

  /// Appends a value that is not null, in the format that the client has requested.
  package func append(row: Int, column: Int, to out: inout [UInt8]) throws {
    if formats.isBinary(column) {
      try BinaryFormat.append(self[row, column], as: columns[column].type, to: &out)
    } else {
      out += try TextFormat.format(self[row, column], as: columns[column].type, context)
    }
  }

  /// Returns a value as `to_json` converts it.
  package func json(row: Int, column: Int) throws -> [UInt8] {
    try JSONWriter.text(self[row, column], of: columns[column].type, context)
  }
}

extension Array where Element == Bool {
  /// Interprets a list of formats, in which one element applies to all values.
  package func isBinary(_ position: Int) -> Bool { !isEmpty && self[count == 1 ? 0 : position] }
}
