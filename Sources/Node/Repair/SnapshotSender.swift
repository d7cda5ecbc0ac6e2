import FSJournal
import FSPrimitives
import FSRaft
import FSStore

// A leader whose log lacks what a follower needs sends its state instead: the tree of the shard as it is at a checkpoint, entry by
// entry, while writers go on.
//
//     somebody awaits one ─► a checkpoint at an entry's end ─► the tree is kept ─► offers ─► requests, rows … ─► nobody awaits one:
//                                                              it is let go
//
// A checkpoint stands for one snapshot, of which all receivers get the same. It is given up, and made anew later, when this node
// leads no more or its disk runs short of the pages that are held back for it.

/// A snapshot that this node has and offers.
struct OutgoingSnapshot {
  let id: UInt64
  let record: ReplicaRecord
  let tree: PinnedTree
  var receivers: [SnapshotRecipient] = []
}

/// Who gets it, and how far that has come.
struct SnapshotRecipient {
  let node: NodeID
  var offerAt: Instant
  /// What was asked for and is not sent: bytes, and the key behind which they begin.
  var wanted = 0
  var after: [UInt8]?
  /// Entries that wait for the page of the next one.
  var begun: [UInt8] = []
  var begunAfter: [UInt8]?
  var page: PageID?
  /// Of keys and values, for people.
  var sentBytes: UInt64 = 0
}

struct SnapshotSending {
  /// Followers that have the log, and need a state.
  var needs: [SnapshotNeed] = []
  @Boxed var outgoing: OutgoingSnapshot?
  var hasOutgoing: Bool { !_outgoing.isNil }
  /// The next checkpoint is to be kept.
  var wantsCheckpoint = false
  var count: UInt64 = 0
  /// Not before this time another one is made.
  var againAt = Instant.zero
  /// Until then its receivers may be getting the log behind the last one; and whether that was made in this time of the one before.
  var catchingUpUntil = Instant.zero
  var followsAnother = false

  /// One that followed another is being sent, or the log behind it.
  func isRepeated(at now: Instant) -> Bool { followsAnother && (hasOutgoing || now < catchingUpUntil) }
}

/// Whoever told this leader that its state is lost. It says so again and again.
struct SnapshotNeed: Equatable {
  let node: NodeID
  /// Of no use is what ends before.
  let position: LogPosition
  var until: Instant
}

/// Sends snapshots, at a limited rate, to followers that the log can no longer bring up to date.
///
/// It owns `Replica.sending`.
///
/// Invariants:
/// - A snapshot ends at an entry boundary.
/// - A node is listed at most once among the recipients of a snapshot.
final class SnapshotSender {
  private let lane: Lane
  private let pageLoader: PageLoader
  private let spaceBudget: SpaceBudget
  private let peerSet: PeerSet
  private let applier: Applier

  /// When the next rows of a snapshot may be sent: they are paced, those of all shards together.
  private var snapshotRowsAt = Instant.zero

  init(lane: Lane, pageLoader: PageLoader, spaceBudget: SpaceBudget, peerSet: PeerSet, applier: Applier) {
    self.lane = lane
    self.pageLoader = pageLoader
    self.spaceBudget = spaceBudget
    self.peerSet = peerSet
    self.applier = applier
  }

  private static let offerInterval = Nanoseconds.milliseconds(300)
  private static let askedInterval = Nanoseconds.seconds(2)
  private static let againInterval = Nanoseconds.seconds(5)
  private static let catchingUpTime = Nanoseconds.seconds(30)
  private static let awayMax = Nanoseconds.seconds(10)

  /// When sending has something to do, if nothing happens.
  func snapshotSendingDeadline(_ replica: Replica) -> Instant {
    guard replica.sending.hasOutgoing || replica.sending.wantsCheckpoint else { return .never }
    guard let outgoing = replica.sending.outgoing else {
      // Otherwise whatever it waits for ends with a turn.
      return lane.now < replica.sending.againAt ? replica.sending.againAt : .never
    }
    var earliest = Instant.never
    for receiver in outgoing.receivers where !(receiver.page.map(pageLoader.isLoading) ?? false) {
      earliest = min(earliest, receiver.wanted > 0 ? rowsDueAt(replica) : receiver.offerAt)
    }
    return earliest
  }

  /// At the end of a turn.
  func sendSnapshots(_ replica: Replica) {
    guard hasFollowerAwaitingSnapshot(of: replica) || replica.sending.hasOutgoing || replica.sending.wantsCheckpoint
    else { return }
    if !replica.sending.needs.isEmpty { replica.sending.needs.removeAll { lane.now >= $0.until } }
    guard replica.isLeader, !replica.hasLostState, !lane.isDraining, canReachReceiver(of: replica),
      isStateTrusted(replica)
    else {
      return endSending(replica)
    }
    guard replica.sending.outgoing != nil else {
      replica.sending.wantsCheckpoint = true
      return
    }
    if isHoldingTooMuch || isOutdated(replica) {
      if isHoldingTooMuch { replica.sending.againAt = lane.now + Self.againInterval }
      return endSending(replica)
    }
    noteReceivers(replica)
    offerSnapshot(replica)
    sendRows(replica)
  }

  /// A checkpoint is wanted now, that is to be kept.
  func wantsCheckpointToSend(_ replica: Replica) -> Bool {
    replica.sending.wantsCheckpoint && lane.now >= replica.sending.againAt && replica.appliedOrdinal == 0
  }

  /// The checkpoint has just begun, nothing was changed since.
  func keepCheckpointToSend(_ replica: Replica) {
    guard replica.sending.wantsCheckpoint, replica.sending.outgoing == nil, case let record = replica.record,
      record.appliedOrdinal == 0
    else { return }
    do throws(PageMissing) {
      let tree = try lane.store.pinTree(replica.shard)
      replica.sending.count += 1
      replica.sending.followsAnother = lane.now < replica.sending.catchingUpUntil
      var kept = record
      kept.hardState = HardState()
      replica.sending.outgoing = OutgoingSnapshot(id: lane.boot << 24 | replica.sending.count, record: kept, tree: tree)
      replica.sending.wantsCheckpoint = false
      lane.effects.notices.append(.snapshotMade(replica.shard, kept.appliedIndex, bytes: tree.bytes))
    } catch {
      preconditionFailure("a shard's record is in memory after it was written")
    }
  }

  /// While replicas differ without a majority nobody is given a state, but by somebody's decision: who changes the members then has
  /// chosen who leads, and nothing else would end it.
  func isStateTrusted(_ replica: Replica) -> Bool {
    replica.comparison.undecidedAt == nil || !replica.raft.configuration.isSettled
  }

  private func hasFollowerAwaitingSnapshot(of replica: Replica) -> Bool {
    !replica.sending.needs.isEmpty || replica.raft.hasFollowerAwaitingSnapshot
  }

  private func receivers(of replica: Replica) -> [NodeID] {
    let lacking = replica.raft.membersAwaitingSnapshot.map(\.member.node)
    return lacking + replica.sending.needs.map(\.node).filter { !lacking.contains($0) }
  }

  /// Nothing is kept for a node that is away, but for a moment, if it has got a part.
  private func canReachReceiver(of replica: Replica) -> Bool {
    receivers(of: replica).contains { node in
      if peerSet.isLinkOpen(node) { return true }
      let hasPart = replica.sending.outgoing?.receivers.contains { $0.node == node && $0.sentBytes > 0 } ?? false
      return hasPart && peerSet.wasHeard(node, within: Self.awayMax)
    }
  }

  /// Pages are held back for it that others want.
  private var isHoldingTooMuch: Bool {
    lane.store.heldBytes > 0 && (lane.store.freeSpace.isTight || spaceBudget.room.pages != nil)
  }

  /// A receiver found that it is not what was promised: another one is made, later.
  func snapshotRefused(_ replica: Replica, _ id: UInt64) {
    guard replica.sending.outgoing?.id == id else { return }
    replica.sending.againAt = lane.now + Self.againInterval
    endSending(replica)
  }

  /// Of no use to somebody, or followed by a log that has lost what comes next before anybody got anything.
  private func isOutdated(_ replica: Replica) -> Bool {
    guard let outgoing = replica.sending.outgoing else { return false }
    let index = outgoing.record.appliedIndex
    if replica.raft.membersAwaitingSnapshot.contains(where: { $0.match >= index }) { return true }
    let position = LogPosition(index: index, term: outgoing.record.appliedTerm)
    if replica.sending.needs.contains(where: { !position.isAtLeastAsUpToDate(as: $0.position) }) { return true }
    return lane.journal.firstIndex(of: replica.shard) > index.next
      && outgoing.receivers.allSatisfy { $0.sentBytes == 0 }
  }

  func endSending(_ replica: Replica) {
    replica.sending.wantsCheckpoint = false
    guard let outgoing = replica.sending.outgoing else { return }
    if hasFollowerAwaitingSnapshot(of: replica) {
      lane.effects.notices.append(.snapshotGivenUp(replica.shard, outgoing.record.appliedIndex))
    }
    lane.store.releaseTree(outgoing.tree)
    replica.sending.outgoing = nil
    replica.sending.catchingUpUntil = lane.now + Self.catchingUpTime
    applier.roomCameBack()
    for receiver in outgoing.receivers {
      peerSet.send(.snapshot(replica.shard, .gone(id: outgoing.id)), to: receiver.node)
    }
  }

  private func noteReceivers(_ replica: Replica) {
    let awaiting = receivers(of: replica)
    replica.sending.outgoing?.receivers.removeAll { !awaiting.contains($0.node) }
    for node in awaiting where replica.sending.outgoing?.receivers.contains(where: { $0.node == node }) == false {
      replica.sending.outgoing?.receivers.append(SnapshotRecipient(node: node, offerAt: lane.now))
    }
  }

  private func offerSnapshot(_ replica: Replica) {
    guard let outgoing = replica.sending.outgoing else { return }
    for (i, receiver) in outgoing.receivers.enumerated() where receiver.wanted == 0 && lane.now >= receiver.offerAt {
      let offer = SnapshotOffer(
        id: outgoing.id, record: outgoing.record, entries: outgoing.tree.rows, bytes: outgoing.tree.bytes)
      peerSet.send(.snapshot(replica.shard, .offer(offer)), to: receiver.node)
      replica.sending.outgoing?.receivers[i].offerAt = lane.now + Self.offerInterval
    }
  }

  func snapshotRequested(_ replica: Replica, _ id: UInt64, after: [UInt8]?, bytesMax: Int, by node: NodeID) {
    guard let outgoing = replica.sending.outgoing, outgoing.id == id,
      let i = outgoing.receivers.firstIndex(where: { $0.node == node })
    else {
      return peerSet.send(.snapshot(replica.shard, .gone(id: id)), to: node)
    }
    var receiver = outgoing.receivers[i]
    if after == nil { receiver.sentBytes = 0 }
    (receiver.wanted, receiver.after, receiver.begun, receiver.begunAfter) = (bytesMax, after, [], after)
    receiver.offerAt = lane.now + Self.askedInterval
    replica.sending.outgoing?.receivers[i] = receiver
  }

  // MARK: Rows

  /// Commits that wait for a snapshot wait for no rate; the other snapshots then wait for that one.
  private func rowsDueAt(_ replica: Replica) -> Instant {
    replica.raft.needsSnapshotToCommit ? lane.now : snapshotRowsAt
  }

  /// One payload a turn, to the receivers in turn, no faster than is allowed.
  private func sendRows(_ replica: Replica) {
    guard lane.now >= rowsDueAt(replica), let outgoing = replica.sending.outgoing else { return }
    for i in outgoing.receivers.indices {
      var receiver = outgoing.receivers[i]
      guard receiver.wanted > 0, !(receiver.page.map(pageLoader.isLoading) ?? false) else { continue }
      receiver.page = nil
      replica.sending.outgoing?.receivers[i].begun = []  // one owner, so that it is not copied
      let sent = fillRows(replica, &receiver, outgoing)
      replica.sending.outgoing?.receivers[i] = receiver
      guard sent > 0 else { continue }
      lane.statistics.snapshotBytesSent += UInt64(sent)
      // From when it was due: the wait for its pages is part of its time.
      let next =
        min(snapshotRowsAt, lane.now) + Nanoseconds(bytes: sent, perSecond: lane.settings.limits.snapshotBytesPerSecond)
      snapshotRowsAt = isLate(receiver, outgoing) ? lane.now : max(next, lane.now)
      rotateReceivers(replica, after: i)
      return
    }
  }

  /// The log that is kept for it nears its limit sooner than the snapshot its end: behind it entries would be gone, and another
  /// snapshot would have to follow, and another.
  private func isLate(_ receiver: SnapshotRecipient, _ outgoing: OutgoingSnapshot) -> Bool {
    let kept = lane.settings.limits.logKeptBytesMax / 2 * 3
    guard kept > 0, lane.journal.isLonger(than: kept / 2) else { return false }
    return Double(lane.journal.liveBytes) / Double(kept) > Double(receiver.sentBytes)
      / Double(max(1, outgoing.tree.bytes))
  }

  private func rotateReceivers(_ replica: Replica, after i: Int) {
    guard let receiver = replica.sending.outgoing?.receivers.remove(at: i) else { return }
    replica.sending.outgoing?.receivers.append(receiver)
  }

  /// Collects entries until a payload is full or a page is missing. Returns the bytes that were sent.
  private func fillRows(_ replica: Replica, _ receiver: inout SnapshotRecipient, _ outgoing: OutgoingSnapshot) -> Int {
    let isHurried = replica.raft.needsSnapshotToCommit || isLate(receiver, outgoing)
    let bytesMax = min(
      receiver.wanted, lane.settings.limits.payloadBytes, isHurried ? .max : lane.settings.limits.snapshotPartBytes)
    var writer = ByteWriter(continuing: receiver.begun)
    receiver.begun = []
    /// Where the last key stands among what is written.
    var last = 0..<0
    func note() { if !last.isEmpty { receiver.after = Array(writer.bytes[last]) } }
    do throws(PageMissing) {
      let cursor = lane.store.cursor(outgoing.tree)
      var isOn = try seek(cursor, behind: receiver.after)
      while isOn {
        let (key, value) = try cursor.row()
        if writer.count > 0, writer.count + key.count + value.count > bytesMax { break }
        writer.writeSized(key)
        last = writer.count - key.count..<writer.count
        writer.writeSized(value)
        receiver.sentBytes += UInt64(key.count + value.count)
        isOn = try cursor.next()
      }
      note()
      return sendRows(replica, &receiver, outgoing.id, writer.bytes, isLast: !isOn)
    } catch {
      note()
      receiver.begun = writer.bytes
      receiver.page = error.page
      pageLoader.load(error, for: .shard(replica.shard))
      for ahead in lane.store.takeReadAhead() { pageLoader.load(ahead, for: .shard(replica.shard)) }
      return 0
    }
  }

  private func seek(_ cursor: Cursor, behind key: [UInt8]?) throws(PageMissing) -> Bool {
    guard let key else { return try cursor.first() }
    return try key.withBytes { (key) throws(PageMissing) -> Bool in
      guard try cursor.seek(atOrAfter: key) else { return false }
      return compareBytes(try cursor.key(), key) == 0 ? try cursor.next() : true
    }
  }

  private func sendRows(
    _ replica: Replica, _ receiver: inout SnapshotRecipient, _ id: UInt64, _ payload: [UInt8], isLast: Bool
  ) -> Int {
    receiver.wanted = isLast ? 0 : max(0, receiver.wanted - max(1, payload.count))
    let rows = SnapshotRows(
      after: receiver.begunAfter, payload: payload, checksum: crc32c(payload), endsRequest: receiver.wanted == 0,
      isLast: isLast)
    receiver.begunAfter = receiver.after
    receiver.offerAt = lane.now + Self.askedInterval
    peerSet.send(.snapshot(replica.shard, .rows(id: id, rows)), to: receiver.node)
    return max(1, payload.count)
  }

  private static let needInterval = Nanoseconds.seconds(5)

  func snapshotNeeded(_ replica: Replica, _ position: LogPosition, by node: NodeID) {
    // One without a state has none to give, and is to know who else lacks it.
    guard replica.isLeader, replica.hasLostState || replica.position.isAtLeastAsUpToDate(as: position),
      replica.raft.getsSnapshots(node)
    else { return }
    replica.comparison.forget(node)
    replica.sending.needs.removeAll { $0.node == node }
    replica.sending.needs.append(SnapshotNeed(node: node, position: position, until: lane.now + Self.needInterval))
  }

  func checkInvariants(of replica: Replica) {
    guard replica.sending.hasOutgoing, let outgoing = replica.sending.outgoing else { return }
    precondition(outgoing.record.appliedOrdinal == 0, "a snapshot ends at an entry boundary")
    precondition(Set(outgoing.receivers.map(\.node)).count == outgoing.receivers.count, "recipients are distinct")
  }
}
