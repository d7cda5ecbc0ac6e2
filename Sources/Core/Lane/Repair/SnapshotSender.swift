import FSEncoding
import FSJournal
import FSPrimitives
import FSRaft
import FSStore

// When the log no longer has the entries that a follower needs, the leader sends its state instead. It sends the
// shard's tree as of a checkpoint, entry by entry, while writes continue.
//
//     a follower needs a snapshot ─► checkpoint at an entry boundary ─► pin the tree ─► offer ─► requests and rows …
//       ─► no follower needs it any more ─► release the tree
//
// All recipients get the same snapshot. It is abandoned, and created again later, if this node loses leadership or
// needs the disk space of the pinned pages.
//
// From cluster version 3 on, a transfer has *rounds* (Docs/Decisions/0189). If the log after a snapshot is gone when the
// recipients have finished it, the sender pins a newer one, and sends only the changes between the two. If that is
// faster than the clients write, the rounds get shorter, until the log after one is still there.

/// Sends snapshots, at a limited rate, to followers that the log can no longer bring up to date.
///
/// It owns `Replica.sending`.
///
/// Invariants:
/// - A snapshot ends at an entry boundary.
/// - A node is listed at most once among the recipients of a snapshot.
/// - A replica has at most two pinned trees.
package final class SnapshotSender {
  private let lane: Lane
  private let pageLoader: PageLoader
  private let spaceBudget: SpaceBudget
  private let peerSet: PeerSet
  private let applier: Applier

  /// The earliest time to send more rows. All shards share one rate limit.
  private var snapshotRowsAt = Instant.zero

  package init(lane: Lane, pageLoader: PageLoader, spaceBudget: SpaceBudget, peerSet: PeerSet, applier: Applier) {
    self.lane = lane
    self.pageLoader = pageLoader
    self.spaceBudget = spaceBudget
    self.peerSet = peerSet
    self.applier = applier
  }

  private static let offerInterval = Nanoseconds.milliseconds(300)
  private static let activeOfferInterval = Nanoseconds.seconds(2)
  private static let retryInterval = Nanoseconds.seconds(5)
  private static let catchingUpTime = Nanoseconds.seconds(30)
  private static let awayMax = Nanoseconds.seconds(10)
  /// How long transfers in progress may delay a follower that needs a newer snapshot.
  private static let finishingTime = Nanoseconds.seconds(5)
  /// The same for a follower that lacks its state. It must get an offer within `Salvager.salvageAfter`.
  private static let finishingTimeBeforeRepair = Nanoseconds.seconds(1)

  /// The changes of later rounds ignore the rate limit. They are recent writes, and have to outpace the next ones.
  private static let pacedRoundsMax = 2

  /// Returns the next time at which sending has work to do if no event arrives.
  package func snapshotSendingDeadline(_ replica: Replica) -> Instant {
    guard replica.sending.hasOutgoing || replica.sending.wantsCheckpoint else { return .never }
    guard let outgoing = replica.sending.outgoing else {
      // Anything else that it waits for arrives as an event, which starts a turn.
      return lane.now < replica.sending.retryAt ? replica.sending.retryAt : .never
    }
    var earliest = outgoing.replaceAt ?? .never
    for receiver in outgoing.receivers where !(receiver.page.map(pageLoader.isLoading) ?? false) {
      earliest = min(earliest, receiver.awaitsReply ? rowsDueAt(replica) : receiver.offerAt)
    }
    return earliest
  }

  /// Starts, advances or ends the replica's outgoing snapshot. Called at the end of a turn.
  package func sendSnapshots(_ replica: Replica) {
    guard hasFollowerAwaitingSnapshot(of: replica) || replica.sending.hasOutgoing || replica.sending.wantsCheckpoint
    else { return }
    if !replica.sending.needs.isEmpty { replica.sending.needs.removeAll { lane.now >= $0.until } }
    guard replica.isLeader || isDonating(replica), !replica.lacksState, !lane.isDraining, canReachReceiver(of: replica),
      isStateTrusted(replica)
    else {
      return endSending(replica)
    }
    guard replica.sending.outgoing != nil else {
      replica.sending.wantsCheckpoint = true
      return
    }
    noteReceivers(replica)
    if isHoldingTooMuch || needsReplacement(replica) {
      if isHoldingTooMuch { replica.sending.retryAt = lane.now + Self.retryInterval }
      return endSending(replica)
    }
    advanceRounds(replica)
    offerSnapshot(replica)
    sendRows(replica)
  }

  // MARK: Rounds

  /// Returns whether the log after the snapshot is complete, and is retained.
  private func retainsLog(after outgoing: OutgoingSnapshot, of replica: Replica) -> Bool {
    replica.snapshotNeedsLogAfter != nil
      && lane.journal.firstIndex(of: replica.shard) <= outgoing.record.appliedIndex.next
  }

  /// Returns whether the recipient needs no further round. One that only lacks its state has a log of its own.
  private func isFinal(_ outgoing: OutgoingSnapshot, of replica: Replica, for node: NodeID) -> Bool {
    retainsLog(after: outgoing, of: replica)
      || !replica.raft.membersAwaitingSnapshot.contains { $0.member.node == node }
  }

  /// Releases the previous round's tree, and requests the next round's, as soon as the recipients allow it.
  ///
  /// The recipients advance together, because one that is left behind has to compare its whole tree. One that is
  /// silent delays the others only briefly, and none may delay commits.
  private func advanceRounds(_ replica: Replica) {
    guard let outgoing = replica.sending.outgoing, outgoing.round > 0 else { return }
    if let base = outgoing.base, !outgoing.receivers.contains(where: \.needsBase) {
      lane.store.releaseTree(base.tree)
      replica.sending.outgoing?.base = nil
      applier.spaceFreed()
    }
    let isNeeded = outgoing.receivers.contains { $0.hasFinished && !isFinal(outgoing, of: replica, for: $0.node) }
    let isBusy = outgoing.receivers.contains { !$0.hasFinished && lane.now < $0.activeAt + Self.awayMax }
    replica.sending.wantsCheckpoint = isNeeded && (!isBusy || replica.raft.needsSnapshotToCommit)
    if replica.sending.wantsCheckpoint { spaceBudget.noteChange() }
  }

  /// Makes `next` the round after `previous`.
  private func continueTransfer(_ previous: OutgoingSnapshot, with next: inout OutgoingSnapshot) {
    if let base = previous.base { lane.store.releaseTree(base.tree) }
    next.round = previous.round + 1
    next.base = (previous.id, previous.tree)
    next.receivers = previous.receivers.map { before in
      var receiver = SnapshotRecipient(node: before.node, at: lane.now)
      receiver.needsBase = before.hasFinished
      return receiver
    }
    lane.statistics.snapshotRounds += 1
  }

  package func progressReported(_ replica: Replica, _ id: UInt64, hasFinished: Bool, by node: NodeID) {
    guard let outgoing = replica.sending.outgoing, outgoing.id == id,
      let i = outgoing.receivers.firstIndex(where: { $0.node == node })
    else { return }
    var receiver = outgoing.receivers[i]
    (receiver.hasFinished, receiver.hasReported, receiver.activeAt) = (hasFinished, true, lane.now)
    if hasFinished { (receiver.patch, receiver.needsBase) = (nil, false) }
    replica.sending.outgoing?.receivers[i] = receiver
  }

  package func patchRequested(_ replica: Replica, _ id: UInt64, _ request: PatchRequest, by node: NodeID) {
    guard let outgoing = replica.sending.outgoing, outgoing.id == id,
      let i = outgoing.receivers.firstIndex(where: { $0.node == node })
    else { return peerSet.send(.snapshot(replica.shard, .gone(id: id)), to: node) }
    if case .snapshot(let base) = request.basis, base != outgoing.base?.id {
      // A request from a recipient that has finished is a late duplicate.
      if !outgoing.receivers[i].hasFinished { peerSet.send(.snapshot(replica.shard, .gone(id: id)), to: node) }
      return
    }
    var receiver = outgoing.receivers[i]
    (receiver.wanted, receiver.hasFinished, receiver.activeAt) = (0, false, lane.now)
    // The request is repeated if its reply takes long.
    if receiver.patch?.request.token != request.token {
      receiver.patch = PatchBuilder(request, bytesMax: lane.settings.limits.snapshotPatchBytes)
      receiver.needsBase = if case .snapshot = request.basis { true } else { false }
    }
    replica.sending.outgoing?.receivers[i] = receiver
  }

  /// Continues the recipient's patch, and sends it once it is complete. Returns the bytes that count towards the rate limit.
  private func buildPatch(_ replica: Replica, _ receiver: inout SnapshotRecipient, _ outgoing: OutgoingSnapshot) -> Int
  {
    guard let builder = receiver.patch else { return 0 }
    var budget = ScanBudget(for: lane)
    defer { lane.budget.spendInBackground(budget.work) }
    var sent = 0
    do throws(PageMissing) {
      if let patch = try builder.advance(to: outgoing.tree, from: outgoing.base?.tree, lane.store, &budget) {
        peerSet.send(.snapshot(replica.shard, .patch(id: outgoing.id, patch)), to: receiver.node)
        sent = patch.edits.count
        receiver.patch = nil
        receiver.sentBytes += UInt64(sent)
        receiver.matchedBytes += builder.matchedBytes
        lane.statistics.snapshotBytesSent += UInt64(sent)
        lane.statistics.snapshotBytesMatched += builder.matchedBytes
      }
    } catch {
      receiver.page = error.page
      receiver.pages.load(error, of: replica.shard, lane.store, pageLoader)
    }
    return sent + budget.pacedBytes
  }

  // MARK: Snapshots

  private func isDonating(_ replica: Replica) -> Bool {
    guard let need = replica.sending.needs.first, let position = need.leaderPosition else { return false }
    return Donation.mayDonate(replica, to: need.node, at: position)
  }

  /// Returns whether the replica needs a checkpoint now in order to pin its tree.
  func wantsCheckpointToSend(_ replica: Replica) -> Bool {
    replica.sending.wantsCheckpoint && lane.now >= replica.sending.retryAt && replica.appliedOrdinal == 0
  }

  /// Pins the tree for a snapshot. Must be called right after a checkpoint begins, before any change.
  func pinCheckpointToSend(_ replica: Replica) {
    guard replica.sending.wantsCheckpoint, case let record = replica.record, record.appliedOrdinal == 0 else { return }
    do throws(PageMissing) {
      let tree = try lane.store.pinTree(replica.shard)
      replica.sending.count += 1
      replica.sending.followsAnother = replica.sending.hasOutgoing || lane.now < replica.sending.catchingUpUntil
      var offered = record
      offered.hardState = HardState()
      // Another lane gets the record as a value, and must get no more than a checkpoint stores.
      offered.tally = record.tally?.storable
      var next = OutgoingSnapshot(id: lane.boot << 24 | replica.sending.count, record: offered, tree: tree)
      if let previous = replica.sending.outgoing {
        continueTransfer(previous, with: &next)
      } else if replica.isLeader, lane.catalog.clusterVersion >= .third {
        next.round = 1
      }
      replica.sending.outgoing = next
      replica.sending.wantsCheckpoint = false
      lane.effects.notices.append(.snapshotMade(replica.shard, offered.appliedIndex, bytes: tree.bytes))
    } catch {
      preconditionFailure("a shard's record is in memory after it was written")
    }
  }

  /// Returns whether the state may be sent. While replicas differ without a majority, it is sent only for a membership
  /// change: the operator has then chosen the leader, and nothing else would resolve the disagreement.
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

  /// Returns whether any recipient is reachable. A disconnected recipient counts for a short time if it has already
  /// received part of the snapshot.
  private func canReachReceiver(of replica: Replica) -> Bool {
    receivers(of: replica).contains { node in
      if peerSet.isLinkOpen(node) { return true }
      let hasPart = replica.sending.outgoing?.receivers.contains { $0.node == node && $0.hasBegun } ?? false
      return hasPart && peerSet.wasHeard(node, within: Self.awayMax)
    }
  }

  /// Whether pinned pages occupy space that is needed for other work.
  private var isHoldingTooMuch: Bool {
    lane.store.heldBytes > 0 && (lane.store.freeSpace.isTight || spaceBudget.state.pages != nil)
  }

  /// Abandons a snapshot that a recipient has rejected. Another one is created later.
  package func snapshotRejected(_ replica: Replica, _ id: UInt64) {
    guard replica.sending.outgoing?.id == id else { return }
    replica.sending.retryAt = lane.now + Self.retryInterval
    endSending(replica)
  }

  /// Returns whether the snapshot is too old for some follower, or the log after it was truncated before any rows were
  /// sent.
  ///
  /// The lanes of a returning node receive the system shard at the same time. The first to finish may need another
  /// snapshot at once, so the others get some time to finish too, unless commits are blocked.
  private func needsReplacement(_ replica: Replica) -> Bool {
    guard let outgoing = replica.sending.outgoing else { return false }
    let hasBegun = outgoing.hasBegun
    guard let replaceAt = outgoing.replaceAt else {
      return !hasBegun && lane.journal.firstIndex(of: replica.shard) > outgoing.record.appliedIndex.next
    }
    return !hasBegun || replica.raft.needsSnapshotToCommit || lane.now >= replaceAt
  }

  /// Returns the followers that need a newer snapshot than the one that ends with `record`.
  private func followers(of replica: Replica, beyond record: ReplicaRecord) -> [NodeID] {
    let position = LogPosition(index: record.appliedIndex, term: record.appliedTerm)
    return replica.raft.membersAwaitingSnapshot.filter { $0.match >= position.index }.map(\.member.node)
      + replica.sending.needs.filter { !position.isAtLeastAsUpToDate(as: $0.position) }.map(\.node)
  }

  package func endSending(_ replica: Replica) {
    replica.sending.wantsCheckpoint = false
    guard let outgoing = replica.sending.outgoing else { return }
    let wasDonation = replica.sending.needs.contains { $0.leaderPosition != nil }
    if hasFollowerAwaitingSnapshot(of: replica), !wasDonation {
      lane.effects.notices.append(.snapshotAbandoned(replica.shard, outgoing.record.appliedIndex))
    }
    lane.store.releaseTree(outgoing.tree)
    if let base = outgoing.base { lane.store.releaseTree(base.tree) }
    replica.sending.outgoing = nil
    replica.sending.catchingUpUntil = lane.now + Self.catchingUpTime
    applier.spaceFreed()
    // The leader would mistake the message for the rejection of its own snapshot, which can have the same ID.
    for receiver in outgoing.receivers where !wasDonation {
      peerSet.send(.snapshot(replica.shard, .gone(id: outgoing.id)), to: receiver.node)
    }
  }

  /// Makes the recipients those followers that can use the snapshot, and notes whether it is too old for others.
  private func noteReceivers(_ replica: Replica) {
    guard let outgoing = replica.sending.outgoing else { return }
    let ahead = followers(of: replica, beyond: outgoing.record)
    let isRepair = replica.sending.needs.contains { ahead.contains($0.node) }
    let latest = lane.now + (isRepair ? Self.finishingTimeBeforeRepair : Self.finishingTime)
    replica.sending.outgoing?.replaceAt = ahead.isEmpty ? nil : min(outgoing.replaceAt ?? .never, latest)
    let awaiting = receivers(of: replica).filter { !ahead.contains($0) }
    replica.sending.outgoing?.receivers.removeAll { !awaiting.contains($0.node) }
    for node in awaiting where replica.sending.outgoing?.receivers.contains(where: { $0.node == node }) == false {
      replica.sending.outgoing?.receivers.append(SnapshotRecipient(node: node, at: lane.now))
    }
  }

  /// The offer is repeated during a transfer, because a recipient that has restarted ignores rows until it has one.
  private func offerSnapshot(_ replica: Replica) {
    guard let outgoing = replica.sending.outgoing else { return }
    for (i, receiver) in outgoing.receivers.enumerated() {
      let isFinal = outgoing.round == 0 || isFinal(outgoing, of: replica, for: receiver.node)
      guard lane.now >= receiver.offerAt || isFinal != receiver.wasOfferFinal else { continue }
      var offer = SnapshotOffer(
        id: outgoing.id, record: outgoing.record, entries: outgoing.tree.rows, bytes: outgoing.tree.bytes)
      if outgoing.round > 0 { offer.round = SnapshotRound(base: outgoing.base?.id, isFinal: isFinal) }
      replica.sending.outgoing?.receivers[i].wasOfferFinal = isFinal
      peerSet.send(.snapshot(replica.shard, .offer(offer)), to: receiver.node)
      let interval = receiver.wanted > 0 ? Self.activeOfferInterval : Self.offerInterval
      replica.sending.outgoing?.receivers[i].offerAt = lane.now + interval
    }
  }

  package func snapshotRequested(_ replica: Replica, _ id: UInt64, after: [UInt8]?, bytesMax: Int, by node: NodeID) {
    guard let outgoing = replica.sending.outgoing, outgoing.id == id,
      let i = outgoing.receivers.firstIndex(where: { $0.node == node })
    else {
      return peerSet.send(.snapshot(replica.shard, .gone(id: id)), to: node)
    }
    var receiver = outgoing.receivers[i]
    if after == nil { receiver.sentBytes = 0 }
    (receiver.wanted, receiver.after, receiver.begun, receiver.begunAfter) = (bytesMax, after, [], after)
    (receiver.patch, receiver.needsBase) = (nil, false)
    (receiver.hasFinished, receiver.activeAt) = (false, lane.now)
    receiver.offerAt = lane.now + Self.activeOfferInterval
    replica.sending.outgoing?.receivers[i] = receiver
  }

  // MARK: Rows

  /// Returns the time at which the next rows are due. A snapshot that blocks commits ignores the rate limit, and delays
  /// the other snapshots instead.
  private func rowsDueAt(_ replica: Replica) -> Instant {
    replica.raft.needsSnapshotToCommit ? lane.now : snapshotRowsAt
  }

  /// Sends at most one payload per turn, to the recipients in round-robin order, within the rate limit.
  private func sendRows(_ replica: Replica) {
    guard lane.now >= rowsDueAt(replica), let outgoing = replica.sending.outgoing else { return }
    for i in outgoing.receivers.indices {
      var receiver = outgoing.receivers[i]
      guard receiver.awaitsReply, !(receiver.page.map(pageLoader.isLoading) ?? false) else { continue }
      guard isHurried(receiver, outgoing, of: replica) || lane.budget.admits(.sendingSnapshots) else { return }
      receiver.page = nil
      replica.sending.outgoing?.receivers[i].begun = []  // keep the buffer uniquely referenced
      let sent =
        receiver.patch == nil ? fillRows(replica, &receiver, outgoing) : buildPatch(replica, &receiver, outgoing)
      replica.sending.outgoing?.receivers[i] = receiver
      guard sent > 0 else { continue }
      // Measure from when the payload was due, so that waiting for its pages counts towards its time.
      let next =
        min(snapshotRowsAt, lane.now) + Nanoseconds(bytes: sent, perSecond: lane.settings.limits.snapshotBytesPerSecond)
      snapshotRowsAt = isLate(receiver, outgoing, of: replica) ? lane.now : max(next, lane.now)
      rotateReceivers(replica, after: i)
      return
    }
  }

  /// Returns whether the retained log will reach its limit before the snapshot is complete. The entries after the
  /// snapshot would then be gone, and one snapshot after another would be needed.
  private func isLate(_ receiver: SnapshotRecipient, _ outgoing: OutgoingSnapshot, of replica: Replica) -> Bool {
    if outgoing.round > Self.pacedRoundsMax, receiver.needsBase { return true }
    if outgoing.round > 0, !retainsLog(after: outgoing, of: replica) { return false }
    let limit = lane.settings.limits.logRetainedBytesMax / 2 * 3
    guard limit > 0, lane.journal.isLonger(than: limit / 2) else { return false }
    return Double(lane.journal.liveBytes) / Double(limit) > Double(receiver.sentBytes + receiver.matchedBytes)
      / Double(max(1, outgoing.tree.bytes))
  }

  /// Returns whether a transfer must not wait for the rate limit or the turn's budget: commits wait for it, or it would never end.
  private func isHurried(_ receiver: SnapshotRecipient, _ outgoing: OutgoingSnapshot, of replica: Replica) -> Bool {
    replica.raft.needsSnapshotToCommit || isLate(receiver, outgoing, of: replica)
  }

  private func rotateReceivers(_ replica: Replica, after i: Int) {
    guard let receiver = replica.sending.outgoing?.receivers.remove(at: i) else { return }
    replica.sending.outgoing?.receivers.append(receiver)
  }

  /// Collects entries until a payload is full or a page is missing. Returns the number of bytes sent.
  private func fillRows(_ replica: Replica, _ receiver: inout SnapshotRecipient, _ outgoing: OutgoingSnapshot) -> Int {
    let limits = lane.settings.limits
    let partBytes =
      isHurried(receiver, outgoing, of: replica)
      ? .max
      : lane.budget.backgroundStep(of: limits.snapshotPartBytes, costing: .entries(bytes: limits.snapshotPartBytes))
    let bytesMax = min(receiver.wanted, limits.payloadBytes, partBytes)
    let bytesBefore = receiver.sentBytes
    defer { lane.budget.spendInBackground(.entries(bytes: Int(receiver.sentBytes - bytesBefore))) }
    var writer = ByteWriter(continuing: receiver.begun)
    receiver.begun = []
    /// The position of the last key in `writer`.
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
      receiver.pages.load(error, of: replica.shard, lane.store, pageLoader)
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
    if receiver.wanted == 0 { receiver.offerAt = lane.now + Self.activeOfferInterval }
    peerSet.send(.snapshot(replica.shard, .rows(id: id, rows)), to: receiver.node)
    lane.statistics.snapshotBytesSent += UInt64(max(1, payload.count))
    return max(1, payload.count)
  }

  private static let needInterval = Nanoseconds.seconds(5)

  package func snapshotNeeded(_ replica: Replica, _ position: LogPosition, by node: NodeID) {
    if Donation.mayDonate(replica, to: node, at: position) {
      let until = lane.now + Self.needInterval
      replica.sending.needs = [
        SnapshotNeed(node: node, position: replica.position, until: until, leaderPosition: position)
      ]
    }
    guard replica.isLeader else { return }
    guard replica.raft.getsSnapshots(node) else { return offerEmptySnapshot(replica, covering: position, to: node) }
    // A leader without a state cannot send one, but it has to know which followers lack theirs too.
    guard replica.lacksState || replica.position.isAtLeastAsUpToDate(as: position) else { return }
    replica.comparison.forget(node)
    replica.sending.needs.removeAll { $0.node == node }
    replica.sending.needs.append(SnapshotNeed(node: node, position: position, until: lane.now + Self.needInterval))
  }

  /// Tells a former member whose log ends at `end` a committed position, once its removal is applied
  /// (Placeholder.swift). A position that all members have is preferred if it covers that log.
  private func offerEmptySnapshot(_ replica: Replica, covering end: LogPosition, to node: NodeID) {
    var mark = SnapshotMark(replica.record)
    guard replica !== lane.system, !mark.configuration.members.contains(where: { $0.node == node }) else { return }
    let held = min(replica.raft.heldByAll, mark.position.index)
    if held >= mark.configurationIndex, let term = replica.raft.term(at: held),
      case let position = LogPosition(index: held, term: term), position.isAtLeastAsUpToDate(as: end)
    {
      mark.position = position
    }
    let offer = SnapshotOffer(emptyAt: mark, isHeldByAll: mark.position.index == held)
    peerSet.send(.snapshot(replica.shard, .offer(offer)), to: node)
  }

  package func checkInvariants(of replica: Replica) {
    guard replica.sending.hasOutgoing, let outgoing = replica.sending.outgoing else { return }
    precondition(outgoing.record.appliedOrdinal == 0, "a snapshot ends at an entry boundary")
    precondition(Set(outgoing.receivers.map(\.node)).count == outgoing.receivers.count, "recipients are distinct")
    precondition(outgoing.base == nil || outgoing.round > 1, "only a later round has a base")
    precondition(outgoing.round > 0 || !replica.sending.wantsCheckpoint, "only a round is followed by another")
  }
}
