// Converts scanned tokens to values: unescaped strings and minified copies of whole values.

extension JSONScanner {
  /// Appends the unescaped contents of the string.
  package func unescape(_ string: JSONString, to out: inout [UInt8]) {
    var offset = string.start
    let end = string.start + string.count
    while offset < end {
      if bytes[offset] != UInt8(ascii: "\\") {
        let run = offset
        offset = bytes.firstOffset(from: run, to: end) { $0.equal(to: UInt8(ascii: "\\")) }
        out.appendBytes(bytes.part(run, offset - run))
      } else {
        offset += unescapeOne(at: offset, to: &out)
      }
    }
  }

  /// Decodes one escape sequence, which the scanner has validated, and returns its length.
  private func unescapeOne(at offset: Int, to out: inout [UInt8]) -> Int {
    if let byte = Self.escapedByte(bytes[offset + 1]) {
      out.append(byte)
      return 2
    }
    let unit = unitAt(offset + 2)
    guard unit & 0xFC00 == 0xD800 else {
      appendUTF8(unit, to: &out)
      return 6
    }
    appendUTF8(0x10000 + (unit & 0x3FF) << 10 + unitAt(offset + 8) & 0x3FF, to: &out)
    return 12
  }

  private func unitAt(_ position: Int) -> UInt32 {
    var unit: UInt32 = 0
    for i in 0..<4 { unit = unit << 4 | UInt32(Hex.value(bytes[position + i]) ?? 0) }
    return unit
  }

  /// Validates the next value and appends it to `out` without white space.
  package mutating func minify(to out: inout [UInt8], names: inout NameSet, depth: Int = 0) throws(JSONError) {
    switch peek() {
    case UInt8(ascii: "{"): try minifyObject(to: &out, names: &names, depth: depth)
    case UInt8(ascii: "["): try minifyArray(to: &out, names: &names, depth: depth)
    case UInt8(ascii: "\""): append(try string(), to: &out)
    case UInt8(ascii: "t"): try copyWord("true", to: &out)
    case UInt8(ascii: "f"): try copyWord("false", to: &out)
    case UInt8(ascii: "n"): try copyWord("null", to: &out)
    case UInt8(ascii: "-"), UInt8(ascii: "0")...UInt8(ascii: "9"): out.append(contentsOf: slice(try number()))
    default: throw fault(.unexpected)
    }
  }

  private func append(_ string: JSONString, to out: inout [UInt8]) {
    out.append(contentsOf: UnsafeRawBufferPointer(rebasing: bytes[string.start - 1..<string.start + string.count + 1]))
  }

  private mutating func copyWord(_ text: StaticString, to out: inout [UInt8]) throws(JSONError) {
    try word(text)
    out.append(contentsOf: UnsafeBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
  }

  private mutating func minifyObject(to out: inout [UInt8], names: inout NameSet, depth: Int) throws(JSONError) {
    let opening = offset
    guard depth < jsonDepthMax else { throw fault(.tooDeep) }
    try expect(UInt8(ascii: "{"))
    out.append(UInt8(ascii: "{"))
    let mark = names.begin()
    var first = true
    while try another(first: &first, close: UInt8(ascii: "}")) {
      if out.last != UInt8(ascii: "{") { out.append(UInt8(ascii: ",")) }
      let name = try string()
      names.add(name, of: self)
      append(name, to: &out)
      try expect(UInt8(ascii: ":"))
      out.append(UInt8(ascii: ":"))
      try minify(to: &out, names: &names, depth: depth + 1)
    }
    guard names.end(mark) else { throw JSONError(kind: .duplicateName, offset: opening) }
    out.append(UInt8(ascii: "}"))
  }

  private mutating func minifyArray(to out: inout [UInt8], names: inout NameSet, depth: Int) throws(JSONError) {
    guard depth < jsonDepthMax else { throw fault(.tooDeep) }
    try expect(UInt8(ascii: "["))
    out.append(UInt8(ascii: "["))
    var first = true
    while try another(first: &first, close: UInt8(ascii: "]")) {
      if out.last != UInt8(ascii: "[") { out.append(UInt8(ascii: ",")) }
      try minify(to: &out, names: &names, depth: depth + 1)
    }
    out.append(UInt8(ascii: "]"))
  }
}

/// Appends a Unicode scalar, which must not be a surrogate, as UTF-8.
func appendUTF8(_ scalar: UInt32, to out: inout [UInt8]) {
  func low(_ shift: UInt32) -> UInt8 { UInt8(truncatingIfNeeded: scalar >> shift) & 0x3F | 0x80 }
  switch scalar {
  case ..<0x80: out.append(UInt8(scalar))
  case ..<0x800: out.append(contentsOf: [UInt8(0xC0 | scalar >> 6), low(0)])
  case ..<0x10000: out.append(contentsOf: [UInt8(0xE0 | scalar >> 12), low(6), low(0)])
  default: out.append(contentsOf: [UInt8(0xF0 | scalar >> 18), low(12), low(6), low(0)])
  }
}
