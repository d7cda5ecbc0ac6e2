import FSPlacement
import FSPrimitives
import FSRaft
import FSSchema
import FSTables

/// A node's settings. They are fixed at startup, except for those that a `ClusterSetting` replaces.
package struct NodeSettings: Sendable {
  /// The cluster's human-readable name.
  package var clusterName: String
  /// The cluster's identity: 16 random bytes in hex.
  package var clusterID: String
  /// This lane. Its incarnation is that of the data directory and is set when the directory is opened.
  package internal(set) var me: Member
  /// The node addresses from the configuration file. `Node.nodeDirectory` is authoritative.
  package var addresses: [(node: NodeID, address: String)]
  package var version: String
  /// The cluster versions that this binary supports.
  package var supportedVersions = VersionRange.release
  /// The URL scheme for clients: `https`, or `http` if the setting `insecure` allows plain text.
  package var scheme = "https"
  /// The settings of all Raft groups, except that the system shard never quiesces and only nodes vote in it.
  /// The leaders of the other shards postpone their own removal, because they may have locks.
  package var raft: RaftSettings { didSet { share() } }
  private(set) var tableRaft: SharedRaftSettings
  private(set) var systemRaft: SharedRaftSettings
  package var limits: NodeLimits
  /// The pool from which the lane borrows space for pages at cluster version 3. `limits.diskBytesMax` is then what the lane
  /// contributes to the node's limit. Nil if the lane shares its space with no other.
  package var diskPool: (any DiskPool)?
  /// Only the values on the system shard's leader take effect.
  package var placement = PlacementSettings()
  /// Whether the driver performs `NodeEffects.sqlTableRequests`.
  package var servesSQLTables = false
  package var labels = NodeLabels()
  package var transactions = TransactionSettings()
  package var changes = ChangeSettings()
  /// The defaults of SQL's `idle_in_transaction_session_timeout` and `idle_session_timeout`. Zero means no limit.
  package var sqlIdleInTransactionTimeout = Nanoseconds.zero
  package var sqlIdleTimeout = Nanoseconds.zero
  package var storage = StorageProtection.plaintext
  /// The settings that the node's own configuration names, and that suit any machine.
  package var configured: [ConfiguredSetting] = []
  /// How long replaced and deleted versions are retained, within `HistoryBudget`. The leader's value applies. Zero, which is for
  /// tests, retains none and must then be set on all nodes. Only read committed transactions work without the history.
  package var historyRetention = Nanoseconds.zero
  /// Whether the node's configuration leaves `historyRetention` at its default, which applies only from cluster version 4.
  package var hasDefaultRetention = false
  /// How many stored tables are kept for the retention after they were dropped, truncated or rewritten.
  package var retiredTablesMax = 0
  /// The period in which all data on disk is reread and verified. Zero disables scrubbing.
  package var scrubEvery = Nanoseconds.zero
  /// How often the leader of a quiet shard proposes an advance command while old versions are retained.
  var advanceInterval: Nanoseconds { min(max(.seconds(1), Nanoseconds(historyRetention.rawValue / 8)), .seconds(30)) }
  /// The same for a busy shard, and for the system shard while its clock times pins or temporary subscriptions. It lags by up
  /// to this much.
  package var systemAdvanceInterval: Nanoseconds { min(advanceInterval, .seconds(2)) }
  /// The seed for election timeouts: random in the server, fixed in the simulator.
  package var seed: UInt64

  package init(
    clusterName: String, clusterID: String, node: NodeID, addresses: [(node: NodeID, address: String)],
    version: String, raft: RaftSettings = RaftSettings(), limits: NodeLimits = NodeLimits(), seed: UInt64
  ) {
    self.clusterName = clusterName
    self.clusterID = clusterID
    me = Member(node: node, incarnation: Incarnation(0))
    self.addresses = addresses
    self.version = version
    var raft = raft
    raft.quiesceAfter = raft.quiesceAfter ?? .seconds(1)
    raft.pacedLagMin = raft.pacedLagMin ?? 64
    self.raft = raft
    tableRaft = SharedRaftSettings(raft)
    systemRaft = tableRaft
    self.limits = limits
    self.seed = seed
    share()
  }

  /// Changes `raft`, also for the groups that are running with these settings.
  mutating func updateRunningGroups(_ change: (inout RaftSettings) -> Void) {
    let running = (table: tableRaft, system: systemRaft)
    change(&raft)
    running.table.replace(by: tableRaft)
    running.system.replace(by: systemRaft)
    tableRaft = running.table
    systemRaft = running.system
  }

  private mutating func share() {
    var system = raft
    (system.quiesceAfter, system.hasLanesAsLearners) = (nil, true)
    var table = raft
    table.postponesOwnRemoval = true
    (tableRaft, systemRaft) = (SharedRaftSettings(table), SharedRaftSettings(system))
  }
}

/// The resource limits of one node. Requests beyond them are rejected with `overloaded`, never queued.
package struct NodeLimits: Sendable {
  /// The number of pending requests (waiting for the log, a leader or a page).
  package var requestsMax = 16_384
  /// The total size of pending requests.
  package var requestBytesMax = 96 << 20
  /// The proposal window: a user shard's leader stops proposing while this many bytes of entries are unapplied.
  /// Replication would not have more in flight to a follower anyway.
  package var windowBytes = 4 << 20
  /// Group commit: the commits of transactions wait for the entry of earlier commits to be applied, but for at most this long
  /// after that entry was formed, and only until this many commits or bytes wait.
  package var groupCommitTimeMax = Nanoseconds.milliseconds(2)
  package var groupCommitCountMax = 32
  package var groupCommitBytesMax = 64 << 10
  /// Reply bytes per turn, including partial replies that wait for a page. Beyond this, reads are rejected and scan
  /// pages are cut short.
  package var replyBytesMax = 256 << 20
  /// The size of one page of a stream. The reader requests the next page when it has consumed most of the current one.
  package var streamPageBytes = 1 << 20
  /// The work of one turn, which `TurnBudget` divides. It takes about 2 ms, so that a backlog does not delay heartbeats and votes.
  package var turnWork = Work(units: 2_000)
  /// A follower with more unapplied log than this, in bytes, reports `CapacityLevel.applying` until half of it is left.
  package var leaderBacklogBytesMax = 4 << 20
  /// Bytes of the newest entries after the checkpoint that startup keeps in memory. Older entries are reread when they
  /// are applied or sent.
  package var recoveredBytesMax = 32 << 20
  /// The size of one read of such entries for applying. Up to four reads are in flight.
  package var backlogReadBytes = 2 << 20
  /// A checkpoint starts when the log has grown by this much since the previous one started.
  package var checkpointLogBytes: UInt64 = 64 << 20
  /// A checkpoint that would rewrite many pages waits for up to this much log, if that is more (`CheckpointPolicy`).
  package var checkpointLogBytesMax: UInt64 = 0
  /// A checkpoint spreads its writes over this time, unless log or memory pressure speeds it up.
  package var checkpointTimeMax = Nanoseconds.seconds(10)
  /// The longest time that other nodes postpone their checkpoints while waiting for this node's to finish.
  package var checkpointTurnMax = Nanoseconds.seconds(20)
  /// The number of pages that a checkpoint writes at once.
  package var checkpointPagesAtOnce = 64
  /// The minimum write rate of a checkpoint that a snapshot is waiting for.
  package var checkpointAwaitedBytesPerSecond: UInt64 = 64 << 20
  /// The interval at which a checkpoint issues further writes if no other turn occurs.
  package var checkpointPaceStep = Nanoseconds.milliseconds(5)
  /// The disk space for log and pages together, from which both limits are derived. Nil means unlimited.
  package var diskBytesMax: UInt64?
  /// The delay before retrying to grow the page file after the disk was full.
  package var growRetryInterval = Nanoseconds.seconds(1)
  package var compaction = CompactionSettings()
  package var reencryption = ReencryptionSettings()
  /// The scrubber's maximum read rate (even when it is late), its reads in flight, and the number of page loads at
  /// which it pauses.
  package var scrubBytesPerSecondMax: UInt64 = 16 << 20
  package var scrubReadsMax = 2
  package var scrubYieldsAt = 8
  /// Bytes of log segments retained for lagging followers. A follower that lags further gets a snapshot.
  package var logRetainedBytesMax: UInt64 = 512 << 20
  /// Once the disk has been full for this long, no log is retained for unreachable followers.
  package var logRetentionOnFullDisk = Nanoseconds.seconds(5)
  /// Replicas compare state hashes after every entry whose index is a multiple of this.
  package var compareEvery: UInt64 = 256
  /// The send rate for snapshots, over all receivers. A snapshot is exempt if the log after it could not be retained
  /// for that long.
  package var snapshotBytesPerSecond = defaultSnapshotBytesPerSecond
  /// Bytes of a rate-limited snapshot that are sent, or stored, in one turn. A single larger row exceeds it.
  package var snapshotPartBytes = 64 << 10
  /// Bytes of entries that a transfer in rounds reads or changes in one turn.
  package var snapshotScanBytes = 128 << 10
  /// The size of a range of entries that is compared by its digest, and sent again as a whole if it differs.
  package var snapshotRangeBytes = 4 << 10
  /// The size of a patch for a receiver's tree. Its last edit exceeds it.
  package var snapshotPatchBytes = 256 << 10
  /// A returning replica with fewer bytes of entries gets a whole copy, instead of only the differences.
  package var snapshotSeedBytesMin: UInt64 = 256 << 10
  /// The total rate at which returning followers gain on the leaders on this node while no commit waits for them. Each
  /// message counts as `RaftSettings.appendBytesMax`, even if it has a single larger entry.
  package var catchUpBytesPerSecond: UInt64 = 16 << 20
  /// The rate at which such a follower applies the entries it recovered from its own log. A unit of `Work` counts as 1 KiB.
  package var replayBytesPerSecond: UInt64 = 96 << 20
  /// The size of one payload to a peer. A single larger message exceeds it.
  package var payloadBytes = 256 << 10
  /// Payload bytes collected for one peer in one turn. Raft's flow control stays below this.
  package var outboxBytesMax = 32 << 20
  /// How long a status request waits for other nodes.
  package var statusWait = Nanoseconds.milliseconds(700)
  /// Requests larger than `smallForwardBytes` are forwarded to a peer only while fewer bytes than this are in flight.
  package var forwardWindowBytes = 4 << 20
  package var smallForwardBytes = 4 << 10
  /// How long a forwarded write still waits for its reply after the leader has changed.
  package var forwardGrace = Nanoseconds.seconds(1)
  /// The minimum retention time for the outcomes of idempotent writes, and their maximum size per shard.
  package var idempotencyTime = Nanoseconds.seconds(24 * 3600)
  package var idempotencyBytesMax: UInt64 = 1 << 30
  /// A batch with more operations than this is staged, in parts of this many operations.
  package var partOperations = TableLimits.partOperationsMax
  /// The total encoded size of staged batches that are in progress or queued. A single batch may exceed it.
  package var stagedBytesMax = TableLimits.batchBytesMax * 3 / 2
  /// The number of rows and idempotency records in one merge command.
  package var mergeEntriesMax = 128
  /// The bytes of rows that one command counts in preparation for a split, in addition to those written since the last.
  package var tallyStepBytes = 256 << 10
  /// The same for the old versions and records that a replica copies in one step.
  package var splitCopyStepBytes = 128 << 10
  /// The number of changes by which that copy may fall behind before the shard's commands wait for it.
  package var splitCopyBacklogMax = 1_024
  /// Client deadlines are capped at this.
  package var deadlineMax = Nanoseconds.seconds(120)

  package init() {}

  /// Sets `snapshotBytesPerSecond` and scales the other catch-up rates in proportion to their defaults.
  package mutating func setCatchUpRate(_ bytesPerSecond: UInt64) {
    let usual = NodeLimits()
    let factor = Double(bytesPerSecond) / Double(usual.snapshotBytesPerSecond)
    snapshotBytesPerSecond = bytesPerSecond
    snapshotPartBytes = Int(Double(usual.snapshotPartBytes) * factor)
    for rate in [\NodeLimits.catchUpBytesPerSecond, \.replayBytesPerSecond, \.checkpointAwaitedBytesPerSecond] {
      self[keyPath: rate] = UInt64(Double(usual[keyPath: rate]) * factor)
    }
  }

  /// Derives the interval of checkpoints and the retention for followers from the limit of a lane's log, in bytes.
  ///
  /// Both superblocks and a running checkpoint need the log of two and a half intervals. At a sixth of the limit each, that is just less
  /// than makes the log long (`Journal.isLong`).
  package mutating func setLogLimit(_ bytes: UInt64) {
    checkpointLogBytes = min(checkpointLogBytes, bytes / 4)
    checkpointLogBytesMax = bytes / 6
    logRetainedBytesMax = bytes / 2
  }
}

/// The limits and intervals of change feeds on one node.
package struct ChangeSettings: Sendable {
  /// How long the consumer of a feed without a subscription may be away and still resume.
  package var retention = Nanoseconds.seconds(300)
  /// The size of one shard's change index, beyond which its oldest changes are removed even if they are needed.
  package var retainedBytesMax: UInt64 = 1 << 30
  /// The time between the rounds of a feed that is up to date, and between the checkpoints of an idle one.
  package var pollInterval = Nanoseconds.milliseconds(50)
  package var checkpointInterval = Nanoseconds.seconds(1)
  /// The entries that one shard contributes to a round, unless they have the same timestamp.
  package var roundEntries = 8_000
  package var pageBytes = 256 << 10
  /// The size of one response to a standby, and the time for it.
  package var linkPageBytes = 2 << 20
  package var linkTimeout = Nanoseconds.seconds(10)
  /// After this time, a switchover that has not finished is rolled back.
  package var switchoverTimeout = Nanoseconds.seconds(30)

  package init() {}

  package var renewalInterval: Nanoseconds { Nanoseconds(retention.rawValue / 4) }
}
