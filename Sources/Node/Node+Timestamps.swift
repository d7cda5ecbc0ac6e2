import Primitives
import Raft
import Tables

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
  /// Questions go to this node, which passes them on; the direct way is tried again at that time.
  var detour: NodeID?
  var directAt = Instant.zero
  /// How many were tried: each peer has its turn.
  var detours = 0
}

extension Node {
  /// Timestamps for so many commands of the replica, which leads. Nil while there are none.
  func takeTimestamps(_ count: Int, for replica: Replica) -> Timestamp? {
    // What the system's own shard commits needs no lease: nobody else can have led it meanwhile.
    guard replica === system || system.raft.canServeRead(at: now) else { return nil }
    return takeTimestamps(count)
  }

  private func takeTimestamps(_ count: Int) -> Timestamp? {
    guard let committed = system.raft.committedInTerm else { return nil }
    return oracle.take(count, at: committed, in: system.raft.term)
  }

  /// The answer to another node, or to this one's own question.
  func performTakeTimestamps(_ count: UInt32) -> Reply {
    guard let first = takeTimestamps(Int(count)) else { return Reply(.overloaded) }
    var reply = Reply(status: 200)
    reply.snapshot = first
    return reply
  }

  /// While tables are written and the system's shard is not, nothing is committed there: then a small command is.
  func renewTimestamps() {
    guard let committed = system.raft.committedInTerm, oracle.isLow(at: committed), !system.advanceInFlight,
      !system.raft.isTransferring, hasRoomForOwnWork(of: system)
    else { return }
    proposeAdvanceNow(system)
  }

  // MARK: Asking

  /// Its batches wait until the next question is answered. The system's own get theirs as soon as it has committed something.
  func awaitTimestamps(_ replica: Replica) {
    guard replica !== system, !replica.awaitsTimestamps else { return }
    replica.awaitsTimestamps = true
    stamping.replicas.append(replica)
  }

  /// The read is of a moment of which this leader cannot tell yet whether all that belongs to it is applied.
  func awaitMoment(_ handle: RequestHandle) {
    requests.setStage(.waitingForTimestamp, of: handle)
    stamping.reads.append(handle)
  }

  /// At the end of a turn.
  func askForTimestamps() {
    guard !stamping.isAsking, !stamping.replicas.isEmpty || !stamping.reads.isEmpty else { return }
    forgetWhoNeedsNone()
    guard !stamping.replicas.isEmpty || !stamping.reads.isEmpty else { return }
    var count = 1
    for replica in stamping.replicas {
      var room = windowRoom(of: replica)
      for position in replica.unstamped.indices {
        let more = replica.unstamped[position].handles.count
        guard room > 0, count + more <= TimestampOracle.countMax else { break }
        replica.unstamped[position].isAsked = true
        room -= replica.unstamped[position].payload.count
        count += more
      }
    }
    (stamping.askedReads, stamping.reads) = (stamping.reads, [])
    (stamping.isAsking, stamping.askedAt) = (true, now)
    admit(
      PendingRequest(
        origin: .timestamps, deadline: now + .seconds(2), shard: system.shard,
        operation: .takeTimestamps(UInt32(count)),
        stage: .waitingForLeader))
  }

  /// Once in a heartbeat's time. Whichever answer comes first was given after the question was first sent.
  func findWayToOracle() {
    if now >= stamping.directAt, system.leader != nil { stamping.detour = nil }
    guard stamping.isAsking, !system.isLeader, now - stamping.askedAt >= settings.raft.electionTimeoutMin else {
      return
    }
    let ways = peers.map(\.node).filter { isHeard($0) && $0 != stamping.detour ?? system.leader }
    stamping.detours += 1
    stamping.detour = ways.isEmpty ? nil : ways[stamping.detours % ways.count]
    (stamping.askedAt, stamping.directAt) = (now, now + .seconds(10))
    for handle in requests.handles(where: { if case .timestamps = $0.origin { true } else { false } }) { route(handle) }
  }

  /// Nil: straight to its leader. Of that a node hears nothing that has left the system's shard.
  var wayToOracle: NodeID? {
    guard stamping.detour == nil, system.isNobody else { return stamping.detour }
    return system.raft.successors.map(\.node).first(where: isHeard)
  }

  /// Whether another node's request is passed on to the oracle. Never in a circle: a leader that is none any more knows of a later one.
  func relays(_ operation: Operation, of node: NodeID) -> Bool {
    guard case .takeTimestamps = operation, let leader = system.leader else { return false }
    return leader != node
  }

  /// Leaders that are none any more have given up their batches, others have no room for them, and reads that waited too long are answered.
  private func forgetWhoNeedsNone() {
    for replica in stamping.replicas where replica.unstamped.isEmpty || windowRoom(of: replica) <= 0 {
      replica.awaitsTimestamps = false
    }
    stamping.replicas.removeAll { !$0.awaitsTimestamps }
    stamping.reads.removeAll { requests[$0]?.stage != .waitingForTimestamp }
  }

  /// The answer. Without timestamps the next turn asks again.
  func toldTimestamps(_ reply: Reply) {
    stamping.isAsking = false
    let (replicas, reads) = (stamping.replicas, stamping.askedReads)
    stamping.askedReads = []
    guard var next = reply.snapshot else {
      stamping.reads = reads + stamping.reads
      // The next question may be for fewer.
      for replica in replicas { replica.forgetAsked() }
      return
    }
    stamping.replicas = []
    prefetchProposing(replicas)
    for replica in replicas {
      replica.awaitsTimestamps = false
      if replica.isGone { continue }
      while let batch = replica.unstamped.first, batch.isAsked {
        proposeFirst(of: replica, next)
        next = next + UInt64(batch.handles.count)
      }
      if !replica.unstamped.isEmpty { awaitTimestamps(replica) }
    }
    for handle in reads { readMoment(handle, through: next) }
  }

  /// Nothing of this shard gets a timestamp up to `moment` any more.
  private func readMoment(_ handle: RequestHandle, through moment: Timestamp) {
    guard let request = requests[handle], request.stage == .waitingForTimestamp else { return }
    guard let replica = replica(request.shard), replica.isLeader else { return route(handle) }
    let last = replica.raft.lastIndex
    replica.close(through: moment, at: last)
    requests.setPrepared(handle)
    if replica.appliedIndex >= last { runRead(handle) } else { waitForApply(replica, handle, through: last) }
  }
}
