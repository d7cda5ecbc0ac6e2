import Journal
import Node
import Primitives
import Raft
import Store

/// One simulated machine: a disk that survives, and a process that does not.
final class Machine {
  let index: Int
  let id: NodeID
  /// Under this name its replica's facts are checked: another one for each disk that it gets.
  var tracked: NodeID
  var disk = VirtualDisk()
  var node: Node?
  /// Its starts, as they stand on its disk.
  var boots: Boots?
  /// Raised by each start: completions of an older life are dropped.
  var life: UInt64 = 0
  var effects = NodeEffects()
  var isTurnScheduled = false
  var turnBeganAt = Instant.zero
  var pausedUntil: Instant = .zero
  var tickAt: Instant = .never
  /// Ordered and not completed: what a crash may tear.
  var inFlight: [(name: String, offset: UInt64, bytes: [UInt8], id: UInt64)] = []
  /// Between the first order of a checkpoint and the completion of its superblock.
  var isCheckpointing = false
  /// It holds a part of an entry.
  var isCheckpointInEntry = false
  /// How long after its next end the process starts again.
  var outage: Nanoseconds = .zero
  /// It was asked to stop.
  var isStopping = false
  var crashesAt: CrashMoment?
  /// With the next payload that it sends it stands still, and is cut off when it goes on.
  var stallsAt: (length: Nanoseconds, isolated: Nanoseconds)?
  /// Its log is closed; the process lives on for a moment.
  var isLeaving = false
  var isDiskSlow = false
  /// Each operation of its disk takes so long, and ends at that moment at the latest.
  var diskDelay = (each: Nanoseconds.zero, until: Instant.zero)
  /// A copy of its disk, and how far the directory had come then.
  var backup: (disk: VirtualDisk, boot: UInt64, sequence: UInt64)?
  /// Its real disk, while it runs on the copy.
  var original: VirtualDisk?
  var isDiskFull = false
  var failsNextLogWrite = false
  /// Of its pages, since the process began.
  var rots: [Rot] = []
  /// Writes of the log that are durable, the last ones, and the one that rotted since.
  var logWrites: [DurableLogWrite] = []
  var logRot: [DiskDamage]?
  /// A fault has permanently damaged a page or a log block since the disk was formatted.
  var hasDamagedDisk = false
  /// When the process ended, shards waited for a state in place of a damaged one.
  var lacksStates = false
  /// This machine's clock runs so much faster or slower than the world, in millionths.
  let driftPerMillion: Int64
  /// And started at another moment.
  var clockOffset: UInt64
  /// Its clock has stood still.
  var wasSuspended = false
  /// Which other machines' links it takes for open.
  var linksUp: [Bool]
  /// Of each shard.
  var seen = ShardMap<LastSeen>()
  /// What this process found in its log, by shard.
  var found: [ShardID: RecoveredShard] = [:]
  /// Turns since the whole log of the node was checked.
  var turnsSinceWalk: UInt64 = 0
  /// So many entries were in it then.
  var walkLength: UInt64 = 0

  init(index: Int, nodes: Int, driftPerMillion: Int64, clockOffset: UInt64) {
    self.index = index
    id = NodeID(UInt32(index + 1))
    tracked = id
    self.driftPerMillion = driftPerMillion
    self.clockOffset = clockOffset
    linksUp = Array(repeating: false, count: nodes)
  }

  /// As it stands on its disk.
  var peerMemory: PeerMemory { PeerMemory(file: disk.read(Self.peersName, offset: 0, count: PeerMemory.fileBytes)) }
  var isUp: Bool { node != nil }

  /// The machine's own CLOCK_BOOTTIME at a moment of the world.
  func clock(_ world: Instant) -> Instant {
    let drift = Int64(world.nanoseconds / 1_000_000) * driftPerMillion
    return Instant(nanoseconds: UInt64(Int64(world.nanoseconds + clockOffset) + drift))
  }

  /// The moment of the world at which the machine's clock shows `own` (rounded up).
  func world(_ own: Instant) -> Instant {
    guard own != .never else { return .never }
    let since = Int64(own.nanoseconds) - Int64(clockOffset)
    guard since > 0 else { return .zero }
    let perMillion = UInt64(1_000_000 + driftPerMillion)
    let (high, low) = UInt64(since).multipliedFullWidth(by: 1_000_000)
    return Instant(nanoseconds: perMillion.dividingFullWidth((high, low)).quotient + 11_000)
  }

  /// What ends with a process.
  func forgetProcess() {
    effects = NodeEffects()
    isTurnScheduled = false
    (isCheckpointing, isCheckpointInEntry) = (false, false)
    isStopping = false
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
