import FSPrimitives
import FSSchema
import FSTables

/// The pinned snapshots and the subscriptions, which keep old data readable. It is an immutable view of a node's catalog.
package struct Retention: Sendable {
  private let catalog: Catalog

  /// Whether this node rejects writes for lack of disk space.
  package let isDiskFull: Bool
  /// The setting `history-retention`.
  package let historyDuration: Nanoseconds
  package let retirement: RetirementLimits
  /// The setting `change-retention-size`.
  package let changeBytesMax: UInt64

  package init(
    _ catalog: Catalog = Catalog(), isDiskFull: Bool = false, historyDuration: Nanoseconds = .zero,
    retirement: RetirementLimits = RetirementLimits(), changeBytesMax: UInt64 = 0
  ) {
    self.changeBytesMax = changeBytesMax
    self.historyDuration = historyDuration
    self.catalog = catalog
    self.isDiskFull = isDiskFull
    self.retirement = retirement
  }

  /// Sorted by name. It includes the temporary ones.
  package var subscriptions: [Subscription] { catalog.subscriptions }

  package func subscriptions(covering table: TableID) -> [Subscription] {
    subscriptions.filter { $0.covers(table, in: catalog) }
  }

  /// Returns the subscriptions whose backlog grows when these tables are written. A shard has one change index for all its tables.
  package func subscriptions(sharingShardsWith tables: [TableID]) -> [Subscription] {
    func group(of table: TableID) -> String? { catalog.table(table)?.description.colocation?.group }
    let groups = Set(tables.compactMap(group))
    return subscriptions.filter { subscription in
      if let own = subscription.table.flatMap(group), groups.contains(own) { return true }
      return tables.contains { subscription.covers($0, in: catalog) }
    }
  }

  /// See `Catalog.changeHorizon`.
  package var changeHorizon: Timestamp { catalog.changeHorizon }

  /// See `Catalog.progressTable`.
  package var linkProgressTable: Table? { catalog.progressTable }

  /// See `LinkRecord.isForeign`.
  package func isForeign(_ timestamp: Timestamp) -> Bool { catalog.link?.isForeign(timestamp) ?? false }

  /// Returns the pinned snapshots at which a table exists, oldest first.
  package func pins(including table: TableID) -> [Timestamp] {
    guard let createdAt = catalog.placement(table)?.createdAt else { return [] }
    return catalog.pins.map(\.version).filter { $0 >= createdAt }
  }

  /// Returns the user who has pinned a snapshot, or nil if it is not pinned.
  package func owner(ofPin snapshot: Timestamp) -> String? { catalog.pins.first { $0.version == snapshot }?.owner }

  /// Whether a stored table had been created by a timestamp. A later one with the same name would seem to have been empty.
  package func existed(_ table: TableID, at snapshot: Timestamp) -> Bool {
    catalog.placement(table).map { $0.createdAt <= snapshot } ?? false
  }

  /// Returns the name of a table, which may have been dropped. Returns nil once it has been removed.
  package func name(of table: TableID) -> String? { catalog.table(table)?.name }

  /// Returns the name of the table that a shard belongs to. Returns nil for a shared shard.
  package func tableName(of shard: ShardID) -> String? {
    catalog.isShared(shard) ? nil : catalog.table(of: shard)?.name
  }

  /// Returns the first table with this name that may have readable changes after a cursor.
  package func firstTable(named name: String, after cursor: Timestamp) -> (table: Table, createdAt: Timestamp)? {
    for id in catalog.retained + [catalog.table(named: name)?.id].compactMap(\.self) {
      guard let table = catalog.table(id), Name(table.name) == Name(name), let placement = catalog.placement(id),
        placement.droppedAt.map({ $0 > cursor }) ?? true
      else { continue }
      return (table, placement.createdAt)
    }
    return nil
  }

  /// Returns the table that had this name at a snapshot. It may have been dropped since. Returns nil once it has been removed.
  package func table(named name: String, at snapshot: Timestamp) -> Table? {
    firstTable(named: name, after: snapshot).flatMap { $0.createdAt <= snapshot ? $0.table : nil }
  }

  /// Whether the table's name still refers to it.
  package func isCurrent(_ table: TableID) -> Bool { catalog.placement(table)?.state == .ready }

  /// See `InitialPlacement.lineage`.
  package func lineage(of table: TableID) -> Timestamp? { catalog.placement(table)?.lineage }
}
