import FSAPI
import FSNode
import FSPrimitives

// Injects and ends faults.

extension Simulation {
  func inject(_ fault: Fault) {
    if isHealing || traits.focus == .planned || sql?.isPreparing == true, !fault.isEnd { return }
    if case .rot(let victim) = fault { return rot(machine(victim)) }
    trace.log(now, "fault: \(fault)")
    if let name = fault.name, let index = Fault.names.firstIndex(of: name) { counters.faults[index] += 1 }
    switch fault {
    case .crash(let victim, let trigger, let outage): crash(machine(victim), trigger, restartAfter: outage)
    case .crashAll(let outage):
      for machine in hosts { crash(machine, restartAfter: outage + .milliseconds(random.below(200))) }
    case .pause(let victim, let length):
      // Either one thread stalls, or the whole process.
      let lane = machine(victim)
      for paused in traits.lanes > 1 && random.chance(1, outOf: 2) ? lanes(of: lane) : [lane] { pause(paused, length) }
    case .cut(let from, let to, let length): cut(from, to, length)
    case .isolate(let victim, let length): isolate(machine(victim), length)
    case .stall(let victim, let length, let isolated): machine(victim).stallsAt = (length, isolated)
    case .heal(let from, let to): heal(from, to)
    case .linkBreaks(let a, let b): breakLink(a, b)
    case .slowDisk(let victim, let length): slowDisk(machine(victim), length)
    case .diskRecovers(let index): machines[index].isDiskSlow = false
    case .fullDisks(let indexes, let length):
      for index in indexes {
        for lane in lanes(of: machines[index]) { lane.isDiskFull = true }
        queue.add(.fault(.diskSpaceFreed(index)), at: now + length)
      }
    case .diskSpaceFreed(let index): for lane in machines where lane.host == index { lane.isDiskFull = false }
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
    case .shardCommand: shardCommand()
    case .shardCommandAndFailLeader(let crashes):
      armedFaults.inJob = { crashes ? .crash($0, .atOnce, restartAfter: .seconds(1)) : .isolate($0, .seconds(2)) }
      shardCommand()
    case .cancelChange: sendAsOperator(.changeMembers(.cancel), after: .microseconds(100))
    case .wipe(let index): wipe(machines[index])
    case .stop(let victim, let outage): stop(machine(victim), restartAfter: outage)
    case .processEnds(let index, let generation): processEnds(machines[index], generation)
    case .partition(let victim, let how, let length): partition(machine(victim).host, how, length)
    case .flap(let victim, let length):
      inBursts(for: length, gap: 300) { [node = machine(victim).index] in .isolate(.node(node), $0) }
    case .starve(let victim, let length):
      inBursts(for: length, gap: 10) { [node = machine(victim).index] in .pause(.node(node), $0) }
    case .swizzle: swizzle()
    case .delayDisk(let victim, let each, let length): machine(victim).diskDelay = (each, now + length)
    case .backUp(let victim, let wait): backUp(machine(victim), restoreAfter: wait)
    case .restore(let index): restore(machines[index])
    case .rotateKey(let victim): rotateKey(machine(victim))
    case .crashAllAtAcknowledgement: armedFaults.atAcknowledgement = .crashAll(restartAfter: .milliseconds(100))
    case .crashInJoint(let victims): armedFaults.inJoint = victims
    case .suspend(let victim, let length): suspend(machine(victim), length)
    case .damage(let part, let victim): damage(part, of: victim.map { [machine($0)] } ?? machines)
    case .damageSnapshot: armedFaults.damagesSnapshot = true
    case .badMemory: (badMachine, armedFaults.changesRow) = (badMachine ?? machine(.follower), true)
    case .loseDisk(let victim): replaceDisk(machine(victim))
    case .clone(let victim, let delay):
      cloneStarter = cloneStarter ?? CloneStarter(self)
      cloneStarter?.clone(victim.map { [machine($0)] } ?? Array(hosts), after: delay)
    case .readdWipedNodes: changeMembers(add: hosts.filter { $0.tracked != $0.id }, remove: [])
    case .replace(let old, let new): changeMembers(add: new.map { machines[$0] }, remove: old.map(machine))
    case .flood(let victim, let count): flood(machine(victim), count)
    case .createTables(let count): createTables(count)
    case .cutOffLeaseHolder: cutOffLeaseHolder()
    }
  }

  private func machine(_ victim: Victim) -> Machine {
    switch victim {
    case .node(let index): return index < hosts.count ? anyLane(of: machines[index]) : machines[index]
    case .follower:
      let others = machines.filter {
        $0.exists && $0 !== leader(of: Node.systemShard) && $0 !== leader(of: clientShard)
      }
      return others[Int(random.below(UInt64(others.count)))]
    case .leader:
      let shard = !options.killsLeaders && random.chance(1, outOf: 2) ? Node.systemShard : clientShard
      return leader(of: shard) ?? machines[Int(random.below(UInt64(hosts.count)))]
    }
  }

  /// Schedules a series of short faults, with up to `gap` milliseconds between them.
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
    for _ in 0..<count { sendAsOperator(put, of: machine, after: .microseconds(random.below(200))) }
  }

  /// A follower asks for a lease from its second read on, and gets it once the leader has seen no write for 5 ms.
  private func cutOffLeaseHolder() {
    guard let leader = leader(of: clientShard) else { return }
    let holder = machine(.follower)
    let path = RowPath(table: Workload.table, key: Array("leased".utf8))
    for time: UInt64 in [0, 2, 9, 11] {
      sendAsOperator(.get(path, columns: nil), of: holder, after: .milliseconds(time))
    }
    queue.add(.fault(.isolate(.node(holder.index), .milliseconds(40))), at: now + .milliseconds(12))
    sendAsOperator(.put(path, body: Workload.row(1, padding: 0), .none), of: leader, after: .milliseconds(12))
  }

  // MARK: - Processes

  private func crash(_ machine: Machine, _ trigger: CrashTrigger, restartAfter outage: Nanoseconds) {
    if trigger == .atOnce { return crash(machine, restartAfter: outage) }
    guard machine.isUp else { return }
    machine.crashesAt = trigger
    machine.outage = outage
  }

  /// Counts a submitted log write toward a pending crash.
  func logWriteSubmitted(_ machine: Machine) {
    guard case .logWrites(let left) = machine.crashesAt else { return }
    machine.crashesAt = .logWrites(left - 1)
    if left == 1 { crashSoon(machine) }
  }

  func checkpointEffectSubmitted(_ machine: Machine) {
    guard case .checkpointEffects(let left) = machine.crashesAt else { return }
    machine.crashesAt = .checkpointEffects(left - 1)
    if left == 1 { crashSoon(machine) }
  }

  private func crashSoon(_ machine: Machine) {
    machine.crashesAt = nil
    queue.add(
      .fault(.processEnds(machine.index, generation: machine.generation)), at: now + .microseconds(random.below(150)))
  }

  func crash(_ machine: Machine, restartAfter outage: Nanoseconds) {
    guard machine.isUp else { return }
    for lane in lanes(of: machine) where lane.isUp {
      if let view = lane.node?.view(of: clientShard), view.isLeader {
        failovers.leaderKilled(at: now)
        if view.raft.isQuiescent { counters.count(.quiescentLeaderDied) }
      }
      kill(lane)
    }
    queue.add(.restart(machine.index), at: now + outage)
  }

  /// Kills the process, losing all data that was not durable.
  private func kill(_ machine: Machine) {
    countNode(machine)
    checkRot(machine)
    if machine.isCheckpointing { counters.count(.crashInCheckpoint) }
    if machine.node?.hasIncomingSnapshot == true { counters.count(.crashDuringSnapshot) }
    // This is the last chance to check this process.
    machine.node?.checkInvariants()
    machine.hasCorruptReplicas = machine.node.map { $0.corruptReplicas + $0.lostLogs > 0 } ?? false
    machine.node = nil
    machine.generation += 1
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
    for request in outstanding where request.node == machine.index {
      queue.add(.connectionLost(request: request.number), at: now + .microseconds(200))
    }
  }

  func restart(_ machine: Machine) {
    guard !lanes(of: machine).allSatisfy(\.isUp) else { return }
    counters.restarts += 1
    startProcess(on: machines[machine.host])
  }

  func pause(_ machine: Machine, _ length: Nanoseconds) {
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

  /// Pauses the process and sets its clock back. A node's time never decreases: it stands still until the clock catches
  /// up.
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
    sendAsOperator(.transferLeadership(shard, to: machines[index].id), after: .microseconds(100))
  }

  /// Sends an operator request to `machine`, or to a random node.
  func sendAsOperator(_ operation: ClientOperation, of machine: Machine? = nil, after pause: Nanoseconds) {
    requestNumber += 1
    let request = ClientRequest(
      number: requestNumber, client: Client.operatorIndex,
      node: machine?.index ?? anyLane(of: machines[Int(random.below(UInt64(hosts.count)))]).index,
      operation: operation, timeout: .seconds(2))
    trace.log(now, "the operator sends \(operation) to \(machines[request.node].id)")
    queue.add(.requestArrives(request), at: now + pause)
  }

  // MARK: - Graceful stop

  /// Handles SIGTERM as the server does: drain, close and exit. Events keep arriving in the meantime.
  private func stop(_ machine: Machine, restartAfter outage: Nanoseconds) {
    let all = lanes(of: machine)
    guard all.allSatisfy({ $0.node?.isOpen == true && !$0.isStopping }) else { return }
    for lane in all { (lane.isStopping, lane.outage) = (true, outage) }
    queue.add(.fault(.processEnds(machine.index, generation: machine.generation)), at: now + .seconds(8))
    for lane in all { stepNode(lane, .drainRequested) }
  }

  /// Advances a graceful stop after a turn.
  func continueStopping(_ machine: Machine, drained: Bool) {
    guard machine.isStopping else { return }
    let all = lanes(of: machine)
    if drained { machine.isDrained = true }
    for lane in all where drained && all.allSatisfy(\.isDrained) { stepNode(lane, .closeRequested) }
    guard all.allSatisfy({ $0.node?.isClosed == true && !$0.isLeaving }) else { return }
    // The last replies are sent, and events still arrive, before the process exits.
    machine.isLeaving = true
    counters.count(.cleanStop)
    queue.add(
      .fault(.processEnds(machine.index, generation: machine.generation)), at: now + .milliseconds(random.below(500)))
  }

  private func processEnds(_ machine: Machine, _ generation: UInt64) {
    guard machine.generation == generation else { return }
    crash(machine, restartAfter: machine.outage)
  }

  // MARK: - The network

  private func isolate(_ machine: Machine, _ length: Nanoseconds) {
    for other in hosts.indices where other != machine.host {
      cut(machine.host, other, length)
      cut(other, machine.host, length)
    }
  }

  private func partition(_ node: Int, _ how: PartitionKind, _ length: Nanoseconds) {
    let others = hosts.indices.filter { $0 != node }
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
    for machine in hosts where random.chance(2, outOf: 3) {
      let (from, until) = (random.below(1000), 1000 + random.below(1000))
      queue.add(.fault(.isolate(.node(machine.index), .milliseconds(until - from))), at: now + .milliseconds(from))
    }
  }

  /// Triggers a pending stall after a send. Replies arrive and queue up, and then the machine is isolated.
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
    // A link times out after a long silence.
    let timeout = Nanoseconds.milliseconds(300 + random.below(2000))
    if length > timeout { queue.add(.linkClosed(at: from, to: to), at: now + timeout) }
  }

  private func heal(_ from: Int, _ to: Int) {
    if traits.cutsSingleLinks, !isHealing, let node = machines[to].node, !node.hears(machines[from].id) {
      fail("payloads go around a cut link", "\(machines[to].id) does not hear \(machines[from].id)")
    }
    network.heal(from: from, to: to)
    guard !network.isCut(from: from, to: to) else { return }
    queue.add(.linkOpened(at: from, to: to), at: now + .milliseconds(1 + random.below(200)))
  }

  private func breakLink(_ a: Int, _ b: Int) {
    guard traits.lanes == 1 || machines[a].host != machines[b].host else { return }
    for (from, to) in [(a, b), (b, a)] {
      queue.add(.linkClosed(at: from, to: to), at: now + .microseconds(random.below(500)))
      queue.add(.linkOpened(at: from, to: to), at: now + .milliseconds(2 + random.below(100)))
    }
  }
}
