import FSPrimitives

/// Counts writes by the node that leads their shard. Every write waits for a timestamp, which needs no round trip on
/// the oracle's node, so the oracle moves to the node that consistently gets the most writes.
package struct WriteCensus: Sendable {
  package static let period = Nanoseconds.seconds(10)

  /// The writes in this period on the oracle's node and on the other nodes. The dictionary is never iterated.
  package var own: UInt64 = 0
  private var others: [NodeID: UInt64] = [:]
  private var begunAt: Instant
  /// The node with the most writes in the previous period.
  private var favourite: NodeID?

  package init(at now: Instant) { begunAt = now }

  package mutating func count(_ writes: UInt64, at node: NodeID) { others[node, default: 0] += writes }

  /// Ends the period if it is over. Returns a node that was busy and had more than twice the writes of the oracle's
  /// node in both this period and the previous one. That margin keeps the oracle from moving back under a steady load.
  ///
  /// A node that `hasClients` need not be busy, because the oracle is the only remote wait of its commits.
  package mutating func successor(
    of me: NodeLabels, among nodes: [NodeView], busyLoad: UInt64, at now: Instant,
    hasClients: (NodeID) -> Bool = { _ in false }
  ) -> NodeView? {
    guard now - begunAt >= Self.period else { return nil }
    let milliseconds = UInt64((now - begunAt).wholeMilliseconds)
    func least(_ node: NodeView) -> UInt64 {
      max(2 * own, (hasClients(node.member.node) ? 1 : busyLoad) * milliseconds / 1000)
    }
    func writes(_ node: NodeView) -> UInt64 { others[node.member.node] ?? 0 }
    let best = nodes.filter { $0.state == .up && me.mayTransferLeadership(to: $0.labels) && writes($0) > least($0) }
      .max { writes($0) < writes($1) }
    defer { (own, others, begunAt, favourite) = (0, [:], now, best?.member.node) }
    return best?.member.node == favourite ? best : nil
  }
}
