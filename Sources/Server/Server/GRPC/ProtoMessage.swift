import FSAPI
import FSEncoding

/// The fields of one protobuf message (protobuf.dev/programming-guides/encoding). Borrows its bytes. Nested messages
/// are parsed on demand, so that input cannot control the recursion depth.
package struct ProtoMessage {
  package enum Payload {
    case varint(UInt64)
    case fixed64(UInt64)
    case sized(UnsafeRawBufferPointer)
    case fixed32(UInt32)
  }

  /// Larger than the maximum number of keys and columns in a lookup.
  static let fieldsMax = 16_384

  private var fields: [(number: Int, payload: Payload)] = []

  /// Creates an empty message.
  init() {}

  /// Parses a message. Field numbers above `known` are rejected.
  init(_ bytes: UnsafeRawBufferPointer, known: Int = .max) throws(Problem) {
    var reader = ByteReader(bytes)
    while !reader.isAtEnd {
      guard fields.count < Self.fieldsMax else {
        throw Problem(.tooLarge, "The message exceeds the limit of \(Self.fieldsMax) fields. Split it.")
      }
      do throws(DecodeError) { fields.append(try Self.field(&reader)) } catch { throw .malformed(error.message) }
    }
    if let unknown = fields.first(where: { $0.number > known }) { throw .unknownField(unknown.number) }
  }

  /// Reads the next field of a message, without allocating.
  package static func field(_ reader: inout ByteReader) throws(DecodeError) -> (number: Int, payload: Payload) {
    let tag = try reader.readVarint()
    guard tag >= 8, tag <= UInt32.max else { throw .invalid("field number out of range") }
    let number = Int(tag >> 3)
    switch tag & 7 {
    case 0: return (number, .varint(try reader.readVarint()))
    case 1: return (number, .fixed64(try reader.read()))
    case 2: return (number, .sized(try reader.readSized(limit: .max)))
    case 5: return (number, .fixed32(try reader.read()))
    default: throw .invalid("unsupported wire type")
    }
  }

  /// Returns which field of a oneof is set. The last one wins.
  func which(_ numbers: ClosedRange<Int>) -> Int? { fields.last { numbers.contains($0.number) }?.number }

  /// The message reduced to its last field, for messages that consist of a single oneof.
  var onlyLast: ProtoMessage {
    var message = ProtoMessage()
    message.fields = fields.last.map { [$0] } ?? []
    return message
  }

  func has(_ number: Int) -> Bool { last(number) != nil }

  private func last(_ number: Int) -> Payload? { fields.last { $0.number == number }?.payload }

  func unsigned(_ number: Int) throws(Problem) -> UInt64 {
    guard case .varint(let value) = last(number) ?? .varint(0) else { throw .wireType(number) }
    return value
  }

  func bool(_ number: Int) throws(Problem) -> Bool { try unsigned(number) != 0 }

  /// Returns a sint64 field.
  func signed(_ number: Int) throws(Problem) -> Int64 {
    let zigzag = try unsigned(number)
    return Int64(zigzag >> 1) ^ -Int64(zigzag & 1)
  }

  func double(_ number: Int) throws(Problem) -> Double {
    guard case .fixed64(let bits) = last(number) ?? .fixed64(0) else { throw .wireType(number) }
    return Double(bitPattern: bits)
  }

  /// Returns the elements of a repeated message, string or bytes field.
  func all(_ number: Int) throws(Problem) -> [UnsafeRawBufferPointer] {
    var all: [UnsafeRawBufferPointer] = []
    for field in fields where field.number == number {
      guard case .sized(let bytes) = field.payload else { throw .wireType(number) }
      all.append(bytes)
    }
    return all
  }

  func bytes(_ number: Int) throws(Problem) -> UnsafeRawBufferPointer {
    try all(number).last ?? UnsafeRawBufferPointer(start: nil, count: 0)
  }

  func string(_ number: Int, bytesMax: Int = 256) throws(Problem) -> String {
    try strings(number, bytesMax: bytesMax).last ?? ""
  }

  /// Returns the elements of a repeated string field. The default limit is small because most strings are names.
  func strings(_ number: Int, bytesMax: Int = 256) throws(Problem) -> [String] {
    try all(number).map { (bytes) throws(Problem) in
      guard bytes.count <= bytesMax else { throw Problem(.tooLarge, "Field \(number) exceeds \(bytesMax) bytes.") }
      guard let text = String(validating: bytes, as: UTF8.self) else { throw .malformed("a string is not UTF-8") }
      return text
    }
  }

  /// Returns a nested message, or an empty one if it is absent. Multiple occurrences are rejected, not merged.
  func message(_ number: Int, known: Int = .max) throws(Problem) -> ProtoMessage {
    let occurrences = try all(number)
    guard occurrences.count <= 1 else { throw .malformed("field \(number) appears twice") }
    return occurrences.isEmpty ? ProtoMessage() : try ProtoMessage(occurrences[0], known: known)
  }
}

extension Problem {
  static func malformed(_ what: String) -> Problem {
    Problem(.invalidArgument, "The message does not match filestore.proto: \(what).")
  }

  static func unknownField(_ number: Int) -> Problem { .malformed("unknown field \(number)") }

  fileprivate static func wireType(_ number: Int) -> Problem { .malformed("field \(number) has the wrong wire type") }
}
