import FSPrimitives

@testable import FSServer
@testable import FSTransport

extension FuzzTarget {
  /// The requests of one HTTP/1.1 connection.
  ///
  ///     chunk     1     the second run receives the input in chunks of this many bytes
  ///     rest            the bytes of the connection
  ///
  /// The requests and responses must not depend on how the input is split, and accepted requests must parse to the same
  /// requests when they are serialized again with plain framing.
  static let http1 = FuzzTarget(
    "http1", memory: MemoryBound(base: 1 << 20, perInputByte: 256), seeds: { http1Seeds.map { [1] + utf8($0) } }
  ) { input in
    var input = input
    let (chunk, bytes) = (Int(input.byte()), input.rest())
    let whole = Transcript([bytes[...]])
    require(whole == Transcript(chunks(bytes, of: chunk)), "the result does not depend on how the input is split")
    let again = Transcript(whole.requests.map { $0[...] }, headerBytesMax: 2048)
    require(again.requests == whole.requests && again.rejection == nil, "accepted requests survive a round trip")
  }

  private static let http1Seeds = [
    "GET /v1/tables?a=b HTTP/1.1\r\nHost: a:1\r\n\r\n\r\nHEAD http://a/healthz HTTP/1.1\r\nhost: a\r\n\r\n",
    "PUT /v1/tables/t/rows/a HTTP/1.1\r\nhost: a\r\nif-match: \"1\"\r\ncontent-length: 7\r\n\r\n{\"v\":1}",
    "POST /v1/batch HTTP/1.1\r\nhost: a\r\ntransfer-encoding: chunked\r\n\r\n2;a=\"b\"\r\n{}\r\n0\r\nx: y\r\n\r\n",
    "PUT / HTTP/1.1\r\nhost: a\r\nexpect: 100-continue\r\nconnection: te, close\r\ncontent-length: 1\r\n\r\n1",
    "GET /metrics HTTP/1.0\r\nconnection: keep-alive\r\nfs-x: 1\r\n\r\nOPTIONS * HTTP/1.0\r\n\r\n",
  ]
}

/// The result of parsing an input when every request gets an immediate response.
private struct Transcript: Equatable {
  /// Each accepted request, serialized with `content-length`.
  var requests: [[UInt8]] = []
  var rejection: ServerSession.RejectionReason?
  var output: [UInt8] = []

  init(_ chunks: some Sequence<some Sequence<UInt8>>, headerBytesMax: Int = 1024) {
    var limits = HTTPLimits()
    (limits.headerBytesMax, limits.bodyBytesMax) = (headerBytesMax, 512)
    let budget = BodyBudget(limitBytes: 4096)
    let session = HTTP1ServerSession(limits: limits, budget: budget)
    let (head, buffer) = (HeaderBlock(), OutputBuffer())
    for chunk in chunks {
      Array(chunk).withUnsafeBytes { session.receive($0, at: .zero) }
      while true {
        while let event = session.nextEvent() { take(event, session, head) }
        session.produce(into: buffer)
        guard session.canResumeInput else { break }
        session.resumeInput(at: .zero)
      }
    }
    output = Array(buffer.bytes)
    require(rejection == nil || session.isFinished, "a rejection ends the connection")
    session.connectionEnded()
    require(budget.usedBytes == 0 && session.waitingBytes == 0, "all memory is returned to the budgets")
  }

  private mutating func take(_ event: ServerSession.Event, _ session: ServerSession, _ head: HeaderBlock) {
    require(rejection == nil, "nothing follows a rejection")
    switch event {
    case .request(let handle):
      guard let view = session.request(handle) else { fatalError("an announced request is available") }
      _ = Router.route(RequestHead(view))
      requests.append(Self.serialize(view))
      head.beginResponse(200)
      require(session.respond(handle, head), "a request accepts its response")
    case .rejected(let handle, let reason):
      rejection = reason
      head.beginResponse(400)
      require(session.respond(handle, head), "a rejected request accepts its response")
    // Whether the body is still outstanding depends on the split, so no interim response is sent.
    case .expectsContinue: break
    case .closed, .drained, .part, .announcesLargeBody, .asksForLane: fatalError("unexpected event \(event)")
    }
  }

  private static func serialize(_ view: RequestView) -> [UInt8] {
    var bytes = utf8(view.method == .other ? "OTHER " : "\(view.method.name) ")
    if view.path.first != UInt8(ascii: "/"), !view.path.elementsEqual("*".utf8) { bytes += utf8("http://a") }
    bytes += view.path
    bytes += utf8(" HTTP/1.1\r\nhost: a\r\ncontent-length: \(view.body.count)\r\n")
    for name in KnownHeader.allCases where name != .contentLength {
      guard let value = view.header(name) else { continue }
      bytes += utf8("\(name.name):")
      bytes += value
      bytes += utf8("\r\n")
    }
    return bytes + utf8("\r\n") + Array(view.body)
  }
}
