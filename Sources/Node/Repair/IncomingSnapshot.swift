import FSPrimitives
import FSRaft
import FSStore
import FSTables

/// A snapshot that this node is getting.
struct IncomingSnapshot {
  enum Phase: Equatable {
    case clearing
    case receiving
    /// So many checkpoints have begun since, and are finished of those.
    case settling(begun: Int, finished: Int)
  }

  let id: UInt64
  let from: NodeID
  let offer: SnapshotOffer
  var phase = Phase.clearing
  /// Keys up to this one are here.
  var last: [UInt8]?
  /// Asked for and still to come, in bytes; asked for again at this time.
  var askedBytes = 0
  var askAgainAt = Instant.zero
  /// Came, and not stored yet: from this offset on.
  var payload: [UInt8] = []
  var offset = 0
  var hasAll = false
  var audit: StateAudit
  var entries: UInt64 = 0
  var bytes: UInt64 = 0
  /// Of one that this node makes for itself.
  var salvage: Salvage?

  var position: LogPosition { LogPosition(index: offer.record.appliedIndex, term: offer.record.appliedTerm) }
}

/// What storing, installing or clearing waits for.
enum SnapshotStall: Equatable {
  case page(PageID)
  /// The disk has no room, or memory, of which a checkpoint gives some back; tried again at this time.
  case room(Instant)
  case memory(Instant)
}

struct SnapshotReceiving {
  @Boxed var incoming: IncomingSnapshot?
  var hasIncoming: Bool { !_incoming.isNil }
  /// The last one that was not what was promised.
  var refused: (from: NodeID, id: UInt64)?
  /// The page file may hold one that was not installed.
  var hasLeftover = false
  var stall: SnapshotStall?

  mutating func giveUp() { (incoming, hasLeftover, stall) = (nil, true, nil) }

  /// All of it is here, and waits for checkpoints.
  var isSettling: Bool { if hasIncoming, case .settling = incoming?.phase { true } else { false } }

  /// A checkpoint is wanted now, for a snapshot that is here.
  var wantsCheckpoint: Bool {
    guard hasIncoming, let incoming else { return false }
    if case .memory = stall { return true }
    if case .settling(let begun, _) = incoming.phase { return begun < Self.checkpointsToInstall }
    return false
  }

  func isGetting(_ id: UInt64, from node: NodeID) -> Bool { incoming?.id == id && incoming?.from == node }

  /// These are stored, which end there in the payload.
  mutating func count(_ rows: UnsafeBufferPointer<AppendRow>, through end: Int) {
    incoming?.offset = end
    incoming?.last = rows.last.map { [UInt8]($0.key) }
    incoming?.entries += UInt64(rows.count)
    incoming?.bytes += rows.reduce(0) { $0 + UInt64($1.key.count + $1.value.count) }
  }

  mutating func checkpointBegan() {
    guard case .settling(let begun, let finished) = incoming?.phase else { return }
    incoming?.phase = .settling(begun: begun + 1, finished: finished)
  }

  mutating func checkpointFinished() {
    if case .room = stall { stall = nil }
    guard case .settling(let begun, let finished) = incoming?.phase, begun > finished else { return }
    incoming?.phase = .settling(begun: begun, finished: finished + 1)
  }

  /// Both superblocks are to lead to it.
  static var checkpointsToInstall: Int {
    #if PLANTED_BUGS
      if PlantedBug.snapshotNotDurable.isPlanted { return 0 }
    #endif
    return 2
  }
}

extension ShardID {
  /// Under this id a snapshot of the shard is stored until it takes its place.
  package var incoming: ShardID { ShardID(rawValue | 1 << 63) }
  package var isIncoming: Bool { rawValue >> 63 == 1 }
  /// The shard that an incoming one is for.
  var receiving: ShardID { ShardID(rawValue & ~(1 << 63)) }
}

extension SnapshotMark {
  init(_ record: ReplicaRecord) {
    self.init(
      position: LogPosition(index: record.appliedIndex, term: record.appliedTerm),
      configurationIndex: record.configurationIndex, configuration: record.configuration)
  }
}
