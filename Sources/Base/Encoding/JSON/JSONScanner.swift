// A strict JSON scanner (RFC 8259) over bytes. It never backtracks and does not allocate. It validates grammar, UTF-8,
// escapes, surrogate pairs and nesting depth.

/// The location of a string in the text.
@usableFromInline package struct JSONString {
  /// The offset after the opening quote. The range excludes both quotes.
  @usableFromInline package var start: Int
  @usableFromInline package var count: Int
  @usableFromInline package var hasEscapes: Bool
}

/// The location of a number in the text.
@usableFromInline package struct JSONNumber {
  @usableFromInline package var start: Int
  @usableFromInline package var count: Int
  /// Whether the number has neither a fraction nor an exponent.
  @usableFromInline package var isInteger: Bool
}

/// A cursor over JSON text. Use it only inside the `withUnsafeBytes` call that provided its bytes.
@usableFromInline package struct JSONScanner {
  @usableFromInline package let bytes: UnsafeRawBufferPointer
  @usableFromInline package internal(set) var offset: Int
  @usableFromInline package let end: Int

  @inlinable package init(_ bytes: UnsafeRawBufferPointer) { self.init(bytes, from: 0, count: bytes.count) }

  /// Scans a subrange. Offsets in errors are relative to the start of `bytes`.
  @inlinable package init(_ bytes: UnsafeRawBufferPointer, from start: Int, count: Int) {
    precondition(start >= 0 && count >= 0 && start + count <= bytes.count, "the range must lie within the text")
    self.bytes = bytes
    offset = start
    end = start + count
  }

  @inlinable package func fault(_ kind: JSONError.Kind) -> JSONError {
    JSONError(kind: kind == .unexpected && offset == end ? .endsEarly : kind, offset: offset)
  }

  @inlinable package mutating func skipSpace() {
    while offset < end {
      switch bytes[offset] {
      case 0x20, 0x0A, 0x0D, 0x09: offset += 1
      default: return
      }
    }
  }

  /// Skips white space and returns the next byte, or 0 at the end. A literal 0 is never valid there.
  @inlinable @inline(__always) package mutating func peek() -> UInt8 {
    if offset < end, bytes[offset] > 0x20 { return bytes[offset] }
    skipSpace()
    return offset < end ? bytes[offset] : 0
  }

  /// Skips white space and consumes `byte` if it is next.
  @inlinable @inline(__always) package mutating func take(_ byte: UInt8) -> Bool {
    guard peek() == byte, offset < end else { return false }
    offset &+= 1
    return true
  }

  /// Consumes `text` if exactly these bytes are next. The caller must know them to be complete, valid tokens.
  @inlinable @inline(__always) package mutating func take(verbatim text: UnsafeRawBufferPointer) -> Bool {
    guard text.count <= end &- offset, bytes.part(offset, text.count).equals(text) else { return false }
    offset &+= text.count
    return true
  }

  @inlinable @inline(__always) package mutating func expect(_ byte: UInt8) throws(JSONError) {
    guard take(byte) else { throw fault(.unexpected) }
  }

  /// Throws unless only white space remains.
  @inlinable package mutating func expectEnd() throws(JSONError) {
    skipSpace()
    guard offset == end else { throw JSONError(kind: .trailingData, offset: offset) }
  }

  /// Consumes the literal `true`, `false` or `null`. The caller has peeked at its first letter.
  package mutating func word(_ word: StaticString) throws(JSONError) {
    let count = word.utf8CodeUnitCount
    guard offset + count <= end else { throw JSONError(kind: .endsEarly, offset: end) }
    for i in 0..<count where bytes[offset + i] != word.utf8Start[i] {
      throw JSONError(kind: .unexpected, offset: offset + i)
    }
    offset += count
  }

  // MARK: Strings

  /// Consumes and validates a string, including its quotes.
  package mutating func string() throws(JSONError) -> JSONString {
    try expect(UInt8(ascii: "\""))
    let start = offset
    skipPlain()
    guard offset < end, bytes[offset] == UInt8(ascii: "\"") else { return try restOfString(from: start) }
    offset &+= 1
    return JSONString(start: start, count: offset &- 1 &- start, hasEscapes: false)
  }

  /// Continues a string at its first byte that is not plain ASCII.
  @inline(never) private mutating func restOfString(from start: Int) throws(JSONError) -> JSONString {
    var hasEscapes = false
    while true {
      guard offset < end else { throw fault(.endsEarly) }
      let byte = bytes[offset]
      if byte == UInt8(ascii: "\"") { break }
      if byte == UInt8(ascii: "\\") {
        hasEscapes = true
        try skipEscape()
      } else if byte < 0x20 {
        throw fault(.controlCharacter)
      } else if byte < 0x80 {
        skipPlain()
      } else {
        let count = utf8Length(bytes, at: offset, end: end)
        guard count > 0 else { throw fault(.notUTF8) }
        offset += count
      }
    }
    offset += 1
    return JSONString(start: start, count: offset - 1 - start, hasEscapes: hasEscapes)
  }

  /// Advances to the next quote, backslash, control character or byte that is not ASCII.
  @inline(__always) private mutating func skipPlain() {
    offset = bytes.firstOffset(from: offset, to: end) { $0.outside(0x20...0x7F) | quotesAndBackslashes($0) }
  }

  private mutating func skipEscape() throws(JSONError) {
    guard offset + 1 < end else { throw JSONError(kind: .endsEarly, offset: end) }
    switch bytes[offset + 1] {
    case UInt8(ascii: "\""), UInt8(ascii: "\\"), UInt8(ascii: "/"), UInt8(ascii: "b"), UInt8(ascii: "f"),
      UInt8(ascii: "n"), UInt8(ascii: "r"), UInt8(ascii: "t"):
      offset += 2
    case UInt8(ascii: "u"):
      let unit = try hexUnit(at: offset + 2)
      if unit & 0xFC00 == 0xD800 {
        guard offset + 7 < end, bytes[offset + 6] == UInt8(ascii: "\\"), bytes[offset + 7] == UInt8(ascii: "u"),
          try hexUnit(at: offset + 8) & 0xFC00 == 0xDC00
        else { throw fault(.loneSurrogate) }
        offset += 12
      } else {
        guard unit & 0xFC00 != 0xDC00 else { throw fault(.loneSurrogate) }
        offset += 6
      }
    default: throw fault(.badEscape)
    }
  }

  private func hexUnit(at position: Int) throws(JSONError) -> UInt32 {
    guard position + 4 <= end else { throw JSONError(kind: .endsEarly, offset: end) }
    var unit: UInt32 = 0
    for i in 0..<4 {
      guard let digit = Hex.value(bytes[position + i]) else {
        throw JSONError(kind: .badEscape, offset: position + i)
      }
      unit = unit << 4 | UInt32(digit)
    }
    return unit
  }

  // MARK: Numbers

  /// Consumes a number. After an error, `offset` is at the first byte that does not fit the grammar.
  package mutating func number() throws(JSONError) -> JSONNumber {
    skipSpace()
    let start = offset
    var isInteger = true
    _ = takeHere(UInt8(ascii: "-"))
    if takeHere(UInt8(ascii: "0")) {
      if offset < end, bytes[offset] &- 0x30 < 10 { throw JSONError(kind: .badNumber, offset: start) }
    } else {
      try digits(start)
    }
    if takeHere(UInt8(ascii: ".")) {
      isInteger = false
      try digits(start)
    }
    if takeHere(UInt8(ascii: "e")) || takeHere(UInt8(ascii: "E")) {
      isInteger = false
      if !takeHere(UInt8(ascii: "+")) { _ = takeHere(UInt8(ascii: "-")) }
      try digits(start)
    }
    return JSONNumber(start: start, count: offset - start, isInteger: isInteger)
  }

  /// Consumes `byte` if it is next, without skipping white space.
  @inline(__always) package mutating func takeHere(_ byte: UInt8) -> Bool {
    guard offset < end, bytes[offset] == byte else { return false }
    offset += 1
    return true
  }

  private mutating func digits(_ start: Int) throws(JSONError) {
    let first = offset
    offset = bytes.firstOffset(from: offset, to: end) { $0.outside(0x30...0x39) }
    guard offset > first else { throw JSONError(kind: .badNumber, offset: start) }
  }

  // MARK: Members

  /// Consumes the `,` before the next member or element, or `close` after the last one. Returns true if another
  /// follows.
  @inlinable @inline(__always)
  package mutating func another(first: inout Bool, close: UInt8) throws(JSONError) -> Bool {
    if take(close) {
      return false
    }
    if !first { try expect(UInt8(ascii: ",")) }
    if !first, peek() == close { throw fault(.unexpected) }
    first = false
    return true
  }

  /// Skips one value by matching quotes and brackets, and returns its byte range. The value is not validated, so the
  /// caller must scan it in full later.
  package mutating func skipValue() throws(JSONError) -> Range<Int> {
    skipSpace()
    let start = offset
    var depth = 0
    repeat {
      guard offset < end else { throw fault(.endsEarly) }
      switch bytes[offset] {
      case UInt8(ascii: "\""): _ = try string()
      case UInt8(ascii: "{"), UInt8(ascii: "["):
        depth += 1
        offset += 1
      case UInt8(ascii: "}"), UInt8(ascii: "]"):
        guard depth > 0 else { throw fault(.unexpected) }
        depth -= 1
        offset += 1
      case UInt8(ascii: ","):
        guard depth > 0 else { throw fault(.unexpected) }
        offset += 1
      default:
        repeat { offset += 1 } while offset < end && !endsWord(bytes[offset])
      }
    } while depth > 0
    return start..<offset
  }

  private func endsWord(_ byte: UInt8) -> Bool {
    switch byte {
    case UInt8(ascii: ","), UInt8(ascii: "}"), UInt8(ascii: "]"), UInt8(ascii: "\""), UInt8(ascii: "{"),
      UInt8(ascii: "["), 0x20, 0x0A, 0x0D, 0x09:
      true
    default: false
    }
  }

  /// The bytes of a string without escapes.
  @inlinable @inline(__always) package func slice(_ string: JSONString) -> UnsafeRawBufferPointer {
    bytes.part(string.start, string.count)
  }

  @inlinable @inline(__always) package func slice(_ number: JSONNumber) -> UnsafeRawBufferPointer {
    bytes.part(number.start, number.count)
  }
}

@inlinable @inline(__always) func quotesAndBackslashes(_ bytes: ByteBlock) -> ByteBlock.Matches {
  bytes.equal(to: UInt8(ascii: "\"")) | bytes.equal(to: UInt8(ascii: "\\"))
}

/// Returns the length of the UTF-8 sequence at `offset`, or 0 if it is invalid (overlong, surrogate, truncated, or
/// above U+10FFFF).
func utf8Length(_ bytes: UnsafeRawBufferPointer, at offset: Int, end: Int) -> Int {
  let first = bytes[offset]
  if first < 0x80 { return 1 }
  guard first >= 0xC2, first <= 0xF4, offset + 1 < end else { return 0 }
  let second = bytes[offset + 1]
  if first < 0xE0 { return second & 0xC0 == 0x80 ? 2 : 0 }
  guard offset + 2 < end, bytes[offset + 2] & 0xC0 == 0x80 else { return 0 }
  let low: UInt8 = first == 0xE0 ? 0xA0 : first == 0xF0 ? 0x90 : 0x80
  let high: UInt8 = first == 0xED ? 0x9F : first == 0xF4 ? 0x8F : 0xBF
  guard second >= low, second <= high else { return 0 }
  if first < 0xF0 { return 3 }
  guard offset + 3 < end, bytes[offset + 3] & 0xC0 == 0x80 else { return 0 }
  return 4
}

package func isUTF8(_ bytes: UnsafeRawBufferPointer) -> Bool {
  var offset = 0
  while offset < bytes.count {
    if offset + 32 <= bytes.count, isASCII(bytes, at: offset) {
      offset += 32
      continue
    }
    if offset + 8 <= bytes.count,
      bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self) & 0x8080_8080_8080_8080 == 0
    {
      offset += 8
      continue
    }
    if offset + 8 > bytes.count, bytes.count >= 8,
      bytes.loadUnaligned(fromByteOffset: bytes.count - 8, as: UInt64.self) & 0x8080_8080_8080_8080 == 0
    {
      return true
    }
    let count = utf8Length(bytes, at: offset, end: bytes.count)
    if count == 0 { return false }
    offset += count
  }
  return true
}

/// Whether the 32 bytes at `offset` are all ASCII.
@inline(__always) private func isASCII(_ bytes: UnsafeRawBufferPointer, at offset: Int) -> Bool {
  func word(_ index: Int) -> UInt64 { bytes.loadUnaligned(fromByteOffset: offset &+ 8 &* index, as: UInt64.self) }
  return (word(0) | word(1) | word(2) | word(3)) & 0x8080_8080_8080_8080 == 0
}
