import FSJournal
import FSNode
import FSPrimitives
import FSRaft
import FSStore

/// One lane of a simulated node. Its disk survives crashes and its process does not.
final class Machine {
  let index: Int
  let id: NodeID
  /// The index of the node's lane 0.
  let host: Int
  /// Whether the lane has a directory.
  var exists: Bool
  /// In lane 0: the node's setting `cores`, and the contents of its `lanes` file.
  var cores: Int
  var lanesInUse = 1
  /// In lane 0: the space for pages that the lanes of the running process share. Nil if `cores` is 1.
  var diskPool: SimulatedDiskPool?
  /// In lane 0: the generation of the node directory that the other lanes have.
  var sharedDirectory: UInt64 = 0
  /// In lane 0: moves frames between the process's lanes, if the run resizes caches.
  var cacheResizer: CacheResizer?
  /// The ID under which the checkers track this machine. It changes with each new disk.
  var tracked: NodeID
  var disk = VirtualDisk()
  /// If set, it decides how long each operation of the disk takes.
  var solidStateDisk: SolidStateDisk?
  var node: Node?
  /// The start records stored on the disk.
  var boots: Boots?
  /// The process generation, which increases with each start. Completions from an older generation are dropped.
  var generation: UInt64 = 0
  var effects = NodeEffects()
  var isTurnScheduled = false
  var turnBeganAt = Instant.zero
  let turnWork = TurnWorkChecker()
  var pausedUntil: Instant = .zero
  var tickAt: Instant = .never
  /// The writes in flight, which a crash may tear.
  var inFlight: [(name: String, offset: UInt64, bytes: [UInt8], id: UInt64)] = []
  /// True from the first effect of a checkpoint until its superblock is written.
  var isCheckpointing = false
  /// Whether the checkpoint contains a partially applied entry.
  var isCheckpointInEntry = false
  /// The delay before the restart, after the process next exits.
  var outage: Nanoseconds = .zero
  /// Whether a graceful stop was requested.
  var isStopping = false
  var isDrained = false
  var crashesAt: CrashTrigger?
  /// If set, the process pauses after its next send and is isolated when it resumes.
  var stallsAt: (length: Nanoseconds, isolated: Nanoseconds)?
  /// Whether the log is closed and the process is about to exit.
  var isLeaving = false
  var isDiskSlow = false
  /// The extra delay of each disk operation, and the time at which the delay ends.
  var diskDelay = (each: Nanoseconds.zero, until: Instant.zero)
  /// A copy of the disk, with its boot number and log sequence number.
  var backup: (disk: VirtualDisk, boot: UInt64, sequence: UInt64)?
  /// The real disk, while the machine runs on the copy.
  var original: VirtualDisk?
  var isDiskFull = false
  /// Set from a key rotation until its re-encryption pass has finished, also across restarts.
  var rotation: KeyRotation?
  var failsNextLogWrite = false
  /// The pages corrupted since the process started.
  var rots: [Rot] = []
  /// The most recent durable log writes, and the corruption injected into them.
  var logWrites: [DurableLogWrite] = []
  var logRot: [DiskDamage]?
  /// A fault has permanently damaged a page or a log block since the disk was formatted.
  var hasDamagedDisk = false
  /// Whether some replicas were still corrupt when the process exited.
  var hasCorruptReplicas = false
  /// The drift of this machine's clock from world time, in parts per million.
  let driftPerMillion: Int64
  /// The offset of this machine's clock from world time.
  var clockOffset: UInt64
  /// Whether the clock has ever been suspended.
  var wasSuspended = false
  /// Which links to other machines this machine considers open.
  var linksUp: [Bool]
  /// The last observed state of each shard.
  var seen = ShardMap<LastSeen>()
  /// The state that this process recovered from its log, by shard.
  var found: [ShardID: RecoveredShard] = [:]
  /// The number of turns since the node's whole log was checked.
  var turnsSinceWalk: UInt64 = 0
  /// The number of entries at that check.
  var walkLength: UInt64 = 0
  /// When the CPU use is next reported to the node.
  var loadMeasurementAt = Instant.zero

  init(index: Int, nodes: Int, lanes: Int, driftPerMillion: Int64, clockOffset: UInt64) {
    self.index = index
    (host, exists, cores) = (index % nodes, index < nodes, lanes)
    id = NodeID(UInt32(host + 1)).with(LaneID(index: index / nodes))
    tracked = id
    self.driftPerMillion = driftPerMillion
    self.clockOffset = clockOffset
    linksUp = Array(repeating: false, count: nodes * lanes)
  }

  /// The peer memory stored on the disk.
  var peerMemory: PeerMemory { PeerMemory(file: disk.read(Self.peersName, offset: 0, count: PeerMemory.fileBytes)) }
  var isUp: Bool { node != nil }
  /// The pages that have been read from a `solidStateDisk`.
  var pagesRead: Int { solidStateDisk?.pagesRead ?? 0 }

  /// Converts world time to the machine's CLOCK_BOOTTIME.
  func clock(_ world: Instant) -> Instant {
    let drift = Int64(world.nanoseconds / 1_000_000) * driftPerMillion
    return Instant(nanoseconds: UInt64(Int64(world.nanoseconds + clockOffset) + drift))
  }

  /// Converts the machine's time to world time, rounding up.
  func world(_ own: Instant) -> Instant {
    guard own != .never else { return .never }
    let since = Int64(own.nanoseconds) - Int64(clockOffset)
    guard since > 0 else { return .zero }
    let perMillion = UInt64(1_000_000 + driftPerMillion)
    let (high, low) = UInt64(since).multipliedFullWidth(by: 1_000_000)
    return Instant(nanoseconds: perMillion.dividingFullWidth((high, low)).quotient + 11_000)
  }

  /// Resets the state that does not survive the process.
  func forgetProcess() {
    effects = NodeEffects()
    isTurnScheduled = false
    (isCheckpointing, isCheckpointInEntry) = (false, false)
    (isStopping, isDrained, sharedDirectory) = (false, false, 0)
    crashesAt = nil
    stallsAt = nil
    isLeaving = false
    tickAt = .never
    failsNextLogWrite = false
    pausedUntil = .zero
    linksUp = linksUp.map { _ in false }
  }

  static func logName(_ file: UInt32) -> String { "log/\(file)" }
  static let pagesName = "pages"
  static let peersName = "peers"
}
