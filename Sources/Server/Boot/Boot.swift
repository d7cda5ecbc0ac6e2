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
  let configuration: Configuration
  let ring: Ring
  let log: Logger
  let node: Node
  /// The memory that backs the node's page cache.
  let memory: ResidentMemory
  let inbox: Inbox
  let clients: Clients
  let links: LinkTable
  let eventLog: EventLog
  let listenAddress: SocketAddress
  let storage: any LaneStorage
  let logFiles: LogFiles
  let pageFile: PageFile
  let arrivals: PeerArrivals
  let signals: SignalReader
  let directory: DataDirectory
  let encryption: Encryption?
  let certificates: Certificates
}

/// Builds a server from a configuration.
///
/// The steps are ordered so that a failed start changes nothing. First come the checks of the certificates, io_uring
/// and the owner of the data directory. Then the directory is locked and recovered, which only reads. Finally the boot
/// is recorded.
package enum Boot {
  package static let version = NodeSettings.release

  package static func start(
    _ configuration: Configuration, log: Logger, limits: EdgeLimits? = nil
  ) throws(StartupError) -> Server {
    let eventLog = EventLog()
    let log = eventLog.attach(to: log)
    let signals = try reading { () throws(SystemError) in try SignalReader() }
    let credentials = try CertificateStore.loadAtStartup(configuration)
    let identity = credentials.identity
    let ring = try makeRing(configuration)
    let certificates = try reading { () throws(SystemError) in
      try Certificates(credentials, configuration, ring: ring, log: log.recording(.certificate))
    }
    if let setupError = ring.setupError {
      log.warning(
        "io_uring is unavailable; falling back to slower system calls",
        metadata: ["reason": "\(systemText(setupError.code))", "hint": "\(setupError.remedy)"])
    }
    let listenAddress = try resolveListenAddress(configuration)
    let directory = try DataDirectory(path: configuration.data, device: configuration.device)
    try directory.checkVersion(isIn: configuration.supportedVersions)
    let found = try directory.checkIdentity(
      cluster: identity.cluster, clusterID: identity.clusterID, node: configuration.node)
    _ = try Encryption(configuration.encryptionKeyFile, data: configuration.data, identity: found)
    let start = try directory.acquire(found)
    let boot = start.boot
    // Read the keys again, now that the lock keeps other processes from changing them.
    let encryption = try Encryption(configuration.encryptionKeyFile, data: configuration.data, identity: found)
    directory.sealer = encryption?.sealer
    log.info(
      "starting node",
      metadata: [
        "version": "\(version)", "cluster": "\(configuration.cluster)", "node": "\(configuration.node)",
        "boot": "\(boot.number)", "data": "\(configuration.data)",
      ])
    warn(configuration, log)
    let began = ring.now()
    let (node, memory) = try open(configuration, identity, found, start, directory, log, now: began)
    if let lost = directory.missingKeyError { throw lost }
    try directory.recordBoot(found: node.durableSequence)
    try encryption?.begin(epoch: node.durableEpoch, sequence: node.durableSequence)
    directory.clean()
    directory.endRecovery()
    log.info(
      "recovered",
      metadata: [
        "applied": "\(node.appliedIndex)", "milliseconds": "\((ring.now() - began).rawValue / 1_000_000)",
      ])
    if let encryption { log.info("encryption", metadata: encryption.metadata) }
    let budget = MemoryBudget(configuration)
    log.info("memory budget", metadata: budget.metadata)
    warnIfOverLimit(budget, log)
    var edge = EdgeLimits()
    budget.apply(to: &edge)
    edge = limits ?? edge
    edge.spillDirectory = directory.path
    limitConnections(&edge, log)
    var hello = Hello(
      cluster: identity.cluster, node: configuration.node, to: configuration.node, incarnation: found.incarnation,
      boot: boot.number, nonce: boot.nonce)
    hello.address = configuration.advertise
    return try assemble(
      configuration, identity, certificates, ring, directory, encryption, node, memory, hello, listenAddress, signals,
      log, eventLog,
      edge)
  }

  private static func warnIfOverLimit(_ budget: MemoryBudget, _ log: Logger) {
    let limit = MemoryLimit.current
    let available = min(limit.machine, limit.controlGroup ?? .max)
    guard budget.total > available / 8 * 7 else { return }
    log.warning(
      "`memory` is more than 7/8 of the available memory, so the kernel may kill the node under load",
      metadata: ["memory": "\(budget.total)", "available": "\(available)"])
  }

  /// File descriptors reserved for the log, the page file and peers. The node fails if it cannot open a log segment.
  private static let reservedDescriptors = 272

  private static func limitConnections(_ edge: inout EdgeLimits, _ log: Logger) {
    let limit = OpenFiles.raiseLimit()
    edge.reserveConnections = min(edge.reserveConnections, max(8, limit / 8))
    let allowed = max(16, limit - reservedDescriptors - edge.reserveConnections)
    guard edge.connectionsMax > allowed else { return }
    log.warning(
      "reducing `connections` to fit the open file limit (ulimit -n)",
      metadata: ["connections": "\(allowed)"])
    (edge.connectionsMax, edge.isLimitedByDescriptors) = (allowed, true)
  }

  /// Runs the checks that `start` performs before it changes anything. Implements `--check`.
  package static func check(_ configuration: Configuration) throws(StartupError) {
    let identity = try CertificateStore.loadAtStartup(configuration).identity
    _ = try makeRing(configuration)
    try configuration.tracing.checkAuthorityFile()
    _ = try resolveListenAddress(configuration)
    let directory = try DataDirectory(path: configuration.data, device: configuration.device, access: .peek)
    try directory.checkVersion(isIn: configuration.supportedVersions)
    let found = try directory.checkIdentity(
      cluster: identity.cluster, clusterID: identity.clusterID, node: configuration.node)
    _ = try Encryption(configuration.encryptionKeyFile, data: configuration.data, identity: found)
  }

  // MARK: - Steps

  private static func makeRing(_ configuration: Configuration) throws(StartupError) -> Ring {
    let largeEntries = configuration.device.map(RawDevice.needsLargeEntries) ?? false
    do throws(RingError) { return try Ring(entries: 4096, largeEntries: largeEntries) } catch {
      throw StartupError("\(error)")
    }
  }

  private static func reading<T>(_ body: () throws(SystemError) -> T) throws(StartupError) -> T {
    do throws(SystemError) { return try body() } catch { throw StartupError("\(error)") }
  }

  private static func warn(_ configuration: Configuration, _ log: Logger) {
    if configuration.insecure { log.warning("insecure mode: traffic is not encrypted and peers are not authenticated") }
    do throws(SystemError) {
      if try FileSystem.mode(configuration.key) & 0o007 != 0 {
        log.warning("the node's private key is readable by other users", metadata: ["file": "\(configuration.key)"])
      }
    } catch { log.warning("\(error)") }
  }

  /// Resolves the only name that must resolve at startup. The advertised name and those of the peers may appear later.
  private static func resolveListenAddress(_ configuration: Configuration) throws(StartupError) -> SocketAddress {
    do throws(SocketAddress.ParseError) { return try SocketAddress(configuration.listen) } catch {
      throw StartupError(
        "cannot listen on \(configuration.listen): \(error.reason). Set `listen` to an IP address of this machine, or to 0.0.0.0:PORT"
      )
    }
  }

  private static func open(
    _ configuration: Configuration, _ identity: NodeIdentity, _ found: StoreIdentity, _ start: NumberedStart,
    _ directory: DataDirectory, _ log: Logger, now: Instant
  ) throws(StartupError) -> (Node, ResidentMemory) {
    var settings = NodeSettings(
      clusterName: configuration.cluster, clusterID: identity.clusterID,
      node: configuration.node, addresses: configuration.peers.map { ($0.node, $0.address) }, version: version,
      seed: Entropy.number())
    (settings.scheme, settings.servesSQLTables) = (configuration.scheme, true)
    settings.supportedVersions = configuration.supportedVersions
    settings.raft.leases = configuration.leases
    (settings.labels.datacenter, settings.labels.zone) = (configuration.datacenter, configuration.zone)
    (settings.labels.prefersLeading, settings.placement.balances) = (configuration.preferLeading, configuration.balance)
    settings.placement.deadAfter = configuration.deadAfter
    settings.historyRetention = configuration.historyRetention
    (settings.transactions, settings.changes) = (configuration.transactions, configuration.changes)
    settings.scrubEvery = configuration.scrubEvery
    settings.limits.setCatchUpRate(configuration.catchUpRate)
    let memoryBudget = MemoryBudget(configuration)
    memoryBudget.apply(to: &settings)
    let budget = DiskBudget(limit: configuration.diskLimit)
    var journalSettings = budget.journal
    memoryBudget.apply(to: &journalSettings)
    settings.limits.checkpointLogBytes = min(settings.limits.checkpointLogBytes, budget.logBytesMax / 4)
    settings.limits.logRetainedBytesMax = budget.logBytesMax / 2
    settings.limits.diskBytesMax = configuration.diskLimit
    let frames = Int(memoryBudget.pages) / Store.pageBytes
    var limits = StoreLimits(framesMax: frames, pagesMax: budget.pages)
    limits.growPages = DiskBudget.growPages
    let spareBytes = StoreLimits.framesBeyondMax * Store.pageBytes
    let bufferBytes = PageFile.readsMax * Store.pageBytes + journalSettings.blockMemoryBytes
    let memory = ResidentMemory(
      byteCount: frames * Store.pageBytes + bufferBytes + spareBytes, spareBytes: spareBytes,
      idleBytes: bufferBytes + (4 << 20))
    limits.memory = memory.forPages
    do throws(OpenError) {
      let node = try Node.open(
        settings, identity: found, start: start, files: directory, storeLimits: limits,
        journalSettings: journalSettings, now: now)
      for damage in node.losses {
        log.error("starting without a corrupt part of the log", metadata: ["damage": "\(directory.describe(damage))"])
      }
      return (node, memory)
    } catch { throw directory.startupError(error) }
  }

  private static func assemble(
    _ configuration: Configuration, _ identity: NodeIdentity, _ certificates: Certificates, _ ring: Ring,
    _ directory: DataDirectory, _ encryption: Encryption?, _ node: Node, _ memory: ResidentMemory, _ hello: Hello,
    _ listenAddress: SocketAddress, _ signals: SignalReader, _ log: Logger, _ eventLog: EventLog,
    _ limits: EdgeLimits
  ) throws(StartupError) -> Server {
    let inbox = Inbox()
    let scratch = TransportScratch()
    // The peers and their addresses are filled in from the node directory in the first turn.
    let arrivals = PeerArrivals(hello: hello, clusterID: identity.clusterID, peers: [], node: node, inbox: inbox)
    let responder = Responder(prefix: "\(configuration.node)-\(hello.boot)", addresses: [])
    let credentials = certificates.current
    let clients = Clients(
      ring: ring, node: node, inbox: inbox, log: log.recording(nil), limits: limits, context: credentials.server,
      scratch: scratch, responder: responder, authenticator: Authenticator(credentials.verifier, node: node),
      arrivals: arrivals)
    clients.authorities = configuration.ca
    clients.certificates = certificates
    clients.sql.engine.monitor.setSlowThreshold(configuration.slowStatement)
    clients.tracing = try Tracing(configuration, log: log)
    let linkSettings = LinkSettings(
      context: credentials.client, scratch: scratch, clusterID: identity.clusterID, hello: hello,
      bytesMax: limits.linkBytesMax)
    linkSettings.versions = { node.versionClaim }
    let resolver = try reading { () throws(SystemError) in try Resolver(ring: ring, token: Token(.lookup).rawValue) }
    let links = LinkTable(
      me: configuration.node, configured: configuration.peers, resolver: resolver, ring: ring, inbox: inbox,
      log: log.recording(.peer), settings: linkSettings)
    let storage = try reading { () throws(SystemError) in
      try IOPath.attach(directory, to: ring, node: node, memory: memory, allowsPolling: configuration.busyPoll > .zero)
    }
    let logFiles = LogFiles(storage: storage, ring: ring, sealer: encryption?.sealer)
    let pageFile = try reading { () throws(SystemError) in
      try PageFile(storage: storage, ring: ring, sealer: encryption?.sealer, frames: node.lendFrames(PageFile.readsMax))
    }
    IOPath.report(storage.features, ring: ring, to: log)
    return Server(
      ServerParts(
        configuration: configuration, ring: ring, log: log, node: node, memory: memory, inbox: inbox, clients: clients,
        links: links, eventLog: eventLog, listenAddress: listenAddress, storage: storage, logFiles: logFiles,
        pageFile: pageFile, arrivals: arrivals, signals: signals,
        directory: directory,
        encryption: encryption, certificates: certificates))
  }
}
