import FSEncoding
import FSSQLTypes

/// Escapes the values of COPY's text format, and quotes those of CSV.
struct CopyEscaper {
  private let isCSV: Bool
  private let delimiter: UInt8
  private let quote: UInt8
  private let escape: UInt8
  private let null: [UInt8]

  init(_ options: CopyOptions) {
    isCSV = options.format == .csv
    delimiter = options.delimiter
    quote = options.quote
    escape = options.escape
    null = options.null
  }

  /// Rewrites the value at the end of a line, if that is necessary. `isQuoted` forces quotes, and `isAlone` says that the line has no
  /// other field. Throws 22021 if the value has a NUL.
  @inline(__always) func protect(_ line: inout [UInt8], from start: Int, isQuoted: Bool, isAlone: Bool) throws {
    let isNeeded = line.withBytes { bytes in
      isCSV
        ? isQuoted || needsQuotes(bytes, from: start, isAlone: isAlone)
        : nextEscape(in: bytes, from: start) < bytes.count
    }
    if isNeeded { try rewrite(&line, from: start) }
  }

  @inline(never) private func rewrite(_ line: inout [UInt8], from start: Int) throws {
    let value = line.withBytes { [UInt8](copying: $0.rest(start)) }
    // Only typed storage can hold such text. A client would drop the rest of the line, and join it with the next.
    guard !value.withBytes({ $0.containsByte(0) }) else {
      throw SQLError(
        .characterNotInRepertoire, "cannot copy a row whose text contains the character U+0000",
        hint: "Change the row, or export the table with fscluster export.")
    }
    line.removeLast(value.count)
    value.withBytes { field in
      line.appendFields(bytesMax: 2 * field.count + 10) { fields in
        if isCSV { writeQuoted(field, to: &fields) } else { writeEscaped(field, to: &fields) }
      }
    }
  }

  // MARK: - Text

  /// The bytes 8 to 13 are written as a backslash and a letter. The search also stops at a NUL.
  @inline(__always) private func nextEscape(in bytes: UnsafeRawBufferPointer, from start: Int) -> Int {
    let delimiter = delimiter
    return bytes.firstOffset(from: start, to: bytes.count) {
      $0.within(8...13) | $0.equal(to: backslash) | $0.equal(to: delimiter) | $0.equal(to: 0)
    }
  }

  private func writeEscaped(_ field: UnsafeRawBufferPointer, to fields: inout FieldWriter) {
    let letters: StaticString = "btnvfr"
    var start = 0
    while case let stop = nextEscape(in: field, from: start), stop < field.count {
      let byte = field[stop]
      fields.writeShortBytes(field.part(start, stop - start))
      fields.write(backslash)
      fields.write(byte &- 8 < 6 ? letters.utf8Start[Int(byte) - 8] : byte)
      start = stop + 1
    }
    fields.writeBytes(field.rest(start))
  }

  // MARK: - CSV

  /// Without quotes, the value would be read as null, as the end marker, or as more than one field. A NUL counts too.
  private func needsQuotes(_ line: UnsafeRawBufferPointer, from start: Int, isAlone: Bool) -> Bool {
    let field = line.rest(start)
    if isAlone && field.equals("\\.") || null.withBytes({ field.equals($0) }) { return true }
    let delimiter = delimiter
    let quote = quote
    let stop = line.firstOffset(from: start, to: line.count) { block in
      let breaks = block.equal(to: lineFeed) | block.equal(to: carriageReturn)
      return breaks | block.equal(to: delimiter) | block.equal(to: quote) | block.equal(to: 0)
    }
    return stop < line.count
  }

  /// Quotes are frequent where they occur at all, as in JSON. A loop without branches is then faster than a search for each.
  private func writeQuoted(_ field: UnsafeRawBufferPointer, to target: inout FieldWriter) {
    let quote = quote
    let escape = escape
    var fields = target
    fields.write(quote)
    for byte in field {
      let isSpecial = byte == quote || byte == escape
      fields.write(isSpecial ? UInt64(escape) | UInt64(byte) << 8 : UInt64(byte), length: isSpecial ? 2 : 1)
    }
    fields.write(quote)
    target = fields
  }
}
