import FSEncoding
import FSJournal
import FSNode
import FSPrimitives
import FSRing
import FSStore
import FSTransport
import FSVolume
import Glibc
import Logging

/// The components that `Boot` assembles into a `Server`.
struct ServerParts {
  let configuration: ServerConfiguration
  let ring: Ring
  let log: Logger
  let node: Node
  /// The memory that backs the node's page cache.
  let memory: ResidentMemory
  let inbox: Inbox
  let clients: Clients
  let links: LinkTable
  let lanes: Lanes
  let process: ProcessParts?
  let files: DiskDriver
  let responder: Responder
  let sql: LaneSQL
  let tracing: Tracing?
  let faults: InjectedFaults?
  let directory: DataDirectory
  let encryption: Encryption?
  let certificates: Certificates
}

/// What only lane 0 has.
struct ProcessParts {
  let listenAddress: SocketAddress
  let signals: SignalReader
  let threads = LaneThreads()
}

/// A lane whose directory has been checked and locked.
private struct AcquiredLane {
  let id: NodeID
  let ring: Ring
  let certificates: Certificates
  let directory: DataDirectory
  let identity: StoreIdentity
  let start: NumberedStart
  let encryption: Encryption?
}

/// What all lanes start with.
private struct LanePlan: Sendable {
  let configuration: ServerConfiguration
  let group: LaneGroup
  let limits: EdgeLimits
  let diskPool: SharedDiskPool
  /// Identifies the node by its lane 0.
  let hello: Hello
}

/// Builds a server from a configuration.
///
/// The steps are ordered so that a failed start changes nothing. First come the checks of the certificates, io_uring
/// and the owner of the data directory. Then the directory is locked and recovered, which only reads. Finally the boot
/// is recorded. The other lanes then take the same steps, in parallel.
package enum Boot {
  package static let version = releaseVersion

  package static func start(
    _ configuration: ServerConfiguration, sql: any SQLProvider.Type, log: Logger, limits: EdgeLimits? = nil
  ) throws(StartupError) -> Server {
    let eventLog = EventLog()
    let log = eventLog.attach(to: log)
    let signals = try reading { () throws(SystemError) in try SignalReader() }
    let process = ProcessParts(listenAddress: try resolveListenAddress(configuration), signals: signals)
    let first = try acquire(LaneID(0), in: nil, configuration, log)
    let volume = first.directory.volume
    let directories = try laneDirectories(configuration, volume)
    log.info(
      "starting node",
      metadata: [
        "version": "\(version)", "cluster": "\(configuration.cluster)", "node": "\(configuration.node)",
        "boot": "\(first.start.boot.number)", "data": "\(configuration.data)", "cores": "\(configuration.cores)",
      ])
    warn(configuration, first.ring, log)
    report(configuration.testSwitches, log)
    let count = max(configuration.cores, directories.count)
    let plan = try plan(configuration, first, laneCount: count, limits, sql, eventLog, log)
    let server = try recover(first, plan, process, log)
    try reading { () throws(SystemError) in
      try directories.prepare(atLeast: count) { emptyLane($0, like: first.identity) }
    }
    let others = try process.threads.start(server.lanes.others) { lane in
      var log = log
      log[metadataKey: "lane"] = "\(lane.rawValue)"
      return Result { () throws(StartupError) in
        try recover(try acquire(lane, in: volume, configuration, log), plan, nil, log)
      }
    }
    // Only now can the new lanes receive replicas. After an earlier failure, `cores` can simply be lowered again.
    if count > directories.count {
      try reading { () throws(SystemError) in try LaneDirectories.record(count, in: configuration.data) }
    }
    server.inbox.put(.lanesStarted(others, active: configuration.cores - 1))
    return server
  }

  private static func laneDirectories(_ configuration: ServerConfiguration, _ volume: any Volume) throws(StartupError)
    -> LaneDirectories
  {
    do throws(VolumeError) { return try LaneDirectories(data: configuration.data, volume: volume) } catch {
      throw StartupError("\(error)")
    }
  }

  /// Returns the page file of a new lane, which gets the catalog from the cluster.
  private static func emptyLane(_ lane: LaneID, like first: StoreIdentity) -> [UInt8] {
    let identity = StoreIdentity(
      cluster: first.cluster, node: first.node, lane: lane, incarnation: Incarnation(Entropy.number() | 1),
      directory: Entropy.number())
    return formatLane(identity: identity, initialVoters: .unknown)
  }

  /// Must run on the lane's thread. Lane 0 opens the volume.
  private static func acquire(
    _ lane: LaneID, in volume: (any Volume)?, _ configuration: ServerConfiguration, _ log: Logger
  )
    throws(StartupError)
    -> AcquiredLane
  {
    // Memory comes from the NUMA node of the thread that allocates it.
    if configuration.pin || configuration.cores > 1, !Processors.bind(toCPUAt: lane.index, isPinned: configuration.pin)
    {
      log.warning("could not bind the thread to its CPU", metadata: ["reason": "\(systemText(errno))"])
    }
    let credentials = try CertificateStore.loadAtStartup(configuration)
    let ring = try makeRing(configuration)
    let certificates = try reading { () throws(SystemError) in
      try Certificates(credentials, configuration, ring: ring, log: log.recording(.certificate))
    }
    let directory =
      if let volume { try DataDirectory(path: configuration.data, volume: volume, lane: lane) } else {
        try DataDirectory(path: configuration.data, device: configuration.device)
      }
    let found = try check(directory, configuration, credentials.identity)
    let start = try directory.acquire(found)
    // Read the keys again, now that the lock keeps other processes from changing them.
    let encryption = try Encryption(configuration.encryptionKeyFile, data: directory.path, identity: found)
    directory.sealer = encryption?.sealer
    return AcquiredLane(
      id: configuration.node.with(lane), ring: ring, certificates: certificates, directory: directory, identity: found,
      start: start, encryption: encryption)
  }

  private static func plan(
    _ configuration: ServerConfiguration, _ first: AcquiredLane, laneCount: Int, _ limits: EdgeLimits?,
    _ provider: any SQLProvider.Type, _ eventLog: EventLog, _ log: Logger
  ) throws(StartupError) -> LanePlan {
    let budget = MemoryBudget(configuration, lanes: laneCount)
    log.info("memory budget", metadata: budget.metadata)
    warnIfOverLimit(budget, log)
    var edge = EdgeLimits()
    budget.apply(to: &edge)
    edge = limits ?? edge
    (edge.spillDirectory, edge.laneCount) = (configuration.data, laneCount)
    limitConnections(&edge, log)
    var hello = Hello(
      cluster: first.identity.cluster, node: configuration.node, to: configuration.node,
      incarnation: first.identity.incarnation, boot: first.start.boot.number, nonce: first.start.boot.nonce)
    (hello.address, hello.laneCount) = (configuration.advertise, laneCount)
    let systemIdentifier: UInt64 = first.identity.cluster.withUnsafeBytes { stableHash($0) } >> 1
    let settings = SQLSettings(
      limits: edge, catalogBytes: Int(budget.catalogs), systemIdentifier: systemIdentifier,
      parameters: configuration.postgresParameters(budget, laneCount: laneCount),
      secretKeyFile: SecretKeys.path(in: configuration.ca), sessionLanes: configuration.sessionLanes,
      autoAnalyze: configuration.autoAnalyze, subscriptionFiles: configuration.subscriptionFiles,
      extensionDirectory: configuration.extensionDirectory,
      slowStatement: configuration.slowStatement, faults: configuration.faults, testSwitches: configuration.testSwitches
    )
    let auditQueue = AuditQueue(directory: configuration.data)
    let sql = provider.init(settings, auditQueue: auditQueue)
    let group = try reading { () throws(SystemError) in
      try LaneGroup(
        count: laneCount, activeCount: configuration.cores, eventLog: eventLog, auditQueue: auditQueue, sql: sql)
    }
    let lanePages = configuration.diskBudget.pages
    let diskPool = SharedDiskPool(laneCount: configuration.cores, pagesPerLane: lanePages)
    return LanePlan(configuration: configuration, group: group, limits: edge, diskPool: diskPool, hello: hello)
  }

  private static func recover(_ lane: AcquiredLane, _ plan: LanePlan, _ process: ProcessParts?, _ log: Logger)
    throws(StartupError) -> Server
  {
    let (directory, began) = (lane.directory, lane.ring.now())
    let (node, memory) = try open(lane, plan, log, now: began)
    if let lost = directory.missingKeyError { throw lost }
    try directory.recordBoot(found: node.durableSequence)
    try lane.encryption?.begin(epoch: node.durableEpoch, sequence: node.durableSequence)
    directory.clean()
    directory.endRecovery()
    log.info(
      "recovered",
      metadata: [
        "applied": "\(node.appliedIndex)", "milliseconds": "\((lane.ring.now() - began).rawValue / 1_000_000)",
      ])
    if let encryption = lane.encryption { log.info("encryption", metadata: encryption.metadata) }
    return try assemble(lane, plan, process, node, memory, log)
  }

  private static func warnIfOverLimit(_ budget: MemoryBudget, _ log: Logger) {
    let limit = MemoryLimit.current
    let available = min(limit.machine, limit.controlGroup ?? .max)
    guard budget.total > available / 8 * 7 else { return }
    log.warning(
      "`memory` is more than 7/8 of the available memory, so the kernel may kill the node under load",
      metadata: ["memory": "\(budget.total)", "available": "\(available)"])
  }

  /// File descriptors reserved for one lane's log, page file and peers. The node fails if it cannot open a log segment.
  private static let reservedDescriptors = 272

  private static func limitConnections(_ edge: inout EdgeLimits, _ log: Logger) {
    let limit = OpenFiles.raiseLimit()
    edge.reserveConnections = min(edge.reserveConnections, max(8, limit / 8))
    let allowed = max(16, limit - reservedDescriptors * edge.laneCount - edge.reserveConnections)
    guard edge.connectionsMax > allowed else { return }
    log.warning(
      "reducing `connections` to fit the open file limit (ulimit -n)",
      metadata: ["connections": "\(allowed)"])
    (edge.connectionsMax, edge.isLimitedByDescriptors) = (allowed, true)
  }

  /// Runs the checks that `start` performs before it changes anything. Implements `--check`.
  package static func check(_ configuration: ServerConfiguration) throws(StartupError) {
    let identity = try CertificateStore.loadAtStartup(configuration).identity
    _ = try makeRing(configuration)
    try configuration.tracing.checkAuthorityFile()
    _ = try resolveListenAddress(configuration)
    let first = try DataDirectory(path: configuration.data, device: configuration.device, access: .peek)
    _ = try check(first, configuration, identity)
    for index in 1..<(try laneDirectories(configuration, first.volume).count) {
      let directory = try DataDirectory(path: configuration.data, volume: first.volume, lane: LaneID(index: index))
      _ = try check(directory, configuration, identity)
    }
  }

  private static func check(_ directory: DataDirectory, _ configuration: ServerConfiguration, _ identity: NodeIdentity)
    throws(StartupError) -> StoreIdentity
  {
    try directory.checkVersion(isIn: configuration.supportedVersions)
    let found = try directory.checkIdentity(
      cluster: identity.cluster, clusterID: identity.clusterID, node: configuration.node)
    guard found.lane == directory.lane else {
      throw StartupError(
        "data directory \(configuration.data): lane-\(directory.lane.rawValue) has the files of lane \(found.lane.rawValue)"
      )
    }
    _ = try Encryption(configuration.encryptionKeyFile, data: directory.path, identity: found)
    return found
  }

  // MARK: - Steps

  private static func makeRing(_ configuration: ServerConfiguration) throws(StartupError) -> Ring {
    let largeEntries = configuration.device.map(RawDevice.needsLargeEntries) ?? false
    do throws(RingError) { return try Ring(entries: 4096, largeEntries: largeEntries) } catch {
      throw StartupError("\(error)")
    }
  }

  private static func reading<T>(_ body: () throws(SystemError) -> T) throws(StartupError) -> T {
    do throws(SystemError) { return try body() } catch { throw StartupError("\(error)") }
  }

  private static func warn(_ configuration: ServerConfiguration, _ ring: Ring, _ log: Logger) {
    if let setupError = ring.setupError {
      log.warning(
        "io_uring is unavailable; falling back to slower system calls",
        metadata: ["reason": "\(systemText(setupError.code))", "hint": "\(setupError.remedy)"])
    }
    if configuration.insecure { log.warning("insecure mode: traffic is not encrypted and peers are not authenticated") }
    do throws(SystemError) {
      if try FileSystem.mode(configuration.key) & 0o007 != 0 {
        log.warning("the node's private key is readable by other users", metadata: ["file": "\(configuration.key)"])
      }
    } catch { log.warning("\(error)") }
  }

  private static func report(_ switches: TestSwitches, _ log: Logger) {
    guard !switches.assignments.isEmpty else { return }
    var fields: Logger.Metadata = ["variables": "\(switches.assignments.joined(separator: " "))"]
    if !switches.constants.isEmpty { fields["constants"] = "\(switches.constants)" }
    log.log(level: switches.changesBehavior ? .warning : .info, "running with switches for tests", metadata: fields)
  }

  /// Resolves the only name that must resolve at startup. The advertised name and those of the peers may appear later.
  private static func resolveListenAddress(_ configuration: ServerConfiguration) throws(StartupError) -> SocketAddress {
    do throws(SocketAddress.ParseError) { return try SocketAddress(configuration.listen) } catch {
      throw StartupError(
        "cannot listen on \(configuration.listen): \(error.reason). Set `listen` to an IP address of this machine, or to 0.0.0.0:PORT"
      )
    }
  }

  private static func open(
    _ lane: AcquiredLane, _ plan: LanePlan, _ log: Logger, now: Instant
  ) throws(StartupError) -> (Node, ResidentMemory) {
    let (configuration, identity, directory) = (plan.configuration, lane.certificates.current.identity, lane.directory)
    var settings = NodeSettings(
      clusterName: configuration.cluster, clusterID: identity.clusterID,
      node: lane.id, addresses: configuration.peers.map { ($0.node, $0.address) }, version: version,
      seed: Entropy.number())
    (settings.scheme, settings.servesSQLTables) = (configuration.scheme, true)
    settings.supportedVersions = configuration.supportedVersions
    settings.raft.leases = configuration.leases
    settings.raft.setElectionTimeout(configuration.electionTimeout)
    (settings.labels.datacenter, settings.labels.zone) = (configuration.datacenter, configuration.zone)
    (settings.labels.prefersLeading, settings.placement.balances) = (configuration.preferLeading, configuration.balance)
    settings.placement.databaseBytesMax = configuration.databaseShardSize
    settings.placement.deadAfter = configuration.deadAfter
    settings.historyRetention = configuration.historyRetention
    settings.retiredTablesMax = configuration.retiredTables
    (settings.transactions, settings.changes) = (configuration.transactions, configuration.changes)
    settings.sqlIdleInTransactionTimeout = configuration.idleInTransactionSessionTimeout ?? .zero
    settings.sqlIdleTimeout = configuration.idleSessionTimeout ?? .zero
    settings.configured = configuration.portableSettings
    settings.hasDefaultRetention = !settings.configured.contains { $0.name == Setting.historyRetention.rawValue }
    if configuration.allowPlaintext { settings.storage = .plaintextByChoice }
    if lane.encryption?.isSealing == true { settings.storage = .encrypted }
    settings.scrubEvery = configuration.scrubEvery
    settings.limits.setCatchUpRate(configuration.catchUpRate)
    let memoryBudget = MemoryBudget(configuration, lanes: plan.group.count)
    memoryBudget.apply(to: &settings)
    let budget = configuration.diskBudget
    var journalSettings = budget.journal
    memoryBudget.apply(to: &journalSettings)
    settings.limits.setLogLimit(budget.logBytesMax)
    settings.limits.diskBytesMax = lane.id.lane.index < configuration.cores ? configuration.laneDiskLimit : nil
    let frames = Int(memoryBudget.lanePages) / Store.pageBytes
    var limits = StoreLimits(framesMax: frames, pagesMax: budget.pages)
    limits.growPages = DiskBudget.growPages
    settings.diskPool = plan.diskPool.access(for: lane.id.lane)
    if lane.id.lane.index >= configuration.cores {
      limits.pagesMax = budget.retiringPages(fileBytes: directory.pagesBytes)
    }
    let spareBytes = StoreLimits.framesBeyondMax * Store.pageBytes
    let bufferBytes = PageFile.readsMax * Store.pageBytes + journalSettings.blockMemoryBytes
    let memory = ResidentMemory(
      byteCount: frames * Store.pageBytes + bufferBytes + spareBytes, spareBytes: spareBytes,
      idleBytes: bufferBytes + (4 << 20))
    limits.memory = memory.forPages
    configuration.testSwitches.constants.apply(NodeConstants.settings, to: &settings)
    do throws(OpenError) {
      let node = try Node.open(
        settings, identity: lane.identity, start: lane.start, files: directory, storeLimits: limits,
        journalSettings: journalSettings, now: now)
      for damage in node.losses {
        log.error("starting without a corrupt part of the log", metadata: ["damage": "\(directory.describe(damage))"])
      }
      return (node, memory)
    } catch { throw directory.startupError(error) }
  }

  private static func assemble(
    _ lane: AcquiredLane, _ plan: LanePlan, _ process: ProcessParts?, _ node: Node, _ memory: ResidentMemory,
    _ log: Logger
  ) throws(StartupError) -> Server {
    let (configuration, limits, ring, directory) = (plan.configuration, plan.limits, lane.ring, lane.directory)
    let (certificates, encryption, identity) = (lane.certificates, lane.encryption, lane.certificates.current.identity)
    var hello = plan.hello
    let inbox = Inbox()
    let scratch = TransportScratch()
    let lanes = Lanes(lane.id.lane, in: plan.group, ring: ring, inbox: inbox, queuedBytesMax: 2 * limits.linkBytesMax)
    // The nodes' addresses are filled in from the node directory in the first turn.
    let responder = Responder(prefix: "\(lane.id)-\(hello.boot)", addresses: [])
    let credentials = certificates.current
    let tracing = try Tracing(configuration, log: log)
    let faults = configuration.faults ? InjectedFaults() : nil
    let sql = plan.group.sql.makeLane(
      ring: ring, inbox: inbox, node: node, lanes: lanes, tracing: tracing, log: log.recording(nil))
    let clients = Clients(
      ClientParts(
        ring: ring, node: node, inbox: inbox, lanes: lanes, log: log.recording(nil), limits: limits,
        context: credentials.server,
        scratch: scratch, responder: responder, authenticator: Authenticator(credentials.verifier, node: node),
        hello: hello, sql: sql,
        authorities: configuration.ca, certificates: certificates, tracing: tracing, faults: faults))
    hello.node = lane.id
    var peerLog = log.recording(lane.id.isHost ? .peer : nil)
    // The links of the other lanes open and close together with those of lane 0.
    if !lane.id.isHost { peerLog.logLevel = log.logLevel == .debug ? .debug : .error }
    let linkSettings = LinkSettings(
      context: credentials.client, scratch: scratch, clusterID: identity.clusterID, hello: hello,
      bytesMax: limits.linkBytesMax)
    linkSettings.versions = { node.versionClaim }
    let resolver = try reading { () throws(SystemError) in try Resolver(ring: ring, token: Token(.lookup).rawValue) }
    let links = LinkTable(
      me: configuration.node, configured: configuration.peers, resolver: resolver, ring: ring, inbox: inbox,
      log: peerLog, settings: linkSettings)
    let storage = try reading { () throws(SystemError) in
      try IOPath.attach(directory, to: ring, node: node, memory: memory, allowsPolling: configuration.busyPoll > .zero)
    }
    let logFiles = LogFiles(storage: storage, ring: ring, sealer: encryption?.sealer)
    let pageFile = try reading { () throws(SystemError) in
      try PageFile(storage: storage, ring: ring, sealer: encryption?.sealer, frames: node.lendFrames(PageFile.readsMax))
    }
    if lane.id.isHost { IOPath.report(storage.features, ring: ring, to: log) }
    let files = DiskDriver(
      storage: storage, logFiles: logFiles, pageFile: pageFile,
      peersFile: PeersFile(path: directory.peersPath, ring: ring), node: node, inbox: inbox, log: log)
    return Server(
      ServerParts(
        configuration: configuration, ring: ring, log: log, node: node, memory: memory, inbox: inbox, clients: clients,
        links: links, lanes: lanes, process: process, files: files,
        responder: responder, sql: sql, tracing: tracing, faults: faults, directory: directory, encryption: encryption,
        certificates: certificates))
  }
}
