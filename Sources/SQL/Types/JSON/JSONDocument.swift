import FSEncoding

/// A parsed `json` value, which keeps the original text of each of its parts.
package struct JSONDocument {
  package indirect enum Content {
    case null
    case bool(Bool)
    case number
    case string([UInt8])
    case array([JSONDocument])
    /// The members in their original order, with duplicates.
    case object([(key: [UInt8], value: JSONDocument)])
  }

  package let content: Content
  package let text: ArraySlice<UInt8>

  static let unsupportedNUL = SQLError(
    .untranslatableCharacter, "unsupported Unicode escape sequence", detail: "\\u0000 cannot be converted to text.")

  private init(_ content: Content, _ text: ArraySlice<UInt8>) {
    self.content = content
    self.text = text
  }

  /// Throws 22P02 if the text is not JSON (RFC 8259). Unless `decodesStrings`, escapes need not be valid characters.
  package init(_ text: [UInt8], decodesStrings: Bool = true) throws {
    self = try text.withUnsafeBytes { bytes in
      var parser = Parser(text: text, scanner: JSONScanner(bytes), decodesStrings: decodesStrings)
      return try parser.document()
    }
  }

  /// The result of `->>`: a string without its quotes, or null for JSON's null.
  package var unquoted: Datum {
    switch content {
    case .null: .null
    case .string(let string): .bytes(string)
    default: .bytes(Array(text))
    }
  }

  /// The document without white space, and without the members of objects whose value is null.
  package var textWithoutNullMembers: [UInt8] {
    var out: [UInt8] = []
    appendWithoutNullMembers(to: &out)
    return out
  }

  private func appendWithoutNullMembers(to out: inout [UInt8]) {
    let start = out.count
    switch content {
    case .string(let string): out.append(jsonString: string)
    case .array(let elements):
      out.append("[")
      for element in elements {
        if out.count > start + 1 { out.append(",") }
        element.appendWithoutNullMembers(to: &out)
      }
      out.append("]")
    case .object(let members):
      out.append("{")
      for (key, value) in members {
        if case .null = value.content { continue }
        if out.count > start + 1 { out.append(",") }
        out.append(jsonString: key)
        out.append(":")
        value.appendWithoutNullMembers(to: &out)
      }
      out.append("}")
    default: out += text
    }
  }

  package subscript(key key: [UInt8]) -> JSONDocument? {
    if case .object(let members) = content { members.last { $0.key == key }?.value } else { nil }
  }

  /// A negative index counts from the end.
  package subscript(index index: Int) -> JSONDocument? {
    if case .array(let elements) = content { elements.element(wrapping: index) } else { nil }
  }

  /// Builds the tree from the tokens of a `JSONScanner`, and applies SQL's limits, errors and rules for `\u` escapes.
  private struct Parser {
    /// The bytes that `scanner` reads.
    let text: [UInt8]
    var scanner: JSONScanner
    let decodesStrings: Bool
    var count = 0

    /// An estimate of the memory of each value in the document.
    private static var valueBytes: Int { 256 }
    private static var valuesBetweenChecks: Int { 4_096 }

    mutating func document() throws -> JSONDocument {
      let document = try value(depth: 0)
      // Unlike between tokens, a form feed and a vertical tab are white space here.
      if let extra = text[scanner.offset...].firstIndex(where: { !$0.isSpace }) {
        throw error("end of input", at: extra)
      }
      return document
    }

    /// The next byte, or 0 at the end.
    private var next: UInt8 { scanner.offset < text.count ? text[scanner.offset] : 0 }

    private func error(_ expected: String, at offset: Int? = nil) -> SQLError {
      let offset = offset ?? scanner.offset
      let detail =
        offset == text.count ? "The input string ended unexpectedly." : "Expected \(expected) at byte \(offset + 1)."
      return SQLError(.invalidTextRepresentation, "invalid input syntax for type json", detail: detail)
    }

    private mutating func take(_ character: Unicode.Scalar) -> Bool { scanner.take(UInt8(ascii: character)) }

    private mutating func value(depth: Int) throws -> JSONDocument {
      guard depth < SQLLimits.depthMax else { throw SQLError.tooComplex }
      try StackGuard.check()
      count += 1
      if count % Self.valuesBetweenChecks == 0 { try SQLLimits.checkMemory(count * Self.valueBytes) }
      scanner.skipSpace()
      let start = scanner.offset
      let content: Content
      if take("{") {
        content = .object(
          try list(until: "}") { parser in
            let key = try parser.string()
            guard parser.take(":") else { throw parser.error("\":\"") }
            return (key, try parser.value(depth: depth + 1))
          })
      } else if take("[") {
        content = .array(try list(until: "]") { try $0.value(depth: depth + 1) })
      } else {
        content = try scalar()
      }
      return JSONDocument(content, text[start..<scanner.offset])
    }

    private mutating func list<Item>(until end: Unicode.Scalar, _ item: (inout Parser) throws -> Item) throws -> [Item]
    {
      var items: [Item] = []
      guard !take(end) else { return items }
      repeat { items.append(try item(&self)) } while take(",")
      guard take(end) else { throw error("\",\" or \"\(end)\"") }
      return items
    }

    private mutating func scalar() throws -> Content {
      switch next {
      case UInt8(ascii: "\""): return .string(try string())
      case UInt8(ascii: "n"): return try literal("null", as: .null)
      case UInt8(ascii: "t"): return try literal("true", as: .bool(true))
      case UInt8(ascii: "f"): return try literal("false", as: .bool(false))
      default:
        // The scanner stops at a digit only after a leading zero. The caller reports that digit as the next token.
        guard (try? scanner.number()) != nil || next.isDigit else { throw error("a JSON value") }
        return .number
      }
    }

    private mutating func literal(_ word: StaticString, as content: Content) throws -> Content {
      let start = scanner.offset
      guard (try? scanner.word(word)) != nil, !next.isLetter else { throw error("a JSON value", at: start) }
      return content
    }

    private mutating func string() throws -> [UInt8] {
      guard take("\"") else { throw error("a string") }
      var out: [UInt8] = []
      while try decodeString(to: &out) == .unicodeEscape { out += try unicodeEscape() }
      return out
    }

    private mutating func decodeString(to out: inout [UInt8]) throws -> JSONScanner.StringStop {
      do {
        return try scanner.decodeString(to: &out)
      } catch let fault {
        throw error(fault.kind == .badEscape ? "an escape sequence" : "an escaped control character")
      }
    }

    private mutating func unicodeEscape() throws -> [UInt8] {
      var code = try codeUnit()
      guard decodesStrings else { return [] }
      if (0xD800..<0xDC00).contains(code), scanner.takeHere(UInt8(ascii: "\\")), scanner.takeHere(UInt8(ascii: "u")),
        case let low = try codeUnit(), (0xDC00..<0xE000).contains(low)
      {
        code = 0x10000 + (code - 0xD800) << 10 + (low - 0xDC00)
      }
      guard code != 0 else { throw JSONDocument.unsupportedNUL }
      guard let scalar = Unicode.Scalar(code) else { throw error("a pair of surrogates") }
      return [UInt8](scalars: [scalar])
    }

    private mutating func codeUnit() throws -> UInt32 {
      guard let unit = try? scanner.codeUnit() else { throw error("four hexadecimal digits") }
      return unit
    }
  }
}

extension Array {
  /// Returns the position of an index that counts from the end if it is negative, or nil if it is out of range.
  @inlinable package func position(wrapping index: Int) -> Int? {
    let position = index < 0 ? index + count : index
    return indices.contains(position) ? position : nil
  }

  @inlinable package func element(wrapping index: Int) -> Element? { position(wrapping: index).map { self[$0] } }
}

extension Array where Element == UInt8 {
  package mutating func append(jsonString text: [UInt8]) {
    text.withUnsafeBytes { appendJSONString($0, to: &self) }
  }
}
