import FSPrimitives
import FSSchema
import FSStore

// The system shard's commands for subscriptions.
//
// A table's changes are in its shards, so a table that a subscription covers is not removed when it is dropped:
//
//     ready ─► closing ─► retained ─► leaving        the name is free from `retained` on
//       └────────────────────────────────┘          without a subscription

extension ShardMachine {
  func subscription(_ reader: inout ByteReader, _ version: Timestamp, _ store: Store) throws(PrepareFailure)
    -> CommandResult
  {
    guard catalog.isSystemCatalog, let command = try? SubscriptionCommand(from: &reader), reader.isAtEnd else {
      return .malformed
    }
    switch command {
    case .create(let name, let table, let owner):
      guard catalog.subscription(named: name) == nil else { return .subscription(.exists) }
      guard table.map({ catalog.placement($0)?.state == .ready }) ?? true else { return .tableNotFound }
      return try stage(
        Subscription(name: name, table: table, owner: owner, createdAt: version, cursor: version), version, store)
    case .renew(let table, let position, let period):
      guard table.map({ catalog.placement($0)?.isDropping == false }) ?? true else { return .tableNotFound }
      return try stage(renewed(table, at: min(position ?? version, version), UInt64(period), version), version, store)
    case .acknowledge(let name, let cursor):
      guard var subscription = catalog.subscription(named: name) else { return .subscription(.notFound) }
      guard cursor < version else { return .subscription(.cursorInFuture) }
      subscription.cursor = max(subscription.cursor, cursor)
      return try stage(subscription, version, store)
    case .drop(let name):
      guard catalog.subscription(named: name) != nil else { return .subscription(.notFound) }
      try removeSubscriptions(where: { Name($0.name) == Name(name) }, version, store)
      return .subscription(.done)
    case .move(let name, let table):
      guard let owner = catalog.subscription(named: name)?.owner else { return .subscription(.notFound) }
      guard catalog.placement(table)?.state == .ready else { return .tableNotFound }
      return try stage(
        Subscription(name: name, table: table, owner: owner, createdAt: version, cursor: version), version, store)
    case .retain(let table): return try retain(table, version, store)
    case .replace(let table, let timestamp): return try dropReplacedTable(table, at: timestamp, version, store)
    case .release(let table):
      return catalog.isRetained(table) ? try markDropping(table, version, store) : .tableNotFound
    }
  }

  private func renewed(_ table: TableID?, at position: Timestamp, _ period: UInt64, _ version: Timestamp)
    -> Subscription
  {
    let (name, clock) = (Subscription.temporaryName(for: table), totals.history.clock)
    var subscription =
      catalog.subscription(named: name)
      ?? Subscription(name: name, table: table, owner: "", createdAt: version, cursor: position)
    var lease = subscription.lease ?? Subscription.Lease(lowest: position, since: clock, until: 0)
    if clock - lease.since >= period {
      (subscription.cursor, lease.lowest, lease.since) = (lease.lowest, position, clock)
    }
    (lease.lowest, lease.until) = (min(lease.lowest, position), max(lease.until, clock + period))
    (subscription.cursor, subscription.lease) = (min(subscription.cursor, position), lease)
    return subscription
  }

  private func stage(_ subscription: Subscription, _ version: Timestamp, _ store: Store) throws(PrepareFailure)
    -> CommandResult
  {
    guard catalog.subscriptions.count < Subscription.countMax || catalog.subscription(named: subscription.name) != nil
    else { return .subscription(.tooMany) }
    try stagePut(SystemTables.subscriptions, subscription.key, subscription.row, version, store)
    buffers.staging.catalogChanges.append(.subscriptionSet(subscription))
    return .subscription(.done)
  }

  func removeSubscriptions(where isDue: (Subscription) -> Bool, _ version: Timestamp, _ store: Store)
    throws(PrepareFailure)
  {
    for subscription in catalog.subscriptions where isDue(subscription) {
      try stageDelete(SystemTables.subscriptions, subscription.key, version, store)
      buffers.staging.catalogChanges.append(.subscriptionRemoved(subscription.name))
    }
  }

  /// Removes a temporary subscription that has expired. One per command is enough, because they are few.
  func expireSubscription(_ version: Timestamp, _ store: Store) throws(PrepareFailure) {
    let clock = buffers.staging.history.clock
    guard let expired = catalog.subscriptions.first(where: { $0.lease?.until ?? .max <= clock }) else { return }
    try removeSubscriptions(where: { $0 == expired }, version, store)
  }

  // MARK: Dropped tables

  /// Whether a drop at `version` has to keep the table's changes. A quorum recovery has invalidated older cursors.
  func mustRetain(_ table: TableID, at version: Timestamp) -> Bool {
    #if PLANTED_BUGS
      if PlantedBug.droppedChangesForgotten.isPlanted { return false }
    #endif
    return catalog.subscriptions.contains { $0.covers(table) && Generation(of: $0.cursor) == Generation(of: version) }
  }

  /// Frees the name of a table whose shards are closed. This command's timestamp is the time of the drop in the feed,
  /// because it is later than all of the table's changes. A replaced table is dropped at its replacement's commit.
  private func retain(_ id: TableID, _ version: Timestamp, _ store: Store) throws(PrepareFailure) -> CommandResult {
    guard let table = catalog.table(id), var placement = catalog.placement(id), placement.state == .closing else {
      return .tableNotFound
    }
    try stageDelete(SystemTables.tables, placement.rowKey(of: table), version, store)
    (placement.state, placement.droppedAt, placement.replacedAt) = (.retained, placement.replacedAt ?? version, nil)
    try stageState(placement, of: table, version, store)
    return .tableRetained(id)
  }

  /// Records that the changes of a table, which are all before `timestamp`, are about to be removed.
  func raiseChangeHorizon(to timestamp: Timestamp, _ version: Timestamp, _ store: Store) throws(PrepareFailure) {
    #if PLANTED_BUGS
      if PlantedBug.droppedChangesForgotten.isPlanted { return }
    #endif
    guard timestamp > catalog.changeHorizon else { return }
    try stagePut(
      SystemTables.settings, [.string(SystemTables.changeHorizonSetting)], [.json(Array("\(timestamp)".utf8))], version,
      store)
    buffers.staging.catalogChanges.append(.changeHorizonSet(timestamp))
  }
}
