import FSPrimitives
import FSRaft
import FSStore

// A follower whose log ended too long ago gets the leader's state. It is stored as a shard of its own beside the old one, which goes
// on meanwhile, and takes its place at once.
//
//     clearing ─► receiving ─► settling ─────────────────────► installed
//     what an     rows are     all are here and right; two      the log says so (a record that voids what it held), the tree
//     earlier     stored as    checkpoints make them durable    takes the other's place, the old one is freed in the background;
//     one left    they come    under both superblocks           the acknowledgement waits for the log
//
// A crash before the log's record is durable leaves the old state and log as they were; after it, a start finds the record and the
// tree beside the shard, under whichever superblock is sound, and puts it in place. What is left of one that was not installed is
// freed after a start: the leader offers another.

/// Requests the rows of an offered snapshot, verifies them, and stores them beside the replica's tree.
///
/// It owns `Replica.receiving`.
///
/// Invariant: a snapshot waits for checkpoints only when all of its rows are stored.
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

  private static let askBytes = 1 << 20
  private static let askAgainInterval = Nanoseconds.seconds(1)
  /// When rows have come from beyond those that are awaited: unless they answer an earlier request, a part is lost.
  private static let gapPatience = Nanoseconds.milliseconds(50)

  private static let batchBytesMax = 64 << 10

  func snapshotReceivingDeadline(_ replica: Replica) -> Instant {
    guard replica.receiving.hasIncoming || replica.receiving.hasLeftover, lane.isOpen else { return .never }
    switch replica.receiving.stall {
    case .page(let page): return pageLoader.isLoading(page) ? .never : lane.now
    case .room(let at), .memory(let at): return at
    case nil: break
    }
    guard let incoming = replica.receiving.incoming else { return lane.now }
    switch incoming.phase {
    case .clearing: return lane.now
    case .receiving: return incoming.payload.isEmpty ? incoming.askAgainAt : lane.now
    case .settling(_, let finished):
      let isReady = isSettled(replica, incoming, finished) && replica.apply.awaitedPage == nil
      return isReady && !lane.store.isCheckpointing ? lane.now : .never
    }
  }

  func snapshotOffered(_ replica: Replica, _ offer: SnapshotOffer, by node: NodeID) {
    let position = LogPosition(index: offer.record.appliedIndex, term: offer.record.appliedTerm)
    guard replica.raft.leader?.node == node, !lane.isClosing, !lane.isDraining, offer.isWellFormed else {
      return
    }
    guard installer.wantsSnapshot(replica, endingAt: position) else {
      return raftDriver.stepRaft(replica, .knownCommitted(position))
    }
    if replica.receiving.isGetting(offer.id, from: node) { return }
    if let refused = replica.receiving.refused, refused == (node, offer.id) {
      return peerSet.send(.snapshot(replica.shard, .gone(id: offer.id)), to: node)
    }
    // One that is all here is as good as the one that is offered.
    if replica.receiving.isSettling, let incoming = replica.receiving.incoming,
      installer.wantsSnapshot(replica, endingAt: incoming.position)
    {
      return
    }
    guard !replicaSet.isBehindUnknownSplit(offer.record.span, of: replica.shard),
      let audit = installer.audit(for: replica)
    else { return }
    replica.receiving.incoming = IncomingSnapshot(id: offer.id, from: node, offer: offer, audit: audit)
    replica.receiving.stall = nil
    if spaceBudget.lacksRoom(for: offer.bytes) { return giveUpForRoom(replica, offer) }
    lane.effects.notices.append(
      .snapshotOffered(replica.shard, from: node, offer.record.appliedIndex, bytes: offer.bytes))
  }

  private func giveUpForRoom(_ replica: Replica, _ offer: SnapshotOffer) {
    guard let incoming = replica.receiving.incoming else { return }
    replica.receiving.refused = (incoming.from, incoming.id)
    peerSet.send(.snapshot(replica.shard, .gone(id: incoming.id)), to: incoming.from)
    lane.effects.notices.append(.snapshotHasNoRoom(replica.shard, bytes: offer.bytes))
    replica.receiving.giveUp()
  }

  func take(_ replica: Replica, _ rows: SnapshotRows) {
    guard let was = replica.receiving.incoming, was.phase == .receiving, !was.hasAll else { return }
    guard was.payload.isEmpty, rows.after == was.last else {
      // The ones before them are not stored yet: they are asked for again as soon as that is done.
      if !was.payload.isEmpty { replica.receiving.incoming?.askedBytes = 0 }
      if let after = rows.after, was.last?.lexicographicallyPrecedes(after) ?? true {
        replica.receiving.incoming?.askAgainAt = min(was.askAgainAt, lane.now + Self.gapPatience)
      }
      return
    }
    replica.receiving.incoming?.payload = rows.payload
    replica.receiving.incoming?.offset = 0
    replica.receiving.incoming?.hasAll = rows.isLast
    replica.receiving.incoming?.askedBytes = rows.endsRequest ? 0 : max(0, was.askedBytes - rows.payload.count)
    replica.receiving.incoming?.askAgainAt = lane.now + Self.askAgainInterval
    lane.statistics.snapshotBytesReceived += UInt64(rows.payload.count)
    applier.noteStepOfCatchingUp()
    storeRows(replica)
  }

  // MARK: Turn by turn

  func receiveSnapshot(_ replica: Replica) {
    guard lane.isOpen else { return }
    guard replica.receiving.hasIncoming || replica.receiving.hasLeftover else { return }
    switch replica.receiving.stall {
    case .page(let page) where pageLoader.isLoading(page): return
    case .room(let at) where lane.now < at: return
    case .memory(let at) where lane.now < at: return
    default: replica.receiving.stall = nil
    }
    guard let position = replica.receiving.incoming?.position else { return clearLeftover(replica) }
    let isSalvage = replica.receiving.incoming?.salvage != nil
    guard isSalvage || installer.wantsSnapshot(replica, endingAt: position) else { return replica.receiving.giveUp() }
    switch replica.receiving.incoming?.phase {
    case .clearing:
      if installer.preparing(replica, { () throws(PrepareFailure) in try clear(replica) }) {
        replica.receiving.incoming?.phase = .receiving
      }
    case .receiving: storeRows(replica)
    case .settling(_, let finished):
      guard let incoming = replica.receiving.incoming else { break }
      if isSettled(replica, incoming, finished), !lane.store.isCheckpointing { installer.install(replica) }
    case nil: break
    }
    if isSalvage { salvager.goOnSalvaging(replica) } else { ask(replica) }
    if replica.receiving.wantsCheckpoint { spaceBudget.noteChange() }
  }

  /// What only takes a damaged tree's place need not be durable before: until it is, the log leads from the last checkpoint to it.
  private func isSettled(_ replica: Replica, _ incoming: IncomingSnapshot, _ finished: Int) -> Bool {
    finished >= SnapshotReceiving.checkpointsToInstall || installer.canRestore(replica, from: incoming.position)
  }

  private func ask(_ replica: Replica) {
    guard let was = replica.receiving.incoming, was.phase == .receiving, was.payload.isEmpty, !was.hasAll,
      was.askedBytes == 0 || lane.now >= was.askAgainAt
    else { return }
    replica.receiving.incoming?.askedBytes = Self.askBytes
    replica.receiving.incoming?.askAgainAt = lane.now + Self.askAgainInterval
    peerSet.send(
      .snapshot(replica.shard, .request(id: was.id, after: was.last, bytesMax: UInt32(Self.askBytes))), to: was.from)
  }

  /// What a snapshot that was not installed left in the page file.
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
    do throws(SnapshotRefusal) {
      while let offset = replica.receiving.incoming?.offset, offset < payload.count {
        let isStored = try storeBatch(replica, payload, from: offset)
        guard isStored else {
          replica.receiving.incoming?.payload = payload
          return
        }
      }
      if replica.receiving.incoming?.hasAll == true { try settle(replica) }
    } catch { refuse(replica, error) }
  }

  /// Why a snapshot is of no use.
  private struct SnapshotRefusal: Error { let text: String }

  /// Stores the next entries. False when a page or room is missing: then none of them.
  private func storeBatch(_ replica: Replica, _ payload: [UInt8], from offset: Int) throws(SnapshotRefusal) -> Bool {
    try payload.withBytes { raw throws(SnapshotRefusal) -> Bool in
      let (rows, end) = try Self.batch(raw, offset)
      return try rows.withUnsafeBufferPointer { rows throws(SnapshotRefusal) -> Bool in
        guard try prepare(replica, rows) else { return false }
        for row in rows {
          if case .wrong(let text)? = replica.receiving.incoming?.audit.take(key: row.key, value: row.value) {
            throw SnapshotRefusal(text: text)
          }
        }
        lane.store.append(replica.shard.incoming, rows)
        lane.store.endWrite()
        replica.receiving.count(rows, through: end)
        return true
      }
    }
  }

  /// The next entries of a payload, and where they end.
  private static func batch(
    _ payload: UnsafeRawBufferPointer, _ offset: Int
  ) throws(SnapshotRefusal) -> (rows: [AppendRow], end: Int) {
    var reader = ByteReader(payload, offset: offset)
    var rows: [AppendRow] = []
    do throws(DecodeError) {
      while !reader.isAtEnd, reader.offset - offset < batchBytesMax {
        let key = try reader.readSized(limit: StoreLimits.keyCountMax)
        rows.append(AppendRow(key: key, value: try reader.readSized(limit: StoreLimits.valueCountMax)))
      }
    } catch { throw SnapshotRefusal(text: "its rows cannot be read: \(error.message)") }
    return (rows, reader.offset)
  }

  private func prepare(
    _ replica: Replica, _ rows: UnsafeBufferPointer<AppendRow>
  ) throws(SnapshotRefusal) -> Bool {
    do throws(AppendFailure) {
      try lane.store.prepareAppend(replica.shard.incoming, rows)
      return true
    } catch {
      switch error {
      case .notPrepared(let failure):
        installer.stall(replica, by: failure)
        return false
      case .rejected(let rejection): throw SnapshotRefusal(text: "its rows cannot be stored: \(rejection)")
      }
    }
  }

  /// All is here: compares the sums. The record beside the tree says what it is.
  private func settle(_ replica: Replica) throws(SnapshotRefusal) {
    guard let all = replica.receiving.incoming else { return }
    var wrong = all.audit.differences(from: all.offer.record.totals)
    if all.entries != all.offer.entries { wrong.append("\(all.entries) entries, not \(all.offer.entries)") }
    if all.bytes != all.offer.bytes { wrong.append("\(all.bytes) bytes, not \(all.offer.bytes)") }
    guard wrong.isEmpty else { throw SnapshotRefusal(text: wrong.joined(separator: "; ")) }
    let isSet = installer.preparing(replica) { () throws(PrepareFailure) in
      try lane.store.prepareShard(replica.shard.incoming)
      lane.store.setMetadata(replica.shard.incoming, all.offer.record.encoded())
      lane.store.endWrite()
    }
    if isSet { replica.receiving.incoming?.phase = .settling(begun: 0, finished: 0) }
  }

  private func refuse(_ replica: Replica, _ why: SnapshotRefusal) {
    guard let refused = replica.receiving.incoming else { return }
    lane.store.endWrite()
    replica.receiving.refused = (refused.from, refused.id)
    peerSet.send(.snapshot(replica.shard, .gone(id: refused.id)), to: refused.from)
    lane.statistics.snapshotsRefused += 1
    lane.effects.notices.append(.snapshotRefused(replica.shard, from: refused.from, why.text))
    replica.receiving.giveUp()
  }

  func checkInvariants(of replica: Replica) {
    guard replica.receiving.isSettling, let incoming = replica.receiving.incoming else { return }
    precondition(incoming.hasAll && incoming.entries == incoming.offer.entries, "only a complete snapshot settles")
  }
}

extension SnapshotOffer {
  fileprivate var isWellFormed: Bool {
    !record.isVacant && record.appliedOrdinal == 0 && record.configurationIndex <= record.appliedIndex
      && record.encoded().count <= StoreLimits.metadataCountMax
  }
}
