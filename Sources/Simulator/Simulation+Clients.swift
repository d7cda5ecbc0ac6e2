import Checkers
import Node
import Primitives

// Clients act, and what they saw goes into the history.

extension Simulation {
  /// The table that all clients use, created before anything else through the first node.
  func createTable() {
    let description = Workload.description(
      of: Workload.table, replicas: traits.hasPlacement ? 3 : 5, autoSplits: traits.hasPlacement && traits.autoSplits)
    requestNumber += 1
    let request = ClientRequest(
      number: requestNumber, client: Client.founderIndex, node: 0,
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

  /// In some seeds all clients are silent at times, long enough for a group to become quiescent; nil: not now.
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
    if case .once = request.operation { maybeLoseAnswer(to: request) }
    let deadline = machine.clock(now) + request.timeout
    underWay.append((request.number, request.client, request.node, deadline))
    tell(
      machine,
      .requested(
        Request(
          id: RequestID(request.number), deadline: deadline, operation: request.operation,
          isDirect: traits.routesItself(request.client))))
  }

  func sendReply(_ reply: NodeReply, number: UInt64, from machine: Machine) {
    guard let request = underWay.first(where: { $0.number == number }) else { return }
    underWay.removeAll { $0.number == number }
    story.feed(now.nanoseconds, number << 16 | UInt64(reply.status))
    story.feed(reply.body, at: reply.etag?.rawValue ?? 0)
    if let problem = reply.problem { story.feed(Array(problem.detail.utf8), at: UInt64(problem.code.rawValue)) }
    let answer = ClientReply(number: number, client: request.client, reply: reply, answeredAt: machine.turnBeganAt)
    if reply.problem?.code == .overloaded { counters.count(.overloaded) }
    queue.add(.replyArrives(answer), at: now + .microseconds(30 + random.below(200)))
  }

  func replyArrives(_ answer: ClientReply) {
    if answer.client == Client.founderIndex { return tableCreated(answer.reply) }
    if answer.client == Client.probeIndex { return probeAnswered(answer.number, answer.reply) }
    if answer.client == Client.operatorIndex {
      return story.tell(now, "the operator is told \(answer.reply.status) \(answer.reply.problem?.detail ?? "")")
    }
    if answer.client >= 0, clients[answer.client].waiting?.number == answer.number {
      compareFreshness(answer, client: answer.client)
    }
    finish(answer.number, answer.client, answer.reply, executed: nil)
  }

  private func tableCreated(_ reply: NodeReply) {
    guard reply.status != 201, reply.problem?.code != .tableExists else { return }
    story.tell(now, "the table was not created yet: \(reply.problem?.detail ?? "")")
    createTable()
  }

  /// The node that held the request died.
  func connectionLost(_ number: UInt64) {
    guard let request = underWay.first(where: { $0.number == number }) else { return }
    underWay.removeAll { $0.number == number }
    if request.client == Client.founderIndex { return createTable() }
    finish(number, request.client, nil, executed: nil)
  }

  /// Ends a client's request: with a reply, as certainly not executed, or with an unknown outcome.
  private func finish(_ number: UInt64, _ index: Int, _ reply: NodeReply?, executed: Bool?) {
    guard index >= 0 else {
      if index == Client.founderIndex { createTable() }
      return
    }
    guard let waiting = clients[index].waiting, waiting.number == number else { return }
    if traits.isRestless(index) || traits.routesItself(index), reply == nil || reply?.problem?.retry ?? .never != .never
    {
      clients[index].node = (clients[index].node + 1) % machines.count
    }
    if reply?.problem?.code == .wrongNode,
      let leader = machines.first(where: { $0.id.description == reply?.problem?.leader })
    {
      counters.count(.redirected)
      clients[index].node = leader.index
    }
    if triesAgain(index, reply, executed: executed) { return }
    clients[index].waiting = nil
    let isInDoubt = clients[index].keyed.take()?.isInDoubt ?? false
    if let reply {
      if let problem = reply.problem, problem.code == .internalError {
        fail("no request ends in a bug", problem.detail)
      }
      noteKept(reply)
      if clients[index].readsPair { comparePair(reply) }
      compareMoments(reply, client: index, isScan: waiting.parts.count == traits.keys)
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
    let pause = traits.isRestless(index) ? .milliseconds(clients[index].random.below(60)) : clients[index].pause()
    queue.add(.clientActs(index), at: now + pause)
  }

  private func writeAcknowledged() {
    counters.acknowledgedWrites += 1
    failovers.writeAcknowledged(at: now)
    checkOutage()
    acknowledgedAt = now
    if let fault = ambush.atAcknowledgement.take() { queue.add(.fault(fault), at: now) }
  }

  func checkOutage() {
    guard !isHealing, let limit = options.scenario?.outageMax, let since = acknowledgedAt, now - since > limit else {
      return
    }
    fail("writes go on", "none was acknowledged for \((now - since).wholeMilliseconds) ms, from \(since) on")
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

// MARK: Moments of the past

extension Simulation {
  /// A page of a scan, and the moment that it showed. It may have ended early, since rows changed while it waited for the disk.
  struct Moment {
    var snapshot: Timestamp
    var rows: ArraySlice<UInt8>
    var isWhole: Bool

    init(snapshot: Timestamp, _ reply: NodeReply) {
      self.snapshot = snapshot
      isWhole = reply.cursor == nil
      let end = isWhole ? "]}" : "],\"cursor\""
      rows = Workload.firstRange(of: Array(end.utf8), in: reply.body[...]).map { reply.body[..<$0] } ?? reply.body[...]
    }

    /// Two looks at one moment, as far as both reached.
    func agrees(with other: Moment) -> Bool {
      let (short, long) = rows.count <= other.rows.count ? (self, other) : (other, self)
      return long.rows.starts(with: short.rows) && (short.rows.count == long.rows.count || !short.isWhole)
    }
  }

  private static let momentsMax = 64

  /// A scan is remembered; asked for again by its moment, whoever leads then and whatever has crashed, it is the same, or too
  /// old to be had.
  private func compareMoments(_ reply: NodeReply, client: Int, isScan: Bool) {
    guard let asked = clients[client].snapshot else {
      if isScan, let snapshot = reply.snapshot { remember(Moment(snapshot: snapshot, reply)) }
      return
    }
    let isKept = kept.contains { $0.snapshot == asked && now < $0.until }
    if reply.problem?.code == .snapshotTooOld {
      if isKept { fail("a snapshot that is kept can be read", "\(asked)") }
      return counters.count(.snapshotTooOld)
    }
    if let problem = reply.problem {
      let isRefusal = problem.retry == .never
      if isRefusal { fail("a moment that was shown is no wrong request", "\(asked): \(problem.detail)") }
      return
    }
    guard let moment = moments.first(where: { $0.snapshot == asked }) else {
      return remember(Moment(snapshot: asked, reply))
    }
    counters.count(isKept ? .keptRead : .snapshotRead)
    if !moment.agrees(with: Moment(snapshot: asked, reply)) || reply.snapshot != asked {
      fail(
        "a moment of the past does not change",
        "\(asked): \(String(decoding: moment.rows, as: UTF8.self)), later \(String(decoding: reply.body, as: UTF8.self))"
      )
    }
  }

  /// So long clients ask for a snapshot to be kept.
  static let keptFor = Nanoseconds.seconds(10)

  /// The shard's clock goes no faster than those of its leaders, which drift.
  private func noteKept(_ reply: NodeReply) {
    let prefix = Array("/v1/snapshots/".utf8)
    guard let location = reply.location, location.starts(with: prefix),
      let number = UInt64(String(decoding: location[prefix.count...], as: UTF8.self))
    else { return }
    kept.append((Timestamp(number), now + Nanoseconds(Simulation.keptFor.rawValue / 5 * 3)))
  }

  private func remember(_ moment: Moment) {
    if let same = moments.first(where: { $0.snapshot == moment.snapshot }) {
      if !same.agrees(with: moment) { fail("one moment is one state", "\(moment.snapshot) was shown twice") }
      return
    }
    if moments.count == Simulation.momentsMax { moments.removeFirst() }
    moments.append(moment)
  }
}
