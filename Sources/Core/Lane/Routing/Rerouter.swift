import FSAPI
import FSPrimitives

/// Decides what becomes of pending requests when their leader changes or their link closes.
///
/// A request is sent again only if that cannot execute it twice: it is a read, it has an idempotency key, or it has not been executed.
package final class Rerouter {
  private let lane: Lane
  private let peerSet: PeerSet
  private let router: RequestRouter

  package init(lane: Lane, peerSet: PeerSet, router: RequestRouter) {
    self.lane = lane
    self.peerSet = peerSet
    self.router = router
  }

  /// Handles the forwarded requests after a link has closed, or those that were `lost`. Reads and idempotent writes are
  /// resent; other writes fail with an unknown outcome.
  package func abandonForwards(to node: NodeID, only lost: [RequestHandle]? = nil) {
    for handle in lost ?? router.requests.handles(where: { $0.stage == .forwarded(node) }) {
      guard let request = router.requests[handle], !maybeResend(handle, request) else { continue }
      if request.operation.isWrite {
        router.finish(
          handle, Reply(.outcomeUnknown("The connection to \(node) broke after the request was sent to it.")))
      } else {
        router.setStage(.waitingForLeader, of: handle)
        router.route(handle)
      }
    }
  }

  /// Handles a change of leader. Reads are rerouted, and writes wait briefly for the old leader's reply. They do not
  /// wait if the old leader has been silent for an election timeout, because it is then partitioned or paused.
  package func leaderChanged(_ replica: Replica, to leader: NodeID) {
    if replica === lane.system { router.oracleRoute.systemLeaderChanged() }
    guard router.requests.count > 0 else { return }
    router.routeWaiting(replica)
    let handles = router.requests.handles { request in
      if request.operation.isTransactionCall { return false }
      if request.shard == replica.shard, case .forwarded(let node) = request.stage { return node != leader }
      return false
    }
    for handle in handles {
      guard let request = router.requests[handle], case .forwarded(let old) = request.stage,
        !maybeResend(handle, request)
      else { continue }
      guard request.operation.isWrite else {
        router.route(handle)
        continue
      }
      guard peerSet.isHeard(old) else {
        let why = "\(old) stopped responding after the request was sent to it, and \(leader) is now the leader."
        router.finish(handle, Reply(.outcomeUnknown(why)))
        continue
      }
      router.shortenDeadline(of: handle, to: lane.now + lane.settings.limits.forwardGrace)
    }
  }

  /// Reroutes the requests that were waiting at a replica that no longer leads.
  package func rerouteStuck(at replica: Replica) {
    guard router.requests.count > 0 else { return }
    let stuck = router.requests.handles { request in
      guard request.shard == replica.shard else { return false }
      return switch request.stage {
      case .waitingForRead, .waitingForApply, .waitingForPage, .waitingForTimestamp, .waitingForParts, .transferring,
        .waitingForLock, .waitingForTurn, .waitingForPacer:
        true
      default: false
      }
    }
    for handle in stuck {
      // The next leader has to redo the preparation.
      router.setPrepared(handle, false)
      router.route(handle)
    }
  }

  /// Resends a forwarded request whose reply may never arrive. Returns false if it has no idempotency key.
  package func maybeResend(_ handle: RequestHandle, _ request: RoutedRequest) -> Bool {
    guard case .idempotent = request.operation else { return false }
    router.setResent(handle)
    router.setStage(.waitingForLeader, of: handle)
    router.route(handle)
    return true
  }
}
