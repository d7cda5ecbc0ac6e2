import FSAPI
import FSPrimitives
import FSStore
import FSTables

// A follower serves linearizable reads from its own replica (Docs/Decisions/0196). The router offers each request before it
// forwards it:
//
//     the read needs                                      the replica waits for
//     the latest version, or a local snapshot             a read index that was requested after the read arrived
//     the same, while the replica has a lease             nothing
//     a snapshot through which the replica is complete    nothing
//     a newer snapshot of a transaction                   a read index, with which the leader closes that snapshot
//
// A follower's applied state is one that its leader had. With the read index applied, it has every write that was acknowledged before
// the read began, so the leader's code gives the right result on it: for intents, fences, spans and the horizon alike. The leader
// checks what is not in that state, which is its own lease and the cluster's role.
//
// The follower delivers only results. It forwards a read that meets a prepared intent or any error, because only the leader can wait
// for a transaction, and a stale catalog could explain the error.

/// Where a pending read stands with the local replica.
package enum ReplicaReadState: UInt8 {
  case untried
  /// The replica is current enough, and the read waits for one of its pages.
  case waitingForPage
  /// The read has had its one attempt, or is having it. If it is routed again, it goes to the leader.
  case tried
}

/// Serves reads from the replicas that this lane follows.
///
/// Invariants:
/// - A read runs from the task queue or after a page has arrived, so never while a command is being applied.
/// - A read that is declined has had no effect.
package final class ReplicaReader {
  /// What a read waits for.
  private enum Need {
    case nothing
    case readIndex(closing: Timestamp?)
  }

  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let activity: ShardActivity
  private let peerSet: PeerSet
  private let router: RequestRouter
  private let readPath: ReadPath
  private let client: ShardClient
  private let coordinator: TransactionCoordinator
  private let readIndexes: ReadIndexClient

  package init(
    lane: Lane, replicaSet: ReplicaSet, activity: ShardActivity, peerSet: PeerSet, router: RequestRouter,
    readPath: ReadPath, client: ShardClient, coordinator: TransactionCoordinator, readIndexes: ReadIndexClient
  ) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.activity = activity
    self.peerSet = peerSet
    self.router = router
    self.readPath = readPath
    self.client = client
    self.coordinator = coordinator
    self.readIndexes = readIndexes
  }

  // MARK: - Admission

  /// Takes a request that is about to be forwarded to the leader of the replica's shard. Returns false if it must be.
  package func take(_ handle: RequestHandle, _ request: RoutedRequest, at replica: Replica) -> Bool {
    guard request.replicaRead == .untried else {
      if request.replicaRead == .waitingForPage { noteDeclined(handle) }
      return false
    }
    // The spans of a trace show the leader's work.
    guard !lane.tracer.isActive || lane.tracer.context(of: handle) == nil else { return false }
    guard replica.isReadable else { return passToOtherLane(handle, request, of: replica) }
    guard let need = need(of: request, at: replica), replicaSet.offersReads(replica) else { return false }
    router.setReplicaRead(.tried, of: handle)
    guard replicaSet.canReadFollower(replica) else {
      noteDeclined(handle)
      return false
    }
    switch need {
    case .nothing: runSoon(handle)
    case .readIndex(closing: nil) where replica.isCurrentFollower(at: lane.now):
      activity.countLeasedRead(replica)
      runSoon(handle)
    case .readIndex(let closing):
      guard readIndexes.isPromising(replica) else {
        noteDeclined(handle)
        return false
      }
      router.setStage(.waitingForReadIndex, of: handle)
      readIndexes.add(to: replica, closing: closing) { [self] isCurrent in
        guard router.requests.stage(of: handle) == .waitingForReadIndex else { return }
        if isCurrent { run(handle) } else { decline(handle) }
      }
    }
    return true
  }

  /// Returns nil if only the leader serves the request.
  private func need(of request: RoutedRequest, at replica: Replica) -> Need? {
    guard case .shard(let read) = request.operation else {
      guard request.operation.readsRowsOfOneTable else { return nil }
      // Only the leader can tell whether a client's timestamp is in the future. An older one needs the read index for the fences.
      if case .snapshot(let timestamp, _) = request.operation, timestamp > replica.latestTimestamp() { return nil }
      return .readIndex(closing: nil)
    }
    guard case .call = request.origin, read.action.isServedByFollowers, hasNoIntents(read) else { return nil }
    guard let timestamp = read.readTimestamp else { return .readIndex(closing: nil) }
    guard timestamp <= replica.latestTimestamp() else { return .readIndex(closing: timestamp) }
    // A fence also stops the transactions that began before it was raised.
    return read.obeysFences ? .readIndex(closing: nil) : .nothing
  }

  /// A transaction must see its own intents, which are newer than its snapshot and may not be applied here.
  private func hasNoIntents(_ read: ShardRequest) -> Bool {
    guard read.transaction.begin != .zero else { return true }
    guard let tables = coordinator.transaction(read.transaction)?.tablesWithIntents else { return false }
    guard case .get(let keys, _) = read.action else { return !tables.contains(read.table) }
    return tables.isEmpty || !keys.contains { tables.contains(StateKey.table(of: $0)) }
  }

  /// Forwards a client's read to the lane of this node that has the replica. Returns false if there is none.
  private func passToOtherLane(_ handle: RequestHandle, _ request: RoutedRequest, of replica: Replica) -> Bool {
    let me = lane.settings.me.node
    guard case .client = request.origin, request.operation.readsRowsOfOneTable, replicaSet.offersReads(replica),
      replica.leader?.host != me.host, let member = replica.member(on: me.host), member != me,
      peerSet.isLinkOpen(member)
    else { return false }
    router.setReplicaRead(.tried, of: handle)
    router.forward(handle, request, to: member)
    return true
  }

  // MARK: - Execution

  private func runSoon(_ handle: RequestHandle) {
    router.setStage(.waitingForReadIndex, of: handle)
    lane.tasks.soon { [self] in if router.requests.stage(of: handle) == .waitingForReadIndex { run(handle) } }
  }

  private func runInBackground(_ handle: RequestHandle) {
    router.setStage(.waitingForReadIndex, of: handle)
    lane.tasks.inBackground { [self] in if router.requests.stage(of: handle) == .waitingForReadIndex { run(handle) } }
  }

  /// Runs a read for which the replica is current enough, also after a page has arrived.
  package func run(_ handle: RequestHandle) {
    guard let request = router.requests[handle] else { return }
    if request.replicaRead == .waitingForPage { router.setReplicaRead(.tried, of: handle) }
    guard let replica = replicaSet.replica(request.shard), replicaSet.canReadFollower(replica) else {
      return decline(handle)
    }
    guard !lane.budget.defers(request.operation.readWork) else { return runInBackground(handle) }
    do throws(PageMissing) {
      if case .shard(let read) = request.operation {
        guard let response = try response(to: read, at: replica) else { return decline(handle) }
        lane.statistics.replicaTransactionReads += 1
        noteServed(request, at: replica)
        client.respond(to: handle, with: response)
      } else {
        guard let reply = try readPath.replyAtFollower(replica, handle, request) else { return decline(handle) }
        lane.statistics.replicaRowReads += 1
        noteServed(request, at: replica)
        router.finish(handle, reply)
      }
    } catch {
      router.setReplicaRead(.waitingForPage, of: handle)
      readPath.waitForPage(error, handle)
    }
  }

  /// Returns nil if the leader has to decide.
  private func response(to read: ShardRequest, at replica: Replica) throws(PageMissing) -> ShardResponse? {
    guard read.readTimestamp ?? .zero <= replica.latestTimestamp() else { return nil }
    let response = try lane.hooks.read(replica, read)
    lane.budget.spend(on: response, to: read)
    switch response {
    case .blocked, .wrongShard, .tableDropped, .shardLost, .fenced: return nil
    // For the check of a cached result, a conflict only means that the query has to run.
    case .conflict: if case .checkTable = read.action { return response } else { return nil }
    default: return response
    }
  }

  private func noteServed(_ request: RoutedRequest, at replica: Replica) {
    lane.statistics.reads += 1
    activity.countReplicaRead(replica, request.operation)
  }

  private func decline(_ handle: RequestHandle) {
    noteDeclined(handle)
    router.route(handle)
  }

  private func noteDeclined(_ handle: RequestHandle) {
    lane.statistics.replicaReadsDeclined += 1
    router.setReplicaRead(.tried, of: handle)
    _ = router.takePartial(of: handle)
  }
}

extension Operation {
  /// Whether the operation is a get, a lookup or a scan of the row API, at the latest version or at a snapshot.
  package var readsRowsOfOneTable: Bool {
    switch self {
    case .get, .scan, .lookup, .read: true
    case .snapshot(_, let read): read.readsRowsOfOneTable
    default: false
    }
  }
}

extension ShardRequest.Action {
  /// Whether the result depends only on the applied state, and no commit relies on it.
  fileprivate var isServedByFollowers: Bool {
    switch self {
    case .get, .scan, .scanRanges, .evaluate, .takeSnapshot, .checkTable, .listChanges, .survey: true
    default: false
    }
  }
}
