import FSEncoding

/// The format of the rows that a typed read returns. The rows follow each other without a header.
///
///     row        4, n     the length of its cells, then one cell for each selected column
///     cell       4, n     the length and the cell
///
/// Lengths are little-endian. The length FFFFFFFF stands for a row that does not exist, or for null.
package enum ResultFormat {
  fileprivate static let absent = UInt32.max

  package static func appendMissingRow(to out: inout [UInt8]) { out.appendLittleEndian(absent) }

  /// Divides a result into its rows, each with its length. Returns nil if the result is truncated.
  package static func rows(in result: UnsafeRawBufferPointer) -> [UnsafeRawBufferPointer]? {
    var (reader, rows) = (ByteReader(result), [UnsafeRawBufferPointer]())
    while !reader.isAtEnd {
      let start = reader.offset
      do throws(DecodeError) { _ = try next(&reader) } catch { return nil }
      rows.append(result.part(start, reader.offset - start))
    }
    return rows
  }

  fileprivate static func next(_ reader: inout ByteReader) throws(DecodeError) -> UnsafeRawBufferPointer? {
    let length: UInt32 = try reader.read()
    return length == absent ? nil : try reader.readBytes(Int(length))
  }
}

extension Table {
  /// Appends a stored row in `ResultFormat`. `columns` are column indexes; nil selects all columns.
  package func appendResult(
    key: UnsafeRawBufferPointer, row: UnsafeRawBufferPointer, columns: [Int]?, to out: inout [UInt8]
  ) {
    let (view, start) = (RowView(row, self), out.count)
    out.appendLittleEndian(UInt32(0))
    for position in 0..<(columns?.count ?? plans.count) {
      let (plan, cellStart) = (plans[columns?[position] ?? position], out.count)
      out.appendLittleEndian(ResultFormat.absent)
      if case .key(let index) = plan.place {
        let isValid = appendCell(plan.type, keyComponent: component(index, of: key), to: &out)
        precondition(isValid, "a stored key is valid")
      } else {
        guard let cell = view.cell(plan) else { continue }
        out.append(contentsOf: cell)
      }
      out.patch(UInt32(out.count - cellStart - 4), at: cellStart)
    }
    out.patch(UInt32(out.count - start - 4), at: start)
  }

  /// Decodes one element of `ResultFormat.rows` into a value for each of `columns`. Returns nil if the row does not
  /// exist, and throws if it does not have these columns.
  package func values(result: UnsafeRawBufferPointer, columns: [Int]) throws(DecodeError) -> [Value]? {
    var outer = ByteReader(result)
    guard let cells = try ResultFormat.next(&outer) else { return nil }
    var (reader, values) = (ByteReader(cells), [Value]())
    for index in columns {
      let (type, cell) = (plans[index].type, try ResultFormat.next(&reader))
      guard cell.map({ isValidCell(type, $0) }) ?? true else { throw .invalid("a cell of the wrong type") }
      values.append(cell.map { Value(type, cell: $0) } ?? .null)
    }
    guard reader.isAtEnd else { throw .invalid("a row with too many cells") }
    return values
  }
}
