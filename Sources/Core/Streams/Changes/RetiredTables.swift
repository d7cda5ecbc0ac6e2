import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// Decides which dropped tables with named storage keep their closed shards, so that they can be restored (Docs/Decisions/0312). All
/// other storage of SQL is kept by `StorageSweeper`, because it needs no name.
///
/// It has no state of its own.
package struct RetiredTables {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let budget: HistoryBudget

  /// Each of them keeps at least one Raft group.
  private static let countMax = 100

  package init(lane: Lane, replicaSet: ReplicaSet, budget: HistoryBudget) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.budget = budget
  }

  /// Returns whether a table that is dropped now should be retired instead of removed.
  package func admits(_ table: TableID) -> Bool {
    guard budget.retirementLimits().count > 0, lane.catalog.placement(table)?.state == .ready else { return false }
    // A quorum recovery can lose shards, and their table must then be dropped in any case.
    return isRestorable(table) && !lane.catalog.shards(of: table).contains { replicaSet.isReportedLost($0.id) }
  }

  /// Returns the dropped tables that have to stay, given the time at which this node first saw each of them as dropped. The set must
  /// not be iterated.
  func kept(seenAt: (TableID) -> Instant) -> Set<TableID> {
    let catalog = lane.catalog
    var tables: [TableID] = []
    var candidates: [RetirementLimits.Candidate] = []
    var kept: Set<TableID> = []
    guard lane.settings.retiredTablesMax > 0 else { return kept }
    for case let placement? in catalog.retained.filter(isRestorable).map(catalog.placement) {
      guard let droppedAt = placement.droppedAt else { continue }
      let table = placement.table
      if catalog.pins.contains(where: { placement.createdAt <= $0.version && $0.version < droppedAt }) {
        kept.insert(table)
      }
      tables.append(table)
      let shards = catalog.shards(of: table).count
      candidates.append(.init(retiredAt: droppedAt, seenAt: seenAt(table), bytes: bytes(of: table), shards: shards))
    }
    var limits = budget.retirementLimits()
    limits.count = min(limits.count, Self.countMax)
    for (table, stays) in zip(tables, limits.admitted(candidates, at: lane.now)) where stays { kept.insert(table) }
    return kept
  }

  /// A shared shard purges the rows of a table as soon as it has closed it.
  private func isRestorable(_ id: TableID) -> Bool {
    guard let name = lane.catalog.table(id)?.name, lane.catalog.sharedShard(of: id) == nil else { return false }
    return !name.utf8.starts(with: KeyValueTable.namePrefix.utf8) && !FenceMarker.isName(name)
      && !name.hasPrefix(Catalog.restoreMarker) && !Name(name).isReserved
  }

  private func bytes(of table: TableID) -> UInt64 {
    let reports = lane.catalog.shards(of: table).compactMap { replicaSet.replica($0.id)?.place.report }
    return reports.reduce(0) { $0 + $1.bytes + $1.retainedBytes }
  }
}
