import DequeModule
import FSPlacement
import FSPrimitives
import FSRaft

// How commands get their timestamps: from this node's own oracle while it leads the system's shard, under its lease; otherwise the
// whole node asks for those of all batches together.
//
//     turn 1: batches a, b ──► asks for |a| + |b| + 1 ──────────► first
//     turn 2: batch c waits                                        a, b are proposed, with first, first + |a|
//     turn 3: asks for |c| + 1 …
//
// One question is under way at a time, and only commands that were there when it was sent get what it brings. So a write that began
// after another one was acknowledged, anywhere, has the greater timestamp; and what is asked for later is greater than all that
// this node has heard of. The last one of each answer is for reads of a moment: all that is older stands in the log by then.
//
// This node and the oracle's may be cut from each other while both reach a third one, and both go on to lead. So a question that stays
// without an answer is asked again by way of another node.

struct Stamping {
  /// They have finished batches.
  var replicas: [Replica] = []
  /// Reads that want to know whether their moment has passed: those that the question under way is for, and the others.
  var askedReads: [RequestHandle] = []
  var reads: [RequestHandle] = []
  var isAsking = false
  /// When the question under way was last sent.
  var askedAt = Instant.zero
}

/// The oracle's reply to a timestamp request, with the batches and reads that waited for it.
struct TimestampGrant {
  let first: Timestamp
  let replicas: [Replica]
  let reads: [RequestHandle]
}

/// Gets timestamps for batches and reads: from the local oracle on the system shard's leader, otherwise by request.
///
/// Invariants:
/// - At most one timestamp request is in flight, and only reads of that request are listed as asked.
/// - Only flagged user shards wait for timestamps.
final class TimestampClient {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let router: RequestRouter

  private var oracle = TimestampOracle()
  private var stamping = Stamping()
  /// Counts the timestamps that each node uses, so that the oracle can move to the node with the most writes.
  private var census = WriteCensus(at: .zero)

  init(lane: Lane, replicaSet: ReplicaSet, router: RequestRouter) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.router = router
  }

  /// Returns true if the oracle needs a newly committed entry soon.
  func isLow(at committed: LogIndex) -> Bool { oracle.isLow(at: committed) }

  func restartCensus() { census = WriteCensus(at: lane.now) }
  func countOwnDemand(_ count: Int) { census.own &+= UInt64(count) }
  func countDemand(_ count: UInt64, at node: NodeID) { census.count(count, at: node) }

  /// Returns the node that should run the oracle instead of this one, if there is one.
  func successor(among nodes: [NodeView]) -> NodeView? {
    census.successor(of: lane.settings.labels, among: nodes, busyLoad: lane.settings.placement.busyLoad, at: lane.now)
  }

  /// Timestamps for so many commands of the replica, which leads. Nil while there are none.
  func takeTimestamps(_ count: Int, for replica: Replica) -> Timestamp? {
    // What the system's own shard commits needs no lease: nobody else can have led it meanwhile.
    guard replica === lane.system || lane.system.raft.canServeRead(at: lane.now) else { return nil }
    return takeTimestamps(count)
  }

  private func takeTimestamps(_ count: Int) -> Timestamp? {
    guard let committed = lane.system.raft.committedInTerm else { return nil }
    return oracle.take(count, at: committed, in: lane.system.raft.term)
  }

  /// The answer to another node, or to this one's own question.
  func performTakeTimestamps(_ count: UInt32) -> Reply {
    guard let first = takeTimestamps(Int(count)) else { return Reply(.overloaded) }
    var reply = Reply(status: 200)
    reply.snapshot = first
    return reply
  }

  // MARK: Asking

  /// Its batches wait until the next question is answered. The system's own get theirs as soon as it has committed something.
  func awaitTimestamps(_ replica: Replica) {
    guard replica !== lane.system, !replica.proposals.awaitsTimestamps else { return }
    replica.proposals.awaitsTimestamps = true
    stamping.replicas.append(replica)
  }

  /// The read is of a moment of which this leader cannot tell yet whether all that belongs to it is applied.
  func awaitMoment(_ handle: RequestHandle) {
    router.setStage(.waitingForTimestamp, of: handle)
    stamping.reads.append(handle)
  }

  /// At the end of a turn.
  func askForTimestamps() {
    guard !stamping.isAsking, !stamping.replicas.isEmpty || !stamping.reads.isEmpty else { return }
    forgetWhoNeedsNone()
    guard !stamping.replicas.isEmpty || !stamping.reads.isEmpty else { return }
    var count = 1
    for replica in stamping.replicas {
      var room = replicaSet.windowRoom(of: replica)
      for position in replica.proposals.unstamped.indices {
        let more = replica.proposals.unstamped[position].handles.count
        guard room > 0, count + more <= TimestampOracle.countMax else { break }
        replica.proposals.unstamped[position].isAsked = true
        room -= replica.proposals.unstamped[position].payload.count
        count += more
      }
    }
    (stamping.askedReads, stamping.reads) = (stamping.reads, [])
    (stamping.isAsking, stamping.askedAt) = (true, lane.now)
    router.admit(
      PendingRequest(
        origin: .timestamps, deadline: lane.now + .seconds(2), shard: lane.system.shard,
        operation: .takeTimestamps(UInt32(count)),
        stage: .waitingForLeader))
  }

  /// Once in a heartbeat's time. Whichever answer comes first was given after the question was first sent.
  func findWayToOracle() {
    router.expireDetour()
    guard stamping.isAsking, !lane.system.isLeader, lane.now - stamping.askedAt >= lane.settings.raft.electionTimeoutMin
    else {
      return
    }
    stamping.askedAt = lane.now
    router.tryNextDetour()
  }

  /// Leaders that are none any more have given up their batches, others have no room for them, and reads that waited too long are answered.
  private func forgetWhoNeedsNone() {
    for replica in stamping.replicas
    where replica.proposals.unstamped.isEmpty || replicaSet.windowRoom(of: replica) <= 0 {
      replica.proposals.awaitsTimestamps = false
    }
    stamping.replicas.removeAll { !$0.proposals.awaitsTimestamps }
    stamping.reads.removeAll { router.requests[$0]?.stage != .waitingForTimestamp }
  }

  /// The answer. Without timestamps the next turn asks again.
  func toldTimestamps(_ reply: Reply) -> TimestampGrant? {
    stamping.isAsking = false
    let (replicas, reads) = (stamping.replicas, stamping.askedReads)
    stamping.askedReads = []
    guard let first = reply.snapshot else {
      stamping.reads = reads + stamping.reads
      // The next question may be for fewer.
      for replica in replicas { replica.forgetAsked() }
      return nil
    }
    stamping.replicas = []
    return TimestampGrant(first: first, replicas: replicas, reads: reads)
  }

  func checkInvariants() {
    precondition(stamping.isAsking || stamping.askedReads.isEmpty, "asked reads belong to the request in flight")
    precondition(
      stamping.replicas.allSatisfy { $0.proposals.awaitsTimestamps && $0 !== lane.system },
      "only flagged user shards wait for timestamps")
  }
}
