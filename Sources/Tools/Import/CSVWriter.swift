import FSAdmin
import FSEncoding
import FSSchema

/// Writes rows as CSV that `fscluster import` and PostgreSQL's `COPY` read back unchanged.
///
/// Null is the unquoted null marker, and a value that is spelled like the marker is quoted. Bytes are `\x` and hexadecimal digits.
package struct CSVWriter {
  private let table: TableShape
  private let types: [ColumnType?]
  private let dialect: Dialect

  package init(_ table: TableShape, dialect: Dialect) {
    self.table = table
    self.dialect = dialect
    types = table.columns.map { ColumnType(name: $0.type) }
  }

  /// The header line, with its line break.
  package var header: [UInt8] {
    var out: [UInt8] = []
    for (index, column) in table.columns.enumerated() {
      if index > 0 { out.append(dialect.delimiter) }
      Array(column.name.utf8).withBytes { append(field: $0, to: &out) }
    }
    return out + [ASCII.lineFeed]
  }

  /// Returns one line for each row of a page, with its line break.
  package func lines(of page: RowPage) throws(CommandError) -> [UInt8] {
    var out: [UInt8] = []
    for row in page.rows {
      try append(row, to: &out)
      out.append(ASCII.lineFeed)
    }
    return out
  }

  /// Appends a row of a scan, which has all columns in the table's order, without a line break.
  private func append(_ row: JSONPart, to out: inout [UInt8]) throws(CommandError) {
    let mismatch = CommandError.failed("the server sent a row that does not match the table", next: "Export again.")
    var index = 0
    let invalid = try row.forEachMember { (name, value) throws(CommandError) in
      guard index < types.count, name.elementsEqual(table.columns[index].name.utf8) else { throw mismatch }
      if index > 0 { out.append(dialect.delimiter) }
      if value.isNull {
        out.append(contentsOf: dialect.nullMarker)
      } else if types[index] == .json {
        append(field: value.text, to: &out)
      } else if types[index] == .bytes {
        guard case .bytes(let bytes)? = value.value(.bytes) else { throw mismatch }
        var hex = Array("\\x".utf8)
        for byte in bytes { Hex.append(byte, to: &hex) }
        hex.withBytes { append(field: $0, to: &out) }
      } else {
        value.withContent { append(field: $0, to: &out) }
      }
      index += 1
    }
    guard invalid == nil, index == types.count else { throw mismatch }
  }

  private func append(field: Bytes, to out: inout [UInt8]) {
    guard needsQuotes(field) else { return out.append(contentsOf: field) }
    out.append(ASCII.quote)
    for byte in field {
      if byte == ASCII.quote { out.append(byte) }
      out.append(byte)
    }
    out.append(ASCII.quote)
  }

  private func needsQuotes(_ field: Bytes) -> Bool {
    // Readers take these for null, for PostgreSQL's end-of-data marker, and for a byte order mark.
    if field.isEmpty || field.elementsEqual(dialect.nullMarker) || field.spells("\\N") || field.spells("NULL")
      || field.spells("\\.") || field.starts(with: "\u{FEFF}".utf8)
    {
      return true
    }
    return field.contains {
      $0 == dialect.delimiter || $0 == ASCII.quote || $0 == ASCII.lineFeed || $0 == ASCII.carriageReturn
    }
  }
}
