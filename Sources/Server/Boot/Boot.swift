import Glibc
import Journal
import Logging
import Node
import Primitives
import Ring
import Store
import Transport

/// What a server is put together from.
struct ServerParts {
  let configuration: Configuration
  let ring: Ring
  let log: Logger
  let node: Node
  /// Where the node's pages are.
  let memory: ResidentMemory
  let inbox: Inbox
  let clients: Clients
  let links: LinkTable
  let logFiles: LogFiles
  let pageFile: PageFile
  let arrivals: PeerArrivals
  let signals: SignalReader
  let directory: DataDirectory
  let encryption: Encryption?
}

/// Who this node is, by its certificate.
struct NodeIdentity {
  let clusterID: String
  let cluster: [UInt8]
  /// Seconds since 1970.
  let expires: UInt64
}

/// From a configuration to a server, in the order in which refusing changes nothing: certificates, io_uring, whose data it
/// is; then the lock and recovery, which only read; then the start is counted.
package enum Boot {
  package static let version = NodeSettings.release

  package static func start(
    _ configuration: Configuration, log: Logger, limits: EdgeLimits? = nil
  ) throws(StartRefusal) -> Server {
    let signals = try reading { () throws(SystemError) in try SignalReader() }
    let identity = try readIdentity(configuration)
    let contexts = try TLSContexts(configuration)
    let ring = try makeRing()
    if let refusal = ring.refusal {
      log.warning(
        "the kernel refuses io_uring: other system calls do the same, and take longer",
        metadata: ["refusal": "\(systemText(refusal.code))", "remedy": "\(refusal.remedy)"])
    }
    try lookUp([configuration.address])
    let directory = try DataDirectory(path: configuration.data)
    let found = try directory.checkIdentity(
      cluster: identity.cluster, clusterID: identity.clusterID, node: configuration.node)
    _ = try Encryption(configuration.encryptionKeyFile, data: configuration.data, identity: found)
    let start = try directory.take(found)
    let boot = start.boot
    // Again, now that nobody else can change it.
    let encryption = try Encryption(configuration.encryptionKeyFile, data: configuration.data, identity: found)
    directory.sealer = encryption?.sealer
    log.info(
      "starts",
      metadata: [
        "version": "\(version)", "cluster": "\(configuration.cluster)", "node": "\(configuration.node)",
        "boot": "\(boot.number)", "data": "\(configuration.data)",
      ])
    warn(identity, configuration, log)
    let began = ring.now()
    let (node, memory) = try open(configuration, identity, found, start, directory, log, now: began)
    if let lost = directory.lostKeyRefusal { throw lost }
    try directory.countStart(found: node.durableSequence)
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
    log.info("memory budget", metadata: budget.metadata(pages: node.pageTableEntries))
    var edge = EdgeLimits()
    budget.apply(to: &edge)
    edge = limits ?? edge
    limitConnections(&edge, log)
    let hello = Hello(
      cluster: identity.cluster, node: configuration.node, to: configuration.node, incarnation: found.incarnation,
      boot: boot.number, nonce: boot.nonce)
    return try assemble(
      configuration, identity, contexts, ring, directory, encryption, node, memory, hello, signals, log, edge)
  }

  /// Log, pages and other nodes: a log that cannot open its next segment stops the node.
  private static let filesOfItsOwn = 160

  private static func limitConnections(_ edge: inout EdgeLimits, _ log: Logger) {
    let most = max(16, OpenFiles.raiseLimit() - filesOfItsOwn)
    guard edge.connectionsMax > most else { return }
    log.warning(
      "fewer connections than `connections` allows: the process may not open more files (ulimit -n)",
      metadata: ["connections": "\(most)"])
    edge.connectionsMax = most
  }

  /// Everything that `start` checks before it changes something. For `--check`.
  package static func check(_ configuration: Configuration) throws(StartRefusal) {
    let identity = try readIdentity(configuration)
    _ = try TLSContexts(configuration)
    _ = try makeRing()
    try lookUp([configuration.address] + configuration.peers.map(\.address))
    let directory = try DataDirectory(path: configuration.data)
    let found = try directory.checkIdentity(
      cluster: identity.cluster, clusterID: identity.clusterID, node: configuration.node)
    _ = try Encryption(configuration.encryptionKeyFile, data: configuration.data, identity: found)
  }

  // MARK: - Steps

  private static func makeRing() throws(StartRefusal) -> Ring {
    do throws(RingRefusal) { return try Ring(entries: 4096) } catch { throw StartRefusal("\(error)") }
  }

  private static func reading<T>(_ body: () throws(SystemError) -> T) throws(StartRefusal) -> T {
    do throws(SystemError) { return try body() } catch { throw StartRefusal("\(error)") }
  }

  private static func readIdentity(_ configuration: Configuration) throws(StartRefusal) -> NodeIdentity {
    let found: PeerIdentity
    do throws(TLSRefusal) { found = try certificateIdentity(.file(configuration.certificate)) } catch {
      throw StartRefusal("\(error)")
    }
    guard case .node(let cluster, let node, _, let expires) = found else {
      throw StartRefusal("\(configuration.certificate): this is no node's certificate (it has no filestore:// name)")
    }
    guard node == configuration.node else {
      throw StartRefusal(
        "\(configuration.certificate): the certificate is that of \(node), this is \(configuration.node)")
    }
    guard let bytes = bytes(hexadecimal: cluster), bytes.count == 16 else {
      throw StartRefusal("\(configuration.certificate): `\(cluster)` is no cluster id")
    }
    guard expires > wallTime() / 1_000_000_000 else {
      throw StartRefusal("\(configuration.certificate): the certificate has expired; make a new one")
    }
    return NodeIdentity(clusterID: cluster, cluster: bytes, expires: expires)
  }

  private static func warn(_ identity: NodeIdentity, _ configuration: Configuration, _ log: Logger) {
    let left = (identity.expires - min(identity.expires, wallTime() / 1_000_000_000)) / 86400
    if left < 30 { log.warning("this node's certificate expires soon", metadata: ["days": "\(left)"]) }
    if configuration.insecure { log.warning("insecure: plain text, and peers are not checked") }
    do throws(SystemError) {
      if try FileSystem.mode(configuration.key) & 0o077 != 0 {
        log.warning("the node's key can be read by others", metadata: ["file": "\(configuration.key)"])
      }
    } catch { log.warning("\(error)") }
  }

  /// A name that is not found is refused. Those of the other nodes only by `--check`: one may be of a node that was removed
  /// long ago, and the links look again for what they do not find.
  private static func lookUp(_ addresses: [String]) throws(StartRefusal) {
    do throws(SocketAddress.Refusal) {
      for address in addresses { _ = try SocketAddress(address) }
    } catch { throw StartRefusal("\(error)") }
  }

  private static func open(
    _ configuration: Configuration, _ identity: NodeIdentity, _ found: StoreIdentity, _ start: NumberedStart,
    _ directory: DataDirectory, _ log: Logger, now: Instant
  ) throws(StartRefusal) -> (Node, ResidentMemory) {
    var settings = NodeSettings(
      clusterName: configuration.cluster, clusterID: identity.clusterID,
      node: configuration.node, addresses: configuration.peers.map { ($0.node, $0.address) }, version: version,
      seed: Entropy.number())
    settings.scheme = configuration.scheme
    settings.raft.leases = configuration.leases
    (settings.labels.datacenter, settings.labels.zone) = (configuration.datacenter, configuration.zone)
    (settings.labels.prefersLeading, settings.placement.balances) = (configuration.preferLeading, configuration.balance)
    settings.placement.deadAfter = configuration.deadAfter
    settings.historyRetention = configuration.historyRetention
    settings.scrubEvery = configuration.scrubEvery
    settings.limits.setCatchUpRate(configuration.catchUpRate)
    let memoryBudget = MemoryBudget(configuration)
    memoryBudget.apply(to: &settings)
    let budget = DiskBudget(limit: configuration.diskLimit)
    var journalSettings = budget.journal
    memoryBudget.apply(to: &journalSettings)
    settings.limits.checkpointLogBytes = min(settings.limits.checkpointLogBytes, budget.logBytesMax / 4)
    settings.limits.logKeptBytesMax = budget.logBytesMax / 2
    settings.limits.diskBytesMax = configuration.diskLimit
    let frames = Int(configuration.memory) / Store.pageBytes
    var limits = StoreLimits(framesMax: frames, pagesMax: budget.pages)
    let spareBytes = StoreLimits.framesBeyondMax * Store.pageBytes
    let memory = ResidentMemory(
      byteCount: (frames + PageFile.readsMax) * Store.pageBytes + journalSettings.blockMemoryBytes + spareBytes,
      spareBytes: spareBytes)
    limits.memory = memory.forPages
    limits.framesAtStart = Int(Configuration.memoryMin) / Store.pageBytes
    do throws(OpenRefusal) {
      let node = try Node.open(
        settings, identity: found, start: start, files: directory, storeLimits: limits,
        journalSettings: journalSettings, now: now)
      for damage in node.losses {
        log.error("the start does without a part of the log", metadata: ["damage": "\(directory.words(damage))"])
      }
      return (node, memory)
    } catch { throw directory.refusal(error) }
  }

  private static func assemble(
    _ configuration: Configuration, _ identity: NodeIdentity, _ contexts: TLSContexts, _ ring: Ring,
    _ directory: DataDirectory, _ encryption: Encryption?, _ node: Node, _ memory: ResidentMemory, _ hello: Hello,
    _ signals: SignalReader, _ log: Logger, _ limits: EdgeLimits
  ) throws(StartRefusal) -> Server {
    let inbox = Inbox()
    let scratch = TransportScratch()
    // Who the peers are, and where, they get by the node's directory in the first turn.
    let arrivals = PeerArrivals(hello: hello, clusterID: identity.clusterID, peers: [], node: node, inbox: inbox)
    let answers = Answers(prefix: "\(configuration.node)-\(hello.boot)", addresses: [])
    let verifier: TokenVerifier
    do throws(TLSRefusal) {
      verifier = try TokenVerifier(
        authority: .file(configuration.ca + "/clients.pem"), cluster: identity.clusterID)
    } catch { throw StartRefusal("\(error)") }
    let clients = Clients(
      ring: ring, node: node, inbox: inbox, log: log, limits: limits, context: contexts.server, scratch: scratch,
      answers: answers, authenticator: Authenticator(verifier, node: node), arrivals: arrivals)
    clients.authorities = configuration.ca
    let linkSettings = LinkSettings(
      context: contexts.client, scratch: scratch, clusterID: identity.clusterID, hello: hello,
      bytesMax: limits.linkBytesMax)
    let links = LinkTable(me: configuration.node, ring: ring, inbox: inbox, log: log, settings: linkSettings)
    let (logFiles, pageFile) = try reading { () throws(SystemError) in
      (
        try LogFiles(directory: directory.logPath, ring: ring, sealer: encryption?.sealer),
        try PageFile(
          path: directory.pagesPath, ring: ring, sealer: encryption?.sealer, frames: node.lendFrames(PageFile.readsMax))
      )
    }
    return Server(
      ServerParts(
        configuration: configuration, ring: ring, log: log, node: node, memory: memory, inbox: inbox, clients: clients,
        links: links, logFiles: logFiles, pageFile: pageFile, arrivals: arrivals,
        signals: signals,
        directory: directory,
        encryption: encryption))
  }
}

/// The two ends of TLS; none with `insecure`. The files are checked in any case.
struct TLSContexts {
  let server: TLSContext?
  let client: TLSContext?

  init(_ configuration: Configuration) throws(StartRefusal) {
    let certificate = PEMSource.file(configuration.certificate)
    let key = PEMSource.file(configuration.key)
    let nodes = PEMSource.file(configuration.ca + "/nodes.pem")
    do throws(TLSRefusal) {
      let server = try TLSContext(
        server: TLSContext.ServerSettings(
          certificate: certificate, key: key, nodeAuthority: nodes,
          clientAuthority: .file(configuration.ca + "/clients.pem")))
      let client = try TLSContext(
        client: TLSContext.ClientSettings(
          nodeAuthority: nodes, certificate: certificate, key: key, speaks: .peer))
      self.server = configuration.insecure ? nil : server
      self.client = configuration.insecure ? nil : client
    } catch { throw StartRefusal("\(error)") }
  }
}
