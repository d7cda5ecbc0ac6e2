import FSEncoding
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes

/// Splits COPY's text and CSV formats into fields, by the rules of `CopyReadAttributesText` and `CopyReadAttributesCSV` in
/// PostgreSQL 15.
///
/// A field without a backslash or a quote stays where it is in the input. Any other is decoded into the input's scratch memory. The
/// null string is compared with the field as it is written.
final class TextCopyDecoder: CopyDecoder {
  private let input: CopyInput
  private let options: CopyOptions
  private let locator: CopyLocator
  private let width: Int
  private let isNeverNull: [Bool]
  private let isNullIfQuoted: [Bool]
  private let forcesAnyColumn: Bool
  private let null: UnsafeRawBufferPointer
  private let hasDefault: [Bool]
  /// The positions, among the batch's fields, of the current row's default markers.
  private var defaults: [Int] = []
  private var scanner: CopyLineScanner
  private var expectsHeader: Bool
  /// The start of a line that its decoded fields overwrite. It is longer than what an error quotes.
  private let excerpt: UnsafeMutableRawBufferPointer

  /// The fields of a header are counted up to this number, for an error's message.
  private static var headerFieldsMax: Int { 10_000 }

  init(
    _ input: CopyInput, _ options: CopyOptions, into table: TableDescriptor, hasDefault: [Bool], _ locator: CopyLocator
  ) throws {
    self.hasDefault = hasDefault
    self.input = input
    self.options = options
    self.locator = locator
    width = locator.columns.count
    isNeverNull = try options.columns(locator.columns, of: table, forcedBy: "force_not_null")
    isNullIfQuoted = try options.columns(locator.columns, of: table, forcedBy: "force_null")
    forcesAnyColumn = isNeverNull.contains(true) || isNullIfQuoted.contains(true)
    let null = UnsafeMutableRawBufferPointer.allocate(byteCount: options.null.count, alignment: 1)
    null.copyBytes(from: options.null)
    self.null = UnsafeRawBufferPointer(null)
    excerpt = .allocate(byteCount: 128, alignment: 1)
    scanner = CopyLineScanner(options)
    expectsHeader = options.header != .absent
  }

  deinit {
    null.deallocate()
    excerpt.deallocate()
  }

  var line: Int { scanner.number }

  func decode(into batch: inout FieldBatch, rowsMax: Int) throws -> Bool {
    while batch.count < rowsMax {
      let bytes = input.bytes
      guard let line = try nextLine(in: bytes) else { return true }
      let text = preserved(bytes.part(0, line.length))
      do {
        if expectsHeader {
          expectsHeader = false
          if options.header == .matched { try checkHeader(bytes, length: line.length) }
        } else if !line.isLast || line.length > 0 {
          batch.origins.append(FieldBatch.Origin(line: scanner.number, text: text))
          try appendRow(bytes, length: line.length, to: &batch)
          batch.count += 1
        }
      } catch let error as SQLError { throw locator.locate(error, line: scanner.number, text: text) }
      input.consume(line.consumed)
      if line.isLast { return false }
      scanner.advance()
    }
    return true
  }

  /// Anything after the end marker is ignored.
  func finish() throws { try input.discardRest() }

  private func nextLine(in bytes: UnsafeRawBufferPointer) throws -> CopyLineScanner.Line? {
    do {
      guard let line = try scanner.scan(bytes, isAtEnd: input.isAtEnd) else { return nil }
      try RowCodec.validate(text: bytes.part(0, line.length))
      return line
    } catch let error as SQLError { throw locator.locate(error, line: scanner.number) }
  }

  /// Returns the text of a line for error messages, in memory that decoding leaves as it is.
  private func preserved(_ text: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
    guard input.decodesInPlace else { return text }
    let count = min(text.count, excerpt.count)
    excerpt.copyMemory(from: text.part(0, count))
    return UnsafeRawBufferPointer(excerpt).part(0, count)
  }

  // MARK: - Rows

  /// `bytes` continues after the line, which lets the searches read whole blocks.
  private func appendRow(_ bytes: UnsafeRawBufferPointer, length: Int, to batch: inout FieldBatch) throws {
    if width == 0, length == 0 { return }
    let first = batch.fields.count
    do {
      try split(bytes, length: length, countMax: width + 1, marker: options.defaultMarker, into: &batch.fields)
      guard batch.fields.count - first <= width else { throw Self.badFormat("extra data after last expected column") }
      if !defaults.isEmpty { try markDefaults(in: &batch, from: first) }
    } catch {
      batch.fields.removeLast(batch.fields.count - first)
      throw error
    }
    if forcesAnyColumn { forceNulls(in: &batch.fields, from: first) }
    guard batch.fields.count - first < width else { return }
    // The fields that the row has are converted before this is reported.
    guard options.skipsInvalidRows || options.defaultMarker != nil else {
      throw locator.missingData(in: batch.fields.count - first)
    }
    batch.marks[batch.fields.count] = .missing
    batch.fields += repeatElement(nil, count: first + width - batch.fields.count)
  }

  private func markDefaults(in batch: inout FieldBatch, from first: Int) throws {
    for position in exchange(&defaults, with: []) {
      guard hasDefault[position - first] else {
        throw SQLError(
          .badCopyFileFormat, "unexpected default marker in COPY data",
          detail: "Column \"\(locator.columns[position - first])\" has no default value.")
      }
      batch.marks[position] = .defaultValue
    }
  }

  private func forceNulls(in fields: inout [UnsafeRawBufferPointer?], from first: Int) {
    for position in first..<fields.count {
      if let field = fields[position] {
        if isNullIfQuoted[position - first], field.equals(null) { fields[position] = nil }
      } else if isNeverNull[position - first] {
        fields[position] = null
      }
    }
  }

  private func checkHeader(_ bytes: UnsafeRawBufferPointer, length: Int) throws {
    var fields: [UnsafeRawBufferPointer?] = []
    if width > 0 || length > 0 { try split(bytes, length: length, countMax: Self.headerFieldsMax, into: &fields) }
    guard fields.count == width else {
      throw Self.badFormat("wrong number of fields in header line: got \(fields.count), expected \(width)")
    }
    for (position, name) in locator.columns.enumerated() where fields[position]?.elementsEqual(name.utf8) != true {
      let found = fields[position].map { "\"\(String(utf8: $0))\"" } ?? "null value (\"\(String(utf8: null))\")"
      throw Self.badFormat(
        "column name mismatch in header line field \(position + 1): got \(found), expected \"\(name)\"")
    }
  }

  private static func badFormat(_ message: String) -> SQLError { SQLError(.badCopyFileFormat, message) }

  // MARK: - Fields

  /// Appends the first `countMax` fields of a line. A null is nil, and so is a field that is written as `marker`.
  private func split(
    _ bytes: UnsafeRawBufferPointer, length: Int, countMax: Int, marker: [UInt8]? = nil,
    into fields: inout [UnsafeRawBufferPointer?]
  ) throws {
    let isCSV = options.format == .csv
    let delimiter = options.delimiter
    let special = isCSV ? options.quote : backslash
    var start = 0
    for _ in 0..<countMax {
      var end = bytes.firstOffset(from: start, to: length) { $0.equal(to: delimiter) | $0.equal(to: special) }
      if let marker, isField(marker, at: start, of: bytes.part(0, length)) {
        defaults.append(fields.count)
        fields.append(nil)
        end = start + marker.count
      } else if end < length, bytes[end] == special {
        var field = FieldDecoder(bytes, from: start, to: length, into: try input.scratch(at: start))
        fields.append(isCSV ? try unquote(&field) : try unescape(&field))
        end = field.offset
      } else {
        let field = bytes.part(start, end - start)
        fields.append(field.equals(null) ? nil : field)
      }
      guard end < length else { return }
      start = end + 1
    }
  }

  @inline(never) private func isField(_ marker: [UInt8], at start: Int, of line: UnsafeRawBufferPointer) -> Bool {
    let end = start + marker.count
    return line[start...].starts(with: marker) && (end == line.count || line[end] == options.delimiter)
  }

  /// Decodes a field of the text format, and stops at its delimiter. Throws 22021.
  private func unescape(_ field: inout FieldDecoder) throws -> UnsafeRawBufferPointer? {
    let isNull = isNullString(in: field.bytes, from: field.offset, to: field.end)
    var isPlainASCII = true
    while field.copy(until: options.delimiter, backslash) == backslash, field.offset + 1 < field.end {
      field.offset += 1
      let byte = field.takeEscapeSequence()
      if byte == 0 || byte >= 0x80 { isPlainASCII = false }
      field.append(byte)
    }
    // A backslash at the end of the data is dropped.
    if field.next == backslash { field.offset += 1 }
    if isNull { return nil }
    if !isPlainASCII { try RowCodec.validate(text: field.value) }
    return field.value
  }

  /// Returns whether the field of the text format at `start` is written as the null string. `end` is that of the line.
  private func isNullString(in bytes: UnsafeRawBufferPointer, from start: Int, to end: Int) -> Bool {
    var offset = start
    while offset < end, offset - start <= null.count, bytes[offset] != options.delimiter {
      let step = bytes[offset] == backslash ? 2 : 1
      guard offset + step <= end else { break }
      offset += step
    }
    return bytes.part(start, offset - start).equals(null)
  }

  /// Decodes a field of CSV that has quotes, and stops at its delimiter. Throws 22P04.
  private func unquote(_ field: inout FieldDecoder) throws -> UnsafeRawBufferPointer {
    let quote = options.quote
    let escape = options.escape
    while field.copy(until: options.delimiter, quote) == quote {
      field.offset += 1
      while true {
        guard let byte = field.copy(until: quote, escape) else { throw Self.badFormat("unterminated CSV quoted field") }
        field.offset += 1
        if byte == escape, let next = field.next, next == quote || next == escape {
          field.append(next)
          field.offset += 1
        } else if byte == quote {
          break
        } else {
          field.append(byte)
        }
      }
    }
    return field.value
  }
}

/// A position in a line, and the value that has been decoded up to it.
private struct FieldDecoder {
  let bytes: UnsafeRawBufferPointer
  var offset: Int
  /// The end of the line.
  let end: Int
  private let output: UnsafeMutableRawPointer
  private var count = 0

  /// Each byte of the value replaces at least one of the line, so the space may be that of the field itself.
  init(_ bytes: UnsafeRawBufferPointer, from start: Int, to end: Int, into space: UnsafeMutableRawBufferPointer) {
    guard let output = space.baseAddress, space.count >= end - start else {
      preconditionFailure("the rest of the line fits into the scratch memory")
    }
    self.bytes = bytes
    self.end = end
    self.output = output
    offset = start
  }

  var value: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: output, count: count) }
  var next: UInt8? { offset < end ? bytes[offset] : nil }

  mutating func append(_ byte: UInt8) {
    output.storeBytes(of: byte, toByteOffset: count, as: UInt8.self)
    count += 1
  }

  /// Copies bytes to the value until it reaches one of these two, which it returns. Returns nil at the end of the line.
  mutating func copy(until first: UInt8, _ second: UInt8) -> UInt8? {
    let stop = bytes.firstOffset(from: offset, to: end) { $0.equal(to: first) | $0.equal(to: second) }
    if stop > offset, let source = bytes.baseAddress {
      (output + count).copyMemory(from: source + offset, byteCount: stop - offset)
      count += stop - offset
      offset = stop
    }
    return next
  }

  /// Decodes what follows a backslash, which must be at least one byte.
  mutating func takeEscapeSequence() -> UInt8 {
    if let byte = takeNumber(radix: 8, digitsMax: 3) { return byte }
    let letter = bytes[offset]
    offset += 1
    switch Unicode.Scalar(letter) {
    case "b": return 0x08
    case "t": return 0x09
    case "n": return lineFeed
    case "v": return 0x0B
    case "f": return 0x0C
    case "r": return carriageReturn
    case "x": return takeNumber(radix: 16, digitsMax: 2) ?? letter
    default: return letter
    }
  }

  /// Decodes a byte from its digits, modulo 256. Returns nil if there is no digit.
  private mutating func takeNumber(radix: UInt8, digitsMax: Int) -> UInt8? {
    var number: UInt8?
    for _ in 0..<digitsMax {
      guard let byte = next, let digit = Hex.value(byte), digit < radix else { break }
      number = (number ?? 0) &* radix &+ digit
      offset += 1
    }
    return number
  }
}
