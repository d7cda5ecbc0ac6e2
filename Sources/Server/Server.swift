// Server: the edge of one node. It feeds the node with what the world does and performs what the node orders; it decides
// nothing about data.
//
// # One turn of the loop
//
//     ring.wait ─► completions ─► connections, links, files ─┬─► inbox ─► node.step(event) …
//         ▲                                                  └─► node.step(.journal(…)), pageLoaded(…)
//         │                                                                │ .turnEnded
//         └── one system call submits all ◄── outputs of connections and links ◄── effects: log writes, payloads, replies
//
// Time is read once, after the completions were taken. Effects are performed after `.turnEnded`, so what arrived together leaves
// together: one log write, one record to each peer and client. When it is for many shards, it leaves in parts.
//
// # The parts
//
// - Configuration/: settings from file, environment, flags; what is wrong is named with its place.
// - Boot/: from a configuration to a running server: io_uring, data directory, recovery, certificates.
// - Files/: the log's segments and the page file.
// - Connections/: accepted connections, identity, requests, streams of rows.
// - Admission/: admission control, which shares memory and turns fairly between connections.
// - HTTP/: paths and headers to operations, replies and problems to answers.
// - Links/: connections between nodes.
// - Observability/: log lines, metrics.
//
// # Invariants
//
// 1. Nothing is listened to and no peer is dialled before the log says that this start is on record (`node.isOpen`), and
//    `boots` says that the log does.
// 2. Memory that the kernel was given stays where it is until the operation's completion was taken.
// 3. The node is entered by this thread only, and never while its effects are performed.
// 4. After a fault of the disk the process stays up: it answers status, `/readyz` says 503 and why.
//
// # What it does not do (yet)
//
// One thread and one lane. Names of peers are looked up by the system's resolver, which a turn waits for
// (`LinkTable`): once, and again when the directory of nodes changes. A removed node says so and goes on to run, and nobody
// listens to it. Certificates are read once, at start.

import Glibc
import Journal
import Logging
import Node
import Primitives
import Ring
import Sealing
import Store
import Transport

/// One running node.
package final class Server {
  let configuration: Configuration
  let ring: Ring
  let log: Logger
  let node: Node
  private let memory: ResidentMemory
  let inbox: Inbox
  let clients: Clients
  let links: LinkTable
  let logFiles: LogFiles
  let pageFile: PageFile
  private let peersFile: PeersFile
  let arrivals: PeerArrivals
  private let signals: SignalReader
  /// Locked as long as the server lives.
  private let directory: DataDirectory
  let encryption: Encryption?
  /// That this node was removed is on record.
  private var saidRemoved = false
  var effects = NodeEffects()
  private var events: [NodeEvent] = []
  private var now: Instant
  private var phase = Phase.opening
  /// Until then a turn that had work of clients is likely to be followed by another: the loop polls before it sleeps.
  private var busyUntil = Instant.zero
  private static let busyTime = Nanoseconds.milliseconds(1)
  /// When something happened to so many shards, that leaves at once: the followers, and the disk, have it while this node goes on with
  /// the rest of what arrived. With fewer the log is written more often than for one table, with more the rate falls (`fsbench tables`).
  private static let turnReplicasMax = 144
  let startedAt: Instant
  private(set) var memoryBudget: MemoryBudget
  private var measuresAt = Instant.zero
  private var rest = RestWatch()
  var turns: UInt64 = 0
  private(set) var checkpoints = CheckpointTimes()

  private enum Phase: Equatable {
    /// The log's start block is on its way.
    case opening
    case serving
    /// SIGTERM came: hands over, answers what it has.
    case draining(until: Instant)
    /// Nothing waits any more: the log is sealed.
    case closing(until: Instant)
    /// Goodbyes are on their way.
    case leaving(until: Instant)
    case stopped
  }

  init(_ parts: ServerParts) {
    configuration = parts.configuration
    memoryBudget = MemoryBudget(parts.configuration)
    ring = parts.ring
    log = parts.log
    node = parts.node
    memory = parts.memory
    inbox = parts.inbox
    clients = parts.clients
    links = parts.links
    logFiles = parts.logFiles
    pageFile = parts.pageFile
    peersFile = PeersFile(path: parts.directory.peersPath, ring: parts.ring)
    arrivals = parts.arrivals
    signals = parts.signals
    directory = parts.directory
    encryption = parts.encryption
    now = parts.ring.now()
    startedAt = now
    clients.metrics = { [unowned self] in self.metricsText() }
    guard configuration.faults else { return }
    clients.faults = InjectedFaults()
    ring.faults = clients.faults
  }

  /// Runs until a signal ends it; the exit code.
  package func run() throws(StartRefusal) -> Int32 {
    signals.read(ring)
    turn()
    while phase != .stopped {
      let polling = now < busyUntil ? configuration.busyPoll : .zero
      let completions = ring.wait(until: inbox.isEmpty ? nextDeadline : .zero, polling: polling)
      now = ring.now()
      clients.beginTurn(now)
      for completion in completions {
        complete(completion)
        takeEvents()
        if node.touchedReplicas >= Self.turnReplicasMax {
          endTurn()
          ring.submit()
        }
      }
      turn()
      if phase == .opening, node.isOpen { try beginServing() }
      if phase == .opening, let failure = node.failure {
        throw StartRefusal("the node does not start: \(failure.text)")
      }
    }
    log.info("stopped")
    return 0
  }

  private var nextDeadline: Instant {
    var earliest = min(node.nextDeadline, clients.nextDeadline, memory.preparesAt)
    if phase != .opening { earliest = min(earliest, links.nextDeadline) }
    switch phase {
    case .draining(let until), .closing(let until), .leaving(let until): return min(earliest, until)
    default: return earliest
    }
  }

  private func turn() {
    if phase != .opening { links.tick(now) }
    clients.sweep()
    if node.onlyCatchesUp != memory.isInBackground { memory.isInBackground.toggle() }
    if now >= measuresAt { measureResources() }
    if now >= memory.preparesAt { memory.prepare(at: now) }
    if now >= node.nextDeadline { step(.tick) }
    takeEvents()
    endTurn()
  }

  private func takeEvents() {
    guard !inbox.isEmpty else { return }
    inbox.take(into: &events)
    for event in events { step(event) }
    events.removeAll(keepingCapacity: true)
  }

  private func endTurn() {
    turns += 1
    step(.turnEnded)
    perform()
    if node.directoryGeneration != links.generation { followDirectory() }
    goOnStopping()
    // What the followers have to make durable comes first: answers wait for it.
    links.flush()
    clients.flush()
  }

  /// Once a second, if there is a turn.
  private func measureResources() {
    measuresAt = now + .seconds(1)
    let budget = memoryBudget.bytes(pages: node.pageTableEntries)
    step(.memoryMeasured(MemoryStatus(resident: ProcessUsage.residentBytes(), budget: budget)))
    if let free = try? FileSystem.freeBytes(directory.path) { step(.fileSystemMeasured(freeBytes: free)) }
    memory.expect(node.bytesToCopy)
    let counts = node.statistics
    let work =
      counts.requests &+ counts.entriesApplied &+ counts.snapshotBytesReceived &+ counts.snapshotBytesSent
      &+ counts.checkpoints
    if rest.hasRested(work: work, at: now) { Allocator.trim() }
  }

  /// Nodes joined, moved or were removed, or this is the first turn. Before anybody is listened to, and in the turn in which
  /// the node itself takes the change up: so both always know of the same links.
  private func followDirectory() {
    let directory = node.nodeDirectory
    let peers = directory.addresses.map(\.node).filter { $0 != configuration.node }
    links.follow(directory, now)
    arrivals.follow(peers, clients)
    memoryBudget.peers = UInt64(peers.count)
    clients.answers.addresses = directory.addresses.map { ("\($0.node)", "\(configuration.scheme)://\($0.address)") }
    guard directory.isThisRemoved, !saidRemoved else { return }
    saidRemoved = true
    log.error(
      "this node was removed from the cluster: stop it, the others neither listen nor speak to it",
      metadata: ["node": "\(configuration.node)"])
  }

  func step(_ event: NodeEvent) { node.step(event, at: now, into: &effects) }

  // MARK: - Completions

  private func complete(_ completion: Completion) {
    let index = Token.index(of: completion.token)
    let result = completion.result
    switch Token.kind(of: completion.token) {
    case .receive: clients.received(index, result)
    case .send: clients.sent(index, result)
    case .accept: clients.accepted(result, isMore: completion.isMore)
    case .linkReceive: links.link(at: index).received(result, now)
    case .linkSend: links.link(at: index).sent(result, now)
    case .connect: links.link(at: index).connected(result, now)
    case .logWrite: logged(logFiles.writeCompleted(index, result, at: now))
    case .logRead: logged(logFiles.readCompleted(index, result))
    case .segment: logged(logFiles.preparationCompleted(result))
    case .pageRead: paged(pageFile.readCompleted(index, result))
    case .pageWrite: paged(pageFile.writeCompleted(index, result))
    case .superblockWrite: paged(pageFile.superblockCompleted(result))
    case .pageGrow: paged(pageFile.growCompleted(result))
    case .pageSync: paged(pageFile.synchronizeCompleted(result))
    case .pageScrub: scrubbed(pageFile.scrubCompleted(index, result))
    case .logScrub: scrubbed(logFiles.scrubCompleted(index, result))
    case .peersWrite: remembered(peersFile.writeCompleted(result))
    case .signal: signalled(result)
    case nil: preconditionFailure("a completion carries a token of ours")
    }
  }

  private func logged(_ outcome: LogFiles.Outcome) {
    switch outcome {
    case .goesOn: break
    case .event(let event): step(.journal(event))
    case .bytes(let id, let buffer, let count):
      let bytes = UnsafeRawBufferPointer(rebasing: buffer.memory.readOnly[..<count])
      node.logRead(id, bytes: bytes, at: now, into: &effects)
    }
  }

  private func paged(_ outcome: PageFile.Outcome) {
    switch outcome {
    case .goesOn: break
    case .event(let event): step(.checkpoint(event))
    case .page(let order, var frame):
      node.pageLoaded(order, in: &frame, at: now, into: &effects)
      pageFile.recycle(frame)
    case .readFailed(let order, let errno): step(.pageReadFailed(order, errno: errno))
    }
  }

  private func scrubbed(_ outcome: ScrubReads.Outcome) {
    switch outcome {
    case .goesOn: break
    case .bytes(let read, let buffer): node.scrubbed(read, bytes: buffer.memory.readOnly, at: now, into: &effects)
    case .failed(let read, let errno): step(.scrubReadFailed(read, errno: errno))
    }
  }

  private func remembered(_ outcome: Transfer.Outcome) {
    if case .failed(let errno) = outcome {
      log.warning("the file `peers` could not be written", metadata: ["reason": "\(systemText(errno))"])
    }
    if outcome != .goesOn { inbox.put(.peerMemoryWritten(isDurable: outcome == .complete)) }
  }

  // MARK: - Effects

  /// Performs what the node ordered. What fails at once goes to the inbox, for the next turn.
  private func perform() {
    if !effects.journal.isEmpty || !effects.replies.isEmpty { busyUntil = now + Self.busyTime }
    for effect in effects.journal { perform(effect) }
    for effect in effects.checkpoint { perform(effect) }
    for order in effects.pageReads { pageFile.read(order) }
    for read in effects.scrubReads { perform(read) }
    if let order = effects.peerMemory { remembered(peersFile.write(order)) }
    for (peer, payload) in effects.sends { links.link(to: peer)?.send(payload) }
    for (id, reply) in effects.replies { clients.reply(id, reply) }
    for notice in effects.notices { report(notice) }
    if let failure = effects.failed {
      log.error("the node serves no more", metadata: ["reason": "\(failure.text)"])
    }
    let drained = effects.drained
    effects.clear()
    if drained, case .draining = phase { beginClosing() }
  }

  private func perform(_ effect: JournalEffect) {
    var failure: JournalEvent?
    switch effect {
    case .remove(let file): remove(file)
    case .write(let write): failure = logFiles.write(write, node.bytes(of: write), at: now)
    case .read(let read): failure = logFiles.read(read)
    case .prepare(let order): failure = logFiles.prepare(order)
    case .persisted, .loaded, .loadFailed, .opened, .closed, .failed:
      preconditionFailure("the node keeps what the journal says to it")
    }
    if let failure { inbox.put(.journal(failure)) }
  }

  private func perform(_ read: ScrubRead) {
    switch read {
    case .page(let order): pageFile.scrub(order)
    case .log(let order):
      if let errno = logFiles.scrub(order) { inbox.put(.scrubReadFailed(read, errno: errno)) }
    }
  }

  private func remove(_ file: UInt32) {
    do throws(SystemError) { try logFiles.remove(file) } catch {
      log.warning("a free log segment could not be removed", metadata: ["reason": "\(error)"])
    }
  }

  private func perform(_ effect: CheckpointEffect) {
    switch effect {
    case .grow(let bytes): pageFile.grow(to: bytes)
    case .shrink(let bytes): shrink(to: bytes)
    case .writePage(let page, let offset): pageFile.write(page, node.bytes(of: page), at: offset)
    case .sync: pageFile.synchronize()
    case .writeSuperblock(let page, let offset): pageFile.writeSuperblock(page, node.bytes(of: page), at: offset)
    case .awaitRoom, .awaitLog, .finished, .failed:
      preconditionFailure("the node keeps what the store says to it")
    }
  }

  /// A file that stays longer than it needs to be does no harm.
  private func shrink(to bytes: UInt64) {
    do throws(SystemError) { try pageFile.shrink(to: bytes) } catch {
      log.warning("the page file could not be shortened", metadata: ["reason": "\(error)"])
    }
    inbox.put(.checkpoint(.shrunk))
  }

  private func report(_ notice: Notice) {
    switch notice {
    case .becameLeader(let shard, let term):
      log.log(level: leadership(of: shard), "leads", metadata: ["shard": "\(shard)", "term": "\(term)"])
    case .leaderChanged(let shard, let leader, let term):
      log.log(
        level: leadership(of: shard), "leader",
        metadata: ["shard": "\(shard)", "leader": "\(leader.map { "\($0)" } ?? "none")", "term": "\(term)"])
    case .steppedDown(let shard, let term):
      log.log(level: leadership(of: shard), "leads no more", metadata: ["shard": "\(shard)", "term": "\(term)"])
    case .removed(let shard, let index):
      log.info("is no member any more", metadata: ["shard": "\(shard)", "index": "\(index)"])
    case .checkpointBegan: checkpoints.began(at: now, until: ring.now())
    case .checkpointFinished(let applied, let pages):
      checkpoints.finished(at: now)
      log.info("checkpoint", metadata: ["applied": "\(applied)", "pages": "\(pages)"])
    case .checkpointFailed(let text): log.error("checkpoint failed", metadata: ["reason": "\(text)"])
    case .undecodable(let node, let text):
      log.error("a peer's payload cannot be read", metadata: ["peer": "\(node)", "reason": "\(text)"])
    case .recoveryBegan(let generation, let survivors):
      log.warning(
        "the cluster goes on without its majority",
        metadata: ["generation": "\(generation)", "survivors": "\(survivors)"])
    case .peerOutdated(let node):
      log.error("a peer runs on an old copy of its data directory and is not heard", metadata: ["peer": "\(node)"])
    case .shortage(.cap): log.warning("the log is full: writes are refused until a checkpoint has shortened it")
    case .handsOver(let shard, let node, let reason):
      log.log(
        level: reason == .mostWrites ? .info : .warning, reason.text,
        metadata: ["shard": "\(shard)", "to": "\(node)"])
    case .shortage(.pages): log.warning("the data fill disk-limit: writes are refused until rows are deleted")
    case .shortage(.disk): log.warning("the disk has no room: writes are refused until it has")
    case .shortage(nil): log.info("writes are taken again")
    case .snapshotMade(let shard, let index, let bytes):
      log.info(
        "a node lacks entries that the log no longer has: it is sent a snapshot",
        metadata: ["shard": "\(shard)", "applied": "\(index)", "bytes": "\(bytes)"])
    case .snapshotGivenUp(let shard, let index):
      log.info(
        "the snapshot is given up, another one will be made", metadata: ["shard": "\(shard)", "applied": "\(index)"])
    case .snapshotOffered(let shard, let node, let index, let bytes):
      log.info(
        "gets a snapshot",
        metadata: ["shard": "\(shard)", "from": "\(node)", "applied": "\(index)", "bytes": "\(bytes)"])
    case .snapshotInstalled(let shard, let index):
      log.info("a snapshot took the state's place", metadata: ["shard": "\(shard)", "applied": "\(index)"])
    case .snapshotRefused(let shard, let node, let text):
      log.error(
        "a snapshot is not what its sender promised and is thrown away",
        metadata: ["shard": "\(shard)", "from": "\(node)", "reason": "\(text)"])
    case .snapshotHasNoRoom(let shard, let bytes):
      log.error(
        "a shard's state does not fit on this node: make room, or raise disk-limit",
        metadata: ["shard": "\(shard)", "bytes": "\(bytes)"])
    case .keptSnapshotGivenUp(let snapshot, let owner):
      log.warning(
        "a kept snapshot is given up, since writes have no room",
        metadata: ["snapshot": "\(snapshot.rawValue)", "owner": "\(owner)"])
    case .stateDiverged(let shard, let node, let index):
      log.error(
        "a node has other rows than the majority: it gets a copy of the leader's",
        metadata: ["shard": "\(shard)", "peer": "\(node)", "index": "\(index)"])
    case .stateLost(let shard, let text):
      log.error(
        "a copy of a shard's state is damaged: the leader is asked for another",
        metadata: ["shard": "\(shard)", "damage": "\(text)"])
    case .compacted(let moves): log.info("compacted the page file", metadata: ["moves": "\(moves)"])
    case .vacated(let shard):
      log.info("the shard's rows are given up here: others have them", metadata: ["shard": "\(shard)"])
    case .split(let shard, let new): log.info("the shard is split", metadata: ["shard": "\(shard)", "new": "\(new)"])
    case .job(let id, let text): log.info("\(text)", metadata: ["job": "\(id)"])
    case .salvage(let shard, let step): log.warning(step.text, metadata: ["shard": "\(shard)"])
    case .stateRestored(let shard, let index):
      log.info("the copy of the shard's state is whole again", metadata: ["shard": "\(shard)", "applied": "\(index)"])
    case .statesDiffer(let shard, let index):
      log.error(
        "replicas have different rows, and no majority agrees: bring nodes that are away back",
        metadata: ["shard": "\(shard)", "index": "\(index)"])
    case .scrubFinished(let bytes): log.info("scrubbed: everything was read again", metadata: ["bytes": "\(bytes)"])
    case .scrubDamage(let text, let outcome): report(damage: text, outcome)
    }
  }

  /// A node may have thousands of tables, and a failover is one event.
  private func leadership(of shard: ShardID) -> Logger.Level { shard == Node.systemShard ? .info : .debug }

  private func report(damage text: String, _ outcome: ScrubOutcome) {
    let metadata: Logger.Metadata = ["damage": "\(text)"]
    switch outcome {
    case .mending: log.error("scrubbing found damage", metadata: metadata)
    case .rewritten: log.warning("damage is rewritten from memory, to another place", metadata: metadata)
    case .gone: log.info("damage is gone: nothing leads to it any more", metadata: metadata)
    case .later: log.warning("damage is left to the next pass of scrubbing: its page has moved", metadata: metadata)
    case .stateLost: log.error("scrubbing found damage: the shard's copy here is made anew", metadata: metadata)
    case .fatal: log.error("scrubbing found damage that this node cannot mend", metadata: metadata)
    }
  }

  // MARK: - Starting and stopping

  private func beginServing() throws(StartRefusal) {
    if let start = node.openedStart { try directory.noteOpened(start) }
    do throws(SystemError) {
      let address: SocketAddress
      do throws(SocketAddress.Refusal) { address = try SocketAddress(configuration.address) } catch {
        throw SystemError("bind", error.description, code: EINVAL)
      }
      clients.listen(try ListenerBox(address))
    } catch {
      throw StartRefusal(error.isAddressInUse ? "\(configuration.address) is taken\(holder())" : "\(error)")
    }
    phase = .serving
    log.info("serves", metadata: ["address": "\(configuration.address)", "node": "\(configuration.node)"])
  }

  private func holder() -> String {
    guard let port = SocketAddress.split(configuration.address).flatMap({ UInt16($0.port) }),
      let holder = PortHolder.find(port: port)
    else { return ": another process listens there" }
    return " by \(holder)"
  }

  private func signalled(_ result: Int32) {
    let number = signals.number(result)
    signals.read(ring)
    guard let number else { return }
    if number == Signals.reload { return rotateKeys() }
    switch phase {
    case .opening, .draining, .closing, .leaving:
      log.warning("stops at once", metadata: ["signal": "\(number)"])
      phase = .stopped
    case .serving:
      log.info("drains: hands over and answers what it has", metadata: ["signal": "\(number)"])
      phase = .draining(until: now + .seconds(30))
      clients.drain()
      inbox.put(.drainRequested)
    case .stopped: break
    }
  }

  private func rotateKeys() {
    guard let encryption else {
      return log.warning("a signal to change keys (SIGHUP), but nothing is encrypted: encryption-key-file is not set")
    }
    do throws(KeyRefusal) {
      try encryption.rotate()
      log.info("keys rotated", metadata: encryption.metadata)
    } catch { log.error("keys were not rotated, everything is as before", metadata: ["reason": "\(error)"]) }
  }

  private func beginClosing() {
    phase = .closing(until: now + .seconds(5))
    inbox.put(.closeRequested)
  }

  private func goOnStopping() {
    switch phase {
    case .draining(let until) where now >= until:
      log.warning("not everything was answered in 30 s", metadata: ["waiting": "\(node.waitingRequests)"])
      beginClosing()
    case .closing(let until) where (node.isClosed || node.failure != nil) && !node.isWritingPeerMemory || now >= until:
      phase = .leaving(until: now + .milliseconds(500))
      clients.finishAll()
      links.finish()
    case .leaving(let until) where clients.count == 0 || now >= until: phase = .stopped
    default: break
    }
  }
}

extension NodeEffects {
  /// Empty again, with the memory of its lists.
  mutating func clear() {
    sends.removeAll(keepingCapacity: true)
    replies.removeAll(keepingCapacity: true)
    journal.removeAll(keepingCapacity: true)
    checkpoint.removeAll(keepingCapacity: true)
    pageReads.removeAll(keepingCapacity: true)
    scrubReads.removeAll(keepingCapacity: true)
    notices.removeAll(keepingCapacity: true)
    peerMemory = nil
    failed = nil
    drained = false
  }
}

/// SIGTERM, SIGINT and SIGHUP, read through the ring.
final class SignalReader {
  private let signals: Signals
  private let buffer: UnsafeMutableRawBufferPointer

  init() throws(SystemError) {
    signals = try Signals()
    buffer = .allocate(byteCount: Signals.recordBytes, alignment: 8)
  }

  deinit { buffer.deallocate() }

  func read(_ ring: Ring) { ring.read(signals.descriptor, into: buffer, at: nil, token: Token(.signal).rawValue) }

  func number(_ result: Int32) -> Int32? {
    guard result > 0 else { return nil }
    return Signals.number(in: UnsafeRawBufferPointer(rebasing: UnsafeRawBufferPointer(buffer)[..<Int(result)]))
  }
}

extension HandOverReason {
  fileprivate var text: Logger.Message {
    switch self {
    case .noRoom: "has no room and hands over"
    case .leaving: "the shard moves off this node: it hands its leadership over"
    case .slowDisk: "the disk is slow: hands over"
    case .lostState: "its state is damaged: hands over"
    case .mostWrites: "another node leads most writes: hands the timestamps over to it"
    }
  }
}

extension SalvageStep {
  fileprivate var text: Logger.Message {
    switch self {
    case .began: "nobody has sent a whole copy of the shard: it is put together of pieces"
    case .fits, .fitsAfterReplay: "the pieces of the shard fit"
    case .doesNotFit: "the pieces of the shard do not fit here: tried again later, and by the other nodes"
    }
  }
}
