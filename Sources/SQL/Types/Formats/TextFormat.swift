import FSEncoding

/// The text forms of values, which are those of PostgreSQL's input and output functions.
package enum TextFormat {
  /// Parses valid UTF-8. The modifier only affects how an interval is read; it is not applied.
  package static func parse(_ text: [UInt8], as type: SQLType, modifier: Int32 = -1, _ context: any TypeContext) throws
    -> Datum
  {
    switch type {
    case .text, .varchar, .unknown, .refcursor: return .bytes(text)
    case .int4, .int8, .int2: return .int(try integer(text, as: type))
    case .bpchar: return .padded(text)
    case .bool where text.withBytes({ $0.equals("true") || $0.equals("t") }): return .bool(true)
    case .bool where text.withBytes({ $0.equals("false") || $0.equals("f") }): return .bool(false)
    case .bool:
      guard let value = boolean(String(utf8: text.trimmed)) else { throw SQLError.invalidText(type, text) }
      return .bool(value)
    case .name: return .bytes(text.truncated(toBytes: 63))
    case .byte: return SingleByte.value(SingleByte.parse(text))
    case .float4, .float8: return .float(try FloatText.parse(text, as: type))
    case .numeric: return .numeric(try numeric(text, context))
    case .bytea: return .bytes(try bytea(text))
    case .uuid: return .bytes(try uuid(text))
    case .date, .time, .timestamp, .timestamptz:
      return .int(
        try text.withBytes { CanonicalText.dateTime($0, as: type) } ?? DateTimeParser.parse(text, as: type, context))
    case .interval:
      if let infinity = Interval(infinity: text) { return .interval(infinity) }
      let fields = max(modifier, type.baseModifier)
      let interval = try IntervalParser.parse(text, modifier: fields, style: context.dateTimeStyle.intervals)
      return .interval(fields < 0 ? interval : try interval.fitted(to: fields))
    case .json:
      context.charge(work: text.count / 4)
      try JSONText.validate(text)
      return .bytes(text)
    case .jsonb:
      context.charge(work: text.count / 4)
      return noted(.jsonb(try JSONB(text: text)), context)
    case .oid: return .int(try integer(text, as: type))
    case .regproc, .regprocedure, .regoper, .regoperator, .regclass, .regtype, .regnamespace, .regrole, .regconfig,
      .regdictionary:
      if !text.isEmpty, text.allSatisfy(\.isDigit) { return .int(try integer(text, as: .oid)) }
      if text == [UInt8(ascii: "-")], type != .regoper, type != .regoperator { return .int(0) }
      return .integer(try context.oid(named: String(utf8: text), as: type))
    case .void: return .bytes([])
    case .citext: return .caseless(text)
    case .tsvector, .tsquery:
      context.charge(work: 2 * text.count)
      return try type == .tsvector ? TSVector(text: text).datum() : TSQuery.datum(TSQueryParser.parse(text))
    case .int2vector, .oidvector:
      let element = type.element ?? .oid
      let values = try text.split(whereSeparator: \.isSpace).map { Datum.int(try integer(Array($0), as: element)) }
      return .array(SQLArray(values, of: element, lowerBound: 0))
    default:
      if type.isSpecialScalar { return try SpecialScalars.parse(text, as: type, context) }
      if let enumeration = type.enumeration { return try enumeration.value(of: text) }
      if type.hasRanges { return try RangeFormat(type).parse(text: text, context) }
      if let fields = type.fields { return .record(try record(text, fields, context)) }
      guard let element = type.element else { throw SQLError.unsupported("input of type \(type.displayName)") }
      let array = try ArrayText.parse(text, of: element) {
        context.charge(work: 8)
        return noted(try parse($0, as: element, modifier: modifier, context), context)
      }
      return .array(array)
    }
  }

  private static func record(_ text: [UInt8], _ fields: [Field], _ context: any TypeContext) throws -> Record {
    try StackGuard.check()
    let items = try ArrayText.parseRecord(text, count: fields.count)
    return try Record(fitting: fields) { position in
      guard let item = items[position] else { return .null }
      context.charge(work: 8)
      return noted(try parse(item, as: fields[position].type, modifier: fields[position].modifier, context), context)
    }
  }

  /// Reports a value's size, because a text as short as `1e100000` can stand for a large one (`WorkCounter`).
  private static func noted(_ value: Datum, _ context: any TypeContext) -> Datum {
    context.noteValue(bytes: value.byteCount)
    return value
  }

  /// Validates and parses a client's bytes. Throws 22021 if they are not UTF-8.
  package static func parse(untrusted text: UnsafeRawBufferPointer, as type: SQLType, _ context: any TypeContext) throws
    -> Datum
  {
    if let integer = plainInteger(text, as: type) { return .int(integer) }
    return try parse(Array(text).validatedText(), as: type, context)
  }

  /// Returns nil unless the type is an integer type, and the text is a value of it without spaces or a plus sign.
  package static func plainInteger(_ text: UnsafeRawBufferPointer, as type: SQLType) -> Int64? {
    guard type.isInteger, let value = Int64(decimal: text) else { return nil }
    return type == .int8 || (type == .int4 ? Int32(exactly: value) != nil : Int16(exactly: value) != nil) ? value : nil
  }

  /// Like `format`, but the most common types need no memory of their own.
  package static func append(_ value: Datum, as type: SQLType, to out: inout [UInt8], _ context: any TypeContext) throws
  {
    switch value {
    case .int(let integer) where type.isInteger: appendInt64(integer, to: &out)
    case .bytes(let text) where type == .text || type == .varchar, .padded(let text):
      text.withBytes { out.appendBytes($0) }
    case .bytes(let bytes) where type == .bytea && !context.escapesBytes: appendHexadecimal(bytes, to: &out)
    case .numeric(let number): number.appendText(to: &out)
    case .bool(let isTrue): out.append(UInt8(ascii: isTrue ? "t" : "f"))
    case .int(let time) where type.hasCalendarDate:
      DateTimeText.append(time, as: type, in: context.timeZone, style: context.dateTimeStyle.dates, to: &out)
    case .bytes(let bytes) where type == .uuid:
      bytes.withBytes { uuid in out.appendFields(bytesMax: FieldWriter.uuidBytes) { $0.write(uuid: uuid) } }
    case .jsonb(let json): json.appendText(to: &out)
    case .array(let array) where type != .int2vector && type != .oidvector:
      try StackGuard.check()
      try ArrayText.append(array, to: &out) { try append($0, as: array.elementType, to: &$1, context) }
    default: try format(value, as: type, context).withBytes { out.appendBytes($0) }
    }
  }

  /// The value must not be null.
  package static func format(_ value: Datum, as type: SQLType, _ context: any TypeContext) throws -> [UInt8] {
    switch value {
    case .null: preconditionFailure("null has no text form")
    case .bool(let value): return [UInt8(ascii: value ? "t" : "f")]
    case .int(let value): return try format(value, as: type, context)
    case .float(let value): return FloatText.format(value, as: type, extraDigits: context.extraFloatDigits)
    case .bytes(let bytes) where type == .bytea:
      if context.escapesBytes { return try escaped(bytes) }
      try SQLLimits.checkLength(2 + 2 * bytes.count)
      var out: [UInt8] = []
      appendHexadecimal(bytes, to: &out)
      return out
    case .bytes where type == .point: return PlanePoint(value).text(extraDigits: context.extraFloatDigits)
    case .bytes where type == .polygon: return try Polygon(value).text(extraDigits: context.extraFloatDigits)
    case .bytes where type.isSpecialScalar: return try SpecialScalars.text(value, as: type)
    case .bytes where type == .tsvector: return TSVector(value).text
    case .bytes where type == .tsquery: return try TSQuery.decode(value)?.text() ?? []
    case .bytes(let bytes) where type == .byte: return SingleByte.text(bytes.first ?? 0)
    case .array(let array) where type == .int2vector || type == .oidvector:
      return Array(try formatElements(of: array, context).compactMap(\.self).joined(separator: [0x20]))
    case .bytes where type == .uuid, .array:
      var out: [UInt8] = []
      out.reserveCapacity(FieldWriter.uuidBytes)
      try append(value, as: type, to: &out, context)
      return out
    case .bytes(let bytes), .padded(let bytes), .caseless(let bytes): return bytes
    case .collated(let original, _): return try format(original, as: .text, context)
    case .numeric(let number): return number.text
    case .interval(let interval): return IntervalText.format(interval, style: context.dateTimeStyle.intervals)
    case .jsonb(let json): return json.text
    case .embedding(let embedding): return embedding.text
    case .cube(let cube): return cube.text(extraDigits: context.extraFloatDigits)
    case .ranges(let list): return try RangeFormat(type).text(of: list, context)
    case .record(let record):
      return try ArrayText.formatRecord(formatAll(record.values, as: record.fields.map(\.type), context))
    }
  }

  /// Formats the parts of one value. A null gives nil. Throws 54000 as soon as the parts are too long together.
  package static func formatAll(_ values: [Datum], as types: [SQLType], _ context: any TypeContext) throws -> [[UInt8]?]
  {
    try formatParts(zip(values, types), context)
  }

  /// Like `formatAll`, for the elements of an array.
  package static func formatElements(of array: SQLArray, _ context: any TypeContext) throws -> [[UInt8]?] {
    try formatParts(array.elements.lazy.map { ($0, array.elementType) }, context)
  }

  private static func formatParts(_ values: some Sequence<(Datum, SQLType)>, _ context: any TypeContext) throws
    -> [[UInt8]?]
  {
    try StackGuard.check()
    var total = 0
    return try values.map { value, type in
      let text = value.isNull ? nil : try format(value, as: type, context)
      total += text?.count ?? 0
      try SQLLimits.checkLength(total)
      return text
    }
  }

  private static func format(_ value: Int64, as type: SQLType, _ context: any TypeContext) throws -> [UInt8] {
    switch type {
    case .date, .timestamp, .timestamptz:
      return DateTimeText.format(value, as: type, in: context.timeZone, style: context.dateTimeStyle.dates)
    case .time:
      var out: [UInt8] = []
      DateTimeText.appendTime(UInt64(value), to: &out)
      return out
    case .regproc, .regprocedure, .regoper, .regoperator, .regclass, .regtype, .regnamespace, .regrole, .regconfig,
      .regdictionary:
      // The hyphen is the name of an operator.
      if value == 0 { return Array((type == .regoper || type == .regoperator ? "0" : "-").utf8) }
      return Array((try context.name(of: OID(value), as: type) ?? String(value)).utf8)
    case .money: return Money.text(value)
    default: return try type.enumeration?.label(of: value) ?? Array(String(value).utf8)
    }
  }

  /// Accepts any unambiguous prefix of the words for true and false.
  package static func boolean(_ text: String) -> Bool? {
    let word = text.asciiLowercased
    guard !word.isEmpty, word != "o" else { return nil }
    if ["true", "yes", "on", "1"].contains(where: { $0.hasPrefix(word) }) { return true }
    return ["false", "no", "off", "0"].contains { $0.hasPrefix(word) } ? false : nil
  }

  package static func integer(_ text: [UInt8], as type: SQLType) throws -> Int64 {
    if let integer = text.withBytes({ plainInteger($0, as: type) }) { return integer }
    var scanner = TextScanner(text)
    scanner.skipSpaces()
    let isNegative = scanner.takeSign()
    let digits = scanner.take(while: \.isDigit)
    let magnitude = digits.reduce(Int128(0)) { min($0 * 10 + Int128($1 - 0x30), 1 << 70) }
    let value = isNegative ? -magnitude : magnitude
    let bits = type == .int8 ? 63 : type == .int2 ? 15 : 31
    guard value >= -(1 << bits), value < 1 << (type == .oid ? 32 : bits) else {
      throw SQLError(
        .numericValueOutOfRange, "value \"\(String(utf8: text))\" is out of range for type \(type.displayName)")
    }
    scanner.skipSpaces()
    guard !digits.isEmpty, scanner.isAtEnd else { return try integer(spelled: text, as: type) }
    return type == .oid ? Int64(UInt32(truncatingIfNeeded: value)) : Int64(value)
  }

  /// Parses one of the forms of `NumberSpelling`.
  private static func integer(spelled text: [UInt8], as type: SQLType) throws -> Int64 {
    let outOfRange = SQLError(
      .numericValueOutOfRange, "value \"\(String(utf8: text))\" is out of range for type \(type.displayName)")
    guard type.isInteger, let plain = try NumberSpelling.decimal(text, bitsMax: 68),
      plain.dropFirst().allSatisfy(\.isDigit)
    else {
      throw SQLError.invalidText(type, text)
    }
    do { return try integer(plain, as: type) } catch { throw outOfRange }
  }

  private static func numeric(_ text: [UInt8], _ context: any TypeContext) throws -> Numeric {
    do { return try Numeric(text: text) } catch let error as SQLError where error.state == .invalidTextRepresentation {
      if text.count > SQLLimits.smallValueBytes { context.leaveLane() }
      guard let plain = try NumberSpelling.decimal(text) else { throw error }
      do { return try Numeric(text: plain) } catch let other as SQLError where other.state == error.state {
        throw error
      }
    }
  }

  private static func uuid(_ text: [UInt8]) throws -> [UInt8] {
    var scanner = TextScanner(text)
    var bytes = [UInt8]()
    bytes.reserveCapacity(16)
    let hasBraces = scanner.take("{")
    while bytes.count < 16, let high = Hex.value(scanner.next), let low = Hex.value(scanner.peek(1)) {
      bytes.append(high << 4 | low)
      scanner.offset += 2
      if bytes.count % 2 == 0, bytes.count < 16 { _ = scanner.take("-") }
    }
    guard bytes.count == 16, !hasBraces || scanner.take("}"), scanner.isAtEnd else {
      throw SQLError.invalidText(.uuid, text)
    }
    return bytes
  }

  private static func bytea(_ text: [UInt8]) throws -> [UInt8] {
    text.starts(with: "\\x".utf8) ? try hexadecimal(text.dropFirst(2)) : try unescaped(text)
  }

  private static func appendHexadecimal(_ bytes: [UInt8], to out: inout [UInt8]) {
    out.appendFields(bytesMax: 2 + 2 * bytes.count) { fields in
      fields.write(UInt8(ascii: "\\"))
      fields.write(UInt8(ascii: "x"))
      for byte in bytes {
        fields.write(Hex.digit(byte >> 4))
        fields.write(Hex.digit(byte))
      }
    }
  }

  package static func hexadecimal(_ text: ArraySlice<UInt8>) throws -> [UInt8] {
    var bytes: [UInt8] = []
    bytes.reserveCapacity(text.count / 2)
    var high: UInt8?
    for offset in text.indices where !text[offset].isSpace {
      guard let digit = Hex.value(text[offset]) else {
        let rest = Array(text[offset...].prefix(4))
        let character = String(utf8: rest[..<rest.offset(ofCharacter: 1, from: 0)])
        throw SQLError(.invalidParameterValue, "invalid hexadecimal digit: \"\(character)\"")
      }
      if let high { bytes.append(high << 4 | digit) }
      high = high == nil ? digit : nil
    }
    guard high == nil else { throw SQLError(.invalidParameterValue, "invalid hexadecimal data: odd number of digits") }
    return bytes
  }

  /// Writes each byte that is not printable ASCII as a backslash and three octal digits.
  private static func escaped(_ bytes: [UInt8]) throws -> [UInt8] {
    try SQLLimits.checkLength(bytes.count + 3 * bytes.count { $0 < 0x20 || $0 > 0x7E || $0.is("\\") })
    var text: [UInt8] = []
    for byte in bytes {
      let isPrintable = (0x20...0x7E).contains(byte)
      if !isPrintable || byte.is("\\") { text.append(UInt8(ascii: "\\")) }
      if isPrintable {
        text.append(byte)
      } else {
        for shift: UInt8 in [6, 3, 0] { text.append(0x30 + (byte >> shift) & 7) }
      }
    }
    return text
  }

  /// Decodes the escape format of `bytea`.
  package static func unescaped(_ text: [UInt8]) throws -> [UInt8] {
    var scanner = TextScanner(text)
    var bytes = [UInt8]()
    while true {
      bytes += scanner.take { !$0.is("\\") }
      guard scanner.take("\\") else { return bytes }
      if scanner.take("\\") {
        bytes.append(0x5C)
        continue
      }
      let digits = (0..<3).map { scanner.peek($0) &- 0x30 }
      guard digits[0] < 4, digits[1] < 8, digits[2] < 8 else {
        throw SQLError(.invalidTextRepresentation, "invalid input syntax for type bytea")
      }
      bytes.append(digits[0] << 6 | digits[1] << 3 | digits[2])
      scanner.offset += 3
    }
  }
}

extension TypeContext {
  /// Only a session can choose the escape format.
  package var escapesBytes: Bool { false }
}
