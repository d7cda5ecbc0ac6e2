import FSEncoding
import FSPrimitives
import FSSQLTypes
import FSTables

/// Encodes the values in the rows of tables that were created through SQL. Docs/Internals/Formats-sql.md has the layout.
///
///     format 1 | highest column id | for each value that is not null: column id, length, value
///
/// Numbers are varints. Values are tagged with their column, so rows stay readable when columns are added or dropped.
/// `TupleEncoder` and `TupleDecoder` handle whole rows.
package enum RowCodec {
  /// Appends a value that is not null.
  package static func append(_ value: Datum, as type: SQLType, to cell: inout [UInt8]) throws {
    switch value {
    case .int(let integer): return append(integer, to: &cell)
    case .numeric(let number):
      guard let (coefficient, scale) = number.small else { return try BinaryFormat.append(value, as: type, to: &cell) }
      cell += [StoredCell.smallDecimalTag, scale]
      return append(coefficient, to: &cell)
    case .array, .record, .ranges: try StoredFormat.append(value, as: type, to: &cell)
    default: try BinaryFormat.append(value, as: type, to: &cell)
    }
    // Functions can compute values that input would reject, such as JSON that is nested too deeply.
    _ = try cell.withUnsafeBytes { try Self.value($0, type) }
  }

  /// Little-endian, without the bytes that only extend the sign.
  private static func append(_ integer: Int64, to cell: inout [UInt8]) {
    cell.appendFields(bytesMax: 8) { $0.write(UInt64(bitPattern: integer), length: byteCount(of: integer)) }
  }

  package static func byteCount(of integer: Int64) -> Int {
    8 - ((integer < 0 ? ~integer : integer).leadingZeroBitCount - 1) / 8
  }

  /// Throws 22021 unless the bytes are UTF-8 without NUL.
  package static func validate(text: UnsafeRawBufferPointer) throws {
    if !isValid(text: text) { _ = try Array(text).validatedText() }
  }

  package static func isValid(text: UnsafeRawBufferPointer) -> Bool {
    isASCIIWithoutNUL(text) || !text.containsByte(0) && isUTF8(text)
  }

  /// Tests eight bytes at a time. A byte outside 1 to 127 has its highest bit set, either before or after 1 is subtracted from it.
  /// Only a zero borrows from the next byte, and the result is then false in any case.
  @inline(__always) private static func isASCIIWithoutNUL(_ text: UnsafeRawBufferPointer) -> Bool {
    guard text.count >= 8, let start = text.baseAddress else { return text.allSatisfy { $0 &- 1 < 0x7F } }
    func flags(at offset: Int) -> UInt64 {
      let word = start.loadUnaligned(fromByteOffset: offset, as: UInt64.self)
      return word | (word &- 0x0101_0101_0101_0101)
    }
    // The last word may overlap the one before it.
    let last = text.count &- 8
    var found = flags(at: last)
    var offset = 0
    while offset < last {
      found |= flags(at: offset)
      offset &+= 8
    }
    return found & 0x8080_8080_8080_8080 == 0
  }

  private static func integer(_ cell: UnsafeRawBufferPointer) throws -> Int64 {
    guard let integer = StoredCell.integer(cell) else { throw BinaryReader.invalid }
    return integer
  }

  /// Like the other `value`, but a string keeps the array instead of copying it.
  package static func value(owning cell: [UInt8], _ type: SQLType) throws -> Datum {
    switch type {
    case .text, .varchar, .bpchar:
      try cell.withUnsafeBytes { try validate(text: $0) }
      return type == .bpchar ? .padded(cell) : .bytes(cell)
    case .bytea, .json, .jsonb: return try BinaryFormat.parse(cell, as: type)
    default: return try cell.withUnsafeBytes { try value($0, type) }
    }
  }

  /// The row API can write any bytes to the underlying table, so nothing is trusted.
  package static func value(_ cell: UnsafeRawBufferPointer, _ type: SQLType) throws -> Datum {
    switch type {
    case .int8: return .int(try integer(cell))
    case .int4, .int2: return try .checked(integer(cell), as: type)
    case .text, .varchar:
      try validate(text: cell)
      return .bytes([UInt8](copying: cell))
    case .bpchar:
      try validate(text: cell)
      return .padded([UInt8](copying: cell))
    case .bool where cell.count == 1: return .bool(cell[0] != 0)
    case .float8 where cell.count == 8: return .float(Double(bitPattern: cell.bigEndian(0)))
    case .numeric where cell.first == StoredCell.smallDecimalTag:
      guard let (coefficient, scale) = StoredCell.smallDecimal(cell) else { throw BinaryReader.invalid }
      return .numeric(Numeric(coefficient, scale: Int(scale)))
    case .date, .timestamp, .timestamptz:
      let time = try integer(cell)
      guard !time.isInfiniteTime else { return .int(time) }
      return .int(type == .date ? try DateTimeValue.date(time) : try DateTimeValue.timestamp(Int128(time)))
    case .money: return .int(try integer(cell))
    case .time: return .int(max(0, min(try integer(cell), Microseconds.day)))
    case .oid, .regproc, .regprocedure, .regoper, .regoperator, .regclass, .regtype, .regnamespace, .regrole,
      .regconfig, .regdictionary:
      return .integer(OID(truncatingIfNeeded: try integer(cell)))
    default:
      return type.isEnum ? .int(try integer(cell)) : try StoredFormat.parse([UInt8](copying: cell), as: type)
    }
  }
}

extension Array where Element == UInt8 {
  /// Like `Array(bytes)`, but by a single copy. `init(unsafeUninitializedCapacity:)` would look up type metadata each time.
  @inlinable @inline(__always) package init(copying bytes: UnsafeRawBufferPointer) {
    self.init(bytes.assumingMemoryBound(to: UInt8.self))
  }
}
