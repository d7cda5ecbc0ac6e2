import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

/// The system shard's commands for subscriptions. They own the list of subscriptions, their backups' results and the change horizon.
///
/// A table's changes are in its shards, so a table that a subscription covers is not removed when it is dropped. Nor is one that
/// is retired, so that it can be restored:
///
///     ready ─► closing ─► retained ─► leaving        the name is free from `retained` on
///       └────────────────────────────────┘          without a subscription
struct SubscriptionCommands {
  let area: StagingArea

  private var systemRows: SystemRows { SystemRows(area: area) }
  private var tableCommands: TableCommands { TableCommands(area: area) }

  func subscription(_ reader: inout ByteReader, _ version: Timestamp) throws(PrepareFailure) -> CommandResult {
    guard area.catalog.isSystemCatalog, let command = try? SubscriptionCommand(from: &reader), reader.isAtEnd else {
      return .malformed
    }
    switch command {
    case .create(let name, let table, let owner, let coversDatabase):
      guard area.catalog.subscription(named: name) == nil else { return .subscription(.exists) }
      guard table.map({ area.catalog.placement($0)?.state == .ready }) ?? true else { return .tableNotFound }
      return try stage(
        Subscription(
          name: name, table: table, owner: owner, createdAt: version, cursor: version, coversDatabase: coversDatabase),
        version)
    case .renew(let table, let position, let period, let owner, let coversDatabase):
      guard table.map({ area.catalog.placement($0)?.isDropping == false }) ?? true else { return .tableNotFound }
      let subscription = renewed(
        table, coversDatabase: coversDatabase, for: owner ?? "", at: min(position ?? version, version), UInt64(period),
        version)
      return try stage(subscription, version)
    case .acknowledge(let name, let cursor):
      guard var subscription = area.catalog.subscription(named: name) else { return .subscription(.notFound) }
      guard cursor < version else { return .subscription(.cursorInFuture) }
      subscription.cursor = max(subscription.cursor, cursor)
      return try stage(subscription, version)
    case .drop(let name):
      guard area.catalog.subscription(named: name) != nil else { return .subscription(.notFound) }
      try removeSubscriptions(where: { Name($0.name) == Name(name) }, version)
      return .subscription(.done)
    case .move(let name, let table, let coversDatabase):
      guard let owner = area.catalog.subscription(named: name)?.owner else { return .subscription(.notFound) }
      guard area.catalog.placement(table)?.state == .ready else { return .tableNotFound }
      return try stage(
        Subscription(
          name: name, table: table, owner: owner, createdAt: version, cursor: version, coversDatabase: coversDatabase),
        version)
    case .redirect(let old, let new): return try redirect(from: old, to: new, version)
    case .narrow(let name, let table):
      guard var subscription = area.catalog.subscription(named: name), subscription.table == table else {
        return .subscription(.done)
      }
      subscription.coversDatabase = false
      return try stage(subscription, version)
    case .recordBackup(let name, let kind, let outcome, let destination):
      guard area.catalog.subscription(named: name) != nil else { return .subscription(.notFound) }
      var result =
        area.catalog.backupResults(of: name).first { $0.kind == kind } ?? BackupResult(bookmark: name, kind: kind)
      result.apply(outcome, destination: destination)
      try systemRows.stagePut(SystemTables.settings, result.key, [.json(result.json)], version)
      area.stage(.backupResultSet(result))
      return .subscription(.done)
    case .retain(let table): return try retain(table, version)
    case .replace(let table, let timestamp): return try tableCommands.dropReplacedTable(table, at: timestamp, version)
    case .retire(let table, let timestamp): return try tableCommands.retire(table, replacedAt: timestamp, version)
    case .release(let table):
      return area.catalog.isRetained(table) ? try tableCommands.markDropping(table, version) : .tableNotFound
    }
  }

  private func redirect(from old: TableID, to new: TableID, _ version: Timestamp) throws(PrepareFailure)
    -> CommandResult
  {
    guard area.catalog.placement(new)?.state == .ready else { return .tableNotFound }
    for var subscription in area.catalog.subscriptions where subscription.table == old {
      // The name of a temporary subscription has its table.
      guard old == new || !subscription.isTemporary else { continue }
      // Shards are started for a subscription as of its creation. A leader whose catalog is older then cannot stop them.
      if !subscription.coversDatabase { subscription.createdAt = version }
      subscription.coversDatabase = true
      subscription.table = new
      _ = try stage(subscription, version)
    }
    return .subscription(.done)
  }

  private func renewed(
    _ table: TableID?, coversDatabase: Bool, for owner: String, at position: Timestamp, _ period: UInt64,
    _ version: Timestamp
  )
    -> Subscription
  {
    let name = Subscription.temporaryName(for: table, coversDatabase: coversDatabase)
    let clock = area.totals.history.clock
    var subscription =
      area.catalog.subscription(named: name)
      ?? Subscription(
        name: name, table: table, owner: owner, createdAt: version, cursor: position, coversDatabase: coversDatabase)
    var lease = subscription.lease ?? Subscription.Lease(lowest: position, since: clock, until: 0)
    if clock - lease.since >= period {
      subscription.cursor = lease.lowest
      lease.lowest = position
      lease.since = clock
    }
    lease.lowest = min(lease.lowest, position)
    lease.until = max(lease.until, clock + period)
    subscription.cursor = min(subscription.cursor, position)
    subscription.lease = lease
    return subscription
  }

  private func stage(_ subscription: Subscription, _ version: Timestamp) throws(PrepareFailure) -> CommandResult {
    guard
      area.catalog.subscriptions.count < Subscription.countMax
        || area.catalog.subscription(named: subscription.name) != nil
    else { return .subscription(.tooMany) }
    try systemRows.stagePut(SystemTables.subscriptions, subscription.key, subscription.row, version)
    area.stage(.subscriptionSet(subscription))
    return .subscription(.done)
  }

  func removeSubscriptions(where isDue: (Subscription) -> Bool, _ version: Timestamp) throws(PrepareFailure) {
    for subscription in area.catalog.subscriptions where isDue(subscription) {
      try systemRows.stageDelete(SystemTables.subscriptions, subscription.key, version)
      for result in area.catalog.backupResults(of: subscription.name) {
        try systemRows.stageDelete(SystemTables.settings, result.key, version)
      }
      area.stage(.subscriptionRemoved(subscription.name))
    }
  }

  /// Removes a temporary subscription that has expired. One per command is enough, because they are few.
  func expireSubscription(_ version: Timestamp) throws(PrepareFailure) {
    let clock = area.history.clock
    guard let expired = area.catalog.subscriptions.first(where: { $0.lease?.until ?? .max <= clock }) else { return }
    try removeSubscriptions(where: { $0 == expired }, version)
  }

  // MARK: Dropped tables

  /// Whether a drop at `version` has to keep the table's changes. A quorum recovery has invalidated older cursors.
  func mustRetain(_ table: TableID, at version: Timestamp) -> Bool {
    #if PLANTED_BUGS
      if PlantedBug.droppedChangesForgotten.isPlanted { return false }
    #endif
    return area.catalog.subscriptions.contains {
      $0.covers(table, in: area.catalog) && Generation(of: $0.cursor) == Generation(of: version)
    }
  }

  /// Frees the name of a table whose shards are closed. This command's timestamp is the time of the drop in the feed,
  /// because it is later than all of the table's changes. A replaced table is dropped at its replacement's commit.
  private func retain(_ id: TableID, _ version: Timestamp) throws(PrepareFailure) -> CommandResult {
    guard let table = area.catalog.table(id), var placement = area.catalog.placement(id), placement.state == .closing
    else { return .tableNotFound }
    try systemRows.stageDelete(SystemTables.tables, placement.rowKey(of: table), version)
    placement.state = .retained
    placement.droppedAt = placement.replacedAt ?? version
    placement.replacedAt = nil
    try tableCommands.stageState(placement, of: table, version)
    return .tableRetained(id)
  }

  /// Records that the changes of a table, which are all before `timestamp`, are about to be removed.
  func raiseChangeHorizon(to timestamp: Timestamp, _ version: Timestamp) throws(PrepareFailure) {
    #if PLANTED_BUGS
      if PlantedBug.droppedChangesForgotten.isPlanted { return }
    #endif
    guard timestamp > area.catalog.changeHorizon else { return }
    try systemRows.stagePut(
      SystemTables.settings, [.string(SystemTables.changeHorizonSetting)], [.json(Array("\(timestamp)".utf8))], version)
    area.stage(.changeHorizonSet(timestamp))
  }
}
