import Primitives
import Raft

// Handing over: leadership transfer on request, and the graceful stop.

extension Node {
  /// `POST /v1/shards/1/leader`: answered when the transfer is known to have succeeded or not.
  func transfer(_ replica: Replica, _ handle: RequestHandle, to node: NodeID) {
    let voters = replica.raft.configuration.voters
    guard let target = voters.first(where: { $0.node == node }) else {
      return finish(handle, Reply(Problem(.nodeNotFound, "\(node) holds no voting replica of this shard.")))
    }
    if target == settings.me { return finish(handle, Reply(status: 204)) }
    // It would hand over at once, and each time the snapshot for it would begin anew.
    if replica.raft.followers.contains(where: { $0.member == target && $0.room == .restoring }) {
      return finish(
        handle, Reply(Problem(.conflict, "\(node) is still getting its copy of this shard: repeat it in a moment.")))
    }
    requests.setStage(.transferring, of: handle)
    stepRaft(replica, .transferRequested(target))
  }

  func transferAbandoned(_ replica: Replica, _ target: Member) {
    let text = "\(target.node) did not take over in time. Check that it runs and has caught up, then repeat."
    let handles = requests.handles { $0.shard == replica.shard && $0.stage == .transferring }
    for handle in handles { finish(handle, Reply(Problem(.conflict, text))) }
    if isDraining { handOver(replica, after: target.node) }
    routeWaiting(replica)
  }

  func drain() {
    guard !isDraining else { return }
    isDraining = true
    for replica in replicas { handOver(replica, after: settings.me.node) }
  }

  /// Asks the next node in order, so that one that cannot take over does not keep the others from it.
  private func handOver(_ replica: Replica, after node: NodeID) {
    guard fault == nil, replica.isLeader else { return }
    let linked = replica.raft.configuration.voters.filter { $0 != settings.me && isLinkOpen($0.node) }
    let current = linked.filter { !replica.raft.isCatchingUp($0) && $0.node != node }
    let others = current.isEmpty ? linked : current
    guard let target = others.first(where: { $0.node > node }) ?? others.first else { return }
    stepRaft(replica, .transferRequested(target))
  }

  /// Makes durable what waits, and seals the log. Nothing may be appended behind that: requests that still wait learn
  /// what may have happened to them, and the node is deaf from here on.
  func close() {
    guard !isClosing else { return }
    isClosing = true
    isDraining = true
    for handle in requests.handles(where: { !$0.operation.isAboutNodes }) { finishAtClose(handle) }
    if admission.writeAt != .never { admission.writeAt = now }
    journalStep(.shutdown)
  }

  private func finishAtClose(_ handle: RequestHandle) {
    guard let request = requests[handle] else { return }
    let executed = request.stage.mayHaveExecuted(write: request.operation.isWrite)
    finish(
      handle,
      Reply(executed ? .outcomeUnknown("The node stopped.") : .draining(leader: replica(request.shard)?.leaderName)))
  }

  private var canHandOver: Bool {
    guard fault == nil else { return false }
    return replicas.contains { replica in
      replica.isLeader && replica.raft.configuration.voters.contains { $0 != settings.me && isLinkOpen($0.node) }
    }
  }

  /// Drained: no request waits, and leadership is elsewhere if anybody could take it.
  func reportDrained() {
    guard isDraining, !drainReported else { return }
    guard requests.count == 0, !canHandOver else { return }
    drainReported = true
    effects.drained = true
  }
}
