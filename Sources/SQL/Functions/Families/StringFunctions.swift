import FSCOpenSSL
import FSEncoding
import FSSQLTypes

// Functions on text and bytea.

extension Datum {
  /// Returns a computed string. Throws 54000 if it is too long.
  package static func checked(_ bytes: [UInt8]) throws -> Datum {
    try SQLLimits.checkLength(bytes.count)
    return .bytes(bytes)
  }
}

extension FunctionTable {
  mutating func addStringFunctions() {
    addMeasures()
    addSubstrings()
    addBitAccess()
    addTrimmingAndPadding()
    addTransformations()
    addConcatenation()
    addEncodings()
    for type in [SQLType.text, .bytea] { addSlicing(type) }
  }

  private mutating func addMeasures() {
    add("length char_length character_length", [.text], .int4) { .integer($0[0].bytes.characterCount) }
    add("length char_length character_length", [.bpchar], .int4) { .integer($0[0].bytes.withoutPadding.characterCount) }
    add("length", [.bytea], .int4) { .integer($0[0].bytes.count) }
    for type in [SQLType.text, .bpchar, .bytea] { add("octet_length", [type], .int4) { .integer($0[0].bytes.count) } }
    for type in [SQLType.text, .bytea] { add("bit_length", [type], .int4) { .integer(8 * $0[0].bytes.count) } }
    add("strpos position", [.text, .text], .int4) { call in
      .integer(call[0].bytes.find(call[1].bytes).map { call[0].bytes[..<$0].characterCount + 1 } ?? 0)
    }
    add("position", [.bytea, .bytea], .int4) { .integer(($0[0].bytes.find($0[1].bytes) ?? -1) + 1) }
    add("starts_with ^@", [.text, .text], .bool) { .bool($0[0].bytes.starts(with: $0[1].bytes)) }
    add("ascii", [.text], .int4) { .integer($0[0].string.unicodeScalars.first?.value ?? 0) }
    add("chr", [.int4], .text) { call in
      guard call[0].int >= 0 else { throw SQLError.invalidParameter("character number must be positive") }
      guard call[0].int > 0, let scalar = Unicode.Scalar(UInt32(call[0].int)) else {
        throw SQLError(.programLimitExceeded, "requested character not valid for encoding: \(call[0].int)")
      }
      return .bytes([UInt8](scalars: [scalar]))
    }
  }

  /// Adds the functions that count characters in text, and bytes in bytea.
  private mutating func addSlicing(_ type: SQLType) {
    @Sendable func slice(_ bytes: [UInt8], from start: Int, count: Int?) throws -> [UInt8] {
      guard count ?? 0 >= 0 else { throw SQLError(.substringError, "negative substring length not allowed") }
      let skipped = max(start - 1, 0)
      let end = count.map { max(start - 1 + $0, 0) } ?? bytes.count
      guard type == .text else { return Array(bytes.prefix(end).dropFirst(skipped)) }
      let first = bytes.offset(ofCharacter: skipped)
      return Array(bytes[first..<bytes.offset(ofCharacter: end - skipped, from: first)])
    }
    add("substr substring", [type, .int4, .int4], type, optional: 1) {
      .bytes(try slice($0[0].bytes, from: $0[1].index, count: $0.optional(2)?.index))
    }
    add("overlay", [type, type, .int4, .int4], type, optional: 1) { call in
      let text = call[0].bytes
      let new = call[1].bytes
      let start = call[2].index
      let end = try Datum.checked(
        start + (call.optional(3)?.index ?? (type == .text ? new.characterCount : new.count)), as: .int4)
      return try .checked(slice(text, from: 1, count: start - 1) + new + slice(text, from: end.index, count: nil))
    }
    add("||", [type, type], type) { try .checked($0[0].bytes + $0[1].bytes) }
  }

  private mutating func addSubstrings() {
    add("left", [.text, .int4], .text) { call in
      let text = call[0].bytes
      let count = call[1].index
      return .bytes(Array(text[..<text.offset(ofCharacter: count < 0 ? text.characterCount + count : count)]))
    }
    add("right", [.text, .int4], .text) { call in
      let text = call[0].bytes
      let count = call[1].index
      return .bytes(Array(text[text.offset(ofCharacter: count < 0 ? -count : text.characterCount - count)...]))
    }
    add("split_part", [.text, .text, .int4], .text) { call in
      guard call[2].int != 0 else { throw SQLError.invalidParameter("field position must not be zero") }
      let text = call[0].bytes
      var skipped =
        call[2].index + (call[2].int > 0 ? -1 : TextParts(text, separator: call[1].bytes).count { _ in true })
      for part in TextParts(text, separator: call[1].bytes) {
        if skipped == 0 { return .bytes(text.copy(part)) }
        skipped -= 1
      }
      return .bytes([])
    }
    add("replace", [.text, .text, .text], .text) { call in
      let text = call[0].bytes
      let new = call[2].bytes
      let parts = TextParts(text, separator: call[1].bytes)
      let matches = parts.count { $0.lowerBound > 0 }
      guard matches > 0 else { return call[0] }
      let length = text.count + matches * (new.count - call[1].bytes.count)
      try SQLLimits.checkLength(length)
      call.context.noteValue(bytes: length)
      var out: [UInt8] = []
      out.reserveCapacity(length)
      for part in parts {
        if part.lowerBound > 0 { new.withBytes { out.appendBytes($0) } }
        text.withBytes { out.appendBytes($0.part(part.lowerBound, part.count)) }
      }
      return .bytes(out)
    }
    add("get_byte", [.bytea, .int4], .int4) { .integer($0[0].bytes[try Self.byteIndex($0)]) }
    add("set_byte", [.bytea, .int4, .int4], .bytea) { call in
      var bytes = call[0].bytes
      bytes[try Self.byteIndex(call)] = UInt8(truncatingIfNeeded: call[2].int)
      return .bytes(bytes)
    }
  }

  /// Bits are numbered from the least significant one of the first byte.
  private mutating func addBitAccess() {
    @Sendable func position(_ call: Call) throws -> (byte: Int, mask: UInt8) {
      let count = 8 * call[0].bytes.count
      guard (0..<count).contains(call[1].index) else {
        throw SQLError(.arraySubscriptError, "index \(call[1].int) out of valid range, 0..\(count - 1)")
      }
      return (call[1].index / 8, 1 << (call[1].index % 8))
    }
    add("bit_count", [.bytea], .int8) { .integer($0[0].bytes.reduce(0) { $0 + $1.nonzeroBitCount }) }
    add("get_bit", [.bytea, .int8], .int4) { call in
      let (byte, mask) = try position(call)
      return .int(call[0].bytes[byte] & mask == 0 ? 0 : 1)
    }
    add("set_bit", [.bytea, .int8, .int4], .bytea) { call in
      let (byte, mask) = try position(call)
      guard call[2].int == 0 || call[2].int == 1 else { throw SQLError.invalidParameter("new bit must be 0 or 1") }
      var bytes = call[0].bytes
      bytes[byte] = call[2].int == 0 ? bytes[byte] & ~mask : bytes[byte] | mask
      return .bytes(bytes)
    }
  }

  private static func byteIndex(_ call: Call) throws -> Int {
    guard call[0].bytes.indices.contains(call[1].index) else {
      throw SQLError(.arraySubscriptError, "index \(call[1].int) out of valid range, 0..\(call[0].bytes.count - 1)")
    }
    return call[1].index
  }

  private mutating func addTrimmingAndPadding() {
    for (name, left, right) in [("btrim", true, true), ("ltrim", true, false), ("rtrim", false, true)] {
      @Sendable func trim<Item: Hashable & Sendable>(_ items: [Item], _ unwanted: [Item]) -> ArraySlice<Item> {
        let unwanted = Set(unwanted)
        var rest = left ? items.drop(while: unwanted.contains) : items[...]
        while right, let last = rest.last, unwanted.contains(last) { rest.removeLast() }
        return rest
      }
      add(name, [.text, .text], .text, optional: 1) { call in
        let text = call[0].bytes
        let unwanted = call.optional(1)?.bytes ?? [0x20]
        guard unwanted.count <= 16, unwanted.isPlainASCII else {
          return .bytes([UInt8](scalars: trim(text.scalars, unwanted.scalars)))
        }
        var kept = text.indices
        while left, let first = kept.first, unwanted.contains(text[first]) { kept.removeFirst() }
        while right, let last = kept.last, unwanted.contains(text[last]) { kept.removeLast() }
        return .bytes(kept.count == text.count ? text : text.copy(kept))
      }
      add(name, [.bytea, .bytea], .bytea) { .bytes(Array(trim($0[0].bytes, $0[1].bytes))) }
    }
    for name in ["lpad", "rpad"] {
      add(name, [.text, .int4, .text], .text, optional: 1) { call in
        let length = max(call[1].index, 0)
        let fill = call.optional(2)?.bytes ?? [0x20]
        try SQLLimits.checkLength(length)
        let text = call[0].bytes
        let missing = length - text.characterCount
        guard missing > 0, !fill.isEmpty else { return .bytes(text.copy(0..<text.offset(ofCharacter: length))) }
        let (repeats, rest) = missing.quotientAndRemainder(dividingBy: fill.characterCount)
        let restBytes = fill.offset(ofCharacter: rest)
        let total = text.count + repeats * fill.count + restBytes
        try SQLLimits.checkLength(total)
        var out: [UInt8] = []
        withBytes(text, fill) { text, fill in
          out.appendFields(bytesMax: total) { fields in
            if name == "rpad" { fields.writeBytes(text) }
            for _ in 0..<repeats { fields.writeBytes(fill) }
            fields.writeBytes(fill.part(0, restBytes))
            if name == "lpad" { fields.writeBytes(text) }
          }
        }
        return .bytes(out)
      }
    }
  }

  private mutating func addTransformations() {
    add("lower", [.text], .text) { .bytes($0.letters.lowercased($0[0].bytes)) }
    add("upper", [.text], .text) { .bytes($0.letters.uppercased($0[0].bytes)) }
    add("initcap", [.text], .text) { .bytes($0.letters.capitalized($0[0].bytes)) }
    add("reverse", [.text], .text) { .bytes([UInt8](scalars: $0[0].bytes.scalars.reversed())) }
    add("repeat", [.text, .int4], .text) { call in
      let count = call[0].bytes.isEmpty ? 0 : max(call[1].index, 0)
      let length = call[0].bytes.count * count
      try SQLLimits.checkLength(length)
      // Doubling takes a few large copies instead of one step for each byte.
      var result = count == 0 ? [] : call[0].bytes
      while result.count < length { result += Array(result.prefix(length - result.count)) }
      return .bytes(result)
    }
    add("translate", [.text, .text, .text], .text) { call in
      let positions = Dictionary(zip(call[1].bytes.scalars, 0...), uniquingKeysWith: min)
      let replacements = call[2].bytes.scalars
      let scalars = call[0].bytes.scalars.compactMap { scalar in
        positions[scalar].map(replacements.element(wrapping:)) ?? scalar
      }
      return try .checked([UInt8](scalars: scalars))
    }
    add("quote_ident", [.text], .text) { try .checked(Array(Quoting.identifier(String(verbatim: $0[0].bytes)).utf8)) }
    for type in [SQLType.text, .anyElement] {
      @Sendable func literal(_ call: Call) throws -> Datum {
        call[0].isNull
          ? .text("NULL") : try .checked(Array(Quoting.literal(String(verbatim: Self.castToText(call, 0).bytes)).utf8))
      }
      add("quote_literal", [type], .text, [.stable, .castsToText], literal)
      add("quote_nullable", [type], .text, [.stable, .castsToText, .acceptsNull], literal)
    }
  }

  private static func castToText(_ call: Call, _ position: Int) throws -> Datum {
    try Cast.convert(call[position], from: call.types[position], to: .text, call.context)
  }

  private mutating func addConcatenation() {
    for pair in [[SQLType.text, .anyNonArray], [.anyNonArray, .text]] {
      add("||", pair, .text, [.stable, .castsToText]) {
        try .checked(Self.castToText($0, 0).bytes + Self.castToText($0, 1).bytes)
      }
    }
    let traits: Function.Traits = [.stable, .acceptsNull, .variadic]
    @Sendable func texts(_ call: Call) throws -> [[UInt8]?] {
      try TextFormat.formatAll(call.values, as: call.types, call.context)
    }
    @Sendable func join(_ call: Call, from first: Int, separator: [UInt8]) throws -> Datum {
      call.context.noteValue(bytes: separator.count * call.values.count)
      var out: [UInt8] = []
      out.reserveCapacity(48)
      var isFirst = true
      for position in first..<call.values.count where !call[position].isNull {
        if !isFirst { separator.withBytes { out.appendBytes($0) } }
        isFirst = false
        try TextFormat.append(call[position], as: call.types[position], to: &out, call.context)
        try SQLLimits.checkLength(out.count)
      }
      return .bytes(out)
    }
    add("concat", [.any], .text, traits) { try join($0, from: 0, separator: []) }
    add("concat_ws", [.text, .any], .text, traits) {
      $0[0].isNull ? .null : try join($0, from: 1, separator: $0[0].bytes)
    }
    add("format", [.text], .text, .stable) { try StringFormatter.format($0[0].bytes, []) }
    add("format", [.text, .any], .text, traits) {
      $0[0].isNull ? .null : try StringFormatter.format($0[0].bytes, Array(texts($0).dropFirst()))
    }
  }

  private mutating func addEncodings() {
    @Sendable func digest(_ algorithm: String, _ value: Datum) throws -> [UInt8] {
      var out = [UInt8](repeating: 0, count: 64)
      var count = 0
      guard EVP_Q_digest(nil, algorithm, nil, value.bytes, value.bytes.count, &out, &count) == 1 else {
        throw SQLError(.internalError, "could not compute \(algorithm) hash")
      }
      return Array(out[..<count])
    }
    for type in [SQLType.text, .bytea] { add("md5", [type], .text) { .text(Hex.encode(try digest("md5", $0[0]))) } }
    add("hashtext", [.text], .int4) { .integer(Int32(truncatingIfNeeded: TextHash($0[0].bytes, seed: 0).value)) }
    add("hashtextextended", [.text, .int8], .int8) { .int(TextHash($0[0].bytes, seed: $0[1].int).value) }
    for name in ["sha224", "sha256", "sha384", "sha512"] {
      add(name, [.bytea], .bytea) { .bytes(try digest(name, $0[0])) }
    }
    addDigits("to_hex", radix: 16)
    addNew { table in
      table.addDigits("to_oct", radix: 8)
      table.addDigits("to_bin", radix: 2)
      table.add("reverse", [.bytea], .bytea) { .bytes($0[0].bytes.reversed()) }
      CyclicRedundancyCheck.add(to: &table)
    }
    add("encode", [.bytea, .text], .text) { try .checked(Self.encode($0[0].bytes, as: $0[1].string)) }
    add("decode", [.text, .text], .bytea) { .bytes(try Self.decode($0[0].bytes, as: $0[1].string)) }
    addEncodingFunctions()
    add("unistr", [.text], .text) { .bytes(try UnicodeEscapes.expand($0[0].bytes)) }
    add("gen_random_uuid", [], .uuid, .volatile) { .uuid($0.context.randomUUIDBytes(), version: 4) }
  }

  /// Adds a function that writes the two's complement of an integer.
  private mutating func addDigits(_ name: String, radix: Int) {
    add(name, [.int4], .text) { .text(String(UInt32(truncatingIfNeeded: $0[0].int), radix: radix)) }
    add(name, [.int8], .text) { .text(String(UInt64(truncatingIfNeeded: $0[0].int), radix: radix)) }
  }

  private static func encode(_ bytes: [UInt8], as format: String) throws -> [UInt8] {
    switch format.asciiLowercased {
    case "hex": return Array(Hex.encode(bytes).utf8)
    case "base64":
      return stride(from: 0, to: bytes.count, by: 57).flatMap { start -> [UInt8] in
        let line = Array(bytes[start...].prefix(57))
        return Base64.standard.encode(line) + (line.count == 57 ? [10] : [])
      }
    case "escape":
      return bytes.flatMap { byte -> [UInt8] in
        if byte.is("\\") { return [byte, byte] }
        return byte &- 1 < 0x7F ? [byte] : [0x5C, 0x30 + byte >> 6, 0x30 + byte >> 3 & 7, 0x30 + byte & 7]
      }
    default: throw SQLError.invalidParameter("unrecognized encoding: \"\(format)\"")
    }
  }

  private static func decode(_ text: [UInt8], as format: String) throws -> [UInt8] {
    switch format.asciiLowercased {
    case "hex": return try TextFormat.hexadecimal(text[...])
    case "base64":
      guard let bytes = text.filter({ !$0.isSpace }).withBytes({ Base64.standard.decode($0) }) else {
        throw SQLError.invalidParameter("invalid base64 sequence")
      }
      return bytes
    case "escape": return try TextFormat.unescaped(text)
    default: throw SQLError.invalidParameter("unrecognized encoding: \"\(format)\"")
    }
  }
}

extension Datum {
  /// Joins strings. Throws 54000 before building a result that would be too long.
  static func joining(_ parts: [[UInt8]], separator: [UInt8]) throws -> Datum {
    let length = parts.reduce(-separator.count) { $0 + $1.count + separator.count }
    try SQLLimits.checkLength(length)
    var out: [UInt8] = []
    out.reserveCapacity(Swift.max(length, 0))
    for position in parts.indices {
      if position > 0 { separator.withBytes { out.appendBytes($0) } }
      parts[position].withBytes { out.appendBytes($0) }
    }
    return .bytes(out)
  }
}

/// The ranges of a text between the occurrences of a separator. An empty separator gives the whole text.
private struct TextParts: Sequence, IteratorProtocol {
  private let text: [UInt8]
  private let separator: [UInt8]
  /// Nil after the last part.
  private var start: Int? = 0

  init(_ text: [UInt8], separator: [UInt8]) {
    self.text = text
    self.separator = separator
  }

  mutating func next() -> Range<Int>? {
    guard let first = start else { return nil }
    let end = separator.isEmpty ? nil : text.find(separator, from: first)
    start = end.map { $0 + separator.count }
    return first..<(end ?? text.count)
  }
}

extension Array where Element == UInt8 {
  /// An empty separator gives the whole text.
  func components(separatedBy separator: [UInt8]) throws -> [[UInt8]] {
    var parts = [[UInt8]]()
    parts.reserveCapacity(12)
    for part in TextParts(self, separator: separator) {
      try SQLLimits.checkArrayLength(parts.count)
      parts.append(copy(part))
    }
    return parts
  }
}
