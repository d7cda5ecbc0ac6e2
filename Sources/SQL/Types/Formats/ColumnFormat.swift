import FSEncoding
import FSVectors

/// Writes the values of a typed column for a client. It gives the bytes of `TextFormat` or `BinaryFormat`, but makes no `Datum`, and
/// looks at the type and the settings once for all rows.
package struct ColumnFormat {
  private enum Form {
    case verbatim, boolean, integer, decimal, uuid
    /// The last bytes of the word, in big-endian order.
    case word(bytes: Int)
    /// In the ISO style.
    case date, timestamp, timestampInZone
  }

  private let column: ColumnView
  private let form: Form
  /// A counted reference would be retained for each value.
  private unowned(unsafe) let zone: SQLTimeZone

  /// Returns nil if the values have to be written as `Datum`s. The result is valid as long as the view and the context's
  /// present time zone are.
  package init?(_ column: ColumnView, of type: SQLType, isBinary: Bool, _ context: any TypeContext) {
    guard VectorType(type) == column.type else { return nil }
    self.column = column
    zone = context.timeZone
    switch type {
    case .text, .varchar, .bpchar, .name, .json: form = .verbatim
    case .bool: form = isBinary ? .word(bytes: 1) : .boolean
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

  /// Returns false, and appends nothing, if the value is null.
  package func append(row: Int, to out: inout [UInt8]) -> Bool {
    guard !column.isNull(at: row) else { return false }
    out.appendFields(bytesMax: bytesMax(row: row)) { write(row: row, to: &$0) }
    return true
  }

  /// Appends a value after its length in four bytes, which is -1 for null.
  package func appendSized(row: Int, to out: inout [UInt8]) {
    out.appendFields(bytesMax: 4 + bytesMax(row: row)) { fields in
      var length = fields
      fields.write(Int32(-1))
      guard !column.isNull(at: row) else { return }
      write(row: row, to: &fields)
      length.write(Int32(fields.count - 4).byteSwapped)
    }
  }

  @inline(__always) private func bytesMax(row: Int) -> Int {
    switch form {
    case .verbatim: column.bytes(at: row).count
    case .boolean, .integer, .decimal, .word: FieldWriter.bytesMax(scale: column.scale)
    case .uuid: FieldWriter.uuidBytes
    case .date, .timestamp, .timestampInZone: DateTimeText.isoBytesMax
    }
  }

  @inline(__always) private func write(row: Int, to fields: inout FieldWriter) {
    let word = column.word(at: row)
    switch form {
    case .verbatim: fields.writeShortBytes(column.bytes(at: row))
    case .boolean: fields.write(UInt8(ascii: word != 0 ? "t" : "f"))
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
    /// Returns the digits of four bytes, all at once. The first digit is the least significant byte.
    func digits(at offset: Int) -> UInt64 {
      let ones: UInt64 = 0x0101_0101_0101_0101
      var spread = UInt64(uuid.littleEndian(offset, as: UInt32.self))
      spread = (spread | spread &<< 16) & 0x0000_FFFF_0000_FFFF
      spread = (spread | spread &<< 8) & 0x00FF_00FF_00FF_00FF
      let halves: UInt64 = (spread &>> 4 | spread &<< 8) & (0x0F &* ones)
      // Adding 6 carries exactly for the digits that are letters.
      let letters: UInt64 = ((halves &+ 6 &* ones) &>> 4) & ones
      return halves &+ 0x30 &* ones &+ 0x27 &* letters
    }
    var fields = self
    fields.write(digits(at: 0))
    for offset in stride(from: 4, through: 8, by: 4) {
      let groups = digits(at: offset)
      fields.write(UInt8(ascii: "-"))
      fields.write(UInt32(truncatingIfNeeded: groups))
      fields.write(UInt8(ascii: "-"))
      fields.write(UInt32(truncatingIfNeeded: groups &>> 32))
    }
    fields.write(digits(at: 12))
    self = fields
  }
}
