import FSTransport

/// The subset of gRPC over HTTP/2 that unary calls need. See
/// https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md
enum GRPC {
  static let prefixBytes = 5

  /// Returns the prefix of an uncompressed message of the given length.
  static func prefix(_ messageBytes: Int) -> [UInt8] {
    [0] + withUnsafeBytes(of: UInt32(messageBytes).bigEndian) { Array($0) }
  }

  static func frame(_ message: [UInt8]) -> [UInt8] { prefix(message.count) + message }

  /// Why a body is not exactly one message.
  enum Malformed: Error, Equatable, CustomStringConvertible {
    case incomplete
    case compressed
    case trailingBytes

    var description: String {
      switch self {
      case .incomplete: "the message is cut off"
      case .compressed: "the message is compressed"
      case .trailingBytes: "there is more than one message"
      }
    }
  }

  /// Returns the single message in `body`.
  static func message(in body: UnsafeRawBufferPointer) throws(Malformed) -> UnsafeRawBufferPointer {
    guard body.count >= prefixBytes else { throw .incomplete }
    guard body[0] == 0 else { throw .compressed }
    let count = Int(UInt32(bigEndian: body.loadUnaligned(fromByteOffset: 1, as: UInt32.self)))
    guard body.count >= prefixBytes + count else { throw .incomplete }
    guard body.count == prefixBytes + count else { throw .trailingBytes }
    return UnsafeRawBufferPointer(rebasing: body[prefixBytes...])
  }

  /// Returns the message of a successful response: HTTP status 200 and gRPC status 0 in the trailers.
  static func message(of response: ResponseView) throws(UnexpectedResponse) -> UnsafeRawBufferPointer {
    guard response.status == 200 else { throw UnexpectedResponse("HTTP status \(response.status)") }
    guard let status = response.trailer("grpc-status") else {
      // A trailers-only response carries its status in the headers.
      throw UnexpectedResponse(describe(response.header("grpc-status"), response.header("grpc-message")))
    }
    guard status.count == 1, status[0] == 48 else {
      throw UnexpectedResponse(describe(status, response.trailer("grpc-message")))
    }
    do throws(Malformed) { return try message(in: response.body) } catch { throw UnexpectedResponse("\(error)") }
  }

  private static func describe(_ status: UnsafeRawBufferPointer?, _ message: UnsafeRawBufferPointer?) -> String {
    guard let status else { return "missing grpc-status" }
    return "grpc-status \(String(decoding: status, as: UTF8.self))"
      + (message.map { ": " + String(decoding: $0, as: UTF8.self) } ?? "")
  }
}
