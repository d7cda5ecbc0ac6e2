// Server is the I/O layer of one lane of a node. It passes network and disk events to the node and performs the node's effects.
// It makes no decisions about data.
//
// # One turn of the event loop
//
//     ring.wait ─► completions ─► connections, links, files ─┬─► inbox ─► node.step(event) …
//         ▲                                                  └─► node.step(.journal(…)), pageLoaded(…)
//         │                                                                │ .turnEnded
//         └── one system call submits all ◄── outputs of connections and links ◄── effects: log writes, payloads, replies
//
// The clock is read once, after the completions have been collected. Effects are performed after `.turnEnded`, so input
// that arrives together produces batched output: one log write, and one record for each peer and client. A turn that
// touches many shards is flushed in parts.
//
// The cluster's own work comes first: messages from peers, disk completions and timers. Input from clients is only
// queued when it arrives (`InputScheduler`). The rest of the node's `TurnBudget` is for that input and for the SQL
// sessions that are ready. A short statement thus runs, and sends its result, in the turn that received it. Large statements run
// after the small ones, as background work.
//
// # Components
//
// `Server` is the event loop. It decides the order of a turn, and passes each completion and effect to a component.
//
// - Configuration/: settings from the file, the environment and flags. Errors include their location.
// - TestSwitches/: the environment variables with which tests add checks and change constants.
// - Boot/: startup, including io_uring, the data directory, recovery and certificates.
// - Lanes/: the threads of the other lanes, their directories, and the messages between lanes.
// - Certificates/: the TLS contexts and the token verifier, reloading, and expiry warnings.
// - Clock/: the report of a wrong wall clock, and the confirmation of a jump.
// - Encryption/: key rotation, and the destruction of old keys.
// - Memory/: the division of the memory budget, the measurement that enforces it, and the lanes' shares of the page cache.
// - Files/: the log segments and the page file. `DiskDriver` performs the node's effects on them.
// - Connections/: the table of accepted connections, their I/O, and the verification of tokens.
// - Requests/: the path of an HTTP request from its session to the node and back, row streams, watches and probes.
// - Join/: the requests of a node that joins the cluster.
// - Access/: the rule of each route, the lease on the access policy, passwords and their throttling.
// - Audit/: the node's queue of audit records.
// - Admission/: admission control, which shares memory and turns fairly between connections, and sheds load.
// - Stalls/: the detection of long turns and of delays in applying, and the measurement of the thread's CPU time.
// - HTTP/: routing of requests to operations, and rendering of replies and problems as responses.
// - GRPC/: translation of gRPC calls to and from the JSON API.
// - SQL/: the protocols through which the server uses SQL, and the requests that it passes on. ServerSQL implements them.
// - Links/: connections between nodes, and the addresses of nodes.
// - Datacenters/: the requests to and from a linked cluster, and the trust in its credentials.
// - Observability/: logging and metrics.
// - Diagnostics/: the reports that this node produces for other nodes and for `fscluster doctor`, and its recent events.
// - Traffic/: the history of the cluster's requests in the last day, and its file.
// - Check/: the routes of `fscluster check`.
// - Names/: SQL's names and keys in administrative requests and reports.
// - Profiling/: CPU profiles of the running process.
// - Upgrades/: the routes of the cluster version.
// - Settings/: the routes of the cluster settings.
// - Tracing/: the sampling of requests, and the export of their spans.
// - Supervision/: signals, shutdown, exhausted limits, quorum loss, and notifications for the service manager.
// - Changes/: the routes and the output of change feeds.
// - ClientLeases/: the routes of the leases of clients.
// - Watches/: connects the watches of keys to their clients and to the other lanes, and lists them. `WatchHub`, in Node, serves them.
// - Console/: serves the files of the web console.
// - Failover/: the requests of automatic failover.
// - Backups/: the route and the metrics for the results of backups.
// - Restore/: the routes that `fscluster restore` calls.
//
// # Invariants
//
// 1. The server neither listens nor dials a peer until the log has recorded this boot (`node.isOpen`) and `boots` has
//    recorded that fact.
// 2. Memory passed to the kernel stays valid until the operation's completion has been handled.
// 3. Only this thread calls the node, and never while its effects are being performed.
// 4. After a disk fault the process stays up. It still serves status, and `/readyz` returns 503 with the reason.
//
// # Limitations
//
// Peer names are resolved on other threads, and only while a link is down. A host name
// in `listen` is resolved once, at startup, and only its first address is used. A removed node logs an error and keeps
// running, and the other nodes ignore it.

import FSNode
import FSPrimitives
import FSRing
import FSSchema
import FSTransport
import FSVolume
import Logging

/// One lane of a running node, and its event loop. Lane 0 also does the work that concerns the whole process.
package final class Server {
  private let configuration: ServerConfiguration
  let ring: Ring
  private let log: Logger
  let lanes: Lanes
  let node: Node
  private let budget: TurnBudget
  private let memory: ResidentMemory
  let cacheSharing: CacheSharing
  let inbox: Inbox
  package let clients: Clients
  let links: LinkTable
  private let publisher: AddressPublisher
  /// Nil in all lanes but lane 0.
  let process: ProcessControl?
  /// Why another lane has failed to start.
  var startupError: StartupError?
  private let files: DiskDriver
  private let responder: Responder
  package let sql: LaneSQL
  /// Nil unless the setting `otlp-endpoint` is given.
  private let tracing: Tracing?
  /// Nil unless the setting `faults` is on.
  let faults: InjectedFaults?
  private let diskSpace: DiskSpace
  let reporter: DiagnosticReporter
  /// Nil in all lanes but lane 0.
  private let traffic: TrafficRecorder?
  /// Holds the directory's lock for the lifetime of the server.
  private let directory: DataDirectory
  private let encryption: Encryption?
  let keys: KeyRotator
  let certificates: Certificates
  let diagnostics: Diagnostics
  private let stalls: StallMonitor
  private let remoteSites: RemoteSites
  private var effects = NodeEffects()
  private var events: [NodeEvent] = []
  private var now: Instant
  /// The time in this turn for the input and the small statements of clients. Nil until it has begun.
  private var clientPeriod: (middle: Instant, end: Instant)?
  let lifecycle: Lifecycle
  private var phase: Lifecycle.Phase { lifecycle.phase }
  /// Until this time the loop polls before it sleeps, because a turn with client work is usually followed by another.
  private var busyUntil = Instant.zero
  private static let busyTime = Nanoseconds.milliseconds(1)
  /// A turn is flushed early once it has touched this many replicas, so that the followers and the disk can work while
  /// this node processes the remaining input. A lower value writes the log more often than a single table would; a
  /// higher one reduces throughput (`fsbench tables`).
  private static let turnReplicasMax = 144
  private let startedAt: Instant
  private var memoryMonitor: MemoryMonitor
  private var nextMeasurement = Instant.zero
  private var idleDetector = IdleDetector()
  private var utilizationMeter = UtilizationMeter()
  private var hugePagePolicy = HugePagePolicy()
  private let hugePages = HugePages()
  private var turns: UInt64 = 0
  private var notices: NoticeLog
  private let health: HealthMonitor

  init(_ parts: ServerParts) {
    configuration = parts.configuration
    memoryMonitor = MemoryMonitor(MemoryBudget(parts.configuration, lanes: parts.lanes.count))
    ring = parts.ring
    log = parts.log
    lanes = parts.lanes
    notices = NoticeLog(log: parts.log, ring: parts.ring)
    node = parts.node
    budget = parts.node.budget
    memory = parts.memory
    cacheSharing = CacheSharing(cache: parts.node.pageCache, lanes: parts.lanes, inbox: parts.inbox, ring: parts.ring)
    inbox = parts.inbox
    clients = parts.clients
    links = parts.links
    lifecycle = Lifecycle(
      node: parts.node, inbox: parts.inbox, clients: parts.clients, sql: parts.sql.sessions, links: parts.links,
      lanes: parts.lanes, log: parts.log)
    publisher = AddressPublisher(
      address: parts.configuration.advertise, node: parts.node, inbox: parts.inbox, log: parts.log)
    files = parts.files
    responder = parts.responder
    sql = parts.sql
    tracing = parts.tracing
    faults = parts.faults
    diskSpace = DiskSpace(directory: parts.directory, node: parts.node, laneCount: parts.lanes.count)
    traffic =
      parts.lanes.isFirst
      ? TrafficRecorder(
        parts.configuration, node: parts.node, inbox: parts.inbox, lanes: parts.lanes, sql: parts.sql.reports,
        log: parts.log.recording(.disk)) : nil
    reporter = DiagnosticReporter(
      node: parts.node, inbox: parts.inbox, lanes: parts.lanes, sql: parts.sql.reports, clients: parts.clients,
      traffic: traffic)
    directory = parts.directory
    encryption = parts.encryption
    keys = KeyRotator(
      parts.encryption, auditQueue: parts.lanes.isFirst ? parts.lanes.group.auditQueue : nil, node: parts.node,
      ring: parts.ring, log: parts.log)
    certificates = parts.certificates
    stalls = StallMonitor(ring: parts.ring, log: parts.log.recording(.stall))
    diagnostics = Diagnostics(
      parts.configuration, node: parts.node, ring: parts.ring, logFiles: files.logFiles,
      certificates: parts.certificates, stalls: stalls, diskSpace: diskSpace, passwords: parts.clients.access.passwords)
    remoteSites = RemoteSites(
      configuration: configuration, ring: ring, node: node, lanes: lanes, trust: clients.trust,
      certificates: certificates, faults: faults, log: log)
    health = HealthMonitor(node: node, lanes: lanes, clients: clients, links: links, lifecycle: lifecycle, log: log)
    process = parts.process.map { [lifecycle, health] in
      ProcessControl(
        parts: $0, configuration: parts.configuration, ring: parts.ring, lanes: parts.lanes, clients: parts.clients,
        certificates: parts.certificates, lifecycle: lifecycle, health: health, log: parts.log)
    }
    now = parts.ring.now()
    startedAt = now
    lanes.server = self
    if let faults { ring.faults = faults }
  }

  /// Runs until a signal stops the node, and returns the exit code.
  package func run() throws(StartupError) -> Int32 {
    process?.pollSignals()
    stalls.start()
    defer { stalls.stop() }
    stalls.beginTurn(at: ring.now(), due: .never)
    turn()
    while phase != .stopped {
      let polling = now < busyUntil ? configuration.busyPoll : .zero
      let hasFibers = sql.work.hasReadyFibers || sql.work.hasBackgroundFibers
      var due = inbox.isEmpty && !clients.hasQueuedInput && !hasFibers ? nextDeadline : .zero
      if due > now, !lanes.beginSleep() { due = .zero }
      stalls.endTurn()
      let completions = ring.wait(until: due, polling: polling)
      now = ring.now()
      stalls.beginTurn(at: now, due: due)
      budget.beginTurn(at: now)
      clientPeriod = nil
      clients.beginTurn(now)
      sql.work.now = now
      if now >= sql.work.nextDeadline { sql.sessions.wakeDue() }
      if lanes.endSleep() { takeMessagesOfLanes() }
      for completion in completions {
        if let kind = Token.kind(of: completion.token) { stalls.enter(.completion(kind)) }
        complete(completion)
        takeEventsAndFlushIfLarge()
      }
      turn()
      if phase == .opening, node.isOpen { try beginServing() }
      if phase == .opening, let failure = node.failure {
        throw StartupError("the node failed to start: \(failure.text)")
      }
      if let startupError { throw startupError }
    }
    sql.sessions.stopWorkers()
    tracing?.exporter.stop()
    guard let process else { return 0 }
    process.waitForOtherLanes()
    sql.reports.logSlowStatements()
    log.info("stopped")
    return 0
  }

  private var nextDeadline: Instant {
    if hasNodeWork { return .zero }
    var earliest = min(node.nextDeadline, clients.nextDeadline, memory.preparesAt)
    earliest = min(earliest, sql.work.nextDeadline)
    // An idle node must still notice changed certificate files. The delay lets the check share a turn with other work.
    earliest = min(earliest, nextMeasurement + .seconds(1))
    if let serviceManager = process?.serviceManager { earliest = min(earliest, serviceManager.nextDeadline) }
    if phase != .opening { earliest = min(earliest, links.nextDeadline, publisher.nextDeadline) }
    return min(earliest, lifecycle.nextDeadline)
  }

  private func takeMessagesOfLanes() {
    stalls.enter(.completion(.lanes))
    lanes.receive()
    takeEventsAndFlushIfLarge()
  }

  private func turn() {
    stalls.enter(.phase(.housekeeping))
    if phase != .opening { links.tick(now) }
    if now >= publisher.nextDeadline { publisher.tick(now) }
    clients.sweep()
    if node.isOnlyCatchingUp != memory.isInBackground { memory.isInBackground.toggle() }
    monitorMemory()
    if now >= nextMeasurement { measureResources() }
    if let serviceManager = process?.serviceManager, now >= serviceManager.nextDeadline {
      serviceManager.tick(at: now, isAlive: lanes.hung == nil)
    }
    if now >= memory.preparesAt { memory.prepare(at: now) }
    if phase != .opening { cacheSharing.update(at: now) }
    if node.isTickDue(at: now) {
      stalls.enter(.phase(.timers))
      step(.tick)
    }
    if !inbox.isEmpty {
      stalls.enter(.phase(.queuedEvents))
      takeEvents()
    }
    serve(.clientInput, while: clients.hasQueuedInput) { _ in clients.handleQueuedInput() }
    runSessions()
    if sql.work.hasBackgroundFibers { runLargeStatements() }
    let hasBacklog = sql.work.hasReadyFibers
    endTurn()
    // The end of the turn has delivered the node's replies. Sessions that waited for them need not wait for the next turn.
    guard !hasBacklog, sql.work.hasReadyFibers else { return }
    runSessions()
    endTurn()
  }

  /// Each slice gets the current time, because its direct reads check leases.
  private func runSessions() {
    serve(.sqlSessions, while: sql.work.hasReadyFibers) { time in
      node.runLocalSessions(at: time, into: &effects) { sql.sessions.runNext(at: time) }
      busyUntil = time + Self.busyTime
    }
  }

  /// Runs slices of large statements for as long as the budget admits them, and charges each with its time.
  @inline(never) private func runLargeStatements() {
    var time = stalls.enter(.phase(.sqlSessions))
    budget.noteElapsed(time - now)
    while sql.work.hasBackgroundFibers, budget.admits(.statements) {
      budget.beginStep()
      node.runLocalSessions(at: time, into: &effects) { sql.sessions.runNextInBackground(at: time) }
      let end = stalls.enter(.phase(.sqlSessions))
      budget.endStep(after: end - time)
      time = end
      busyUntil = time + Self.busyTime
      takeEventsAndFlushIfLarge()
    }
  }

  /// Handles queued client work until none is left or this turn's time for it is over. Input leaves half of that time to the sessions
  /// that are ready. It always handles at least one item, and passes the time at which it begins.
  @inline(__always)
  private func serve(
    _ phase: LoopActivity.Phase, while hasWork: @autoclosure () -> Bool, _ handleNext: (Instant) -> Void
  ) {
    guard hasWork() else { return }
    let start = stalls.enter(.phase(phase))
    let period = clientPeriod ?? beginClientPeriod(at: start)
    var time = start
    repeat {
      handleNext(time)
      takeEventsAndFlushIfLarge()
      guard hasWork() else { break }
      time = stalls.enter(.phase(phase))
    } while time < (phase == .clientInput && sql.work.hasReadyFibers ? period.middle : period.end)
    budget.noteClientTime(time - start)
  }

  private func beginClientPeriod(at start: Instant) -> (middle: Instant, end: Instant) {
    let end = budget.clientDeadline(turnBeganAt: now, now: start)
    let period = (middle: start + Nanoseconds((end - start).rawValue / 2), end: end)
    clientPeriod = period
    return period
  }

  private func takeEventsAndFlushIfLarge() {
    takeEvents()
    // These calls then run in this turn, and their replies need no second end of the node's turn.
    if !effects.sqlTableRequests.isEmpty { passTableCalls() }
    guard node.touchedReplicas >= Self.turnReplicasMax else { return }
    endTurn()
    ring.submit()
  }

  private func passTableCalls() {
    for (id, request) in effects.sqlTableRequests { clients.tableCalls.run(request, id: id) }
    effects.sqlTableRequests.removeAll(keepingCapacity: true)
  }

  private func takeEvents() {
    guard !inbox.isEmpty else { return }
    inbox.take(into: &events)
    for event in events { step(event) }
    events.removeAll(keepingCapacity: true)
  }

  private func endTurn() {
    turns += 1
    if lanes.count > 1 { sql.sessions.updateDirectoryOfGuests() }
    if hasNodeWork { endNodeTurn() }
    lifecycle.advance(isQuorumLost: health.isQuorumLost, at: now)
    stalls.enter(.phase(.output))
    // Flush the links first, because responses wait for the followers to persist these entries.
    links.flush()
    clients.flush()
    guard lanes.count > 1 else { return }
    lanes.wakeReceivers()
    publishConnections()
  }

  /// False in a turn that has only served reads and locks of sessions, whose cost would otherwise be mostly the turn's.
  private var hasNodeWork: Bool { node.needsTurn || effects.hasAny() }

  private func endNodeTurn() {
    budget.noteElapsed(stalls.enter(.phase(.endOfTurn)) - now)
    step(.turnEnded)
    if effects.hasAny() {
      stalls.enter(.phase(.effects))
      perform()
    }
    if node.directoryGeneration != links.generation { followDirectory() }
    if node.linkEpoch != remoteSites.linkEpoch {
      remoteSites.followLink()
      health.reviewSessions(at: now)
    }
    clients.arrivals.reviewUnaccepted()
    clients.followNode()
  }

  func publishConnections() {
    lanes.publish(
      connections: clients.connections.clientCount, bytes: clients.connections.clientBytes,
      isServing: phase == .serving && node.isMember, isReady: node.isReady, policyReadAt: clients.access.lease.readAt)
  }

  /// Receives the hello of a lane 0 when its connection becomes the current one, and when the node accepts its data directory.
  func greeted(by hello: Hello, isAccepted: Bool) {
    links.greeted(by: hello, isAccepted: isAccepted, now)
    if lanes.isFirst, isAccepted { publisher.greeted(by: hello, now) }
  }

  /// For tests that run several servers in one process, whose size then says nothing about any one of them.
  package func ignoreMemoryUse() { lanes.runInAll { $0.memoryMonitor.isEnforced = false } }

  private func monitorMemory() {
    let traffic = clients.counters.bytesReceived &+ clients.counters.bytesSent
    guard memoryMonitor.isDue(at: now, traffic: traffic) else { return }
    memoryMonitor.update(at: now, traffic: traffic, measure: ProcessUsage.residentBytes, trim: Allocator.trim)
    clients.admission.isMemoryLow = memoryMonitor.isLow
  }

  /// Reports memory and disk usage, and the problems that only the server sees, to the node. Runs once a second.
  private func measureResources() {
    nextMeasurement = now + .seconds(1)
    step(.memoryMeasured(MemoryStatus(resident: memoryMonitor.resident, budget: memoryMonitor.budget.total)))
    step(.diskMeasured(pendingWrite: files.logFiles.pendingWriteTime(at: now)))
    if let free = diskSpace.freeBytes { step(.fileSystemMeasured(freeBytes: free)) }
    if let percent = utilizationMeter.measure(at: now, cpuTime: threadCPUTime(), polled: ring.polled) {
      step(.utilizationMeasured(percent: percent))
      if lanes.count > 1 { clients.sql.moveSessions(utilizationPercent: percent, at: now) }
      let heapBytes = hugePagePolicy.heapBytesToCollapse(
        at: now, utilizationPercent: percent, headroom: memoryMonitor.headroom, lanes: lanes.count)
      if let heapBytes { hugePages.collapseCodeAndHeap(heapBytesMax: heapBytes) }
    }
    readWallClock()
    keys.maintain()
    health.checkOtherLanes(at: now)
    clients.sql.releaseIdleWorkers()
    clients.access.refreshRoles(at: now)
    clients.admission.noteSecond()
    sql.sessions.releaseUnused(at: now)
    if phase != .opening {
      clients.access.auditor.tick(
        at: now, isFirstLane: lanes.isFirst, isWritable: node.isReady && !node.rejectsClientWrites)
    }
    health.observe(at: now)
    if phase != .opening { process?.reportStatus() }
    let reached = health.limitMonitor.problems
    let problems = lanes.isFirst ? links.problems + reached + memoryMonitor.problems : reached
    step(.problemsObserved((lanes.isFirst ? certificates.problems : []) + problems))
    diagnostics.observe(problems: problems)
    diagnostics.observeApplyDelays(at: now, log: log.recording(.stall))
    if lanes.isFirst { maintainProcess() }
    memory.expect(node.bytesToCopy)
    let counts = node.statistics
    let work =
      counts.requests &+ counts.entriesApplied &+ counts.snapshotBytesReceived &+ counts.snapshotBytesSent
      &+ counts.checkpoints
    if idleDetector.hasBeenIdle(work: work, at: now) { Allocator.trim() }
  }

  /// The node takes the reading for that at the start of the turn. If it were later, a long turn would put the cluster's time ahead.
  private func readWallClock() {
    let nanoseconds = wallTime()
    let elapsed = max(bootTime(), now) - now
    step(.wallClockRead(DateTime(microseconds: Int64(nanoseconds / 1_000) - Int64(elapsed.rawValue / 1_000))))
  }

  /// Does the periodic work that concerns all lanes.
  private func maintainProcess() {
    certificates.check()
    sql.reports.logSlowStatements()
    if phase == .serving {
      sql.sessions.startBackgroundWork(at: now)
      traffic?.tick(at: now)
    }
    if case let loads = sql.sessions.measureClientLoad(), !loads.isEmpty { step(.clientLoadMeasured(loads)) }
    try? lanes.gather({ ($0.diagnostics.totals($0.clients.counters), $0.node.lockWaiters) }) { [unowned self] in
      diagnostics.observe($0, at: now)
    }
  }

  /// Applies the node directory in the first turn and whenever nodes join, move or are removed. This happens before the
  /// server listens, and in the same turn in which the node applies the change, so both always agree on the links.
  /// A node whose data directory has been rejected has no peers.
  private func followDirectory() {
    let directory = node.nodeDirectory
    let peers = node.isRejected ? [] : directory.addresses.map(\.node).filter { $0 != configuration.node }
    let reason = node.isRejected ? "this node's data directory was rejected" : "the peer was removed from the cluster"
    links.follow(peers, of: node, reason: reason, now)
    clients.arrivals.follow(peers, reason: reason)
    responder.addresses = directory.addresses.map { ("\($0.node)", "\(configuration.scheme)://\($0.address)") }
    guard lanes.isFirst else { return }
    publisher.check(at: now)
    lanes.runInOthers { $0.inbox.put(.directoryChanged(directory)) }
    if directory.isSelfRemoved { health.noteRemoval(of: configuration.node) }
  }

  func step(_ event: NodeEvent) { node.step(event, at: now, into: &effects) }

  // MARK: - Completions

  private func complete(_ completion: Completion) {
    let index = Token.index(of: completion.token)
    let result = completion.result
    switch Token.kind(of: completion.token) {
    case .receive: clients.received(index, completion)
    case .send: clients.sent(index, result)
    case .accept: clients.accepted(result)
    case .linkReceive: links.link(at: index).received(result, now)
    case .linkSend: links.link(at: index).sent(result, now)
    case .connect: links.link(at: index).connected(result, now)
    case .lookup: links.lookupsFinished(result, now)
    case .logWrite, .logRead, .segment, .pageGrow, .manifest, .pageRead, .pageWrite, .superblockWrite, .pageSync,
      .pageScrub, .logScrub, .peersWrite:
      files.complete(completion, at: now, into: &effects)
    case .certificates: handleCertificateTask(certificates.taskFinished(result))
    case .failover: for event in remoteSites.failoverCompleted(result) { step(event) }
    case .datacenter: for event in remoteSites.linkCompleted(result) { step(event) }
    case .profile:
      if let done = diagnostics.profiler.taskFinished(result) { lanes.respond(done.reply, to: done.request) }
    case .sessions: sql.sessions.workersCompleted(result, at: now)
    case .lanes: lanes.woken(result)
    case .signal: process?.handleSignal(result, at: now)
    case nil: preconditionFailure("a completion carries a known token")
    }
  }

  private func handleCertificateTask(_ task: Certificates.Effects) {
    if let finished = task.reply { lanes.respond(finished.reply, to: finished.request) }
    if let credentials = task.credentials {
      install(credentials)
      lanes.runInOthers { [files = credentials.files] in $0.certificates.follow(files).map($0.install) }
    }
    if task.hasFinishedReloading { process?.reloadFinished() }
  }

  private func install(_ credentials: NodeCredentials) {
    clients.trust.install(credentials)
    if let context = credentials.client { links.install(context, now) }
  }

  // MARK: - Effects

  /// Performs the node's effects. Immediate failures go to the inbox for the next turn.
  private func perform() {
    if !effects.journal.isEmpty || !effects.replies.isEmpty { busyUntil = now + Self.busyTime }
    for effect in effects.journal { files.perform(effect, at: now) }
    for effect in effects.checkpoint { files.perform(effect) }
    for request in effects.pageReads { files.pageFile.read(request) }
    for read in effects.scrubReads { files.perform(read) }
    if let request = effects.peerMemory { files.perform(request) }
    for (peer, payload) in effects.sends { links.link(to: peer.host)?.send(payload, to: peer.lane) }
    for (peer, payload) in effects.directReplies { clients.arrivals.replyDirectly(payload, to: peer) }
    for batch in effects.laneSends { lanes.send(batch) }
    for send in effects.linkSends { remoteSites.perform(send) }
    if !effects.failoverSends.isEmpty { effects.failoverSends.forEach(remoteSites.perform) }
    if publisher.awaitsReply { publisher.takeReply(from: &effects.replies, now) }
    if let traffic, traffic.awaitsReply { traffic.takeReply(from: &effects.replies) }
    if clients.keyWatches.hub.awaitsReplies, clients.keyWatches.takeReplies(from: &effects.replies) {
      clients.keyWatches.serve()
    }
    // A reply removes its pending request, from which a call that has expired in this turn still has to get its user.
    if !effects.sqlTableRequests.isEmpty { passTableCalls() }
    for (id, reply) in effects.replies { clients.reply(id, reply) }
    for (id, reply) in effects.sessionReplies { sql.sessions.deliver(reply, to: id) }
    for query in effects.diagnosticQueries { reporter.answer(query) }
    if !effects.spans.isEmpty { tracing?.export(ofTurn: effects.spans, namedBy: sql.names) }
    for notice in effects.notices { report(notice) }
    if let failure = effects.failed {
      lanes.runInOthers { $0.inbox.put(.siblingFailed(failure)) }
      if lanes.isFirst { log.error("the node has failed and stopped serving", metadata: ["reason": "\(failure.text)"]) }
      if node.isRejected { followDirectory() }
    }
    let drained = effects.drained
    effects.clear()
    if drained { lifecycle.nodeDrained() }
  }

  private func report(_ notice: Notice) {
    switch notice {
    case .lanesInUse(let count):
      do throws(SystemError) { try LaneDirectories.record(count, in: configuration.data) } catch {
        return log.error("could not update the `lanes` file", metadata: ["reason": "\(error)"])
      }
    case .advisoryLocksLost(let sessions): sql.sessions.terminate(sessions)
    case .electionsFailing: lanes.runInOthers { $0.inbox.put(.siblingSawElectionsFail) }
    // Lane 0 reports these too.
    case .leaderChanged(Node.systemShard, _, _), .clusterVersionRaised, .settingChanged, .recoveryBegan:
      guard lanes.isFirst else { return }
    default: break
    }
    notices.report(notice, at: now)
  }

  // MARK: - Metrics

  /// Returns this lane's metrics. Those of the whole process come from lane 0.
  func metrics() -> Exposition {
    let nodeMetrics = NodeMetrics(node: node, auditQueue: lanes.group.auditQueue)
    let healthMetrics = HealthMetrics(
      host: configuration.node, node: node, links: links, diskSpace: diskSpace,
      undecidedDivergences: notices.undecidedDivergences, now: ring.now())
    let storage = StorageMetrics(
      node: node, lane: lanes.own, logFiles: files.logFiles, pageFile: files.pageFile, encryption: encryption,
      keys: keys,
      checkpoints: notices.checkpoints, startedAt: startedAt)
    let network = NetworkMetrics(clients: clients, links: links, limitMonitor: health.limitMonitor)
    let process = ProcessMetrics(
      node: node, ring: ring, lanes: lanes, budget: memoryMonitor.budget, clientCount: clients.connections.clientCount,
      turns: turns, startedAt: startedAt)
    var page = Exposition()
    nodeMetrics.addNode(&page)
    sql.reports.addLaneMetrics(to: &page)
    nodeMetrics.addTransactions(&page)
    nodeMetrics.addClientLeases(&page)
    nodeMetrics.addDatacenters(&page)
    let replicas = node.ownStatus().replicas.filter { lanes.isFirst || $0.shard != Node.systemShard }
    healthMetrics.addHealth(&page, replicas: replicas)
    nodeMetrics.addReplica(&page, replicas: replicas)
    storage.addStorage(&page)
    cacheSharing.addMetrics(to: &page)
    network.addEdge(&page)
    clients.scheduler.addMetrics(to: &page, sessionDelays: sql.reports.sessionDelays)
    stalls.addMetrics(to: &page, lane: lanes.own)
    diagnostics.applyDelays.addMetrics(to: &page)
    network.addLinks(&page)
    process.addLoop(&page)
    if lanes.isFirst {
      nodeMetrics.addAudit(&page)
      ClockReport(node: node).addMetrics(to: &page)
      sql.reports.addProcessMetrics(to: &page)
      VersionMetrics(node: node).addVersions(&page)
      BackupResultMetrics(catalog: node.catalog, now: node.wallTime).add(to: &page)
      process.addProcess(&page)
      certificates.addMetrics(to: &page)
    }
    tracing?.addMetrics(to: &page, droppedByNode: node.droppedSpans)
    if let faults {
      page.counter("faults_injected_total", "Faults injected (setting faults).", faults.injected)
    }
    return page
  }

  // MARK: - Starting

  private func beginServing() throws(StartupError) {
    stalls.enter(.phase(.housekeeping))
    if let start = node.openedStart { try directory.noteOpened(start) }
    lanes.open(as: configuration.node)
    lifecycle.beginServing()
    try process?.listen()
  }
}
