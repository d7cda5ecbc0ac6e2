import FSEncoding
import FSPrimitives
import FSSchema
import FSStore
import FSTables

/// Estimates the sizes of stored tables from a few pages of each of this lane's replicas (Docs/Decisions/0136).
struct TableSizes {
  let lane: Lane
  let replicaSet: ReplicaSet
  let pageLoader: PageLoader

  /// Returns a JSON object with `table`, `shard` and `bytes` for each shard of a table. It has no `bytes` if the lane has no
  /// replica, or first has to read a page. The requester then uses another lane's estimate, or asks again.
  func rows(of table: TableID) -> [[UInt8]] {
    guard lane.catalog.table(table) != nil else { return [] }
    let own = lane.catalog.shards(of: table).filter { !$0.isPending }.map { $0.id }
    return (own.count > 1 ? own : [lane.catalog.firstShard(of: table)]).map { shard in
      var json = JSONObjectWriter()
      json.add("table", UInt64(table.rawValue))
      json.add("shard", UInt64(shard.rawValue))
      do throws(PageMissing) {
        if let bytes = try bytes(of: table, in: shard) { json.add("bytes", bytes) }
      } catch {
        // The driver calls this between steps, when the lane's effects are not collected.
        lane.tasks.soon { loadMissingPage(of: table, in: shard) }
      }
      return json.finish()
    }
  }

  private func loadMissingPage(of table: TableID, in shard: ShardID) {
    do throws(PageMissing) { _ = try bytes(of: table, in: shard) } catch { pageLoader.load(error, for: .shard(shard)) }
  }

  /// A lane that has never been a member of the shard has an empty replica, which has applied nothing.
  private func bytes(of table: TableID, in shard: ShardID) throws(PageMissing) -> UInt64? {
    guard lane.fault == nil, !lane.isClosing, let replica = replicaSet.replica(shard), replica.isReadable,
      !replica.isDamaged, replica.appliedIndex > .zero
    else { return nil }
    return try withBytes(StateKey.rowPrefix(table), StateKey.rowsEnd(of: table)) { (from, to) throws(PageMissing) in
      try lane.store.estimatedBytes(shard, from: from, to: to)
    }
  }
}
