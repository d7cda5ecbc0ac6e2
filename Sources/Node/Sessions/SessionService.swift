import FSAPI
import FSPrimitives
import FSTables

/// A fact about an SQL session that the driver reports.
package enum SessionEvent: Sendable {
  /// The session has no other request in progress.
  case requested(SessionRequest)
  /// Ends the current request if it is reading or waiting for a lock. A commit is never interrupted.
  case cancelled
  case rolledBack(SessionRequest.Slot)
  /// The session has ended, and has no request in progress.
  case closed
}

/// Holds this node's SQL sessions, and passes each event to its session.
final class SessionService {
  private let components: NodeSession.Components
  /// Iterated only where the order does not matter, or followed by a sort.
  private var sessions: [SessionID: NodeSession] = [:]

  init(
    lane: Lane, client: ShardClient, coordinator: TransactionCoordinator, statements: StatementRunner,
    writePath: WritePath, monitor: TransactionMonitor, sequences: SequenceService, directReads: DirectReads,
    heldSnapshots: HeldSnapshots, leases: CatalogLeaseHolder, participant: TransactionParticipant
  ) {
    let leaderSnapshots = LeaderSnapshots(lane: lane, client: client, heldSnapshots: heldSnapshots)
    let calls = SessionCalls(
      lane: lane, client: client, coordinator: coordinator, statements: statements, writePath: writePath,
      leases: leases, leaderSnapshots: leaderSnapshots)
    let directWrites = DirectWrites(lane: lane, reads: directReads, coordinator: coordinator, participant: participant)
    components = NodeSession.Components(
      lane: lane, client: client, coordinator: coordinator, monitor: monitor, calls: calls, sequences: sequences,
      directories: DirectoryCache(lane: lane), directReads: directReads, directWrites: directWrites,
      heldSnapshots: heldSnapshots, leases: leases)
  }

  /// Returns a session, and creates it at its first use.
  func session(_ id: SessionID) -> NodeSession {
    if let session = sessions[id] { return session }
    let session = NodeSession(id, components)
    sessions[id] = session
    return session
  }

  func handle(_ event: SessionEvent, of id: SessionID) {
    switch event {
    case .requested(let request):
      if let reply = session(id).start(request) { components.lane.effects.sessionReplies.append((id, reply)) }
    case .cancelled: sessions[id]?.cancel()
    case .rolledBack(let slot): sessions[id]?.rollBack(slot)
    case .closed: sessions.removeValue(forKey: id)?.close()
    }
  }

  private var sortedSessions: [NodeSession] { sessions.values.sorted { $0.id < $1.id } }

  /// The session that has begun each transaction.
  var owners: [TransactionID: SessionID] {
    var owners: [TransactionID: SessionID] = [:]
    for session in sortedSessions {
      for transaction in session.ownedTransactions { owners[transaction.id] = session.id }
    }
    return owners
  }

  /// Ends all requests, because the node has failed or is closing.
  func finishAll() { for session in sortedSessions { session.abandonRequest() } }
}
