import FSYAML

/// A node's `config.yaml` as `init` writes it. Paths are relative to the file, so that the directory may be moved.
struct NodeConfiguration {
  var cluster: String
  var node: String
  var nodes: [(name: String, address: String)]
  var insecure: Bool
  /// The address to listen on. Nil stands for the node's entry in `nodes`.
  var listen: String?
  /// The settings that a joining node takes over from a member.
  var inherited: [String: String] = [:]

  private var addressLines: String {
    let advertised = nodes.first { $0.name == node }?.address ?? ""
    guard let listen, listen != advertised else { return "address: \"\(advertised)\"" }
    return "listen: \"\(listen)\"\nadvertise: \"\(advertised)\""
  }

  var yaml: String {
    var text = """
      # Settings of node \(node). `filestored --check --config FILE` prints all settings, including defaults.
      cluster: "\(cluster)"
      node: \(node)
      \(addressLines)
      data: data
      ca: ../ca
      certificate: node.pem
      key: node.key

      """
    text += NodeConfiguration.peers(nodes) + "\n"
    if sharesHost {
      text += "# Other nodes run on this machine, so the defaults would be too large.\nmemory: 1GiB\ncores: 1\n"
    }
    if insecure { text += "insecure: true\n" }
    for name in inherited.keys.sorted() { text = Self.setting(name, to: inherited[name] ?? "", in: text) }
    return text
  }

  /// Whether another node runs on this node's machine.
  private var sharesHost: Bool {
    guard let text = nodes.first(where: { $0.name == node })?.address, let own = try? NodeAddress(text) else {
      return false
    }
    return nodes.contains { $0.name != node && (try? NodeAddress($0.address))?.sharesHost(with: own) == true }
  }

  private static func peers(_ nodes: [(name: String, address: String)]) -> String {
    (["peers:"] + nodes.map { "  \($0.name): \"\($0.address)\"" }).joined(separator: "\n")
  }

  /// Returns `yaml` with its `peers:` block replaced. The block ends at the next unindented line. Returns nil if the
  /// peers are not written in that form.
  static func replacingPeers(_ yaml: String, by nodes: [(name: String, address: String)]) -> String? {
    var lines = yaml.split(separator: "\n", omittingEmptySubsequences: false).map(String.init)
    guard let first = lines.firstIndex(where: { $0.hasPrefix("peers:") }) else { return nil }
    var end = first + 1
    while end < lines.count, lines[end].isEmpty || lines[end].first == " " { end += 1 }
    while lines[end - 1].isEmpty { end -= 1 }
    lines.replaceSubrange(first..<end, with: [peers(nodes)])
    let text = lines.joined(separator: "\n")
    let read = try? YAMLMapping(text).strings("peers")
    return read?.count == nodes.count && nodes.allSatisfy { read?[$0.name] == $0.address } ? text : nil
  }

  /// Returns `yaml` with a setting that takes one line. Any line that already has the setting is replaced.
  static func setting(_ name: String, to value: String, in yaml: String) -> String {
    let isPlain = value.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "/._-".contains($0)) }
    let escaped: [String] = value.map { $0 == "'" ? "''" : String($0) }
    let quoted = "'\(escaped.joined())'"
    let line = "\(name): \(isPlain && value.first != "-" ? value : quoted)"
    var lines = yaml.split(separator: "\n", omittingEmptySubsequences: false).map(String.init)
    if lines.last?.isEmpty == true { lines.removeLast() }
    if let index = lines.firstIndex(where: { $0.hasPrefix(name + ":") }) {
      lines[index] = line
    } else {
      lines.append(line)
    }
    return lines.joined(separator: "\n") + "\n"
  }

  /// Returns the configured addresses. Each is nil if it is not set or not valid, which filestored will report.
  static func addresses(_ yaml: String) -> (listen: NodeAddress?, advertise: NodeAddress?) {
    guard let settings = try? YAMLMapping(yaml) else { return (nil, nil) }
    func address(_ key: String) -> NodeAddress? {
      (try? settings.string(key) ?? settings.string("address")).flatMap { try? NodeAddress($0) }
    }
    let listen = address("listen")
    let advertise = address("advertise")
    return (listen, advertise?.isWildcard == true ? nil : advertise)
  }

  /// Returns whether the node is configured for plaintext. Validating the other settings is left to filestored.
  static func isInsecure(_ yaml: String) -> Bool {
    (try? YAMLMapping(yaml).bool("insecure")) ?? false
  }
}
