import FSJournal
import FSNode
import FSPrimitives
import FSRaft
import FSStore

/// The identities of a new cluster, as `init` creates them.
struct ClusterIdentities {
  let cluster: [UInt8]
  var identities: [StoreIdentity]
  let initialVoters: Configuration

  /// The first `count` nodes are the initial voters. The others may join later.
  init(initialVoters count: Int, nodes: Int, random: inout SeededRandom) {
    var bytes: [UInt8] = []
    for _ in 0..<16 { bytes.append(UInt8(truncatingIfNeeded: random.next())) }
    cluster = bytes
    var identities: [StoreIdentity] = []
    for index in 0..<nodes {
      identities.append(
        StoreIdentity(
          cluster: bytes, node: NodeID(UInt32(index + 1)), lane: LaneID(0), incarnation: Incarnation(random.next()),
          directory: random.next()))
    }
    self.identities = identities
    initialVoters = Configuration(
      voters: identities.prefix(count).map { Member(node: $0.node, incarnation: $0.incarnation) })
  }
}

/// A machine's disk, as a starting process reads it.
final class DiskFiles: LaneFiles {
  private let disk: VirtualDisk
  let files: [JournalFile]
  let pagesBytes: UInt64
  /// A page that reads as zeros.
  private let hiddenPage: PageID?

  init(_ disk: VirtualDisk, hiding hiddenPage: PageID? = nil) {
    self.hiddenPage = hiddenPage
    self.disk = disk
    pagesBytes = UInt64(disk.size(Machine.pagesName))
    files = disk.allNames.compactMap { name in
      guard name.hasPrefix("log/"), let number = UInt32(name.dropFirst(4)) else { return nil }
      return JournalFile(file: number, bytes: UInt64(disk.size(name)))
    }
  }

  func read(file: UInt32, offset: UInt64, into target: UnsafeMutableRawBufferPointer) throws(JournalReadError) {
    try copy(disk.view(Machine.logName(file), offset: offset, count: target.count), into: target)
  }

  func readPages(offset: UInt64, into target: UnsafeMutableRawBufferPointer) throws(JournalReadError) {
    try copy(disk.view(Machine.pagesName, offset: offset, count: target.count), into: target)
    if offset == hiddenPage?.fileOffset { target.initializeMemory(as: UInt8.self, repeating: 0) }
  }

  private func copy(_ bytes: ArraySlice<UInt8>, into target: UnsafeMutableRawBufferPointer) throws(JournalReadError) {
    guard bytes.count == target.count else { throw JournalReadError(errno: 5) }
    bytes.withUnsafeBytes { target.copyMemory(from: $0) }
  }
}

extension DiskFiles: PageSource {
  func read(_ page: PageID, into buffer: UnsafeMutableRawBufferPointer) -> Bool {
    (try? readPages(offset: page.fileOffset, into: buffer)) != nil
  }
}

extension Simulation {
  static let bootsName = "boots"

  func format(_ machine: Machine) {
    let identity = cluster.identities[machine.index]
    let isInitialVoter = cluster.initialVoters.contains(Member(node: identity.node, incarnation: identity.incarnation))
    machine.disk.install(
      Machine.pagesName,
      formatLane(identity: identity, initialVoters: isInitialVoter ? cluster.initialVoters : .unknown))
    machine.disk.install(Simulation.bootsName, Boots(directory: identity.directory).encoded())
    machine.disk.install(Machine.peersName, PeerMemory.initialFile(at: .third))
    machine.hasDamagedDisk = false
  }

  /// Starts a process from the machine's disk. A failure to open is a violation.
  func start(_ machine: Machine) {
    machine.generation += 1
    do {
      let files = DiskFiles(machine.disk)
      let (node, identity, boots, boot) = try open(machine, files)
      machine.node = node
      machine.turnWork.beginTurn(of: node)
      if isHealing { restoreLimits(of: machine) }
      machine.disk.install(Simulation.bootsName, boots.encoded())
      machine.boots = boots
      if machine.node?.beganWithSnapshot == true { counters.count(.startWithSnapshot) }
      try rereadLog(machine, identity, boot, files)
      observe(machine)
      keepOrRestoreLog(machine)
    } catch OpenError.outdated where machine.original != nil {
      return takeOriginalBack(machine)
    } catch OpenError.journal where restoreLog(machine) {
      counters.count(.logDamageReported)
      trace.log(now, "\(machine.id) does not start on a damaged log")
      return queue.add(.restart(machine.index), at: now + .milliseconds(100))
    } catch {
      return fail("a crashed node can restart", "\(machine.id): \(error)")
    }
    trace.log(now, "\(machine.id) starts")
    machine.node?.checkInvariants()
    machine.turnsSinceWalk = 0
    resumeReencryption(machine)
    scheduleTurn(machine)
    openLinks(of: machine)
  }

  /// Opens a node on the given files without changing the machine. The caller stores `boots` if it runs the node.
  func open(
    _ machine: Machine, _ files: DiskFiles
  ) throws -> (node: Node, identity: StoreIdentity, boots: Boots, boot: Boots.Boot) {
    let identity = try readIdentity(files)
    var boots = try Boots(decoding: machine.disk.read(Simulation.bootsName, offset: 0, count: 1 << 20))
    let start = boots.begin(nonce: random.next(), peers: machine.peerMemory)
    let node = try Node.open(
      settings(machine), identity: identity, start: start, files: files, storeLimits: storeLimits(),
      journalSettings: journalSettings(), now: machine.clock(now))
    boots.noteFound(node.durableSequence)
    return (node, identity, boots, start.boot)
  }

  /// Records a start once its start block is durable.
  func noteOpened(_ machine: Machine, _ start: OpenedStart?) {
    guard let start, machine.boots?.opened != start else { return }
    machine.boots?.noteOpened(start)
    if let boots = machine.boots { machine.disk.install(Simulation.bootsName, boots.encoded()) }
  }

  /// Rereads the log to find all entries after the applied index, because the node may cache only some of them.
  private func rereadLog(
    _ machine: Machine, _ identity: StoreIdentity, _ boot: Boots.Boot, _ files: DiskFiles
  ) throws {
    guard let node = machine.node else { return }
    let checkpoints = node.shards.compactMap { shard in
      node.view(of: shard).map {
        ShardCheckpoint(shard: shard, appliedIndex: $0.appliedIndex, hardState: $0.raft.hardState)
      }
    }
    let recovered = try recoverJournal(
      files, identity: JournalIdentity(directory: identity.directory, lane: identity.lane, boot: boot.number),
      checkpoints: checkpoints, skipsLostBlocks: !node.losses.isEmpty)
    machine.found = Dictionary(uniqueKeysWithValues: recovered.shards.map { ($0.shard, $0) })
    for shard in node.shards {
      guard let view = node.view(of: shard) else { continue }
      let count = machine.found[shard]?.entries.count ?? 0
      if count != Int(view.raft.lastIndex.rawValue - view.appliedIndex.rawValue) {
        fail("a process finds all of its log", "\(machine.id) \(shard): \(count) entries after \(view.appliedIndex)")
      }
      if view.raft.cacheFloor > view.appliedIndex { counters.count(.startOnPartOfTheLog) }
    }
  }

  private func defaultSettings(_ machine: Machine, limits: NodeLimits) -> NodeSettings {
    var settings = NodeSettings(
      clusterName: "simulated", clusterID: clusterID, node: machine.id,
      addresses: hosts.map { (node: $0.id, address: "\($0.id)") }, version: "0", limits: limits, seed: random.next())
    settings.supportedVersions = .readable
    return settings
  }

  private func settings(_ machine: Machine) -> NodeSettings {
    if let bystander = options.bystander {
      var settings = defaultSettings(machine, limits: NodeLimits())
      bystander.apply(to: &settings)
      return settings
    }
    var limits = NodeLimits()
    (limits.checkpointLogBytes, limits.requestsMax) = (traits.checkpointLogBytes, traits.requestsMax)
    limits.compareEvery = 16
    limits.idempotencyTime = traits.idempotencyTime
    if options.seed % 7 == 5 { limits.turnWork = Work(units: 32) }
    if traits.appliesSlowly { limits.turnWork = Work(units: 1) }
    if traits.stagesBatches { limits.partOperations = 1 }
    if traits.hasNarrowWindow { limits.windowBytes = options.seed % 2 == 0 ? 1 : 400 }
    if options.seed % 3 == 0 { (limits.smallForwardBytes, limits.forwardWindowBytes) = (64, 150) }
    if traits.startsOnPartOfTheLog {
      (limits.recoveredBytesMax, limits.backlogReadBytes) = (Int(options.seed % 2) << 12, 700)
    }
    limits.logRetainedBytesMax = traits.logBytesMax / 2
    if traits.compactsOften {
      (limits.compaction.interval, limits.compaction.pagesMin) = (.milliseconds(300), 8)
      limits.compaction.intervalsUnderLoad = 1
    }
    (limits.reencryption.pagesPerCheckpoint, limits.reencryption.logRetention) = (16 << (options.seed % 4), .seconds(2))
    if traits.isLogShort {
      (limits.logRetainedBytesMax, limits.snapshotBytesPerSecond) = (0, 200_000 << (options.seed % 6))
      if options.seed % 5 < 2 { limits.snapshotPartBytes = 2 << 10 }
    }
    // In most seeds, even a small shard is compared, in many ranges and patches.
    if options.seed % 97 % 4 > 0 {
      (limits.snapshotSeedBytesMin, limits.snapshotRangeBytes) = (0, 256)
      (limits.snapshotPatchBytes, limits.snapshotScanBytes) = (
        2_048 << Int(options.seed % 4), 4_096 << Int(options.seed % 5)
      )
    }
    // In most seeds, a checkpoint writes its pages one at a time, paced by log growth and time.
    if options.seed % 4 != 1 { limits.checkpointPagesAtOnce = 1 }
    var settings = defaultSettings(machine, limits: limits)
    if traits.isLogShort { settings.raft.cacheBytesMax = 1 << 10 }
    if traits.catchesUpSlowly {
      (settings.raft.pacedLagMin, settings.raft.appendBytesMax) = (1, 1 << 10)
      (settings.limits.catchUpBytesPerSecond, settings.limits.replayBytesPerSecond) = (50_000, 2 << 20)
    }
    // In half of the seeds, groups quiesce during every longer pause instead of only in a lull.
    if options.seed % 2 == 0 { settings.raft.quiesceAfter = .milliseconds(70) }
    settings.raft.leases = traits.hasLeases
    settings.diskPool = machines[machine.host].diskPool?.access(for: machine.id.lane)
    settings.placement.deadAfter = .seconds(3)
    settings.placement.clientPeriod = .milliseconds(700)
    settings.limits.mergeEntriesMax = 8
    settings.placement.splitBytes = traits.splitBytes
    settings.placement.databaseBytesMax = traits.splitBytes
    // With small parts, every split leaves inherited tallies, which then follow writes and faults until their shards have grown.
    if traits.splitBytes > 1, options.seed % 3 > 0 { settings.placement.partPercent = 8 }
    if traits.hasMinimalLoadThresholds { settings.placement.minimizeLoadThresholds() }
    // Small steps make a tally overlap with writes and faults.
    settings.limits.tallyStepBytes = options.seed % 3 == 0 ? 64 << 10 : 4 << 10
    settings.limits.splitCopyStepBytes = options.seed % 4 == 0 ? 64 << 10 : 256
    if options.seed % 5 < 2 { settings.limits.splitCopyBacklogMax = 2 }
    if options.seed % 7 < 2 { settings.limits.leaderBacklogBytesMax = 2 << 10 }
    (settings.placement.coolDown, settings.placement.mergeAfter) = (.milliseconds(500), .seconds(4))
    if traits.hasLabels {
      (settings.labels.datacenter, settings.labels.zone) = ("d\(machine.host % 2)", "z\(machine.host % 4)")
      settings.labels.prefersLeading = machine.host % 3 == 1
    }
    settings.servesSQLTables = options.sql && !options.witness
    settings.historyRetention = traits.historyRetention
    settings.retiredTablesMax = retiredTablesMax
    settings.scrubEvery = .seconds(1 + options.seed % 3)
    (settings.transactions, settings.changes) = (transactionSettings(), changeSettings())
    return settings
  }

  /// Most runs of SQL keep retired storage, some of it only up to a small count. A long retention would outlast the final checks.
  var retiredTablesMax: Int {
    guard options.sql, !options.standby, options.bystander == nil, traits.historyRetention <= .seconds(10) else {
      return 0
    }
    return [0, 2, 1_000][Int(options.seed % 67 % 3)]
  }

  /// Small limits give rounds many pages, and make slow consumers lose their changes.
  private func changeSettings() -> ChangeSettings {
    var settings = ChangeSettings()
    (settings.retention, settings.pollInterval) = (.seconds(4), .milliseconds(200))
    if options.seed % 2 == 0 { (settings.roundEntries, settings.pageBytes) = (24, 600) }
    if options.seed % 71 % 5 == 0 { settings.retainedBytesMax = 64 << 10 }
    guard options.standby else { return settings }
    (settings.linkTimeout, settings.switchoverTimeout) = (.seconds(2), .seconds(4))
    if options.seed % 2 == 0 { settings.linkPageBytes = 1000 }
    if options.seed % 71 % 3 == 0 { settings.retainedBytesMax = 8 << 10 }
    return settings
  }

  /// Small limits make small transactions take the paths of large ones. No guarantee may depend on a timeout.
  private func transactionSettings() -> TransactionSettings {
    var settings = TransactionSettings()
    let variant = options.seed % 59
    settings.idleTimeout = .milliseconds(1500)
    // The workload of epochs loses locks on purpose, by transfers.
    settings.drainsLocks =
      options.drainsLocks ?? (traits.focus == .planned || traits.focus != .epochs && variant % 4 != 1)
    settings.allowsReclaims =
      options.drainsLocks
      ?? ([.reclaims, .cached].contains(traits.focus) || traits.focus != .epochs && variant % 8 != 5)
    if variant % 3 == 0 { settings.bufferBytes = variant % 2 == 0 ? 0 : 500 }
    if traits.focus == .locks, options.seed % 2 == 1 { settings.bufferBytes = 0 }
    if variant % 4 == 1 { (settings.commandRows, settings.readSetMax) = (1, 2) }
    if options.seed % 3 == 2, [.tables, .runs, .mixed].contains(traits.focus) {
      settings.bufferedLocksMax = 1 + Int(variant % 3)
    }
    settings.allowsParallelCommits = options.seed % 13 != 12
    if options.seed % 11 % 3 == 2 { settings.lastAgentLoad = (utilizationPercent: 0, transactions: 0) }
    settings.cacheQuietTime = .milliseconds(50)...Nanoseconds.milliseconds(200)
    // The following timeouts abort transactions in a healthy cluster.
    guard traits.focus != .planned else { return settings }
    if traits.focus == .advisory { settings.laneLeaseTime = AdvisoryLockWorkload.leaseTime }
    if variant % 5 < 2 { settings.silentChecksMax = variant % 5 == 0 ? 1 : 4 }
    if options.seed % 13 % 3 == 1, traits.focus != .reclaims { settings.parallelCommitStall = .milliseconds(150) }
    if traits.focus == .cached {
      settings.laneLeaseTime = AdvisoryLockWorkload.leaseTime
      settings.silentChecksMax = CachedTableWorkload.silentChecksMax
    }
    if variant % 7 < 3 { settings.statusRetention = .seconds(variant % 7 == 0 ? 1 : 15) }
    return settings
  }

  private func storeLimits() -> StoreLimits {
    if let bystander = options.bystander { return bystander.storeLimits }
    var limits = StoreLimits(
      framesMax: traits.resizesCaches ? CacheResizer.framesAtStart : traits.framesMax, pagesMax: traits.pagesMax)
    limits.growPages = 16
    if options.seed % 3 == 1 { limits.releasedPagesMax = 2 }
    limits.missChance = traits.missChance
    limits.missSeed = random.next()
    limits.tracesLeaves = true
    limits.compactsEagerly = options.seed % 5 < 2
    return limits
  }

  private func journalSettings() -> JournalSettings {
    if let bystander = options.bystander { return bystander.journalSettings }
    var settings = JournalSettings()
    settings.segmentBytes = traits.isLogShort ? 64 << 10 : 512 << 10
    settings.logBytesMax = traits.logBytesMax
    settings.reserveBytes = 2 << 20
    return settings
  }
}
