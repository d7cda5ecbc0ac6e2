import FSRing
import FileStoreClient
import Foundation

/// A minimal unencrypted HTTP/1.0 GET, for reading the metrics of other systems.
enum PlainHTTP {
  static func get(_ endpoint: Endpoint, _ path: String) throws(BenchError) -> String {
    let address: SocketAddress
    do throws(SocketAddress.ParseError) { address = try SocketAddress(endpoint.authority) } catch {
      throw .usage("\(error)")
    }
    let socket = try BenchError.system { () throws(SystemError) in try Sockets.connectBlocking(to: address) }
    defer { Sockets.closeNow(socket) }
    var limit = timeval(tv_sec: 10, tv_usec: 0)
    setsockopt(socket, SOL_SOCKET, SO_RCVTIMEO, &limit, socklen_t(MemoryLayout<timeval>.size))
    let request = "GET \(path) HTTP/1.0\r\nhost: \(endpoint.authority)\r\n\r\n"
    guard send(socket, request, request.utf8.count, Int32(MSG_NOSIGNAL)) == request.utf8.count else {
      throw .failed("\(endpoint)\(path): \(systemText(errno))")
    }
    guard let body = body(of: try read(socket, "\(endpoint)\(path)")) else {
      throw .failed("\(endpoint)\(path) did not return status 200")
    }
    return body
  }

  private static func read(_ socket: Int32, _ what: String) throws(BenchError) -> [UInt8] {
    var (all, part) = ([UInt8](), [UInt8](repeating: 0, count: 64 << 10))
    while true {
      let count = recv(socket, &part, part.count, 0)
      // EINTR also occurs without a signal while this thread's ring has operations in flight.
      if count < 0, errno == EINTR { continue }
      guard count >= 0 else { throw .failed("\(what): \(systemText(errno))") }
      if count == 0 { return all }
      all += part[..<count]
    }
  }

  /// Returns the body of a response with status 200, or nil.
  static func body(of response: [UInt8]) -> String? {
    let text = String(decoding: response, as: UTF8.self)
    guard text.prefix(12).hasSuffix(" 200"), let head = text.range(of: "\r\n\r\n") else { return nil }
    return String(text[head.upperBound...])
  }
}
