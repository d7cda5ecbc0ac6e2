import FSEncoding
import FSPrimitives
import FSSchema
import FSStore
import FSTables

/// Estimates the sizes of stored tables from a few pages of each of this lane's replicas (Docs/Decisions/0136 and 0363).
struct TableSizes {
  let lane: Lane
  let replicaSet: ReplicaSet
  let pageLoader: PageLoader

  /// The pages that are read on each level of a tree, besides those at the ends of the table.
  private static let probes = 8

  /// Returns a JSON object for each shard of a table, with `table`, `shard`, the `bytes` of the keys and values, and the `disk_bytes`
  /// of their pages. It has no sizes if the lane has no replica, or first has to read a page. The requester then uses another lane's
  /// estimate, or asks again.
  func rows(of table: TableID) -> [[UInt8]] {
    guard lane.catalog.table(table) != nil else { return [] }
    let own = lane.catalog.shards(of: table).filter { !$0.isPending }.map { $0.id }
    return (own.count > 1 ? own : [lane.catalog.firstShard(of: table)]).map { shard in
      var json = JSONObjectWriter()
      json.add("table", UInt64(table.rawValue))
      json.add("shard", UInt64(shard.rawValue))
      do throws(PageMissing) {
        if let size = try size(of: table, in: shard) {
          json.add("bytes", UInt64(size.bytes))
          json.add("disk_bytes", UInt64((size.leaves + size.overflowPages) * Store.pageBytes))
        }
      } catch {
        // The driver calls this between steps, when the lane's effects are not collected. The pointers may be stale by the next step.
        _ = lane.store.takeReadAhead()
        lane.tasks.soon { loadMissingPages(of: table, in: shard) }
      }
      return json.finish()
    }
  }

  private func loadMissingPages(of table: TableID, in shard: ShardID) {
    do throws(PageMissing) { _ = try size(of: table, in: shard) } catch {
      for missing in [error] + lane.store.takeReadAhead() { pageLoader.load(missing, for: .shard(shard)) }
    }
  }

  /// A lane that has never been a member of the shard has an empty replica, which has applied nothing.
  private func size(of table: TableID, in shard: ShardID) throws(PageMissing) -> TreeSize? {
    guard lane.fault == nil, !lane.isClosing, let replica = replicaSet.replica(shard), replica.isReadable,
      !replica.isDamaged, replica.appliedIndex > .zero
    else { return nil }
    return try withBytes(StateKey.rowPrefix(table), StateKey.rowsEnd(of: table)) { (from, to) throws(PageMissing) in
      try lane.store.estimateSize(shard, from: from, to: to, probes: Self.probes)
    }
  }
}
