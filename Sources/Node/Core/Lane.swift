import FSJournal
import FSPrimitives
import FSRaft
import FSStore
import FSTables

/// The state that all components of a node share: settings, clock, store, journal and output buffers.
///
/// Invariants:
/// - `now` never goes back, and `fault` is never cleared.
/// - A closing node is also draining, and only a closing node becomes closed.
final class Lane {
  let settings: NodeSettings
  /// The number of this start.
  let boot: UInt64
  let store: Store
  let journal: Journal
  /// The replica of the system shard, which has the catalog.
  let system: Replica
  /// Time never goes back inside the node, whatever the driver says.
  private(set) var now: Instant
  private(set) var fault: NodeFault?
  /// The log's start block is durable: this start of the node is on record.
  private(set) var isOpen = false
  /// After `.closeRequested`: everything is durable and sealed, but for what found no room in a full log.
  private(set) var isClosed = false
  /// Asked to close: nothing new goes into the log, so Raft hears nothing more.
  private(set) var isClosing = false
  private(set) var isDraining = false

  // Every component may add to these outputs.
  var effects = NodeEffects()
  var statistics = NodeStatistics()
  /// Rises whenever `knownShardsJSON` may have other tables, leaders, replicas or nodes.
  var routesGeneration: UInt64 = 1
  /// The command that is being built. A component writes it and then calls `Proposer` in the same step.
  var commands = CommandWriter()

  /// Not retained: the owner holds the lane and outlives every call into a component.
  private unowned(unsafe) var owner: (any NodeHooks)?

  init(_ opened: OpenedLane, boot: UInt64, now: Instant) {
    (settings, store, journal) = (opened.settings, opened.store, opened.journal)
    system = opened.shards.replicas[0]
    self.boot = boot
    self.now = now
  }

  /// Sets the receiver of upward calls. Must be called once, before the first step.
  func connect(_ owner: any NodeHooks) { self.owner = owner }

  @inline(__always) var hooks: any NodeHooks {
    guard let owner else { preconditionFailure("the lane is connected before its first step") }
    return owner
  }

  /// The system catalog, as far as this node has applied the log.
  var catalog: Catalog { @inline(__always) _read { yield system.machine.catalog } }

  func advance(to time: Instant) { now = max(now, time) }
  func markOpen() { isOpen = true }
  func beginDraining() { isDraining = true }
  func beginClosing() { (isClosing, isDraining) = (true, true) }
  func markClosed() { isClosed = true }

  /// The node can no longer know what its disk holds: it stops speaking, and every request learns what may have
  /// happened to it.
  func fail(_ text: String) {
    guard fault == nil else { return }
    fault = NodeFault(text)
    effects.failed = fault
    hooks.failed(text)
  }

  var generation: Generation { Generation(of: system.raft.term) }

  /// That of the catalog here: whom its address book lacks has not survived into it.
  var appliedGeneration: Generation { Generation(of: system.appliedTerm) }

  func checkInvariants() {
    precondition(!isClosing || isDraining, "a closing node is draining")
    precondition(!isClosed || isClosing, "only a closing node becomes closed")
  }
}

extension ShardID {
  /// The shard with the catalog.
  static var system: ShardID { ShardID(1) }
}
