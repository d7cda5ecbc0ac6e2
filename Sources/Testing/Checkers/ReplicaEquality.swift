import FSPrimitives

/// Checks that replicas that applied the same log up to the same index have the same state.
///
/// It receives (shard, applied index, hash) reports in any order and compares each with the first report for that
/// position. It remembers the last `limit` positions.
package struct ReplicaEquality: Sendable {
  private struct Position: Hashable, Sendable {
    let shard: ShardID
    let applied: LogIndex
  }

  private struct Report: Sendable {
    let node: NodeID
    let hash: UInt64
  }

  private let limit: Int
  private var reports: [Position: Report] = [:]
  /// The remembered positions. Once full, this is a ring buffer that starts at `oldest`.
  private var order: [Position] = []
  private var oldest = 0
  /// The number of comparisons between different nodes. A test without any has verified nothing.
  package private(set) var comparisons = 0

  package init(limit: Int = 100_000) {
    precondition(limit > 0, "the limit must be positive")
    self.limit = limit
  }

  package mutating func observe(
    node: NodeID, shard: ShardID, applied: LogIndex, stateHash: UInt64
  ) -> Violation? {
    let position = Position(shard: shard, applied: applied)
    guard let first = reports[position] else {
      remember(position, Report(node: node, hash: stateHash))
      return nil
    }
    if first.node != node { comparisons += 1 }
    guard first.hash != stateHash else { return nil }
    return Violation(
      rule: "ReplicaEquality",
      detail: "shard \(shard) at \(applied): \(first.node) has state hash \(hex(first.hash)), \(node) \(hex(stateHash))"
    )
  }

  private mutating func remember(_ position: Position, _ report: Report) {
    reports[position] = report
    if order.count < limit { return order.append(position) }
    reports[order[oldest]] = nil
    order[oldest] = position
    oldest = (oldest + 1) % limit
  }

  private func hex(_ hash: UInt64) -> String { String(hash, radix: 16) }
}
