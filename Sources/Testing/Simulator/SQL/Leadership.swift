import FSNode
import FSPrimitives
import FSTables

/// Identifies the period in which a connection's node has led a row's shard. A lock is not lost within it.
struct Leadership: Equatable {
  private let shard: ShardID
  private let term: Term
  private let span: ShardSpan

  /// Returns nil unless the node leads the shard of this state key. A linked cluster also has writes that ignore locks.
  init?(of key: [UInt8], at connection: SQLConnection, in world: Simulation) {
    let table = StateKey.table(of: key)
    let rowKey = Array(key.dropFirst(StateKey.rowPrefixBytes))
    guard world.site == nil, !connection.isLost, let node = connection.machine.node, node.catalog.table(table) != nil,
      case let shard = node.catalog.shard(of: table, .at(rowKey)), let view = node.view(of: shard), view.isLeader,
      view.span.holds(rowKey)
    else { return nil }
    self.shard = shard
    term = view.raft.term
    span = view.span
  }
}
