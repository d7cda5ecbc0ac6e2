import Foundation
import Synchronization

/// One network namespace per node, connected by a bridge. Links fail as with a broken switch: packets are silently
/// dropped. The test's clients are also on the bridge.
///
///     fscPIDn1  198.18.X.1 ──┐
///     fscPIDn2  198.18.X.2 ──┼── bridge fscPID ── 198.18.X.254, the clients
///     fscPIDn3  198.18.X.3 ──┘
///
/// 198.18.0.0/15 is reserved for network tests (RFC 2544). Requires root, `ip` and `nft`.
final class Network: Partitioner, Sendable {
  private let bridge: String
  private let prefix: String
  private let nodes: [String]

  private init(nodes: [String]) {
    let process = getpid()
    bridge = "fsc\(process)"
    prefix = "198.18.\(process % 250 + 1)"
    self.nodes = nodes
  }

  /// Creates the network. Cleans up on failure.
  static func make(_ nodes: [String]) throws(ChaosError) -> Network {
    let network = Network(nodes: nodes)
    do throws(ChaosError) { try network.setUp() } catch {
      network.remove()
      throw ChaosError(
        message: "no network namespaces (root, iproute2, nftables): \(error.message)",
        isUsage: true)
    }
    return network
  }

  private func setUp() throws(ChaosError) {
    try ip("link", "add", bridge, "type", "bridge")
    try ip("addr", "add", "\(prefix).254/24", "dev", bridge)
    try ip("link", "set", bridge, "up")
    for (index, node) in nodes.enumerated() {
      let (name, link) = (namespace(node), "\(bridge)v\(index + 1)")
      try ip("netns", "add", name)
      try ip("link", "add", link, "type", "veth", "peer", "name", "eth0", "netns", name)
      try ip("link", "set", link, "master", bridge, "up")
      try ip("-n", name, "addr", "add", "\(address(node))/24", "dev", "eth0")
      try ip("-n", name, "link", "set", "eth0", "up")
      try ip("-n", name, "link", "set", "lo", "up")
      try filter(
        node,
        "add table inet cut; add chain inet cut in { type filter hook input priority 0; }; "
          + "add chain inet cut out { type filter hook output priority 0; }; add counter inet cut dropped")
    }
  }

  func remove() {
    for node in nodes { try? ip("netns", "del", namespace(node)) }
    try? ip("link", "del", bridge)
  }

  func address(_ node: String) -> String { "\(prefix).\((nodes.firstIndex(of: node) ?? 0) + 1)" }

  /// The command that runs a program as this node.
  func command(_ node: String) -> [String] { ["ip", "netns", "exec", namespace(node)] }

  // MARK: Cuts

  /// Starts dropping packets atomically, with a single change to the node's firewall rules.
  func cut(_ cut: Cut) throws(ChaosError) {
    let clients = cut.includesClients ? ["\(prefix).254"] : []
    let incoming = (cut.dropFrom.map(address) + clients).map { "in ip saddr \($0)" }
    let outgoing = (cut.dropTo.map(address) + clients).map { "out ip daddr \($0)" }
    try drop(incoming + outgoing, at: cut.node)
  }

  func heal() throws(ChaosError) { for node in nodes { try filter(node, "flush table inet cut") } }

  /// Drops a percentage of the packets between `node` and the others. They are dropped at the receiver, because a
  /// sender would notice immediately.
  func lose(percent: UInt64, of node: String) throws(ChaosError) {
    for other in nodes where other != node {
      for (from, to) in [(node, other), (other, node)] {
        try drop(["in ip saddr \(address(from)) numgen random mod 100 < \(percent)"], at: to)
      }
    }
  }

  /// Returns the number of packets dropped since the network was created.
  func dropped() throws(ChaosError) -> Int {
    var sum = 0
    for node in nodes {
      let text = try filter(node, "list counter inet cut dropped")
      sum += text.firstMatch(of: /packets (\d+)/).flatMap { Int($0.1) } ?? 0
    }
    return sum
  }

  private func drop(_ matches: [String], at node: String) throws(ChaosError) {
    try filter(node, matches.map { "add rule inet cut \($0) counter name dropped drop" }.joined(separator: "; "))
  }

  private func namespace(_ node: String) -> String { bridge + node }

  @discardableResult
  private func filter(_ node: String, _ rules: String) throws(ChaosError) -> String {
    try Program.run("/usr/bin/env", command(node) + ["nft", rules])
  }

  private func ip(_ arguments: String...) throws(ChaosError) { _ = try Program.run("/usr/bin/env", ["ip"] + arguments) }
}
