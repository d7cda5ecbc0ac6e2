import FSJournal
import FSPrimitives
import FSSchema
import FSStore
import FSTables

/// The state that all components of a node share: settings, clock, store, journal and output buffers.
///
/// Invariants:
/// - `now` never goes back, and `fault` is never cleared.
/// - A closing node is also draining, and only a closing node becomes closed.
package final class Lane {
  /// Only the components in Settings/ change them, at the end of a turn or with the node heartbeats.
  @exclusivity(unchecked) package var settings: NodeSettings
  /// The boot number of this start.
  package let boot: UInt64
  // Components on the request path copy these three references. Reaching them through the lane costs a retain and a
  // release for each call.
  package let store: Store
  package let journal: Journal
  /// The replica of the system shard, which has the catalog.
  package let system: Replica
  /// The current time. It never decreases, even if the driver's clock does.
  package private(set) var now: Instant
  /// The driver's last reading of the wall clock.
  private var wallClock = (time: DateTime(microseconds: 0), readAt: Instant.zero)
  package private(set) var fault: NodeFault?
  /// Whether the log's start block is durable, which records this start of the node.
  package private(set) var isOpen = false
  /// Whether `.closeRequested` has finished: the log is sealed, and everything that fit into it is durable.
  package private(set) var isClosed = false
  /// Whether closing has begun. Nothing more may enter the log, so Raft receives no more events.
  package private(set) var isClosing = false
  package private(set) var isDraining = false
  /// Whether anything has happened since the last turn ended that the end of a turn, or a timer, has to follow up.
  package private(set) var hasWork = true

  /// Only the components of automatic failover change it.
  package var lease = PrimaryLease()

  // Every component may add to these outputs.
  package var effects = NodeEffects()
  package var statistics = NodeStatistics()
  /// Increases whenever the tables, leaders, replicas or nodes in `knownShardsJSON` may have changed.
  package var routesGeneration: UInt64 = 1
  /// The command that is being built. A component writes it and then calls `Proposer` in the same step.
  package var commands = CommandWriter()
  package let tasks = TaskQueue()
  package let budget: TurnBudget
  package let tracer: Tracer
  package let roles = RoleDirectory()

  /// The share of the last measured interval in which the lane's thread has worked.
  package var utilizationPercent = 0

  /// Not retained: the receiver holds the lane and outlives every call into a component.
  private unowned(unsafe) var receiver: (any NodeHooks)?

  package init(_ opened: OpenedLane, boot: UInt64, now: Instant) {
    (settings, store, journal) = (opened.settings, opened.store, opened.journal)
    system = opened.shards.replicas[0]
    self.boot = boot
    self.now = now
    budget = TurnBudget(limit: opened.settings.limits.turnWork)
    tracer = Tracer(seed: ~settings.seed ^ boot << 32 ^ UInt64(settings.me.node.rawValue) << 48)
    CompactLeafPolicy.install(in: store) { [weak replica = system] in replica?.machine }
  }

  /// Sets the receiver of upward calls. Must be called once, before the first step.
  package func connect(_ receiver: any NodeHooks) { self.receiver = receiver }

  @inline(__always) package var hooks: any NodeHooks {
    guard let receiver else { preconditionFailure("the lane is connected before its first step") }
    return receiver
  }

  /// The system catalog, as of this node's applied state.
  package var catalog: Catalog { @inline(__always) _read { yield system.machine.catalog } }

  /// Whether this lane leads the system shard, and has applied the changes of all earlier leaders.
  package var leadsCatalog: Bool { system.isLeader && system.appliedTerm == system.raft.term && !system.lacksState }

  /// Whether commits across shards should take less CPU time at the price of a second round (Docs/Internals/Commits.md).
  var economizesOnCommits: Bool {
    let load = settings.transactions.lastAgentLoad
    return utilizationPercent >= load.utilizationPercent && hooks.transactionCount >= load.transactions
      && catalog.clusterVersion >= .third
  }

  /// Continues a flow later, in the same trace.
  func resume(at time: Instant, _ task: @escaping () -> Void) { tasks.at(time, tracer.continuing(task)) }
  func resumeSoon(_ task: @escaping () -> Void) { tasks.soon(tracer.continuing(task)) }
  func resumeInBackground(_ task: @escaping () -> Void) { tasks.inBackground(tracer.continuing(task)) }

  package func advance(to time: Instant) { now = max(now, time) }
  package func noteWallClock(_ time: DateTime) { wallClock = (time, now) }
  /// The wall-clock time, which is only reported and never decides anything. `ClockExchange` has the cluster's time.
  package var wallTime: DateTime {
    DateTime(microseconds: wallClock.time.microseconds + Int64((now - wallClock.readAt).rawValue / 1000))
  }
  /// The time to record with a change of a job. Nil at cluster version 3, whose nodes cannot read it.
  package var jobTime: DateTime? { catalog.clusterVersion >= .fourth ? wallTime : nil }
  /// Requests a turn. Every event does, so only code that a session can call between events has to.
  package func noteWork() { hasWork = true }
  package func finishTurn() {
    hasWork = false
    if !budget.isRenewedByDriver { budget.renew(at: now) }
  }

  func markOpen() { isOpen = true }
  func beginDraining() { isDraining = true }
  package func beginClosing() { (isClosing, isDraining) = (true, true) }
  func markClosed() { isClosed = true }

  /// Fails the node because the state of its disk is no longer known. It stops sending, and all pending requests fail.
  package func fail(_ text: String) {
    guard fault == nil else { return }
    fault = NodeFault(text)
    effects.failed = fault
    hooks.failed(text)
  }

  package var generation: Generation { Generation(of: system.raft.term) }

  /// The generation of the local catalog. A node that is missing from its node directory did not survive into this
  /// generation.
  package var appliedGeneration: Generation { Generation(of: system.appliedTerm) }

  package func checkInvariants() {
    precondition(!isClosing || isDraining, "a closing node is draining")
    precondition(!isClosed || isClosing, "only a closing node becomes closed")
  }
}

extension ShardID {
  /// The shard that stores the catalog.
  package static var system: ShardID { ShardID(1) }
}

extension TableID {
  /// Creates the table ID with the same number as `shard`. A table's first shard has the table's number.
  package init(of shard: ShardID) { self.init(UInt32(truncatingIfNeeded: shard.rawValue)) }
}
