/// The unmodified text of one JSON value, parsed lazily one level at a time. It is used to translate responses into
/// other formats, and borrows its bytes.
package struct JSONPart {
  package let text: UnsafeRawBufferPointer

  package init(_ text: UnsafeRawBufferPointer) { self.text = text }

  package var isNull: Bool { text.elementsEqual("null".utf8) }

  /// The object's members in order; empty if the value is not an object.
  package var members: [(name: String, value: JSONPart)] { (try? children(isObject: true)) ?? [] }

  /// The array's elements; empty if the value is not an array.
  package var elements: [JSONPart] { ((try? children(isObject: false)) ?? []).map(\.value) }

  package subscript(name: String) -> JSONPart? { members.first { $0.name == name }?.value }

  package var string: String? {
    var scanner = JSONScanner(text)
    guard scanner.peek() == UInt8(ascii: "\""), let string = try? scanner.string() else { return nil }
    return scanner.text(string)
  }

  /// The value as an unsigned integer, with or without quotes.
  package var unsigned: UInt64? { UInt64(string ?? String(decoding: text, as: UTF8.self)) }

  /// Calls `body` with the unescaped UTF-8 name and the value of each member, without allocating for plain names. Names
  /// and string values are validated; other values are only delimited. Returns an error if the text is
  /// not one object.
  package func forEachMember<Failure: Error>(
    _ body: (UnsafeRawBufferPointer, JSONPart) throws(Failure) -> Void
  ) throws(Failure) -> JSONError? {
    var scanner = JSONScanner(text)
    guard scanner.take(UInt8(ascii: "{")) else { return scanner.fault(.notObject) }
    var first = true
    while true {
      let name: JSONString
      let range: Range<Int>
      do throws(JSONError) {
        guard try scanner.another(first: &first, close: UInt8(ascii: "}")) else {
          try scanner.expectEnd()
          return nil
        }
        name = try scanner.string()
        try scanner.expect(UInt8(ascii: ":"))
        range = try scanner.skipValue()
      } catch { return error }
      let value = JSONPart(text.part(range.lowerBound, range.count))
      if name.hasEscapes {
        var unescaped: [UInt8] = []
        scanner.unescape(name, to: &unescaped)
        try unescaped.withBytes { (name) throws(Failure) in try body(name, value) }
      } else {
        try body(scanner.slice(name), value)
      }
    }
  }

  /// Calls `body` with the unescaped UTF-8 of a string, or with the text of any other value.
  package func withContent<Result, Failure: Error>(
    _ body: (UnsafeRawBufferPointer) throws(Failure) -> Result
  ) throws(Failure) -> Result {
    var scanner = JSONScanner(text)
    guard scanner.peek() == UInt8(ascii: "\""), let string = try? scanner.string() else { return try body(text) }
    guard string.hasEscapes else { return try body(scanner.slice(string)) }
    var unescaped: [UInt8] = []
    scanner.unescape(string, to: &unescaped)
    return try unescaped.withBytes(body)
  }

  private func children(isObject: Bool) throws(JSONError) -> [(name: String, value: JSONPart)] {
    var scanner = JSONScanner(text)
    var children: [(name: String, value: JSONPart)] = []
    var first = true
    try scanner.expect(UInt8(ascii: isObject ? "{" : "["))
    while try scanner.another(first: &first, close: UInt8(ascii: isObject ? "}" : "]")) {
      var name = ""
      if isObject {
        name = scanner.keyword(try scanner.string())
        try scanner.expect(UInt8(ascii: ":"))
      }
      let range = try scanner.skipValue()
      children.append((name, JSONPart(text.part(range.lowerBound, range.count))))
    }
    return children
  }
}
