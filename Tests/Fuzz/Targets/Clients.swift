import FSPrimitives

@testable import FSTransport

extension FuzzTarget {
  /// The bytes that a server sends to our HTTP/2 client.
  ///
  ///     kind      1     0 raw bytes, 1 HTTP/2 frames
  ///     chunk     1     the input is received in chunks of this many bytes
  static let http2Client = FuzzTarget(
    "http2-client", memory: MemoryBound(base: 4 << 20, perInputByte: 1024), seeds: { http2ClientSeeds() }
  ) { input in
    var input = input
    let (kind, chunk) = (input.byte() % 2, Int(input.byte()))
    let bytes = kind == 1 ? frame(4, 0, 0) + frames(&input) : input.rest()
    var server = HostileServer()
    for chunk in chunks(bytes, of: chunk) { server.send(Array(chunk)) }
    server.finish()
  }

  private static func http2ClientSeeds() -> [[UInt8]] {
    let ok: [UInt8] = [0x88]
    let trailers = field("fs-cursor", "abc")
    return [
      [1, 0] + described(1, 5, 1, ok), [1, 3] + described(1, 4, 3, ok) + described(0, 1, 3, utf8("{}")),
      [1, 0] + described(1, 4, 5, ok + field("etag", "\"5\"")) + described(0, 0, 5, [1, 2, 3])
        + described(1, 5, 5, trailers),
      [1, 0] + described(3, 0, 1, [0, 0, 0, 7]) + described(7, 0, 0, [0, 0, 0, 1, 0, 0, 0, 0]),
      [1, 0] + described(1, 4, 1, field(":status", "103")) + described(1, 5, 1, ok),
      [1, 0] + described(5, 4, 1, [0, 0, 0, 2, 0x82]) + described(6, 0, 0, [0, 0, 0, 0, 0, 0, 0, 0]),
    ]
  }
}

/// A client with three requests in flight, which receives arbitrary responses.
private struct HostileServer {
  private let session: HTTP2ClientSession
  private var open: Set<StreamHandle> = []
  private let output = OutputBuffer()

  init() {
    var limits = HTTP2ClientLimits()
    (limits.headerBytesMax, limits.bodyBytesMax) = (1024, 4096)
    session = HTTP2ClientSession(limits: limits)
    let head = HeaderBlock()
    for (number, body) in [[], utf8("abc"), []].enumerated() {
      head.request(body.isEmpty ? .get : .put, authority: "127.0.0.1:7101", path: "/v1/tables/t/rows/\(number)")
      guard let handle = body.withUnsafeBytes({ session.submit(head, body: $0, streamed: number == 2) }) else {
        fatalError("a new session rejected a request")
      }
      open.insert(handle)
    }
    session.produce(into: output)
  }

  mutating func send(_ bytes: [UInt8]) {
    bytes.withUnsafeBytes { session.receive($0) }
    takeEvents()
    output.removeAll()
    session.produce(into: output)
  }

  private mutating func takeEvents() {
    while let event = session.nextEvent() {
      switch event {
      case .response(let handle):
        guard let response = session.response(handle) else { fatalError("an announced response is missing") }
        _ = (response.status, response.header("etag"), response.trailer("fs-cursor"))
        end(handle)
      case .failed(let handle, let failure):
        require(!failure.description.isEmpty, "a failure has a description")
        end(handle)
      case .head(let handle): require(open.contains(handle), "a response starts while its request is open")
      case .body(let handle):
        if let response = session.response(handle) { session.consume(handle, response.body.count / 2 + 1) }
      case .draining: break
      }
    }
  }

  private mutating func end(_ handle: StreamHandle) {
    require(open.remove(handle) != nil, "a request ends once")
    session.release(handle)
  }

  mutating func finish() {
    session.connectionEnded()
    takeEvents()
    require(open.isEmpty, "every request ends")
    require(session.openRequests == 0, "released requests leave no state")
  }
}
