import FSPrimitives
import FSRaft
import FSStore
import FSTables

/// A snapshot that this node is receiving.
package struct IncomingSnapshot {
  enum Phase: Equatable {
    case clearing
    /// The tree's existing entries are being brought up to date (RoundReceiver.swift).
    case updating
    case receiving
    /// Counts the checkpoints that have begun since all rows were stored, and how many of those have finished.
    case settling(begun: Int, finished: Int)
  }

  let id: UInt64
  package let from: NodeID
  package let offer: SnapshotOffer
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
  package var entries: UInt64 = 0
  var bytes: UInt64 = 0
  /// Set if this node is rebuilding the state itself.
  var salvage: Salvage?
  /// The term in which this node, as the leader, accepted the snapshot from a follower (Donation.swift).
  var donatedIn: Term?
  /// Set once the tree is complete and its catalog is being loaded.
  var catalogLoader: CatalogLoader?
  /// Whether the tree of an earlier snapshot is the starting point, instead of being discarded.
  var keepsTree = false
  /// Set unless the snapshot is copied into an empty tree.
  package var update: TreeUpdate?
  /// The time before which the snapshot is not installed, because the sender has announced another round.
  var awaitsRoundUntil = Instant.zero
  /// The bytes that were stored since the last checkpoint began. A restart would lose them.
  var unsavedBytes: UInt64 = 0
  /// The value of `unsavedBytes` at which a checkpoint is due.
  var unsavedBytesMax = UInt64.max

  var hasCatalog: Bool { catalogLoader?.isFinished == true }
  var position: LogPosition { LogPosition(index: offer.record.appliedIndex, term: offer.record.appliedTerm) }

  /// Describes the progress, for `status`.
  package var progress: String {
    guard phase == .updating, let update else { return "\(bytes) of \(offer.bytes) bytes" }
    if update.base != nil { return "applying the changes since the previous round" }
    switch update.step {
    case .seeding: return "copying the local rows"
    case .digesting, .awaitingPatch, .applying: return "comparing the local rows"
    case .auditing: return "\(bytes) of \(offer.bytes) bytes verified"
    }
  }

  /// Audits and counts the tree's next entry. Returns a description of the problem if the entry is invalid.
  mutating func count(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer) -> String? {
    entries += 1
    bytes += UInt64(key.count + value.count)
    guard case .wrong(let text) = audit.take(key: key, value: value) else { return nil }
    return text
  }

  /// Describes how the complete tree differs from the offer.
  var differences: [String] {
    var found: [String] = []
    if let update, update.base != nil {
      if update.stateHash != offer.record.totals.stateHash { found.append("the changes lead to another state hash") }
    } else {
      found = audit.differences(from: offer.record.totals)
    }
    if entries != offer.entries { found.append("\(entries) entries, expected \(offer.entries)") }
    if bytes != offer.bytes { found.append("\(bytes) bytes, expected \(offer.bytes)") }
    return found
  }
}

/// The reason why a received snapshot is unusable.
struct InvalidSnapshotError: Error { let text: String }

/// The entries with which a receiver starts a snapshot, if it does not copy all of them.
package enum ReusedEntries: String, Equatable, Sendable {
  case ownState = "the local replica"
  case interruptedTransfer = "an interrupted transfer"
  case previousRound = "the previous round"
}

/// An interrupted transfer, whose tree is kept for the next offer.
struct SuspendedTransfer {
  /// How long the tree is kept while the shard has a leader that offers nothing.
  private static let keptFor = Nanoseconds.seconds(60)

  let since: Instant
  /// The time to discard the tree or, without a leader, to check again.
  private(set) var until: Instant
  private var hasLeader = false
  /// The end of the replica's log at the interruption. A replica whose log grows again needs no snapshot.
  let lastIndex: LogIndex

  init(at now: Instant, lastIndex: LogIndex) {
    (since, until) = (now, now + Self.keptFor)
    self.lastIndex = lastIndex
  }

  /// Postpones `until`, unless the shard had a leader at the previous call too.
  mutating func note(hasLeader: Bool, at now: Instant) {
    if !hasLeader || !self.hasLeader { until = now + Self.keptFor }
    self.hasLeader = hasLeader
  }
}

/// The condition that blocks storing, installing or clearing a snapshot.
enum SnapshotStall: Equatable {
  case page(PageID)
  /// There is not enough disk space, or not enough memory, which a checkpoint frees. The value is the time to retry.
  case diskSpace(Instant)
  case memory(Instant)
}

package struct SnapshotReceiving {
  @Boxed package var incoming: IncomingSnapshot?
  package var hasIncoming: Bool { !_incoming.isNil }
  /// The last snapshot that this node rejected.
  var rejected: (from: NodeID, id: UInt64)?
  /// Whether the page file may contain a snapshot that was not installed.
  var hasLeftover = false
  /// Set while that snapshot is kept, because the next offer may continue it.
  @Boxed var suspended: SuspendedTransfer?
  /// Whether a snapshot has failed verification since the last one was installed.
  var wantsWholeCopy = false
  var stall: SnapshotStall?
  var donorOffers: [DonorOffer] = []

  /// Ends the transfer and has its tree discarded.
  package mutating func abort() { (incoming, hasLeftover, suspended, stall) = (nil, true, nil, nil) }

  /// Ends the transfer, and keeps its tree for the next offer unless that tree was about to be discarded.
  mutating func suspend(at now: Instant, lastIndex: LogIndex) {
    let isKept = !hasIncoming || hasReusableTree
    abort()
    if isKept { suspended = SuspendedTransfer(at: now, lastIndex: lastIndex) }
  }

  /// Whether the next snapshot can start with the incoming tree. One that is waiting to be discarded does not qualify.
  var hasReusableTree: Bool {
    guard let incoming else { return suspended != nil }
    return incoming.phase != .clearing || incoming.keepsTree
  }

  /// Whether the changes of a later round wait for checkpoints, while the sender's log fills up.
  var isSettlingLastRound: Bool { isSettling && incoming?.update?.base != nil && incoming?.awaitsRoundUntil == .zero }

  /// Whether the snapshot is complete and waits for checkpoints.
  var isSettling: Bool { if hasIncoming, case .settling = incoming?.phase { true } else { false } }

  /// Whether the incoming snapshot needs a checkpoint now.
  var wantsCheckpoint: Bool {
    guard hasIncoming, let incoming else { return false }
    if case .memory = stall { return true }
    if case .settling(let begun, _) = incoming.phase { return begun < Self.checkpointsToInstall }
    return incoming.unsavedBytes >= incoming.unsavedBytesMax
  }

  package func isReceiving(_ id: UInt64, from node: NodeID) -> Bool { incoming?.id == id && incoming?.from == node }

  /// Notes that `rows` are stored, which end at offset `end` of the payload.
  mutating func noteStored(_ rows: UnsafeBufferPointer<AppendRow>, through end: Int) {
    incoming?.offset = end
    incoming?.last = rows.last.map { [UInt8]($0.key) }
    incoming?.unsavedBytes += rows.reduce(0) { $0 + UInt64($1.key.count + $1.value.count) }
  }

  mutating func checkpointBegan() {
    incoming?.unsavedBytes = 0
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
