import FSPrimitives
import FSRaft
import FSStore

/// A snapshot that this node has pinned and offers to followers.
package struct OutgoingSnapshot {
  let id: UInt64
  let record: ReplicaRecord
  package let tree: PinnedTree
  package var receivers: [SnapshotRecipient] = []
  /// While the snapshot is too old for some follower, the time until which transfers in progress may continue.
  var replaceAt: Instant?
  /// The number of the round, from 1, or 0 if this is the only one because the cluster version or a donation requires that.
  package var round = 0
  /// The snapshot of the previous round, while a recipient needs it.
  var base: (id: UInt64, tree: PinnedTree)?

  /// Whether a recipient would lose work if the snapshot were abandoned.
  var hasBegun: Bool { base != nil || receivers.contains(where: \.hasBegun) }
}

/// A recipient of a snapshot and the progress of its transfer.
package struct SnapshotRecipient {
  package let node: NodeID
  var offerAt: Instant
  /// The requested bytes that are not sent yet. They start after the key `after`.
  var wanted = 0
  var after: [UInt8]?
  /// Encoded entries that are held back until the page of the next entry is loaded.
  var begun: [UInt8] = []
  var begunAfter: [UInt8]?
  var page: PageID?
  /// The bytes of keys and values sent so far, for progress reports.
  package var sentBytes: UInt64 = 0
  /// The bytes of keys and values that the recipient already had.
  package var matchedBytes: UInt64 = 0
  /// The reply to its last `PatchRequest`, while that is being collected.
  var patch: PatchBuilder?
  /// The time of its last request or report, or at which it became a recipient.
  var activeAt: Instant
  /// Whether it has verified all entries.
  var hasFinished = false
  /// Whether it has reported any progress with this snapshot.
  var hasReported = false
  /// Whether it has the previous round, and gets the changes since then.
  var needsBase = false
  /// The value of `SnapshotRound.isFinal` in the last offer.
  var wasOfferFinal = true
  let pages = PageRing()

  init(node: NodeID, at now: Instant) { (self.node, offerAt, activeAt) = (node, now, now) }

  var hasBegun: Bool { sentBytes > 0 || patch != nil || hasReported }
  var awaitsReply: Bool { wanted > 0 || patch != nil }
}

package struct SnapshotSending {
  /// The followers that have the log but need the state.
  package var needs: [SnapshotNeed] = []
  @Boxed package var outgoing: OutgoingSnapshot?
  var hasOutgoing: Bool { !_outgoing.isNil }
  /// Whether the tree is to be pinned at the next checkpoint. With `outgoing`, that begins the next round.
  var wantsCheckpoint = false
  var count: UInt64 = 0
  /// The earliest time for another snapshot.
  var retryAt = Instant.zero
  /// Until this time, recipients may be catching up on the log after the last snapshot. `followsAnother` is true if
  /// that snapshot was created within the same period of its predecessor.
  var catchingUpUntil = Instant.zero
  var followsAnother = false

  /// Returns whether a snapshot that closely followed another, or the log after it, is being sent.
  func isRepeated(at now: Instant) -> Bool { followsAnother && (hasOutgoing || now < catchingUpUntil) }
}

/// A follower's request for a snapshot because it lacks its state. The request expires unless it is renewed.
package struct SnapshotNeed: Equatable {
  package let node: NodeID
  /// A snapshot that ends before this position is of no use.
  let position: LogPosition
  var until: Instant
  /// If `node` is the leader and needs a donation, its applied position (Donation.swift).
  var leaderPosition: LogPosition?
}
