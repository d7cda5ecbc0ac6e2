import FSEncoding
import FSSQL
import FSSQLPlanner
import FSSQLTypes

/// Encodes messages to a client.
package struct MessageWriter {
  package var bytes: [UInt8] = []

  package init() {}

  /// Appends a message without a body.
  mutating func message(_ type: Unicode.Scalar) { message(type) { _ in } }

  /// Appends a message with its type and length. Nothing is appended if `body` throws.
  mutating func message(_ type: Unicode.Scalar, _ body: (inout [UInt8]) throws -> Void) rethrows {
    let start = bytes.count
    bytes += [UInt8(ascii: type), 0, 0, 0, 0]
    do { try body(&bytes) } catch {
      bytes.removeSubrange(start...)
      throw error
    }
    bytes.patch(Int32(bytes.count - start - 1).byteSwapped, at: start + 1)
  }

  /// Appends an error or a notice.
  package mutating func report(_ error: SQLError) {
    let fields: [(Unicode.Scalar, String?)] = [
      ("S", error.severity.rawValue), ("V", error.severity.rawValue), ("C", error.state.code), ("M", error.message),
      ("D", error.detail),
      ("H", error.hint), ("P", error.position.map(String.init)), ("W", error.context), ("s", error.schema),
      ("t", error.table),
      ("c", error.column), ("n", error.constraint), ("R", error.routine),
    ]
    message(error.severity == .notice || error.severity == .warning ? "N" : "E") { out in
      for case (let code, let text?) in fields {
        out.append(UInt8(ascii: code))
        // A message can quote a long value.
        out.append(terminated: text.utf8.count > 8_192 ? String(text.unicodeScalars.prefix(2_048)) + "..." : text)
      }
      out.append(0)
    }
  }

  /// Appends RowDescription, or NoData.
  mutating func describe(_ columns: [ResultColumn]?, formats: [Bool] = []) {
    guard let columns else { return message("n") }
    message("T") { out in
      out.appendBigEndian(UInt16(columns.count))
      for (position, column) in columns.enumerated() {
        out.append(terminated: column.name)
        out.appendBigEndian(column.table)
        out.appendBigEndian(column.column)
        out.appendBigEndian(column.type.oid)
        out.appendBigEndian(column.type.length)
        out.appendBigEndian(column.modifier)
        out.appendBigEndian(Int16(formats.isBinary(position) ? 1 : 0))
      }
    }
  }

  /// Appends DataRow. Throws 54000 if the row is larger than `bytesMax`.
  mutating func row(_ row: Int, of rows: ResultRows, bytesMax: Int) throws {
    try message("D") { out in
      let first = out.count
      out.appendBigEndian(UInt16(rows.columns.count))
      for column in rows.columns.indices {
        let start = out.count
        out.appendBigEndian(Int32(-1))
        guard !rows[row, column].isNull else { continue }
        try rows.append(row: row, column: column, to: &out)
        guard out.count - first <= bytesMax else {
          throw SQLError(.programLimitExceeded, "a row of the result is larger than \(bytesMax) bytes")
        }
        out.patch(Int32(out.count - start - 4).byteSwapped, at: start)
      }
    }
  }
}

extension Array where Element == UInt8 {
  mutating func append(terminated text: String) {
    append(contentsOf: text.utf8.lazy.filter { $0 != 0 })
    append(0)
  }
}
