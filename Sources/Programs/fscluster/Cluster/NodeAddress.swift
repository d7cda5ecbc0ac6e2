import FSAdmin

/// `HOST:PORT` as given by `--node`: a host name, an IPv4 address or an IPv6 address in brackets.
struct NodeAddress: Hashable, CustomStringConvertible {
  /// The host, without brackets.
  let host: String
  let port: UInt16

  init(_ text: String) throws(CommandError) {
    let invalid = CommandError.usage(
      "`\(text)` is not a valid node address", next: "Use HOST:PORT, for example 127.0.0.1:7101 or [::1]:7101.")
    guard let colon = text.lastIndex(of: ":"), let port = UInt16(text[text.index(after: colon)...]), port > 0 else {
      throw invalid
    }
    var host = text[..<colon]
    if host.hasPrefix("["), host.hasSuffix("]") {
      host = host.dropFirst().dropLast()
      guard host.contains(":") else { throw invalid }
    } else if host.contains(":") {
      throw invalid
    }
    guard !host.isEmpty, host.utf8.count <= 253, host.utf8.allSatisfy(NodeAddress.isHostByte) else { throw invalid }
    self.host = String(host)
    self.port = port
  }

  private static func isHostByte(_ byte: UInt8) -> Bool {
    switch byte {
    case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
      UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "."), UInt8(ascii: "-"), UInt8(ascii: ":"),
      UInt8(ascii: "_"):
      true
    default: false
    }
  }

  var isLoopback: Bool { host == "localhost" || host == "::1" || host.hasPrefix("127.") }

  /// Whether both addresses certainly belong to one machine. Names are not resolved.
  func sharesHost(with other: NodeAddress) -> Bool {
    host.lowercased() == other.host.lowercased() || isLoopback && other.isLoopback
  }

  /// Whether the host stands for all local addresses. A node can listen on it, but not advertise it.
  var isWildcard: Bool { host == "0.0.0.0" || host == "::" }

  var description: String { NodeAddress.text(host, port) }

  static func text(_ host: String, _ port: UInt16) -> String {
    host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)"
  }
}
