import FSPrimitives
import FSRing
import FSTransport
import Foundation
import Synchronization

/// A plain-text HTTP/2 test server with one thread per connection. A closure provides the responses, and returning nil
/// closes the connection.
final class LoopbackServer: Sendable {
  struct Request {
    var method: String
    var path: String
    var body: String
    var authorization: String
    var isDirect: Bool
    var traceparent: String
  }

  struct Response {
    var status: Int
    var body: String
    var etag: String?
    /// The body is streamed and then aborted.
    var isAborted = false
  }

  let port: UInt16
  private let listener: Int32
  private let handler: @Sendable (Request) -> Response?

  init(_ handler: @escaping @Sendable (Request) -> Response?) throws {
    (listener, port) = try listenOnLoopback()
    self.handler = handler
    Thread { [self] in acceptAll() }.start()
  }

  /// Stops accepting connections.
  func stop() { shutdown(listener, Int32(SHUT_RDWR)) }

  /// Accepts connections, then closes the listener. If another thread closed it, a different server could reuse the
  /// descriptor before the next accept.
  private func acceptAll() {
    defer { close(listener) }
    while true {
      let socket = accept(listener, nil, nil)
      guard socket >= 0 else { return }
      Thread { [self] in serve(socket) }.start()
    }
  }

  private func serve(_ socket: Int32) {
    defer { close(socket) }
    let connection = ServerConnection(nil, scratch: TransportScratch(), budget: BodyBudget(limitBytes: 1 << 20))
    let head = HeaderBlock()
    var buffer = [UInt8](repeating: 0, count: 1 << 16)
    while true {
      let count = recv(socket, &buffer, buffer.count, 0)
      guard count > 0 else { return }
      buffer.withUnsafeBytes { connection.receive(UnsafeRawBufferPointer(rebasing: $0[..<count]), at: bootTime()) }
      while let event = connection.nextEvent() {
        guard case .http(.request(let handle)) = event else { continue }
        guard respond(handle, connection, head) else { return }
      }
      while let bytes = connection.takeOutput() {
        let sent = send(socket, bytes.baseAddress, bytes.count, Int32(MSG_NOSIGNAL))
        guard sent == bytes.count else { return }
        _ = connection.didSend(sent)
      }
    }
  }

  private func respond(_ handle: StreamHandle, _ connection: ServerConnection, _ head: HeaderBlock) -> Bool {
    guard let session = connection.http2, let view = session.request(handle) else { return true }
    func text(_ bytes: UnsafeRawBufferPointer?) -> String { bytes.map { String(decoding: $0, as: UTF8.self) } ?? "" }
    let request = Request(
      method: "\(view.method)", path: text(view.path), body: text(view.body),
      authorization: text(view.header(.authorization)), isDirect: text(view.header(.fsRoute)) == "direct",
      traceparent: text(view.header(.traceparent)))
    guard let response = handler(request) else { return false }
    head.beginResponse(response.status)
    if let etag = response.etag { head.add("etag", etag) }
    Array(response.body.utf8).withUnsafeBytes { body in
      guard response.isAborted else { return _ = session.respond(handle, head, body: body) }
      session.respondStreaming(handle, head)
      session.write(handle, body)
      session.abort(handle)
    }
    return true
  }
}

/// Listens on a port that the kernel chooses.
func listenOnLoopback() throws -> (socket: Int32, port: UInt16) {
  let address = try SocketAddress("127.0.0.1:0")
  let socket = try Sockets.make(for: address)
  guard address.withPointer({ Glibc.bind(socket, $0, $1) }) == 0, listen(socket, 64) == 0 else {
    throw SystemError("bind", "127.0.0.1:0")
  }
  return (socket, try SocketAddress(boundTo: socket).port)
}
