import FSAPI
import FSEncoding
import FSPrimitives
import FSTransport

/// gRPC framing on HTTP/2 (grpc/grpc, doc/PROTOCOL-HTTP2.md). Each message is prefixed with a one-byte compression flag
/// and a four-byte big-endian length.
package enum CallFraming {
  static let prefixBytes = 5

  /// A message as it was sent, without its prefix.
  struct Frame {
    let bytes: UnsafeRawBufferPointer
    let isCompressed: Bool
  }

  static func isCall(_ view: RequestView) -> Bool { !view.isHTTP1 && hasCallType(view) }

  /// True if the request is meant as a gRPC call, over whichever version of HTTP it arrived.
  static func hasCallType(_ view: RequestView) -> Bool {
    guard view.method == .post, let type = view.header(.contentType) else { return false }
    return type.equals("application/grpc") || type.starts(with: "application/grpc+")
      || type.starts(with: "application/grpc;")
  }

  static func check(contentType type: UnsafeRawBufferPointer?) throws(Problem) {
    guard let type, type.starts(with: "application/grpc+"), !type.starts(with: "application/grpc+proto") else { return }
    throw Problem(
      .unsupportedType, "Only protobuf messages are supported. Send `application/grpc`, not `\(type.text)`.")
  }

  /// Returns the first message in `body`, or nil if it is incomplete.
  static func first(in body: UnsafeRawBufferPointer) throws(Problem) -> Frame? {
    guard body.count >= prefixBytes else { return nil }
    guard body[0] <= 1 else { throw .malformed("its first byte is neither 0 nor 1") }
    let end = prefixBytes + Int(UInt32(bigEndian: body.loadUnaligned(fromByteOffset: 1, as: UInt32.self)))
    guard end <= body.count else { return nil }
    return Frame(bytes: UnsafeRawBufferPointer(rebasing: body[prefixBytes..<end]), isCompressed: body[0] == 1)
  }

  static func only(in body: UnsafeRawBufferPointer) throws(Problem) -> Frame {
    guard let message = try first(in: body), prefixBytes + message.bytes.count == body.count else {
      throw .malformed("this method takes exactly one complete message")
    }
    return message
  }

  package static func framed(_ message: ProtoWriter) -> [UInt8] {
    var out = ByteWriter(capacity: prefixBytes + message.bytes.count)
    out.write(UInt8(0))
    out.write(UInt32(message.bytes.count).byteSwapped)
    out.writeBytes(message.bytes)
    return out.bytes
  }

  /// Returns the time that `grpc-timeout` allows the node, capped at a year. A tenth, at most 100 ms, is subtracted so
  /// that the client is still waiting when it learns whether its write was executed.
  static func time(timeout text: UnsafeRawBufferPointer) throws(Problem) -> Nanoseconds {
    guard text.count <= 9, let unit = text.last.flatMap({ units[Unicode.Scalar($0)] }),
      let count = UnsafeRawBufferPointer(rebasing: text.dropLast()).decimal
    else { throw Problem(.invalidArgument, "`grpc-timeout` must be up to 8 digits followed by H, M, S, m, u or n.") }
    let time = min(count, yearNanoseconds / unit) * unit
    return Nanoseconds(time - min(time / 10, 100_000_000))
  }

  private static let yearNanoseconds: UInt64 = 31_536_000_000_000_000
  private static let units: [Unicode.Scalar: UInt64] = [
    "H": 3_600_000_000_000, "M": 60_000_000_000, "S": 1_000_000_000, "m": 1_000_000, "u": 1000, "n": 1,
  ]
}
