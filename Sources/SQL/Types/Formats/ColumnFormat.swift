import FSEncoding
import FSVectors

/// Writes the values of a typed column for a client. It gives the bytes of `TextFormat` or `BinaryFormat`, but makes no `Datum`, and
/// looks at the type and the settings once for all rows.
package struct ColumnFormat {
  private enum Form {
    case verbatim, integer, decimal, uuid
    /// The last bytes of the word, in big-endian order.
    case word(bytes: Int)
    /// In the ISO style.
    case date, timestamp, timestampInZone
  }

  private let column: ColumnView
  private let form: Form

  /// Returns nil if the values have to be written as `Datum`s. The result is valid as long as the view is.
  package init?(_ column: ColumnView, of type: SQLType, isBinary: Bool, _ context: any TypeContext) {
    guard VectorType(type) == column.type else { return nil }
    self.column = column
    switch type {
    case .text, .varchar, .bpchar, .name, .json: form = .verbatim
    case .uuid: form = isBinary ? .verbatim : .uuid
    case .int2, .int4, .int8: form = isBinary ? .word(bytes: Int(type.length)) : .integer
    case .bytea where isBinary: form = .verbatim
    case .timestamp where isBinary, .timestamptz where isBinary: form = .word(bytes: 8)
    case .numeric where !isBinary: form = .decimal
    case _ where type.hasCalendarDate && !isBinary && context.dateTimeStyle.dates.format == .iso:
      form = type == .date ? .date : type == .timestamp ? .timestamp : .timestampInZone
    default: return nil
    }
  }

  /// Appends a value that is not null.
  package func append(row: Int, in zone: SQLTimeZone, to out: inout [UInt8]) {
    out.appendFields(bytesMax: bytesMax(row: row)) { write(row: row, in: zone, to: &$0) }
  }

  /// Appends a value after its length in four bytes, which is -1 for null.
  package func appendSized(row: Int, in zone: SQLTimeZone, to out: inout [UInt8]) {
    out.appendFields(bytesMax: 4 + bytesMax(row: row)) { fields in
      var length = fields
      fields.write(Int32(-1))
      guard !column.isNull(at: row) else { return }
      write(row: row, in: zone, to: &fields)
      length.write(Int32(fields.count - 4).byteSwapped)
    }
  }

  @inline(__always) private func bytesMax(row: Int) -> Int {
    switch form {
    case .verbatim: column.bytes(at: row).count
    case .integer, .decimal, .word: FieldWriter.bytesMax(scale: column.scale)
    case .uuid: FieldWriter.uuidBytes
    case .date, .timestamp, .timestampInZone: DateTimeText.isoBytesMax
    }
  }

  @inline(__always) private func write(row: Int, in zone: SQLTimeZone, to fields: inout FieldWriter) {
    let word = column.word(at: row)
    switch form {
    case .verbatim: fields.writeBytes(column.bytes(at: row))
    case .integer: fields.writeDecimal(word)
    case .decimal: fields.write(coefficient: column.coefficient(at: row), scale: column.scale(at: row))
    case .uuid: fields.write(uuid: column.bytes(at: row))
    case .word(let bytes): fields.write((UInt64(bitPattern: word) << (64 - 8 * bytes)).byteSwapped, length: bytes)
    case .date: DateTimeText.writeISO(word, as: .date, in: zone, to: &fields)
    case .timestamp: DateTimeText.writeISO(word, as: .timestamp, in: zone, to: &fields)
    case .timestampInZone: DateTimeText.writeISO(word, as: .timestamptz, in: zone, to: &fields)
    }
  }
}

extension FieldWriter {
  static var uuidBytes: Int { 36 }

  mutating func write(uuid: UnsafeRawBufferPointer) {
    // A table avoids a branch that random digits would mispredict.
    let digits: StaticString = "0123456789abcdef"
    for (position, byte) in uuid.enumerated() {
      if position >= 4, position <= 10, position & 1 == 0 { write(UInt8(ascii: "-")) }
      write(digits.utf8Start[Int(byte >> 4)])
      write(digits.utf8Start[Int(byte & 15)])
    }
  }
}
