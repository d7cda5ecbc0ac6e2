import FSPrimitives
import FSSQLCatalog
import FSSQLTypes
import FSSchema
import FSTables

/// Encodes the rows of tables that were created through SQL. Docs/Formats-sql.md has the layout.
///
///     format 1 | highest column id | for each value that is not null: column id, length, value
///
/// Numbers are varints. Values are tagged with their column, so rows stay readable when columns are added or dropped.
package enum RowCodec {
  /// Appends the values at some ascending positions. Throws 54000 if the row is too large, and the error of a value that could not
  /// be read back.
  static func append(
    _ values: [Datum], at positions: some Sequence<Int>, of table: TableDescriptor, to writer: inout ByteWriter
  ) throws {
    var cell: [UInt8] = []
    writer.write(StoredCell.rowFormat)
    writer.writeVarint(UInt64(table.lastColumn))
    for position in positions where !values[position].isNull {
      cell.removeAll(keepingCapacity: true)
      try append(values[position], as: table.columns[position].type, to: &cell)
      writer.writeVarint(UInt64(table.columns[position].id))
      writer.writeSized(cell)
      guard writer.count <= KeyValueTable.valueBytesMax else {
        throw SQLError(.programLimitExceeded, "row is too big: maximum size \(KeyValueTable.valueBytesMax)")
      }
    }
  }

  /// Appends a value that is not null.
  package static func append(_ value: Datum, as type: SQLType, to cell: inout [UInt8]) throws {
    switch value {
    case .int(let integer): return append(integer, to: &cell)
    case .numeric(let number):
      guard let (coefficient, scale) = number.small else { return try BinaryFormat.append(value, as: type, to: &cell) }
      cell += [StoredCell.smallDecimalTag, scale]
      return append(coefficient, to: &cell)
    case .array(var array) where type.enumeration != nil:
      array.elementType = .int8
      return try BinaryFormat.append(.array(array), as: .int8.arrayType(), to: &cell)
    default: try BinaryFormat.append(value, as: type, to: &cell)
    }
    // Functions can compute values that input would reject, such as JSON that is nested too deeply.
    _ = try cell.withUnsafeBytes { try Self.value($0, type) }
  }

  /// Little-endian, without the bytes that only extend the sign.
  private static func append(_ integer: Int64, to cell: inout [UInt8]) {
    let count = 8 - ((integer < 0 ? ~integer : integer).leadingZeroBitCount - 1) / 8
    for index in 0..<count { cell.append(UInt8(truncatingIfNeeded: integer >> (8 * index))) }
  }

  /// What decoding needs to know about a column.
  struct Column {
    let id: UInt64
    let type: SQLType
    let missingValue: Datum

    init(_ column: ColumnDescriptor) throws {
      (id, type) = (UInt64(column.id), column.type)
      missingValue = try column.missingValue?.withUnsafeBytes { try RowCodec.value($0, column.type) } ?? .null
    }
  }

  /// Calls `visit` with the position and the value of each wanted column that is not null. `wanted` is sorted by id.
  static func decode(_ bytes: UnsafeRawBufferPointer, _ wanted: [Column], visit: (Int, Datum) -> Void) throws {
    var (reader, position) = (ByteReader(bytes), 0)
    guard try reader.read(UInt8.self) == StoredCell.rowFormat else { throw BinaryReader.invalid }
    let lastColumn = try reader.readVarint()
    while !reader.isAtEnd, position < wanted.count {
      let (id, cell) = (try reader.readVarint(), try reader.readSized(limit: bytes.count))
      while position < wanted.count, wanted[position].id < id { position += 1 }
      if position < wanted.count, wanted[position].id == id {
        visit(position, try value(cell, wanted[position].type))
        position += 1
      }
    }
    for position in position..<wanted.count where wanted[position].id > lastColumn {
      visit(position, wanted[position].missingValue)
    }
  }

  private static func integer(_ cell: UnsafeRawBufferPointer) throws -> Int64 {
    guard let integer = StoredCell.integer(cell) else { throw BinaryReader.invalid }
    return integer
  }

  /// The row API can write any bytes to the underlying table, so nothing is trusted.
  package static func value(_ cell: UnsafeRawBufferPointer, _ type: SQLType) throws -> Datum {
    switch type {
    case .int8: return .int(try integer(cell))
    case .int4, .int2: return try .checked(integer(cell), as: type)
    case .numeric where cell.first == StoredCell.smallDecimalTag:
      guard let (coefficient, scale) = StoredCell.smallDecimal(cell) else { throw BinaryReader.invalid }
      return .numeric(Numeric(coefficient, scale: Int(scale)))
    case .date, .timestamp, .timestamptz:
      let time = try integer(cell)
      guard !time.isInfiniteTime else { return .int(time) }
      return .int(type == .date ? try DateTimeValue.date(time) : try DateTimeValue.timestamp(Int128(time)))
    case .time: return .int(max(0, min(try integer(cell), Microseconds.day)))
    case .oid: return .integer(OID(truncatingIfNeeded: try integer(cell)))
    default:
      guard type.enumeration != nil else { return try BinaryFormat.parse(Array(cell), as: type) }
      guard let element = type.element else { return .int(try integer(cell)) }
      var array = try BinaryFormat.parse(Array(cell), as: .int8.arrayType()).array
      array.elementType = element
      return .array(array)
    }
  }
}
