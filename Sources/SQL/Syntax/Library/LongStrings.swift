import FSSQLTypes
import Glibc

/// The long string constants of a query, which are kept away from libpg_query.
///
/// The library holds five copies of a constant at once. It therefore gets a text in which each long one is replaced by a short
/// marker and padded with spaces, so that all locations stay the same. The markers in its tree are then replaced by the
/// contents. A marker is the constant's number between two bytes FF, which valid UTF-8 never contains.
package struct LongStrings {
  struct Constant {
    enum Quoting {
      /// A doubled quote stands for one.
      case standard
      /// The same, and a backslash precedes one of `escapes`.
      case escaped
      case dollar
    }

    /// The whole token, and what is between its quotes.
    let token: Range<Int>
    let contents: Range<Int>
    let quoting: Quoting
  }

  private let text: [UInt8]
  private let constants: [Constant]

  /// A shorter constant is left to the library.
  package static let bytesMin = 64 << 10
  private static let mark: UInt8 = 0xFF

  package init(in text: [UInt8]) {
    self.init(text, constants: text.count < Self.bytesMin ? [] : NestingEstimate(text).longStrings)
  }

  init(_ text: [UInt8], constants: [Constant]) {
    self.text = text
    self.constants = constants
  }

  /// The size of all constants in the text.
  package var byteCount: Int { constants.reduce(0) { $0 + $1.token.count } }

  /// Returns the byte that a backslash and this one stand for. Nil for the escapes that only the library handles.
  static func unescaped(_ byte: UInt8) -> UInt8? {
    switch byte {
    case "\\", "'", "\"": byte
    case "n": 10
    case "r": 13
    case "t": 9
    default: nil
    }
  }

  /// The text with an empty string in place of each constant.
  package var abbreviatedText: [UInt8] {
    guard !constants.isEmpty else { return text }
    var out: [UInt8] = []
    var start = 0
    for constant in constants {
      out += text[start..<constant.token.lowerBound]
      out += "''".utf8
      start = constant.token.upperBound
    }
    return out + text[start...]
  }

  /// The text for the library, which ends with a zero. The original text must be valid UTF-8.
  var markedText: [UInt8] {
    var marked: [UInt8] = []
    marked.reserveCapacity(text.count + 1)
    for (number, constant) in constants.enumerated() {
      marked += text[marked.count..<constant.token.lowerBound]
      marked += [UInt8(ascii: "'"), Self.mark]
      marked += String(number).utf8
      marked += [Self.mark, UInt8(ascii: "'")]
      marked += repeatElement(UInt8(ascii: " "), count: constant.token.upperBound - marked.count)
    }
    marked += text[marked.count...]
    marked.append(0)
    return marked
  }

  /// Returns the offset of a character that the library has counted in the marked text. It takes FF for one character.
  func offset(ofCharacter number: Int) -> Int {
    var remaining = number
    var start = 0
    for constant in constants {
      let before = text[start..<constant.token.lowerBound].characterCount
      guard remaining >= before else { break }
      guard remaining >= before + constant.token.count else { return constant.token.lowerBound }
      remaining -= before + constant.token.count
      start = constant.token.upperBound
    }
    return text.offset(ofCharacter: remaining, from: start)
  }

  // MARK: - Restoring

  /// Replaces the markers in all strings of a tree. Throws 53200 or 54000 if the grammar has repeated the
  /// constants too often.
  func restore(in tree: ParseTree) throws {
    guard !constants.isEmpty else { return }
    var repeatedBytes = -byteCount
    try tree.replaceStrings { try restored($0, &repeatedBytes)?.assumingMemoryBound(to: CChar.self) }
  }

  /// Returns a string from `malloc`, or nil if there is no marker. A constant that continues on another line has several parts.
  private func restored(_ string: UnsafePointer<CChar>, _ repeatedBytes: inout Int) throws -> UnsafeMutableRawPointer? {
    guard strchr(string, Int32(Self.mark)) != nil else { return nil }
    let parts = UnsafeRawBufferPointer(start: string, count: strlen(string))
      .split(separator: Self.mark, omittingEmptySubsequences: false)
    // Every other part is the number of a constant.
    let found = try parts.indices.map { index -> Constant? in
      guard index % 2 == 1 else { return nil }
      guard let number = Int(String(utf8: parts[index])), constants.indices.contains(number) else {
        throw SQLError(.characterNotInRepertoire, "invalid byte sequence for encoding \"UTF8\": 0xff")
      }
      return constants[number]
    }
    var capacity = 1
    for (part, constant) in zip(parts, found) { capacity += constant?.contents.count ?? part.count }
    repeatedBytes += capacity
    try SQLLimits.checkMemory(2 * repeatedBytes)
    guard let memory = malloc(capacity) else { preconditionFailure("there is memory for a reserved constant") }
    let out = UnsafeMutableRawBufferPointer(start: memory, count: capacity)
    var count = 0
    for (part, constant) in zip(parts, found) {
      if let constant {
        copy(constant, to: out, count: &count)
      } else {
        UnsafeMutableRawBufferPointer(rebasing: out[count...]).copyBytes(from: part)
        count += part.count
      }
    }
    out[count] = 0
    return memory
  }

  private func copy(_ constant: Constant, to out: UnsafeMutableRawBufferPointer, count: inout Int) {
    var offset = constant.contents.lowerBound
    while offset < constant.contents.upperBound {
      var byte = text[offset]
      if byte.is("'") && constant.quoting != .dollar || byte.is("\\") && constant.quoting == .escaped {
        offset += 1
        byte = Self.unescaped(text[offset]) ?? byte
      }
      out[count] = byte
      count += 1
      offset += 1
    }
  }
}
