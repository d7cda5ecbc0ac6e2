import FSCLinux
import Glibc

/// An IPv4 or IPv6 address with a port.
package struct SocketAddress: Equatable, Sendable, CustomStringConvertible {
  private var storage: sockaddr_storage
  private let count: socklen_t

  /// The reason why a string is not a valid address.
  package struct ParseError: Error, Equatable, Sendable, CustomStringConvertible {
    package let text: String
    package let reason: String
    package var description: String { "invalid address `\(text)`: \(reason)" }
  }

  /// Parses `127.0.0.1:7101`, `[::1]:7101` or `name:7101`, and takes the first address of a name. Resolving a name
  /// blocks, so an event loop must use a `Resolver` instead.
  package init(_ text: String) throws(ParseError) { self = try SocketAddress.resolve(text)[0] }

  /// Parses an IP address with a port, without blocking. Returns nil for a host name or malformed text.
  package init?(numeric text: String) {
    guard let (host, port) = SocketAddress.split(text),
      let address = SocketAddress.lookUp(host, port, flags: AI_NUMERICHOST).addresses.first
    else { return nil }
    self = address
  }

  /// Returns all addresses of `HOST:PORT`, at least one. Blocks until the system resolver answers.
  static func resolve(_ text: String) throws(ParseError) -> [SocketAddress] {
    guard let (host, port) = split(text) else {
      throw ParseError(text: text, reason: "expected HOST:PORT, with an IPv6 address in brackets")
    }
    var found = lookUp(host, port, flags: AI_ADDRCONFIG)
    // Retry for a machine that has only a loopback interface, but do not wait twice for a name server.
    if found.code != 0, found.code != EAI_AGAIN { found = lookUp(host, port, flags: 0) }
    guard !found.addresses.isEmpty else {
      throw ParseError(text: text, reason: String(cString: gai_strerror(found.code)))
    }
    return found.addresses
  }

  private static func lookUp(_ host: String, _ port: String, flags: Int32) -> (addresses: [SocketAddress], code: Int32)
  {
    var hints = addrinfo()
    hints.ai_socktype = fs_sock_stream
    hints.ai_flags = AI_NUMERICSERV | flags
    var list: UnsafeMutablePointer<addrinfo>?
    let code = getaddrinfo(host, port, &hints, &list)
    guard code == 0, let first = list else { return ([], code) }
    defer { freeaddrinfo(first) }
    let entries = sequence(first: first.pointee) { $0.ai_next?.pointee }
    return (entries.map { SocketAddress(entry: $0) }, 0)
  }

  private init(entry: addrinfo) {
    var storage = sockaddr_storage()
    withUnsafeMutableBytes(of: &storage) {
      $0.copyMemory(from: UnsafeRawBufferPointer(start: entry.ai_addr, count: Int(entry.ai_addrlen)))
    }
    self.storage = storage
    count = entry.ai_addrlen
  }

  package static func == (a: SocketAddress, b: SocketAddress) -> Bool {
    a.count == b.count
      && a.withPointer { first, count in b.withPointer { second, _ in memcmp(first, second, Int(count)) == 0 } }
  }

  /// Splits `HOST:PORT` and removes the brackets around an IPv6 host.
  package static func split(_ text: String) -> (host: String, port: String)? {
    guard let colon = text.lastIndex(of: ":") else { return nil }
    var host = text[..<colon]
    let port = text[text.index(after: colon)...]
    if host.hasPrefix("["), host.hasSuffix("]") {
      host = host.dropFirst().dropLast()
    } else if host.contains(":") {
      return nil
    }
    guard !host.isEmpty, UInt16(port) != nil else { return nil }
    return (String(host), String(port))
  }

  /// The address that a socket is bound to, including the port that the system chose for port 0.
  package init(boundTo descriptor: Int32) throws(SystemError) {
    var storage = sockaddr_storage()
    var count = socklen_t(MemoryLayout<sockaddr_storage>.size)
    let code = withUnsafeMutablePointer(to: &storage) {
      $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { getsockname(descriptor, $0, &count) }
    }
    guard code == 0 else { throw SystemError("getsockname", "socket \(descriptor)") }
    self.storage = storage
    self.count = count
  }

  /// The remote address of a connected socket.
  package init(peerOf descriptor: Int32) throws(SystemError) {
    var storage = sockaddr_storage()
    var count = socklen_t(MemoryLayout<sockaddr_storage>.size)
    let code = withUnsafeMutablePointer(to: &storage) {
      $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { getpeername(descriptor, $0, &count) }
    }
    guard code == 0 else { throw SystemError("getpeername", "socket \(descriptor)") }
    self.storage = storage
    self.count = count
  }

  package var isIPv6: Bool { Int32(storage.ss_family) == AF_INET6 }

  package var isLoopback: Bool {
    let (host, _) = numeric
    return host.hasPrefix("127.") || host == "::1" || host.hasPrefix("::ffff:127.")
  }

  /// Whether this is `0.0.0.0` or `::`, which stand for all local addresses.
  package var isWildcard: Bool { ["0.0.0.0", "::"].contains(numeric.host) }

  package var host: String { numeric.host }
  package var port: UInt16 { UInt16(numeric.port) ?? 0 }

  package var description: String {
    let (host, port) = numeric
    return isIPv6 ? "[\(host)]:\(port)" : "\(host):\(port)"
  }

  private var numeric: (host: String, port: String) {
    var host = [CChar](repeating: 0, count: 64)
    var port = [CChar](repeating: 0, count: 16)
    let code = withPointer { pointer, count in
      getnameinfo(pointer, count, &host, 64, &port, 16, NI_NUMERICHOST | NI_NUMERICSERV)
    }
    guard code == 0 else { return ("?", "0") }
    return (text(host), text(port))
  }

  private func text(_ characters: [CChar]) -> String {
    String(decoding: characters.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
  }

  package func withPointer<R>(_ body: (UnsafePointer<sockaddr>, socklen_t) -> R) -> R {
    withUnsafePointer(to: storage) { pointer in
      pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { body($0, count) }
    }
  }
}
