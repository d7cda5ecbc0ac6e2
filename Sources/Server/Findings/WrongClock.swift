/// A node's wall clock that differs from the cluster's time.
struct WrongClock: Decodable {
  /// Negative if the clock is behind.
  var aheadMs: Int64
  /// Whether the node is the only voter, and ignores a jump of its clock.
  var jumped: Bool

  func finding(on node: String) -> Finding {
    let amount = Phrase.duration(milliseconds: aheadMs.magnitude)
    guard !jumped else {
      return Finding(
        kind: .clock, nodes: [node],
        cause:
          "The clock of \(node) has jumped ahead by \(amount). Rows and tokens are still deleted by the earlier time.",
        remedy: "If the new time is right, run `fscluster clock confirm`. Otherwise correct the clock before the node "
          + "restarts, because a restart accepts it.")
    }
    let direction = aheadMs > 0 ? "ahead of" : "behind"
    return Finding(
      kind: .clock, nodes: [node],
      cause: "The clock of \(node) is \(amount) \(direction) the time that a majority of the nodes has reached.",
      remedy: "Compare `date -u` on all nodes, and repair the time service of those that are wrong. Until then, they "
        + "give a wrong `now()`, and may reject valid tokens and certificates.")
  }
}
