import FSAPI
import FSTables

/// Holds this node's SQL sessions.
package final class SessionService {
  private let components: NodeSession.Components
  /// Iterated only where the order does not matter, or followed by a sort.
  private var sessions: [SessionID: NodeSession] = [:]

  package init(
    lane: Lane, replicaSet: ReplicaSet, client: ShardClient, coordinator: TransactionCoordinator,
    statements: StatementRunner, runs: RunSender,
    writePath: WritePath, monitor: TransactionMonitor, sequences: SequenceService, directReads: DirectReads,
    heldSnapshots: HeldSnapshots, leases: CatalogLeaseHolder, freshness: FreshnessExpiry,
    participant: TransactionParticipant,
    spaceBudget: SpaceBudget, historyBudget: HistoryBudget, advisoryLocks: AdvisoryLockService, replicaGets: ReplicaGets
  ) {
    let leaderSnapshots = LeaderSnapshots(
      lane: lane, client: client, heldSnapshots: heldSnapshots, copies: directReads.copies)
    let calls = SessionCalls(
      lane: lane, client: client, coordinator: coordinator, statements: statements, runs: runs, writePath: writePath,
      leases: leases, freshness: freshness, leaderSnapshots: leaderSnapshots, replicaGets: replicaGets)
    let directWrites = DirectWrites(lane: lane, reads: directReads, coordinator: coordinator, participant: participant)
    let predictor = LockPredictor(lane: lane, coordinator: coordinator)
    components = NodeSession.Components(
      lane: lane, client: client, coordinator: coordinator, monitor: monitor, calls: calls, sequences: sequences,
      advisoryLocks: advisoryLocks, directories: DirectoryCache(lane: lane), directReads: directReads,
      directWrites: directWrites,
      shortLocks: ShortLocks(lane: lane, client: client, coordinator: coordinator, predictor: predictor),
      deferredLocks: DeferredLocks(lane: lane, replicaSet: replicaSet, coordinator: coordinator, predictor: predictor),
      heldSnapshots: heldSnapshots, leases: leases, spaceBudget: spaceBudget, historyBudget: historyBudget)
  }

  /// Returns a session, and creates it at its first use.
  package func session(_ id: SessionID) -> NodeSession {
    if let session = sessions[id] { return session }
    let session = NodeSession(id, components)
    sessions[id] = session
    return session
  }

  /// Rolls back the transactions of a session that has ended.
  package func close(_ id: SessionID) { sessions.removeValue(forKey: id)?.close() }

  package var sortedSessions: [NodeSession] { sessions.values.sorted { $0.id < $1.id } }

  /// The session that has begun each transaction.
  package var owners: [TransactionID: SessionID] {
    var owners: [TransactionID: SessionID] = [:]
    for session in sortedSessions {
      for transaction in session.ownedTransactions { owners[transaction.id] = session.id }
    }
    return owners
  }

  /// Ends all requests, because the node has failed or is closing.
  package func finishAll() { for session in sortedSessions { session.abandonRequest() } }
}
