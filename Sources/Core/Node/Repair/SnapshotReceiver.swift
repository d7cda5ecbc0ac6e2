import FSEncoding
import FSPrimitives
import FSRaft
import FSStore

// A follower that is too far behind for the log receives the leader's state. The snapshot is stored as a separate tree
// while the old tree stays in use, and then replaces the old tree atomically.
//
// 1. Clearing: free what an earlier snapshot left behind.
// 2. Receiving: store the rows as they arrive.
// 3. Settling: all rows are stored and verified, and two checkpoints make them durable under both superblocks.
// 4. Installed: a log record invalidates the earlier entries, the new tree replaces the old one, and the old one is
//    freed in the background. The acknowledgement waits until the record is durable.
//
// A crash before the record is durable leaves the old state and log unchanged. After that, startup finds the record and
// the new tree under either superblock, and installs the tree. The remains of a snapshot that was not installed are
// freed after a restart, and the leader offers another.

/// Requests the rows of an offered snapshot, verifies them, and stores them beside the replica's tree.
///
/// It owns `Replica.receiving`.
///
/// Invariants:
/// - A snapshot waits for checkpoints only when all of its rows are stored.
/// - Only a placeholder receives an empty snapshot.
final class SnapshotReceiver {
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

  init(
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
  }

  private static let requestBytes = 1 << 20
  private static let retryInterval = Nanoseconds.seconds(1)
  /// The delay before requesting again when rows arrive out of order. Unless they belong to an earlier request, a
  /// message was lost.
  private static let gapTimeout = Nanoseconds.milliseconds(50)

  private static let batchBytesMax = 64 << 10

  func snapshotReceivingDeadline(_ replica: Replica) -> Instant {
    guard replica.receiving.hasIncoming || replica.receiving.hasLeftover, lane.isOpen else { return .never }
    switch replica.receiving.stall {
    case .page(let page): return pageLoader.isLoading(page) ? .never : lane.now
    case .diskSpace(let at), .memory(let at): return at
    case nil: break
    }
    guard let incoming = replica.receiving.incoming else { return lane.now }
    switch incoming.phase {
    case .clearing: return lane.now
    case .receiving: return incoming.payload.isEmpty ? incoming.retryAt : lane.now
    case .settling(_, let finished):
      guard incoming.hasCatalog else { return lane.now }
      let isReady = isSettled(replica, incoming, finished) && replica.apply.awaitedPage == nil
      return isReady && !lane.store.isCheckpointing ? lane.now : .never
    }
  }

  func snapshotOffered(_ replica: Replica, _ offer: SnapshotOffer, by node: NodeID) {
    let position = LogPosition(index: offer.record.appliedIndex, term: offer.record.appliedTerm)
    guard !lane.isClosing, !lane.isDraining, offer.isWellFormed else { return }
    guard !offer.isEmpty else { return emptySnapshotOffered(replica, offer, by: node) }
    if replica.isLeader, let donated = Donation.accept(offer, from: node, for: replica) {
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
    if replica.receiving.isReceiving(offer.id, from: node) { return }
    if let rejected = replica.receiving.rejected, rejected == (node, offer.id) {
      return peerSet.send(.snapshot(replica.shard, .gone(id: offer.id)), to: node)
    }
    // A snapshot that is already complete is as good as the offered one.
    if replica.receiving.isSettling, let incoming = replica.receiving.incoming,
      installer.wantsSnapshot(replica, endingAt: incoming.position)
    {
      return
    }
    guard !replicaSet.isAheadOfCatalog(offer.record, of: replica.shard),
      let audit = installer.audit(for: replica)
    else { return }
    replica.receiving.incoming = IncomingSnapshot(id: offer.id, from: node, offer: offer, audit: audit)
    replica.receiving.stall = nil
    if spaceBudget.lacksSpace(for: offer.bytes) { return rejectForLackOfSpace(replica, offer) }
    lane.effects.notices.append(
      .snapshotOffered(replica.shard, from: node, offer.record.appliedIndex, bytes: offer.bytes))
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

  func take(_ replica: Replica, _ rows: SnapshotRows) {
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

  func receiveSnapshot(_ replica: Replica) {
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
    guard isSalvage || isWanted else { return replica.receiving.abort() }
    switch replica.receiving.incoming?.phase {
    case .clearing:
      if installer.preparing(replica, { () throws(PrepareFailure) in try clear(replica) }) {
        replica.receiving.incoming?.phase = .receiving
      }
    case .receiving: storeRows(replica)
    case .settling(_, let finished):
      guard let incoming = replica.receiving.incoming, installer.preloadCatalog(of: replica, incoming) else { break }
      if isSettled(replica, incoming, finished), !lane.store.isCheckpointing { installer.install(replica) }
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

  /// Frees the remains of a snapshot that was not installed.
  private func clearLeftover(_ replica: Replica) {
    if installer.preparing(
      replica, { () throws(PrepareFailure) in try spaceManager.discardTree(replica.shard.incoming) })
    {
      replica.receiving.hasLeftover = false
    }
  }

  private func clear(_ replica: Replica) throws(PrepareFailure) {
    try spaceManager.discardTree(replica.shard.incoming)
    try lane.store.prepareShard(replica.shard.incoming)
    lane.store.createShard(replica.shard.incoming)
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
        let isStored = try storeBatch(replica, payload, from: offset)
        guard isStored else {
          replica.receiving.incoming?.payload = payload
          return
        }
      }
      if replica.receiving.incoming?.hasAll == true { try settle(replica) }
    } catch { reject(replica, error) }
  }

  /// The reason why a received snapshot is unusable.
  private struct InvalidSnapshotError: Error { let text: String }

  /// Stores the next batch of entries. Returns false, and stores none, if a page or space is missing.
  private func storeBatch(_ replica: Replica, _ payload: [UInt8], from offset: Int) throws(InvalidSnapshotError) -> Bool
  {
    try payload.withBytes { raw throws(InvalidSnapshotError) -> Bool in
      let (rows, end) = try Self.batch(raw, offset)
      return try rows.withUnsafeBufferPointer { rows throws(InvalidSnapshotError) -> Bool in
        guard try prepare(replica, rows) else { return false }
        for row in rows {
          if case .wrong(let text)? = replica.receiving.incoming?.audit.take(key: row.key, value: row.value) {
            throw InvalidSnapshotError(text: text)
          }
        }
        lane.store.append(replica.shard.incoming, rows)
        lane.store.endWrite()
        replica.receiving.count(rows, through: end)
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
    var wrong = all.audit.differences(from: all.offer.record.totals)
    if all.entries != all.offer.entries { wrong.append("\(all.entries) entries, expected \(all.offer.entries)") }
    if all.bytes != all.offer.bytes { wrong.append("\(all.bytes) bytes, expected \(all.offer.bytes)") }
    guard wrong.isEmpty else { throw InvalidSnapshotError(text: wrong.joined(separator: "; ")) }
    let isSet = installer.preparing(replica) { () throws(PrepareFailure) in
      try lane.store.prepareShard(replica.shard.incoming)
      lane.store.setMetadata(replica.shard.incoming, all.offer.record.encoded())
      lane.store.endWrite()
    }
    if isSet { replica.receiving.incoming?.phase = .settling(begun: 0, finished: 0) }
  }

  private func reject(_ replica: Replica, _ why: InvalidSnapshotError) {
    guard let rejected = replica.receiving.incoming else { return }
    lane.store.endWrite()
    replica.receiving.rejected = (rejected.from, rejected.id)
    peerSet.send(.snapshot(replica.shard, .gone(id: rejected.id)), to: rejected.from)
    lane.statistics.snapshotsRejected += 1
    lane.effects.notices.append(.snapshotRejected(replica.shard, from: rejected.from, why.text))
    replica.receiving.abort()
  }

  func checkInvariants(of replica: Replica) {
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
