import FSPlacement
import FSPrimitives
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
  /// - Parameter shardBytes: The size of the shard in question. Shards that have not reported since their last split, or since this
  ///   node's start, are assumed to be as large. A lack of reports then splits nothing.
  func splitBytes(of table: TableID, shardBytes: UInt64) -> UInt64 {
    var tableBytes: UInt64 = 0
    for record in lane.catalog.shards(of: table) {
      let report = replicaSet.replica(record.id)?.place.report
      let isKnown = record.isPending || report?.epoch == record.span.epoch
      tableBytes += max(report?.bytes ?? 0, isKnown ? 0 : shardBytes)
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
    return max(1, min(limit, 1 << 50) * lane.settings.placement.partPercent / 100)
  }
}
