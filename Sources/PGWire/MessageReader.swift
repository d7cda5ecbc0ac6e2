import FSEncoding
import FSSQLTypes

/// Reads the fields of one message from a client. All methods throw 08P01 if the message is malformed.
struct MessageReader {
  private var rest: ArraySlice<UInt8>

  static let malformed = SQLError(.protocolViolation, "invalid message format")

  init(_ body: ArraySlice<UInt8>) { rest = body }

  var isAtEnd: Bool { rest.isEmpty }

  mutating func bytes(_ count: Int) throws -> ArraySlice<UInt8> {
    guard count >= 0, count <= rest.count else { throw Self.malformed }
    defer { rest = rest.dropFirst(count) }
    return rest.prefix(count)
  }

  mutating func number<Number: FixedWidthInteger>(_: Number.Type = Number.self) throws -> Number {
    try bytes(MemoryLayout<Number>.size).withUnsafeBytes { $0.bigEndian(0) }
  }

  /// Reads up to a zero byte.
  mutating func terminated() throws -> [UInt8] {
    guard let end = rest.firstIndex(of: 0) else { throw Self.malformed }
    return Array(try bytes(end - rest.startIndex + 1).dropLast())
  }

  mutating func string() throws -> String { String(utf8: try terminated().validatedText()) }

  /// Reads the name of a statement or a portal, of which 63 bytes count.
  mutating func name() throws -> String { String(utf8: try terminated().prefix(63)) }

  /// Reads a 16-bit count and that many items.
  mutating func list<Item>(_ item: (inout MessageReader) throws -> Item) throws -> [Item] {
    try (0..<number(UInt16.self)).map { _ in try item(&self) }
  }

  /// Returns whether each format is binary.
  mutating func formats() throws -> [Bool] {
    try list { reader in
      let code = try reader.number(Int16.self)
      guard code == 0 || code == 1 else { throw SQLError(.invalidParameterValue, "unsupported format code: \(code)") }
      return code == 1
    }
  }

  func finish() throws { guard isAtEnd else { throw Self.malformed } }
}
