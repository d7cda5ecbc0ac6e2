import FSAPI
import FSCheckers
import FSNode
import FSPrimitives
import FSRaft
import FSStore
import FSTables

// The end of a run: all faults heal, and the cluster must then recover completely.

extension Simulation {
  /// The time allowed for recovery after the last fault has healed.
  private var settleTime: Nanoseconds { .seconds(20) }
  /// The time allowed for replicas to converge. With a low snapshot rate, it is twice the time to send
  /// every shard once. It grows after healing if a pending split creates more shards to send.
  private var catchUpTime: Nanoseconds { max(settleTime, Nanoseconds(2 * snapshotTimes.values.reduce(0, +))) }

  func heal() {
    isHealing = true
    armedFaults = ArmedFaults()
    network.healAll()
    for machine in machines {
      machine.isDiskSlow = false
      machine.diskDelay.until = .zero
      machine.isDiskFull = false
      machine.failsNextLogWrite = false
      machine.crashesAt = nil
      machine.stallsAt = nil
      machine.pausedUntil = .zero
      restoreLimits(of: machine)
    }
    for machine in machines where machine.isUp { resume(machine) }
    // The remaining planned faults are skipped, but scheduled restarts still happen.
    for machine in hosts { openLinks(of: machine) }
  }

  /// Some seeds presume a coordinator lost before its first report is due. They could abort every attempt of a transaction.
  func restoreLimits(of machine: Machine) {
    machine.node?.setSilentChecksMax(TransactionSettings().silentChecksMax)
    // At the minimal thresholds, the cluster's own polls count as load, and would be balanced for ever.
    if traits.hasMinimalLoadThresholds { machine.node?.stopCountingLoad() }
  }

  func settle() {
    sql?.waitForRemovedNodes()
    let end = now + settleTime
    queue.add(.clientActs(-1), at: end)
    probe(until: end)
  }

  /// Sends writes to every node until each has acknowledged one or the time is up.
  private func probe(until end: Instant) {
    var requests = Array(repeating: UInt64(0), count: machines.count)
    probes = Array(repeating: false, count: machines.count)
    let healedAt = now
    var unblockedAt = now
    var mostShards = 0
    while violation == nil, now < (takesWrites ? unblockedAt + catchUpTime : end), !isSettled {
      // A message that was lost on an open link is not sent again. Its SQL session waits for the timeout of 30 seconds, and its
      // intents delay a split until then.
      if now < healedAt + .seconds(35), sql?.hasRequest(sentBy: healedAt) == true { unblockedAt = now }
      // A shard's rows are estimated in whole pages. With a smaller limit, splitting can thus go on until each row, or each part of a
      // tally, has its own shard. The rows bound these extensions.
      if traits.splitBytes < Store.pageBytes, let shards = leader(of: Node.systemShard)?.node?.shards.count,
        shards > mostShards
      {
        mostShards = shards
        unblockedAt = now
      }
      if hasChurn, now + .seconds(10) > end { cancelPendingChange() }
      for index in members.map(\.index) where !probes[index] {
        requestNumber += 1
        requests[index] = requestNumber
        probeNumbers.append((requestNumber, index))
        let operation = ClientOperation.put(
          RowPath(table: Workload.table, key: Array("probe-\(index)".utf8)), body: Workload.row(1, padding: 0), .none)
        queue.add(
          .requestArrives(
            ClientRequest(
              number: requestNumber, client: Client.probeIndex, node: index, operation: operation, timeout: .seconds(2))
          ),
          at: now + .microseconds(100))
      }
      probeTables()
      let pause = now + .milliseconds(500)
      queue.add(.clientActs(-1), at: pause)
      runWhile { self.now < pause }
    }
    let silent = members.map(\.index).filter { !probes[$0] }
    if !silent.isEmpty, violation == nil {
      fail(
        "liveness",
        "after healing, \(silent.map { machines[$0].id }) acknowledged no write within \(settleTime.rawValue / 1_000_000_000) s\n\(positions)"
      )
    }
    if violation == nil, !allTablesProbed {
      let silent = tableNames.filter { !probedTables.contains($0) }
      fail("liveness", "after healing, the tables \(silent.prefix(5)) accepted no write\n\(positions)")
    }
    if violation == nil, !isSettled { fail("liveness", "replicas did not reach the same index:\n\(positions)") }
  }

  private var takesWrites: Bool {
    members.allSatisfy { probes[$0.index] } && allTablesProbed
  }

  private var positions: String {
    let places = machines.filter(\.exists).map { machine in
      let views = machine.node.map { node in
        node.shards.compactMap { shard in node.view(of: shard).map { (shard, $0) } }
      }
      let shards = views?.map { shard, view in
        let configuration = view.raft.configuration
        let goal = configuration.isSettled ? "" : " to \((configuration.goal + configuration.outgoing).map(\.node))"
        return "\(shard) \(view.raft.role) \(view.raft.term) applied \(view.appliedIndex) of \(view.raft.lastIndex)"
          + " by \(configuration.voters.map(\.node))\(goal)\(view.isPlaceholder ? " placeholder" : "")"
      }
      return "\(machine.id): \(shards?.joined(separator: "; ") ?? "down")"
    }
    let jobs = leader(of: Node.systemShard)?.node?.catalog.jobs.filter { !$0.isOver }.map {
      "job \($0.id): \($0.kind) \($0.shards) \($0.members.map(\.node))"
    }
    return (places + (jobs ?? [])).joined(separator: "\n")
  }

  /// Whether all probes succeeded and the replicas of every shard have converged. Each shard only has to converge at
  /// some point, because with many shards one is always making progress.
  private var isSettled: Bool {
    guard areAllUp, machines.allSatisfy({ $0.original == nil }) else { return false }
    guard takesWrites else { return false }
    let nodes = members.compactMap(\.node)
    guard let first = nodes.first, nodes.allSatisfy({ $0.shards.count == first.shards.count }) else { return false }
    guard areLanesSettled(in: first.raft.configuration) else { return false }
    guard first.catalog.jobs.allSatisfy({ $0.isOver || $0.kind == .drain }) else { return false }
    checkSpans(first.catalog)
    let targets = ReplicaTargets(first.catalog)
    for shard in first.shards where settled[shard] != first.raft.configuration {
      guard let holders = holders(of: shard, as: first, targets) else { continue }
      settled[shard] = first.raft.configuration
      checkReplicas(of: shard, holders)
    }
    return nodes.allSatisfy { $0.corruptReplicas + $0.lostLogs == 0 }
      && first.shards.allSatisfy { settled[$0] == first.raft.configuration }
  }

  /// Returns a shard's voters once it has converged: it has the wanted number of voters, they have applied everything,
  /// and no other member has its rows, or entries that would pin its log.
  private func holders(of shard: ShardID, as node: Node, _ targets: ReplicaTargets) -> [Node]? {
    guard let leader = leader(of: shard)?.node?.view(of: shard), case let configuration = leader.raft.configuration,
      configuration.isSettled
    else { return nil }
    let holders = members.filter { configuration.voters.contains(member($0)) }.compactMap(\.node)
    let target = node.catalog.table(of: shard).map { targets.count(of: $0.description) }
    let wanted = min(members.count(where: \.id.isHost), target ?? .max)
    let span = node.catalog.shard(shard)?.span ?? ShardSpan()
    let tables = node.catalog.tables(sharing: shard).filter { !node.catalog.isRetained($0) }
    guard !node.catalog.isShared(shard) || leader.tables.dropFirst().elementsEqual(tables) else { return nil }
    let isEven = members.allSatisfy { machine in
      guard let view = machine.node?.view(of: shard) else { return false }
      guard configuration.contains(member(machine)) else {
        return view.totals.rows == 0 && view.appliedIndex == view.raft.lastIndex
      }
      return view.raft.configuration == configuration && view.appliedIndex == leader.appliedIndex
        && view.raft.lastIndex == leader.raft.lastIndex
        && view.isBetweenEntries && !view.isPlaceholder && view.span == span
    }
    return isEven && holders.count == wanted && configuration.voters.count == wanted ? holders : nil
  }

  /// A standby passes a probe by rejecting it.
  func passesProbe(_ reply: NodeReply) -> Bool {
    reply.problem == nil || reply.problem?.code == .standby && site?.record.phase.isStandby == true
  }

  func handleProbeReply(_ number: UInt64, _ reply: NodeReply) {
    handleTableProbeReply(number, reply)
    guard let probe = probeNumbers.first(where: { $0.number == number }) else { return }
    if let problem = reply.problem {
      trace.log(now, "the probe of \(machines[probe.node].id) fails: \(problem.detail)")
    }
    probes[probe.node] = passesProbe(reply)
  }

  func checkAtTheEnd() {
    for machine in machines {
      machine.node?.checkInvariants()
      checkRot(machine)
      countNode(machine)
    }
    for request in outstanding where request.deadline + .milliseconds(100) < machines[request.node].clock(now) {
      fail(
        "every request ends by its deadline",
        "\(machines[request.node].id) has not replied to request \(request.number)")
    }
    for key in 0..<traits.keys where violation == nil {
      let name = Workload.keyName(key)
      let operations = history.operations.filter { $0.key == name }
      let verdict = checkLinearizability(operations)
      if !verdict.isLinearizable { fail("linearizability", "\(verdict)") }
    }
  }

  private func checkReplicas(of shard: ShardID, _ nodes: [Node]) {
    let views = nodes.compactMap { $0.view(of: shard) }
    guard let first = views.first else { return }
    for view in views where view.totals != first.totals {
      let hashes = views.map { String($0.totals.stateHash, radix: 16) }
      fail("replica equality", "\(shard) at index \(first.appliedIndex): \(hashes)")
    }
    trace.feed(first.totals.stateHash, first.appliedIndex.rawValue)
  }

  /// Adds a process's statistics to the counters.
  func countNode(_ machine: Machine) {
    guard let statistics = machine.node?.statistics else { return }
    counters.pageMisses += statistics.pageMisses
    counters.states[InterestingState.staleRoute.rawValue] += statistics.staleRoutes
    counters.states[InterestingState.countedPartsSplit.rawValue] += statistics.splitsOfCountedParts
    counters.states[InterestingState.heldBack.rawValue] += statistics.writesThrottled
    counters.states[InterestingState.batchStaged.rawValue] += statistics.batchesStaged
    counters.states[InterestingState.twoPhaseCommit.rawValue] += statistics.twoPhaseCommits
    counters.states[InterestingState.parallelCommit.rawValue] += statistics.parallelCommits
    counters.states[InterestingState.lastAgentCommit.rawValue] += statistics.lastAgentCommits
    counters.states[InterestingState.parallelCommitRecovered.rawValue] += statistics.commitsRecovered
    counters.states[InterestingState.parallelCommitPrevented.rawValue] += statistics.commitsPrevented
    counters.states[InterestingState.transactionAbandoned.rawValue] += statistics.transactionsAbandoned
    counters.states[InterestingState.replicaRowRead.rawValue] += statistics.replicaRowReads
    counters.states[InterestingState.leasedRead.rawValue] += statistics.leasedReads
    counters.states[InterestingState.replicaTransactionRead.rawValue] += statistics.replicaTransactionReads
    counters.states[InterestingState.replicaReadDeclined.rawValue] += statistics.replicaReadsDeclined
    counters.states[InterestingState.cachedRead.rawValue] += statistics.tableCacheReads
    counters.states[InterestingState.cachedReference.rawValue] += statistics.tableCacheReferences
    counters.states[InterestingState.cacheRevoked.rawValue] += statistics.tableCacheRevocations
    counters.states[InterestingState.lateCommit.rawValue] += statistics.lateCommits
    counters.states[InterestingState.deferredLock.rawValue] += statistics.deferredLocks
    counters.states[InterestingState.predictedLock.rawValue] += statistics.predictedLocks
    counters.states[InterestingState.lockReclaimed.rawValue] += statistics.locksReclaimed
    counters.states[InterestingState.reclaimRefused.rawValue] += statistics.reclaimsRefused
    counters.states[InterestingState.payloadRelayed.rawValue] += statistics.payloadsRelayed
    counters.forwarded += statistics.forwarded
    counters.readRounds += statistics.readRounds
    counters.scrubbedPages += statistics.scrubbedPages
    counters.scrubPasses += statistics.scrubPasses
  }
}
