import FSAPI
import FSPrimitives
import FSRaft

// One request to a shard's leader serves all reads that were waiting when it was sent:
//
//     read A ──┐
//     read B ──┴─ request 1 ──► leader ──► index 7 ── entry 7 is applied here ──► A and B run
//          read C (request 1 is in flight) ── request 2 ──► leader ──► index 9 ── …
//
// C cannot use the first reply. The leader may have sent it before it acknowledged entry 8, and C may have begun after that.
//
// A follower usually learns of a commit only with the next append or heartbeat. The reply is itself a commit index, so the follower
// commits and applies the entries at once. They were sent before the reply, and a follower that lacks them is lagging.
//
// A follower that reads often and is near its leader also asks for a lease. Until that ends, its reads need no request at all.

/// Gets read indexes from the leaders of shards, and waits until this lane's replicas have applied them.
///
/// Invariants:
/// - A read is released only by a request that was sent after the read was added.
/// - Each read is released once, by the deadline of its request or shortly after the reply.
package final class ReadIndexClient {
  /// Continues a read, and says whether the replica has applied its read index.
  typealias Read = (_ isCurrent: Bool) -> Void

  /// The reads of one replica that no request covers yet. Each is a pending request or belongs to a session, which limits their number.
  private final class Queue {
    var reads: [Read] = []
    /// The newest snapshot of `reads`.
    var closing: Timestamp?
    var requestsInFlight = 0
    var lastSentAt = Instant.zero
    /// Whether a task will send the next request.
    var isScheduled = false
    /// Whether a timer will call `schedule` again.
    var hasTimer = false
  }

  /// Closing a timestamp can take a replication round, so the reads that need it do not share a request with the others.
  private struct QueueKey: Hashable {
    let shard: ShardID
    let closesTimestamp: Bool
  }

  private let lane: Lane
  private let raftDriver: RaftDriver
  private let client: ShardClient
  /// A queue exists while it has reads or requests in flight. Never iterated.
  private var queues: [QueueKey: Queue] = [:]

  /// While a request is in flight, the next one waits for this time or for the reply. On a fast network, reads therefore collect
  /// into few requests. On a slow one, a read does not wait for an earlier round trip.
  private static let requestSpacing = Nanoseconds.microseconds(300)
  private static let requestsInFlightMax = 8
  /// The pauses between the checks of a replica that is still applying. They double, and add up to 16 ms.
  private static let firstApplyPause = Nanoseconds.microseconds(250)
  private static let applyPauseMax = Nanoseconds.milliseconds(8)
  /// A follower with a longer round trip asks for no lease, because writes would wait for that round trip.
  private static let leaseRoundTripMax = Nanoseconds.milliseconds(5)
  /// How long a replica is left alone after a request has been in vain. Each such read takes a second round trip.
  private static let backoff = Nanoseconds.milliseconds(100)

  package init(lane: Lane, raftDriver: RaftDriver, client: ShardClient) {
    self.lane = lane
    self.raftDriver = raftDriver
    self.client = client
  }

  /// Whether a request would probably succeed without a long wait.
  func isPromising(_ replica: Replica) -> Bool {
    lane.now >= replica.reads.readIndexAllowedAt && !replica.raft.isCatchingUp && !replica.apply.isFarBehind
      && replica.apply.applyStall == nil
  }

  /// A request that takes longer declines its reads.
  var requestTimeout: Nanoseconds { lane.settings.raft.electionTimeoutMin + lane.settings.raft.electionTimeoutMin }

  /// Drops the waiting reads, which hold references to their components.
  package func cancelAll() { queues = [:] }

  /// Adds a read to the next request. With `closing`, the replica is then also complete through that timestamp.
  func add(to replica: Replica, closing: Timestamp?, _ read: @escaping Read) {
    let key = QueueKey(shard: replica.shard, closesTimestamp: closing != nil)
    #if PLANTED_BUGS
      if PlantedBug.replicaReadOldIndex.isPlanted, closing == nil,
        let answeredAt = answeredAt[replica.shard], lane.now - answeredAt < .milliseconds(50)
      {
        return lane.tasks.soon { read(true) }
      }
    #endif
    let queue = queues[key] ?? makeQueue(key)
    queue.reads.append(read)
    if let closing { queue.closing = max(queue.closing ?? closing, closing) }
    schedule(queue, key, replica)
  }

  #if PLANTED_BUGS
    /// Never iterated.
    private var answeredAt: [ShardID: Instant] = [:]
  #endif

  private func makeQueue(_ key: QueueKey) -> Queue {
    let queue = Queue()
    queues[key] = queue
    return queue
  }

  /// Sends a request at the end of this turn, or as soon as the earlier ones allow it.
  private func schedule(_ queue: Queue, _ key: QueueKey, _ replica: Replica) {
    guard !queue.isScheduled, queue.requestsInFlight < Self.requestsInFlightMax else { return }
    let dueAt = queue.lastSentAt + Self.requestSpacing
    if queue.requestsInFlight == 0 || lane.now >= dueAt {
      queue.isScheduled = true
      lane.tasks.soon { self.send(queue, key, replica) }
    } else if !queue.hasTimer {
      queue.hasTimer = true
      lane.tasks.at(dueAt) {
        queue.hasTimer = false
        if !queue.reads.isEmpty { self.schedule(queue, key, replica) }
      }
    }
  }

  private func send(_ queue: Queue, _ key: QueueKey, _ replica: Replica) {
    let reads = exchange(&queue.reads, with: [])
    precondition(!reads.isEmpty, "a request is scheduled only for waiting reads")
    let sentAt = lane.now
    let request = ReadIndexRequest(
      shard: key.shard,
      readCount: UInt32(clamping: reads.count + Int(exchange(&replica.reads.leasedReadCount, with: 0))),
      closing: queue.closing.take(), leaseHolder: sentAt < replica.reads.wantsLeaseUntil ? replica.raft.me : nil)
    queue.isScheduled = false
    queue.requestsInFlight += 1
    queue.lastSentAt = sentAt
    lane.statistics.readIndexRequests += 1
    client.call(.readIndex(request), until: lane.now + requestTimeout) { [self] reply in
      queue.requestsInFlight -= 1
      if !queue.reads.isEmpty {
        schedule(queue, key, replica)
      } else if queue.requestsInFlight == 0 {
        queues[key] = nil
      }
      guard let answer = ReadIndex(reply), commit(through: answer, at: replica) else {
        return decline(reads, at: replica)
      }
      updateLease(of: replica, with: answer, requestedAt: sentAt)
      awaitApply(of: answer, at: replica, for: reads, pause: Self.firstApplyPause)
    }
  }

  /// Takes a lease that was granted, and decides whether the next request asks for one.
  private func updateLease(of replica: Replica, with answer: ReadIndex, requestedAt: Instant) {
    guard lane.mayHoldLeases else { return }
    if answer.hasLease { replica.raft.acceptLease(at: answer.index, in: answer.term, requestedAt: requestedAt) }
    let duration = replica.raft.followerLeaseDuration
    let isNear = lane.now <= requestedAt + Self.leaseRoundTripMax
    replica.reads.wantsLeaseUntil = isNear ? lane.now + duration + duration : .zero
  }

  /// Returns false if the replica lacks the entries.
  private func commit(through answer: ReadIndex, at replica: Replica) -> Bool {
    guard !replica.isGone, replica.raft.term == answer.term else { return false }
    if replica.raft.commitIndex < answer.index { raftDriver.stepRaft(replica, .leaderCommitted(answer.index)) }
    return replica.raft.commitIndex >= answer.index
  }

  /// Applying is usually finished already, so the rare wait polls instead of adding work to `Applier`.
  private func awaitApply(
    of answer: ReadIndex, at replica: Replica, for reads: [Read], pause: Nanoseconds
  ) {
    guard replica.appliedIndex < answer.index || replica.lacksState else {
      if !replica.isLeader, replica.raft.term == answer.term {
        replica.reads.closedThrough = max(replica.reads.closedThrough, answer.closed)
      }
      #if PLANTED_BUGS
        answeredAt[replica.shard] = lane.now
      #endif
      for read in reads { read(true) }
      return
    }
    guard pause <= Self.applyPauseMax, !replica.lacksState else { return decline(reads, at: replica) }
    lane.tasks.at(lane.now + pause) {
      self.awaitApply(of: answer, at: replica, for: reads, pause: pause + pause)
    }
  }

  private func decline(_ reads: [Read], at replica: Replica) {
    replica.reads.readIndexAllowedAt = lane.now + Self.backoff
    for read in reads { read(false) }
  }
}
