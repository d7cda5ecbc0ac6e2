import FSAPI
import FSPrimitives
import FSSchema
import FSTables

// Routing for tables with several shards. The node that received a request routes it by its catalog, and the shard
// checks it against its own span. If they disagree, nothing is executed, and the node retries until its catalog has
// caught up. Clients never see a stale route.

package struct Routing {
  /// When the requests that wait for a route or a leader are retried.
  package var dueAt = Instant.never
  /// The scattered reads, by their client request. Never iterated.
  var gatherings: [RequestHandle: Gathering] = [:]
  /// One for each peer to which a large request has been forwarded.
  package private(set) var forwardWindows: [ForwardWindow] = []

  /// Returns the forward window of a peer, and creates it with a size of `bytesMax` bytes if there is none.
  mutating func window(to peer: NodeID, bytesMax: Int) -> ForwardWindow {
    if let window = forwardWindows.first(where: { $0.peer == peer }) { return window }
    let window = ForwardWindow(peer: peer, bytesMax: bytesMax)
    forwardWindows.append(window)
    return window
  }
}

/// A read that is served by sub-requests: a lookup that spans shards or tables, or a follower read that goes to the leader
/// because there is no usable local replica.
final class Gathering {
  let lookup: DividedLookup?
  /// The result reflects every write acknowledged before this time.
  var freshAt: Instant
  var bodies: [[UInt8]]
  var bytes = 0

  init(_ lookup: DividedLookup?, at now: Instant) {
    (self.lookup, freshAt, bodies) = (lookup, now, Array(repeating: [], count: lookup?.parts.count ?? 1))
  }
}

extension Reply {
  /// Peers accept payloads of up to 20 MiB.
  private static let forwardedBytesMax = 18 << 20

  /// This reply, or an error if it is so large that the peer would close the link.
  var limitedForForwarding: Reply {
    guard body.count > Self.forwardedBytesMax else { return self }
    return Reply(
      Problem(.tooLarge, "The response is too large to forward (\(body.count) bytes). Send the request to the leader."))
  }
}

extension Reply {
  /// Used only between nodes.
  package static let staleRoute = {
    var reply = Reply(Problem(.wrongNode, "The rows are in another shard."))
    reply.outcome = .staleRoute
    return reply
  }()

  @inline(__always) var isStaleRoute: Bool { outcome == .staleRoute }
}

extension Reply {
  /// The reply for a write that was resent. A failed retry says nothing about the first attempt, so the outcome becomes
  /// unknown.
  var afterResending: Reply {
    #if PLANTED_BUGS
      if PlantedBug.resendForgotten.isPlanted { return self }
    #endif
    guard let problem, problem.retry != .never || problem.code == .tableNotFound else { return self }
    let detail = "A leader received the request but did not reply, and the retry failed with `\(problem.code.name)`. "
    return Reply(Problem(.outcomeUnknown, detail + "Retry with the same idempotency key to learn the outcome."))
  }
}
