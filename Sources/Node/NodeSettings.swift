import FSPlacement
import FSPrimitives
import FSRaft
import FSSchema
import FSTables

/// What a node is told at start and never changes.
package struct NodeSettings: Sendable {
  /// Of these programs.
  package static let release = "0.1.0"

  /// The cluster's name, for people.
  package var clusterName: String
  /// Its identity: 16 random bytes in hex.
  package var clusterID: String
  /// This node; its incarnation is the data directory's, known when that is opened.
  package internal(set) var me: Member
  /// Address of each node as the configuration file has it. What counts is `Node.nodeDirectory`.
  package var addresses: [(node: NodeID, address: String)]
  package var version: String
  /// How clients reach the addresses: `https`, or `http` where the setting `insecure` allows plain text.
  package var scheme = "https"
  /// Of all groups. That of the system's shard is never quiescent.
  package var raft: RaftSettings { didSet { share() } }
  private(set) var ofTables: SharedRaftSettings
  private(set) var ofSystem: SharedRaftSettings
  package var limits: NodeLimits
  /// Those of the node that leads the system's shard count.
  package var placement = PlacementSettings()
  package var labels = NodeLabels()
  /// How long versions that were replaced or deleted are kept for reads of the past; zero: not at all. The leader's counts.
  package var historyRetention = Nanoseconds.zero
  /// Everything on the disk is read again within this time, and compared; zero: not at all.
  package var scrubEvery = Nanoseconds.zero
  /// So often the leader says that time has passed, while something old is kept.
  var advanceInterval: Nanoseconds { max(.seconds(1), Nanoseconds(historyRetention.rawValue / 8)) }
  /// Seed of the election timeouts. Drawn by the driver; chosen by the simulator.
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
    ofTables = SharedRaftSettings(raft)
    ofSystem = ofTables
    self.limits = limits
    self.seed = seed
    share()
  }

  private mutating func share() {
    var system = raft
    system.quiesceAfter = nil
    (ofTables, ofSystem) = (SharedRaftSettings(raft), SharedRaftSettings(system))
  }
}

/// Budgets of one node. Beyond them requests are refused with `overloaded`, never queued.
package struct NodeLimits: Sendable {
  /// Requests that wait (for the log, a leader, a page).
  package var requestsMax = 16_384
  /// Bytes that they hold.
  package var requestBytesMax = 96 << 20
  /// A table's leader proposes nothing while its entries of so many bytes are not applied. No more would be on the way to a follower.
  package var windowBytes = 4 << 20
  /// Bytes of answers in one turn, those included that wait for a page. Beyond, reads are refused, and pages of scans end sooner.
  package var answerBytesMax = 256 << 20
  /// Bytes of one page of a stream: its reader asks for the next when it has taken most of it.
  package var streamPageBytes = 1 << 20
  /// What one turn applies: bytes of commands, and `Applier.commandCost` for each. About 2 ms, so that heartbeats, votes and requests
  /// go on while much is to be applied. A command is applied whole, one in any case.
  package var applyBytesMax = 2 << 20
  /// Entries behind the checkpoint that a start keeps in memory, the newest ones, in bytes. The others are read again when they
  /// are applied or sent.
  package var recoveredBytesMax = 32 << 20
  /// Entries of one such read to apply them, in bytes; four reads may be under way.
  package var backlogReadBytes = 2 << 20
  /// A checkpoint starts when so many bytes of log came since the last began.
  package var checkpointLogBytes: UInt64 = 64 << 20
  /// It writes its pages within this time, if log and memory do not make it write them sooner.
  package var checkpointTimeMax = Nanoseconds.seconds(10)
  /// Other nodes wait with theirs until it says that it has ended, and no longer than this.
  package var checkpointTurnMax = Nanoseconds.seconds(20)
  /// So many of them it writes at once.
  package var checkpointPagesAtOnce = 64
  /// While a snapshot waits for its end, it writes no slower than this.
  package var checkpointAwaitedBytesPerSecond: UInt64 = 64 << 20
  /// Without a turn of the loop in between, the others follow in steps of this length.
  package var checkpointPaceStep = Nanoseconds.milliseconds(5)
  /// What log and pages may take of the disk together, for people: the limits of both follow from it. Nil: no limit.
  package var diskBytesMax: UInt64?
  /// A page file that could not grow for want of room on the disk is tried again after so long.
  package var growAgainAfter = Nanoseconds.seconds(1)
  package var compaction = CompactionSettings()
  /// Scrubbing reads no faster than this, however late it is, with so many reads in flight, and not while so many pages are
  /// being loaded.
  package var scrubBytesPerSecondMax: UInt64 = 16 << 20
  package var scrubReadsMax = 2
  package var scrubYieldsAt = 8
  /// Segments of the log that are kept for followers which lack their entries, in bytes. Beyond, a follower gets a snapshot.
  package var logKeptBytesMax: UInt64 = 512 << 20
  /// A disk that has been full for so long keeps no log for followers that are away.
  package var logKeptOnFullDisk = Nanoseconds.seconds(5)
  /// Replicas compare their states behind every entry whose index is a multiple of this.
  package var compareEvery: UInt64 = 256
  /// Snapshots are sent no faster than this, all receivers together; but for one that the log behind it would not wait for.
  package var snapshotBytesPerSecond: UInt64 = 32 << 20
  /// So much of a snapshot that keeps this rate is sent in one turn, and stored in one, but for a single larger row.
  package var snapshotPartBytes = 64 << 10
  /// Followers that came back gain on their leaders here at this rate, all together, while nobody waits for them. A message counts as
  /// `RaftSettings.appendBytesMax`, also one of a single larger entry.
  package var catchUpBytesPerSecond: UInt64 = 16 << 20
  /// Such a follower applies what its own log held at the start no faster than this, counted as `applyBytesMax` is.
  package var replayBytesPerSecond: UInt64 = 96 << 20
  /// Bytes of one payload to a peer, but for a single larger message.
  package var payloadBytes = 256 << 10
  /// Payload bytes collected for one peer in one turn; Raft's own windows keep it below.
  package var outboxBytesMax = 32 << 20
  /// How long a status answer waits for other nodes.
  package var statusWait = Nanoseconds.milliseconds(700)
  /// Requests of more than `smallForwardBytes` are forwarded to a peer while less than this many bytes of them are unanswered.
  package var forwardWindowBytes = 4 << 20
  package var smallForwardBytes = 4 << 10
  /// How long a forwarded write may go on when its leader was replaced.
  package var forwardGrace = Nanoseconds.seconds(1)
  /// The outcome of a write with an idempotency key is kept at least so long, in at most so many bytes of each shard.
  package var idempotencyTime = Nanoseconds.seconds(24 * 3600)
  package var idempotencyBytesMax: UInt64 = 1 << 30
  /// A batch of more operations is staged, in parts of so many.
  package var partOperations = TableLimits.partOperationsMax
  /// Bytes of such batches, encoded, that are under way or wait for their turn; or they are one.
  package var stagedBytesMax = TableLimits.batchBytesMax * 3 / 2
  /// Rows and outcomes of writes in one command of a merge.
  package var mergeEntriesMax = 128
  /// Deadlines of clients are cut to this.
  package var deadlineMax = Nanoseconds.seconds(120)

  package init() {}

  /// Sets `snapshotBytesPerSecond`, and the other rates of catching up in the proportion that they have by default.
  package mutating func setCatchUpRate(_ bytesPerSecond: UInt64) {
    let usual = NodeLimits()
    let factor = Double(bytesPerSecond) / Double(usual.snapshotBytesPerSecond)
    snapshotBytesPerSecond = bytesPerSecond
    snapshotPartBytes = Int(Double(usual.snapshotPartBytes) * factor)
    for rate in [\NodeLimits.catchUpBytesPerSecond, \.replayBytesPerSecond, \.checkpointAwaitedBytesPerSecond] {
      self[keyPath: rate] = UInt64(Double(usual[keyPath: rate]) * factor)
    }
  }
}
