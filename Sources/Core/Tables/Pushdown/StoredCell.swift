import FSEncoding
import FSPrimitives

/// The parts of SQL's row format that shards understand. Docs/Internals/Formats-sql.md has the layout.
package enum StoredCell {
  /// The first byte of a row.
  package static let rowFormat: UInt8 = 1
  /// The first byte of a `PointerRow`.
  @inlinable package static var pointerRowFormat: UInt8 { 2 }
  /// Begins a `numeric` whose digits fit in 64 bits. PostgreSQL's binary form never begins with it.
  package static let smallDecimalTag: UInt8 = 0xFF
  /// Begins a decimal of the row API that has more digits. The scale and 16 bytes follow. Such a cell is never stored.
  package static let wideDecimalTag: UInt8 = 0xFE
  /// Begins a `jsonb` value in its binary form.
  @inlinable package static var binaryDocumentTag: UInt8 { 2 }

  /// Returns the bytes for a `DocumentPart`, or nil unless the cell of a `jsonb` value has the binary form.
  @inlinable @inline(__always) package static func document(_ cell: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer? {
    cell.first == binaryDocumentTag ? cell.rest(1) : nil
  }

  /// Decodes one to eight little-endian bytes with a sign. Returns nil for any other length.
  @inlinable @inline(__always) package static func integer(_ cell: UnsafeRawBufferPointer) -> Int64? {
    guard cell.count > 0, cell.count <= 8 else { return nil }
    var (integer, index) = (Int64(Int8(bitPattern: cell[cell.count - 1])), cell.count - 1)
    while index > 0 {
      index -= 1
      integer = integer << 8 | Int64(cell[index])
    }
    return integer
  }

  /// Returns nil for a `numeric` in any other form.
  package static func smallDecimal(_ cell: UnsafeRawBufferPointer) -> (coefficient: Int64, scale: UInt8)? {
    cell.count > 2 && cell[0] == smallDecimalTag ? integer(cell.rest(2)).map { ($0, cell[1]) } : nil
  }
}
