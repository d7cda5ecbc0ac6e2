import FSPrimitives
import FSStore

/// What a run with SQL concentrates on.
///
/// A mixed run has every workload beside all other clients and faults, so it executes few statements of each kind. The other runs are
/// short. Their sessions repeat one workload with little pause, and extra faults aim at the leaders of its tables.
package enum SQLFocus: String, CaseIterable, Sendable {
  case mixed
  /// Transfers, indexes, foreign keys, loads and the result cache.
  case tables
  /// Schema changes beside writes, and shared plans.
  case schema
  case snapshots
  /// Snapshots while the catalog and its leader keep changing.
  case leases
  /// Snapshots on leaders that are paused until they have been replaced.
  case pauses
  case locks
  case epochs
  case sequences
  case runs
  case values
  /// Roles, auditing and the rewriting of typed storage.
  case access
  /// Advisory locks whose holders are paused and isolated.
  case advisory
  /// Triggers that write and notify, their listeners, and a function that uses an INSERT as a mutex.
  case triggers
  /// Partitions that are attached and detached beside writers, and tenants with colocation groups of their own.
  case partitions
  /// Exclusion constraints and deferred keys on split tables.
  case exclusion
  /// Replication slots that are read beside writers.
  case slots
  /// Serializable transactions beside TRUNCATE, index changes, refreshes and new partitions.
  case storage
  /// Schema changes of typed storage beside the node's own path for the row API.
  case fences
  /// Serializable transactions that read unions, intersections and small parts of indexes.
  case paths
  /// Transaction-level advisory locks whose leaders change, and whose holders are isolated.
  case reclaims
  /// A small table that lanes cache, and commits that arrive after their lease has ended.
  case cached
  /// Strictly serializable transactions over several colocation groups and a cached table.
  case lists
  /// Rows that expire while others extend them. No seed chooses it.
  case expiry
  /// The leases of clients, with locks on top. Only `--leases` chooses it, and no other workload of SQL runs.
  case clientLeases = "client-leases"
  /// `ctid` and `xmin` of rows that others replace. No seed chooses it.
  case handles
  /// Searches of approximate indexes beside writers. No seed chooses it.
  case neighbours
  /// Old snapshots of hot rows whose history is larger than the cache. No seed chooses it.
  case history
  /// Planned changes without faults, where any error is a violation. No seed chooses it.
  case planned
  /// Rows that expire while the wall clock of one node is wrong. No seed chooses it.
  case clocks
  /// Tables that are distributed, gathered and changed online beside their writers and a slot.
  case rewrites
  /// Indexes with regular expressions, while the upgrade is finalized. No seed chooses it.
  case patterns

  /// About a seventh of the seeds are mixed.
  init(seed: UInt64) {
    let position = Int(seed % 97)
    let others: [Self] = [
      .mixed, .paths, .reclaims, .cached, .lists, .expiry, .handles, .neighbours, .history, .clientLeases, .planned,
      .clocks, .rewrites, .patterns,
    ]
    let choices = Self.allCases.filter { !others.contains($0) }
    let fourth: Self =
      switch position {
      case ..<52: .mixed
      case ..<64: .rewrites
      case ..<72: .cached
      case ..<84: .reclaims
      case ..<92: .paths
      default: .lists
      }
    self = position % 4 == 0 ? fourth : choices[(position - position / 4) % choices.count]
  }

  /// The tables whose leaders matter. Empty means all of SQL's.
  var tables: [String] {
    switch self {
    case .snapshots, .leases, .pauses: SnapshotWorkload.tables
    case .locks: [LockWorkload.table]
    case .epochs: [EpochWorkload.table]
    case .runs: [RunWorkload.table]
    case .values: [LargeValueWorkload.table]
    case .partitions: PartitionWorkload.tables + TenantWorkload.tables
    case .triggers: TriggerWorkload.tables + [MutexWorkload.table]
    case .exclusion: ExclusionWorkload.tables + ExclusionWorkload.indexes
    case .slots: SlotWorkload.tables
    case .storage: StorageWorkload.tables
    case .paths: [PathWorkload.table] + PathWorkload.indexes
    case .cached: CachedTableWorkload.tables
    case .lists: ListWorkload.tables
    case .handles: [SystemColumnWorkload.table]
    case .neighbours: [NeighbourWorkload.table] + NeighbourWorkload.indexes
    case .history: [HistoryWorkload.table]
    case .patterns: [PatternWorkload.table]
    case .expiry: ExpiryWorkload.tables
    case .clocks: [ClockWorkload.table]
    case .fences: FencedTable.names
    case .clientLeases: LeaseWorkload.tables
    case .planned: PlannedChangeWorkload.tables
    case .rewrites: RewriteStatements.tables
    case .mixed, .tables, .schema, .sequences, .advisory, .access, .reclaims: []
    }
  }

  var readsSnapshots: Bool { self == .snapshots || self == .leases || self == .pauses }
  var usesCachedTable: Bool { self == .cached || self == .lists }
}

extension Traits {
  /// Leaves out what costs time without exercising SQL, and turns on what the focus depends on.
  mutating func concentrate(_ options: SimulationOptions) {
    duration = Nanoseconds(
      options.duration.rawValue / (options.standby || focus == .fences || focus == .cached ? 2 : 3))
    clients = min(clients, 2)
    operationsMin = 0
    initialVoters = 3
    hasChurn = false
    tablesMax = 0
    hasTransactions = options.transactions ?? false
    hasFeed = options.changes ?? false
    compactsOften = false
    checkpointLogBytes = 192 << 10
    hasLeases = true
    // A pause of a node may hit any of its lanes.
    lanes = options.lanes ?? min(lanes, focus == .pauses ? 1 : 2)
    changesCores = false
    if focus == .exclusion || focus == .slots || focus == .epochs || focus == .expiry || focus == .handles {
      hasPlacement = options.placement ?? true
    }
    if focus == .neighbours {
      hasPlacement = options.placement ?? true
    }
    // At cluster version 3, each node trusts its own clock.
    if focus == .clocks { upgradedAt = .zero }
    if focus == .patterns, !options.standby { upgradedAt = .zero + .seconds(8) }
    if focus == .rewrites {
      upgradedAt = .zero
      // Each partition and each of its indexes has pages of its own.
      pagesMax = 16_384
    }
    if focus == .snapshots, !options.standby { historyRetention = .seconds(1) }
    if focus == .history {
      framesMax = StoreLimits.framesMin
      pagesMax = 16_384
      checkpointLogBytes = 1 << 20
      resizesCaches = false
      // Injected misses stop a read before it has come far.
      if options.seed % 2 == 1 { missChance = 0 }
      // Without cuts, a chain has all versions of its row.
      if options.seed % 3 == 1, !options.standby { upgradedAt = .never }
    }
    if focus == .clientLeases {
      duration = Nanoseconds(options.duration.rawValue / 2)
      hasPlacement = options.placement ?? true
      // Without its read lease, a leader confirms each renewal with a quorum.
      hasLeases = options.seed % 4 != 3
    }
    guard focus == .planned else { return }
    // A replica needs a spare node and a spare lane to move to.
    initialVoters = 4
    lanes = options.lanes ?? 2
    hasPlacement = true
  }
}
