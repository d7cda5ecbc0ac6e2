import FSEncoding

/// Converts between JSON and the stored text of `jsonb`, without building the document.
///
/// That text has a space after each comma and colon, and the members of an object are sorted by length and then by bytes.
struct JSONBText {
  private struct Member {
    /// It lies in the request.
    let name: UnsafeRawBufferPointer
    /// Where the name and the value have been written.
    let output: Range<Int>

    func precedes(_ other: Member) -> Bool {
      name.count == other.name.count ? name.order(other.name) < 0 : name.count < other.name.count
    }
  }

  /// The members of all open objects.
  private var members: [Member] = []
  private var buffer: [UInt8] = []

  /// The first byte of a cell.
  static var version: UInt8 { 1 }
  private static var depthMax: Int { 16 }
  private static var numberBytesMax: Int { 64 }

  /// Consumes a value. Returns false if it is invalid or unusual, and may then have appended some bytes.
  mutating func appendCell(_ scanner: inout JSONScanner, to out: inout [UInt8]) -> Bool {
    if !members.isEmpty { members = [] }
    out.append(Self.version)
    return (try? appendValue(&scanner, depth: 0, to: &out)) ?? false
  }

  private mutating func appendValue(_ scanner: inout JSONScanner, depth: Int, to out: inout [UInt8]) throws(JSONError)
    -> Bool
  {
    guard depth <= Self.depthMax else { return false }
    if scanner.take(UInt8(ascii: "{")) { return try appendObject(&scanner, depth: depth, to: &out) }
    if scanner.take(UInt8(ascii: "[")) { return try appendArray(&scanner, depth: depth, to: &out) }
    let start = scanner.offset
    switch scanner.peek() {
    case UInt8(ascii: "t"): try scanner.word("true")
    case UInt8(ascii: "f"): try scanner.word("false")
    case UInt8(ascii: "n"): try scanner.word("null")
    case UInt8(ascii: "\""):
      let string = try scanner.string()
      guard string.hasEscapes else { break }
      buffer.removeAll(keepingCapacity: true)
      scanner.unescape(string, to: &buffer)
      buffer.withBytes { appendJSONString($0, to: &out) }
      return !buffer.contains(0)
    default: guard Self.isCanonical(number: scanner.slice(try scanner.number())) else { return false }
    }
    out.appendBytes(scanner.bytes.part(start, scanner.offset - start))
    return true
  }

  /// `numeric` has neither an exponent nor a negative zero.
  private static func isCanonical(number text: UnsafeRawBufferPointer) -> Bool {
    text.count <= numberBytesMax && text.allSatisfy { $0 <= UInt8(ascii: "9") }
      && (text[0] != UInt8(ascii: "-") || text.contains { $0 > UInt8(ascii: "0") })
  }

  private mutating func appendArray(_ scanner: inout JSONScanner, depth: Int, to out: inout [UInt8]) throws(JSONError)
    -> Bool
  {
    out.append(UInt8(ascii: "["))
    let start = out.count
    var isFirst = true
    while try scanner.another(first: &isFirst, close: UInt8(ascii: "]")) {
      if out.count > start { append(", ", to: &out) }
      guard try appendValue(&scanner, depth: depth + 1, to: &out) else { return false }
    }
    out.append(UInt8(ascii: "]"))
    return true
  }

  private mutating func appendObject(_ scanner: inout JSONScanner, depth: Int, to out: inout [UInt8]) throws(JSONError)
    -> Bool
  {
    out.append(UInt8(ascii: "{"))
    let first = members.count
    var isFirst = true
    while try scanner.another(first: &isFirst, close: UInt8(ascii: "}")) {
      if members.count > first { append(", ", to: &out) }
      let start = out.count
      let name = try scanner.string()
      try scanner.expect(UInt8(ascii: ":"))
      out.appendBytes(scanner.bytes.part(name.start - 1, name.count + 2))
      append(": ", to: &out)
      guard !name.hasEscapes, try appendValue(&scanner, depth: depth + 1, to: &out) else { return false }
      members.append(Member(name: scanner.slice(name), output: start..<out.count))
    }
    if !areAscending(from: first) {
      sortMembers(from: first, in: &out)
      // Otherwise a name is repeated.
      guard areAscending(from: first) else { return false }
    }
    members.removeLast(members.count - first)
    out.append(UInt8(ascii: "}"))
    return true
  }

  private func areAscending(from first: Int) -> Bool {
    (first..<members.count).dropFirst().allSatisfy { members[$0 - 1].precedes(members[$0]) }
  }

  private mutating func sortMembers(from first: Int, in out: inout [UInt8]) {
    let start = members[first].output.lowerBound
    members.withUnsafeMutableBufferPointer { all in
      var own = UnsafeMutableBufferPointer(rebasing: all[first...])
      own.sort { $0.precedes($1) }
    }
    buffer.removeAll(keepingCapacity: true)
    for index in first..<members.count {
      let range = members[index].output
      if index > first { append(", ", to: &buffer) }
      out.withBytes { buffer.appendBytes($0.part(range.lowerBound, range.count)) }
    }
    out.replaceSubrange(start..., with: buffer)
  }

  /// Appends stored JSON without its white space. Returns false if it is nested too deeply for a `json` value of the row API.
  static func appendCompact(_ text: UnsafeRawBufferPointer, to out: inout [UInt8]) -> Bool {
    let depthMax = jsonDepthMax
    var depth = 0
    out.appendFields(bytesMax: text.count) { target in
      var fields = target
      var offset = 0
      while offset < text.count, depth < depthMax {
        let byte = text[offset]
        if byte == UInt8(ascii: "\"") {
          let end = endOfString(at: offset, in: text)
          fields.writeBytes(text.part(offset, end &- offset))
          offset = end
          continue
        }
        // Brackets and braces differ in one bit.
        if byte | 0x20 == UInt8(ascii: "{") { depth &+= 1 } else if byte | 0x20 == UInt8(ascii: "}") { depth &-= 1 }
        if byte > UInt8(ascii: " ") { fields.write(byte) }
        offset &+= 1
      }
      target = fields
    }
    return depth == 0
  }

  /// Returns the offset after the closing quote.
  @inline(__always) private static func endOfString(at start: Int, in text: UnsafeRawBufferPointer) -> Int {
    var offset = start &+ 1
    while offset < text.count {
      offset = text.firstOffset(from: offset, to: text.count) {
        ($0 .== SIMD16(repeating: UInt8(ascii: "\""))) .| ($0 .== SIMD16(repeating: UInt8(ascii: "\\")))
      }
      if offset < text.count, text[offset] == UInt8(ascii: "\"") { return offset &+ 1 }
      offset &+= 2
    }
    return text.count
  }
}
