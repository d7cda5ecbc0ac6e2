import Journal
import Primitives
import Raft
import Store
import Tables

// From files to a node: what happens between the start of a process and its first step. Synchronous, because nothing else
// can happen before; nothing is changed on disk.

/// The files of one lane, as they are read at start.
package protocol LaneFiles: JournalSource {
  var pagesBytes: UInt64 { get }
  /// Fills `target` from the page file. Offset and count are multiples of 4096; `target` is aligned to 4096.
  func readPages(offset: UInt64, into target: UnsafeMutableRawBufferPointer) throws(JournalReadError)
}

/// Why a data directory is not opened. Nothing of it was changed.
package enum OpenRefusal: Error, Sendable, CustomStringConvertible {
  case noPageFile
  case store(StoreRefusal)
  case journal(JournalRefusal)
  case page(PageDamage)
  case unreadable(offset: UInt64, errno: Int32)
  case record(String)
  case anotherNode(found: NodeID, expected: NodeID)
  case anotherCluster(found: String, expected: String)
  case outdated(by: NodeID, me: NodeID)

  package var description: String {
    switch self {
    case .noPageFile: "it holds no page file; `fscluster init` makes a cluster's data directories"
    case .store(let refusal): "the page file: \(refusal)"
    case .journal(let refusal): "the log: \(refusal)"
    case .page(let damage): "the page file: \(damage)"
    case .unreadable(let offset, let errno): "the page file cannot be read at offset \(offset) (errno \(errno))"
    case .record(let text): "the shard's record cannot be read: \(text)"
    case .anotherNode(let found, let expected): "it belongs to node \(found), this is \(expected)"
    case .anotherCluster(let found, let expected): "it belongs to cluster \(found), this is \(expected)"
    case .outdated(let node, let me):
      "\(node) knows a later state of it, so it is an old copy or a clone, or its disk lost writes. Stop the node, move its "
        + "directory away, and let it come back as a learner: `fscluster join --name \(me)`"
    }
  }
}

/// Whose page file this is, from the first superblock that can be read. Compare before anything is written.
package func readIdentity(_ files: some LaneFiles) throws(OpenRefusal) -> StoreIdentity {
  let pages = try readSuperblocks(files)
  for bytes in [pages.first, pages.second] {
    do throws(SuperblockProblem) {
      return try bytes.withBytes { raw throws(SuperblockProblem) in try Superblock.decode(raw).identity }
    } catch .version(let found) {
      throw .store(.version(found: found, supported: Superblock.version))
    } catch { continue }
  }
  throw .store(
    pages.first.starts(with: Array("FileStor".utf8)) || pages.second.starts(with: Array("FileStor".utf8))
      ? .damaged(first: .field("unreadable"), second: .field("unreadable")) : .foreign)
}

/// What a start finds of the shards.
struct OpenedShards {
  /// The system's first, then by number.
  var replicas: [Replica]
  /// Logs of shards whose tables are not known yet: their creation is to be applied again.
  var logs: [ShardID: RecoveredShard]
  /// Trees of tables that are gone.
  var leftovers: [ShardID]
  /// A snapshot took some shard's place.
  var hadSnapshot: Bool
  /// Of the log, which some shards lack therefore.
  var losses: [JournalDamage] = []
  /// What the log calls committed of the system's shard.
  var catalogCommitted: LogPosition?
}

/// What a shard holds when the node begins.
struct RestoredState {
  /// Of the checkpoint, or of the snapshot that is in its place.
  var record: ReplicaRecord
  var machine: ShardMachine
  /// What is applied by now.
  var applied: ReplicaRecord

  init(record: ReplicaRecord, machine: ShardMachine, applied: ReplicaRecord? = nil) {
    (self.record, self.machine, self.applied) = (record, machine, applied ?? record)
  }
}

extension Node {
  /// The shard with the catalog.
  package static let systemShard = ShardID(1)

  /// Opens a lane: newest superblock, the shards' records, the catalog, the log behind it. `settings.me` gets the incarnation of the
  /// directory.
  ///
  /// `start` must be durable, with the block that it found (`Boots.noteFound`), before the node's first step, and not before this
  /// has accepted the directory. Before recovery the driver flushes every segment.
  package static func open(
    _ settings: NodeSettings, identity: StoreIdentity, start: NumberedStart, files: some LaneFiles,
    storeLimits: StoreLimits, journalSettings: JournalSettings, now: Instant
  ) throws(OpenRefusal) -> Node {
    if let node = start.peers.refusedBy { throw .outdated(by: node, me: identity.node) }
    func open(doesWithout: Bool) throws(OpenRefusal) -> Node {
      try self.open(
        settings, identity, start, files, storeLimits, journalSettings, doesWithout: doesWithout, now)
    }
    do throws(OpenRefusal) { return try open(doesWithout: false) } catch {
      guard case .journal(.damage) = error else { throw error }
      // Whatever was applied meanwhile is gone with the store.
      storeLimits.memory.startAgain()
      guard let node = try? open(doesWithout: true), node.canGetLostLogs else { throw error }
      return node
    }
  }

  private static func open(
    _ settings: NodeSettings, _ identity: StoreIdentity, _ start: NumberedStart,
    _ files: some LaneFiles, _ storeLimits: StoreLimits, _ journalSettings: JournalSettings, doesWithout: Bool,
    _ now: Instant
  ) throws(OpenRefusal) -> Node {
    var storeLimits = storeLimits
    storeLimits.reservesRoom = true
    let store = try openStore(files, identity, storeLimits)
    var settings = settings
    settings.me = Member(node: settings.me.node, incarnation: identity.incarnation)
    let stored = try StoredShards(store, files)
    let journalIdentity = JournalIdentity(directory: identity.directory, lane: identity.lane, boot: start.boot.number)
    let early = EarlyApply(stored.shards, stored.system, settings.me, store) { missing in
      do throws(OpenRefusal) { try loadPage(missing, store, files) } catch { return false }  // the loop will say why
      return true
    }
    let recovered = try recover(files, journalIdentity, stored, start.opened, settings, doesWithout ? nil : early)
    let journal = Journal(
      recovered: recovered, identity: journalIdentity, settings: journalSettings, memory: storeLimits.memory)
    let shards = try openShards(settings, stored, early, recovered, store, files, now)
    return Node(settings: settings, start: start, store: store, journal: journal, opened: shards, now: now)
  }

  private static func openStore(
    _ files: some LaneFiles, _ identity: StoreIdentity, _ limits: StoreLimits
  ) throws(OpenRefusal) -> Store {
    let pages = try readSuperblocks(files)
    do throws(StoreRefusal) {
      return try pages.first.withBytes { first throws(StoreRefusal) in
        try pages.second.withBytes { second throws(StoreRefusal) in
          try Store(
            superblocks: first, second, fileBytes: files.pagesBytes, identity: identity, limits: limits)
        }
      }
    } catch { throw .store(error) }
  }

  private static func recover(
    _ files: some LaneFiles, _ identity: JournalIdentity, _ stored: StoredShards, _ opened: OpenedStart?,
    _ settings: NodeSettings, _ early: EarlyApply?
  ) throws(OpenRefusal) -> RecoveredJournal {
    let checkpoints = stored.records.map {
      ShardCheckpoint(shard: $0.key, appliedIndex: $0.value.appliedIndex, hardState: $0.value.hardState)
    }
    // Each shard has its share of the memory. What is left of a damaged log others may ask for.
    let shares = early == nil ? 1 : max(1, checkpoints.count - 1)
    let share = settings.limits.recoveredBytesMax / shares
    do throws(JournalRefusal) {
      return try recoverJournal(
        files, identity: identity, checkpoints: checkpoints, opened: opened, entriesBytesMax: share,
        doesWithout: early == nil, take: early?.take)
    } catch { throw .journal(error) }
  }

  private static func openShards(
    _ settings: NodeSettings, _ stored: StoredShards, _ early: EarlyApply, _ recovered: RecoveredJournal,
    _ store: Store,
    _ files: some LaneFiles, _ now: Instant
  ) throws(OpenRefusal) -> OpenedShards {
    var logs = Dictionary(uniqueKeysWithValues: recovered.shards.map { ($0.shard, $0) })
    var opened = OpenedShards(replicas: [], logs: [:], leftovers: [], hadSnapshot: false)
    opened.catalogCommitted = logs[systemShard]?.committed
    var system = stored.system.machine
    for shard in early.shards.keys.sorted() {
      guard let found = early.shards[shard] else { continue }
      let log = logs.removeValue(forKey: shard)
      var state = RestoredState(record: found.begun, machine: found.machine, applied: found.state)
      if let position = log?.installed {
        state = try install(position, shard, system, store, files)
        opened.hadSnapshot = true
        if shard == systemShard { system = state.machine }
      }
      let replica = makeReplica(settings, shard, state, log, checkpointed: stored.records[shard], now)
      replica.receiving.hasLeftover = stored.incoming.contains(shard.incoming) && log?.installed == nil
      opened.replicas.append(replica)
    }
    opened.logs = logs
    opened.losses = recovered.losses
    opened.leftovers = stored.incoming.map(\.receiving).filter { early.shards[$0] == nil }
    return opened
  }

  /// The log says that a snapshot took the shard's place, and no checkpoint was made since: it stands beside the shard.
  private static func install(
    _ position: LogPosition, _ shard: ShardID, _ system: ShardMachine, _ store: Store, _ files: some LaneFiles
  ) throws(OpenRefusal) -> RestoredState {
    let bytes = try loading(store, files) { () throws(PageMissing) in try store.metadata(shard.incoming) }
    guard let bytes, let record = try? ReplicaRecord(decoding: bytes),
      record.appliedIndex == position.index, record.appliedTerm == position.term
    else { throw .record("the log says that a snapshot of shard \(shard) was installed, and it is not there") }
    let machine = machine(of: shard, record, beside: system)
    try loading(store, files) { () throws(PageMissing) in try machine.restore(store, from: shard.incoming) }
    try preparing(store, files) { () throws(PrepareFailure) in
      try store.prepareReplace(shard, by: shard.incoming, isOpening: true)
      store.replace(shard, by: shard.incoming, metadata: record.encoded())
    }
    return RestoredState(record: record, machine: machine)
  }

  /// What executes a shard's commands, for a state that is there.
  static func machine(of shard: ShardID, _ record: ReplicaRecord, beside system: ShardMachine) -> ShardMachine {
    guard shard != systemShard else { return ShardMachine(shard: shard, totals: record.totals) }
    return ShardMachine(
      record.isClosed ? nil : system.catalog.table(of: shard), shard: shard, totals: record.totals, span: record.span,
      beside: system)
  }

  static func makeReplica(
    _ settings: NodeSettings, _ shard: ShardID, _ state: RestoredState, _ log: RecoveredShard?,
    checkpointed: ReplicaRecord?, _ now: Instant
  ) -> Replica {
    let record = state.record
    var restored = RestoredGroup(
      hardState: log?.hardState ?? record.hardState, configuration: record.configuration,
      configurationIndex: record.configurationIndex, appliedIndex: record.appliedIndex,
      appliedTerm: record.appliedTerm, committedIndex: state.applied.appliedIndex,
      lastIndex: log?.lastIndex ?? record.appliedIndex, terms: log?.terms ?? [],
      configurations: log?.configurations ?? [], entries: log?.entries ?? [])
    restored.room = record.isVacant ? .restoring : .ample
    // Whoever has promised anything has a term on record.
    restored.isNew = shard != systemShard && restored.hardState.term == .zero
    (restored.lostThrough, restored.remains) = (log?.lostThrough, log?.remains ?? [])
    #if PLANTED_BUGS
      if PlantedBug.lostLogForgotten.isPlanted { restored.lostThrough = nil }
    #endif
    let seed = settings.seed ^ shard.rawValue &* 0x9E37_79B9_7F4A_7C15
    let raft = RaftGroup(
      shard: shard, me: settings.me, settings: shard == systemShard ? settings.ofSystem : settings.ofTables,
      restored: restored,
      random: SeededRandom(seed: shard == systemShard ? settings.seed : seed), now: now)
    let replica = Replica(
      shard: shard, raft: raft, machine: state.machine, record: state.applied, checkpointed: checkpointed)
    replica.place.isElsewhere = shard != systemShard && !raft.configuration.contains(settings.me)
    return replica
  }
}

/// The shards that a checkpoint has.
private struct StoredShards {
  private(set) var records: [ShardID: ReplicaRecord] = [:]
  private(set) var shards: [ShardID: EarlyShard] = [:]
  let system: EarlyShard
  /// Snapshots that were on their way, or took their shards' places; and what is left of shards whose tables were gone already. No
  /// checkpoint may ever have described those.
  private(set) var incoming: [ShardID] = []

  init(_ store: Store, _ files: some LaneFiles) throws(OpenRefusal) {
    let all = try loading(store, files) { () throws(PageMissing) in try store.shards() }
    for shard in all {
      let bytes = try loading(store, files) { () throws(PageMissing) in try store.metadata(shard) } ?? []
      if shard.isIncoming || bytes.isEmpty {
        incoming.append(shard)
        continue
      }
      do throws(DecodeError) { records[shard] = try ReplicaRecord(decoding: bytes) } catch {
        throw .record("shard \(shard): \(error.message)")
      }
    }
    guard let record = records[Node.systemShard] else { throw .record("shard \(Node.systemShard) is not there") }
    let machine = ShardMachine(shard: Node.systemShard, totals: record.totals)
    try loading(store, files) { () throws(PageMissing) in try machine.restore(store) }
    system = EarlyShard(machine, record)
    shards[Node.systemShard] = system
    for shard in records.keys.sorted() where shard != Node.systemShard {
      guard machine.catalog.shard(shard) == nil else { continue }
      incoming.append(shard)
      records[shard] = nil
    }
    for (shard, record) in records where shard != Node.systemShard {
      shards[shard] = EarlyShard(Node.machine(of: shard, record, beside: machine), record)
    }
  }
}

/// Runs `body` again and again, loading each page that it misses.
private func loading<T>(
  _ store: Store, _ files: some LaneFiles, _ body: () throws(PageMissing) -> T
) throws(OpenRefusal) -> T {
  while true {
    do throws(PageMissing) {
      return try body()
    } catch { try loadPage(error, store, files) }
  }
}

/// The same for a batch of changes.
private func preparing(
  _ store: Store, _ files: some LaneFiles, _ body: () throws(PrepareFailure) -> Void
) throws(OpenRefusal) {
  while true {
    defer { store.endWrite() }
    do throws(PrepareFailure) {
      return try body()
    } catch {
      guard case .missing(let missing) = error else {
        throw .record("the snapshot that was installed finds no room (\(error))")
      }
      try loadPage(missing, store, files)
    }
  }
}

private func loadPage(_ missing: PageMissing, _ store: Store, _ files: some LaneFiles) throws(OpenRefusal) {
  let order = store.loadOrder(for: missing)
  let bytes = try readPage(files, order.fileOffset)
  do throws(PageDamage) {
    try bytes.withBytes { raw throws(PageDamage) in try store.pageLoaded(order, raw) }
  } catch { throw .page(error) }
}

private func readSuperblocks(_ files: some LaneFiles) throws(OpenRefusal) -> (first: [UInt8], second: [UInt8]) {
  guard files.pagesBytes > 0 else { throw .noPageFile }
  let pageBytes = UInt64(Store.pageBytes)
  guard files.pagesBytes >= 2 * pageBytes else {
    throw .store(.truncated(foundBytes: files.pagesBytes, expectedBytes: 2 * pageBytes))
  }
  return (try readPage(files, 0), try readPage(files, pageBytes))
}

private func readPage(_ files: some LaneFiles, _ offset: UInt64) throws(OpenRefusal) -> [UInt8] {
  let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: Store.pageBytes, alignment: 4096)
  defer { buffer.deallocate() }
  do throws(JournalReadError) {
    try files.readPages(offset: offset, into: buffer)
  } catch { throw .unreadable(offset: offset, errno: error.errno) }
  return [UInt8](buffer)
}

/// The page file of a new lane: empty but for shard 1, whose record names the founders. For `init`; write it, then sync
/// file and directory.
package func formatLane(identity: StoreIdentity, founders: Configuration) -> [UInt8] {
  let (first, second) = Store.format(identity: identity)
  var image = first + second
  var limits = StoreLimits(framesMax: 256, pagesMax: 1024)
  limits.growPages = 1
  let record = ReplicaRecord(
    appliedIndex: .zero, appliedTerm: .zero, totals: ShardTotals(), configurationIndex: .zero,
    configuration: founders, hardState: HardState())
  do {
    let store = try image.withBytes { raw throws(StoreRefusal) in
      try Store(
        superblocks: UnsafeRawBufferPointer(rebasing: raw[..<Store.pageBytes]),
        UnsafeRawBufferPointer(rebasing: raw[Store.pageBytes...]), fileBytes: UInt64(raw.count), identity: identity,
        limits: limits)
    }
    // Each superblock must have the shard, so that the node can start from either one.
    for isFirst in [true, false] {
      try store.prepareShard(Node.systemShard)
      if isFirst { store.createShard(Node.systemShard) }
      store.setMetadata(Node.systemShard, record.encoded())
      store.endWrite()
      writeCheckpoint(of: store, to: &image)
    }
  } catch { preconditionFailure("an empty store in memory opens and takes a shard: \(error)") }
  return image
}

/// Runs one checkpoint to its end on a file in memory.
private func writeCheckpoint(of store: Store, to image: inout [UInt8]) {
  var orders: [CheckpointEffect] = []
  store.beginCheckpoint(into: &orders)
  while !orders.isEmpty {
    let order = orders.removeFirst()
    switch order {
    case .grow(let fileBytes):
      image.append(contentsOf: [UInt8](repeating: 0, count: Int(fileBytes) - image.count))
      store.step(.grown, into: &orders)
    case .writePage(let page, let offset):
      image.replaceSubrange(Int(offset)..<Int(offset) + Store.pageBytes, with: store.bytes(of: page))
      store.step(.written(page), into: &orders)
    case .sync: store.step(.synced, into: &orders)
    case .awaitLog: store.step(.logDurable, into: &orders)
    case .writeSuperblock(let page, let offset):
      image.replaceSubrange(Int(offset)..<Int(offset) + Store.pageBytes, with: store.bytes(of: page))
      store.step(.superblockWritten, into: &orders)
    case .shrink, .awaitRoom, .finished, .failed: break
    }
  }
}
