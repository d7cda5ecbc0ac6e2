import DequeModule
import FSAPI
import FSPlacement
import FSPrimitives
import FSRaft

// While this node leads the system shard and holds its lease, commands get their timestamps from the local oracle.
// Otherwise the node sends one request for the batches of all its shards.
//
//     turn 1: batches a, b ──► request |a| + |b| + 1 ───────────► first
//     turn 2: batch c waits                                        a, b are proposed, with first, first + |a|
//     turn 3: request |c| + 1 …
//
// One request is in flight at a time, and it covers only the commands that existed when it was sent. A write that
// starts after another one was acknowledged on any node therefore has the greater timestamp, and every later request
// returns timestamps greater than all that this node has seen. The last timestamp of each reply is for snapshot reads:
// by then, every older command is in the log.
//
// A partial partition can separate this node from the oracle while both reach a third node and remain leaders. A
// request that gets no reply is therefore retried through another node.

struct TimestampRequests {
  /// The replicas with finished batches.
  var replicas: [Replica] = []
  /// Reads that wait for their timestamp to be closed: those covered by the request in flight, and those for the next
  /// request.
  var inFlightReads: [RequestHandle] = []
  var reads: [RequestHandle] = []
  var isInFlight = false
  /// When the request in flight was last sent.
  var sentAt = Instant.zero
}

/// The oracle's reply to a timestamp request, with the batches and reads that waited for it.
struct TimestampGrant {
  let first: Timestamp
  /// Whether clients' writes with these timestamps fail.
  let isFenced: Bool
  let replicas: [Replica]
  let reads: [RequestHandle]
}

/// Gets timestamps for batches and reads: from the local oracle on the system shard's leader, otherwise by request.
///
/// Invariants:
/// - At most one timestamp request is in flight, and `inFlightReads` lists only its reads.
/// - Only flagged user shards wait for timestamps.
final class TimestampClient {
  private let lane: Lane
  private let system: Replica
  private let replicaSet: ReplicaSet
  private let router: RequestRouter

  private var oracle = TimestampOracle()
  private var pending = TimestampRequests()
  /// Counts the timestamps that each node uses, so that the oracle can move to the node with the most writes.
  private var census = WriteCensus(at: .zero)
  /// Whether the oracle has served anything but the system shard since `takeActivity`.
  private var hasServed = false

  init(lane: Lane, replicaSet: ReplicaSet, router: RequestRouter) {
    self.lane = lane
    system = lane.system
    self.replicaSet = replicaSet
    self.router = router
  }

  /// Returns true if the oracle needs a newly committed entry soon.
  func isLow(at committed: LogIndex) -> Bool { oracle.isLow(at: committed) }

  /// Returns whether the oracle has served anything but the system shard since the previous call.
  func takeActivity() -> Bool {
    defer { hasServed = false }
    return hasServed
  }

  func restartCensus() { census = WriteCensus(at: lane.now) }
  func countOwnDemand(_ count: Int) { census.own &+= UInt64(count) }
  func countDemand(_ count: UInt64, at node: NodeID) {
    if node.host == lane.settings.me.node { census.own &+= count } else { census.count(count, at: node.host) }
  }

  /// Returns the node that should run the oracle instead of this one, if there is one.
  func successor(among nodes: [NodeView]) -> NodeView? {
    census.successor(of: lane.settings.labels, among: nodes, busyLoad: lane.settings.placement.busyLoad, at: lane.now)
  }

  /// Returns the first of `count` timestamps from the local oracle for a leading replica, or nil if none are available.
  func takeTimestamps(_ count: Int, for replica: Replica) -> Timestamp? {
    // The system shard needs no lease: if its entry commits, no other node can have led it in the meantime.
    guard replica === system || system.raft.canServeRead(at: lane.now) && knowsFence else { return nil }
    if replica !== system { hasServed = true }
    #if PLANTED_BUGS
      if PlantedBug.prefetchedCommand.isPlanted, replica !== system { return takePrefetching(count, for: replica) }
    #endif
    return takeTimestamps(count)
  }

  #if PLANTED_BUGS
    /// By shard. Never iterated.
    private var prefetched: [ShardID: Timestamp] = [:]

    /// Takes one more timestamp than is needed, and gives it to the shard's next command. The log stays in order.
    private func takePrefetching(_ count: Int, for replica: Replica) -> Timestamp? {
      if let spare = prefetched.removeValue(forKey: replica.shard), count == 1, spare > replica.latestVersion {
        return spare
      }
      let first = takeTimestamps(count)
      if first != nil { prefetched[replica.shard] = takeTimestamps(1) }
      return first
    }
  #endif

  /// Returns a timestamp if this node runs the oracle.
  func takeFromLocalOracle() -> Timestamp? {
    guard system.isLeader, system.raft.canServeRead(at: lane.now), knowsFence else { return nil }
    hasServed = true
    return takeTimestamps(1)
  }

  private func takeTimestamps(_ count: Int) -> Timestamp? {
    guard let committed = system.raft.committedInTerm else { return nil }
    return oracle.take(count, at: committed, in: system.raft.term, upperHalf: lane.catalog.usesUpperTimestamps)
  }

  /// Whether the catalog has every fence of an earlier leader. Deletes must not wait for a catalog that lacks space.
  private var knowsFence: Bool {
    system.appliedTerm == system.raft.term || !lane.catalog.wasLinked && system.apply.applyStall == .space
  }

  /// Serves a timestamp request from another node or from this one. The reply has a body if the cluster is fenced.
  func performTakeTimestamps(_ count: UInt32) -> Reply {
    guard knowsFence, let first = takeTimestamps(Int(count)) else { return Reply(.overloaded) }
    hasServed = true
    lane.statistics.oracleRequests += 1
    var reply = Reply(outcome: .result, body: lane.isFenced ? [1] : [])
    reply.snapshot = first
    return reply
  }

  // MARK: Requesting timestamps

  /// Queues the replica's batches for the next timestamp request. The system shard instead gets its timestamps once it
  /// has committed an entry.
  func awaitTimestamps(_ replica: Replica) {
    guard replica !== system, !replica.proposals.awaitsTimestamps else { return }
    replica.proposals.awaitsTimestamps = true
    pending.replicas.append(replica)
  }

  /// Queues a read whose timestamp is not yet known to be closed.
  func awaitReadTimestamp(_ handle: RequestHandle) {
    router.setStage(.waitingForTimestamp, of: handle)
    pending.reads.append(handle)
  }

  /// Sends a timestamp request if one is needed and none is in flight. Called at the end of a turn.
  func requestTimestamps() {
    guard !pending.isInFlight, !pending.replicas.isEmpty || !pending.reads.isEmpty else { return }
    pruneWaiters()
    guard !pending.replicas.isEmpty || !pending.reads.isEmpty else { return }
    var count = 1
    for replica in pending.replicas {
      var credit = replicaSet.windowCredit(of: replica)
      for position in replica.proposals.unstamped.indices {
        let more = replica.proposals.unstamped[position].handles.count
        guard credit > 0, count + more <= TimestampOracle.countMax else { break }
        replica.proposals.unstamped[position].isRequested = true
        credit -= replica.proposals.unstamped[position].payload.count
        count += more
      }
    }
    (pending.inFlightReads, pending.reads) = (pending.reads, [])
    (pending.isInFlight, pending.sentAt) = (true, lane.now)
    router.admit(
      PendingRequest(
        origin: .timestamps, deadline: lane.now + .seconds(2), shard: system.shard,
        operation: .takeTimestamps(UInt32(count)),
        stage: .waitingForLeader))
  }

  /// Resends an overdue request through another peer. Called once per heartbeat interval. Any of the replies is valid,
  /// because all were produced after the request was first sent.
  func retryThroughPeer() {
    router.oracleRoute.expireDetour()
    guard pending.isInFlight, !system.isLeader, lane.now - pending.sentAt >= lane.settings.raft.electionTimeoutMin
    else {
      return
    }
    pending.sentAt = lane.now
    router.tryNextDetour()
  }

  /// Removes the waiters that need no timestamps: former leaders, replicas without window credit, and expired reads.
  private func pruneWaiters() {
    for replica in pending.replicas
    where replica.proposals.unstamped.isEmpty || replicaSet.windowCredit(of: replica) <= 0 {
      replica.proposals.awaitsTimestamps = false
    }
    pending.replicas.removeAll { !$0.proposals.awaitsTimestamps }
    pending.reads.removeAll { router.requests[$0]?.stage != .waitingForTimestamp }
  }

  /// Handles the oracle's reply. Returns nil if it has no timestamps, in which case the next turn retries.
  func handleTimestampReply(_ reply: Reply) -> TimestampGrant? {
    pending.isInFlight = false
    let (replicas, reads) = (pending.replicas, pending.inFlightReads)
    pending.inFlightReads = []
    guard let first = reply.snapshot else {
      pending.reads = reads + pending.reads
      // The next request may cover fewer batches.
      for replica in replicas { replica.clearTimestampRequests() }
      return nil
    }
    pending.replicas = []
    return TimestampGrant(first: first, isFenced: !reply.body.isEmpty, replicas: replicas, reads: reads)
  }

  func checkInvariants() {
    precondition(pending.isInFlight || pending.inFlightReads.isEmpty, "in-flight reads belong to a request in flight")
    precondition(
      pending.replicas.allSatisfy { $0.proposals.awaitsTimestamps && $0 !== system },
      "only flagged user shards wait for timestamps")
  }
}
