import FSEncoding
import FSJournal
import FSPrimitives
import FSRaft
import FSStore
import FSTables

// Opens a node from its files, between process start and the first turn. This is synchronous, because nothing else can
// run yet, and it changes nothing on disk.

/// Read access to the files of one lane at startup.
package protocol LaneFiles: JournalSource {
  var pagesBytes: UInt64 { get }
  /// Fills `target` from the page file. Offset and count are multiples of 4096; `target` is aligned to 4096.
  func readPages(offset: UInt64, into target: UnsafeMutableRawBufferPointer) throws(JournalReadError)
}

/// The reason why a data directory could not be opened. The directory is unchanged.
package enum OpenError: Error, Sendable, CustomStringConvertible {
  case noPageFile
  case store(StoreError)
  case journal(JournalError)
  case page(PageDamage)
  case unreadable(offset: UInt64, errno: Int32)
  case record(String)
  case anotherNode(found: NodeID, expected: NodeID)
  case anotherCluster(found: String, expected: String)
  case outdated(by: NodeID, me: NodeID)
  case binaryTooOld(required: ClusterVersion, isFinalized: Bool, supported: VersionRange)
  case binaryTooNew(found: ClusterVersion, supported: VersionRange)

  package var description: String {
    switch self {
    case .noPageFile: "it contains no page file; create the data directories of a cluster with `fscluster init`"
    case .store(let rejection): "the page file: \(rejection)"
    case .journal(let rejection): "the log: \(rejection)"
    case .page(let damage): "the page file: \(damage)"
    case .unreadable(let offset, let errno): "could not read the page file at offset \(offset) (errno \(errno))"
    case .record(let text): "could not read the shard record: \(text)"
    case .anotherNode(let found, let expected): "it belongs to node \(found), not to \(expected)"
    case .anotherCluster(let found, let expected): "it belongs to cluster \(found), not to \(expected)"
    case .binaryTooOld(let required, let isFinalized, let supported):
      "the cluster \(isFinalized ? "was" : "is being") finalized at version \(required), but this binary supports "
        + "\(supported). Install a release that supports version \(required); a finalized upgrade cannot be rolled back"
    case .binaryTooNew(let found, let supported):
      "the cluster is at version \(found), but this binary supports \(supported). "
        + VersionRange.finalizeFirstAdvice
    case .outdated(let node, let me):
      "\(node.host) has seen a later state of it or another node that uses it, so it is an old copy or a clone, or its "
        + "disk lost writes. Stop this node. Unless the original \(me.host) still exists, move the data directory away, and "
        + "rejoin it as a learner with `fscluster join --name \(me.host)`"
    }
  }
}

/// Returns the page file's identity from the first readable superblock. Check it before writing anything.
package func readIdentity(_ files: some LaneFiles) throws(OpenError) -> StoreIdentity {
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

/// The shards found at startup.
package struct OpenedShards {
  /// The system shard's replica, then the others by shard ID.
  package var replicas: [Replica]
  /// The logs of shards that are not in the catalog yet, because their creation has to be applied again.
  package var logs: [ShardID: RecoveredShard]
  /// The shards that were removed but still have trees.
  package var leftovers: [ShardID]
  /// Whether startup installed a snapshot of any shard.
  package var hadSnapshot: Bool
  /// Damaged parts of the log that were skipped, so that some shards lack entries.
  package var losses: [JournalDamage] = []
  /// The last position of the system shard that the log marks as committed.
  package var catalogCommitted: LogPosition?
}

/// The state of a shard at startup.
package struct RestoredState {
  /// The record of the checkpoint, or of the snapshot that replaced it.
  var record: ReplicaRecord
  var machine: ShardMachine
  /// The record after early apply.
  var applied: ReplicaRecord

  package init(record: ReplicaRecord, machine: ShardMachine, applied: ReplicaRecord? = nil) {
    (self.record, self.machine, self.applied) = (record, machine, applied ?? record)
  }
}

/// The parts of a lane that startup has read from its files.
package struct OpenedLane {
  let settings: NodeSettings
  let store: Store
  let journal: Journal
  package let shards: OpenedShards
}

/// Opens a lane's files and builds its replicas.
package enum Startup {
  package static func open(
    _ settings: NodeSettings, _ identity: StoreIdentity, _ start: NumberedStart,
    _ files: some LaneFiles, _ storeLimits: StoreLimits, _ journalSettings: JournalSettings, skipsLostBlocks: Bool,
    _ now: Instant
  ) throws(OpenError) -> OpenedLane {
    var storeLimits = storeLimits
    storeLimits.preallocates = true
    let store = try openStore(files, identity, storeLimits)
    var settings = settings
    settings.me = Member(node: settings.me.node, incarnation: identity.incarnation)
    // This also gives the lane Raft settings that it shares with no other lane.
    settings.raft.quarantine = start.peers.quarantine
    let stored = try StoredShards(store, files, newestVersion: settings.supportedVersions.newest)
    // Early apply needs a policy before the lane installs its own.
    CompactLeafPolicy.install(in: store) { [weak machine = stored.system.machine] in machine }
    let journalIdentity = JournalIdentity(directory: identity.directory, lane: identity.lane, boot: start.boot.number)
    let early = EarlyApply(stored.shards, stored.system, settings, store) { missing in
      do throws(OpenError) { try loadPage(missing, store, files) } catch { return false }  // reported by the event loop
      return true
    }
    let recovered = try recover(files, journalIdentity, stored, start.opened, settings, skipsLostBlocks ? nil : early)
    let journal = Journal(
      recovered: recovered, identity: journalIdentity, settings: journalSettings, memory: storeLimits.memory)
    let shards = try openShards(settings, stored, early, recovered, store, files, now)
    return OpenedLane(settings: settings, store: store, journal: journal, shards: shards)
  }

  private static func openStore(
    _ files: some LaneFiles, _ identity: StoreIdentity, _ limits: StoreLimits
  ) throws(OpenError) -> Store {
    let pages = try readSuperblocks(files)
    do throws(StoreError) {
      return try pages.first.withBytes { first throws(StoreError) in
        try pages.second.withBytes { second throws(StoreError) in
          try Store(
            superblocks: first, second, fileBytes: files.pagesBytes, identity: identity, limits: limits)
        }
      }
    } catch { throw .store(error) }
  }

  private static func recover(
    _ files: some LaneFiles, _ identity: JournalIdentity, _ stored: StoredShards, _ opened: OpenedStart?,
    _ settings: NodeSettings, _ early: EarlyApply?
  ) throws(OpenError) -> RecoveredJournal {
    let checkpoints = stored.records.map {
      ShardCheckpoint(shard: $0.key, appliedIndex: $0.value.appliedIndex, hardState: $0.value.hardState)
    }
    // Each shard gets an equal share of the memory. A damaged log is not limited that way, because other nodes may
    // request its remaining entries.
    let shares = early == nil ? 1 : max(1, checkpoints.count - 1)
    let share = settings.limits.recoveredBytesMax / shares
    do throws(JournalError) {
      return try recoverJournal(
        files, identity: identity, checkpoints: checkpoints, opened: opened, entriesBytesMax: share,
        skipsLostBlocks: early == nil, take: early?.take)
    } catch { throw .journal(error) }
  }

  private static func openShards(
    _ settings: NodeSettings, _ stored: StoredShards, _ early: EarlyApply, _ recovered: RecoveredJournal,
    _ store: Store,
    _ files: some LaneFiles, _ now: Instant
  ) throws(OpenError) -> OpenedShards {
    var logs = Dictionary(uniqueKeysWithValues: recovered.shards.map { ($0.shard, $0) })
    var opened = OpenedShards(replicas: [], logs: [:], leftovers: [], hadSnapshot: false)
    opened.catalogCommitted = logs[ShardID.system]?.committed
    var system = stored.system.machine
    for shard in early.shards.keys.sorted() {
      guard let found = early.shards[shard] else { continue }
      let log = logs.removeValue(forKey: shard)
      var state = RestoredState(record: found.begun, machine: found.machine, applied: found.state)
      if let position = log?.installed {
        state = try install(position, shard, system, store, files)
        opened.hadSnapshot = true
        if shard == ShardID.system { system = state.machine }
      }
      let replica = makeReplica(settings, shard, state, log, checkpointed: stored.records[shard], now)
      replica.receiving.hasLeftover = stored.incoming.contains(shard.incoming) && log?.installed == nil
      if replica.receiving.hasLeftover, system.catalog.clusterVersion >= .third {
        replica.receiving.suspend(at: now, lastIndex: replica.raft.lastIndex)
      }
      if let damage = found.damage, log?.installed == nil, !replica.lacksState {
        guard replica.raft.configuration.voters.contains(where: { $0 != settings.me }) else { throw .record(damage) }
        replica.corruption = ReplicaCorruption(text: damage, nextRequestAt: now, salvageAt: now + Salvager.salvageAfter)
      }
      opened.replicas.append(replica)
    }
    opened.logs = logs
    opened.losses = recovered.losses
    opened.leftovers = stored.incoming.map(\.receiving).filter { early.shards[$0] == nil }
    return opened
  }

  /// Installs a snapshot that the log records as installed but that no checkpoint includes as such. Its tree is still
  /// stored under the shard's incoming ID.
  private static func install(
    _ position: LogPosition, _ shard: ShardID, _ system: ShardMachine, _ store: Store, _ files: some LaneFiles
  ) throws(OpenError) -> RestoredState {
    let bytes = try loading(store, files) { () throws(PageMissing) in try store.metadata(shard.incoming) }
    guard let bytes, let record = try? ReplicaRecord(decoding: bytes),
      record.appliedIndex == position.index, record.appliedTerm == position.term
    else { throw .record("the log records an installed snapshot of shard \(shard), but the snapshot is missing") }
    let machine = machine(of: shard, record, beside: system)
    try loadCatalog(of: machine, from: shard.incoming, store, files)
    try preparing(store, files) { () throws(PrepareFailure) in
      try store.prepareReplace(shard, by: shard.incoming, isOpening: true)
      store.replace(shard, by: shard.incoming, metadata: record.encoded())
    }
    return RestoredState(record: record, machine: machine)
  }

  /// Returns the state machine for a shard's existing state.
  static func machine(of shard: ShardID, _ record: ReplicaRecord, beside system: ShardMachine) -> ShardMachine {
    guard shard != ShardID.system else {
      return ShardMachine(shard: shard, totals: record.totals, newestVersion: system.newestVersion)
    }
    return ShardMachine(
      record.isClosed ? nil : system.catalog.table(of: shard), shard: shard, totals: record.totals, span: record.span,
      tally: record.tally, beside: system)
  }

  package static func makeReplica(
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
    restored.capacity = record.isPlaceholder ? .restoring : .ample
    // A replica that has voted or acknowledged anything has a term on record.
    restored.isNew = shard != ShardID.system && restored.hardState.term == .zero
    (restored.lostThrough, restored.salvagedEntries) = (log?.lostThrough, log?.salvagedEntries ?? [])
    #if PLANTED_BUGS
      if PlantedBug.lostLogForgotten.isPlanted { restored.lostThrough = nil }
    #endif
    let seed = settings.seed ^ shard.rawValue &* 0x9E37_79B9_7F4A_7C15
    let raft = RaftGroup(
      shard: shard, me: settings.me, settings: shard == ShardID.system ? settings.systemRaft : settings.tableRaft,
      restored: restored,
      random: SeededRandom(seed: shard == ShardID.system ? settings.seed : seed), now: now)
    let replica = Replica(
      shard: shard, raft: raft, machine: state.machine, record: state.applied, checkpointed: checkpointed)
    replica.place.isElsewhere = shard != ShardID.system && !raft.configuration.contains(settings.me)
    return replica
  }
}

/// The shards in a checkpoint.
private struct StoredShards {
  private(set) var records: [ShardID: ReplicaRecord] = [:]
  private(set) var shards: [ShardID: EarlyShard] = [:]
  let system: EarlyShard
  /// The trees of incoming snapshots, whether installed or not, and the remains of removed shards. These may have no
  /// record in any checkpoint.
  private(set) var incoming: [ShardID] = []

  init(_ store: Store, _ files: some LaneFiles, newestVersion: ClusterVersion) throws(OpenError) {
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
    guard let record = records[ShardID.system] else { throw .record("shard \(ShardID.system) is missing") }
    let machine = ShardMachine(shard: ShardID.system, totals: record.totals, newestVersion: newestVersion)
    try loadCatalog(of: machine, from: ShardID.system, store, files)
    system = EarlyShard(machine, record)
    shards[ShardID.system] = system
    for shard in records.keys.sorted() where shard != ShardID.system {
      guard machine.catalog.shard(shard) == nil else { continue }
      incoming.append(shard)
      records[shard] = nil
    }
    for (shard, record) in records.sorted(by: { $0.key < $1.key }) where shard != ShardID.system {
      let found = EarlyShard(Startup.machine(of: shard, record, beside: machine), record)
      do throws(OpenError) {
        try loadCatalog(of: found.machine, from: shard, store, files)
      } catch { found.damage = "the table definitions of shard \(shard.rawValue) are unreadable (\(error))" }
      shards[shard] = found
    }
  }
}

private func loadCatalog(of machine: ShardMachine, from tree: ShardID, _ store: Store, _ files: some LaneFiles)
  throws(OpenError)
{
  let loader = machine.makeCatalogLoader(from: tree)
  try loading(store, files) { () throws(PageMissing) in try loader.load(store) }
  machine.restore(from: loader)
}

/// Runs `body` until it succeeds, loading each page that it misses.
private func loading<T>(
  _ store: Store, _ files: some LaneFiles, _ body: () throws(PageMissing) -> T
) throws(OpenError) -> T {
  while true {
    do throws(PageMissing) {
      return try body()
    } catch { try loadPage(error, store, files) }
  }
}

/// Like `loading`, for a batch of changes.
private func preparing(
  _ store: Store, _ files: some LaneFiles, _ body: () throws(PrepareFailure) -> Void
) throws(OpenError) {
  while true {
    defer { store.endWrite() }
    do throws(PrepareFailure) {
      return try body()
    } catch {
      guard case .missing(let missing) = error else {
        throw .record("not enough space to install the snapshot (\(error))")
      }
      try loadPage(missing, store, files)
    }
  }
}

private func loadPage(_ missing: PageMissing, _ store: Store, _ files: some LaneFiles) throws(OpenError) {
  let read = store.pageRead(for: missing)
  let bytes = try readPage(files, read.fileOffset)
  do throws(PageDamage) {
    try bytes.withBytes { raw throws(PageDamage) in try store.pageLoaded(read, raw) }
  } catch { throw .page(error) }
}

private func readSuperblocks(_ files: some LaneFiles) throws(OpenError) -> (first: [UInt8], second: [UInt8]) {
  guard files.pagesBytes > 0 else { throw .noPageFile }
  let pageBytes = UInt64(Store.pageBytes)
  guard files.pagesBytes >= 2 * pageBytes else {
    throw .store(.truncated(foundBytes: files.pagesBytes, expectedBytes: 2 * pageBytes))
  }
  return (try readPage(files, 0), try readPage(files, pageBytes))
}

private func readPage(_ files: some LaneFiles, _ offset: UInt64) throws(OpenError) -> [UInt8] {
  let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: Store.pageBytes, alignment: 4096)
  defer { buffer.deallocate() }
  do throws(JournalReadError) {
    try files.readPages(offset: offset, into: buffer)
  } catch { throw .unreadable(offset: offset, errno: error.errno) }
  return [UInt8](buffer)
}

/// Returns the page file of a new lane. It contains only shard 1, whose record names the initial voters. Used by
/// `init`, which must write it and then sync the file and its directory.
package func formatLane(identity: StoreIdentity, initialVoters: Configuration) -> [UInt8] {
  let (first, second) = Store.format(identity: identity)
  var image = first + second
  var limits = StoreLimits(framesMax: 256, pagesMax: 1024)
  limits.growPages = 1
  let record = ReplicaRecord(
    appliedIndex: .zero, appliedTerm: .zero, totals: ShardTotals(), configurationIndex: .zero,
    configuration: initialVoters, hardState: HardState())
  do {
    let store = try image.withBytes { raw throws(StoreError) in
      try Store(
        superblocks: UnsafeRawBufferPointer(rebasing: raw[..<Store.pageBytes]),
        UnsafeRawBufferPointer(rebasing: raw[Store.pageBytes...]), fileBytes: UInt64(raw.count), identity: identity,
        limits: limits)
    }
    // Each superblock must have the shard, so that the node can start from either one.
    for isFirst in [true, false] {
      try store.prepareShard(ShardID.system)
      if isFirst { store.createShard(ShardID.system) }
      store.setMetadata(ShardID.system, record.encoded())
      store.endWrite()
      writeCheckpoint(of: store, to: &image)
    }
  } catch { preconditionFailure("could not create a shard in an empty in-memory store: \(error)") }
  return image
}

/// Runs one complete checkpoint on an in-memory file.
private func writeCheckpoint(of store: Store, to image: inout [UInt8]) {
  var effects: [CheckpointEffect] = []
  store.beginCheckpoint(into: &effects)
  while !effects.isEmpty {
    let effect = effects.removeFirst()
    switch effect {
    case .grow(let fileBytes):
      image.append(contentsOf: [UInt8](repeating: 0, count: Int(fileBytes) - image.count))
      store.step(.grown, into: &effects)
    case .writePage(let page, let offset):
      image.replaceSubrange(Int(offset)..<Int(offset) + Store.pageBytes, with: store.bytes(of: page))
      store.step(.written(page), into: &effects)
    case .sync: store.step(.synced, into: &effects)
    case .awaitLog: store.step(.logDurable, into: &effects)
    case .writeSuperblock(let page, let offset):
      image.replaceSubrange(Int(offset)..<Int(offset) + Store.pageBytes, with: store.bytes(of: page))
      store.step(.superblockWritten, into: &effects)
    case .shrink, .awaitDiskSpace, .finished, .failed: break
    }
  }
}
