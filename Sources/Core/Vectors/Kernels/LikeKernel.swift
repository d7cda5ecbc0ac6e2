/// Matches UTF-8 text against one pattern of LIKE, whose escape character is the backslash.
///
/// The `%` signs divide a pattern into segments. The first must begin the text, and the last must end it. Each of the others is
/// matched at its earliest position, which leaves the most text for the rest, so nothing is ever retried. A pattern with `_` is
/// matched a byte at a time instead.
package struct LikeKernel: Sendable {
  private enum Token: Equatable {
    case literal(UInt8)
    case anyCharacter
    case anyText
  }

  private var tokens: [Token] = []
  /// The literal bytes, followed by the slack.
  private var literals: [UInt8] = []
  /// The part of `literals` before, between and after the `%` signs.
  private var segments: [Range<Int>] = []
  private var hasAnyCharacter = false

  package static let patternBytesMax = 256

  /// Returns nil if the pattern is too long, or ends with the escape character.
  package init?(pattern: UnsafeRawBufferPointer) {
    guard pattern.count <= Self.patternBytesMax else { return nil }
    tokens.reserveCapacity(pattern.count)
    literals.reserveCapacity(pattern.count + ByteSpan.slackBytes)
    var isEscaped = false
    var segmentStart = 0
    for byte in pattern {
      switch byte {
      case UInt8(ascii: "\\") where !isEscaped: isEscaped = true
      case UInt8(ascii: "_") where !isEscaped:
        tokens.append(.anyCharacter)
        hasAnyCharacter = true
      case UInt8(ascii: "%") where !isEscaped:
        tokens.append(.anyText)
        segments.append(segmentStart..<literals.count)
        segmentStart = literals.count
      default:
        tokens.append(.literal(byte))
        literals.append(byte)
        isEscaped = false
      }
    }
    guard !isEscaped else { return nil }
    segments.append(segmentStart..<literals.count)
    literals.append(contentsOf: repeatElement(0, count: ByteSpan.slackBytes))
  }

  /// The most comparisons that one byte of text can take.
  package var stepsPerByteMax: Int { 1 + (hasAnyCharacter ? tokens.count : tokens.count / 8) }

  /// The trailing spaces of a padded string are significant, as in PostgreSQL.
  package func apply(_ text: ColumnView, isNegated: Bool, into result: ColumnVector) {
    precondition(text.type.hasBytes, "a pattern is matched against strings")
    guard !hasAnyCharacter else {
      _ = text.map(to: .boolean, into: result) { (word: Int64) -> Int64? in
        let bytes = UnsafeRawBufferPointer(start: text.arena + ByteSpan.offset(word), count: ByteSpan.length(word))
        return matchesTokens(bytes) != isNegated ? 1 : 0
      }
      return
    }
    literals.withUnsafeBytes { literals in
      guard let pattern = literals.baseAddress else { preconditionFailure("the literals include the slack") }
      segments.withUnsafeBufferPointer { segments in
        _ = text.map(to: .boolean, into: result) { (word: Int64) -> Int64? in
          let isMatch = Self.matches(text.arena + ByteSpan.offset(word), ByteSpan.length(word), segments, in: pattern)
          return isMatch != isNegated ? 1 : 0
        }
      }
    }
  }

  private static func matches(
    _ text: UnsafeRawPointer, _ length: Int, _ segments: UnsafeBufferPointer<Range<Int>>, in pattern: UnsafeRawPointer
  ) -> Bool {
    var position = segments[0].upperBound
    guard segments.count > 1 else { return length == position && ByteSpan.equal(text, pattern, count: length) }
    let suffix = segments[segments.count &- 1]
    let suffixLength = suffix.upperBound &- suffix.lowerBound
    let end = length &- suffixLength
    guard position <= end, ByteSpan.equal(text, pattern, count: position),
      ByteSpan.equal(text + end, pattern + suffix.lowerBound, count: suffixLength)
    else { return false }
    for index in 1..<segments.count &- 1 where !segments[index].isEmpty {
      let needleLength = segments[index].upperBound &- segments[index].lowerBound
      guard let found = find(pattern + segments[index].lowerBound, needleLength, in: text, from: position, to: end)
      else {
        return false
      }
      position = found &+ needleLength
    }
    return true
  }

  /// Returns the first offset at which a needle, which is not empty, lies within a part of the text.
  ///
  /// Each step compares the needle's first and last bytes at 16 offsets at once, and only where both match are the others compared
  /// (Wojciech Muła, "SIMD-friendly algorithms for substring searching").
  @inline(__always) private static func find(
    _ needle: UnsafeRawPointer, _ length: Int, in text: UnsafeRawPointer, from start: Int, to end: Int
  ) -> Int? {
    let firstBytes = SIMD16<UInt8>(repeating: needle.load(as: UInt8.self))
    let lastBytes = SIMD16<UInt8>(repeating: needle.load(fromByteOffset: length &- 1, as: UInt8.self))
    let lastOffset = end &- length
    var block = start
    while block <= lastOffset {
      let firsts = text.loadUnaligned(fromByteOffset: block, as: SIMD16<UInt8>.self) .== firstBytes
      let lasts = text.loadUnaligned(fromByteOffset: block &+ length &- 1, as: SIMD16<UInt8>.self) .== lastBytes
      let halves = unsafeBitCast(firsts .& lasts, to: SIMD2<UInt64>.self)
      for half in 0..<2 {
        // One bit for each offset.
        var candidates = UInt64(littleEndian: halves[half]) & 0x0101_0101_0101_0101
        while candidates != 0 {
          let offset = block &+ 8 &* half &+ candidates.trailingZeroBitCount &>> 3
          guard offset <= lastOffset else { return nil }
          if ByteSpan.equal(text + offset, needle, count: length) { return offset }
          candidates &= candidates &- 1
        }
      }
      block &+= 16
    }
    return nil
  }

  /// After a mismatch, the most recent `%` takes one more character. No earlier one needs to be retried.
  private func matchesTokens(_ text: UnsafeRawBufferPointer) -> Bool {
    var offset = 0
    var next = 0
    var retry: (offset: Int, token: Int)?
    while offset < text.count {
      let token: Token? = next < tokens.count ? tokens[next] : nil
      next += 1
      switch token {
      case .anyText?: retry = (offset, next)
      case .anyCharacter?: offset = Self.character(after: offset, in: text)
      case .literal(let byte)? where byte == text[offset]: offset += 1
      default:
        guard let last = retry else { return false }
        offset = Self.character(after: last.offset, in: text)
        next = last.token
        retry = (offset, next)
      }
    }
    while next < tokens.count, tokens[next] == .anyText { next += 1 }
    return next == tokens.count
  }

  private static func character(after offset: Int, in text: UnsafeRawBufferPointer) -> Int {
    var next = offset + 1
    while next < text.count, text[next] & 0xC0 == 0x80 { next += 1 }
    return next
  }
}
