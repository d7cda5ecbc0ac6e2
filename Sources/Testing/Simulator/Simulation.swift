// Simulator: deterministic simulation of whole clusters from one seed.
//
// Three or five nodes run the production code (`Node.step`) on virtual disks, a virtual network and drifting clocks.
// Clients read and write a few shared keys while a random fault plan crashes, partitions, pauses and slows the nodes.
// Everything runs on one thread in an order determined by the seed, so the seed reproduces any failure:
//
//     simulate --seed 4711 --trace
//
// - Environment/: the event queue, the machines with their disks, and the network.
// - Workload/: the clients of the row API, and the operator.
// - Faults/: fault plans, their injection, and the shrinking of a plan that fails.
// - Scenarios/: named failure modes.
// - Checks/: the checks during and after a run, and the coverage counters.
//
// # Fault injection
//
// Uniformly random faults rarely hit the critical points. Therefore half of the faults target the current leader, and
// most crashes happen during a log write or a checkpoint. Clients stay with one node for a while, even an isolated
// leader, and concentrate on a few keys. Some seeds have busy nodes or continuous checkpoints. `SimulationCounters`
// records which faults and rare states occurred; a run of 100 seeds fails if one of them never did.
//
// `Traits` defines the variations between seeds:
//
// - In a third, clients keep creating and dropping tables, sometimes hundreds.
// - In a quarter, all clients pause periodically.
// - In a fifth, there are five nodes.
// - In two fifths, there are two spare machines, and the operator keeps adding, removing and replacing members. A
//   machine that knows it was removed may get an empty disk.
// - In half, each node has two or four lanes. Each lane is a `Machine`, and those of one node crash together. In a third of
//   these seeds, `cores` changes at restarts.
// - In a quarter, page caches shrink and grow, and their frames move between the lanes.
// - In half, shards are split, merged and moved.
// - In a quarter, the operator keeps changing the election timeout.
// - In a third, further clients run transactions (Transactions/).
// - In a third, a client rebuilds the tables from a change feed (Changes/).
//
// `simulate --sql` adds clients that run SQL (SQL/). Most of these runs are short, and have an `SQLFocus`.
// `simulate --leases` has clients that hold leases and locks (ClientLeases/).
// `simulate --watches` adds clients that watch keys (Changes/).
// `simulate --bystander` measures how long small statements wait beside large work, without faults (Bystander/).
// `simulate --standby` runs two linked clusters with a workload of their own (Datacenters/).
// `simulate --witness` runs them with a third cluster and automatic failover (Failover/).
//
// A `Scenario` replaces the random plan with one named failure mode. In a build with `PLANTED_BUGS`, `simulate --bug
// NAME` plants a bug, to verify that the faults are severe enough to reveal it.
//
// # What is checked
//
// - After every step: each node's invariants, and Raft's invariants across nodes (`InvariantTracker`).
// - At the end, after all faults have healed: every node accepts writes within a time limit, all replicas have the same
//   applied index and state hash, and each key's history is linearizable.
// - A fraction of all page accesses miss, so that the code that retries after a miss is exercised.
//
// # Limitations
//
// The edge (sockets, TLS, HTTP) is not simulated; ChaosTests and the API tests cover it. Random plans leave one replica
// of each shard undamaged, and scenarios cover damage to all replicas. Damage that prevents a node from starting is
// undone.

import FSCheckers
import FSJournal
import FSNode
import FSPrimitives
import FSRaft
import FSStore

package struct SimulationOptions: Sendable {
  package var seed: UInt64
  package var clients = 6
  package var duration = Nanoseconds.seconds(60)
  package var operationsMin: UInt64 = 2000
  package var recordsTrace = false
  /// Whether to kill leaders instead of injecting random faults. See Failovers.swift.
  package var killsLeaders = false
  /// A scenario to run instead of random faults.
  package var scenario: Scenario?
  /// Whether the operator splits, merges and moves shards. If nil, it does so in half of the seeds.
  package var placement: Bool?
  /// Whether clients run transactions. If nil, they do so in a third of the seeds.
  package var transactions: Bool?
  /// Whether tables are colocated. If nil, they are in a third of the seeds.
  package var colocation: Bool?
  /// Whether SQL's tables are in several colocation groups. If nil, they are in a third of the seeds.
  package var groups: Bool?
  /// Whether a client follows a change feed. If nil, one does in a third of the seeds.
  package var changes: Bool?
  /// Whether clients watch keys.
  package var watches = false
  /// The lanes of each node. If nil, there are 2 in a quarter of the seeds, 4 in another quarter, and otherwise 1.
  package var lanes: Int?
  /// Whether SQL sessions behave as with `session-lanes: spread`. If nil, they do in half of the seeds that have several lanes.
  package var spreadsSessions: Bool?
  /// Whether the operator keeps changing the election timeout. If nil, it does so in a quarter of the seeds.
  package var electionTimeouts: Bool?
  /// Whether further clients run SQL.
  package var sql = false
  /// What a run with SQL concentrates on. If nil, the seed decides.
  package var focus: SQLFocus?
  /// Whether planned changes wait for lock holders. If nil, they do so in most seeds.
  package var drainsLocks: Bool?
  /// Whether to run two linked clusters.
  package var standby = false
  /// Whether those two have a witness, and fail over automatically.
  package var witness = false
  /// The indexes of the planned faults to inject, or nil for all. See Shrinking.swift.
  package var faults: Set<Int>?
  /// The large operation beside which to measure small statements, instead of any other workload and of all faults.
  package var bystander: BystanderOptions?
  package init(seed: UInt64) { self.seed = seed }
}

/// The result of a run.
package struct SimulationResult: Sendable {
  package var seed: UInt64
  package var violation: Violation?
  package var traceHash: UInt64
  package var trace: [String]
  package var counters: SimulationCounters
  /// The time from each leader kill to the next acknowledged write. Meaningful only with `killsLeaders`.
  package var failovers: [Nanoseconds]
  /// The measurements of a run with `SimulationOptions.bystander`, as a row of a table.
  var bystanderLine: String?
}

/// The world of one run.
final class Simulation {
  let options: SimulationOptions
  var random: SeededRandom
  var queue = EventQueue()
  var now = Instant.zero
  var network: Network
  /// The lanes of all nodes: first lane 0 of each node, then lane 1, and so on.
  var machines: [Machine] = []
  var clients: [Client] = []
  var history = History()
  var transactions: TransactionClients?
  var consumer: FeedConsumer?
  var watchers: WatchClients?
  var timeoutOperator: ElectionTimeoutOperator?
  var sql: SQLClients?
  var bystander: BystanderRun?
  var clusterID = "00"
  /// In a run with a standby: the other cluster, and the clients of this one.
  weak var partner: Simulation?
  var site: Site?
  /// All clusters of such a run, including this one, until the run ends.
  var linkedWorlds: [Simulation] = []
  var trace: Trace
  var trackers: [ShardID: InvariantTracker] = [:]
  var equality = ReplicaEquality()
  /// Compares the configurations that replicas have applied.
  var votersEquality = ReplicaEquality()
  var counters = SimulationCounters()
  var failovers = Failovers()
  var violation: Violation?
  /// The outstanding requests and the nodes that hold them.
  var outstanding: [(number: UInt64, client: Int, node: Int, deadline: Instant)] = []
  var requestNumber: UInt64 = 0
  var nextValue: UInt64 = 0
  var freshness: FreshnessCheck
  /// Recorded scans, which clients repeat at the same timestamp.
  var recordedScans: [RecordedScan] = []
  /// The pinned snapshots, and the time until which each must remain readable.
  var pinned: [(snapshot: Timestamp, until: Instant)] = []
  /// Whether the run is ending, so that there are no new faults and no new random requests.
  var isHealing = false
  /// The status of each node's last probe, and the node of each probe request.
  var probes: [Bool] = []
  var probeNumbers: [(number: UInt64, node: Int)] = []
  /// The transfer time of each shard's last snapshot at this run's rate, in nanoseconds.
  var snapshotTimes: [ShardID: UInt64] = [:]
  /// The shards whose replicas have converged since healing, and their configurations at that time.
  var settled: [ShardID: Configuration] = [:]
  /// The outstanding probes of the additional tables, and the tables that have accepted one.
  var tableProbes: [UInt64: String] = [:]
  var probedTables: Set<String> = []
  var cluster: ClusterIdentities
  let traits: Traits
  var hasChurn: Bool { traits.hasChurn }
  /// The process that started each job.
  var jobsBegunBy: [UInt64: (machine: Int, generation: UInt64)] = [:]
  var armedFaults = ArmedFaults()
  /// Recovery from a crash reaches further critical points. Without a limit, some runs would consist of nothing but restarts,
  /// and their clients would check almost nothing.
  var targetedCrashesLeft = 100
  /// The machine affected by `Traits.hasBadMemory`.
  var badMachine: Machine?
  /// Nil until the first clone is made.
  var cloneStarter: CloneStarter?
  /// The time of the last acknowledged write.
  var acknowledgedAt: Instant?
  /// The ID under which the checkers track each incarnation.
  var trackedNames: [Incarnation: NodeID] = [:]

  init(_ options: SimulationOptions) {
    self.options = options
    random = SeededRandom(seed: options.seed)
    traits = Traits(options)
    // `SQLShards` allows them one at a time.
    if traits.focus != .mixed { targetedCrashesLeft = 0 }
    let initialVoters = traits.initialVoters
    let count = initialVoters + (traits.hasChurn ? 2 : 0)
    network = Network(nodes: count)
    freshness = FreshnessCheck(keys: traits.keys)
    trace = Trace(isLogging: options.recordsTrace)
    cluster = ClusterIdentities(initialVoters: initialVoters, nodes: count, random: &random)
    for identity in cluster.identities { trackedNames[identity.incarnation] = identity.node }
    for index in 0..<count {
      let drift = Int64(random.below(20_000)) - 10_000
      machines.append(
        Machine(
          index: index, nodes: count, lanes: traits.lanes, driftPerMillion: drift,
          clockOffset: 1 << 44 + random.below(1 << 44)))
    }
    for index in count..<count * traits.lanes {
      let host = machines[index % count]
      machines.append(
        Machine(
          index: index, nodes: count, lanes: traits.lanes, driftPerMillion: host.driftPerMillion,
          clockOffset: host.clockOffset))
      // The lane gets its real identity when it is created.
      cluster.identities.append(cluster.identities[host.index])
    }
    for index in 0..<traits.clients {
      clients.append(
        Client(
          index: index, random: random.fork(), habits: Client.Habits(&random), node: index % initialVoters,
          versions: Array(repeating: nil, count: traits.keys)))
    }
  }

  /// Runs one seed from bootstrap to the final check.
  package static func run(_ options: SimulationOptions) -> SimulationResult {
    let world = Simulation(options)
    if options.witness {
      world.runWithWitness()
    } else if options.standby {
      world.runWithStandby()
    } else if let bystander = options.bystander {
      world.runWithBystander(bystander)
    } else {
      world.runToEnd()
    }
    return SimulationResult(
      seed: options.seed, violation: world.violation, traceHash: world.trace.hash, trace: world.trace.lines,
      counters: world.counters, failovers: world.failovers.times, bystanderLine: world.bystander?.report.line)
  }

  /// Formats and starts the cluster, and returns its fault plan.
  func bootstrap(createsTable: Bool = true) -> FaultPlan {
    for host in hosts { format(host) }
    for host in hosts { startProcess(on: host) }
    if createsTable { createTable() }
    if options.killsLeaders { return FaultPlan(killingLeadersFor: options.duration, random: &random) }
    if let scenario = options.scenario { return FaultPlan(scenario, random: &random, duration: options.duration) }
    var plan = FaultPlan(
      random: &random, nodes: hosts.count, duration: options.duration, changesMembers: hasChurn,
      runsShardCommands: traits.hasPlacement)
    if traits.focus != .mixed { plan.shorten(to: traits.duration) }
    return plan
  }

  private func runWithBystander(_ options: BystanderOptions) {
    network.fixedDelay = BystanderOptions.networkDelay
    // The tables are created on a fast disk.
    for machine in machines { machine.solidStateDisk = SolidStateDisk(readTime: .microseconds(100)) }
    _ = bootstrap(createsTable: false)
    bystander = BystanderRun(options, in: self)
    sql = bystander?.clients
    bystander?.run()
  }

  private func runToEnd() {
    let plan = bootstrap()
    for (number, (time, fault)) in plan.faults.enumerated() where options.faults?.contains(number) ?? true {
      queue.add(.fault(fault), at: time)
    }
    for client in clients.indices { queue.add(.clientActs(client), at: .zero + .milliseconds(1500)) }
    if traits.hasTransactions { transactions = TransactionClients(self) }
    transactions?.start()
    defer { transactions?.stop() }
    if traits.hasFeed { consumer = FeedConsumer(self) }
    consumer?.start()
    defer { consumer?.stop() }
    if options.watches { watchers = WatchClients(self) }
    watchers?.start()
    defer { watchers?.stop() }
    if traits.changesElectionTimeout { timeoutOperator = ElectionTimeoutOperator(self) }
    timeoutOperator?.start()
    defer { timeoutOperator?.stop() }
    if options.sql { sql = SQLClients(self, log: TransferLog()) }
    sql?.start()
    defer { sql?.stop() }
    let end = max(.zero + traits.duration, plan.faults.last?.time ?? .zero)
    runWhile { self.now < end || self.counters.operations < self.traits.operationsMin }
    checkOutage()
    heal()
    settle()
    if violation == nil { transactions?.finish() }
    if violation == nil { sql?.finish() }
    if violation == nil { consumer?.finish() }
    if violation == nil { watchers?.finish() }
    if violation == nil { timeoutOperator?.finish() }
    if violation == nil { checkAtTheEnd() }
  }

  /// Processes events in time order while `condition` holds and there is no violation.
  func runWhile(_ condition: () -> Bool) {
    if !linkedWorlds.isEmpty {
      while violation == nil, condition(), stepLinked() {}
      return
    }
    while violation == nil, condition(), let item = queue.popFirst() {
      precondition(item.time >= now, "time must not go backward")
      now = item.time
      handle(item.event)
    }
  }

  func fail(_ rule: String, _ detail: String) {
    guard violation == nil else { return }
    violation = Violation(rule: rule, detail: detail)
    for world in linkedWorlds { world.violation = violation }
    trace.log(now, "VIOLATION \(rule): \(detail)")
  }

  /// Continues the scripted client that made the request or set the timer.
  func resumeScripts(_ number: UInt64, _ reply: NodeReply?) {
    transactions?.resume(number, reply)
    consumer?.resume(number, reply)
    watchers?.resume(number, reply)
    timeoutOperator?.resume(number, reply)
    sql?.resume(number, reply)
    site?.resume(number, reply)
    cloneStarter?.resume(number, reply)
  }

  func handle(_ event: WorldEvent) {
    switch event {
    case .tick(let index, let generation): tick(machines[index], generation)
    case .turnEnd(let index, let generation): endTurn(machines[index], generation)
    case .deliver(let to, let from, let payload): deliver(payload, from: from, to: machines[to])
    case .passed(let batch, let generation): passed(batch, generation)
    case .arrived(let at, let generation, let from, let payload):
      arrived(payload, from: from, at: machines[at], generation)
    case .linkOpened(let at, let to): linkChanged(at: at, to: to, isOpen: true)
    case .linkClosed(let at, let to): linkChanged(at: at, to: to, isOpen: false)
    case .disk(let index, let generation, let completion): diskCompleted(machines[index], generation, completion)
    case .clientActs(let index): clientActs(index)
    case .requestArrives(let request): requestArrives(request)
    case .replyArrives(let reply):
      site?.lastReplyAt = reply.repliedAt
      replyArrives(reply)
    case .connectionLost(let number): connectionLost(number)
    case .scriptedTimer(let number): resumeScripts(number, nil)
    case .fault(let fault): inject(fault)
    case .restart(let index): restart(machines[index])
    case .resume(let index): resume(machines[index])
    }
  }
}
