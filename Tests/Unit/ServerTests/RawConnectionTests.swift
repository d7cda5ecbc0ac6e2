import FSPrimitives
import FSRing
import Foundation
import TestNodes
import Testing

@testable import FSServer

/// Tests the server with raw bytes, as arbitrary clients might send them.
@Suite(.serialized) struct RawConnectionTests {
  private func startedNode(isInsecure: Bool = true, limits: EdgeLimits = EdgeLimits()) throws -> TestCluster {
    let cluster = try TestCluster(nodes: 1, isInsecure: isInsecure)
    try cluster.start(limits: limits)
    try #require(try cluster.client().waitUntilReady(1), "\(cluster.node(1).lines)")
    return cluster
  }

  /// Sends `text` in chunks of the given size and reads until the server closes the connection.
  private func exchange(_ text: String, _ cluster: TestCluster, chunkSize: Int = .max) throws -> String {
    try exchange(Array(text.utf8), cluster, chunkSize: chunkSize)
  }

  private func exchange(_ bytes: [UInt8], _ cluster: TestCluster, chunkSize: Int = .max, seconds: Int = 20) throws
    -> String
  {
    let socket = try Sockets.connectBlocking(to: SocketAddress("127.0.0.1:\(cluster.ports[0])"))
    defer { Sockets.closeNow(socket) }
    var receiveTimeout = timeval(tv_sec: seconds, tv_usec: 0)
    setsockopt(socket, SOL_SOCKET, SO_RCVTIMEO, &receiveTimeout, socklen_t(MemoryLayout<timeval>.size))
    var rest = bytes[...]
    while !rest.isEmpty {
      let part = Array(rest.prefix(chunkSize))
      guard send(socket, part, part.count, Int32(MSG_NOSIGNAL)) == part.count else { break }
      rest = rest.dropFirst(part.count)
    }
    var response: [UInt8] = []
    var buffer = [UInt8](repeating: 0, count: 4096)
    while true {
      let count = recv(socket, &buffer, buffer.count, 0)
      // The ring of a client on this thread can interrupt the call.
      if count < 0, errno == EINTR { continue }
      guard count > 0 else { return String(decoding: response, as: UTF8.self) }
      response.append(contentsOf: buffer[..<count])
    }
  }

  @Test func probesAreServedOverHTTP1() throws {
    let cluster = try startedNode()
    defer { cluster.destroy() }
    let alive = try exchange("GET /healthz HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n", cluster)
    #expect(alive.hasPrefix("HTTP/1.1 200 ") && alive.hasSuffix("\r\n\r\nok\n"))
    #expect(try exchange("GET /readyz HTTP/1.0\r\n\r\n", cluster, chunkSize: 1).hasSuffix("ready\n"))
    let metrics = try exchange("GET /metrics HTTP/1.0\r\n\r\n", cluster)
    #expect(metrics.contains("\nfilestore_ready 1\n") && metrics.contains("filestore_http_probes_total"))
    #expect(!(try exchange("HEAD /healthz HTTP/1.0\r\n\r\n", cluster)).hasSuffix("ok\n"))
  }

  @Test func theAPIIsServedOverPlainHTTP1() throws {
    let cluster = try startedNode()
    defer { cluster.destroy() }
    let request = "GET /v1/tables HTTP/1.1\r\nhost: x\r\n"
    let responses = try exchange(request + "\r\n" + request + "connection: close\r\n\r\n", cluster)
    #expect(responses.components(separatedBy: "HTTP/1.1 401 Unauthorized\r\n").count == 3)
  }

  @Test func idleAndIncompleteHTTP1ConnectionsAreClosed() throws {
    var limits = EdgeLimits()
    (limits.idleTime, limits.uploadTime) = (.milliseconds(300), .milliseconds(300))
    let cluster = try startedNode(limits: limits)
    defer { cluster.destroy() }
    #expect(try exchange("GET /healthz HTTP/1.1\r\nhost: x\r\n\r\n", cluster).hasSuffix("ok\n"))
    #expect(try exchange("GET /healthz HTT", cluster).isEmpty)
    let client = try cluster.client()
    #expect(try client.metric("filestore_uploads_timed_out_total") == 1)
    #expect(try waitUntil { try client.metric("filestore_connections") == 1 })
  }

  @Test func plaintextOnTheTLSPortGetsAHint() throws {
    let cluster = try startedNode(isInsecure: false)
    defer { cluster.destroy() }
    let response = try exchange("GET / HTTP/1.1\r\nhost: x\r\n\r\n", cluster)
    #expect(response.hasPrefix("HTTP/1.1 400 ") && response.contains("https"))
    _ = try exchange(String(repeating: "\0", count: 300), cluster)
    #expect(try cluster.client().send(.get, "/healthz").status == 200)
  }

  @Test func garbageBytesCloseTheConnection() throws {
    let cluster = try startedNode()
    defer { cluster.destroy() }
    for text in ["\u{1}\u{2}\u{3}", String(repeating: "x", count: 20_000), "PRI * HTTP/2.0\r\n\r\nXX\r\n\r\n"] {
      _ = try exchange(text, cluster)
    }
    #expect(try exchange("filestore-peer/1\n" + String(repeating: "\u{7f}", count: 64), cluster).isEmpty)
    #expect(try cluster.client().send(.get, "/healthz").status == 200)
    #expect(try waitUntil { try cluster.client().metric("filestore_connections") == 1 })
  }

  /// The socket is not full, so no send is in flight and the response stays buffered in the node.
  @Test func aClientThatNeverOpensItsWindowIsDisconnected() throws {
    var limits = EdgeLimits()
    limits.stalledTime = .milliseconds(500)
    let cluster = try startedNode(limits: limits)
    defer { cluster.destroy() }
    let client = try cluster.client()
    #expect(try client.send(.get, "/healthz").status == 200)
    // SETTINGS with an initial window of 0; GET /metrics with the authority a.
    let settings: [UInt8] = [0, 0, 6, 4, 0, 0, 0, 0, 0, 0, 4, 0, 0, 0, 0]
    let head: [UInt8] = [0x82, 0x86, 0x04, 8] + Array("/metrics".utf8) + [0x01, 1, 97]
    let request = [0, 0, UInt8(head.count), 1, 5, 0, 0, 0, 1] + head
    let began = Date()
    _ = try exchange(Array("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".utf8) + settings + request, cluster)
    #expect(Date().timeIntervalSince(began) < 15)
    #expect(try client.metric(#"filestore_connections_timed_out_total{phase="output"}"#) == 1)
    #expect(try waitUntil { try client.metric("filestore_http_buffered_bytes") == 0 })
  }

  @Test func probesAreServedBeyondTheConnectionLimit() throws {
    var limits = EdgeLimits()
    limits.connectionsMax = 3
    let cluster = try startedNode(limits: limits)
    defer { cluster.destroy() }
    let clients = try (0..<3).map { _ in try cluster.client() }
    for client in clients { #expect(try client.send(.get, "/healthz").status == 200) }
    #expect(try exchange("GET /healthz HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n", cluster).hasSuffix("ok\n"))
    #expect(try clients[0].send(.get, "/healthz").status == 200)
  }

  @Test func aSilentClientIsDisconnected() throws {
    var limits = EdgeLimits()
    limits.handshakeTime = .milliseconds(300)
    let cluster = try startedNode(limits: limits)
    defer { cluster.destroy() }
    let client = try cluster.client()
    #expect(try client.send(.get, "/healthz").status == 200)
    let began = Date()
    #expect(try exchange("", cluster).isEmpty)
    #expect(Date().timeIntervalSince(began) > 0.3)
    #expect(try client.metric(#"filestore_connections_timed_out_total{phase="handshake"}"#) == 1)
    #expect(cluster.node(1).lines.contains("handshake timed out"))
  }
}
