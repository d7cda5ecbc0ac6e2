import FSEncoding
import FSSQLCatalog
import FSSQLTypes
import FSTables

/// Decodes some columns of a table's rows (`RowCodec`), straight from the stored bytes.
///
/// The values of a row and the wanted columns are both sorted by id, so one pass over both finds them. A column that the row
/// lacks is null, unless it was added to the table after the row was written; it then has the default with which it was added.
package struct TupleDecoder: Sendable {
  private struct Column {
    let id: UInt64
    let type: SQLType
    let missingValue: [UInt8]?
  }

  /// The positions of the columns in the table, in ascending order.
  package let positions: [Int]
  private let columns: [Column]

  package init(_ table: TableDescriptor, positions: [Int]) {
    let all = table.columns
    self.positions = positions
    columns = positions.map {
      Column(id: UInt64(all[$0].id), type: table.cellType(at: $0), missingValue: all[$0].missingValue)
    }
  }

  package var isEmpty: Bool { columns.isEmpty }

  /// Calls `visit` once for each column, in order, with its index and its value. Throws if the bytes are invalid, or if one of the
  /// values is outside the row.
  @inline(__always) package func decode(_ bytes: UnsafeRawBufferPointer, visit: (Int, consuming Datum) -> Void) throws {
    var reader = ByteReader(bytes.first == StoredCell.pointerRowFormat ? try inlinePart(of: bytes) : bytes)
    var next = 0
    guard try reader.read(UInt8.self) == StoredCell.rowFormat else { throw BinaryReader.invalid }
    let lastColumn = try reader.readVarint()
    while !reader.isAtEnd, next < columns.count {
      let id = try reader.readVarint()
      let cell = try reader.readBytes(Int(clamping: reader.readVarint()))
      while next < columns.count, columns[next].id <= id {
        visit(next, columns[next].id == id ? try RowCodec.value(cell, columns[next].type) : .null)
        next += 1
      }
    }
    while next < columns.count {
      visit(next, columns[next].id > lastColumn ? try missingValue(of: next) : .null)
      next += 1
    }
  }

  @inline(never) private func inlinePart(of bytes: UnsafeRawBufferPointer) throws -> UnsafeRawBufferPointer {
    guard let row = PointerRow(bytes), columns.allSatisfy({ row.cell(ofColumn: UInt16($0.id)) == nil }) else {
      throw BinaryReader.invalid
    }
    return row.inline
  }

  /// Returns the index of a column among those that are decoded, or nil if it is not one of them.
  package func index(ofColumn id: UInt16) -> Int? {
    let index = columns.partition { $0.id >= UInt64(id) }
    return index < columns.count && columns[index].id == UInt64(id) ? index : nil
  }

  private func missingValue(of index: Int) throws -> Datum {
    try columns[index].missingValue?.withUnsafeBytes { try RowCodec.value($0, columns[index].type) } ?? .null
  }

  /// Like `decode`, for the state key and the stored row of a compact index entry.
  @inline(__always) func decode(
    key: UnsafeRawBufferPointer, entry: UnsafeRawBufferPointer, _ keyed: KeyedColumns,
    visit: (Int, consuming Datum) -> Void
  ) throws {
    let contents = try IndexEntry.contents(of: entry)
    func valueInKey(_ index: Int) throws -> Datum {
      try keyed.value(at: positions[index], as: columns[index].type, key: key, row: entry)
    }
    guard !contents.isEmpty else {
      for index in columns.indices { visit(index, try valueInKey(index)) }
      return
    }
    var failure: (any Error)?
    try decode(contents) { index, stored in
      let value = stored
      do { visit(index, value.isNull ? try valueInKey(index) : value) } catch { failure = error }
    }
    if let failure { throw failure }
  }

  /// Returns one value for each column.
  package func values(in bytes: UnsafeRawBufferPointer) throws -> [Datum] {
    var values: [Datum] = []
    values.reserveCapacity(columns.count)
    try decode(bytes) { values.append($1) }
    return values
  }
}
