import Node
import Primitives

// Faults strike and end.

extension Simulation {
  func strike(_ fault: Fault) {
    if isHealing, !fault.isEnd { return }
    if case .rot(let victim) = fault { return rot(machine(victim)) }
    story.tell(now, "fault: \(fault)")
    if let name = fault.name, let index = Fault.names.firstIndex(of: name) { counters.faults[index] += 1 }
    switch fault {
    case .crash(let victim, let moment, let outage): crash(machine(victim), moment, restartAfter: outage)
    case .crashAll(let outage):
      for machine in machines { crash(machine, restartAfter: outage + .milliseconds(random.below(200))) }
    case .pause(let victim, let length): pause(machine(victim), length)
    case .cut(let from, let to, let length): cut(from, to, length)
    case .isolate(let victim, let length): isolate(machine(victim), length)
    case .stall(let victim, let length, let isolated): machine(victim).stallsAt = (length, isolated)
    case .heal(let from, let to): heal(from, to)
    case .linkBreaks(let a, let b): breakLink(a, b)
    case .slowDisk(let victim, let length): slowDisk(machine(victim), length)
    case .diskRecovers(let index): machines[index].isDiskSlow = false
    case .fullDisks(let indexes, let length):
      for index in indexes {
        machines[index].isDiskFull = true
        queue.add(.fault(.diskHasRoom(index)), at: now + length)
      }
    case .diskHasRoom(let index): machines[index].isDiskFull = false
    case .rot: break
    case .diskError(let victim):
      let machine = machine(victim)
      machine.failsNextLogWrite = machine.isUp
    case .lossy(let length): lossy(length)
    case .lossEnds:
      network.lossPerMille = 0
      network.slowPerMille = 0
    case .transfer(let to): transfer(to: to)
    case .changeMembers: changeMembers()
    case .steer: steer()
    case .steerAndLose(let crashes):
      ambush.inJob = { crashes ? .crash($0, .atOnce, restartAfter: .seconds(1)) : .isolate($0, .seconds(2)) }
      steer()
    case .cancelChange: ask(.changeMembers(.cancel), after: .microseconds(100))
    case .wipe(let index): wipe(machines[index])
    case .stop(let victim, let outage): stop(machine(victim), restartAfter: outage)
    case .processEnds(let index, let life): processEnds(machines[index], life)
    case .sever(let victim, let how, let length): sever(machine(victim).index, how, length)
    case .flap(let victim, let length):
      inBursts(for: length, gap: 300) { [node = machine(victim).index] in .isolate(.node(node), $0) }
    case .starve(let victim, let length):
      inBursts(for: length, gap: 10) { [node = machine(victim).index] in .pause(.node(node), $0) }
    case .swizzle: swizzle()
    case .delayDisk(let victim, let each, let length): machine(victim).diskDelay = (each, now + length)
    case .backUp(let victim, let wait): backUp(machine(victim), restoreAfter: wait)
    case .restore(let index): restore(machines[index])
    case .crashAllAtAcknowledgement: ambush.atAcknowledgement = .crashAll(restartAfter: .milliseconds(100))
    case .crashInJoint(let victims): ambush.inJoint = victims
    case .suspend(let victim, let length): suspend(machine(victim), length)
    case .damage(let part, let victim): damage(part, of: victim.map { [machine($0)] } ?? machines)
    case .damageSnapshot: ambush.damagesSnapshot = true
    case .badMemory: (badMachine, ambush.changesRow) = (badMachine ?? machine(.follower), true)
    case .loseDisk(let victim): replaceDisk(machine(victim))
    case .takeBack: changeMembers(add: machines.filter { $0.tracked != $0.id }, remove: [])
    case .replace(let old, let new): changeMembers(add: new.map { machines[$0] }, remove: old.map(machine))
    case .flood(let victim, let count): flood(machine(victim), count)
    case .createTables(let count): createTables(count)
    }
  }

  private func machine(_ victim: Victim) -> Machine {
    switch victim {
    case .node(let index): return machines[index]
    case .follower:
      let others = machines.filter { $0 !== leader(of: Node.systemShard) && $0 !== leader(of: clientShard) }
      return others[Int(random.below(UInt64(others.count)))]
    case .leader:
      let shard = !options.killsLeaders && random.chance(1, outOf: 2) ? Node.systemShard : clientShard
      return leader(of: shard) ?? machines[Int(random.below(UInt64(machines.count)))]
    }
  }

  /// One short fault after the other, with up to so many milliseconds between two.
  private func inBursts(for length: Nanoseconds, gap: UInt64, _ fault: (Nanoseconds) -> Fault) {
    var at = now
    while at < now + length {
      let burst = Nanoseconds.milliseconds(20 + random.below(500))
      queue.add(.fault(fault(burst)), at: at)
      at = at + burst + .milliseconds(1 + random.below(gap))
    }
  }

  private func flood(_ machine: Machine, _ count: Int) {
    let put = ClientOperation.put(
      RowPath(table: Workload.table, key: Array("flood".utf8)), body: Workload.row(1, padding: 0), .none)
    for _ in 0..<count { ask(put, of: machine, after: .microseconds(random.below(200))) }
  }

  // MARK: - Processes

  private func crash(_ machine: Machine, _ moment: CrashMoment, restartAfter outage: Nanoseconds) {
    if moment == .atOnce { return crash(machine, restartAfter: outage) }
    guard machine.isUp else { return }
    machine.crashesAt = moment
    machine.outage = outage
  }

  /// A log write of the machine was ordered.
  func logWriteOrdered(_ machine: Machine) {
    guard case .logWrites(let left) = machine.crashesAt else { return }
    machine.crashesAt = .logWrites(left - 1)
    if left == 1 { crashSoon(machine) }
  }

  func checkpointOrdered(_ machine: Machine) {
    guard case .checkpointOrders(let left) = machine.crashesAt else { return }
    machine.crashesAt = .checkpointOrders(left - 1)
    if left == 1 { crashSoon(machine) }
  }

  private func crashSoon(_ machine: Machine) {
    machine.crashesAt = nil
    queue.add(
      .fault(.processEnds(machine.index, life: machine.life)), at: now + .microseconds(random.below(150)))
  }

  func crash(_ machine: Machine, restartAfter outage: Nanoseconds) {
    guard machine.isUp else { return }
    if machine.node?.view(of: clientShard)?.isLeader == true { failovers.leaderKilled(at: now) }
    let leads = { (view: ReplicaView) in view.isLeader && view.raft.isQuiescent }
    if machine.node?.view(of: clientShard).map(leads) == true { counters.count(.quiescentLeaderDied) }
    kill(machine)
    queue.add(.restart(machine.index), at: now + outage)
  }

  /// The process is gone with all it had not made durable.
  private func kill(_ machine: Machine) {
    countNode(machine)
    checkRot(machine)
    if machine.isCheckpointing { counters.count(.crashInCheckpoint) }
    if machine.node?.hasIncomingSnapshot == true { counters.count(.crashBesideSnapshot) }
    // Nobody could look any more.
    machine.node?.checkInvariants()
    machine.lacksStates = machine.node.map { $0.lostStates + $0.lostLogs > 0 } ?? false
    machine.node = nil
    machine.life += 1
    machine.forgetProcess()
    let torn = machine.disk.crash(
      inFlight: machine.inFlight.map { ($0.name, $0.offset, $0.bytes) }, random: &random)
    if torn { counters.count(.tornWrite) }
    machine.inFlight.removeAll()
    undoRot(machine)
    verifySuperblocks(of: machine)
    rotLog(machine)
    closeLinks(to: machine)
    for shard in trackers.keys { note(.crashed(machine.tracked), of: shard) }
    for request in underWay where request.node == machine.index {
      queue.add(.connectionLost(request: request.number), at: now + .microseconds(200))
    }
  }

  func restart(_ machine: Machine) {
    guard !machine.isUp else { return }
    counters.restarts += 1
    start(machine)
  }

  private func pause(_ machine: Machine, _ length: Nanoseconds) {
    guard machine.isUp else { return }
    machine.pausedUntil = max(machine.pausedUntil, now + length)
    queue.add(.resume(machine.index), at: machine.pausedUntil)
  }

  func resume(_ machine: Machine) {
    guard machine.isUp, !isPaused(machine) else { return }
    if machine.node?.view(of: clientShard)?.isLeader == true, leader(of: clientShard) !== machine {
      counters.count(.staleLeaderResumed)
    }
    scheduleTick(machine)
  }

  /// A node's time never goes back: it stands until the clock is where it was.
  private func suspend(_ machine: Machine, _ length: Nanoseconds) {
    pause(machine, length)
    isolate(machine, length + .seconds(1))
    machine.clockOffset -= length.rawValue
    machine.wasSuspended = true
  }

  private func slowDisk(_ machine: Machine, _ length: Nanoseconds) {
    machine.isDiskSlow = true
    queue.add(.fault(.diskRecovers(machine.index)), at: now + length)
  }

  private func transfer(to index: Int) {
    let shard = random.chance(1, outOf: 2) ? Node.systemShard : clientShard
    ask(.transferLeadership(shard, to: machines[index].id), after: .microseconds(100))
  }

  /// An operator asks a node, any one if none is given.
  func ask(_ operation: ClientOperation, of machine: Machine? = nil, after pause: Nanoseconds) {
    requestNumber += 1
    let request = ClientRequest(
      number: requestNumber, client: Client.operatorIndex,
      node: machine?.index ?? Int(random.below(UInt64(machines.count))),
      operation: operation, timeout: .seconds(2))
    story.tell(now, "the operator asks \(machines[request.node].id) for \(operation)")
    queue.add(.requestArrives(request), at: now + pause)
  }

  // MARK: - Stopping in order

  /// SIGTERM, as the server takes it: drain, close, end. Events go on to come meanwhile.
  private func stop(_ machine: Machine, restartAfter outage: Nanoseconds) {
    guard machine.isUp, machine.node?.isOpen == true, !machine.isStopping else { return }
    machine.isStopping = true
    machine.outage = outage
    queue.add(.fault(.processEnds(machine.index, life: machine.life)), at: now + .seconds(8))
    tell(machine, .drainRequested)
  }

  /// After a turn of a stopping node.
  func goOnStopping(_ machine: Machine, drained: Bool) {
    guard machine.isStopping, let node = machine.node else { return }
    if drained { tell(machine, .closeRequested) }
    guard node.isClosed, !machine.isLeaving else { return }
    // Last answers leave, and events still come, before the process ends.
    machine.isLeaving = true
    counters.count(.cleanStop)
    queue.add(
      .fault(.processEnds(machine.index, life: machine.life)), at: now + .milliseconds(random.below(500)))
  }

  private func processEnds(_ machine: Machine, _ life: UInt64) {
    guard machine.life == life else { return }
    crash(machine, restartAfter: machine.outage)
  }

  // MARK: - The network

  private func isolate(_ machine: Machine, _ length: Nanoseconds) {
    for other in machines.indices where other != machine.index {
      cut(machine.index, other, length)
      cut(other, machine.index, length)
    }
  }

  private func sever(_ node: Int, _ how: Severance, _ length: Nanoseconds) {
    let others = machines.indices.filter { $0 != node }
    let another = others[Int(random.below(UInt64(others.count)))]
    let pairs =
      switch how {
      case .oneLink: [(node, another)]
      case .withAnother: others.filter { $0 != another }.flatMap { [(node, $0), (another, $0)] }
      default: others.map { (node, $0) }
      }
    for (near, far) in pairs {
      if how != .incoming { cut(near, far, length) }
      if how != .outgoing { cut(far, near, length) }
      guard how == .refused else { continue }
      queue.add(.linkClosed(at: near, to: far), at: now)
      queue.add(.linkClosed(at: far, to: near), at: now)
    }
  }

  private func swizzle() {
    for machine in machines where random.chance(2, outOf: 3) {
      let (from, until) = (random.below(1000), 1000 + random.below(1000))
      queue.add(.fault(.isolate(.node(machine.index), .milliseconds(until - from))), at: now + .milliseconds(from))
    }
  }

  /// The machine has sent something. If it is to stall it does so now: answers arrive and wait, then it is cut off.
  func sent(_ machine: Machine) {
    guard let (length, isolated) = machine.stallsAt else { return }
    machine.stallsAt = nil
    pause(machine, length)
    queue.add(.fault(.isolate(.node(machine.index), isolated)), at: now + .milliseconds(2))
  }

  private func lossy(_ length: Nanoseconds) {
    network.lossPerMille = 20 + random.below(200)
    network.slowPerMille = random.below(300)
    queue.add(.fault(.lossEnds), at: now + length)
  }

  private func cut(_ from: Int, _ to: Int, _ length: Nanoseconds) {
    network.cut(from: from, to: to)
    queue.add(.fault(.heal(from: from, to: to)), at: now + length)
    // A long silence is noticed by the link and closes it.
    let patience = Nanoseconds.milliseconds(300 + random.below(2000))
    if length > patience { queue.add(.linkClosed(at: from, to: to), at: now + patience) }
  }

  private func heal(_ from: Int, _ to: Int) {
    network.heal(from: from, to: to)
    guard !network.isCut(from: from, to: to) else { return }
    queue.add(.linkOpened(at: from, to: to), at: now + .milliseconds(1 + random.below(200)))
  }

  private func breakLink(_ a: Int, _ b: Int) {
    for (from, to) in [(a, b), (b, a)] {
      queue.add(.linkClosed(at: from, to: to), at: now + .microseconds(random.below(500)))
      queue.add(.linkOpened(at: from, to: to), at: now + .milliseconds(2 + random.below(100)))
    }
  }
}
