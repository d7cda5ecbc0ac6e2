import FSPrimitives
import Testing

@testable import FSTransport

/// A plain-text server connection that is fed by hand and records its requests as lines of text.
private final class Server {
  let budget = BodyBudget(limitBytes: 1500)
  let connection: ServerConnection
  let head = HeaderBlock()
  let now = Instant(nanoseconds: 1)
  var log: [String] = []
  var output = ""
  /// The stream of the latest event.
  var handle = StreamHandle(rawValue: 0)
  /// If false, the test responds itself.
  var respondsAutomatically = true

  init(respondsAutomatically: Bool = true, largeBodyBytesMax: Int = 0) {
    var limits = HTTPLimits()
    (limits.headerBytesMax, limits.bodyBytesMax, limits.streamLowBytes, limits.turnOutputBytes) = (1024, 2000, 8, 16)
    limits.largeBodyBytesMax = largeBodyBytesMax
    if largeBodyBytesMax > 0 { limits.turnOutputBytes = 1 << 20 }
    connection = ServerConnection(nil, scratch: TransportScratch(), limits: limits, budget: budget)
    self.respondsAutomatically = respondsAutomatically
  }

  var session: HTTP1ServerSession { connection.http1! }

  func feed(_ bytes: some Sequence<UInt8>) {
    Array(bytes).withUnsafeBytes { connection.receive($0, at: now) }
    run()
  }

  func run() {
    while true {
      while let event = connection.nextEvent() { if case .http(let event) = event { take(event) } }
      if let bytes = connection.takeOutput() {
        output += text(bytes)!
        _ = connection.didSend(bytes.count)
      } else if connection.http1?.canResumeInput == true {
        session.resumeInput(at: now)
      } else {
        return
      }
    }
  }

  private func take(_ event: ServerSession.Event) {
    switch event {
    case .request(let stream):
      handle = stream
      let view = session.request(stream)!
      log.append("\(view.method.name) \(text(view.path)!) \(text(view.header(.ifMatch)) ?? "-") \(text(view.body)!)")
      if respondsAutomatically { session.respond(stream, "ok", head) }
    case .rejected(let stream, let reason):
      log.append(describe(reason))
      session.respond(stream, "no", head, status: 400)
    case .expectsContinue(let stream):
      handle = stream
      log.append("expects")
    case .asksForLane: log.append("lane")
    case .announcesLargeBody(let stream):
      handle = stream
      log.append("large")
    case .closed: log.append("closed")
    case .drained: log.append("drained")
    case .part: Issue.record("HTTP/1.1 has no duplex streams")
    }
  }

  func beginStream(_ data: String) {
    head.beginResponse(200)
    session.respondStreaming(handle, head)
    _ = Array(data.utf8).withUnsafeBytes { session.write(handle, $0) }
    run()
  }
}

private func describe(_ rejection: ServerSession.RejectionReason) -> String {
  if case .malformed(let error) = rejection { error.description } else { "\(rejection)" }
}

/// Feeds `input` whole, byte by byte, and split in two at every position. Expects the same result each time and returns it.
private func serveSplit(_ input: String) -> Server {
  let bytes = Array(input.utf8)
  let whole = Server()
  whole.feed(bytes)
  let splits = [bytes.map { [$0] }] + (1..<bytes.count).map { [Array(bytes[..<$0]), Array(bytes[$0...])] }
  for chunks in splits {
    let server = Server()
    for bytes in chunks { server.feed(bytes) }
    #expect(server.log == whole.log && server.output == whole.output, "first chunk of \(chunks[0].count) bytes")
    #expect(server.connection.isFinished == whole.connection.isFinished && server.budget.usedBytes == 0)
  }
  return whole
}

private let ok = "HTTP/1.1 200 OK\r\ncontent-type: text/plain\r\ncontent-length: 2\r\n"
private let get = "GET /a HTTP/1.1\r\nhost: h\r\n\r\n"
private let put = "PUT /a HTTP/1.1\r\nhost: h\r\n"
private let chunked = put + "transfer-encoding: chunked\r\n\r\n"

private let malformed: [(String, HTTP1SyntaxError)] = [
  (put + "content-length: 1\r\ntransfer-encoding: chunked\r\n\r\n", .ambiguousLength),
  (put + "transfer-encoding: chunked\r\ncontent-length: 0\r\n\r\n", .ambiguousLength),
  (put + "content-length: 1\r\ncontent-length: 2\r\n\r\n", .contentLength),
  (put + "content-length: 1\r\ncontent-length: 1\r\n\r\n", .contentLength),
  (put + "content-length: 1, 1\r\n\r\n", .contentLength),
  (put + "content-length: +1\r\n\r\n", .contentLength),
  (put + "content-length: 0x1\r\n\r\n", .contentLength),
  (put + "content-length:\r\n\r\n", .contentLength),
  (put + "content-length: 18446744073709551617\r\n\r\n", .contentLength),
  (put + "transfer-encoding: gzip, chunked\r\n\r\n", .transferEncoding),
  (put + "transfer-encoding: identity\r\n\r\n", .transferEncoding),
  (put + "transfer-encoding: chunked\r\ntransfer-encoding: chunked\r\n\r\n", .transferEncoding),
  ("PUT /a HTTP/1.0\r\ntransfer-encoding: chunked\r\n\r\n", .transferEncoding),
  (put + "content-length : 1\r\n\r\n", .fieldName),
  (put + ": 1\r\n\r\n", .fieldName),
  (put + "name\r\n\r\n", .fieldName),
  (put + "a: 1\r\n 2\r\n\r\n", .foldedField),
  (put + "a: 1\n\r\n", .lineEnding),
  (put + "a: 1\r2\r\n\r\n", .lineEnding),
  (put + "a: \0\r\n\r\n", .controlCharacter),
  (put + "host: h\r\n\r\n", .host),
  ("GET /a HTTP/1.1\r\n\r\n", .host),
  ("GET /a HTTP/1.1\r\nhost: a b\r\n\r\n", .host),
  ("GET /a b HTTP/1.1\r\n", .requestLine),
  ("GET  /a HTTP/1.1\r\n", .requestLine),
  ("GET a HTTP/1.1\r\n", .requestLine),
  ("GET /a\r\n", .requestLine),
  ("GET http://user@h/a HTTP/1.1\r\n", .requestLine),
  ("GET /a HTTP/2.0\r\n", .version),
  ("GET /a HTTP/1.10\r\n", .version),
  ("\u{1}\u{2}", .controlCharacter),
  (chunked + "\r\n", .chunk),
  (chunked + "-1\r\n", .chunk),
  (chunked + "0x1\r\n", .chunk),
  (chunked + "1 \r\n", .chunk),
  (chunked + "10000000000000001\r\n", .chunk),
  (chunked + "1;\r\n", .chunk),
  (chunked + "1;a=\"b\r\n", .chunk),
  (chunked + "1;" + String(repeating: "a", count: 255) + "\r\n", .chunk),
  (chunked + "1\r\nab\r\n", .chunk),
  (chunked + "1\r\na\n", .lineEnding),
  (chunked + "0\r\nname\r\n\r\n", .fieldName),
]

@Suite struct HTTP1Tests {
  @Test func pipelinedRequestsAreServedInOrderHoweverTheInputIsSplit() {
    let server = serveSplit(
      "\r\n" + get + put + "IF-Match: \t\"1\" \r\nContent-Length: 005\r\n\r\nhello\r\n" + put
        + "Transfer-Encoding: Chunked\r\n\r\n2 ; a = \"b\\\";\" ;c\r\nab\r\n0A\r\n0123\r\n6789\r\n0\r\nif-match: x\r\n\r\n"
        + "HEAD http://h:1/b?c HTTP/1.1\r\nhost: h\r\n\r\n")
    #expect(server.log == ["GET /a - ", "PUT /a \"1\" hello", "PUT /a - ab0123\r\n6789", "HEAD /b?c - "])
    #expect(server.output == String(repeating: ok + "\r\nok", count: 3) + ok + "\r\n")
    #expect(!server.connection.isFinished && server.session.openStreams == 0)
  }

  @Test func malformedRequestsAreRejectedAndEndTheConnection() {
    for (input, error) in malformed {
      let (server, label) = (serveSplit(input + get), Comment(rawValue: input.debugDescription))
      #expect(server.log == [error.description], label)
      #expect(server.output.hasPrefix("HTTP/1.1 400 ") && server.output.contains("connection: close\r\n"), label)
      #expect(server.connection.isFinished && server.session.needsLingeringClose, label)
    }
  }

  @Test func persistenceFollowsTheVersionAndTheConnectionHeader() {
    let closes = ok + "connection: close\r\n\r\nok"
    #expect(serveSplit(put + "connection: TE, Close\r\n\r\n" + get).output == closes)
    #expect(serveSplit("GET /a HTTP/1.0\r\n\r\n" + get).output == closes)
    #expect(
      serveSplit("GET /a HTTP/1.0\r\nconnection: keep-alive\r\n\r\n" + get).output
        == ok + "connection: keep-alive\r\n\r\nok" + ok + "\r\nok")
  }

  @Test func requestsOverALimitAreRejected() {
    let filler = String(repeating: "a", count: 1600)
    let cases = [
      ("GET /" + filler, "headersTooLarge"),
      (chunked + "0\r\nx: " + filler, "headersTooLarge"),
      (String(repeating: "\r\n", count: 600), "headersTooLarge"),
      (put + "content-length: 2001\r\n\r\n", "bodyTooLarge"),
      (chunked + "1000\r\n" + filler + filler, "bodyTooLarge"),
      (put + "content-length: 1600\r\n\r\n" + filler, "overBudget"),
      (put + "content-length: 1600\r\nexpect: 100-continue\r\n\r\n", "overBudget"),
    ]
    for (input, rejection) in cases {
      let server = Server()
      server.feed(input.utf8)
      #expect(server.log == [rejection] && server.connection.isFinished && server.budget.usedBytes == 0)
    }
  }

  @Test func pipelinedInputWaitsInABoundedBacklog() {
    let server = Server(respondsAutomatically: false)
    server.feed(String(repeating: get, count: 1000).utf8)
    #expect(server.log.count == 1 && server.session.isBacklogFull)
    server.respondsAutomatically = true
    server.session.respond(server.handle, "ok", server.head)
    server.run()
    #expect(server.log.count == 1000 && !server.session.isBacklogFull)
  }

  @Test func aStreamIsChunkedAndEndsWithTrailers() {
    let server = Server(respondsAutomatically: false)
    server.feed(get.utf8)
    server.beginStream("0123456789abcdefgh")
    #expect(server.log.last == "drained" && server.session.waitingBytes == 0)
    server.head.clear()
    server.head.add("fs-cursor", "a\r\nb")
    server.session.finish(server.handle, trailers: server.head)
    server.run()
    #expect(
      server.output == "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n"
        + "10\r\n0123456789abcdef\r\n2\r\ngh\r\n0\r\nfs-cursor: a  b\r\n\r\n")
    #expect(!server.connection.isFinished)
  }

  @Test func anAbortedStreamSendsItsDataButNoLastChunk() {
    let server = Server(respondsAutomatically: false)
    server.feed((get + get).utf8)
    server.beginStream("abc")
    _ = Array("de".utf8).withUnsafeBytes { server.session.write(server.handle, $0) }
    server.session.abort(server.handle)
    server.run()
    #expect(server.output.hasSuffix("\r\n\r\n3\r\nabc\r\n2\r\nde\r\n1\r\n"))
    #expect(server.log.count == 1 && server.connection.isFinished && server.session.needsLingeringClose)
  }

  @Test(arguments: [true, false]) func aStreamThatIsResetOrShutDownEndsInsideAChunk(isReset: Bool) {
    let server = Server(respondsAutomatically: false)
    server.feed(get.utf8)
    server.beginStream("abc")
    _ = [UInt8](repeating: 65, count: 100).withUnsafeBytes { server.session.write(server.handle, $0) }
    if isReset { server.session.reset(server.handle) } else { server.connection.finish() }
    server.run()
    #expect(server.output.hasSuffix("\r\n1\r\n") && server.connection.isFinished && server.session.waitingBytes == 0)
  }

  @Test(arguments: [true, false]) func expectContinueIsAcceptedOrDeclined(accepts: Bool) {
    let server = Server()
    server.feed((put + "expect: 100-Continue\r\ncontent-length: 2\r\n\r\n").utf8)
    #expect(server.log == ["expects"] && server.output.isEmpty)
    if accepts {
      server.session.sendContinue(server.handle)
    } else {
      server.session.declineBody(server.handle)
      server.session.respond(server.handle, "ok", server.head)
    }
    server.run()
    server.feed("ab".utf8)
    #expect(server.log == (accepts ? ["expects", "PUT /a - ab"] : ["expects"]))
    #expect(
      server.output == (accepts ? "HTTP/1.1 100 Continue\r\n\r\n" + ok + "\r\nok" : ok + "connection: close\r\n\r\nok"))
  }

  @Test func drainingClosesTheConnectionAfterTheNextResponse() {
    let server = Server()
    server.feed(get.utf8)
    server.session.drain()
    #expect(!server.connection.isFinished)
    server.feed((get + get).utf8)
    #expect(server.log.count == 2 && server.output.hasSuffix("connection: close\r\n\r\nok"))
    #expect(server.connection.isFinished)
  }

  @Test func incompleteRequestsExpireAndIdleConnectionsDoNot() {
    for (rest, expired) in [("", 0), ("\r\n", 0), ("G", 1), (put, 1), (put + "content-length: 2\r\n\r\na", 1)] {
      let server = Server()
      server.feed((get + rest).utf8)
      #expect(server.session.expireIncomplete(startedBefore: server.now + .seconds(1)) == expired)
      #expect(server.connection.isFinished == (expired == 1) && server.budget.usedBytes == 0)
    }
  }

  @Test func anUnansweredRequestIsReportedWhenTheConnectionEnds() {
    let server = Server(respondsAutomatically: false)
    server.feed((put + "content-length: 2\r\n\r\nab" + get).utf8)
    server.connection.inputEnded()
    server.run()
    #expect(server.log == ["PUT /a - ab", "closed"] && server.budget.usedBytes == 0)
  }
}

@Suite struct LargeBodyTests {
  private let server = Server(respondsAutomatically: false, largeBodyBytesMax: 5000)

  @Test func anAcceptedBodyBypassesTheBudgetAndIsCharged() {
    var charged = 0
    server.budget.chargeLargeBody = { charged += $0 }
    server.feed((put + "content-length: 4000\r\n\r\nab").utf8)
    #expect(server.log == ["large"])
    server.session.acceptLargeBody(server.handle)
    server.feed(String(repeating: "c", count: 3998).utf8)
    #expect(server.log == ["large", "PUT /a - "] && charged == 4000 && server.budget.usedBytes == 0)
    #expect(server.session.largeBody(of: server.handle) == Array("ab".utf8) + repeatElement(99, count: 3998))
    server.session.respond(server.handle, "ok", server.head)
    #expect(charged == 0)
  }

  @Test(arguments: [(4000, ["large", "bodyTooLarge"]), (5001, ["bodyTooLarge"])])
  func otherBodiesAreRejected(length: Int, log: [String]) {
    server.feed((put + "content-length: \(length)\r\n\r\n").utf8)
    if server.log == ["large"] { server.session.rejectLargeBody(server.handle, .bodyTooLarge) }
    server.run()
    #expect(server.log == log)
  }

  @Test func aLargeResponseIsCopiedInPieces() {
    var charged = 0
    server.budget.chargeLargeBody = { charged += $0 }
    server.feed(get.utf8)
    let body = String(repeating: "0123456", count: 700_000)
    server.head.beginResponse(200)
    server.session.respond(server.handle, server.head, sharing: Array(body.utf8))
    #expect(server.session.waitingBytes == 1 << 20 && charged == 4_900_000)
    server.run()
    #expect(server.output.utf8.elementsEqual(("HTTP/1.1 200 OK\r\ncontent-length: 4900000\r\n\r\n" + body).utf8))
    #expect(server.session.waitingBytes == 0 && charged == 0)
  }
}
