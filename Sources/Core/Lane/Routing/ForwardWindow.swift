import DequeModule
import FSPrimitives

/// Flow control for the large requests that this node forwards to one peer.
///
/// Forwarded requests share a link with Raft's messages. Without a window, a burst of large writes would queue up on
/// that link and delay heartbeat replies long enough for the leader to step down. Small requests bypass the window.
///
/// A request may wait at the peer for a transaction whose next request is queued here, so it counts only for a limited time.
package final class ForwardWindow {
  let peer: NodeID
  private let bytesMax: Int
  /// May still list requests that have ended since; `prune` removes those.
  private var inFlight: [(handle: RequestHandle, bytes: Int, sentAt: Instant)] = []
  private var inFlightBytes = 0
  private var waiting = Deque<RequestHandle>()

  /// A working link has delivered a request long before this.
  private static let flightTimeMax = Nanoseconds.seconds(2)

  init(peer: NodeID, bytesMax: Int) {
    self.peer = peer
    self.bytesMax = bytesMax
  }

  /// Counts a request of `bytes` bytes as in flight and returns true, or queues it and returns false.
  ///
  /// One request may overshoot the window, so that a request larger than the window can be sent.
  func acquire(_ handle: RequestHandle, bytes: Int, _ requests: RequestTable, now: Instant) -> Bool {
    let isFirstInLine = waiting.isEmpty || requests[handle]?.stage == .waitingToForward
    guard isFirstInLine, hasCredit(requests, now) else {
      waiting.append(handle)
      return false
    }
    inFlight.append((handle, bytes, now))
    inFlightBytes += bytes
    return true
  }

  /// Removes and returns the next queued request if the window has credit for it. The caller routes it again.
  func next(_ requests: RequestTable, now: Instant) -> RequestHandle? {
    guard !waiting.isEmpty, hasCredit(requests, now) else { return nil }
    while let handle = waiting.popFirst() {
      if requests[handle]?.stage == .waitingToForward { return handle }
    }
    return nil
  }

  private func hasCredit(_ requests: RequestTable, _ now: Instant) -> Bool {
    if inFlightBytes >= bytesMax { prune(requests, now) }
    return inFlightBytes < bytesMax
  }

  private func prune(_ requests: RequestTable, _ now: Instant) {
    inFlight.removeAll { requests[$0.handle]?.stage != .forwarded(peer) || now - $0.sentAt > Self.flightTimeMax }
    inFlightBytes = inFlight.reduce(0) { $0 + $1.bytes }
  }
}
