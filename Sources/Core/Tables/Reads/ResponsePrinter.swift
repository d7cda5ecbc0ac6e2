import FSEncoding
import FSSchema

/// Appends the rows of a response in one of its three formats.
package struct ResponsePrinter {
  package enum Format: Sendable {
    /// A JSON object for a get, and `{"rows":[…]}` for a lookup or a scan.
    case json
    /// One JSON object per line.
    case lines
    /// `ResultFormat`.
    case typed
  }

  package let table: Table
  /// Column indexes; nil for all columns.
  let columns: [Int]?
  var format: Format

  package init(table: Table, columns: [Int]?, format: Format) {
    (self.table, self.columns, self.format) = (table, columns, format)
  }

  /// Appends a row on its own. `key` is its state key.
  @inline(__always) package func append(key: UnsafeRawBufferPointer, row: UnsafeRawBufferPointer, to out: inout [UInt8])
  {
    let key = key.rest(StateKey.rowPrefixBytes)
    guard format != .typed else { return table.appendResult(key: key, row: row, columns: columns, to: &out) }
    table.appendJSON(key: key, row: row, columns: columns, to: &out)
    if format == .lines { out.append(UInt8(ascii: "\n")) }
  }

  /// Appends what stands for a row of a lookup that does not exist.
  package func appendMissing(to out: inout [UInt8]) {
    if format == .typed { ResultFormat.appendMissingRow(to: &out) } else { FSEncoding.append("null", to: &out) }
  }

  /// Appends what precedes the rows of a lookup or a scan.
  package func openList(_ out: inout [UInt8]) { if format == .json { FSEncoding.append("{\"rows\":[", to: &out) } }

  /// Appends what precedes each row of a list but the first.
  @inline(__always) package func separate(_ out: inout [UInt8]) { if format == .json { out.append(UInt8(ascii: ",")) } }

  /// Appends what follows the rows. Only JSON includes the cursor.
  package func closeList(cursor: [UInt8]?, _ out: inout [UInt8]) {
    guard format == .json else { return }
    out.append(UInt8(ascii: "]"))
    if let cursor {
      FSEncoding.append(",\"cursor\":\"", to: &out)
      out.append(contentsOf: cursor)
      out.append(UInt8(ascii: "\""))
    }
    out.append(UInt8(ascii: "}"))
  }
}
