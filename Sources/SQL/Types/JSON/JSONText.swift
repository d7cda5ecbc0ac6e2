import FSEncoding

/// Reads the text of a `json` value without building its `JSONDocument`. Unusual texts are left to that parser.
package enum JSONText {
  /// Throws 22P02 unless the text is JSON.
  static func validate(_ text: [UInt8]) throws {
    let isValid = text.withBytes { bytes in
      var scanner = JSONScanner(bytes)
      return (try? skipValidated(&scanner, levels: SQLLimits.depthMax)) != nil && (try? scanner.expectEnd()) != nil
    }
    if !isValid { _ = try JSONDocument(text, decodesStrings: false) }
  }

  /// Whether no object has two members with the same key. Throws 22P02 or 22P05 unless the text is JSON with valid escapes.
  package static func hasUniqueKeys(_ text: [UInt8]) throws -> Bool { hasUniqueKeys(try JSONDocument(text)) }

  private static func hasUniqueKeys(_ document: JSONDocument) -> Bool {
    switch document.content {
    case .array(let elements): elements.allSatisfy { hasUniqueKeys($0) }
    case .object(let members):
      Set(members.lazy.map { $0.key }).count == members.count && members.allSatisfy { hasUniqueKeys($0.value) }
    case .null, .bool, .number, .string: true
    }
  }

  private static func skipValidated(_ scanner: inout JSONScanner, levels: Int) throws(JSONError) {
    guard levels > 0 else { throw scanner.fault(.unexpected) }
    let first = scanner.peek()
    switch first {
    case UInt8(ascii: "\""): _ = try scanner.string()
    case UInt8(ascii: "n"): try scanner.word("null")
    case UInt8(ascii: "t"): try scanner.word("true")
    case UInt8(ascii: "f"): try scanner.word("false")
    case UInt8(ascii: "{"), UInt8(ascii: "["):
      try scanner.expect(first)
      var isFirst = true
      while try scanner.another(first: &isFirst, close: first.is("{") ? UInt8(ascii: "}") : UInt8(ascii: "]")) {
        if first.is("{") {
          _ = try scanner.string()
          try scanner.expect(UInt8(ascii: ":"))
        }
        try skipValidated(&scanner, levels: levels - 1)
      }
    default: _ = try scanner.number()
    }
  }

  /// Returns the text of the last member with this key, or nil if there is none. Throws if a string has an invalid escape.
  package static func member(_ key: [UInt8], of text: [UInt8]) throws -> [UInt8]? {
    do {
      return try withBytes(key, text) { key, text in try find(key, in: text).map { [UInt8](copying: $0) } }
    } catch {
      return try JSONDocument(text)[key: key].map { Array($0.text) }
    }
  }

  /// Throws unless the text is an object whose keys have no escapes, and whose strings are all valid text.
  private static func find(_ key: UnsafeRawBufferPointer, in text: UnsafeRawBufferPointer) throws
    -> UnsafeRawBufferPointer?
  {
    var scanner = JSONScanner(text)
    guard !text.contains(text: "\\u0000") else { throw scanner.fault(.badEscape) }
    try scanner.expect(UInt8(ascii: "{"))
    var found: UnsafeRawBufferPointer?
    var isFirst = true
    while try scanner.another(first: &isFirst, close: UInt8(ascii: "}")) {
      let name = try scanner.string()
      guard !name.hasEscapes else { throw scanner.fault(.badEscape) }
      try scanner.expect(UInt8(ascii: ":"))
      let value = try scanner.skipValue()
      if scanner.slice(name).equals(key) { found = text.part(value.lowerBound, value.count) }
    }
    return found
  }
}
