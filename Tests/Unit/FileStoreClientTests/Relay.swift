import FSRing
import Foundation
import TestNodes

/// A TCP proxy to a port on 127.0.0.1 that can drop responses on demand.
final class Relay: Sendable {
  private struct State {
    var dropsResponses = false
    /// The number of calls to `cut`. Connections accepted before the latest one are closed.
    var cuts = 0
  }

  let port: UInt16
  private let listener: Int32
  private let state = Locked(State())

  init(to target: UInt16) throws {
    (listener, port) = try listenOnLoopback()
    Thread { [self] in
      defer { close(listener) }
      while case let client = accept(listener, nil, nil), client >= 0 {
        let cuts = state.withLock { $0.cuts }
        Thread { [self] in try? serve(client, target, cuts) }.start()
      }
    }.start()
  }

  func dropResponses() { state.withLock { $0.dropsResponses = true } }

  /// Closes all connections. New connections work normally.
  func cut() { state.withLock { $0 = State(cuts: $0.cuts + 1) } }

  func stop() {
    cut()
    shutdown(listener, Int32(SHUT_RDWR))
  }

  private func serve(_ client: Int32, _ target: UInt16, _ cuts: Int) throws {
    defer { close(client) }
    let address = try SocketAddress("127.0.0.1:\(target)")
    let node = try Sockets.make(for: address)
    defer { close(node) }
    guard address.withPointer({ connect(node, $0, $1) }) == 0 else { return }
    var buffer = [UInt8](repeating: 0, count: 16 << 10)
    while state.withLock({ $0.cuts == cuts }) {
      var ends = [client, node].map { pollfd(fd: $0, events: Int16(POLLIN), revents: 0) }
      poll(&ends, 2, 20)
      for end in ends where end.revents != 0 {
        let count = recv(end.fd, &buffer, buffer.count, 0)
        let now = state.withLock { $0 }
        guard count > 0, now.cuts == cuts else { return }
        if end.fd == node, now.dropsResponses { continue }
        guard send(end.fd == node ? client : node, buffer, count, Int32(MSG_NOSIGNAL)) == count else { return }
      }
    }
  }
}
