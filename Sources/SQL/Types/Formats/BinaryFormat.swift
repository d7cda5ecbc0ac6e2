import FSEncoding

/// The binary forms of values, which are those of PostgreSQL's send and receive functions. Numbers are big-endian.
package enum BinaryFormat {
  /// The value must not be null.
  package static func append(_ value: Datum, as type: SQLType, to out: inout [UInt8]) throws {
    switch value {
    case .null: preconditionFailure("null has no binary form")
    case .bool(let value): out.append(value ? 1 : 0)
    case .int(let value) where type == .date: out.appendBigEndian(Int32(clamping: value))
    case .int(let value) where type == .int2: out.appendBigEndian(Int16(value))
    case .int(let value) where type == .int4 || type.isOID: out.appendBigEndian(Int32(truncatingIfNeeded: value))
    case .int(let value) where type.isUnordered: out.appendBigEndian(UInt32(truncatingIfNeeded: value))
    case .int(let value):
      if let enumeration = type.enumeration {
        out += try enumeration.label(of: value)
      } else {
        out.appendBigEndian(value)
      }
    case .bytes where type.isSpecialScalar: SpecialScalars.appendBinary(value, as: type, to: &out)
    case .bytes where type == .tsvector: TSVector(value).appendBinary(to: &out)
    case .bytes where type == .tsquery: TSQuery.appendBinary(try TSQuery.decode(value), to: &out)
    case .float(let value) where type == .float4: out.appendBigEndian(Float(value).bitPattern)
    case .float(let value): out.appendBigEndian(value.bitPattern)
    case .bytes(let bytes) where type == .byte: out.append(bytes.first ?? 0)
    case .bytes(let bytes), .padded(let bytes), .caseless(let bytes): out += bytes
    case .collated: preconditionFailure("a collated value does not leave its plan")
    case .numeric(let number): append(number, to: &out)
    case .interval(let interval):
      out.appendBigEndian(interval.microseconds)
      out.appendBigEndian(interval.days)
      out.appendBigEndian(interval.months)
      if !interval.isFinite { out.append(infinityMark) }
    case .jsonb(let json):
      out.append(1)
      json.appendText(to: &out)
    case .array(let array):
      appendHeader(of: array, element: (type.element ?? array.elementType).oid, to: &out)
      for element in array.elements { try appendSized(element, as: array.elementType, to: &out) }
    case .embedding(let embedding): embedding.appendBinary(to: &out)
    case .cube(let cube): out += cube.binary
    case .ranges(let list): try RangeFormat(type).append(list, to: &out, appendSized: appendSized)
    case .record(let record):
      out.appendBigEndian(Int32(record.values.count))
      for (field, value) in zip(record.fields, record.values) {
        out.appendBigEndian(field.type.oid)
        try appendSized(value, as: field.type, to: &out)
      }
    }
  }

  static func appendHeader(of array: SQLArray, element: OID, to out: inout [UInt8]) {
    let dimensions = array.dimensions
    out.appendBigEndian(Int32(dimensions.count))
    out.appendBigEndian(Int32(array.elements.contains { $0.isNull } ? 1 : 0))
    out.appendBigEndian(element)
    for dimension in dimensions {
      out.appendBigEndian(Int32(dimension.count))
      out.appendBigEndian(Int32(dimension.lowerBound))
    }
  }

  /// Appends the length in four bytes, which is -1 for null, and then the value.
  package static func appendSized(_ value: Datum, as type: SQLType, to out: inout [UInt8]) throws {
    let start = out.count
    out.appendBigEndian(Int32(-1))
    guard !value.isNull else { return }
    try append(value, as: type, to: &out)
    out.patch(Int32(out.count - start - 4).byteSwapped, at: start)
  }

  private static func append(_ number: Numeric, to out: inout [UInt8]) {
    if let small = number.small { return append(coefficient: small.coefficient, scale: number.scale, to: &out) }
    var text = number.magnitude.shifted(by: (4 - number.scale % 4) % 4).digits
    text.insert(contentsOf: repeatElement(0x30, count: (4 - text.count % 4) % 4), at: 0)
    var digits = stride(from: 0, to: text.count, by: 4).map { text[$0..<$0 + 4].reduce(0) { $0 * 10 + Int($1 - 0x30) } }
    while digits.last == 0 { digits.removeLast() }
    let sign = [0xF000, number.isNegative ? 0x4000 : 0, 0xD000, 0xC000][number.kind.rawValue]
    // PostgreSQL sends the infinities with a scale of 32.
    let scale = number.kind == .finite || number.kind == .nan ? number.scale : 32
    for field in [digits.count, number.leadingDigit.weight, sign, scale] + digits {
      out.appendBigEndian(UInt16(truncatingIfNeeded: field))
    }
  }

  /// The common case of a `numeric`. Its at most six digits in base 10 000 are stacked in a word, 16 bits for each.
  private static func append(coefficient: Int64, scale: Int, to out: inout [UInt8]) {
    var rest = UInt128(coefficient.magnitude) * Magnitude.powersOfTen[(4 - scale % 4) % 4]
    var weight = coefficient == 0 ? 0 : -1 - (scale + 3) / 4
    var digits: UInt128 = 0
    var count = 0
    while rest > 0 {
      digits = digits << 16 | rest % 10_000
      // Trailing zeros are left out.
      if digits != 0 { count += 1 }
      rest /= 10_000
      weight += 1
    }
    out.appendFields(bytesMax: 8 + 2 * count) { fields in
      fields.write(Int16(count).byteSwapped)
      fields.write(Int16(weight).byteSwapped)
      fields.write(Int16(coefficient < 0 ? 0x4000 : 0).byteSwapped)
      fields.write(Int16(scale).byteSwapped)
      for position in 0..<count { fields.write(UInt16(truncatingIfNeeded: digits >> (16 * position)).byteSwapped) }
    }
  }

  /// Like the other `parse`, but the most common types are read in place.
  package static func parse(untrusted bytes: UnsafeRawBufferPointer, as type: SQLType) throws -> Datum {
    switch type {
    case .int4 where bytes.count == 4: .integer(bytes.bigEndian(0, as: Int32.self))
    case .int8 where bytes.count == 8: .int(bytes.bigEndian(0))
    case .int2 where bytes.count == 2: .integer(bytes.bigEndian(0, as: Int16.self))
    case .text where bytes.isValidText, .varchar where bytes.isValidText, .bytea: .bytes([UInt8](copying: bytes))
    case .tsvector: try TSVector.datum(ifNormalized: bytes) ?? parse([UInt8](copying: bytes), as: type)
    default: try list(bytes, as: type) ?? parse([UInt8](copying: bytes), as: type)
    }
  }

  /// Returns nil unless the bytes are a short, well-formed array of strings or integers, with one dimension that starts at 1.
  private static func list(_ bytes: UnsafeRawBufferPointer, as type: SQLType) throws -> Datum? {
    func field(at offset: Int) -> Int { Int(bytes.bigEndian(offset, as: Int32.self)) }
    var offset = 20
    guard (offset..<64 << 10).contains(bytes.count), field(at: 0) == 1, field(at: 16) == 1, let element = type.element,
      element.isInteger || element == .text || element == .varchar || element == .uuid, field(at: 8) == element.oid,
      case let count = field(at: 12), (1...bytes.count / 4).contains(count)
    else { return nil }
    var elements: [Datum] = []
    elements.reserveCapacity(count)
    for _ in 0..<count {
      guard offset + 4 <= bytes.count, case let length = field(at: offset), length >= -1,
        length <= bytes.count - offset - 4
      else { return nil }
      elements.append(length < 0 ? .null : try parse(untrusted: bytes.part(offset + 4, length), as: element))
      offset += 4 + max(length, 0)
    }
    return offset == bytes.count ? .list(elements, of: element) : nil
  }

  /// Parses untrusted bytes. Throws 22P03, or the error of a value that is out of range.
  package static func parse(_ bytes: [UInt8], as type: SQLType) throws -> Datum {
    switch type {
    case .text, .varchar, .unknown, .refcursor: return .bytes(try bytes.validatedText())
    case .name: return .bytes(try bytes.validatedText().truncated(toBytes: 63))
    case .byte where bytes.count == 1: return .bytes(bytes[0] == 0 ? [] : bytes)
    case .bpchar: return .padded(try bytes.validatedText())
    case .citext: return .caseless(try bytes.validatedText())
    case .bytea: return .bytes(bytes)
    case .uuid where bytes.count == 16: return .bytes(bytes)
    case .json:
      try JSONText.validate(bytes.validatedText())
      return .bytes(bytes)
    case .jsonb where bytes.first == 1: return .jsonb(try bytes.withUnsafeBytes { try JSONB(text: $0.rest(1)) })
    default:
      if let enumeration = type.enumeration { return try enumeration.value(of: bytes) }
      if type.hasRanges { return try RangeFormat(type).parse(binary: bytes) { try parse($0, as: $1) } }
      var reader = BinaryReader(bytes)
      let value = try read(type, from: &reader)
      guard reader.isAtEnd else { throw BinaryReader.invalid }
      return value
    }
  }

  private static func read(_ type: SQLType, from reader: inout BinaryReader) throws -> Datum {
    switch type {
    case .bool: return .bool(try reader.read(UInt8.self) != 0)
    case .int2: return .integer(try reader.read(Int16.self))
    case .int4: return .integer(try reader.read(Int32.self))
    case .int8: return .int(try reader.read(Int64.self))
    case .oid, .regproc, .regprocedure, .regoper, .regoperator, .regclass, .regtype, .regnamespace, .regrole,
      .regconfig, .regdictionary:
      return .integer(try reader.read(UInt32.self))
    case .tsvector: return try TSVector(from: &reader).datum()
    case .tsquery: return try TSQuery.datum(TSQuery.readBinary(from: &reader))
    case .float4: return .float(Double(Float(bitPattern: try reader.read(UInt32.self))))
    case .float8: return .float(Double(bitPattern: try reader.read(UInt64.self)))
    case .date:
      let days = try reader.read(Int32.self)
      return .int(days == .min ? .min : days == .max ? .max : try DateTimeValue.date(Int64(days)))
    case .time:
      let time = try reader.read(Int64.self)
      guard (0...Microseconds.day).contains(time) else { throw SQLError(.datetimeFieldOverflow, "time out of range") }
      return .int(time)
    case .timestamp, .timestamptz:
      let time = try reader.read(Int64.self)
      return .int(time.isInfiniteTime ? time : try DateTimeValue.timestamp(Int128(time)))
    case .interval:
      let time = try reader.read(Int64.self)
      let days = try reader.read(Int32.self)
      let months = try reader.read(Int32.self)
      let interval = try Interval(months: Int128(months), days: Int128(days), microseconds: Int128(time))
      guard !reader.isAtEnd else { return .interval(interval) }
      guard try reader.read(UInt8.self) == infinityMark, !interval.asInfinite.isFinite else {
        throw BinaryReader.invalid
      }
      return .interval(interval.asInfinite)
    case .numeric: return .numeric(try numeric(from: &reader))
    case .record: throw SQLError.unsupported("input of anonymous composite types")
    default:
      if type.isSpecialScalar { return try SpecialScalars.read(type, from: &reader) }
      if let fields = type.fields { return .record(try record(fields, from: &reader)) }
      guard let element = type.element else { throw BinaryReader.invalid }
      return .array(try array(of: element, from: &reader) { try parse($0, as: element) })
    }
  }

  private static func numeric(from reader: inout BinaryReader) throws -> Numeric {
    let count = Int(try reader.read(UInt16.self))
    let weight = Int(try reader.read(Int16.self))
    let sign = try reader.read(UInt16.self)
    let scale = Int(try reader.read(UInt16.self))
    var digits: [UInt8] = []
    for _ in 0..<count {
      let digit = try reader.read(UInt16.self)
      guard digit < 10_000 else { throw BinaryReader.invalid }
      digits.append(number: digit, width: 4)
    }
    switch sign {
    case 0xC000: return .nan
    case 0xD000, 0xF000: return .infinity(sign: sign == 0xD000 ? 1 : -1)
    default:
      guard sign == 0 || sign == 0x4000, scale <= Numeric.scaleMax else { throw BinaryReader.invalid }
      return Numeric(Magnitude(digits: digits), isNegative: sign != 0, scale: 4 * (count - 1 - weight)).truncated(
        to: scale)
    }
  }

  /// Throws 42804 unless the OID is that of the type. The OIDs of other than built-in types differ between databases.
  private static func check(_ oid: OID, is type: SQLType, _ noun: String) throws {
    guard oid != type.oid, type.dependency == nil else { return }
    throw SQLError(
      .datatypeMismatch, "binary data has \(noun) \(oid) instead of expected \(type.oid) (\(type.displayName))")
  }

  private static func record(_ fields: [Field], from reader: inout BinaryReader) throws -> Record {
    let count = try reader.read(Int32.self)
    guard count == fields.count else {
      throw SQLError(.datatypeMismatch, "wrong number of columns: \(count), expected \(fields.count)")
    }
    return try Record(fitting: fields) { position in
      try check(reader.read(OID.self), is: fields[position].type, "type")
      return try reader.readSized().map { try parse($0, as: fields[position].type) } ?? .null
    }
  }

  static func array(of type: SQLType, from reader: inout BinaryReader, parseElement: ([UInt8]) throws -> Datum) throws
    -> SQLArray
  {
    let dimensionCount = Int(try reader.read(Int32.self))
    guard dimensionCount >= 0 else { throw BinaryReader.invalid }
    try SQLArray.check(dimensionCount: dimensionCount)
    _ = try reader.read(Int32.self)
    try check(reader.read(OID.self), is: type, "array element type")
    var dimensions: [SQLArray.Dimension] = []
    for _ in 0..<dimensionCount {
      let count = Int(try reader.read(Int32.self))
      let lowerBound = Int(try reader.read(Int32.self))
      guard count >= 0, lowerBound + count <= Int32.max else { throw BinaryReader.invalid }
      dimensions.append(SQLArray.Dimension(count: count, lowerBound: lowerBound))
    }
    let count = try SQLArray.elementCount(dimensions)
    var size = 0
    let elements = try (0..<count).map { _ in
      let element = try reader.readSized().map(parseElement) ?? .null
      size += element.byteCount
      try SQLLimits.checkMemory(size)
      return element
    }
    return try SQLArray(elements, of: type, dimensions: dimensions)
  }
}

/// Reads big-endian fields from untrusted bytes.
package struct BinaryReader {
  private let bytes: [UInt8]
  private(set) var offset = 0

  package static let invalid = SQLError(.invalidBinaryRepresentation, "incorrect binary data format")

  package init(_ bytes: [UInt8]) { self.bytes = bytes }

  var isAtEnd: Bool { offset == bytes.count }

  mutating func read<Number: FixedWidthInteger>(_: Number.Type) throws -> Number {
    guard offset + MemoryLayout<Number>.size <= bytes.count else { throw Self.invalid }
    defer { offset += MemoryLayout<Number>.size }
    return bytes.withUnsafeBytes { $0.bigEndian(offset) }
  }

  mutating func readRest() -> [UInt8] {
    defer { offset = bytes.count }
    return Array(bytes[offset...])
  }

  /// Reads what `BinaryFormat.appendSized` has written.
  package mutating func readSized() throws -> [UInt8]? {
    let count = Int(try read(Int32.self))
    guard count != -1 else { return nil }
    guard count >= 0, offset + count <= bytes.count else { throw Self.invalid }
    offset += count
    return Array(bytes[offset - count..<offset])
  }
}
