import FSEncoding
import FSSchema

/// Refers to a value of SQL that is stored outside its row, in chunks (Docs/Decisions/0104).
///
///     column id 2 | size 4 | chunk size 4 | time 8 | node 8
package struct ValuePointer: Equatable, Sendable {
  package let column: UInt16
  /// The size of the value, and of each of its chunks but the last, before compression. Both are positive.
  package let byteCount: Int
  package let chunkBytes: Int
  /// Together, these identify the value in its table. They are never used for another value.
  package let time: Int64
  package let node: Int64

  package static let cellBytes = 26

  package init(column: UInt16, byteCount: Int, chunkBytes: Int, id: (time: Int64, node: Int64)) {
    precondition(byteCount > 0 && chunkBytes > 0, "a large value and its chunks are not empty")
    self.column = column
    self.byteCount = byteCount
    self.chunkBytes = chunkBytes
    time = id.time
    node = id.node
  }

  /// Returns nil if the bytes are not a pointer.
  package init?(cell: UnsafeRawBufferPointer) {
    guard cell.count == Self.cellBytes else { return nil }
    let byteCount = Int(cell.littleEndian(2, as: UInt32.self))
    let chunkBytes = Int(cell.littleEndian(6, as: UInt32.self))
    guard byteCount > 0, chunkBytes > 0 else { return nil }
    self.init(
      column: cell.littleEndian(0), byteCount: byteCount, chunkBytes: chunkBytes,
      id: (cell.littleEndian(10), cell.littleEndian(18)))
  }

  package var chunkCount: Int { (byteCount + chunkBytes - 1) / chunkBytes }

  /// Returns the part of the value that a chunk has.
  package func range(ofChunk number: Int) -> Range<Int> {
    number * chunkBytes..<min((number + 1) * chunkBytes, byteCount)
  }

  fileprivate func append(to out: inout [UInt8]) {
    out.appendLittleEndian(column)
    out.appendLittleEndian(UInt32(byteCount))
    out.appendLittleEndian(UInt32(chunkBytes))
    out.appendLittleEndian(time)
    out.appendLittleEndian(node)
  }
}

/// A view of a row of SQL that has values outside of it. It is valid for as long as the row's bytes are.
///
///     format 2 | count 2 | pointers, by ascending column id | an ordinary row without those columns
///
/// A decoder tells it from an ordinary row by the first byte, so other rows pay nothing for it.
package struct PointerRow {
  /// The ordinary row. A column that has a pointer appears to be null in it, but is not.
  package let inline: UnsafeRawBufferPointer
  private let cells: UnsafeRawBufferPointer

  private static let headerBytes = 3

  /// `value` is the value of the key-value row. Returns nil if it has another format, or if its pointers are invalid.
  package init?(_ value: UnsafeRawBufferPointer) {
    guard value.count > Self.headerBytes, value[0] == StoredCell.pointerRowFormat else { return nil }
    let end = Self.prefixBytes(pointers: Int(value.littleEndian(1, as: UInt16.self)))
    guard end < value.count, value[end] == StoredCell.rowFormat else { return nil }
    var previous: UInt16 = 0
    for start in stride(from: Self.headerBytes, to: end, by: ValuePointer.cellBytes) {
      guard let pointer = ValuePointer(cell: value.part(start, ValuePointer.cellBytes)), pointer.column > previous
      else { return nil }
      previous = pointer.column
    }
    cells = value.part(Self.headerBytes, end - Self.headerBytes)
    inline = value.rest(end)
  }

  /// Returns whether the value of a key-value row has this format. It also accepts the rows of other tables.
  package static func isFormat(ofRow row: UnsafeRawBufferPointer) -> Bool {
    row.count > prefixBytes(pointers: 1) && KeyValueTable.value(in: row).first == StoredCell.pointerRowFormat
  }

  /// The size of what precedes the ordinary row.
  package static func prefixBytes(pointers count: Int) -> Int { headerBytes + count * ValuePointer.cellBytes }

  /// Appends what precedes the ordinary row.
  package static func appendPrefix(_ pointers: [ValuePointer], to out: inout [UInt8]) {
    out.append(StoredCell.pointerRowFormat)
    out.appendLittleEndian(UInt16(pointers.count))
    for pointer in pointers.sorted(by: { $0.column < $1.column }) { pointer.append(to: &out) }
  }

  private var count: Int { cells.count / ValuePointer.cellBytes }

  private func cell(at index: Int) -> UnsafeRawBufferPointer {
    cells.part(index * ValuePointer.cellBytes, ValuePointer.cellBytes)
  }

  /// The pointers, by ascending column id. They include those of columns that have been dropped.
  package var pointers: [ValuePointer] { (0..<count).compactMap { ValuePointer(cell: cell(at: $0)) } }

  /// Returns the bytes of a column's pointer, or nil if it has none.
  package func cell(ofColumn id: UInt16) -> UnsafeRawBufferPointer? {
    var candidates = 0..<count
    while !candidates.isEmpty {
      let middle = candidates.lowerBound + candidates.count / 2
      let found = cell(at: middle).littleEndian(0, as: UInt16.self)
      if found == id { return cell(at: middle) }
      candidates = found < id ? middle + 1..<candidates.upperBound : candidates.lowerBound..<middle
    }
    return nil
  }
}
