import Node
import Primitives

/// The fields of one protobuf message (protobuf.dev/programming-guides/encoding). Borrows its bytes. Messages inside it are read
/// when they are asked for, so that no input decides how deep it goes.
struct ProtoMessage {
  enum Payload {
    case varint(UInt64)
    case fixed64(UInt64)
    case sized(UnsafeRawBufferPointer)
    case fixed32(UInt32)
  }

  /// More than a lookup has keys and columns.
  static let fieldsMax = 16_384

  private var fields: [(number: Int, payload: Payload)] = []

  /// One without fields.
  init() {}

  /// Fields with a number above `known` are refused.
  init(_ bytes: UnsafeRawBufferPointer, known: Int = .max) throws(Problem) {
    var reader = ByteReader(bytes)
    while !reader.isAtEnd {
      guard fields.count < Self.fieldsMax else {
        throw Problem(.tooLarge, "A message has at most \(Self.fieldsMax) fields: split it.")
      }
      do throws(DecodeError) { fields.append(try Self.field(&reader)) } catch { throw .malformed(error.message) }
    }
    if let unknown = fields.first(where: { $0.number > known }) { throw .unknownField(unknown.number) }
  }

  private static func field(_ reader: inout ByteReader) throws(DecodeError) -> (Int, Payload) {
    let tag = try reader.readVarint()
    guard tag >= 8, tag <= UInt32.max else { throw .invalid("a field's number out of range") }
    let number = Int(tag >> 3)
    switch tag & 7 {
    case 0: return (number, .varint(try reader.readVarint()))
    case 1: return (number, .fixed64(try reader.read()))
    case 2: return (number, .sized(try reader.readSized(limit: .max)))
    case 5: return (number, .fixed32(try reader.read()))
    default: throw .invalid("a wire type that proto3 does not have")
    }
  }

  /// Which field of a oneof is set: the last one counts.
  func which(_ numbers: ClosedRange<Int>) -> Int? { fields.last { numbers.contains($0.number) }?.number }

  /// Of a message that is one oneof, all that counts.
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

  /// A sint64.
  func signed(_ number: Int) throws(Problem) -> Int64 {
    let zigzag = try unsigned(number)
    return Int64(zigzag >> 1) ^ -Int64(zigzag & 1)
  }

  func double(_ number: Int) throws(Problem) -> Double {
    guard case .fixed64(let bits) = last(number) ?? .fixed64(0) else { throw .wireType(number) }
    return Double(bitPattern: bits)
  }

  /// Of a repeated field of messages, strings or bytes.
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

  /// Most strings are names, and short.
  func strings(_ number: Int, bytesMax: Int = 256) throws(Problem) -> [String] {
    try all(number).map { (bytes) throws(Problem) in
      guard bytes.count <= bytesMax else { throw Problem(.tooLarge, "Field \(number) has at most \(bytesMax) bytes.") }
      guard let text = String(validating: bytes, as: UTF8.self) else { throw .malformed("a string is not UTF-8") }
      return text
    }
  }

  /// Empty when it is not there. One that comes in several pieces is refused, not merged.
  func message(_ number: Int, known: Int = .max) throws(Problem) -> ProtoMessage {
    let pieces = try all(number)
    guard pieces.count <= 1 else { throw .malformed("field \(number) stands there twice") }
    return pieces.isEmpty ? ProtoMessage() : try ProtoMessage(pieces[0], known: known)
  }
}

extension Problem {
  static func malformed(_ what: String) -> Problem {
    Problem(.invalidArgument, "The message is not what filestore.proto describes: \(what).")
  }

  static func unknownField(_ number: Int) -> Problem { .malformed("this version knows no field \(number) there") }

  fileprivate static func wireType(_ number: Int) -> Problem { .malformed("field \(number) has another wire type") }
}
