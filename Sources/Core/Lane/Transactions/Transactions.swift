// Transactions across tables and shards (Docs/Decisions/0048).
//
// The node on which a transaction begins is its *coordinator*. It holds the snapshot, the buffered writes and the read
// set, and talks to shards only through `ShardRequest`. Each shard's leader is a *participant*: it keeps row locks in
// memory and proposes the transaction's commands.
//
//     read       at the snapshot, or at read committed the latest version; buffered writes are laid over the result
//     write      lock the row and read its version, then buffer; a full buffer is stored in the shards as intents
//     load       send sorted runs, which the shards check and store as intents without locks (`RunSender`)
//     commit     one shard: one command
//                several: prepare all (`ParallelCommit`); the decision follows the response
//                several, from a busy lane: prepare all but one ─► one command there
//                otherwise: prepare all ─► validate the reads at the commit timestamp ─► decide at the anchor
//
// After the decision the anchor's leader completes the transaction (`TransactionResolver`). Coordinators report their
// transactions to all nodes (`TransactionMonitor`), which keeps locks, intents and snapshots alive and reveals deadlocks.
// After a change of leader they reclaim their locks (`LockReclaimer`), and repeat the commands that were not answered.
//
// # Invariants
//
// 1. A transaction is committed exactly if one shard, its anchor, has applied the commit. An abort that is applied there
//    first prevents it. A parallel commit is certain earlier, once its coordinator knows that all parts are prepared.
// 2. No participant discards a prepared intent unless the anchor or the coordinator has ruled out a commit.
// 3. A lock that was lost fails the commit. Commands also check row versions, so no update is lost even if the check of
//    a lock in memory is overtaken.

import FSPrimitives
import FSTables

/// Builds the components that run transactions.
package final class Transactions {
  package let client: ShardClient
  package let leaseGrantor: CatalogLeaseGrantor
  package let leaseHolder: CatalogLeaseHolder
  package let tableLeaseGrantor: TableLeaseGrantor
  package let tableLeaseHolder: TableLeaseHolder
  package let cachedReferences: CachedReferences
  package let freshnessExpiry: FreshnessExpiry
  package let reclaimGrantor: ReclaimGrantor
  package let reclaimer: LockReclaimer
  package let participant: TransactionParticipant
  package let immediateLocks: ImmediateLocks
  package let resolver: TransactionResolver
  package let coordinator: TransactionCoordinator
  package let statements: StatementRunner
  package let runs: RunSender
  package let calls: TransactionCalls
  package let batches: CrossShardBatches
  package let heldSnapshots: HeldSnapshots
  package let monitor: TransactionMonitor
  package let sqlTables: SQLTableRequests
  package let sequences: SequenceService
  package let advisoryLocks: AdvisoryLockService

  package init(
    lane: Lane, replicaSet: ReplicaSet, pageLoader: PageLoader, spaceBudget: SpaceBudget, peerSet: PeerSet,
    renderer: ReplyRenderer, router: RequestRouter, readPath: ReadPath, directReads: DirectReads, proposer: Proposer,
    pacer: BulkPacer, writePath: WritePath, timestamps: TimestampClient
  ) {
    client = ShardClient(
      lane: lane, replicaSet: replicaSet, router: router, directReads: directReads, timestamps: timestamps)
    leaseGrantor = CatalogLeaseGrantor(lane: lane, peerSet: peerSet)
    leaseHolder = CatalogLeaseHolder(lane: lane, replicaSet: replicaSet, peerSet: peerSet, client: client)
    freshnessExpiry = FreshnessExpiry(lane: lane, replicaSet: replicaSet, peerSet: peerSet)
    reclaimGrantor = ReclaimGrantor(lane: lane, peerSet: peerSet, router: router, client: client)
    tableLeaseGrantor = TableLeaseGrantor(
      lane: lane, peerSet: peerSet, router: router, proposer: proposer, client: client)
    participant = TransactionParticipant(
      lane: lane, spaceBudget: spaceBudget, router: router, readPath: readPath, proposer: proposer, pacer: pacer,
      client: client,
      leases: leaseGrantor, tableLeases: tableLeaseGrantor, reclaims: reclaimGrantor)
    immediateLocks = ImmediateLocks(lane: lane, reads: directReads, participant: participant)
    resolver = TransactionResolver(lane: lane, pageLoader: pageLoader, client: client, participant: participant)
    let committer = TransactionCommitter(lane: lane, client: client)
    coordinator = TransactionCoordinator(
      lane: lane, replicaSet: replicaSet, peerSet: peerSet, client: client, committer: committer,
      participant: participant, ids: TransactionIDSource(lane: lane, client: client, timestamps: timestamps))
    reclaimer = LockReclaimer(
      lane: lane, replicaSet: replicaSet, peerSet: peerSet, client: client, coordinator: coordinator,
      grantor: reclaimGrantor)
    let spiller = LockSpiller(lane: lane, client: client, coordinator: coordinator, committer: committer)
    statements = StatementRunner(lane: lane, client: client, coordinator: coordinator, spiller: spiller)
    cachedReferences = CachedReferences(
      lane: lane, client: client, coordinator: coordinator, statements: statements, copies: directReads.copies)
    tableLeaseHolder = TableLeaseHolder(
      lane: lane, client: client, copies: directReads.copies, references: cachedReferences)
    runs = RunSender(lane: lane, client: client, coordinator: coordinator, committer: committer)
    heldSnapshots = HeldSnapshots(lane: lane)
    advisoryLocks = AdvisoryLockService(
      lane: lane, spaceBudget: spaceBudget, peerSet: peerSet, proposer: proposer, timestamps: timestamps,
      client: client,
      coordinator: coordinator, statements: statements)
    monitor = TransactionMonitor(
      lane: lane, peerSet: peerSet, participant: participant, resolver: resolver, coordinator: coordinator,
      heldSnapshots: heldSnapshots, advisoryLocks: advisoryLocks)
    let rows = TransactionRows(
      lane: lane, renderer: renderer, router: router, readPath: readPath, writePath: writePath, client: client,
      coordinator: coordinator, statements: statements)
    sqlTables = SQLTableRequests(lane: lane, router: router, client: client)
    calls = TransactionCalls(
      lane: lane, peerSet: peerSet, router: router, coordinator: coordinator, rows: rows, sqlTables: sqlTables,
      statusSearch: StatusSearch(lane: lane, client: client), monitor: monitor)
    sequences = SequenceService(
      lane: lane, replicaSet: replicaSet, router: router, readPath: readPath, client: client, coordinator: coordinator,
      statements: statements)
    batches = CrossShardBatches(
      lane: lane, renderer: renderer, router: router, writePath: writePath, client: client, coordinator: coordinator,
      statements: statements)
  }
}

/// The limits and timeouts of transactions on one node.
package struct TransactionSettings: Sendable {
  /// A transaction is rolled back after this time without a request, and this long after its begin or its last run.
  package var idleTimeout = Nanoseconds.seconds(60)
  package var timeout = Nanoseconds.seconds(3600)
  /// The total size of the keys and rows that one transaction may write, apart from its runs.
  package var writtenBytesMax = 1 << 30
  /// The transactions that one lane coordinates at the same time, apart from the reserves of its `FairPool`.
  package var activeMax = 10_000
  /// A transaction stores its writes as intents when it has buffered this many bytes, or when all transactions of the
  /// node together hold more than `memoryBytes`. At twice that, the largest are aborted.
  package var bufferBytes = 1 << 20
  package var memoryBytes = 64 << 20
  /// The row locks in the memory of one lane, over all shards that it leads. See `LockShares` for the excess that other roles get.
  package var locksMax = 200_000
  /// A transaction stores its locks in the shards whenever it has taken this many, or a quarter of `locksMax`.
  package var bufferedLocksMax = 25_000
  /// The rows in one command.
  package var commandRows = TransactionLimits.writtenRowsMax
  /// A serializable transaction that has read more rows or ranges than this validates one range per table instead.
  package var readSetMax = 10_000
  /// The number of consecutive checks, 100 ms apart, without news of a transaction after which its locks and intents are
  /// cleaned up. Checks are counted instead of time, so that a node that was paused does not blame the others. A coordinator's
  /// first report can take two checks, so a limit below 3 also aborts transactions in a healthy cluster.
  package var silentChecksMax = 20
  /// How long a shard can tell whether a transaction has committed.
  package var statusRetention = Nanoseconds.seconds(660)
  /// Whether a planned change waits for lock holders. The simulator turns it off in order to lose locks often.
  package var drainsLocks = true
  /// Whether locks survive a change of leader, from cluster version 3 on. The simulator also turns this off.
  package var allowsReclaims = true
  /// Whether a commit across shards may take one replication round, from cluster version 3 on. The simulator also turns this off.
  package var allowsParallelCommits = true
  /// A lane that is this busy, and coordinates this many transactions, commits through a last agent instead, and forgets commits in
  /// batches. The simulator lowers it.
  package var lastAgentLoad = (utilizationPercent: 50, transactions: 4)
  /// For the simulator, which needs recoveries that race with live coordinators. If set, some parallel commits delay a part or their
  /// decision by this time, and the shards recover every part that they find undecided.
  package var parallelCommitStall: Nanoseconds?
  /// How long a renewal of its lease lets a lane rely on its sessions' advisory locks. It must be the same on all nodes.
  package var laneLeaseTime = Nanoseconds.seconds(10)
  /// How long a table must be unchanged before lanes cache it. The time doubles with each revocation that follows soon.
  package var cacheQuietTime = Nanoseconds.seconds(1)...Nanoseconds.seconds(300)

  /// How long a stopping node waits for transactions.
  package static let stopTime = Nanoseconds.seconds(28)

  package init() {}

  func reclaimsLocks(at version: ClusterVersion) -> Bool { allowsReclaims && version >= .third }

  /// Caching relies on the `ReclaimWindow`, which holds writes back until a new leader knows which tables are cached.
  func cachesTables(at version: ClusterVersion) -> Bool { reclaimsLocks(at: version) }

  /// The memory for a lane's copies of cached tables.
  var cacheBytes: Int { min(memoryBytes, 64 << 20) }

  var lockSpillCount: Int { min(bufferedLocksMax, locksMax / 4) }

  /// `ShardRequest.intentsMax` for a transaction with runs. It follows `commandRows`, so that small runs can take many steps.
  var runIntentsMax: Int { min(commandRows, TransactionLimits.resolvedIntentsMax) }
}

/// What a node knows about transactions now, for `/metrics`.
package struct TransactionGauges: Sendable {
  /// The transactions that this node coordinates, and the age of the oldest.
  package var active = 0
  package var oldestAge = Nanoseconds.zero
  /// The row locks, and the requests that wait for one, in the shards that this node leads.
  package var locks = 0
  package var lockWaits = 0
  /// The copies of cached tables, and their memory.
  package var cachedTables = 0
  package var cachedBytes = 0
}
