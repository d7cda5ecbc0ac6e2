// The row format, which holds the cells of all non-key columns.
//
//     flags      1        bit 0: 4-byte offsets, otherwise 2.  bit 1: 4-byte schema version, otherwise 1
//     schema     1 or 4   the schema version that the row was written with
//     null bits  ⌈n/8⌉    one per nullable column, in table order, least significant first; 1 is null
//     fixed      …        the fixed-width columns, in table order; zero if null
//     ends       2 or 4   the end offset of each variable-length column, relative to the end of this list
//     data       …        the variable-length cells, concatenated; empty if null
//
// The schema determines all offsets except those in `data`, so a column can be read without parsing the others. The
// encoding is canonical: wide offsets are used only if the data exceeds 65 535 bytes, and a wide version only above
// 255.

import FSEncoding
import FSPrimitives

@usableFromInline enum RowFormat {
  @inlinable static var wideOffsets: UInt8 { 1 }
  static let wideSchema: UInt8 = 2
  static let narrowDataMax = 0xFFFF

  static func appendHeader(schema: UInt32, to out: inout [UInt8]) {
    if schema <= 0xFF {
      out.append(0)
      out.append(UInt8(schema))
    } else {
      out.append(wideSchema)
      out.appendLittleEndian(schema)
    }
  }

  /// Returns the end offset of variable-length cell `i` within the row's data. `start` is the offset of the list of
  /// ends.
  @inline(__always)
  static func end(_ row: UnsafeRawBufferPointer, _ start: Int, _ i: Int, wide: Bool) -> Int {
    wide
      ? Int(row.littleEndian(start + i * 4, as: UInt32.self)) : Int(row.littleEndian(start + i * 2, as: UInt16.self))
  }

  /// Assembles a row. `head` is everything before the list of ends, and each part refers to the buffer that its origin
  /// names. Returns the row's length, and writes nothing if it exceeds the limit.
  static func append(
    head: UnsafeRawBufferPointer, parts: UnsafeBufferPointer<CellPart>, input: UnsafeRawBufferPointer,
    scratch: UnsafeRawBufferPointer, base: UnsafeRawBufferPointer, to out: inout [UInt8]
  ) -> Int {
    var dataCount = 0
    for part in parts { dataCount += part.count }
    let wide = dataCount > narrowDataMax
    let total = head.count + parts.count * (wide ? 4 : 2) + dataCount
    guard total <= TableLimits.rowBytesMax else { return total }
    out.appendFields(bytesMax: total) { fields in
      fields.write(wide ? head[0] | wideOffsets : head[0] & ~wideOffsets)
      fields.writeBytes(head.rest(1))
      var end = 0
      for part in parts {
        end += part.count
        if wide { fields.write(UInt32(end)) } else { fields.write(UInt16(end)) }
      }
      for part in parts where part.count > 0 {
        let source =
          switch part.origin {
          case .input: input
          case .scratch: scratch
          case .base: base
          }
        fields.writeBytes(source.part(part.start, part.count))
      }
    }
    return total
  }
}

/// Reads a row's cells in place. It borrows the row's bytes.
package struct RowView {
  package let bytes: UnsafeRawBufferPointer
  package let table: Table

  package init(_ bytes: UnsafeRawBufferPointer, _ table: Table) {
    self.bytes = bytes
    self.table = table
  }

  func isNull(_ plan: ColumnPlan) -> Bool { table.isNull(plan, bytes) }

  /// Returns the cell of a non-key column, or nil if it is null.
  @inline(__always) func cell(_ plan: ColumnPlan) -> UnsafeRawBufferPointer? {
    if isNull(plan) { return nil }
    switch plan.place {
    case .fixed(let offset, let width): return bytes.part(offset, width)
    case .variable(let i): return variable(i)
    case .key: preconditionFailure("key columns are not stored in the row")
    }
  }

  @inline(__always) private func end(_ i: Int, _ wide: Bool) -> Int {
    RowFormat.end(bytes, table.template.count, i, wide: wide)
  }

  @inline(__always) func variable(_ i: Int) -> UnsafeRawBufferPointer {
    let part = variablePart(i)
    return bytes.part(part.start, part.count)
  }

  /// Returns the location of a variable-length cell in the row.
  @inline(__always) func variablePart(_ i: Int) -> CellPart {
    let wide = bytes[0] & RowFormat.wideOffsets != 0
    let start = i == 0 ? 0 : end(i - 1, wide)
    let dataStart = table.template.count + table.variableColumns.count * (wide ? 4 : 2)
    return CellPart(origin: .base, start: dataStart + start, count: end(i, wide) - start)
  }
}
