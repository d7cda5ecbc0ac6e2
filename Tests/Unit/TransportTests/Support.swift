import FSPrimitives
import Testing

@testable import FSTransport

/// Certificates of one cluster and of an unrelated CA. They are created once, because generating keys is slow.
struct TestCluster: Sendable {
  let nodeCA: PEMSource
  let clientCA: PEMSource
  let clientCAKey: PEMSource
  let node1: Credentials
  let node2: Credentials
  let alice: Credentials
  let expiredClient: Credentials
  let expiredNode: Credentials
  let futureClient: Credentials
  let strangerNode: Credentials
  let strangerClient: Credentials
  let strangerCA: PEMSource
  let strangerKey: PEMSource

  static let shared: TestCluster = {
    do { return try TestCluster() } catch { preconditionFailure("test certificates: \(error)") }
  }()

  private init() throws {
    let nodes = try CertificateAuthority(name: "test nodes")
    let clients = try CertificateAuthority(name: "test clients")
    let strangers = try CertificateAuthority(name: "strangers")
    nodeCA = .text(nodes.credentials.certificate)
    clientCA = .text(clients.credentials.certificate)
    clientCAKey = .text(clients.credentials.key)
    strangerCA = .text(strangers.credentials.certificate)
    strangerKey = .text(strangers.credentials.key)
    node1 = try nodes.issueNode(cluster: "c1", id: NodeID(1), hosts: ["db1.example"])
    node2 = try nodes.issueNode(cluster: "c1", id: NodeID(2))
    alice = try clients.issueClient(user: "alice")
    let past = CertificateAuthority.Validity(from: -7200, until: -3600)
    expiredClient = try clients.issueClient(user: "bob", validity: past)
    expiredNode = try nodes.issueNode(cluster: "c1", id: NodeID(3), validity: past)
    futureClient = try clients.issueClient(user: "carol", validity: .init(from: 3600, until: 7200))
    strangerNode = try strangers.issueNode(cluster: "c1", id: NodeID(1))
    strangerClient = try strangers.issueClient(user: "alice")
  }

  func server(_ credentials: Credentials? = nil) throws -> TLSContext {
    let own = credentials ?? node1
    return try TLSContext(
      server: .init(
        certificate: .text(own.certificate), key: .text(own.key), nodeAuthority: nodeCA, clientAuthority: clientCA))
  }

  func client(_ credentials: Credentials? = nil, speaks: ApplicationProtocol = .http2) throws -> TLSContext {
    try TLSContext(
      client: .init(
        nodeAuthority: nodeCA, certificate: credentials.map { .text($0.certificate) },
        key: credentials.map { .text($0.key) }, speaks: speaks))
  }
}

/// A client and a server connected in memory. Every byte sent is received immediately.
final class Pair {
  let client: ClientConnection
  let server: ServerConnection
  let clientScratch = TransportScratch()
  let serverScratch = TransportScratch()
  var now = Instant(nanoseconds: 1)
  /// The size of the chunks in which bytes are delivered.
  var chunkBytes = 1 << 20
  var serverEvents: [ServerConnection.Event] = []
  var clientEvents: [ClientConnection.Event] = []
  let head = HeaderBlock()
  /// Called for each request, with a block for the response headers.
  var handler: ((ServerSession, StreamHandle, HeaderBlock) -> Void)?

  init(
    server context: TLSContext? = nil, client clientContext: TLSContext? = nil,
    expecting: Channel.Expectation = .anyNode, limits: HTTPLimits = HTTPLimits(),
    clientLimits: HTTP2ClientLimits = HTTP2ClientLimits(), budget: BodyBudget = BodyBudget(limitBytes: 64 << 20)
  ) {
    server = ServerConnection(context, scratch: serverScratch, limits: limits, budget: budget)
    client = ClientConnection(clientContext, expecting: expecting, scratch: clientScratch, limits: clientLimits)
    client.start()
  }

  /// Exchanges bytes until neither side has output.
  func run() {
    for _ in 0..<100_000 {
      var moved = false
      if let bytes = client.takeOutput() {
        moved = true
        for chunk in chunks(bytes) {
          server.receive(chunk, at: now)
          takeServerEvents()
        }
        #expect(client.didSend(bytes.count) == nil)
      }
      takeServerEvents()
      if let bytes = server.takeOutput() {
        moved = true
        for chunk in chunks(bytes) {
          client.receive(chunk)
          takeClientEvents()
        }
        #expect(server.didSend(bytes.count) == nil)
      }
      takeServerEvents()
      takeClientEvents()
      if !moved { return }
    }
    Issue.record("the exchange never became idle")
  }

  func chunks(_ bytes: UnsafeRawBufferPointer) -> [UnsafeRawBufferPointer] {
    stride(from: 0, to: bytes.count, by: chunkBytes).map {
      UnsafeRawBufferPointer(rebasing: bytes[$0..<min($0 + chunkBytes, bytes.count)])
    }
  }

  func takeServerEvents() {
    while let event = server.nextEvent() {
      serverEvents.append(event)
      if case .http(.request(let handle)) = event, let session = server.http2 { handler?(session, handle, head) }
    }
  }

  func takeClientEvents() { while let event = client.nextEvent() { clientEvents.append(event) } }

  @discardableResult
  func submit(
    _ method: HTTPMethod = .get, _ path: String, _ headers: [(StaticString, String)] = [], body: [UInt8] = [],
    streamed: Bool = false
  ) throws -> StreamHandle {
    head.request(method, authority: "127.0.0.1:7101", path: path)
    for (name, value) in headers { head.add(name, value) }
    return try #require(body.withUnsafeBytes { client.http2.submit(head, body: $0, streamed: streamed) })
  }

  var responses: [StreamHandle] {
    clientEvents.compactMap { if case .http2(.response(let handle)) = $0 { handle } else { nil } }
  }

  var failures: [HTTP2ClientSession.Failure] {
    clientEvents.compactMap { if case .http2(.failed(_, let failure)) = $0 { failure } else { nil } }
  }

  var requests: [StreamHandle] {
    serverEvents.compactMap { if case .http(.request(let handle)) = $0 { handle } else { nil } }
  }

  var serverFailure: ServerConnection.Failure? {
    for case .failed(let failure) in serverEvents { return failure }
    return nil
  }

  var serverTLSFailure: TLSFailure? {
    if case .tls(let failure)? = serverFailure { return failure }
    return nil
  }

  var clientTLSFailure: TLSFailure? {
    for case .failed(.tls(let failure)) in clientEvents { return failure }
    return nil
  }
}

func text(_ bytes: UnsafeRawBufferPointer?) -> String? { bytes.map { String(decoding: $0, as: UTF8.self) } }

extension ServerSession {
  /// Responds with a text body.
  func respond(_ handle: StreamHandle, _ body: String, _ head: HeaderBlock, status: Int = 200) {
    head.beginResponse(status)
    head.add("content-type", "text/plain")
    let bytes = Array(body.utf8)
    bytes.withUnsafeBytes { _ = respond(handle, head, body: $0) }
  }
}
