import FSEncoding
import FSSQLTypes
import FSTables

/// Encodes the values in the rows of tables that were created through SQL. Docs/Internals/Formats-sql.md has the layout.
///
///     format 1 | highest column id | for each value that is not null: column id, length, value
///
/// Numbers are varints. Values are tagged with their column, so rows stay readable when columns are added or dropped.
/// `TupleEncoder` and `TupleDecoder` handle whole rows.
package enum RowCodec {
  /// Appends a value that is not null. `documents` does not apply to the parts of an array or a record.
  package static func append(
    _ value: Datum, as type: SQLType, documents: DocumentFormat = .text, to cell: inout [UInt8]
  ) throws {
    switch value {
    case .jsonb(let json):
      // Validation finds a key with NUL, which typed storage can supply.
      return try json.bytes.withUnsafeBytes { documents.append(try JSONBView(validating: $0), to: &cell) }
    case .int(let integer): return append(integer, to: &cell)
    case .numeric(let number):
      guard let (coefficient, scale) = number.small else { return try BinaryFormat.append(value, as: type, to: &cell) }
      cell += [StoredCell.smallDecimalTag, scale]
      return append(coefficient, to: &cell)
    case .embedding(let embedding): return embedding.bytes.withBytes { cell.appendBytes($0) }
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
    if !text.isValidText { _ = try Array(text).validatedText() }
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
    case .bytea, .json: return try BinaryFormat.parse(cell, as: type)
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
    case .jsonb: return .jsonb(try DocumentFormat.document(in: cell))
    case .money: return .int(try integer(cell))
    case .time: return .int(max(0, min(try integer(cell), Microseconds.day)))
    case .oid, .regproc, .regprocedure, .regoper, .regoperator, .regclass, .regtype, .regnamespace, .regrole,
      .regconfig, .regdictionary, .xid, .cid:
      return .integer(OID(truncatingIfNeeded: try integer(cell)))
    case .vector, .halfvec, .sparsevec:
      guard cell.first == type.embeddingKind?.rawValue else { throw BinaryReader.invalid }
      return .embedding(try Embedding(cell: cell))
    default:
      if type.definition == nil, !type.hasRanges { return try BinaryFormat.parse(untrusted: cell, as: type) }
      return type.isEnum ? .int(try integer(cell)) : try StoredFormat.parse([UInt8](copying: cell), as: type)
    }
  }
}
