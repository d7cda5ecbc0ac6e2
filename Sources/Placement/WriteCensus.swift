import Primitives

/// Whose leaders get the most writes. Each write waits for its timestamp, and those of the oracle's own node wait for no message: so
/// the oracle goes where most of them are, if that stays so.
package struct WriteCensus: Sendable {
  package static let period = Nanoseconds.seconds(10)

  /// Of this period: at the oracle's node, and at the others. Only looked up.
  package var own: UInt64 = 0
  private var others: [NodeID: UInt64] = [:]
  private var begunAt: Instant
  /// Who had the most in the period before.
  private var favourite: NodeID?

  package init(at now: Instant) { begunAt = now }

  package mutating func count(_ writes: UInt64, at node: NodeID) { others[node, default: 0] += writes }

  /// Ends the period if it is over. Returns the node that in this one and the one before was busy, and had more than twice the writes of
  /// the oracle's: so there is no way back while the load stays as it is.
  package mutating func successor(
    of me: NodeLabels, among nodes: [NodeView], busyLoad: UInt64, at now: Instant
  ) -> NodeView? {
    guard now - begunAt >= Self.period else { return nil }
    let least = max(2 * own, busyLoad * UInt64((now - begunAt).wholeMilliseconds) / 1000)
    func writes(_ node: NodeView) -> UInt64 { others[node.member.node] ?? 0 }
    let best = nodes.filter { $0.state == .up && me.mayHandOver(to: $0.labels) && writes($0) > least }
      .max { writes($0) < writes($1) }
    defer { (own, others, begunAt, favourite) = (0, [:], now, best?.member.node) }
    return best?.member.node == favourite ? best : nil
  }
}
