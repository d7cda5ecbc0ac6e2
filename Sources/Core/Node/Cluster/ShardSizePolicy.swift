import FSPlacement
import FSPrimitives
import FSRaft
import FSSchema
import FSTables

/// Derives the size of a table's shards from the reports that all nodes receive (Docs/Decisions/0286).
///
/// It has no state of its own.
struct ShardSizePolicy {
  let lane: Lane
  let replicaSet: ReplicaSet

  /// Returns the size of the rows at which a shard of the table is split. A call costs O(n) in the table's shards.
  ///
  /// - Parameter shardBytes: The size of the shard in question. Shards that have not reported since this node's start are assumed to
  ///   be as large, so that a restart splits nothing.
  func splitBytes(of table: TableID, shardBytes: UInt64) -> UInt64 {
    var tableBytes: UInt64 = 0
    for record in lane.catalog.shards(of: table) where !record.isPending {
      tableBytes += replicaSet.replica(record.id)?.place.report?.bytes ?? shardBytes
    }
    return lane.settings.placement.splitBytes(
      tableBytes: tableBytes, nodes: lane.system.raft.configuration.voters.count)
  }

  /// Returns the size of the parts into which a split or a detach should divide its count of the departing rows. Returns nil if the
  /// scheduler would not split the table, or the cluster version is too old.
  func partBytes(of table: TableID, in shard: ShardID) -> UInt64? {
    guard lane.catalog.clusterVersion >= .fourth, lane.settings.placement.balances,
      lane.catalog.table(table)?.description.autoSplits == true
    else { return nil }
    let limit = splitBytes(of: table, shardBytes: replicaSet.replica(shard)?.place.report?.bytes ?? 0)
    // One part can grow by half before it is split, and two exceed the limit.
    return min(max(1, limit / 3 * 2), 1 << 50)
  }
}
