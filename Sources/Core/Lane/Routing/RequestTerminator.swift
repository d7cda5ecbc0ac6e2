import FSAPI
import FSPrimitives

/// Ends the requests that will get no result: at their deadline, after a fault, and when the node closes.
///
/// Each reply says whether the request may have been executed, which follows from its stage.
package final class RequestTerminator {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let renderer: ReplyRenderer
  private let router: RequestRouter

  package init(lane: Lane, replicaSet: ReplicaSet, renderer: ReplyRenderer, router: RequestRouter) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.renderer = renderer
    self.router = router
  }

  /// Ends the requests whose deadline has passed. `isStaging` says whether a request has proposed only staged parts.
  package func expireRequests(isStaging: (RequestHandle, Replica?) -> Bool) {
    for handle in router.takeDue() {
      guard let request = router.requests[handle] else { continue }
      guard request.deadline <= lane.now else {
        router.watchDeadline(request.deadline, of: handle)
        continue
      }
      // The table exists, although it has no leader yet.
      if case .waitingForTable(let table) = request.stage {
        router.finish(handle, renderer.created(table))
        continue
      }
      lane.statistics.deadlinesMissed += 1
      // A batched command is still proposed at the end of the turn.
      let executed = request.stage == .batched || request.stage.mayHaveExecuted(write: request.operation.isWrite)
      router.finish(
        handle, Reply(expired(request, executed: executed && !isStaging(handle, replicaSet.replica(request.shard)))))
    }
  }

  private func expired(_ request: RoutedRequest, executed: Bool) -> Problem {
    if request.stage == .waitingForLeader { return .noQuorum }
    if request.stage == .waitingForLock {
      return Problem(
        .deadlineExceeded,
        "The request waited for a row that a transaction has locked, and was not executed. Retry it, or run "
          + "`fscluster transactions` to find that transaction.")
    }
    return .deadlinePassed(executed: executed)
  }

  /// Ends every request, because the node has failed.
  package func finishAllAfterFault(_ text: String) {
    for handle in router.requests.handles(where: { _ in true }) { finishAfterFault(handle, text) }
  }

  private func finishAfterFault(_ handle: RequestHandle, _ text: String) {
    guard let request = router.requests[handle] else { return }
    let executed = request.stage.mayHaveExecuted(write: request.operation.isWrite)
    router.finish(handle, Reply(executed ? .outcomeUnknown("The node failed: \(text).") : .failed(text)))
  }

  /// Ends every request that needs a shard, because the node is closing.
  package func finishAllAtClose() {
    for handle in router.requests.handles(where: { !$0.operation.isNodeLevel }) { finishAtClose(handle) }
  }

  private func finishAtClose(_ handle: RequestHandle) {
    guard let request = router.requests[handle] else { return }
    let executed = request.stage.mayHaveExecuted(write: request.operation.isWrite)
    router.finish(
      handle,
      Reply(
        executed
          ? .outcomeUnknown("The node stopped.") : .draining(leader: replicaSet.replica(request.shard)?.leaderName)))
  }
}
