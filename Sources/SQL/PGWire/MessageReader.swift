import FSEncoding
import FSSQLSession
import FSSQLTypes

/// Reads the fields of one message from a client, whose memory it borrows. All methods throw 08P01 if the message is malformed.
struct MessageReader {
  let body: UnsafeRawBufferPointer
  private var offset = 0

  static let malformed = SQLError(.protocolViolation, "invalid message format")
  private static var nameBytesMax: Int { 63 }

  init(_ body: UnsafeRawBufferPointer) { self.body = body }

  /// Building the error here keeps the methods that throw it short.
  @inline(never) private static func makeError() -> any Error { malformed }

  /// Skips bytes, and returns their place in `body`.
  @inline(__always) mutating func range(ofCount count: Int) throws -> Range<Int> {
    guard count >= 0, count <= body.count - offset else { throw Self.makeError() }
    offset += count
    return (offset - count)..<offset
  }

  @inline(__always) mutating func bytes(_ count: Int) throws -> UnsafeRawBufferPointer {
    body.part(try range(ofCount: count).lowerBound, count)
  }

  @inline(__always) mutating func number<Number: FixedWidthInteger>(_: Number.Type = Number.self) throws -> Number {
    body.bigEndian(try range(ofCount: MemoryLayout<Number>.size).lowerBound)
  }

  /// Reads up to a zero byte.
  private mutating func terminatedBytes() throws -> UnsafeRawBufferPointer {
    var end = offset
    while end < body.count, body[end] != 0 { end += 1 }
    let count = end - offset
    return try bytes(count + 1).part(0, count)
  }

  mutating func terminated() throws -> [UInt8] { Array(try terminatedBytes()) }

  mutating func string() throws -> String { String(utf8: try terminated().validatedText()) }

  /// Reads the name of a statement or a portal, of which 63 bytes count.
  @inline(__always) mutating func name() throws -> String {
    // Most portals are unnamed.
    guard offset < body.count, body[offset] == 0 else { return try longerName() }
    offset += 1
    return ""
  }

  private mutating func longerName() throws -> String {
    let bytes = try terminatedBytes()
    return String(decoding: bytes.part(0, min(bytes.count, Self.nameBytesMax)), as: UTF8.self)
  }

  /// Reads the number of items in a list.
  @inline(__always) mutating func count() throws -> Int { Int(try number(UInt16.self)) }

  mutating func formats() throws -> Formats {
    switch try count() {
    case 0: .text
    case 1: try isBinary() ? .binary : .text
    case let count: .each(isBinary: try (0..<count).map { _ in try isBinary() })
    }
  }

  private mutating func isBinary() throws -> Bool {
    let code = try number(Int16.self)
    guard code == 0 || code == 1 else { throw SQLError(.invalidParameterValue, "unsupported format code: \(code)") }
    return code == 1
  }

  func finish() throws { guard offset == body.count else { throw Self.makeError() } }
}
