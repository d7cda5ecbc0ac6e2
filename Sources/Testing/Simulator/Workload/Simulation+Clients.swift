import FSAPI
import FSCheckers
import FSNode
import FSPrimitives

// Runs the clients and records their observations in the history.

extension Simulation {
  /// Creates the table that all clients use, through the first node.
  func createTable(at node: Int = 0) {
    let description = Workload.description(
      of: Workload.table, replicas: traits.hasPlacement ? 3 : 5, autoSplits: traits.hasPlacement && traits.autoSplits,
      group: mainGroup)
    requestNumber += 1
    let request = ClientRequest(
      number: requestNumber, client: Client.creatorIndex, node: node,
      operation: .createTable(body: Array(description.utf8)),
      timeout: .seconds(10))
    queue.add(.requestArrives(request), at: now + .milliseconds(900))
  }

  func clientActs(_ index: Int) {
    guard index >= 0, !isHealing, clients[index].waiting == nil else { return }
    if let end = lullEnd { return queue.add(.clientActs(index), at: end + .milliseconds(random.below(300))) }
    requestNumber += 1
    let (operation, calls) = drawOperation(index)
    let parts = calls.map { key, call in
      Client.Part(
        historyID: history.invoke(client: UInt32(index), key: Workload.keyName(key), call: call), key: key, call: call)
    }
    clients[index].waiting = (requestNumber, parts)
    counters.operations += 1
    send(calls.isEmpty ? operation : withKey(operation, of: index), of: index, after: .zero)
  }

  func send(_ operation: ClientOperation, of index: Int, after pause: Nanoseconds) {
    let timeout = Nanoseconds.milliseconds(200 + clients[index].random.below(traits.isPacer(index) ? 1 : 5000))
    let node = serving(
      traits.isPacer(index) || traits.routesItself(index)
        ? clients[index].node : clients[index].chooseNode(of: machines.count), index)
    let request = ClientRequest(
      number: requestNumber, client: index, node: node, operation: operation, timeout: timeout)
    queue.add(.requestArrives(request), at: now + pause + .microseconds(30 + random.below(200)))
  }

  /// The end of the current lull, or nil if there is none. In some seeds, all clients periodically pause long enough
  /// for a group to quiesce.
  private var lullEnd: Instant? {
    guard traits.hasLulls else { return nil }
    let second = now.nanoseconds / 1_000_000_000
    return second % 8 >= 5 ? Instant(nanoseconds: (second / 8 + 1) * 8_000_000_000) : nil
  }

  func requestArrives(_ request: ClientRequest) {
    let machine = machines[request.node]
    guard machine.isUp, machine.node?.isOpen == true else {
      // Connection refused: certainly not executed.
      return finish(request.number, request.client, nil, executed: false)
    }
    if isPaused(machine) { return queue.add(.requestArrives(request), at: machine.pausedUntil) }
    if case .idempotent = request.operation { maybeLoseReply(to: request) }
    let deadline = machine.clock(now) + request.timeout
    outstanding.append((request.number, request.client, request.node, deadline))
    stepNode(
      machine,
      .requested(
        Request(
          id: RequestID(request.number), deadline: deadline, operation: scoped(request.operation),
          isDirect: traits.routesItself(request.client))))
  }

  /// Keeps SQL's sessions out of the calls whose checks concern stored tables. The tables that clients create in this way are
  /// implicit, and maintenance registers them while they are in use.
  private func scoped(_ operation: ClientOperation) -> ClientOperation {
    guard sql != nil else { return operation }
    switch operation {
    case .createTable, .feed, .snapshot: return operation.scoped(.storage)
    default: return operation
    }
  }

  func sendReply(_ reply: NodeReply, number: UInt64, from machine: Machine) {
    guard let request = outstanding.first(where: { $0.number == number }) else { return }
    outstanding.removeAll { $0.number == number }
    trace.feed(now.nanoseconds, number << 16 | UInt64(reply.outcome.rawValue))
    consumer?.note(reply)
    if reply.etag != nil { watchers?.noteReply() }
    trace.feed(reply.body, at: reply.etag?.rawValue ?? 0)
    if let problem = reply.problem { trace.feed(Array(problem.detail.utf8), at: UInt64(problem.code.rawValue)) }
    let response = ClientReply(number: number, client: request.client, reply: reply, repliedAt: machine.turnBeganAt)
    if reply.problem?.code == .overloaded { counters.count(.overloaded) }
    queue.add(.replyArrives(response), at: now + .microseconds(30 + random.below(200)))
  }

  func replyArrives(_ response: ClientReply) {
    if response.client == Client.creatorIndex { return tableCreated(response.reply) }
    if response.client == Client.probeIndex { return handleProbeReply(response.number, response.reply) }
    if response.client == Client.operatorIndex {
      return trace.log(now, "the operator receives \(response.reply.outcome) \(response.reply.problem?.detail ?? "")")
    }
    if response.client >= 0, clients[response.client].waiting?.number == response.number {
      compareFreshness(response, client: response.client)
    }
    finish(response.number, response.client, response.reply, executed: nil)
  }

  private func tableCreated(_ reply: NodeReply) {
    guard reply.outcome != .created, reply.problem?.code != .tableExists else { return }
    trace.log(now, "the table was not created yet: \(reply.problem?.detail ?? "")")
    createTable(at: members.first?.index ?? 0)
  }

  /// Handles the crash of the node that held a request.
  func connectionLost(_ number: UInt64) {
    guard let request = outstanding.first(where: { $0.number == number }) else { return }
    outstanding.removeAll { $0.number == number }
    if request.client == Client.creatorIndex { return createTable() }
    finish(number, request.client, nil, executed: nil)
  }

  /// Finishes a client's request with a reply, as certainly not executed, or with an unknown outcome.
  private func finish(_ number: UInt64, _ index: Int, _ reply: NodeReply?, executed: Bool?) {
    guard index >= 0 else {
      if index == Client.creatorIndex { createTable() }
      if index == Client.scriptedIndex { resumeScripts(number, reply) }
      return
    }
    guard let waiting = clients[index].waiting, waiting.number == number else { return }
    if traits.isSteadyClient(index) || traits.routesItself(index),
      reply == nil || reply?.problem?.retry ?? .never != .never
    {
      clients[index].node = (clients[index].node + 1) % machines.count
    }
    if reply?.problem?.code == .wrongNode,
      let leader = machines.first(where: { $0.id.description == reply?.problem?.leader })
    {
      counters.count(.redirected)
      clients[index].node = leader.index
    }
    if retries(index, reply, executed: executed) { return }
    clients[index].waiting = nil
    let isInDoubt = clients[index].keyed.take()?.isInDoubt ?? false
    if let reply {
      if let problem = reply.problem, problem.code == .internalError {
        fail("no request causes an internal error", problem.detail)
      }
      notePinned(reply)
      if clients[index].readsPair { comparePair(reply) }
      checkRepeatableRead(reply, client: index, isScan: waiting.parts.count == traits.keys)
    }
    (clients[index].snapshot, clients[index].followed, clients[index].readsPair) = (nil, nil, false)
    for (position, part) in waiting.parts.enumerated() {
      let outcome: Outcome =
        if isInDoubt {
          .unknown
        } else if let reply {
          outcomeOf(part, position: position, of: waiting.parts.count, reply)
        } else {
          executed == false || part.call == .get ? .failed : .unknown
        }
      if reply?.isReplayed != true { note(outcome, part, client: index) }
      history.finish(part.historyID, outcome)
    }
    let pause = traits.isSteadyClient(index) ? .milliseconds(clients[index].random.below(60)) : clients[index].pause()
    queue.add(.clientActs(index), at: now + pause)
  }

  private func writeAcknowledged() {
    counters.acknowledgedWrites += 1
    failovers.writeAcknowledged(at: now)
    checkOutage()
    acknowledgedAt = now
    if let fault = armedFaults.atAcknowledgement.take() { queue.add(.fault(fault), at: now) }
  }

  func checkOutage() {
    guard !isHealing, let limit = options.scenario?.outageMax, let since = acknowledgedAt, now - since > limit else {
      return
    }
    fail("writes remain available", "none was acknowledged for \((now - since).wholeMilliseconds) ms, from \(since) on")
  }

  private func note(_ outcome: Outcome, _ part: Client.Part, client: Int) {
    switch outcome {
    case .ok(.found(_, let version)): clients[client].versions[part.key] = version
    case .ok(.created(let version)), .ok(.replaced(let version)):
      clients[client].versions[part.key] = version
      if let version { freshness.acknowledged(version, of: part.key, at: now) }
      writeAcknowledged()
    case .ok(.deleted): writeAcknowledged()
    case .unknown: counters.unknownOutcomes += 1
    default: break
    }
  }
}

// MARK: Historical reads

extension Simulation {
  /// A page of a scan and its read timestamp. The page may have ended early if rows changed while the scan waited for
  /// the disk.
  struct RecordedScan {
    var snapshot: Timestamp
    var rows: ArraySlice<UInt8>
    var isWhole: Bool

    init(snapshot: Timestamp, body: [UInt8], isWhole: Bool) {
      self.snapshot = snapshot
      self.isWhole = isWhole
      let end = isWhole ? "]}" : "],\"cursor\""
      rows = Workload.firstRange(of: Array(end.utf8), in: body[...]).map { body[..<$0] } ?? body[...]
    }

    /// Returns whether two scans at the same timestamp agree on the range that both cover.
    func agrees(with other: RecordedScan) -> Bool {
      let (short, long) = rows.count <= other.rows.count ? (self, other) : (other, self)
      return long.rows.starts(with: short.rows) && (short.rows.count == long.rows.count || !short.isWhole)
    }
  }

  private static let recordedScansMax = 64

  private func scan(at snapshot: Timestamp, _ reply: NodeReply) -> RecordedScan {
    let body = traits.hasBadMemory ? Self.repaired(reply.body) : reply.body
    return RecordedScan(snapshot: snapshot, body: body, isWhole: reply.cursor == nil)
  }

  /// Records scans and checks repeated ones. A scan at a recorded timestamp must return the same rows or be too old,
  /// regardless of crashes and leader changes.
  private func checkRepeatableRead(_ reply: NodeReply, client: Int, isScan: Bool) {
    guard let timestamp = clients[client].snapshot else {
      if isScan, let snapshot = reply.snapshot { remember(scan(at: snapshot, reply)) }
      return
    }
    let isPinned = pinned.contains { $0.snapshot == timestamp && now < $0.until }
    if reply.problem?.code == .snapshotTooOld {
      if isPinned { fail("a pinned snapshot is readable", "\(timestamp)") }
      return counters.count(.snapshotTooOld)
    }
    if let problem = reply.problem {
      let isPermanent = problem.retry == .never
      if isPermanent { fail("a returned timestamp is valid for reads", "\(timestamp): \(problem.detail)") }
      return
    }
    guard let first = recordedScans.first(where: { $0.snapshot == timestamp }) else {
      return remember(scan(at: timestamp, reply))
    }
    counters.count(isPinned ? .pinnedRead : .snapshotRead)
    if !first.agrees(with: scan(at: timestamp, reply)) || reply.snapshot != timestamp {
      fail(
        "historical reads are repeatable",
        "\(timestamp): \(String(decoding: first.rows, as: UTF8.self)), later \(String(decoding: reply.body, as: UTF8.self))"
      )
    }
  }

  /// The duration for which clients pin snapshots.
  static let pinDuration = Nanoseconds.seconds(10)

  /// Records a pinned snapshot with a safety margin, because the shard's clock follows its leaders' drifting clocks.
  private func notePinned(_ reply: NodeReply) {
    guard case .snapshot(let timestamp)? = reply.resource else { return }
    pinned.append((timestamp, now + Nanoseconds(Simulation.pinDuration.rawValue / 5 * 3)))
  }

  private func remember(_ scan: RecordedScan) {
    if let same = recordedScans.first(where: { $0.snapshot == scan.snapshot }) {
      if !same.agrees(with: scan) { fail("one timestamp has one state", "\(scan.snapshot) returned different rows") }
      return
    }
    if recordedScans.count == Simulation.recordedScansMax { recordedScans.removeFirst() }
    recordedScans.append(scan)
  }
}
