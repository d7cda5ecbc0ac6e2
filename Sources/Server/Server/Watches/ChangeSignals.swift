import FSNode
import FSPrimitives
import FSSchema
import FSTables

/// Notifies the lanes that watch a table when the log of one of its shards grows in this lane.
///
/// The entry need not be committed: the round that the signal starts waits at the shard's leader until the entry is applied. A signal
/// only saves time. If the node has no replica of a shard, polling finds its changes.
final class ChangeSignals {
  private struct Listener {
    let lane: LaneID
    let table: TableID
  }

  private struct Shard {
    var listeners: [Listener] = []
    /// The end of the log at the last signal.
    var lastIndex: LogIndex?
  }

  private let node: Node
  private let lanes: Lanes
  private var listeners: [Listener] = []
  /// Never iterated.
  private var shards: [ShardID: Shard] = [:]
  /// The catalog from which `shards` was derived.
  private var catalogGeneration: UInt64?
  private(set) var hasListeners = false

  init(node: Node, lanes: Lanes) {
    self.node = node
    self.lanes = lanes
  }

  /// Sets the tables that a lane watches.
  func listen(to tables: [TableID], in lane: LaneID) {
    listeners.removeAll { $0.lane == lane }
    listeners += tables.map { Listener(lane: lane, table: $0) }
    hasListeners = !listeners.isEmpty
    catalogGeneration = nil
  }

  /// Call after each turn of the node, if `hasListeners`.
  @inline(never) func followNode() {
    if catalogGeneration != node.catalogGeneration { findShards() }
    var due: [Listener] = []
    node.forEachActive(isTurnOver: true) { id, replica in
      guard let shard = shards[id], shard.lastIndex != replica.raft.lastIndex else { return }
      shards[id]?.lastIndex = replica.raft.lastIndex
      due += shard.listeners
    }
    for listener in due where listener.lane != lanes.hung {
      lanes.run(in: listener.lane) { [table = listener.table] in $0.clients.keyWatches.hub.noteChange(of: table) }
    }
  }

  private func findShards() {
    catalogGeneration = node.catalogGeneration
    let known = exchange(&shards, with: [:])
    for listener in listeners {
      for record in node.catalog.servingShards(of: listener.table) {
        shards[record.id, default: Shard(lastIndex: known[record.id]?.lastIndex)].listeners.append(listener)
      }
    }
  }
}
