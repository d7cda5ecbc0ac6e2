import FSNode
import FSPrimitives

@testable import FSServer
@testable import FSTransport

extension FuzzTarget {
  /// An accepted connection from its first byte: HTTP/2, HTTP/1.1, the peer protocol or TLS.
  ///
  ///     kind      1     0 raw bytes, 1 HTTP/2 frames after the preface, 2 peer frames after the preface, 3 TLS
  ///     chunk     1     the input is received in chunks of this many bytes
  ///     responses 1     how to respond to requests: one bit each, lowest first
  static let connection = FuzzTarget(
    "connection", memory: MemoryBound(base: 4 << 20, perInputByte: 1024), seeds: { connectionSeeds() }
  ) { input in
    var input = input
    let (kind, chunk, responsePattern) = (input.byte() % 4, Int(input.byte()), input.byte())
    let budget = BodyBudget(limitBytes: 4096)
    let bytes =
      switch kind {
      case 1: utf8("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n") + frame(4, 0, 0) + frames(&input)
      case 2: utf8("filestore-peer/1\n") + input.rest()
      default: input.rest()
      }
    var client = HostileClient(kind == 3 ? TestCertificates.server : nil, budget, responsePattern: responsePattern)
    for chunk in chunks(bytes, of: chunk) { client.send(Array(chunk)) }
    client.finish()
    require(budget.usedBytes == 0, "a closed connection releases all body memory")
  }

  private static func connectionSeeds() -> [[UInt8]] {
    let get: [UInt8] = [0x82, 0x87, 0x84]
    let put = [0x87] + field(":method", "PUT") + field(":path", "/v1/tables/t/rows/a") + field("if-none-match", "*")
    let priority = described(2, 0, 1, [0, 0, 0, 0, 9])
    return [
      [1, 0, 0] + described(1, 5, 1, get), [1, 7, 1] + described(1, 5, 1, get) + described(1, 5, 3, get),
      [1, 0, 2] + described(1, 4, 1, put) + described(0, 1, 1, utf8(#"{"v":1}"#)),
      [1, 0, 0] + described(1, 4, 1, get) + described(0, 0, 1, [1, 2]) + described(3, 0, 1, [0, 0, 0, 8]),
      [1, 3, 4] + described(1, 0, 1, get) + described(9, 4, 1, field("fs-timeout-ms", "5")) + described(0, 1, 1),
      [1, 0, 8] + described(4, 0, 0, [0, 4, 0, 0, 0, 0]) + described(1, 5, 1, get) + described(8, 0, 1, [0, 0, 9, 9]),
      [1, 0, 0] + described(6, 0, 0, [1, 2, 3, 4, 5, 6, 7, 8]) + priority
        + described(7, 0, 0, [0, 0, 0, 0, 0, 0, 0, 0]),
      [0, 5, 0] + utf8("GET /healthz HTTP/1.1\r\nhost: a\r\n\r\n"),
      [0, 0, 0] + utf8("HEAD /metrics?x HTTP/1.0\r\n\r\n"),
      [2, 3, 0] + sealedFrame([5]) + sealedFrame([]),
      [3, 0, 0] + [0x16, 3, 1, 0, 5, 1, 0, 0, 1, 0], [3, 0, 0] + utf8("GET / HTTP/1.1\r\n\r\n"),
    ]
  }

  static func sealedFrame(_ payload: [UInt8]) -> [UInt8] {
    payload.withUnsafeBytes { PeerFrame.header(of: $0) } + payload
  }
}

/// Drives a server connection, and checks the events that it reports for each request.
private struct HostileClient {
  private let connection: ServerConnection
  private let head = HeaderBlock()
  private var now = Instant(nanoseconds: 1_000_000_000)
  private var responsePattern: UInt8
  /// Requests that were announced and have not been answered or closed.
  private var open: Set<StreamHandle> = []
  private var hasEnded = false

  init(_ context: TLSContext?, _ budget: BodyBudget, responsePattern: UInt8) {
    var limits = HTTPLimits()
    (limits.streamsMax, limits.headerBytesMax, limits.bodyBytesMax) = (8, 1024, 2048)
    limits.discardBytesMax = 4096
    connection = ServerConnection(context, scratch: TransportScratch(), limits: limits, budget: budget)
    self.responsePattern = responsePattern
  }

  mutating func send(_ bytes: [UInt8]) {
    now = now + .milliseconds(1)
    // The frame reader borrows its input until it has consumed all of it.
    bytes.withUnsafeBytes { raw in
      connection.receive(raw, at: now)
      takeEvents()
    }
    takeOutput()
    while let session = connection.http1, session.canResumeInput {
      session.resumeInput(at: now)
      takeEvents()
      takeOutput()
    }
  }

  private mutating func takeOutput() {
    while let bytes = connection.takeOutput() {
      require(bytes.count > 0, "pending output is not empty")
      var rest = connection.didSend(bytes.count / 2)
      while let more = rest { rest = connection.didSend(more.count) }
      takeEvents()
    }
  }

  private mutating func takeEvents() {
    while let event = connection.nextEvent() {
      require(!hasEnded, "no event follows the end")
      switch event {
      case .opened: break
      case .http(let event): take(event)
      case .frames: while connection.nextFrame() != nil {}
      case .bytes: _ = connection.takeBytes()
      case .failed, .ended:
        // Announced streams are reported as closed after the end of the connection.
        hasEnded = connection.session == nil
      }
    }
  }

  private mutating func take(_ event: ServerSession.Event) {
    guard let session = connection.session else { fatalError("HTTP event without a session") }
    switch event {
    case .request(let handle):
      require(open.insert(handle).inserted, "a request is announced once")
      sendResponse(handle, session)
    case .rejected(let handle, _):
      require(open.insert(handle).inserted, "a request is announced once")
      respond(handle, session, status: 413)
    case .asksForLane: break
    case .announcesLargeBody: fatalError("the limits allow no large body")
    case .expectsContinue(let handle):
      guard responsePattern & 1 == 1 else { return session.sendContinue(handle) }
      session.declineBody(handle)
      respond(handle, session, status: 401)
    case .closed(let handle, _): require(open.remove(handle) != nil, "only an open request is closed")
    case .drained(let handle): require(session.isOpen(handle), "only an open stream is drained")
    case .part: fatalError("unexpected duplex request")
    }
  }

  private mutating func sendResponse(_ handle: StreamHandle, _ session: ServerSession) {
    guard let view = session.request(handle) else { fatalError("an announced request is missing") }
    _ = Router.timeoutMilliseconds(RequestHead(view))
    _ = Router.route(RequestHead(view))
    responsePattern = responsePattern >> 1 | responsePattern << 7
    switch responsePattern & 7 {
    case 0: respond(handle, session, status: 200)
    case 1 where view.allowsStreaming: stream(handle, session)
    case 2:
      session.reset(handle)
      open.remove(handle)
    case 3: break  // respond later, or never
    default: respond(handle, session, status: 204)
    }
  }

  private mutating func respond(_ handle: StreamHandle, _ session: ServerSession, status: Int) {
    head.beginResponse(status)
    let body = [UInt8](repeating: 65, count: 3000)
    require(body.withUnsafeBytes { session.respond(handle, head, body: $0) }, "an open request accepts its response")
    require(!body.withUnsafeBytes { session.respond(handle, head, body: $0) }, "a second response is rejected")
    open.remove(handle)
  }

  private mutating func stream(_ handle: StreamHandle, _ session: ServerSession) {
    head.beginResponse(200)
    require(session.respondStreaming(handle, head), "an open request accepts its response")
    let chunk = [UInt8](repeating: 66, count: 70_000)
    require(chunk.withUnsafeBytes { session.write(handle, $0) } != nil, "a streaming response accepts more data")
    head.clear()
    head.add("fs-cursor", "abc")
    require(session.finish(handle, trailers: head), "a streaming response can finish")
    open.remove(handle)
  }

  mutating func finish() {
    if let session = connection.session { _ = session.expireIncomplete(startedBefore: now) }
    takeOutput()
    connection.inputEnded()
    takeEvents()
    require(open.isEmpty, "every announced request is answered or closed")
  }
}
