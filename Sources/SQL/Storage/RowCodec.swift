import FSPrimitives
import FSSchema

/// Encodes the rows of tables that were created through SQL. Docs/Formats-sql.md has the layout.
///
///     format 1 | highest column id | for each value that is not null: column id, length, value
///
/// Numbers are varints. Values are tagged with their column, so rows stay readable when columns are added or dropped.
enum RowCodec {
  private static let format: UInt8 = 1

  /// Returns a row of a `KeyValueTable`. Throws 54000 if it is too large, and the error of a value that could not be read back.
  static func encode(_ values: [Datum], _ columns: [ColumnDescriptor]) throws -> [UInt8] {
    var (writer, cell) = (ByteWriter(capacity: 128), [UInt8]())
    writer.write(format)
    writer.writeVarint(UInt64(columns.last?.id ?? 0))
    for (column, value) in zip(columns, values) where !value.isNull {
      cell.removeAll(keepingCapacity: true)
      if case .int(let integer) = value {
        // Little-endian, without the bytes that only extend the sign.
        let count = 8 - ((integer < 0 ? ~integer : integer).leadingZeroBitCount - 1) / 8
        for index in 0..<count { cell.append(UInt8(truncatingIfNeeded: integer >> (8 * index))) }
      } else {
        BinaryFormat.append(value, as: column.type, to: &cell)
      }
      // Functions can compute values that input would reject, such as JSON that is nested too deeply.
      if !column.type.isNumber { _ = try cell.withUnsafeBytes { try Self.value($0, column.type) } }
      writer.writeVarint(UInt64(column.id))
      writer.writeSized(cell)
      guard writer.count <= KeyValueTable.valueBytesMax else {
        throw SQLError(.programLimitExceeded, "row is too big: maximum size \(KeyValueTable.valueBytesMax)")
      }
    }
    return KeyValueTable.row(writer.bytes)
  }

  /// Calls `visit` with the position and the value of each wanted column that is not null. `wanted` is sorted by id.
  static func decode(_ row: [UInt8], _ wanted: [ColumnDescriptor], visit: (Int, Datum) -> Void) throws {
    try KeyValueTable.value(in: row).withUnsafeBytes { bytes in
      var (reader, position) = (ByteReader(bytes), 0)
      guard try reader.read(UInt8.self) == format else { throw BinaryReader.invalid }
      _ = try reader.readVarint()
      while !reader.isAtEnd, position < wanted.count {
        let (id, cell) = (try reader.readVarint(), try reader.readSized(limit: bytes.count))
        while position < wanted.count, wanted[position].id < id { position += 1 }
        if position < wanted.count, wanted[position].id == id {
          visit(position, try value(cell, wanted[position].type))
        }
      }
    }
  }

  /// The row API can write any bytes to the underlying table, so nothing is trusted.
  private static func value(_ cell: UnsafeRawBufferPointer, _ type: SQLType) throws -> Datum {
    switch type {
    case .int2, .int4, .int8, .date, .time, .timestamp, .timestamptz, .oid:
      guard let last = cell.last, cell.count <= 8 else { throw BinaryReader.invalid }
      let integer = cell.dropLast().reversed().reduce(Int64(Int8(bitPattern: last))) { $0 << 8 | Int64($1) }
      switch type {
      case .int2, .int4, .int8: return try .checked(integer, as: type)
      case .oid: return .integer(OID(truncatingIfNeeded: integer))
      case .time: return .int(max(0, min(integer, Microseconds.day)))
      case _ where integer.isInfiniteTime: return .int(integer)
      default:
        return .int(type == .date ? try DateTimeValue.date(integer) : try DateTimeValue.timestamp(Int128(integer)))
      }
    default: return try BinaryFormat.parse(Array(cell), as: type)
    }
  }
}
