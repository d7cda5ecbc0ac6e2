import DequeModule
import FSAPI
import FSPlacement
import FSPrimitives
import FSRaft

// While this node leads the system shard and holds its lease, commands get their timestamps from the local oracle.
// Otherwise the node sends one request for the new batches of all its shards, at the end of a turn.
//
//     turn 1: batches a, b ──► request 1 for |a| + |b| + 1 ───────► a, b are proposed, with first, first + |a|
//     turn 2: batch c ───────────► request 2 for |c| + 1 ───────────► c is proposed
//
// A request covers only the commands that existed when it was sent. A write that starts after another one was acknowledged on any
// node therefore has the greater timestamp. The last timestamp of each reply is for snapshot reads: by then, every older command is in
// the log.
//
// Several requests can be in flight, and one may overtake another on its way to the oracle. Replies are therefore used in the order of
// their requests, and only if their timestamps ascend. Otherwise, or if a request fails, all that are in flight are abandoned, and the
// next one covers their batches.
//
// A timestamp that the oracle has already issued can be closed without a request (Docs/Decisions/0193). Every request that is sent
// from now on returns greater ones, so the read waits only for those in flight that cover batches of its shard.
//
// A partial partition can separate this node from the oracle while both reach a third node and remain leaders. A
// request that gets no reply is therefore retried through another node.

/// A request to the oracle whose reply has not been used yet.
private struct TimestampRequest {
  /// Increases with each request, from 1.
  let number: UInt64
  let count: Int
  /// When it was last sent.
  var sentAt: Instant
  /// The reads that continue after the reply.
  var reads: [TimestampGrant.Read]
  /// Set if it has arrived before the reply to an earlier request.
  var reply: Reply?
}

/// The oracle's reply to a timestamp request, with the batches and reads that waited for it.
package struct TimestampGrant {
  package struct Read {
    package let handle: RequestHandle
    /// The read's timestamp, if the oracle is known to have issued it. It may be later than those of the reply.
    package var issued: Timestamp?
  }

  /// The number of the request, as in `UnstampedBatch.request`.
  let request: UInt64
  let first: Timestamp
  /// Whether clients' writes with these timestamps fail.
  let rejectsClientWrites: Bool
  let replicas: [Replica]
  package let reads: [Read]
}

/// Gets timestamps for batches and reads: from the local oracle on the system shard's leader, otherwise by request.
///
/// Invariants:
/// - At most `requestsMax` requests are in flight, and their numbers are consecutive.
/// - The timestamps of successive grants ascend.
/// - Only flagged user shards wait for timestamps.
package final class TimestampClient {
  private let lane: Lane
  private let system: Replica
  private let replicaSet: ReplicaSet
  private let router: RequestRouter

  private var oracle = TimestampOracle()
  /// The replicas with finished batches.
  private var replicas: [Replica] = []
  /// The reads that wait for the next request.
  private var reads: [RequestHandle] = []
  /// Whether a batch or a read may be waiting that no request covers.
  private var needsRequest = false
  /// Oldest first.
  private var inFlight: Deque<TimestampRequest> = []
  private var lastNumber: UInt64 = 0
  /// The last timestamp that was granted while the requests in flight were on their way.
  private var lastGranted = Timestamp.zero
  /// Set while `handleReply` passes on grants, which can make further replies arrive.
  private var isGranting = false
  /// Counts the timestamps that each node uses, so that the oracle can move to the node with the most writes.
  private var census = WriteCensus(at: .zero)
  /// Whether the oracle has served anything but the system shard since `forgetActivity`.
  package private(set) var hasActivity = false

  /// With this many in flight, a batch waits for at most a quarter of a round trip under a steady load.
  private static let requestsMax = 4

  package init(lane: Lane, replicaSet: ReplicaSet, router: RequestRouter) {
    self.lane = lane
    system = lane.system
    self.replicaSet = replicaSet
    self.router = router
  }

  /// Returns true if the oracle needs a newly committed entry soon.
  func isLow(at committed: LogIndex) -> Bool {
    oracle.isLow(at: committed, upperHalf: lane.catalog.usesUpperTimestamps)
  }

  package func forgetActivity() { hasActivity = false }

  package func restartCensus() { census = WriteCensus(at: lane.now) }
  func countOwnDemand(_ count: Int) { census.own &+= UInt64(count) }
  package func countDemand(_ count: UInt64, at node: NodeID) {
    if node.host == lane.settings.me.node { census.own &+= count } else { census.count(count, at: node.host) }
  }

  /// Returns the node that should run the oracle instead of this one, if there is one.
  package func successor(among nodes: [NodeView], hasClients: (NodeID) -> Bool) -> NodeView? {
    census.successor(
      of: lane.settings.labels, among: nodes, busyLoad: lane.settings.placement.busyLoad, at: lane.now,
      hasClients: hasClients)
  }

  /// Returns the first of `count` timestamps from the local oracle for a leading replica, or nil if none are available.
  func takeTimestamps(_ count: Int, for replica: Replica) -> Timestamp? {
    // The system shard needs no lease: if its entry commits, no other node can have led it in the meantime.
    guard replica === system || system.raft.canServeRead(at: lane.now) && knowsLinkState else { return nil }
    if replica !== system { hasActivity = true }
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
    guard system.isLeader, system.raft.canServeRead(at: lane.now), knowsLinkState else { return nil }
    hasActivity = true
    return takeTimestamps(1)
  }

  private func takeTimestamps(_ count: Int) -> Timestamp? {
    guard let committed = system.raft.committedInTerm else { return nil }
    return oracle.take(count, at: committed, in: system.raft.term, upperHalf: lane.catalog.usesUpperTimestamps)
  }

  /// Whether the catalog has every fence of an earlier leader. Deletes must not wait for a catalog that lacks space.
  private var knowsLinkState: Bool {
    system.appliedTerm == system.raft.term || !lane.catalog.wasLinked && system.apply.applyStall == .space
  }

  /// Serves a timestamp request from another node or from this one. The reply has a body if the cluster is fenced.
  func performTakeTimestamps(_ count: UInt32) -> Reply {
    guard knowsLinkState, let first = takeTimestamps(Int(count)) else { return Reply(.overloaded) }
    hasActivity = true
    lane.statistics.oracleRequests += 1
    var reply = Reply(outcome: .result, body: lane.rejectsClientWrites ? [1] : [])
    reply.snapshot = first
    return reply
  }

  // MARK: Requesting timestamps

  /// Queues the replica's batches for the next timestamp request. The system shard instead gets its timestamps once it
  /// has committed an entry.
  func awaitTimestamps(_ replica: Replica) {
    guard replica !== system else { return }
    needsRequest = true
    guard !replica.proposals.awaitsTimestamps else { return }
    replica.proposals.awaitsTimestamps = true
    replicas.append(replica)
  }

  /// Queues a read whose timestamp is not yet known to be closed.
  func awaitReadTimestamp(_ handle: RequestHandle) {
    router.setStage(.waitingForTimestamp, of: handle)
    reads.append(handle)
    needsRequest = true
  }

  /// Queues a read at a timestamp that the oracle has issued, if a batch of its shard may still get an earlier one. Otherwise returns
  /// false, and all commands up to that timestamp are in the log.
  func awaitEarlierBatches(of replica: Replica, _ handle: RequestHandle, issued: Timestamp) -> Bool {
    #if PLANTED_BUGS
      if PlantedBug.closeIgnoresRequests.isPlanted { return false }
    #endif
    let newest = replica.proposals.unstamped.reduce(0) { max($0, $1.request) }
    guard newest > 0 else { return false }
    guard let position = position(ofRequest: newest) else {
      // The request was abandoned, or its batches are being proposed.
      awaitReadTimestamp(handle)
      return true
    }
    router.setStage(.waitingForTimestamp, of: handle)
    inFlight[position].reads.append(TimestampGrant.Read(handle: handle, issued: issued))
    return true
  }

  private func position(ofRequest number: UInt64) -> Int? {
    guard let oldest = inFlight.first?.number, number >= oldest else { return nil }
    return Int(number - oldest)
  }

  /// Sends a timestamp request if one is needed, and not too many are in flight. Called at the end of a turn.
  @inline(__always) package func requestTimestamps() {
    if needsRequest, inFlight.count < Self.requestsMax { sendRequest() }
  }

  private func sendRequest() {
    needsRequest = false
    pruneWaiters()
    let number = lastNumber + 1
    var count = 1
    for replica in replicas {
      var credit = replicaSet.windowCredit(of: replica)
      for position in replica.proposals.unstamped.indices {
        if !isCovered(replica.proposals.unstamped[position].request) {
          let more = replica.proposals.unstamped[position].handles.count
          guard credit > 0, count + more <= TimestampOracle.countMax else { break }
          replica.proposals.unstamped[position].request = number
          count += more
        }
        credit -= replica.proposals.unstamped[position].payload.count
      }
    }
    guard count > 1 || !reads.isEmpty else { return }
    // This request reaches the oracle after all earlier replies have left it.
    if inFlight.isEmpty { lastGranted = .zero }
    lastNumber = number
    inFlight.append(
      TimestampRequest(
        number: number, count: count, sentAt: lane.now,
        reads: exchange(&reads, with: []).map { TimestampGrant.Read(handle: $0) }))
    router.admit(
      RoutedRequest(
        origin: .timestamps(number), deadline: lane.now + .seconds(2), shard: system.shard,
        operation: .takeTimestamps(UInt32(count)),
        stage: .waitingForLeader))
  }

  /// Returns whether the request with this number is in flight. A batch that an abandoned one has covered needs another.
  private func isCovered(_ request: UInt64) -> Bool { position(ofRequest: request) != nil }

  /// Resends overdue requests through another peer. Called once per heartbeat interval. Any of the replies is valid,
  /// because all were produced after the request was first sent.
  package func retryThroughPeer() {
    router.oracleRoute.expireDetour()
    guard let oldest = inFlight.first, !system.isLeader,
      lane.now - oldest.sentAt >= lane.settings.raft.electionTimeoutMin
    else { return }
    for position in inFlight.indices { inFlight[position].sentAt = lane.now }
    router.tryNextDetour()
  }

  /// Removes the waiters that need no timestamps: former leaders, replicas without window credit, and expired reads.
  private func pruneWaiters() {
    for replica in replicas {
      if let request = replica.proposals.unstamped.first?.request,
        isCovered(request) || replicaSet.windowCredit(of: replica) > 0
      {
        continue
      }
      replica.proposals.awaitsTimestamps = false
    }
    replicas.removeAll { !$0.proposals.awaitsTimestamps }
    reads.removeAll { router.requests[$0]?.stage != .waitingForTimestamp }
  }

  /// Handles the oracle's reply to a request, and calls `use` for each reply that is now due. After a failure, the next turn retries.
  package func handleReply(to number: UInt64, _ reply: Reply, use: (TimestampGrant) -> Void) {
    guard let position = position(ofRequest: number) else { return }
    inFlight[position].reply = reply
    guard !isGranting else { return }
    isGranting = true
    defer { isGranting = false }
    while let reply = inFlight.first?.reply {
      guard let first = reply.snapshot, first > lastGranted else { return abandonRequests() }
      let request = inFlight.removeFirst()
      lastGranted = first + UInt64(request.count - 1)
      use(
        TimestampGrant(
          request: request.number, first: first, rejectsClientWrites: !reply.body.isEmpty,
          replicas: exchange(&replicas, with: []), reads: request.reads))
    }
  }

  private func abandonRequests() {
    reads = inFlight.flatMap { $0.reads.map(\.handle) } + reads
    inFlight.removeAll()
    needsRequest = true
  }

  package func checkInvariants() {
    precondition(inFlight.count <= Self.requestsMax, "the requests in flight are limited")
    if let oldest = inFlight.first {
      precondition(oldest.number + UInt64(inFlight.count - 1) == lastNumber, "the latest requests are in flight")
      if case .some = oldest.reply { preconditionFailure("a reply waits only for an earlier one") }
    }
    precondition(
      replicas.allSatisfy { $0.proposals.awaitsTimestamps && $0 !== system },
      "only flagged user shards wait for timestamps")
  }
}
