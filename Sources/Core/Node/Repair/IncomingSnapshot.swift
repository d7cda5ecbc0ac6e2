import FSPrimitives
import FSRaft
import FSStore
import FSTables

/// A snapshot that this node is receiving.
struct IncomingSnapshot {
  enum Phase: Equatable {
    case clearing
    case receiving
    /// Counts the checkpoints that have begun since all rows were stored, and how many of those have finished.
    case settling(begun: Int, finished: Int)
  }

  let id: UInt64
  let from: NodeID
  let offer: SnapshotOffer
  var phase = Phase.clearing
  /// The last key that is stored.
  var last: [UInt8]?
  /// The bytes that were requested and have not arrived. The request is sent again at `retryAt`.
  var outstandingBytes = 0
  var retryAt = Instant.zero
  /// Received rows. Those from `offset` on are not stored yet.
  var payload: [UInt8] = []
  var offset = 0
  var hasAll = false
  var audit: StateAudit
  var entries: UInt64 = 0
  var bytes: UInt64 = 0
  /// Set if this node is rebuilding the state itself.
  var salvage: Salvage?
  /// The term in which this node, as the leader, accepted the snapshot from a follower (Donation.swift).
  var donatedIn: Term?
  /// Set once the tree is complete and its catalog is being loaded.
  var catalogLoader: CatalogLoader?

  var hasCatalog: Bool { catalogLoader?.isFinished == true }
  var position: LogPosition { LogPosition(index: offer.record.appliedIndex, term: offer.record.appliedTerm) }
}

/// The condition that blocks storing, installing or clearing a snapshot.
enum SnapshotStall: Equatable {
  case page(PageID)
  /// There is not enough disk space, or not enough memory, which a checkpoint frees. The value is the time to retry.
  case diskSpace(Instant)
  case memory(Instant)
}

struct SnapshotReceiving {
  @Boxed var incoming: IncomingSnapshot?
  var hasIncoming: Bool { !_incoming.isNil }
  /// The last snapshot that this node rejected.
  var rejected: (from: NodeID, id: UInt64)?
  /// Whether the page file may contain a snapshot that was not installed.
  var hasLeftover = false
  var stall: SnapshotStall?
  var donorOffers: [DonorOffer] = []

  mutating func abort() { (incoming, hasLeftover, stall) = (nil, true, nil) }

  /// Whether the snapshot is complete and waits for checkpoints.
  var isSettling: Bool { if hasIncoming, case .settling = incoming?.phase { true } else { false } }

  /// Whether the incoming snapshot needs a checkpoint now.
  var wantsCheckpoint: Bool {
    guard hasIncoming, let incoming else { return false }
    if case .memory = stall { return true }
    if case .settling(let begun, _) = incoming.phase { return begun < Self.checkpointsToInstall }
    return false
  }

  func isReceiving(_ id: UInt64, from node: NodeID) -> Bool { incoming?.id == id && incoming?.from == node }

  /// Accounts for stored `rows`, which end at offset `end` of the payload.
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
    if case .diskSpace = stall { stall = nil }
    guard case .settling(let begun, let finished) = incoming?.phase, begun > finished else { return }
    incoming?.phase = .settling(begun: begun, finished: finished + 1)
  }

  /// The number of checkpoints before installation. Both superblocks must reference the snapshot.
  static var checkpointsToInstall: Int {
    #if PLANTED_BUGS
      if PlantedBug.snapshotNotDurable.isPlanted { return 0 }
    #endif
    return 2
  }
}

extension ShardID {
  /// The ID under which a snapshot of this shard is stored until it is installed.
  package var incoming: ShardID { ShardID(rawValue | 1 << 63) }
  package var isIncoming: Bool { rawValue >> 63 == 1 }
  /// The shard to which an incoming snapshot's ID belongs.
  var receiving: ShardID { ShardID(rawValue & ~(1 << 63)) }
}

extension SnapshotMark {
  init(_ record: ReplicaRecord) {
    self.init(
      position: LogPosition(index: record.appliedIndex, term: record.appliedTerm),
      configurationIndex: record.configurationIndex, configuration: record.configuration)
  }
}
