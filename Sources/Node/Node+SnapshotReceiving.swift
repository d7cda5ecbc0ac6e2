import Primitives
import Raft
import Store
import Tables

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

extension Node {
  private static let askBytes = 1 << 20
  private static let askAgainInterval = Nanoseconds.seconds(1)
  /// When rows have come from beyond those that are awaited: unless they answer an earlier request, a part is lost.
  private static let gapPatience = Nanoseconds.milliseconds(50)
  private static let roomInterval = Nanoseconds.milliseconds(20)
  private static let batchBytesMax = 64 << 10

  func snapshotReceivingDeadline(_ replica: Replica) -> Instant {
    guard replica.receiving.hasIncoming || replica.receiving.hasLeftover, isOpen else { return .never }
    switch replica.receiving.stall {
    case .page(let page): return pages.isLoading(page) ? .never : now
    case .room(let at), .memory(let at): return at
    case nil: break
    }
    guard let incoming = replica.receiving.incoming else { return now }
    switch incoming.phase {
    case .clearing: return now
    case .receiving: return incoming.payload.isEmpty ? incoming.askAgainAt : now
    case .settling(_, let finished):
      let isReady = isSettled(replica, incoming, finished) && replica.awaitedPage == nil
      return isReady && !store.isCheckpointing ? now : .never
    }
  }

  /// Of a snapshot something is in the page file, and it has not taken the state's place.
  package var hasIncomingSnapshot: Bool {
    attention.moving.contains { $0.receiving.incoming.map { $0.entries > 0 } ?? false }
  }

  // MARK: Messages

  func snapshotSaid(_ replica: Replica, _ message: SnapshotMessage, from node: NodeID) {
    // Nothing else may happen to an idle group.
    touch(replica)
    switch message {
    case .offer(let offer): snapshotOffered(replica, offer, by: node)
    case .request(let id, let after, let bytesMax):
      snapshotRequested(replica, id, after: after, bytesMax: Int(bytesMax), by: node)
    case .needed(let position): snapshotNeeded(replica, position, by: node)
    case .rows(let id, let rows): if replica.receiving.isGetting(id, from: node) { take(replica, rows) }
    case .rangeWanted(let id, let start, let end): rangeWanted(replica, id, from: start, before: end, by: node)
    case .range(let id, let start, let range, let point): rangeCame(replica, id, from: start, range, of: point)
    case .gone(let id):
      snapshotRefused(replica, id)
      if replica.receiving.isGetting(id, from: node), !replica.receiving.isSettling { replica.receiving.giveUp() }
    }
  }

  private func snapshotOffered(_ replica: Replica, _ offer: SnapshotOffer, by node: NodeID) {
    let position = LogPosition(index: offer.record.appliedIndex, term: offer.record.appliedTerm)
    guard replica.raft.leader?.node == node, !isClosing, !isDraining, offer.isWellFormed else {
      return
    }
    guard wantsSnapshot(replica, endingAt: position) else { return stepRaft(replica, .knownCommitted(position)) }
    if replica.receiving.isGetting(offer.id, from: node) { return }
    if let refused = replica.receiving.refused, refused == (node, offer.id) {
      return send(.snapshot(replica.shard, .gone(id: offer.id)), to: node)
    }
    // One that is all here is as good as the one that is offered.
    if replica.receiving.isSettling, let incoming = replica.receiving.incoming,
      wantsSnapshot(replica, endingAt: incoming.position)
    {
      return
    }
    guard !isBehindUnknownSplit(offer.record.span, of: replica.shard), let audit = audit(for: replica) else { return }
    replica.receiving.incoming = IncomingSnapshot(id: offer.id, from: node, offer: offer, audit: audit)
    replica.receiving.stall = nil
    if lacksRoom(for: offer.bytes) { return giveUpForRoom(replica, offer) }
    effects.notices.append(.snapshotOffered(replica.shard, from: node, offer.record.appliedIndex, bytes: offer.bytes))
  }

  /// What checks the entries of a shard's state; nil when its table is gone. One that is closed has its rows until then.
  func audit(for replica: Replica) -> StateAudit? {
    if replica === system { return StateAudit() }
    return system.machine.catalog.table(of: replica.shard).map { StateAudit(Catalog(only: $0)) }
  }

  /// It would fill the page file and never end, and no table could be written to meanwhile. For a small one room may come.
  func lacksRoom(for bytes: UInt64) -> Bool {
    let room = store.room
    return bytes / UInt64(Store.pageBytes) > UInt64(max(room.high, room.total - room.high))
  }

  private func giveUpForRoom(_ replica: Replica, _ offer: SnapshotOffer) {
    guard let incoming = replica.receiving.incoming else { return }
    replica.receiving.refused = (incoming.from, incoming.id)
    send(.snapshot(replica.shard, .gone(id: incoming.id)), to: incoming.from)
    effects.notices.append(.snapshotHasNoRoom(replica.shard, bytes: offer.bytes))
    replica.receiving.giveUp()
  }

  private func take(_ replica: Replica, _ rows: SnapshotRows) {
    guard let was = replica.receiving.incoming, was.phase == .receiving, !was.hasAll else { return }
    guard was.payload.isEmpty, rows.after == was.last else {
      // The ones before them are not stored yet: they are asked for again as soon as that is done.
      if !was.payload.isEmpty { replica.receiving.incoming?.askedBytes = 0 }
      if let after = rows.after, was.last?.lexicographicallyPrecedes(after) ?? true {
        replica.receiving.incoming?.askAgainAt = min(was.askAgainAt, now + Self.gapPatience)
      }
      return
    }
    replica.receiving.incoming?.payload = rows.payload
    replica.receiving.incoming?.offset = 0
    replica.receiving.incoming?.hasAll = rows.isLast
    replica.receiving.incoming?.askedBytes = rows.endsRequest ? 0 : max(0, was.askedBytes - rows.payload.count)
    replica.receiving.incoming?.askAgainAt = now + Self.askAgainInterval
    statistics.snapshotBytesReceived += UInt64(rows.payload.count)
    noteStepOfCatchingUp()
    storeRows(replica)
  }

  // MARK: Turn by turn

  func receiveSnapshot(_ replica: Replica) {
    guard isOpen else { return }
    guard replica.receiving.hasIncoming || replica.receiving.hasLeftover else { return }
    switch replica.receiving.stall {
    case .page(let page) where pages.isLoading(page): return
    case .room(let at) where now < at: return
    case .memory(let at) where now < at: return
    default: replica.receiving.stall = nil
    }
    guard let position = replica.receiving.incoming?.position else { return clearLeftover(replica) }
    let isSalvage = replica.receiving.incoming?.salvage != nil
    guard isSalvage || wantsSnapshot(replica, endingAt: position) else { return replica.receiving.giveUp() }
    switch replica.receiving.incoming?.phase {
    case .clearing:
      if preparing(replica, { () throws(PrepareFailure) in try clear(replica) }) {
        replica.receiving.incoming?.phase = .receiving
      }
    case .receiving: storeRows(replica)
    case .settling(_, let finished):
      guard let incoming = replica.receiving.incoming else { break }
      if isSettled(replica, incoming, finished), !store.isCheckpointing { install(replica) }
    case nil: break
    }
    if isSalvage { goOnSalvaging(replica) } else { ask(replica) }
    if replica.receiving.wantsCheckpoint { room.mayHaveChanged = true }
  }

  /// What only takes a damaged tree's place need not be durable before: until it is, the log leads from the last checkpoint to it.
  private func isSettled(_ replica: Replica, _ incoming: IncomingSnapshot, _ finished: Int) -> Bool {
    finished >= SnapshotReceiving.checkpointsToInstall || canRestore(replica, from: incoming.position)
  }

  private func ask(_ replica: Replica) {
    guard let was = replica.receiving.incoming, was.phase == .receiving, was.payload.isEmpty, !was.hasAll,
      was.askedBytes == 0 || now >= was.askAgainAt
    else { return }
    replica.receiving.incoming?.askedBytes = Self.askBytes
    replica.receiving.incoming?.askAgainAt = now + Self.askAgainInterval
    send(.snapshot(replica.shard, .request(id: was.id, after: was.last, bytesMax: UInt32(Self.askBytes))), to: was.from)
  }

  /// What a snapshot that was not installed left in the page file.
  private func clearLeftover(_ replica: Replica) {
    if preparing(replica, { () throws(PrepareFailure) in try discardTree(replica.shard.incoming) }) {
      replica.receiving.hasLeftover = false
    }
  }

  /// False, with `stall` set, when it is to be tried again.
  private func preparing(_ replica: Replica, _ body: () throws(PrepareFailure) -> Void) -> Bool {
    do throws(PrepareFailure) {
      try body()
      return true
    } catch {
      stall(replica, by: error)
      return false
    }
  }

  func stall(_ replica: Replica, by failure: PrepareFailure) {
    store.endWrite()
    switch failure {
    case .missing(let missing):
      load(missing, for: .shard(replica.shard.incoming))
      replica.receiving.stall = .page(missing.page)
    case .outOfMemory: replica.receiving.stall = .memory(now + Self.roomInterval)
    case .diskFull:
      // At the end of the turn it is seen whether the file can grow.
      room.mayHaveChanged = true
      replica.receiving.stall = .room(now + Self.roomInterval)
    }
  }

  private func clear(_ replica: Replica) throws(PrepareFailure) {
    try discardTree(replica.shard.incoming)
    try store.prepareShard(replica.shard.incoming)
    store.createShard(replica.shard.incoming)
    store.endWrite()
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
        store.append(replica.shard.incoming, rows)
        store.endWrite()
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
      try store.prepareAppend(replica.shard.incoming, rows)
      return true
    } catch {
      switch error {
      case .notPrepared(let failure):
        stall(replica, by: failure)
        return false
      case .refused(let refusal): throw SnapshotRefusal(text: "its rows cannot be stored: \(refusal)")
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
    let isSet = preparing(replica) { () throws(PrepareFailure) in
      try store.prepareShard(replica.shard.incoming)
      store.setMetadata(replica.shard.incoming, all.offer.record.encoded())
      store.endWrite()
    }
    if isSet { replica.receiving.incoming?.phase = .settling(begun: 0, finished: 0) }
  }

  private func refuse(_ replica: Replica, _ why: SnapshotRefusal) {
    guard let refused = replica.receiving.incoming else { return }
    store.endWrite()
    replica.receiving.refused = (refused.from, refused.id)
    send(.snapshot(replica.shard, .gone(id: refused.id)), to: refused.from)
    statistics.snapshotsRefused += 1
    effects.notices.append(.snapshotRefused(replica.shard, from: refused.from, why.text))
    replica.receiving.giveUp()
  }

  // MARK: Installing

  /// Puts the tree in the place of the shard's, and lets the log begin anew behind it.
  private func install(_ replica: Replica) {
    guard let ready = replica.receiving.incoming, replica.awaitedPage == nil else { return }
    // The next checkpoint waits until the log says so, and a full log may wait for the checkpoint.
    guard journal.hasPlaceForMore || ready.position.index <= replica.raft.durableIndex else {
      replica.receiving.stall = .room(now + Self.roomInterval)
      return
    }
    var record = ready.offer.record
    record.hardState = replica.raft.hardState
    let machine = machine(of: replica.shard, record)
    do throws(PageMissing) { try machine.restore(store, from: replica.shard.incoming) } catch {
      return stall(replica, by: .missing(error))
    }
    guard putInPlace(replica, record) else { return }
    let logGoesOn = canRestore(replica, from: ready.position)
    if logGoesOn, replica.isVacant { replica.checkpointsToKeep = 2 }
    replica.replaceState(record, machine, logGoesOn: logGoesOn)
    if replica === system {
      nodeDirectory.forgetCatalog()
      tables.catalogSeen = nil
    }
    statistics.snapshotsInstalled += 1
    routesGeneration += 1
    goOnWithState(replica, after: logGoesOn ? nil : SnapshotMark(record))
  }

  /// The tree that came takes the place of the shard's. False when it is to be tried again.
  func putInPlace(_ replica: Replica, _ record: ReplicaRecord) -> Bool {
    guard !store.isCheckpointing else {
      replica.receiving.stall = .room(now + Self.roomInterval)
      return false
    }
    return preparing(replica) { () throws(PrepareFailure) in
      try store.prepareReplace(replica.shard, by: replica.shard.incoming)
      store.replace(replica.shard, by: replica.shard.incoming, metadata: record.encoded())
      store.endWrite()
      replica.receiving.incoming = nil
      pages.discard(replica.shard)
    }
  }

  /// The replica has another tree. With a `mark` its log begins anew there; otherwise it goes on.
  func goOnWithState(_ replica: Replica, after mark: SnapshotMark?) {
    let applied = replica.appliedIndex
    replica.applyStall = nil
    effects.notices.append(
      mark == nil ? .stateRestored(replica.shard, applied) : .snapshotInstalled(replica.shard, applied))
    stateCame(replica)
    // Until a checkpoint holds it, a start finds the damage again.
    if mark == nil { scrub.checkpointsToBegin = 2 }
    stepRaft(replica, mark.map(RaftEvent.snapshotInstalled) ?? .applied(applied))
    routeWaiting(replica)
    noteFreshness(replica)
    runWaitingReads(replica)
    applyCommitted(replica)
  }
}

extension SnapshotOffer {
  fileprivate var isWellFormed: Bool {
    !record.isVacant && record.appliedOrdinal == 0 && record.configurationIndex <= record.appliedIndex
      && record.encoded().count <= StoreLimits.metadataCountMax
  }
}

extension SnapshotMark {
  init(_ record: ReplicaRecord) {
    self.init(
      position: LogPosition(index: record.appliedIndex, term: record.appliedTerm),
      configurationIndex: record.configurationIndex, configuration: record.configuration)
  }
}
