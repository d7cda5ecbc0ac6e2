/// A JSON syntax error and its position. It is a trivial type because hot paths throw it.
@usableFromInline package struct JSONError: Error, Equatable {
  @usableFromInline package enum Kind: UInt8, Sendable {
    case endsEarly
    case unexpected
    case badNumber
    case badEscape
    case loneSurrogate
    case controlCharacter
    case notUTF8
    case tooDeep
    case duplicateName
    case trailingData
    case notObject
    case notArray
  }

  @usableFromInline package var kind: Kind
  /// Byte offset in the text.
  @usableFromInline package var offset: Int

  @inlinable package init(kind: Kind, offset: Int) { (self.kind, self.offset) = (kind, offset) }

  package var text: String {
    let what =
      switch kind {
      case .endsEarly: "unexpected end of input"
      case .unexpected: "unexpected character"
      case .badNumber: "invalid number"
      case .badEscape: "invalid escape sequence"
      case .loneSurrogate: "unpaired surrogate"
      case .controlCharacter: "unescaped control character"
      case .notUTF8: "invalid UTF-8"
      case .tooDeep: "more than \(jsonDepthMax) levels of nesting"
      case .duplicateName: "duplicate member name"
      case .trailingData: "unexpected text after the value"
      case .notObject: "an object was expected"
      case .notArray: "an array was expected"
      }
    return "not valid JSON at byte \(offset): \(what)"
  }
}
