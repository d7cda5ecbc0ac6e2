import FSCLinux
import FSCURing
import FSPrimitives
import Glibc

/// A listening socket, closed on deinitialization. Accepted sockets inherit TCP_NODELAY and keep-alive.
package struct Listener: ~Copyable, Sendable {
  package let descriptor: Int32
  /// The bound address. If port 0 was requested, this has the port that the system chose.
  package let address: SocketAddress

  /// Binds and listens. Typical errors are `isAddressInUse`, `isAddressUnknown` (not a local address) and EACCES (a
  /// privileged port). `[::]` also accepts IPv4 connections.
  package init(_ address: SocketAddress, backlog: Int32 = 4096) throws(SystemError) {
    let descriptor = try Sockets.make(for: address)
    do throws(SystemError) {
      try Sockets.set(descriptor, SOL_SOCKET, SO_REUSEADDR, 1)
      if address.isIPv6 { try Sockets.set(descriptor, Int32(IPPROTO_IPV6), IPV6_V6ONLY, address.isWildcard ? 0 : 1) }
      let bound = address.withPointer { bind(descriptor, $0, $1) }
      guard bound == 0 else { throw SystemError("bind", address.description) }
      guard listen(descriptor, backlog) == 0 else { throw SystemError("listen", address.description) }
      self.address = try SocketAddress(boundTo: descriptor)
      self.descriptor = descriptor
    } catch {
      Glibc.close(descriptor)
      throw error
    }
  }

  deinit { Glibc.close(descriptor) }

  /// Accepts a connection that is waiting in the backlog. Returns nil if there is none, or on any error. It does not
  /// block, provided that no other accept is in flight.
  package func acceptWaiting() -> Int32? {
    var request = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
    guard poll(&request, 1, 0) == 1 else { return nil }
    let accepted = fs_accept(descriptor)
    return accepted >= 0 ? accepted : nil
  }
}

/// Functions on raw socket descriptors, which are closed with `Ring.close`.
package enum Sockets {
  /// Creates a stream socket of the address's family with close-on-exec, TCP_NODELAY and keep-alive (after 60 s, 4
  /// probes 15 s apart).
  package static func make(for address: SocketAddress) throws(SystemError) -> Int32 {
    let family = address.isIPv6 ? AF_INET6 : AF_INET
    let descriptor = socket(family, fs_sock_stream | fs_sock_cloexec, 0)
    guard descriptor >= 0 else { throw SystemError("socket", address.description) }
    do throws(SystemError) {
      let tcp = Int32(IPPROTO_TCP)
      try set(descriptor, tcp, TCP_NODELAY, 1)
      try set(descriptor, SOL_SOCKET, SO_KEEPALIVE, 1)
      try set(descriptor, tcp, TCP_KEEPIDLE, 60)
      try set(descriptor, tcp, TCP_KEEPINTVL, 15)
      try set(descriptor, tcp, TCP_KEEPCNT, 4)
    } catch {
      Glibc.close(descriptor)
      throw error
    }
    return descriptor
  }

  /// Drops the connection if sent data stays unacknowledged this long, so that a dead peer is detected within seconds.
  package static func setSendTimeout(_ descriptor: Int32, milliseconds: Int32) throws(SystemError) {
    try set(descriptor, Int32(IPPROTO_TCP), TCP_USER_TIMEOUT, milliseconds)
  }

  static func set(_ descriptor: Int32, _ level: Int32, _ name: Int32, _ value: Int32) throws(SystemError) {
    var value = value
    guard setsockopt(descriptor, level, name, &value, socklen_t(MemoryLayout<Int32>.size)) == 0 else {
      throw SystemError("setsockopt", "socket \(descriptor)")
    }
  }

  /// Returns how long a newly accepted socket has been connected without sending anything, including its time in the
  /// backlog. Returns zero if it has sent something, or on any error.
  package static func silence(of descriptor: Int32) -> Nanoseconds {
    var byte: UInt8 = 0
    guard recv(descriptor, &byte, 1, Int32(MSG_PEEK) | Int32(MSG_DONTWAIT)) <= 0 else { return .zero }
    var info = tcp_info()
    var size = socklen_t(MemoryLayout<tcp_info>.size)
    guard getsockopt(descriptor, Int32(IPPROTO_TCP), TCP_INFO, &info, &size) == 0 else { return .zero }
    return .milliseconds(UInt64(info.tcpi_last_data_recv))
  }

  /// Sends FIN after the queued bytes, without blocking. An error means that the peer is gone, which the next receive reports.
  package static func shutDownSending(_ descriptor: Int32) { _ = shutdown(descriptor, Int32(SHUT_WR)) }

  /// Connects synchronously, for tools and tests. The socket stays in blocking mode, which the ring supports.
  package static func connectBlocking(to address: SocketAddress) throws(SystemError) -> Int32 {
    let descriptor = try make(for: address)
    guard address.withPointer({ connect(descriptor, $0, $1) }) == 0 else {
      let error = SystemError("connect", address.description)
      Glibc.close(descriptor)
      throw error
    }
    return descriptor
  }

  /// Returns another descriptor for the same socket, or nil if none is free.
  package static func duplicate(_ descriptor: Int32) -> Int32? {
    let copy = fcntl(descriptor, F_DUPFD_CLOEXEC, 0)
    return copy >= 0 ? copy : nil
  }

  /// Closes a descriptor that has no pending ring operations.
  package static func closeNow(_ descriptor: Int32) { Glibc.close(descriptor) }
}
