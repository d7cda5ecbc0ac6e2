import FSEncoding

/// The grammar of single lines of an HTTP/1.1 request (RFC 9112 and RFC 9110).
///
/// Every function takes a line without its CR LF that contains no control character except HTAB. Results point into that line.
enum HTTP1Grammar {
  typealias Bytes = UnsafeRawBufferPointer

  struct RequestLine {
    var method: Bytes
    /// The path and query. The scheme and authority of an absolute target are removed, which can leave an empty path.
    var target: Bytes
    var isHTTP10: Bool
  }

  /// Parses `method SP request-target SP HTTP-version` (RFC 9112, section 3).
  static func requestLine(_ line: Bytes) throws(HTTP1SyntaxError) -> RequestLine {
    guard let first = line.firstIndex(of: space), let last = line.lastIndex(of: space), first + 1 < last else {
      throw .requestLine
    }
    let (method, target) = (Bytes(rebasing: line[..<first]), Bytes(rebasing: line[(first + 1)..<last]))
    let version = line[(last + 1)...]
    guard isToken(method), !target.contains(where: isBlank), version.starts(with: "HTTP/".utf8) else {
      throw .requestLine
    }
    guard version.count == 8, version.starts(with: "HTTP/1.".utf8), let minor = version.last, isDigit(minor) else {
      throw .version
    }
    return RequestLine(method: method, target: try path(of: target), isHTTP10: minor == UInt8(ascii: "0"))
  }

  private static func path(of target: Bytes) throws(HTTP1SyntaxError) -> Bytes {
    if target[0] == UInt8(ascii: "/") || target.equalsIgnoringCase("*") { return target }
    let rest: Slice<Bytes>
    if Bytes(rebasing: target.prefix(7)).equalsIgnoringCase("http://") {
      rest = target.dropFirst(7)
    } else if Bytes(rebasing: target.prefix(8)).equalsIgnoringCase("https://") {
      rest = target.dropFirst(8)
    } else {
      throw .requestLine
    }
    let authority = rest.prefix { $0 != UInt8(ascii: "/") && $0 != UInt8(ascii: "?") }
    guard !authority.isEmpty, isHost(Bytes(rebasing: authority)) else { throw .requestLine }
    return Bytes(rebasing: rest.dropFirst(authority.count))
  }

  /// Parses `field-name ":" OWS field-value OWS` (RFC 9112, section 5). The line is not empty.
  static func field(_ line: Bytes) throws(HTTP1SyntaxError) -> (name: Bytes, value: Bytes) {
    guard !isBlank(line[0]) else { throw .foldedField }
    guard let colon = line.firstIndex(of: UInt8(ascii: ":")), isToken(line[..<colon]) else { throw .fieldName }
    return (Bytes(rebasing: line[..<colon]), trimmed(line[(colon + 1)...]))
  }

  /// Parses `chunk-size [ chunk-ext ]` (RFC 9112, section 7.1). Extensions are validated and ignored.
  static func chunkSize(_ line: Bytes) throws(HTTP1SyntaxError) -> UInt64 {
    var size: UInt64 = 0
    var rest = line[...]
    while let digit = rest.first.flatMap(Hex.value) {
      guard size >> 56 == 0 else { throw .chunk }
      size = size << 4 | UInt64(digit)
      rest = rest.dropFirst()
    }
    guard rest.count < line.count else { throw .chunk }
    while !rest.isEmpty {
      rest = rest.drop(while: isBlank)
      guard rest.popFirst() == UInt8(ascii: ";") else { throw .chunk }
      rest = try skipToken(rest.drop(while: isBlank))
      guard rest.first(where: { !isBlank($0) }) == UInt8(ascii: "=") else { continue }
      rest = rest.drop(while: isBlank).dropFirst().drop(while: isBlank)
      rest = try rest.first == quote ? skipQuoted(rest) : skipToken(rest)
    }
    return size
  }

  private static func skipToken(_ text: Slice<Bytes>) throws(HTTP1SyntaxError) -> Slice<Bytes> {
    let rest = text.drop(while: isTokenCharacter)
    guard rest.count < text.count else { throw .chunk }
    return rest
  }

  private static func skipQuoted(_ text: Slice<Bytes>) throws(HTTP1SyntaxError) -> Slice<Bytes> {
    var rest = text.dropFirst()
    while let byte = rest.popFirst() {
      if byte == quote { return rest }
      if byte == UInt8(ascii: "\\") { rest = rest.dropFirst() }
    }
    throw .chunk
  }

  /// True if the comma-separated `list` has the member `token`, in any case.
  static func list(_ list: Bytes, contains token: StaticString) -> Bool {
    list.split(separator: UInt8(ascii: ",")).contains { trimmed($0).equalsIgnoringCase(token) }
  }

  /// True if `text` has only the characters of a host and port (RFC 3986, section 3.2.2).
  static func isHost(_ text: Bytes) -> Bool {
    text.allSatisfy { isAlphanumeric($0) || ".:-_[]~%!$&'()*+,;=".utf8.contains($0) }
  }

  private static let space = UInt8(ascii: " ")
  private static let quote = UInt8(ascii: "\"")

  private static func trimmed(_ text: Slice<Bytes>) -> Bytes {
    var text = text.drop(while: isBlank)
    while let last = text.last, isBlank(last) { text = text.dropLast() }
    return Bytes(rebasing: text)
  }

  private static func isToken(_ text: some Collection<UInt8>) -> Bool {
    !text.isEmpty && text.allSatisfy(isTokenCharacter)
  }

  private static func isTokenCharacter(_ byte: UInt8) -> Bool {
    isAlphanumeric(byte) || byte == UInt8(ascii: "-") || "!#$%&'*+.^_`|~".utf8.contains(byte)
  }

  private static func isBlank(_ byte: UInt8) -> Bool { byte == space || byte == UInt8(ascii: "\t") }
  private static func isDigit(_ byte: UInt8) -> Bool { byte &- UInt8(ascii: "0") < 10 }
  private static func isAlphanumeric(_ byte: UInt8) -> Bool { isDigit(byte) || (byte | 0x20) &- UInt8(ascii: "a") < 26 }
}
