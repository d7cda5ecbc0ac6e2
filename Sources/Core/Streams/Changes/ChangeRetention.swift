import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// Keeps what the subscriptions need, and no more. A shard's leader trims and stops its change index. The system shard's
/// leader also records the time, for feeds and for reads of the past (Docs/Decisions/0310). It closes and releases the
/// dropped tables that are kept for their changes or as `RetiredTables`. A node whose disk is full releases such tables too.
///
/// Invariant: at most one command for each shard, and one step for each table, is in flight.
package final class ChangeRetention {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let spaceBudget: SpaceBudget
  private let timestamps: TimestampClient
  private let proposer: Proposer
  private let client: ShardClient
  private let retiredTables: RetiredTables

  /// The subscriptions as of the last turn.
  private var seen: [Subscription] = []
  /// The shards and tables that have a command in flight, or pause after one. Never iterated.
  private var busyShards: Set<ShardID> = []
  private var busyTables: Set<TableID> = []
  /// When this node first saw each retained table in its present state. Never iterated.
  private var states: [TableID: (state: InitialPlacement.State, since: Instant)] = [:]
  /// When the tables are checked next, and the catalog's generation at the last check.
  private var tablesCheck = (at: Instant.zero, generation: UInt64(0))
  /// The same for time marks.
  private var lastMark = (nextAt: Instant.zero, generation: UInt64(0))
  /// The system shard's term at this node's last mark.
  private var markedTerm = Term.zero
  /// The system shard's version just before a mark that has yet to outlast the history, and when that mark was made.
  private var agingMark: (since: Instant, predecessor: Timestamp)?
  /// No time within the history maps to a mark up to this timestamp.
  private var marksExpiredThrough = Timestamp.zero
  private var nextNoticeAt = Instant.zero

  private static let noticeInterval = Nanoseconds.seconds(10)
  private static let commandTime = Nanoseconds.seconds(2)
  private static let trimInterval = Nanoseconds.seconds(1)
  private static let markInterval = Nanoseconds.seconds(1)
  /// How much longer than the history the marks are kept at least.
  private static let markGrace = Nanoseconds.seconds(60)
  private static let retryInterval = Nanoseconds.milliseconds(100)
  /// An index of this size is kept even on a full disk, so that consumers that are up to date can continue.
  private static let protectedBytes: UInt64 = 4 << 20
  /// How long a dropped table is kept on a full disk, and how long a drop waits for the table's splits and merges.
  private static let fullDiskGrace = Nanoseconds.seconds(2)
  private static let reshardingTimeout = Nanoseconds.seconds(30)

  package init(
    lane: Lane, replicaSet: ReplicaSet, spaceBudget: SpaceBudget, timestamps: TimestampClient, proposer: Proposer,
    client: ShardClient, retiredTables: RetiredTables
  ) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.spaceBudget = spaceBudget
    self.timestamps = timestamps
    self.proposer = proposer
    self.client = client
    self.retiredTables = retiredTables
  }

  // MARK: - Change indexes

  /// Has the leaders check their indexes. A cursor that has advanced matters only to those with entries.
  private func subscriptionsChanged() {
    let coversSameTables = seen.elementsEqual(lane.catalog.subscriptions) {
      $0.table == $1.table && $0.name == $1.name && $0.coversDatabase == $1.coversDatabase
    }
    seen = lane.catalog.subscriptions
    for replica in replicaSet.replicas where replica.isLeader {
      let index = replica.machine.totals.changes
      if index.bytes > 0 || index.isCapturing && !coversSameTables { replicaSet.touch(replica) }
    }
  }

  /// Sends the next command for the shard's index. Called at the end of each turn in which a shard with an index was
  /// active.
  package func maintain(_ replica: Replica) {
    guard replica.isLeader, !replica.lacksState, !busyShards.contains(replica.shard),
      let command = command(for: replica)
    else { return }
    busyShards.insert(replica.shard)
    if replica.machine.totals.changes.bytes > command.bytesMax, lane.now >= nextNoticeAt {
      nextNoticeAt = lane.now + Self.noticeInterval
      lane.effects.notices.append(.changesEvicted(replica.shard, bytesMax: command.bytesMax))
    }
    client.call(.shardAdmin(replica.shard, .capture(command)), until: lane.now + Self.commandTime) { [self] reply in
      let hasMore = reply.problem == nil && replica.machine.totals.changes.isTrimming
      lane.tasks.at(lane.now + (hasMore ? .zero : Self.trimInterval)) { [self] in
        busyShards.remove(replica.shard)
        if !replica.isGone { replicaSet.touch(replica) }
      }
    }
  }

  private func command(for replica: Replica) -> CaptureCommand? {
    let (index, catalog, isSystem) = (replica.machine.totals.changes, lane.catalog, replica === lane.system)
    var cursor = isSystem ? catalog.subscriptions.lazy.map(\.cursor).min() : catalog.oldestCursor(in: replica.shard)
    #if PLANTED_BUGS
      if PlantedBug.neededChangesTrimmed.isPlanted, cursor != nil { cursor = replica.latestVersion }
    #endif
    var neededAfter = cursor ?? replica.latestVersion
    if isSystem, marksHistory { neededAfter = min(neededAfter, marksExpiredThrough) }
    let command = CaptureCommand(
      isCapturing: cursor != nil && !isSystem, catalogVersion: lane.system.latestVersion, neededAfter: neededAfter,
      bytesMax: bytesMax(of: replica))
    let isOutdated =
      command.catalogVersion >= index.catalogVersion
      && (index.isCapturing && cursor == nil || index.bytes > 0 && command.neededAfter > index.completeAfter)
    return isOutdated || index.isTrimming || index.bytes > command.bytesMax ? command : nil
  }

  /// An index may take at most as much space as it leaves free, so the indexes alone never fill the disk.
  private func bytesMax(of replica: Replica) -> UInt64 {
    let (bytes, limit) = (replica.machine.totals.changes.bytes, lane.settings.changes.retainedBytesMax)
    guard bytes > Self.protectedBytes else { return limit }
    let share = spaceBudget.isShortOfPages(replica) ? 0 : spaceBudget.diskBytes.free / 2 + bytes / 2
    return min(limit, max(Self.protectedBytes, share))
  }

  // MARK: - Diagnostics

  /// What is retained for a subscription, where no other one is further behind.
  package struct Backlog {
    package let subscription: Subscription
    /// The size of its fullest change index among the shards that this lane leads, and that index's limit.
    package var bytes: UInt64 = 0
    package var bytesMax: UInt64
    /// Only the leader of the system shard counts dropped tables.
    package var droppedTables: UInt64 = 0
    package var firstDropAt: Instant
  }

  /// The named subscriptions that have a backlog. Temporary ones follow their feeds and expire by themselves.
  package var backlogs: [Backlog] {
    let catalog = lane.catalog
    var all = catalog.subscriptions.sorted { $0.cursor < $1.cursor }.map {
      Backlog(subscription: $0, bytesMax: lane.settings.changes.retainedBytesMax, firstDropAt: lane.now)
    }
    for replica in replicaSet.replicas where replica.isLeader && replica !== lane.system {
      let bytes = replica.machine.totals.changes.bytes
      guard bytes > 0, let index = oldest(among: all, in: replica.shard) else { continue }
      let limit = bytesMax(of: replica)
      guard Double(bytes) / Double(limit) > Double(all[index].bytes) / Double(all[index].bytesMax) else { continue }
      all[index].bytes = bytes
      all[index].bytesMax = limit
    }
    for table in lane.system.isLeader ? catalog.retained : [] {
      guard let droppedAt = catalog.placement(table)?.droppedAt,
        let index = all.firstIndex(where: { !$0.subscription.isTemporary && $0.subscription.covers(table, in: catalog) }
        ),
        all[index].subscription.cursor < droppedAt
      else { continue }
      all[index].droppedTables += 1
      all[index].firstDropAt = min(all[index].firstDropAt, states[table]?.since ?? lane.now)
    }
    return all.filter { !$0.subscription.isTemporary && ($0.bytes > 0 || $0.droppedTables > 0) }
  }

  /// Returns the position of the subscription whose cursor keeps the shard's index from being trimmed.
  private func oldest(among backlogs: [Backlog], in shard: ShardID) -> Int? {
    guard let table = lane.catalog.shard(shard)?.table, let cursor = lane.catalog.oldestCursor(in: shard) else {
      return nil
    }
    let candidates = backlogs.indices.filter { backlogs[$0].subscription.cursor == cursor }
    // A subscription of one table in a shared shard does not cover the shard's own table.
    return candidates.first { backlogs[$0].subscription.covers(table, in: lane.catalog) } ?? candidates.first
  }

  // MARK: - Time marks and dropped tables

  /// Called at the end of each turn.
  @inline(__always) package func work() {
    if seen != lane.catalog.subscriptions { subscriptionsChanged() }
    if lane.now >= lastMark.nextAt, lane.system.isLeader, !seen.isEmpty || marksHistory { markTime() }
    if !lane.catalog.retained.isEmpty, lane.now >= tablesCheck.at || lane.catalog.generation != tablesCheck.generation {
      maintainTables()
    }
  }

  /// Whether every time within the history needs a mark, also without subscriptions.
  private var marksHistory: Bool { lane.settings.historyRetention > .zero && lane.catalog.clusterVersion >= .fourth }

  /// Records the time if timestamps have been issued, or tables have changed, since the last mark. A new leader always records it,
  /// because its predecessor may have issued timestamps after its own last mark.
  private func markTime() {
    let (system, generation) = (lane.system, lane.catalog.generation)
    let isNewLeader = system.raft.term != markedTerm && marksHistory
    // Without a committed entry, the mark would wait for its timestamp, and later commits could precede it.
    guard isNewLeader || timestamps.hasActivity || generation != lastMark.generation, !system.raft.isTransferring,
      !system.lacksState, system.raft.committedInTerm != nil, spaceBudget.hasSpaceForInternalCommands(of: system)
    else { return }
    timestamps.forgetActivity()
    lastMark = (lane.now + Self.markInterval, generation)
    markedTerm = system.raft.term
    if marksHistory {
      ageMarks()
      // An idle lane needs a turn for the next mark, which would otherwise date the last commits too late.
      lane.tasks.at(lastMark.nextAt) {}
    }
    lane.commands.markTime(lane.wallTime)
    proposer.proposeInternal(system)
  }

  /// Precedes a mark. Marks expire by elapsed time, so that a wrong clock removes none, and last up to twice as long as the history.
  private func ageMarks() {
    if let aging = agingMark {
      guard lane.now - aging.since >= lane.settings.historyRetention + Self.markGrace else { return }
      marksExpiredThrough = aging.predecessor
    }
    agingMark = (lane.now, lane.system.latestVersion)
  }

  private func maintainTables() {
    let (catalog, known) = (lane.catalog, states)
    (tablesCheck, states) = ((lane.now + Self.retryInterval, catalog.generation), [:])
    let retired = lane.system.isLeader ? retiredTables.kept { known[$0]?.since ?? lane.now } : []
    for case let placement? in catalog.retained.map(catalog.placement) {
      let table = placement.table
      let since = known[table].flatMap { $0.state == placement.state ? $0.since : nil } ?? lane.now
      states[table] = (placement.state, since)
      guard !busyTables.contains(table) else { continue }
      if let droppedAt = placement.droppedAt {
        let isInTheWay = lane.now - since >= Self.fullDiskGrace && isFillingDisk(table)
        let isKept = isNeeded(table, droppedAt) || retired.contains(table)
        if isInTheWay || lane.system.isLeader && (!isKept || isLost(table)) {
          run([], then: .release(table), for: table)
        }
      } else if !lane.system.isLeader {
        continue
      } else if !catalog.isResharding(table) {
        let closing =
          catalog.sharedShard(of: table).map { [Operation.shardAdmin($0, .sharedTable(.close(table)))] }
          ?? catalog.shards(of: table).map { .shardAdmin($0.id, .close) }
        run(closing, then: .retain(table), for: table)
      } else if lane.now - since >= Self.reshardingTimeout {
        run([], then: .release(table), for: table)
      }
    }
  }

  /// A quorum recovery invalidates all cursors.
  private func isNeeded(_ table: TableID, _ droppedAt: Timestamp) -> Bool {
    Generation(of: droppedAt) == lane.appliedGeneration && lane.catalog.oldestCursor(of: table) ?? droppedAt < droppedAt
  }

  /// No feed can read such a table, and it would keep its colocation group from being replaced.
  private func isLost(_ table: TableID) -> Bool {
    guard lane.appliedGeneration > .zero else { return false }
    let shards = lane.catalog.sharedShard(of: table).map { [$0] } ?? lane.catalog.shards(of: table).map(\.id)
    return shards.contains(where: replicaSet.isReportedLost)
  }

  /// Returns whether this node rejects writes for lack of disk space, and stores rows of the table.
  private func isFillingDisk(_ table: TableID) -> Bool {
    spaceBudget.lacksDiskSpace
      && lane.catalog.shards(of: table).contains { replicaSet.replica($0.id)?.isPlaceholder == false }
  }

  /// Executes the operations and, if all succeed, the command.
  private func run(_ operations: [Operation], then command: SubscriptionCommand, for table: TableID) {
    busyTables.insert(table)
    client.forEach(operations) { [self] operation, next in
      client.call(operation, until: lane.now + Self.commandTime) { next($0.problem) }
    } then: { [self] problem in
      guard problem == nil else { return finishStep(of: table) }
      client.call(.subscription(command), until: lane.now + Self.commandTime) { _ in self.finishStep(of: table) }
    }
  }

  private func finishStep(of table: TableID) {
    lane.tasks.at(lane.now + Self.retryInterval) { self.busyTables.remove(table) }
  }
}
