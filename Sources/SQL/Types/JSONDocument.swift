import FSEncoding

/// A parsed `json` value, which keeps the original text of each of its parts.
struct JSONDocument {
  indirect enum Content {
    case null
    case bool(Bool)
    case number
    case string([UInt8])
    case array([JSONDocument])
    /// The members in their original order, with duplicates.
    case object([(key: [UInt8], value: JSONDocument)])
  }

  let content: Content
  let text: ArraySlice<UInt8>

  private init(_ content: Content, _ text: ArraySlice<UInt8>) { (self.content, self.text) = (content, text) }

  /// Throws 22P02 if the text is not JSON (RFC 8259). Unless `decodesStrings`, escapes need not be valid characters.
  init(_ text: [UInt8], decodesStrings: Bool = true) throws {
    var parser = Parser(scanner: TextScanner(text), decodesStrings: decodesStrings)
    self = try parser.value(depth: 0)
    parser.scanner.skipSpaces()
    guard parser.scanner.isAtEnd else { throw parser.error("end of input") }
  }

  /// The result of `->>`: a string without its quotes, or null for JSON's null.
  var unquoted: Datum {
    switch content {
    case .null: .null
    case .string(let string): .bytes(string)
    default: .bytes(Array(text))
    }
  }

  /// The document without white space, and without the members of objects whose value is null.
  var textWithoutNullMembers: [UInt8] {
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

  subscript(key key: [UInt8]) -> JSONDocument? {
    if case .object(let members) = content { members.last { $0.key == key }?.value } else { nil }
  }

  /// A negative index counts from the end.
  subscript(index index: Int) -> JSONDocument? {
    if case .array(let elements) = content { elements.element(wrapping: index) } else { nil }
  }

  private struct Parser {
    var scanner: TextScanner
    let decodesStrings: Bool
    var count = 0

    func error(_ expected: String) -> SQLError {
      let detail =
        scanner.isAtEnd ? "The input string ended unexpectedly." : "Expected \(expected) at byte \(scanner.offset + 1)."
      return SQLError(.invalidTextRepresentation, "invalid input syntax for type json", detail: detail)
    }

    private mutating func skipSpaces() { _ = scanner.take { $0 == 0x20 || $0 == 9 || $0 == 10 || $0 == 13 } }

    private mutating func take(_ character: Unicode.Scalar) -> Bool {
      skipSpaces()
      return scanner.take(character)
    }

    mutating func value(depth: Int) throws -> JSONDocument {
      guard depth < SQLLimits.depthMax else { throw SQLError.tooComplex }
      try StackGuard.check()
      count += 1
      try SQLLimits.checkArrayLength(count)
      skipSpaces()
      let start = scanner.offset
      let content: Content
      if scanner.take("{") {
        content = .object(
          try list(until: "}") { parser in
            parser.skipSpaces()
            let key = try parser.string()
            guard parser.take(":") else { throw parser.error("\":\"") }
            return (key, try parser.value(depth: depth + 1))
          })
      } else if scanner.take("[") {
        content = .array(try list(until: "]") { try $0.value(depth: depth + 1) })
      } else {
        content = try scalar()
      }
      return JSONDocument(content, scanner.text[start..<scanner.offset])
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
      if scanner.next.is("\"") { return .string(try string()) }
      let start = scanner.offset
      switch String(utf8: scanner.take(while: \.isLetter)) {
      case "null": return .null
      case "true": return .bool(true)
      case "false": return .bool(false)
      default: scanner.offset = start
      }
      _ = scanner.take("-")
      var isValid = scanner.take("0") || !scanner.take(while: \.isDigit).isEmpty
      if isValid, scanner.take(".") { isValid = !scanner.take(while: \.isDigit).isEmpty }
      if isValid, scanner.take("e") || scanner.take("E") {
        _ = scanner.takeSign()
        isValid = !scanner.take(while: \.isDigit).isEmpty
      }
      guard isValid else { throw error("a JSON value") }
      return .number
    }

    private mutating func string() throws -> [UInt8] {
      guard scanner.take("\"") else { throw error("a string") }
      var out: [UInt8] = []
      while true {
        out += scanner.take { $0 >= 0x20 && !$0.is("\"") && !$0.is("\\") }
        if scanner.take("\"") { return out }
        guard scanner.take("\\") else { throw error("an escaped control character") }
        if scanner.take("u") {
          out += try unicodeEscape()
        } else {
          guard let index = Array("\"\\/bfnrt".utf8).firstIndex(of: scanner.next) else {
            throw error("an escape sequence")
          }
          out.append([0x22, 0x5C, 0x2F, 8, 12, 10, 13, 9][index])
          scanner.offset += 1
        }
      }
    }

    private mutating func unicodeEscape() throws -> [UInt8] {
      var code = try codeUnit()
      guard decodesStrings else { return [] }
      if (0xD800..<0xDC00).contains(code), scanner.take("\\"), scanner.take("u"), case let low = try codeUnit(),
        (0xDC00..<0xE000).contains(low)
      {
        code = 0x10000 + (code - 0xD800) << 10 + (low - 0xDC00)
      }
      guard code != 0 else {
        throw SQLError(
          .untranslatableCharacter, "unsupported Unicode escape sequence",
          detail: "\\u0000 cannot be converted to text.")
      }
      guard let scalar = Unicode.Scalar(code) else { throw error("a pair of surrogates") }
      return [UInt8](scalars: [scalar])
    }

    private mutating func codeUnit() throws -> UInt32 {
      var code: UInt32 = 0
      for _ in 0..<4 {
        guard let digit = Hex.value(scanner.next) else { throw error("four hexadecimal digits") }
        (code, scanner.offset) = (code << 4 | UInt32(digit), scanner.offset + 1)
      }
      return code
    }
  }
}

extension Array {
  /// Returns the position of an index that counts from the end if it is negative, or nil if it is out of range.
  func position(wrapping index: Int) -> Int? {
    let position = index < 0 ? index + count : index
    return indices.contains(position) ? position : nil
  }

  func element(wrapping index: Int) -> Element? { position(wrapping: index).map { self[$0] } }
}

extension Array where Element == UInt8 {
  package mutating func append(jsonString text: [UInt8]) {
    append("\"")
    for byte in text {
      switch byte {
      case "\"", "\\": self += [0x5C, byte]
      case 8, 9, 10, 12, 13: self += [0x5C, Array("btn.fr".utf8)[Int(byte) - 8]]
      case ..<0x20: append("\\u00" + Hex.encode([byte]))
      default: append(byte)
      }
    }
    append("\"")
  }
}
