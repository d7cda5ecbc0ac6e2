/// Answers the requests for encryption with which a PostgreSQL client begins, before any TLS handshake.
struct PostgreSQLPreface {
  enum State {
    case reading
    /// The client has not asked for TLS. It can only cancel a statement; a startup message gets an error.
    case plaintext
    /// The client has sent data after its request, which TLS would not have protected.
    case invalid
    /// The TLS handshake follows.
    case over
  }

  private(set) var state = State.reading
  private var buffered: [UInt8] = []
  private var hasDeclinedGSS = false

  private static let tlsRequest: [UInt8] = [0, 0, 0, 8, 0x04, 0xD2, 0x16, 0x2F]
  private static let gssRequest: [UInt8] = [0, 0, 0, 8, 0x04, 0xD2, 0x16, 0x30]

  /// A client's first message starts with its length, whose first byte is zero. No other protocol starts that way.
  static func matches(_ bytes: UnsafeRawBufferPointer) -> Bool { bytes.first == 0 }

  /// Returns nil if the bytes belong to another protocol, and otherwise those that are not a request for encryption.
  mutating func receive(_ bytes: UnsafeRawBufferPointer, output: OutputBuffer) -> [UInt8]? {
    guard state == .reading else { return Array(bytes) }
    guard !buffered.isEmpty || Self.matches(bytes) else {
      state = .over
      return nil
    }
    buffered += bytes
    guard buffered.count >= Self.tlsRequest.count else { return [] }
    defer { buffered = [] }
    if buffered == Self.tlsRequest {
      output.append("S" as StaticString)
      state = .over
    } else if buffered == Self.gssRequest, !hasDeclinedGSS {
      output.append("N" as StaticString)
      hasDeclinedGSS = true
    } else {
      state = buffered.starts(with: Self.tlsRequest) || buffered.starts(with: Self.gssRequest) ? .invalid : .plaintext
    }
    return buffered
  }
}
