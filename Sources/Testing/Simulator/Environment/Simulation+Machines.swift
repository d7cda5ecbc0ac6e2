import FSAPI
import FSEncoding
import FSJournal
import FSNode
import FSPrimitives
import FSRaft
import FSSchema
import FSStore

// Drives the nodes: delivers events, runs turns and performs effects.

extension Simulation {
  /// Delivers one event to a node. Its effects are performed at the end of the turn.
  func stepNode(_ machine: Machine, _ event: NodeEvent) {
    guard let node = machine.node else { return }
    node.step(event, at: machine.clock(now), into: &machine.effects)
    observe(machine)
    scheduleTurn(machine)
  }

  func scheduleTurn(_ machine: Machine) {
    guard !machine.isTurnScheduled else { return }
    (machine.isTurnScheduled, machine.turnBeganAt) = (true, now)
    let length = Nanoseconds.microseconds(10 + random.below(traits.turnMicrosecondsMax))
    queue.add(.turnEnd(machine.index, generation: machine.generation), at: now + length)
  }

  func isPaused(_ machine: Machine) -> Bool { machine.pausedUntil > now }

  func tick(_ machine: Machine, _ generation: UInt64) {
    guard machine.generation == generation, let node = machine.node else { return }
    if isPaused(machine) { return queue.add(.tick(machine.index, generation: generation), at: machine.pausedUntil) }
    machine.tickAt = .never
    if node.nextDeadline <= machine.clock(now) { stepNode(machine, .tick) }
    scheduleTick(machine)
  }

  /// Schedules the next tick, unless a turn is in progress. The end of the turn calls this again.
  func scheduleTick(_ machine: Machine) {
    guard let node = machine.node, !machine.isTurnScheduled else { return }
    let wanted = max(machine.world(node.nextDeadline), now + .microseconds(1))
    guard wanted != .never, wanted < machine.tickAt else { return }
    machine.tickAt = wanted
    queue.add(.tick(machine.index, generation: machine.generation), at: wanted)
  }

  func endTurn(_ machine: Machine, _ generation: UInt64) {
    guard machine.generation == generation, let node = machine.node else { return }
    if isPaused(machine) { return queue.add(.turnEnd(machine.index, generation: generation), at: machine.pausedUntil) }
    machine.isTurnScheduled = false
    if traits.hasMinimalLoadThresholds || traits.hasGatheringClients { measureLoadWhenDue(of: machine, node) }
    if machines[machine.host].cacheResizer?.resize(node.pageCache, isHealing: isHealing) == true {
      counters.count(.cacheResized)
      node.step(.cacheResized, at: machine.clock(now), into: &machine.effects)
    }
    if node.needsTurn { node.step(.turnEnded, at: machine.clock(now), into: &machine.effects) }
    if let excess = machine.turnWork.excess(of: node) {
      fail("the work of a turn is limited", "\(machine.id) \(excess)")
    }
    machine.turnWork.beginTurn(of: node)
    var effects = NodeEffects()
    swap(&effects, &machine.effects)
    noteOpened(machine, node.openedStart)
    perform(effects, of: machine)
    node.checkInvariants(walkingLog: isWalkDue(machine, node))
    observe(machine, isTurnOver: true)
    bystander?.observe(machine, node)
    shareDirectory(of: machine)
    checkDiskLoan(of: machine, node)
    timeoutOperator?.checkLeases(of: machine, node)
    continueStopping(machine, drained: effects.drained)
    scheduleTick(machine)
  }

  /// Does what a server and `fscluster top` do periodically: reports its clients and the lane's CPU use, and reads the busiest keys.
  /// The machines take turns at being saturated, so that others have spare capacity.
  private func measureLoadWhenDue(of machine: Machine, _ node: Node) {
    guard node.isOpen, now >= machine.loadMeasurementAt else { return }
    machine.loadMeasurementAt = now + .milliseconds(200)
    if case let loads = clientLoads(at: machine, node.catalog), !loads.isEmpty {
      node.step(.clientLoadMeasured(loads), at: machine.clock(now), into: &machine.effects)
    }
    guard traits.hasMinimalLoadThresholds else { return }
    let isSaturated = (Int(now.nanoseconds / Nanoseconds.seconds(4).rawValue) + machine.index) % 3 == 0
    node.step(.utilizationMeasured(percent: isSaturated ? 100 : 0), at: machine.clock(now), into: &machine.effects)
    var json = JSONObjectWriter()
    node.addDiagnostics(to: &json, includesKeys: true, NoSessions())
  }

  /// Returns whether to check the whole log. A log of n entries is checked every n turns, so the amortized cost is
  /// constant.
  private func isWalkDue(_ machine: Machine, _ node: Node) -> Bool {
    machine.turnsSinceWalk += 1
    guard machine.turnsSinceWalk > machine.walkLength else { return false }
    machine.turnsSinceWalk = 0
    machine.walkLength = node.shards.reduce(UInt64(node.shards.count)) { sum, shard in
      sum + (node.view(of: shard).map { $0.raft.lastIndex.rawValue - $0.raft.cacheFloor.rawValue } ?? 0)
    }
    return true
  }

  private func noticed(_ notice: Notice, by machine: Machine) {
    trace.log(now, "\(machine.id) \(notice)")
    switch notice {
    case .shortage(.some): counters.count(.writesRejected)
    case .becameLeader(let shard, _): elected(machine, in: shard)
    case .transferringLeadership(_, _, .slowDisk): counters.count(.slowLeaderTransferred)
    case .scrubDamage(let text, let outcome): damageReported(machine, text, outcome)
    case .replicaCorrupt(_, let text): replicaCorrupt(machine, text)
    case .replicaRestored(let shard, _), .replicaFilled(let shard, _):
      let record = machine.node?.catalog.shard(shard)
      counters.count(
        record?.startsEmpty == false && record?.initialVoters.contains { $0.node == machine.id } == true
          ? .splitMissed : .replicaRestored)
    case .job(let id, _): jobChanged(id, at: machine)
    case .split(let parent, let child): checkTotals(of: [parent, child], on: machine)
    case .lanesInUse(let count): recordLanes(count, of: machine)
    case .compacted: counters.count(.pageFileCompacted)
    case .reencrypted: checkReencryption(machine)
    case .becamePlaceholder: counters.count(.rowsVacated)
    case .logDiscarded:
      counters.count(.logDiscarded)
      if random.chance(1, outOf: 3) { crashSoonIfEnabled(machine, within: 20) }
    case .salvage(_, .matched): counters.count(.stateSalvaged)
    case .salvage(_, .matchedAfterReplay): counters.count(.stateReplayed)
    case .scrubFinished: checkRot(machine)
    case .snapshotMade(let shard, _, let bytes):
      counters.count(.snapshotMade)
      snapshotTimes[shard] = machine.node.map { bytes * 1_000_000_000 / $0.settings.limits.snapshotBytesPerSecond }
    case .snapshotOffered: if random.chance(1, outOf: 3) { crashSoonIfEnabled(machine, within: 400) }
    case .snapshotReuses(_, .previousRound): counters.count(.transferRound)
    case .snapshotReuses(_, .interruptedTransfer): counters.count(.transferResumed)
    case .snapshotReuses(_, .ownState): counters.count(.transferOfDifferences)
    case .snapshotInstalled: if random.chance(1, outOf: 3) { crashSoonIfEnabled(machine, within: 20) }
    case .removed: counters.count(.removalLearned)
    case .snapshotAbandoned: counters.count(.snapshotAbandoned)
    case .undecodable: counters.count(.snapshotDamaged)
    case .linkCopiesAgain: counters.count(.standbyCopiedAgain)
    case .changesEvicted: consumer?.noteEviction()
    case .advisoryLocksLost(let sessions): sql?.terminateSome(sessions)
    case .pinnedSnapshotReleased(let snapshot, _):
      counters.count(.pinnedReleased)
      pinned.removeAll { $0.snapshot == snapshot }
    case .stateDiverged(_, let node, _) where node == badMachine?.id: counters.count(.divergenceFound)
    case .stateDiverged, .statesDiffer:
      fail("equal replicas report no divergence", "\(machine.id) \(notice)")
    case .snapshotRejected(_, let from, let text):
      fail("an intact snapshot is accepted", "\(machine.id), from \(from): \(text)")
    default: break
    }
  }

  private func elected(_ machine: Machine, in shard: ShardID) {
    counters.elections += 1
    guard shard == clientShard else { return }
    failovers.leaderElected()
    if leader(of: Node.systemShard) !== machine { counters.count(.leadersDiffer) }
  }

  private static let answeredQueries: [DiagnosticRequest.Kind] = [.tableSizes, .capacity, .surveyRewrites, .usage]

  /// The sweeper and rewrites ask for the sizes and the usage of tables. As in a server, the answer has the replicas of all of the node's lanes.
  ///
  /// A query that arrives before a crash or during a pause times out.
  private func answer(diagnostic query: DiagnosticQuery, on machine: Machine) {
    let generation = machine.generation
    sql?.spawn(after: .zero) { [self] _ in
      guard machine.generation == generation, !isPaused(machine), machine.node != nil else { return }
      let numbers: [UInt32] = query.kind == .tableSizes ? DiagnosticRequest.numbers(in: query.argument) : []
      let tables = numbers.map { TableID($0) }
      var rows: [[UInt8]] = query.kind == .usage ? sql?.usageRows(for: query.argument, on: machine) ?? [] : []
      for lane in lanes(of: machine) where !isPaused(lane) {
        guard let node = lane.node, node.isOpen else { continue }
        rows += node.measure(tables)
        // The lane may now have to read a page for the next query.
        if lane !== machine { scheduleTick(lane) }
      }
      var json = JSONObjectWriter()
      json.add("rows", rows)
      stepNode(machine, .diagnosticAnswered(query, Reply(outcome: .result, body: json.finish())))
    }
  }

  private func perform(_ effects: NodeEffects, of machine: Machine) {
    for notice in effects.notices { noticed(notice, by: machine) }
    for case .steppedDown(let shard, let term) in effects.notices {
      observeLastAppends(of: machine, in: shard, term: term, effects)
    }
    for effect in effects.journal { performJournal(effect, of: machine) }
    for effect in effects.checkpoint { performCheckpoint(effect, of: machine) }
    for read in effects.pageReads { submitPageRead(read, of: machine) }
    for read in effects.scrubReads { complete(.scrubRead(read), of: machine) }
    if let write = effects.peerMemory {
      trace.feed(write.bytes, at: write.offset)
      machine.inFlight.append((Machine.peersName, write.offset, write.bytes, UInt64.max - 1))
      complete(.peersWritten(write), of: machine)
    }
    for (to, payload) in effects.sends { send(payload, from: machine, to: self.machine(named: to)) }
    for (to, payload) in effects.directReplies { cloneStarter?.replyDirectly(payload, to: to, from: machine) }
    for batch in effects.laneSends { pass(batch, from: machine) }
    if !effects.sends.isEmpty || !effects.laneSends.isEmpty { sent(machine) }
    for send in effects.failoverSends { site?.carry(send, from: machine) }
    for send in effects.linkSends { site?.carry(send, from: machine) }
    for (id, reply) in effects.replies { sendReply(reply, number: id.rawValue, from: machine) }
    for (id, reply) in effects.sessionReplies { sql?.deliver(reply, to: id) }
    for (id, request) in effects.sqlTableRequests { sql?.workers.run(request, id: id, on: machine) }
    for query in effects.diagnosticQueries where Self.answeredQueries.contains(query.kind) {
      answer(diagnostic: query, on: machine)
    }
    if let failed = effects.failed {
      trace.log(now, "\(machine.id) failed: \(failed.text)")
      counters.count(.nodeFailed)
      if machine.original == nil, machine.node?.isOutdated == true {
        fail("only an old disk copy is fenced", failed.text)
      }
      for lane in lanes(of: machine) where lane.node?.failure == nil { stepNode(lane, .siblingFailed(failed)) }
      // The operator restarts the failed node after a while.
      machine.outage = .milliseconds(500)
      queue.add(.fault(.processEnds(machine.index, generation: machine.generation)), at: now + .seconds(1))
    }
  }

  /// Crashes the machine soon. Random crashes rarely hit the most critical points.
  func crashSoonIfEnabled(_ machine: Machine, within milliseconds: UInt64) {
    guard !isHealing, traits.hasTargetedCrashes, targetedCrashesLeft > 0 else { return }
    targetedCrashesLeft -= 1
    machine.outage = .milliseconds(100 + random.below(900))
    let at = now + .microseconds(1 + random.below(milliseconds * 1000))
    queue.add(.fault(.processEnds(machine.index, generation: machine.generation)), at: at)
  }

  private func performJournal(_ effect: JournalEffect, of machine: Machine) {
    guard let node = machine.node else { return }
    switch effect {
    case .write(let write):
      let bytes = [UInt8](node.bytes(of: write))
      trace.feed(bytes, at: UInt64(write.file) << 40 | write.offset)
      machine.inFlight.append((Machine.logName(write.file), write.offset, bytes, write.id))
      logWriteSubmitted(machine)
      complete(.logWritten(id: write.id, file: write.file, offset: write.offset, bytes: bytes), of: machine)
    case .prepare(let effect):
      if !effect.isFresh { counters.count(.segmentReused) }
      machine.logWrites.removeAll { $0.file == effect.file }
      complete(.segmentPrepared(file: effect.file, bytes: effect.bytes, isFresh: effect.isFresh), of: machine)
    case .remove(let file):
      machine.disk.remove(Machine.logName(file))
      machine.logWrites.removeAll { $0.file == file }
    case .read(let read):
      counters.count(.logReadBack)
      complete(.logRead(id: read.id, file: read.file, offset: read.offset, count: read.count), of: machine)
    default: preconditionFailure("the node must consume this journal effect itself")
    }
  }

  private func submitPageRead(_ read: PageRead, of machine: Machine) {
    complete(.pageRead(read), of: machine)
  }

  /// Schedules the completion of a disk operation.
  func complete(_ completion: DiskCompletion, of machine: Machine) {
    if let end = machine.solidStateDisk?.submit(completion, at: now) {
      return queue.add(.disk(machine.index, generation: machine.generation, completion), at: end)
    }
    var latency = Nanoseconds.microseconds(30 + random.below(120))
    if machine.isDiskSlow { latency = .milliseconds(5 + random.below(250)) }
    if now < machine.diskDelay.until { latency = latency + min(machine.diskDelay.each, machine.diskDelay.until - now) }
    queue.add(.disk(machine.index, generation: machine.generation, completion), at: now + latency)
  }

  func diskCompleted(_ machine: Machine, _ generation: UInt64, _ completion: DiskCompletion) {
    guard machine.generation == generation, let node = machine.node else { return }
    if isPaused(machine) {
      return queue.add(.disk(machine.index, generation: generation, completion), at: machine.pausedUntil)
    }
    switch completion {
    case .logWritten(let id, let file, let offset, let bytes):
      logWritten(machine, id: id, file: file, offset: offset, bytes)
    case .segmentPrepared(let file, _, isFresh: true) where machine.isDiskFull:
      counters.count(.segmentAllocationFailed)
      stepNode(machine, .journal(.segmentFailed(file: file, errno: Simulation.noSpace)))
    case .segmentPrepared(let file, let bytes, let isFresh):
      if isFresh { machine.disk.install(Machine.logName(file), []) }
      machine.disk.create(Machine.logName(file), bytes: Int(bytes))
      stepNode(machine, .journal(.segmentReady(file: file)))
    case .logRead(let id, let file, let offset, let count):
      var bytes = machine.disk.view(Machine.logName(file), offset: offset, count: count)
      // Removing a file does not shorten a read in flight. The journal no longer needs what it returns.
      if bytes.isEmpty { bytes = ArraySlice(repeating: 0, count: count) }
      bytes.withUnsafeBytes { node.logRead(id, bytes: $0, at: machine.clock(now), into: &machine.effects) }
      observe(machine)
      scheduleTurn(machine)
    case .pageRead(let read):
      let bytes = machine.disk.view(Machine.pagesName, offset: read.fileOffset, count: read.count)
      bytes.withUnsafeBytes { node.pageLoaded(read, bytes: $0, at: machine.clock(now), into: &machine.effects) }
      observe(machine)
      scheduleTurn(machine)
    case .scrubRead(let read): scrubRead(machine, node, read)
    case .checkpointWrite(let write): checkpointWritten(machine, write)
    case .peersWritten(let write):
      machine.inFlight.removeAll { $0.name == Machine.peersName }
      machine.disk.write(Machine.peersName, offset: write.offset, write.bytes, durable: true)
      stepNode(machine, .peerMemoryWritten(isDurable: true))
    }
  }

  private func scrubRead(_ machine: Machine, _ node: Node, _ read: ScrubRead) {
    let (name, offset, count) =
      switch read {
      case .page(let page): (Machine.pagesName, page.fileOffset, page.count)
      case .log(let chunk): (Machine.logName(chunk.file), chunk.offset, chunk.count)
      }
    let bytes = machine.disk.view(name, offset: offset, count: count)
    // The file was removed or truncated.
    guard bytes.count == count else { return stepNode(machine, .scrubReadFailed(read, errno: 5)) }
    bytes.withUnsafeBytes { node.scrubbed(read, bytes: $0, at: machine.clock(now), into: &machine.effects) }
    observe(machine)
    scheduleTurn(machine)
  }

  /// ENOSPC.
  static let noSpace: Int32 = 28

  private func logWritten(_ machine: Machine, id: UInt64, file: UInt32, offset: UInt64, _ bytes: [UInt8]) {
    machine.inFlight.removeAll { $0.id == id }
    if machine.failsNextLogWrite {
      machine.failsNextLogWrite = false
      return stepNode(machine, .journal(.writeFailed(id, errno: 5)))
    }
    machine.disk.write(Machine.logName(file), offset: offset, bytes, durable: true)
    noteLogWrite(machine, DurableLogWrite(file: file, offset: Int(offset), count: bytes.count, id: id))
    stepNode(machine, .journal(.written(id)))
  }
}

/// The context of diagnostics on a node without a server, which knows no clients.
private struct NoSessions: WorkloadContext {
  func client(of session: SessionID) -> (processID: Int32, user: String, isIdle: Bool)? { nil }
  func target(of key: [UInt8]) -> (lock: String, object: String?) { ("row", nil) }
  func databaseName(ofGroup group: String) -> String? { nil }
  func tableNames(of keys: [[UInt8]], for session: SessionID) -> [(object: String, table: String)] { [] }
  var usage: [LimitUsage] { [] }
}
