import FSCLinux
import FSPrimitives
import FSTransport
import Glibc

/// Authenticated GETs over HTTP/2, from socket to socket. Covers the turn that receives and serves the requests, and
/// the turn that sees the send complete.
final class GetPath: HotPath {
  let units: Int
  private let trio = Fixture.oneTableTrio
  private let edge: Edge
  private let client: Client
  private var number = 0

  /// How the client sends its token.
  enum Token {
    /// A compact token that HPACK indexes, as with FileStoreClient.
    case indexed
    /// A compact token that is sent in full with every request, as with curl.
    case literal
    /// The same for a token with JSON claims.
    case literalJSON
  }

  init(atOnce: Int, isSecure: Bool, token: Token = .indexed) {
    units = atOnce
    let credential = isSecure ? Credential() : nil
    edge = Edge(trio, context: credential?.server)
    var ends: [Int32] = [0, 0]
    expect(socketpair(AF_UNIX, fs_sock_stream, 0, &ends) == 0, "the system has sockets")
    edge.accept(ends[0])
    client = Client(ends[1], context: credential?.client, token: token)
    client.open { [edge] in edge.turn() }
  }

  func operate(_ count: Meter) {
    for _ in 0..<units {
      client.get(Items.key(number * 37))
      number += 1
    }
    client.write()
    count {
      edge.turn()
      edge.turn()
    }
    client.read()
    client.expectResponses(units)
    trio.settle()
  }
}

/// The client's end of the connection, which is not counted.
final class Client {
  private let descriptor: Int32
  private let connection: ClientConnection
  private let head = HeaderBlock()
  private let bearer: String
  private var isOpen = false
  private var answered = 0

  init(_ descriptor: Int32, context: TLSContext?, token: GetPath.Token) {
    self.descriptor = descriptor
    bearer = token == .literalJSON ? Credential.jsonBearer : Credential.compactBearer
    var limits = HTTP2ClientLimits()
    limits.indexesTokens = token == .indexed
    connection = ClientConnection(context, scratch: TransportScratch(), limits: limits)
    connection.start()
  }

  /// Completes the handshake.
  func open(_ turn: () -> Void) {
    for _ in 0..<20 {
      write()
      turn()
      read()
    }
    expect(isOpen, "the connection opens")
  }

  func get(_ key: [UInt8]) {
    head.request(
      .get, authority: "127.0.0.1:7101", path: "/v1/tables/items/rows/" + String(decoding: key, as: UTF8.self))
    head.add("user-agent", "budgets/1")
    head.add("accept", "*/*")
    head.add("authorization", bearer)
    expect(connection.http2.submit(head) != nil, "the connection takes a request")
  }

  func write() {
    guard let bytes = connection.takeOutput() else { return }
    expect(send(descriptor, bytes.baseAddress, bytes.count, 0) == bytes.count, "the socket takes a request")
    _ = connection.didSend(bytes.count)
  }

  func read() {
    withUnsafeTemporaryAllocation(byteCount: 64 << 10, alignment: 16) { buffer in
      let count = recv(descriptor, buffer.baseAddress, buffer.count, Int32(MSG_DONTWAIT))
      if count > 0 { connection.receive(UnsafeRawBufferPointer(rebasing: UnsafeRawBufferPointer(buffer)[..<count])) }
    }
    while let event = connection.nextEvent() { take(event) }
  }

  private func take(_ event: ClientConnection.Event) {
    switch event {
    case .opened: isOpen = true
    case .http2(.response(let handle)):
      let received = connection.http2.response(handle)
      expect(received?.status == 200 && (received?.body.count ?? 0) > 100, "the response is the row")
      connection.http2.release(handle)
      answered += 1
    default: fatalError("unexpected connection event: \(event)")
    }
  }

  /// Checks that `count` responses have arrived since the last call.
  func expectResponses(_ count: Int) {
    expect(answered == count, "\(answered) responses of \(count)")
    answered = 0
  }
}
