import FSEncoding

@testable import FSLane
@testable import FSNode

extension PayloadEnvelope {
  /// Returns the encoding that precedes the messages of a payload.
  func encoded() -> [UInt8] {
    var writer = ByteWriter()
    Self.reserve(in: &writer)
    patch(into: &writer)
    return writer.bytes
  }
}
