import FSEncoding
import FSPrimitives
import FSRaft
import FSStore

// A follower that is too far behind for the log receives the leader's state. The snapshot is stored as a separate tree
// while the old tree stays in use, and then replaces the old tree atomically.
//
// 1. Clearing: free what an earlier snapshot left behind.
// 2. Receiving: store the rows as they arrive. Rows that the node already has are updated first (RoundReceiver.swift).
// 3. Settling: all rows are stored and verified, and two checkpoints make them durable under both superblocks.
// 4. Installed: a log record invalidates the earlier entries, the new tree replaces the old one, and the old one is
//    freed in the background. The acknowledgement waits until the record is durable.
//
// A crash before the record is durable leaves the old state and log unchanged. After that, startup finds the record and
// the new tree under either superblock, and installs the tree. The remains of a snapshot that was not installed are
// kept for the leader's next offer. Before cluster version 3 they are freed.

/// Requests the rows of an offered snapshot, verifies them, and stores them beside the replica's tree.
///
/// It owns `Replica.receiving`.
///
/// Invariants:
/// - A snapshot waits for checkpoints only when all of its rows are stored.
/// - Only a placeholder receives an empty snapshot.
package final class SnapshotReceiver {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let pageLoader: PageLoader
  private let spaceBudget: SpaceBudget
  private let peerSet: PeerSet
  private let raftDriver: RaftDriver
  private let applier: Applier
  private let spaceManager: SpaceManager
  private let installer: SnapshotInstaller
  private let salvager: Salvager
  private let rounds: RoundReceiver

  package init(
    lane: Lane, replicaSet: ReplicaSet, pageLoader: PageLoader, spaceBudget: SpaceBudget, peerSet: PeerSet,
    raftDriver: RaftDriver, applier: Applier, spaceManager: SpaceManager, installer: SnapshotInstaller,
    salvager: Salvager
  ) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.pageLoader = pageLoader
    self.spaceBudget = spaceBudget
    self.peerSet = peerSet
    self.raftDriver = raftDriver
    self.applier = applier
    self.spaceManager = spaceManager
    self.installer = installer
    self.salvager = salvager
    rounds = RoundReceiver(
      lane: lane, pageLoader: pageLoader, spaceBudget: spaceBudget, peerSet: peerSet, installer: installer)
  }

  private static let requestBytes = 1 << 20
  private static let retryInterval = Nanoseconds.seconds(1)
  /// The delay before requesting again when rows arrive out of order. Unless they belong to an earlier request, a
  /// message was lost.
  private static let gapTimeout = Nanoseconds.milliseconds(50)

  /// How long a complete snapshot waits for an announced round after its last rows or the last offer. Installing it is
  /// correct, but the next transfer then has to read the whole shard again.
  private static let roundTimeout = Nanoseconds.seconds(10)

  private static let batchBytesMax = 64 << 10

  package func snapshotReceivingDeadline(_ replica: Replica) -> Instant {
    guard replica.receiving.hasIncoming || replica.receiving.hasLeftover, lane.isOpen else { return .never }
    switch replica.receiving.stall {
    case .page(let page): return pageLoader.isLoading(page) ? .never : lane.now
    case .diskSpace(let at), .memory(let at): return at
    case nil: break
    }
    guard let incoming = replica.receiving.incoming else { return replica.receiving.suspended?.until ?? lane.now }
    switch incoming.phase {
    case .clearing: return lane.now
    case .updating: return max(lane.now, incoming.update.map(rounds.deadline) ?? .zero)
    case .receiving: return incoming.payload.isEmpty ? incoming.retryAt : lane.now
    case .settling(_, let finished):
      guard incoming.hasCatalog else { return lane.now }
      let isReady = isSettled(replica, incoming, finished) && replica.apply.awaitedPage == nil
      return isReady && !lane.store.isCheckpointing ? max(lane.now, installableAt(replica, incoming)) : .never
    }
  }

  package func snapshotOffered(_ replica: Replica, _ offer: SnapshotOffer, by node: NodeID) {
    let position = LogPosition(index: offer.record.appliedIndex, term: offer.record.appliedTerm)
    guard !lane.isClosing, !lane.isDraining, offer.isWellFormed else { return }
    guard !offer.isEmpty else { return emptySnapshotOffered(replica, offer, by: node) }
    if replica.isLeader, var donated = Donation.accept(offer, from: node, for: replica) {
      donated.round = nil
      beginReceiving(replica, donated, from: node)
      replica.receiving.incoming?.donatedIn = replica.raft.term
      return
    }
    guard replica.raft.leader?.node == node else { return }
    guard installer.wantsSnapshot(replica, endingAt: position) else {
      return raftDriver.stepRaft(replica, .knownCommitted(position))
    }
    beginReceiving(replica, offer, from: node)
  }

  private func beginReceiving(_ replica: Replica, _ offer: SnapshotOffer, from node: NodeID) {
    if replica.receiving.isReceiving(offer.id, from: node) { return noteRound(of: offer, replica) }
    if let rejected = replica.receiving.rejected, rejected == (node, offer.id) {
      return peerSet.send(.snapshot(replica.shard, .gone(id: offer.id)), to: node)
    }
    guard !prefersCurrent(replica, to: offer, from: node),
      !replicaSet.isAheadOfCatalog(offer.record, of: replica.shard),
      let audit = installer.audit(for: replica)
    else { return }
    var incoming = IncomingSnapshot(id: offer.id, from: node, offer: offer, audit: audit)
    let reused = reusableEntries(of: replica, for: offer, from: node)
    if reused == .previousRound, let base = replica.receiving.incoming?.offer {
      incoming.update = TreeUpdate(since: base)
    } else if reused != nil {
      incoming.update = TreeUpdate()
    }
    incoming.keepsTree = reused == .previousRound || reused == .interruptedTransfer
    if offer.round != nil { incoming.unsavedBytesMax = lane.settings.limits.checkpointLogBytes }
    replica.receiving.incoming = incoming
    (replica.receiving.suspended, replica.receiving.stall) = (nil, nil)
    noteRound(of: offer, replica)
    let kept = incoming.keepsTree ? keptBytes(of: replica) : 0
    if spaceBudget.lacksSpace(for: offer.bytes - min(offer.bytes, kept)) { return rejectForLackOfSpace(replica, offer) }
    lane.effects.notices.append(
      .snapshotOffered(replica.shard, from: node, offer.record.appliedIndex, bytes: offer.bytes))
    if let reused { lane.effects.notices.append(.snapshotReuses(replica.shard, reused)) }
  }

  /// Returns whether the snapshot that is being received is as good as the offered one.
  private func prefersCurrent(_ replica: Replica, to offer: SnapshotOffer, from node: NodeID) -> Bool {
    guard let incoming = replica.receiving.incoming else { return false }
    // The offer of an earlier round may arrive late.
    if incoming.from == node, incoming.offer.round?.base == offer.id { return true }
    guard replica.receiving.isSettling, installer.wantsSnapshot(replica, endingAt: incoming.position) else {
      return false
    }
    if installer.canRestore(replica, from: incoming.position) { return true }
    return incoming.awaitsRoundUntil == .zero && !(incoming.from == node && offer.round?.base == incoming.id)
  }

  private func reusableEntries(of replica: Replica, for offer: SnapshotOffer, from node: NodeID) -> ReusedEntries? {
    guard let round = offer.round else { return nil }
    if let base = round.base, replica.receiving.isReceiving(base, from: node), replica.receiving.isSettling {
      return .previousRound
    }
    if replica.receiving.hasReusableTree, keptBytes(of: replica) > 0 { return .interruptedTransfer }
    return rounds.canSeed(replica, for: offer) ? .ownState : nil
  }

  /// Returns the size of the incoming tree. If there is one, startup or the transfer has loaded its record.
  private func keptBytes(of replica: Replica) -> UInt64 {
    (try? lane.store.statistics(of: replica.shard.incoming))?.bytes ?? 0
  }

  /// Handles the first or a repeated offer of the snapshot that is being received.
  private func noteRound(of offer: SnapshotOffer, _ replica: Replica) {
    guard let round = offer.round else { return }
    replica.receiving.incoming?.awaitsRoundUntil = round.isFinal ? .zero : lane.now + Self.roundTimeout
    reportProgress(replica)
  }

  /// Tells the sender whether to wait with the next round. It must not wait for a node that has no space.
  private func reportProgress(_ replica: Replica) {
    guard let incoming = replica.receiving.incoming, incoming.offer.round != nil else { return }
    if replica.receiving.isSettling {
      return peerSet.send(.snapshot(replica.shard, .finished(id: incoming.id)), to: incoming.from)
    }
    if case .diskSpace = replica.receiving.stall { return }
    peerSet.send(.snapshot(replica.shard, .working(id: incoming.id)), to: incoming.from)
  }

  /// Returns the earliest time to install a complete snapshot. A replica that continues with its own log needs no further round.
  private func installableAt(_ replica: Replica, _ incoming: IncomingSnapshot) -> Instant {
    installer.canRestore(replica, from: incoming.position) ? .zero : incoming.awaitsRoundUntil
  }

  /// Handles the sender's release of the snapshot that is being received. A complete one no longer needs the sender.
  package func snapshotGone(_ replica: Replica) {
    if !replica.receiving.isSettling { interrupt(replica) }
  }

  private func interrupt(_ replica: Replica) {
    guard replica.receiving.incoming?.offer.round != nil else { return replica.receiving.abort() }
    replica.receiving.suspend(at: lane.now, lastIndex: replica.raft.lastIndex)
  }

  /// Commits a removed replica's log if it leads up to the snapshot, and otherwise starts to replace it
  /// (Placeholder.swift).
  private func emptySnapshotOffered(_ replica: Replica, _ offered: SnapshotOffer, by node: NodeID) {
    let (raft, mark) = (replica.raft, SnapshotMark(offered.record))
    let end = mark.position
    guard replica.needsEmptySnapshot, !replica.receiving.hasIncoming,
      Generation(of: end.term) >= Generation(of: raft.term)
    else { return }
    // A term has one leader, so its earlier entries are committed along with a later one.
    let committed = end.term == raft.lastTerm ? min(end.index, raft.lastIndex) : end.index
    raftDriver.stepRaft(replica, .knownCommitted(LogPosition(index: committed, term: end.term)))
    // After a loss of quorum, the survivor with the longest log is elected. Avoid overtaking a member that has the rows.
    guard replica.needsEmptySnapshot, raft.wantsSnapshot(endingAt: end), offered.isHeldByAll || isFillingLog(replica),
      let audit = installer.audit(for: replica)
    else { return }
    var offer = SnapshotOffer(emptyAt: mark, isHeldByAll: offered.isHeldByAll)
    // Only the log position changes.
    offer.record.latestVersion = replica.latestVersion
    (offer.record.span, offer.record.isClosed) = (replica.machine.span, replica.machine.isClosed)
    replica.receiving.incoming = IncomingSnapshot(id: offer.id, from: node, offer: offer, hasAll: true, audit: audit)
    replica.receiving.stall = nil
  }

  /// Returns whether the replica's entries keep a long log from being truncated.
  private func isFillingLog(_ replica: Replica) -> Bool {
    (lane.journal.isLong || lane.journal.isDiskFull) && lane.journal.isOldestPinned { $0 == replica.shard } == true
  }

  private func rejectForLackOfSpace(_ replica: Replica, _ offer: SnapshotOffer) {
    guard let incoming = replica.receiving.incoming else { return }
    replica.receiving.rejected = (incoming.from, incoming.id)
    peerSet.send(.snapshot(replica.shard, .gone(id: incoming.id)), to: incoming.from)
    lane.effects.notices.append(.snapshotLacksSpace(replica.shard, bytes: offer.bytes))
    replica.receiving.abort()
  }

  package func take(_ replica: Replica, _ patch: SnapshotPatch) {
    rounds.take(replica, patch)
    applier.noteCatchUpProgress()
  }

  package func take(_ replica: Replica, _ rows: SnapshotRows) {
    guard let was = replica.receiving.incoming, was.phase == .receiving, !was.hasAll else { return }
    guard was.payload.isEmpty, rows.after == was.last else {
      // The preceding rows are not stored yet. Request these rows again as soon as they are.
      if !was.payload.isEmpty { replica.receiving.incoming?.outstandingBytes = 0 }
      if let after = rows.after, was.last?.lexicographicallyPrecedes(after) ?? true {
        replica.receiving.incoming?.retryAt = min(was.retryAt, lane.now + Self.gapTimeout)
      }
      return
    }
    replica.receiving.incoming?.payload = rows.payload
    replica.receiving.incoming?.offset = 0
    replica.receiving.incoming?.hasAll = rows.isLast
    replica.receiving.incoming?.outstandingBytes =
      rows.endsRequest ? 0 : max(0, was.outstandingBytes - rows.payload.count)
    replica.receiving.incoming?.retryAt = lane.now + Self.retryInterval
    lane.statistics.snapshotBytesReceived += UInt64(rows.payload.count)
    applier.noteCatchUpProgress()
    storeRows(replica)
  }

  // MARK: Work per turn

  package func receiveSnapshot(_ replica: Replica) {
    guard lane.isOpen else { return }
    guard replica.receiving.hasIncoming || replica.receiving.hasLeftover else { return }
    switch replica.receiving.stall {
    case .page(let page) where pageLoader.isLoading(page): return
    case .diskSpace(let at) where lane.now < at: return
    case .memory(let at) where lane.now < at: return
    default: replica.receiving.stall = nil
    }
    guard let position = replica.receiving.incoming?.position else { return clearLeftover(replica) }
    // Donated rows are not the state at their position, so nothing may have changed since they were accepted.
    if let term = replica.receiving.incoming?.donatedIn,
      term != replica.raft.term || Donation.donors(for: replica).isEmpty
    {
      return replica.receiving.abort()
    }
    let isSalvage = replica.receiving.incoming?.salvage != nil
    let isWanted =
      replica.receiving.incoming?.offer.isEmpty == true
      ? replica.raft.wantsSnapshot(endingAt: position) : installer.wantsSnapshot(replica, endingAt: position)
    // A replica without its state still needs a snapshot, although a later one.
    guard isSalvage || isWanted else { return replica.lacksState ? interrupt(replica) : replica.receiving.abort() }
    switch replica.receiving.incoming?.phase {
    case .clearing:
      if installer.preparing(replica, { () throws(PrepareFailure) in try clear(replica) }) {
        let isUpdate = replica.receiving.incoming?.update != nil
        replica.receiving.incoming?.phase = isUpdate ? .updating : .receiving
      }
    case .updating:
      do throws(InvalidSnapshotError) { try rounds.advance(replica) } catch { reject(replica, error) }
    case .receiving: storeRows(replica)
    case .settling(_, let finished):
      guard let incoming = replica.receiving.incoming, installer.preloadCatalog(of: replica, incoming) else { break }
      guard isSettled(replica, incoming, finished), lane.now >= installableAt(replica, incoming) else { break }
      if !lane.store.isCheckpointing { installer.install(replica) }
    case nil: break
    }
    if isSalvage { salvager.continueSalvage(replica) } else { requestRows(replica) }
    if replica.receiving.wantsCheckpoint { spaceBudget.noteChange() }
  }

  /// Returns whether the snapshot can be installed. One that only replaces a damaged tree need not be durable first,
  /// because the log still covers everything since the last checkpoint.
  private func isSettled(_ replica: Replica, _ incoming: IncomingSnapshot, _ finished: Int) -> Bool {
    finished >= SnapshotReceiving.checkpointsToInstall || installer.canRestore(replica, from: incoming.position)
  }

  private func requestRows(_ replica: Replica) {
    guard let was = replica.receiving.incoming, was.phase == .receiving, was.payload.isEmpty, !was.hasAll,
      was.outstandingBytes == 0 || lane.now >= was.retryAt
    else { return }
    replica.receiving.incoming?.outstandingBytes = Self.requestBytes
    replica.receiving.incoming?.retryAt = lane.now + Self.retryInterval
    peerSet.send(
      .snapshot(replica.shard, .request(id: was.id, after: was.last, bytesMax: UInt32(Self.requestBytes))), to: was.from
    )
  }

  /// Frees the remains of a snapshot that was not installed, unless another offer is likely.
  private func clearLeftover(_ replica: Replica) {
    if replica.receiving.suspended != nil {
      replica.receiving.suspended?.note(hasLeader: replica.raft.leader != nil, at: lane.now)
      if isWorthKeeping(replica) { return }
      replica.receiving.suspended = nil
    }
    if installer.preparing(
      replica, { () throws(PrepareFailure) in try spaceManager.discardTree(replica.shard.incoming) })
    {
      replica.receiving.hasLeftover = false
    }
  }

  private func isWorthKeeping(_ replica: Replica) -> Bool {
    guard let suspended = replica.receiving.suspended, lane.now < suspended.until else { return false }
    let followsLog = !replica.lacksState && replica.raft.lastIndex > suspended.lastIndex
    return !followsLog && !replica.isRemovedFromShard && spaceBudget.state.pages == nil
  }

  private func clear(_ replica: Replica) throws(PrepareFailure) {
    let keepsTree = replica.receiving.incoming?.keepsTree == true
    if !keepsTree { try spaceManager.discardTree(replica.shard.incoming) }
    try lane.store.prepareShard(replica.shard.incoming)
    lane.store.createShard(replica.shard.incoming)
    // The record of a complete snapshot would no longer describe the tree.
    if keepsTree { lane.store.setMetadata(replica.shard.incoming, []) }
    lane.store.endWrite()
  }

  // MARK: Storing

  private func storeRows(_ replica: Replica) {
    guard let payload = replica.receiving.incoming?.payload,
      !payload.isEmpty || replica.receiving.incoming?.hasAll == true
    else { return }
    replica.receiving.incoming?.payload = []
    do throws(InvalidSnapshotError) {
      while let offset = replica.receiving.incoming?.offset, offset < payload.count {
        guard lane.budget.admits(.receivingSnapshots), try storeBatch(replica, payload, from: offset) else {
          replica.receiving.incoming?.payload = payload
          return
        }
      }
      if replica.receiving.incoming?.hasAll == true { try settle(replica) }
    } catch { reject(replica, error) }
  }

  /// Stores the next batch of entries. Returns false, and stores none, if a page or space is missing.
  private func storeBatch(_ replica: Replica, _ payload: [UInt8], from offset: Int) throws(InvalidSnapshotError) -> Bool
  {
    try payload.withBytes { raw throws(InvalidSnapshotError) -> Bool in
      let (rows, end) = try Self.batch(raw, offset)
      return try rows.withUnsafeBufferPointer { rows throws(InvalidSnapshotError) -> Bool in
        guard try prepare(replica, rows) else { return false }
        for row in rows {
          if let text = replica.receiving.incoming?.count(key: row.key, value: row.value) {
            throw InvalidSnapshotError(text: text)
          }
        }
        lane.store.append(replica.shard.incoming, rows)
        lane.store.endWrite()
        lane.budget.spendInBackground(.entries(bytes: end - offset))
        replica.receiving.noteStored(rows, through: end)
        return true
      }
    }
  }

  /// Decodes the next batch of entries from `payload` and returns it with its end offset.
  private static func batch(
    _ payload: UnsafeRawBufferPointer, _ offset: Int
  ) throws(InvalidSnapshotError) -> (rows: [AppendRow], end: Int) {
    var reader = ByteReader(payload, offset: offset)
    var rows: [AppendRow] = []
    do throws(DecodeError) {
      while !reader.isAtEnd, reader.offset - offset < batchBytesMax {
        let key = try reader.readSized(limit: StoreLimits.keyCountMax)
        rows.append(AppendRow(key: key, value: try reader.readSized(limit: StoreLimits.valueCountMax)))
      }
    } catch { throw InvalidSnapshotError(text: "could not decode its rows: \(error.message)") }
    return (rows, reader.offset)
  }

  private func prepare(
    _ replica: Replica, _ rows: UnsafeBufferPointer<AppendRow>
  ) throws(InvalidSnapshotError) -> Bool {
    do throws(AppendFailure) {
      try lane.store.prepareAppend(replica.shard.incoming, rows)
      return true
    } catch {
      switch error {
      case .notPrepared(let failure):
        installer.stall(replica, by: failure)
        return false
      case .rejected(let rejection): throw InvalidSnapshotError(text: "could not store its rows: \(rejection)")
      }
    }
  }

  /// Verifies the totals of a complete snapshot and stores its record as the tree's metadata.
  private func settle(_ replica: Replica) throws(InvalidSnapshotError) {
    guard let all = replica.receiving.incoming else { return }
    let wrong = all.differences
    guard wrong.isEmpty else { throw InvalidSnapshotError(text: wrong.joined(separator: "; ")) }
    let isSet = installer.preparing(replica) { () throws(PrepareFailure) in
      try lane.store.prepareShard(replica.shard.incoming)
      lane.store.setMetadata(replica.shard.incoming, all.offer.record.encoded())
      lane.store.endWrite()
    }
    guard isSet else { return }
    replica.receiving.incoming?.phase = .settling(begun: 0, finished: 0)
    // Each request postpones the next offer, so the announcement may be as old as the transfer.
    if all.awaitsRoundUntil != .zero { replica.receiving.incoming?.awaitsRoundUntil = lane.now + Self.roundTimeout }
    #if PLANTED_BUGS
      if PlantedBug.lastRoundNotDurable.isPlanted, all.update?.base != nil {
        replica.receiving.incoming?.phase = .settling(begun: 2, finished: 2)
      }
    #endif
    reportProgress(replica)
  }

  private func reject(_ replica: Replica, _ why: InvalidSnapshotError) {
    guard let rejected = replica.receiving.incoming else { return }
    lane.store.endWrite()
    // Ranges from different positions of the log can contradict each other, for example if a row has moved to another key.
    if let salvage = rejected.salvage, salvage.borrowed.contains(where: { $0.point != replica.point }) {
      replica.receiving.abort()
      return lane.effects.notices.append(.salvage(replica.shard, .mismatched))
    }
    replica.receiving.rejected = (rejected.from, rejected.id)
    peerSet.send(.snapshot(replica.shard, .gone(id: rejected.id)), to: rejected.from)
    lane.statistics.snapshotsRejected += 1
    replica.receiving.wantsWholeCopy = true
    lane.effects.notices.append(.snapshotRejected(replica.shard, from: rejected.from, why.text))
    replica.receiving.abort()
  }

  package func checkInvariants(of replica: Replica) {
    rounds.checkInvariants(of: replica)
    guard replica.receiving.hasIncoming, let incoming = replica.receiving.incoming else { return }
    precondition(!incoming.offer.isEmpty || replica.isPlaceholder, "an empty snapshot never replaces rows")
    guard replica.receiving.isSettling else { return }
    precondition(incoming.hasAll && incoming.entries == incoming.offer.entries, "only a complete snapshot settles")
  }
}

extension SnapshotOffer {
  fileprivate var isWellFormed: Bool {
    record.appliedOrdinal == 0 && record.configurationIndex <= record.appliedIndex
      && record.encoded().count <= StoreLimits.metadataCountMax
  }
}
