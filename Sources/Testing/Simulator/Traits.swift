import FSAPI
import FSPrimitives
import FSTables

/// The configuration of a run. It is derived from remainders of the seed, so that any hundred consecutive seeds cover
/// all variants. A scenario overrides the traits that it depends on.
struct Traits {
  var initialVoters: Int
  /// Whether there are two spare machines and membership changes.
  var hasChurn: Bool
  /// The most lanes that a node has, and whether it may restart with another number.
  var lanes = 1
  var changesCores = false
  var hasLeases: Bool
  var changesElectionTimeout = false
  /// Whether one cut link at a time is the only fault, so that both of its ends must still hear each other.
  var cutsSingleLinks = false
  /// Whether the clients' table has three replicas regardless of cluster size, and its shards are split, merged and
  /// moved. With `autoSplits`, shards are also split by size.
  var hasPlacement: Bool
  /// Whether the operator changes numbers of replicas, and whether clients gather on one node after another.
  var changesReplicas = false
  var hasGatheringClients = false
  var autoSplits: Bool
  /// The size at which a shard is split or a table is detached.
  var splitBytes: UInt64 = 60_000
  /// Whether every request counts as load, lanes are saturated at times, and the busiest keys are sampled.
  var hasMinimalLoadThresholds = false
  /// Whether all tables start in a shared shard. With placement, they are detached from it during the run.
  var colocates: Bool
  /// Whether SQL's tables are in several colocation groups (`TableGroups`).
  var groupsTables = false
  /// Whether nodes have datacenter and zone labels and leader preferences.
  var hasLabels: Bool
  /// Whether processes also crash at critical points, and logs are corrupted between restarts.
  var hasTargetedCrashes = true

  var focus = SQLFocus.mixed
  /// These are the options' values, unless a focus reduces them.
  var duration: Nanoseconds
  var operationsMin: UInt64

  // Clients
  var clients: Int
  var keys = 10
  /// The number of additional table names that clients use, or 0 for none.
  var tablesMax: UInt64
  /// Whether all clients periodically pause long enough for a group to quiesce.
  var hasLulls: Bool
  /// Whether clients barely pause and leave nodes that do not serve them.
  var isSteady = false
  /// Whether the first client is steady, only writes and has a short timeout, in order to measure write outages.
  var hasPacer = false
  /// Whether clients scan, pin snapshots and read at past timestamps.
  var readsHistory = true
  /// Whether half of the clients retry writes with idempotency keys.
  var hasIdempotencyKeys: Bool
  /// Whether further clients run transactions, and the level of those that append to lists.
  var hasTransactions: Bool
  var isolation: Isolation
  /// Whether a client follows a change feed, whether with a named subscription, and whether only for the clients' table.
  var hasFeed: Bool
  var hasSubscription: Bool
  var feedsOneTable: Bool

  // Nodes
  /// Whether a turn applies only one command, so that checkpoints start in the middle of entries.
  var appliesSlowly: Bool
  /// Whether a table has only one or a few entries in flight, so that commands queue before the log.
  var hasNarrowWindow: Bool
  /// Whether catch-up and log replay are throttled, however small the lag.
  var catchesUpSlowly: Bool
  /// Whether each row of a batch is staged as a separate part.
  var stagesBatches: Bool
  /// Whether turns are long, so that entries hold several commands.
  var isBusy: Bool
  var turnMicrosecondsMax: UInt64 { isBusy || appliesSlowly ? 4000 : 60 }
  /// Whether logs are truncated early, so that nodes need a snapshot after some downtime.
  var isLogShort: Bool
  /// Whether a starting node leaves most of its log on disk.
  var startsOnPartOfTheLog: Bool
  /// The page miss rate, in thousandths of all page accesses.
  var missChance: UInt64
  /// The size of each page cache, unless it is resized.
  var framesMax = 2048
  /// Whether page caches shrink and grow at random. This evicts pages, so it needs a `missChance`.
  var resizesCaches: Bool
  var checkpointLogBytes: UInt64
  /// Whether the page file is compacted continually. Otherwise, checkpoints are as rare as `checkpointLogBytes` says.
  var compactsOften: Bool
  var logBytesMax: UInt64 = 32 << 20
  var pagesMax: UInt32 = 2048
  /// Whether the lanes of a node always contend for disk space, and whether a full disk also empties their pool.
  var isDiskContended: Bool
  var fullDiskEmptiesPool: Bool
  var requestsMax = 16_384
  /// The MVCC retention: zero, short enough for frequent garbage collection, or long enough to retain many versions.
  var historyRetention: Nanoseconds
  /// The lifetime of idempotency keys. It may be shorter than a run only if no request can be delayed that long.
  var idempotencyTime = Nanoseconds.seconds(3600)
  /// Whether one machine's memory corrupts received data.
  var hasBadMemory = false
  /// When the cluster is finalized at this release's newest version.
  var upgradedAt = Instant.zero

  /// Returns the cluster version that a node learns when it opens a link.
  func finalizedVersion(at now: Instant) -> ClusterVersion {
    now >= upgradedAt ? VersionRange.release.newest : VersionRange.release.oldest
  }

  /// Returns whether the client routes its own requests, as the Swift client does.
  func routesItself(_ client: Int) -> Bool { hasIdempotencyKeys && client == 3 }
  func isPacer(_ client: Int) -> Bool { hasPacer && client == 0 }
  func isSteadyClient(_ client: Int) -> Bool { isSteady || isPacer(client) }

  init(_ options: SimulationOptions) {
    let seed = options.seed
    duration = options.duration
    operationsMin = options.operationsMin
    clients = options.clients
    compactsOften = seed % 5 < 2
    (isDiskContended, fullDiskEmptiesPool) = (seed % 97 % 3 == 0 && options.scenario == nil, seed % 97 % 4 != 1)
    initialVoters = seed % 5 == 4 ? 5 : 3
    hasChurn = seed % 5 == 0 || seed % 5 == 3
    lanes = options.lanes ?? (options.killsLeaders || options.scenario != nil ? 1 : [1, 2, 1, 4][Int(seed % 73 % 4)])
    changesCores = lanes > 1 && seed % 79 % 3 == 0 && options.scenario == nil
    hasLeases = seed % 13 != 12
    hasPlacement = (options.placement ?? (seed % 17 % 2 == 1)) && !options.killsLeaders && options.scenario == nil
    hasLabels = hasPlacement && seed % 31 < 8
    stagesBatches = hasPlacement && seed % 41 % 2 == 0
    autoSplits = seed % 19 < 6
    colocates = (options.colocation ?? (seed % 53 % 3 == 2)) && !options.killsLeaders && options.scenario == nil
    tablesMax = seed % 25 == 7 ? 300 : seed % 3 == 2 ? 5 : 0
    hasIdempotencyKeys = seed % 11 < 5
    hasTransactions = (options.transactions ?? (seed % 47 % 3 == 1)) && !options.killsLeaders && options.scenario == nil
    isolation = [.serializable, .repeatableRead, .serializable, .readCommitted][Int(seed % 53 % 4)]
    hasFeed = (options.changes ?? (seed % 59 % 3 == 0)) && !options.killsLeaders && options.scenario == nil
    (hasSubscription, feedsOneTable) = (seed % 61 % 3 > 0, seed % 67 % 4 == 0 || options.sql)
    hasLulls = seed % 4 == 2
    appliesSlowly = seed % 7 == 3
    hasNarrowWindow = seed % 37 % 4 == 1
    catchesUpSlowly = seed % 43 % 3 == 1
    isBusy = seed % 3 == 1
    isLogShort = seed % 3 == 1
    startsOnPartOfTheLog = seed % 3 == 0
    missChance = seed % 4 == 0 ? 0 : 20 + seed % 7 * 20
    resizesCaches = missChance > 0 && seed % 103 % 3 == 0 && !options.killsLeaders && options.scenario == nil
    checkpointLogBytes = seed % 5 == 2 || appliesSlowly ? 16 << 10 : 192 << 10
    historyRetention = .seconds([2, 0, 10, 60][Int(seed % 4)])
    if hasPlacement, seed % 23 % 2 == 0 { (readsHistory, historyRetention) = (false, .zero) }
    if hasTransactions || options.sql, historyRetention == .zero { historyRetention = .seconds(1) }
    if hasPlacement, seed % 29 < 8 { keys = 150 }
    if !options.standby, seed % 83 % 8 == 1 { upgradedAt = .never }
    if !options.standby, [2, 6].contains(seed % 83 % 8) { upgradedAt = .zero + .seconds(8) }
    // The standby is compared with the primary's past.
    if options.standby { historyRetention = .seconds(30) }
    if options.bystander != nil {
      removeDisturbances()
      return
    }
    if options.killsLeaders { (hasChurn, tablesMax, hasLulls, isSteady) = (false, 0, false, true) }
    if options.sql, options.scenario == nil { focus = options.focus ?? SQLFocus(seed: seed) }
    if focus != .mixed { concentrate(options) }
    if options.sql, options.scenario == nil {
      groupsTables = options.groups ?? (seed % 113 % 3 == 1)
    }
    // A short timeout causes elections, which the other runs must not have, or which they measure.
    if focus != .planned, !options.killsLeaders, !options.standby, options.scenario == nil {
      changesElectionTimeout = options.electionTimeouts ?? (seed % 107 % 4 == 1)
    }
    // That workload accepts no error. On the usual 32 MiB, the worst-case estimates of a few resolutions can claim all free space.
    if focus == .planned { pagesMax = 16_384 }
    if hasPlacement, focus != .planned {
      changesReplicas = seed % 107 % 3 > 0
      hasGatheringClients = seed % 109 % 2 == 0
      hasMinimalLoadThresholds = seed % 89 % 2 == 1
      splitBytes = [60_000, 60_000, 4_000, 1][Int(seed % 101 % 4)]
      // With a limit below a page, the indexes and copies of rewritten tables get hundreds of shards, and a run can take four times as long.
      if focus == .rewrites, seed % 7 > 0 { splitBytes = 60_000 }
      // Each row then gets a shard with pages of its own, and a node cannot recover from a full disk by itself.
      if splitBytes == 1 { pagesMax = 16_384 }
    }
    guard let scenario = options.scenario else { return }
    (initialVoters, hasChurn, hasTargetedCrashes, tablesMax) = (3, false, false, 0)
    if scenario.outageMax != nil { (hasLulls, isLogShort, hasPacer) = (false, false, true) }
    scenario.traits(&self)
  }
}
