import FSCLinux
import FSCURing
import Glibc

/// Sends datagrams to a Unix domain socket without blocking.
package final class LocalDatagramSocket {
  private let descriptor: Int32
  private let name: String
  private let address: sockaddr_un
  private let addressBytes: Int

  /// SOCK_DGRAM.
  private static let datagram: Int32 = 2

  /// `name` is an absolute path or, after `@`, a name in the abstract namespace. Any other name fails with EINVAL.
  package init(to name: String) throws(SystemError) {
    var address = sockaddr_un()
    var path = Array(name.utf8)
    guard name.hasPrefix("/") || name.hasPrefix("@"), path.count < MemoryLayout.size(ofValue: address.sun_path) else {
      throw SystemError("socket", name, code: EINVAL)
    }
    if name.hasPrefix("@") { path[0] = 0 }
    address.sun_family = sa_family_t(AF_UNIX)
    withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path) }
    let opened = socket(AF_UNIX, Self.datagram | fs_sock_cloexec, 0)
    guard opened >= 0 else { throw SystemError("socket", name) }
    descriptor = opened
    self.name = name
    self.address = address
    addressBytes = MemoryLayout<sa_family_t>.size + path.count
  }

  deinit { Glibc.close(descriptor) }

  /// Sends one datagram. Fails with EAGAIN if the receiver's queue is full.
  package func send(_ text: String) throws(SystemError) {
    let flags = Int32(MSG_NOSIGNAL) | Int32(MSG_DONTWAIT)
    let sent = withUnsafePointer(to: address) {
      $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
        sendto(descriptor, text, text.utf8.count, flags, $0, socklen_t(addressBytes))
      }
    }
    guard sent >= 0 else { throw SystemError("sendto", name) }
  }
}
