import FSPrimitives

/// Finds the forwarded requests that will never get a reply, so that they do not wait until their deadline.
///
/// A link carries payloads in one direction, and a lane is notified only when its own link closes. A reply is dropped unnoticed
/// while the link back is still reconnecting, and any payload is dropped if a buffer is full. A timeout cannot detect that, because
/// a request may rightly wait for a lock for any time. The sender therefore asks, and takes one step in each round:
///
///     forwarded ─► seen ─► asked ── the target does not have it ──► missing ─► treated as if the link had closed
///                            └─ asked again in each round
///
/// The last step lets a reply arrive that the answer has overtaken. A wrong verdict is safe in any case: a read is sent again, and a
/// write without an idempotency key fails with an unknown outcome. A node of release 1.0 ignores the question.
package final class ForwardAudit {
  private enum State {
    case seen, asked, missing
  }

  private let lane: Lane
  private let peerSet: PeerSet
  private let router: RequestRouter
  private let rerouter: Rerouter

  /// The requests that were forwarded at the time of the last round, and have had no reply since. Never iterated.
  private var watched: [RequestHandle: (target: NodeID, state: State)] = [:]
  private var nextRound = Instant.zero

  private static let interval = Nanoseconds.milliseconds(500)

  package init(lane: Lane, peerSet: PeerSet, router: RequestRouter, rerouter: Rerouter) {
    self.lane = lane
    self.peerSet = peerSet
    self.router = router
    self.rerouter = rerouter
  }

  /// Runs a round if one is due. Call it with the node heartbeats, so that it needs no timer.
  package func runWhenDue() {
    guard lane.now >= nextRound else { return }
    nextRound = lane.now + Self.interval
    let previous = exchange(&watched, with: [:])
    guard router.requests.count > 0 else { return }
    var questions: [NodeID: [UInt64]] = [:]
    for handle in router.requests.handles(where: { if case .forwarded = $0.stage { true } else { false } }) {
      guard case .forwarded(let target)? = router.requests[handle]?.stage else { continue }
      switch previous[handle]?.target == target ? previous[handle]?.state : nil {
      case nil: watched[handle] = (target, .seen)
      case .seen, .asked:
        watched[handle] = (target, .asked)
        questions[target, default: []].append(handle.rawValue)
      case .missing:
        lane.statistics.forwardsLost += 1
        rerouter.abandonForwards(to: target, only: [handle])
      }
    }
    for peer in peerSet.peers {
      if let ids = questions[peer.node] { peerSet.send(.forwardsPending(ids), to: peer.node) }
    }
  }

  /// Forgets a request that has had a reply. It may be forwarded again under the same ID.
  @inline(__always) package func noteReply(to id: UInt64) {
    if !watched.isEmpty { watched[RequestHandle(id)] = nil }
  }

  /// Reports to a peer which of the requests that it waits for are not in progress here.
  package func check(_ ids: [UInt64], of sender: NodeID) {
    var inProgress = Set<UInt64>()
    for handle in router.requests.handles(where: { $0.origin.isRemote }) {
      if case .peer(sender, let id)? = router.requests.origin(of: handle) { inProgress.insert(id) }
    }
    let missing = ids.filter { !inProgress.contains($0) }
    if !missing.isEmpty { peerSet.send(.forwardsMissing(missing), to: sender) }
  }

  package func noteMissing(_ ids: [UInt64], at target: NodeID) {
    for id in ids {
      guard let entry = watched[RequestHandle(id)], entry.target == target, entry.state == .asked else { continue }
      watched[RequestHandle(id)] = (target, .missing)
    }
  }
}
