import FSPrimitives
import FSRing
import FSTransport
import Foundation
import Synchronization

/// A socket that listens on 127.0.0.1. The thread that accepts from it must close it.
struct FakeListener {
  let descriptor: Int32
  let port: UInt16

  init() throws {
    let address = try SocketAddress("127.0.0.1:0")
    let socket = try Sockets.make(for: address)
    guard address.withPointer({ Glibc.bind(socket, $0, $1) }) == 0, listen(socket, 64) == 0 else {
      throw SystemError("bind", "127.0.0.1:0")
    }
    descriptor = socket
    port = try SocketAddress(boundTo: socket).port
  }
}

/// An unencrypted HTTP/2 test server with one thread per connection. A closure provides the responses.
final class FakeServer: Sendable {
  struct Request: Sendable {
    var path: String
    var body: [UInt8]
    /// The headers that identify the caller and the kind of request.
    var authorization: String
    var contentType: String
  }

  enum Response: Sendable {
    case whole(status: Int = 200, [UInt8] = [])
    /// A gRPC response: each body chunk in its own frame, then the status in the trailers.
    case grpc([[UInt8]], status: String? = "0", message: String? = nil)
    /// A trailers-only gRPC response, with the status in the headers.
    case grpcTrailersOnly(status: String)
    /// A response delayed by the given milliseconds. The delay blocks the whole connection.
    indirect case late(UInt32, Response)
    case never
    case cut
  }

  let port: UInt16
  private let listener: Int32
  private let response: @Sendable (Request) -> Response
  private let seen = Mutex<[Request]>([])

  init(_ response: @escaping @Sendable (Request) -> Response) throws {
    let socket = try FakeListener()
    listener = socket.descriptor
    port = socket.port
    self.response = response
    Thread { [self] in acceptAll() }.start()
  }

  /// The requests received so far, in order.
  var requests: [Request] { seen.withLock { $0 } }

  /// Stops accepting connections.
  func stop() { shutdown(listener, Int32(SHUT_RDWR)) }

  /// Accepts connections and finally closes the listener. If another thread closed it, a different server could reuse
  /// the descriptor before the next accept.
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
    let connection = ServerConnection(nil, scratch: TransportScratch(), budget: BodyBudget(limitBytes: 1 << 24))
    var buffer = [UInt8](repeating: 0, count: 1 << 16)
    while true {
      let count = recv(socket, &buffer, buffer.count, 0)
      guard count > 0 else { return }
      buffer.withUnsafeBytes { connection.receive(UnsafeRawBufferPointer(rebasing: $0[..<count]), at: bootTime()) }
      while let event = connection.nextEvent() {
        guard case .http(.request(let handle)) = event, let session = connection.http2,
          let request = session.request(handle).map(Request.init)
        else { continue }
        seen.withLock { $0.append(request) }
        guard respond(response(request), to: handle, session, flush: { flush(connection, socket) }) else { return }
      }
      flush(connection, socket)
    }
  }

  private func flush(_ connection: ServerConnection, _ socket: Int32) {
    while let bytes = connection.takeOutput() {
      let sent = send(socket, bytes.baseAddress, bytes.count, Int32(MSG_NOSIGNAL))
      guard sent == bytes.count else { return }
      _ = connection.didSend(sent)
    }
  }

  /// Sends the response. Returns false to close the connection.
  private func respond(
    _ response: Response, to handle: StreamHandle, _ session: ServerSession, flush: () -> Void
  ) -> Bool {
    let head = HeaderBlock()
    switch response {
    case .whole(let status, let body):
      head.beginResponse(status)
      body.withUnsafeBytes { _ = session.respond(handle, head, body: $0) }
    case .grpc(let chunks, let status, let message):
      head.beginResponse(200)
      head.add("content-type", "application/grpc")
      session.respondStreaming(handle, head)
      for chunk in chunks {
        chunk.withUnsafeBytes { _ = session.write(handle, $0) }
        flush()
      }
      let trailers = HeaderBlock()
      if let status { trailers.add("grpc-status", status) }
      if let message { trailers.add("grpc-message", message) }
      session.finish(handle, trailers: trailers)
    case .grpcTrailersOnly(let status):
      head.beginResponse(200)
      head.add("grpc-status", status)
      session.respond(handle, head)
    case .late(let milliseconds, let response):
      usleep(milliseconds * 1000)
      return respond(response, to: handle, session, flush: flush)
    case .never: break
    case .cut: return false
    }
    return true
  }
}

extension FakeServer.Request {
  init(_ view: RequestView) {
    func text(_ bytes: UnsafeRawBufferPointer?) -> String { bytes.map { String(decoding: $0, as: UTF8.self) } ?? "" }
    self.init(
      path: text(view.path), body: Array(view.body), authorization: text(view.header(.authorization)),
      contentType: text(view.header(.contentType)))
  }
}
