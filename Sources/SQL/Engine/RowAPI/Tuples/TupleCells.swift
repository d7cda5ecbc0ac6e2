import FSEncoding
import FSSQLCatalog
import FSSchema
import FSTables

/// Finds the cell of each column in the rows of a table with key-value storage, by the rules of `TupleDecoder`.
final class TupleCells {
  private struct Column {
    let id: UInt64
    /// An owned copy of the value in rows that are older than the column.
    let missing: UnsafeRawBufferPointer?
    var cell: UnsafeRawBufferPointer?
  }

  private var columns: [Column]

  init(_ table: TableDescriptor) {
    columns = table.columns.map { column in
      let missing = column.missingValue.map { value in
        let copy = UnsafeMutableRawBufferPointer.allocate(byteCount: value.count, alignment: 1)
        copy.copyBytes(from: value)
        return UnsafeRawBufferPointer(copy)
      }
      return Column(id: UInt64(column.id), missing: missing)
    }
  }

  deinit { for column in columns { column.missing?.deallocate() } }

  /// The cell at a position of the row that was located last, which must still exist. Nil stands for null.
  subscript(position: Int) -> UnsafeRawBufferPointer? { columns[position].cell }

  /// Returns false if the row is invalid or has large values.
  func locate(in row: UnsafeRawBufferPointer) -> Bool {
    var reader = ByteReader(row.rest(KeyValueTable.valueOffset(flags: row[0])))
    var next = 0
    do throws(DecodeError) {
      guard try reader.read(UInt8.self) == StoredCell.rowFormat else { return false }
      let lastColumn = try reader.readVarint()
      while !reader.isAtEnd {
        let id = try reader.readVarint()
        let cell = try reader.readBytes(Int(clamping: reader.readVarint()))
        while next < columns.count, columns[next].id <= id {
          columns[next].cell = columns[next].id == id ? cell : nil
          next += 1
        }
      }
      for rest in next..<columns.count {
        columns[rest].cell = columns[rest].id > lastColumn ? columns[rest].missing : nil
      }
      return true
    } catch {
      return false
    }
  }
}
