import FSEncoding

// Text is held as valid UTF-8 without NUL. A character is a Unicode code point, as in PostgreSQL.

extension String {
  /// For names, keywords and messages. The result can be compared and hashed in linear time (`withBoundedMarks`).
  @inlinable package init(utf8 bytes: some Sequence<UInt8>) { self = String(verbatim: bytes).withBoundedMarks }

  /// For text that becomes a value again. The result must not be compared or hashed, and neither must its characters.
  @inlinable package init(verbatim bytes: some Sequence<UInt8>) { self.init(decoding: Array(bytes), as: UTF8.self) }

  /// Folds only ASCII letters, as SQL does for keywords and unquoted names.
  package var asciiLowercased: String { String(utf8: utf8.lazy.map(\.lowercased)) }

  /// Returns the longest prefix of whole characters that has at most this many bytes.
  package func truncated(toBytes count: Int) -> String { String(utf8: Array(utf8).truncated(toBytes: count)) }
}

extension UInt8 {
  @inlinable package var isDigit: Bool { self &- 0x30 < 10 }
  @inlinable package var isLetter: Bool { (self | 0x20) &- 0x61 < 26 }
  @inlinable package var isSpace: Bool { self == 0x20 || self &- 9 < 5 }
  @inlinable package var lowercased: UInt8 { self &- 0x41 < 26 ? self | 0x20 : self }
  var uppercased: UInt8 { self &- 0x61 < 26 ? self & ~0x20 : self }
  /// Whether the byte is a visible ASCII character other than a letter or a digit.
  package var isPunctuation: Bool { self > 0x20 && self < 0x7F && !isLetter && !isDigit }
  @inlinable package var startsCharacter: Bool { self & 0xC0 != 0x80 }

  @inlinable package static func ~= (pattern: Unicode.Scalar, byte: UInt8) -> Bool { pattern.value == byte }

  @inlinable package func `is`(_ character: Unicode.Scalar) -> Bool { character.value == self }
}

extension Sequence<UInt8> {
  @inlinable package var characterCount: Int { count(where: \.startsCharacter) }
}

extension Array where Element == UInt8 {
  package func compare(_ other: [UInt8]) -> Int { withUnsafeBytes { a in other.withUnsafeBytes { a.order($0) } } }

  /// Like `==`, which compares one byte at a time.
  package func hasSameBytes(as other: [UInt8]) -> Bool {
    withUnsafeBytes { a in
      other.withUnsafeBytes { b in a.baseAddress == b.baseAddress && a.count == b.count || a.equals(b) }
    }
  }

  @usableFromInline package mutating func append(_ text: String) { withText(text) { appendBytes($0) } }

  /// Appends a number with leading zeros.
  @inlinable package mutating func append(number: some BinaryInteger, width: Int = 1) {
    if number < 0 { append(UInt8(ascii: "-")) }
    if let small = UInt64(exactly: number.magnitude) { return append(digitsOf: small, width: width) }
    let digits = String(number.magnitude)
    append(contentsOf: repeatElement(0x30, count: Swift.max(0, width - digits.utf8.count)))
    append(digits)
  }

  @usableFromInline mutating func append(digitsOf number: UInt64, width: Int) {
    appendFields(bytesMax: Swift.max(width, 0) + FieldWriter.decimalBytesMax) { $0.writeDecimal(number, width: width) }
  }

  package var withoutPadding: [UInt8] {
    last == 0x20 ? Array(self[..<(lastIndex { $0 != 0x20 }.map { $0 + 1 } ?? 0)]) : self
  }

  package var trimmed: ArraySlice<UInt8> {
    guard let first = firstIndex(where: { !$0.isSpace }), let last = lastIndex(where: { !$0.isSpace }) else {
      return []
    }
    return self[first...last]
  }

  /// Returns the offset of the character that lies `count` characters after `start`, or the end of the text.
  package func offset(ofCharacter count: Int, from start: Int = 0) -> Int {
    var offset = start
    var left = count
    while left > 0, offset < self.count {
      offset += 1
      while offset < self.count, !self[offset].startsCharacter { offset += 1 }
      left -= 1
    }
    return offset
  }

  package func truncated(toBytes limit: Int) -> [UInt8] {
    guard count > limit else { return self }
    var end = Swift.max(limit, 0)
    while end > 0, !self[end].startsCharacter { end -= 1 }
    return Array(self[..<end])
  }

  /// Returns the offset of the first occurrence of `needle` at or after `start`.
  package func find(_ needle: [UInt8], from start: Int = 0) -> Int? {
    guard start + needle.count <= count else { return nil }
    guard !needle.isEmpty else { return start }
    guard needle.count > 16 else { return FSEncoding.withBytes(self, needle) { $0.find(short: $1, from: start) } }
    // Knuth, Morris and Pratt (1977), so that no input takes quadratic time.
    var fallback = [Int](repeating: 0, count: needle.count)
    var matched = 0
    for index in needle.indices.dropFirst() {
      while matched > 0, needle[index] != needle[matched] { matched = fallback[matched - 1] }
      if needle[index] == needle[matched] { matched += 1 }
      fallback[index] = matched
    }
    matched = 0
    for index in start..<count {
      while matched > 0, self[index] != needle[matched] { matched = fallback[matched - 1] }
      if self[index] == needle[matched] { matched += 1 }
      if matched == needle.count { return index + 1 - matched }
    }
    return nil
  }

  package var scalars: [Unicode.Scalar] { [Unicode.Scalar](String(verbatim: self).unicodeScalars) }

  @inlinable package init(scalars: some Sequence<Unicode.Scalar>) {
    self = []
    for scalar in scalars { UTF8.encode(scalar) { append($0) } }
  }

  /// Returns the bytes if they are UTF-8 without NUL. Throws 22021 otherwise.
  package func validatedText() throws -> [UInt8] {
    if withBytes({ $0.isValidText }) { return self }
    let repaired = Array(String(verbatim: self).utf8)
    var offset = indices.first { self[$0] == 0 || self[$0] != repaired[$0] } ?? count - 1
    // A broken sequence can start like the replacement character.
    while !repaired[offset].startsCharacter { offset -= 1 }
    // Like PostgreSQL, this shows as many bytes as the first one announces.
    let announced = (~self[offset]).leadingZeroBitCount
    let shown = self[offset...].prefix((2...4).contains(announced) ? announced : 1).map { "0x" + Hex.encode([$0]) }
    throw SQLError(
      .characterNotInRepertoire, "invalid byte sequence for encoding \"UTF8\": \(shown.joined(separator: " "))")
  }
}

/// A cursor for the parsers of values.
@usableFromInline package struct TextScanner {
  @usableFromInline package let text: [UInt8]
  @usableFromInline package var offset = 0

  package init(_ text: [UInt8]) { self.text = text }

  @inlinable package var isAtEnd: Bool { offset >= text.count }
  /// The next byte, or 0 at the end.
  @inlinable package var next: UInt8 { peek(0) }

  @inlinable package func peek(_ distance: Int) -> UInt8 {
    offset + distance < text.count ? text[offset + distance] : 0
  }

  package mutating func take(_ character: Unicode.Scalar) -> Bool {
    guard next.is(character) else { return false }
    offset += 1
    return true
  }

  package mutating func take(while matches: (UInt8) -> Bool) -> ArraySlice<UInt8> {
    let start = offset
    skip(while: matches)
    return text[start..<offset]
  }

  @inlinable package mutating func skip(while matches: (UInt8) -> Bool) {
    while offset < text.count, matches(text[offset]) { offset += 1 }
  }

  package mutating func skipSpaces() { skip(while: \.isSpace) }

  /// Takes an optional sign, and returns whether it is a minus.
  mutating func takeSign() -> Bool { !take("+") && take("-") }

  /// Takes digits. Returns nil if there are none, and saturates at 10^18.
  package mutating func takeNumber() -> Int? {
    let digits = take(while: \.isDigit)
    return digits.isEmpty
      ? nil : digits.reduce(0) { $0 >= 100_000_000_000_000_000 ? 1_000_000_000_000_000_000 : $0 * 10 + Int($1 - 0x30) }
  }
}

extension Array where Element == UInt8 {
  package var lowercasedText: [UInt8] {
    isPlainASCII ? lowercasedASCII : [UInt8](scalars: scalars.map(\.lowercased))
  }

  package var isPlainASCII: Bool { withBytes { $0.isPlainASCII } }
  var lowercasedASCII: [UInt8] { contains { $0 != $0.lowercased } ? mappingBytes { $0.lowercased } : self }

  /// Like `map`, which checks the capacity for each byte.
  @inline(__always) func mappingBytes(_ transform: (UInt8) -> UInt8) -> [UInt8] {
    var result = self
    result.withUnsafeMutableBufferPointer { for index in $0.indices { $0[index] = transform($0[index]) } }
    return result
  }

  /// Like `Array(self[range])`, without the slice.
  package func copy(_ range: Range<Int>) -> [UInt8] {
    withBytes { [UInt8](copying: $0.part(range.lowerBound, range.count)) }
  }
}

extension Unicode.Scalar {
  // Like the C library, these use only mappings to a single character.
  var lowercased: Unicode.Scalar { properties.lowercaseMapping.unicodeScalars.first ?? self }
  var uppercased: Unicode.Scalar {
    let mapping = properties.uppercaseMapping.unicodeScalars
    return mapping.count == 1 ? mapping.first ?? self : self
  }
}

extension Array where Element == UInt8 {
  /// Like `Array(bytes)`, but by a single copy. `init(unsafeUninitializedCapacity:)` would look up type metadata each time.
  @inlinable @inline(__always) package init(copying bytes: UnsafeRawBufferPointer) {
    self.init(bytes.assumingMemoryBound(to: UInt8.self))
  }
}

extension UnsafeRawBufferPointer {
  /// Whether the bytes are UTF-8 without NUL.
  package var isValidText: Bool { @inline(__always) get { Self.isASCIIWithoutNUL(self) || isOtherText } }
  private var isOtherText: Bool { @inline(never) get { !containsByte(0) && isUTF8(self) } }

  /// Compares the needle, which is not empty, wherever its first byte occurs.
  fileprivate func find(short needle: UnsafeRawBufferPointer, from start: Int) -> Int? {
    var candidate = offset(of: needle[0], from: start)
    while candidate + needle.count <= count {
      if part(candidate, needle.count).equals(needle) { return candidate }
      candidate = offset(of: needle[0], from: candidate + 1)
    }
    return nil
  }

  /// Whether all bytes are ASCII characters other than NUL.
  package var isPlainASCII: Bool { Self.isASCIIWithoutNUL(self) }

  /// Tests eight bytes at a time. A byte outside 1 to 127 has its highest bit set, either before or after 1 is subtracted from it.
  /// Only a zero borrows from the next byte, and the result is then false in any case.
  @inline(__always) private static func isASCIIWithoutNUL(_ text: UnsafeRawBufferPointer) -> Bool {
    guard let start = text.baseAddress, !text.isEmpty else { return true }
    func flags(of word: UInt64) -> UInt64 { (word | (word &- 0x0101_0101_0101_0101)) & 0x8080_8080_8080_8080 }
    func flags(at offset: Int) -> UInt64 { flags(of: start.loadUnaligned(fromByteOffset: offset, as: UInt64.self)) }
    guard text.count > 8 else { return flags(of: text.foldedWord) == 0 }
    // The last word may overlap the one before it.
    let last = text.count &- 8
    var found = flags(at: last)
    var offset = 0
    while offset < last {
      found |= flags(at: offset)
      offset &+= 8
    }
    return found == 0
  }

  /// For one to eight bytes: a word that has each of them at least once, and no other byte. It takes no loop.
  @inline(__always) var foldedWord: UInt64 {
    guard count >= 4 else {
      let bytes = UInt64(self[0]) | UInt64(self[count &>> 1]) &<< 8 | UInt64(self[count &- 1]) &* 0x0101_0000
      return bytes | bytes &<< 32
    }
    return UInt64(loadUnaligned(as: UInt32.self)) &<< 32
      | UInt64(loadUnaligned(fromByteOffset: count &- 4, as: UInt32.self))
  }
}

extension FieldWriter {
  /// Writes a number with leading zeros. There must be space for `width + decimalBytesMax` bytes.
  mutating func writeDecimal(_ number: UInt64, width: Int) {
    var zeros = width - 1
    var rest = number / 10
    while zeros > 0, rest > 0 {
      zeros -= 1
      rest /= 10
    }
    for _ in 0..<max(zeros, 0) { write(UInt8(ascii: "0")) }
    writeDecimal(number)
  }
}
