import FSPrimitives
import FSSchema
import FSTables

// Requests to tables of several shards. The node that a client has asked routes by its catalog; the shard decides by its own span. Where they
// differ nothing is executed, and that node tries again until its catalog has caught up: no client hears of a stale route.

struct Routing {
  /// When requests are tried again that wait for a route or a leader.
  var dueAt = Instant.never
  /// By the request that they answer. Only looked up.
  var gatherings: [RequestHandle: Gathering] = [:]
  /// One for each peer to which a large request has been forwarded.
  private(set) var forwardWindows: [ForwardWindow] = []

  /// Returns the forward window of a peer, and creates it with a size of `bytesMax` bytes if there is none.
  mutating func window(to peer: NodeID, bytesMax: Int) -> ForwardWindow {
    if let window = forwardWindows.first(where: { $0.peer == peer }) { return window }
    let window = ForwardWindow(peer: peer, bytesMax: bytesMax)
    forwardWindows.append(window)
    return window
  }
}

/// A read that is answered by others: a lookup by those of its shards, or a follower's read by the leader, as there is no replica here.
final class Gathering {
  let lookup: ScatteredLookup?
  /// Everything that was acknowledged before is shown.
  var moment: Instant
  var bodies: [[UInt8]]
  var bytes = 0

  init(_ lookup: ScatteredLookup?, at now: Instant) {
    (self.lookup, moment, bodies) = (lookup, now, Array(repeating: [], count: lookup?.count ?? 1))
  }
}

extension Reply {
  /// Other nodes take payloads of 20 MiB.
  private static let forwardedBytesMax = 18 << 20

  /// What is too long for another node would end its link.
  var fitting: Reply {
    guard body.count > Self.forwardedBytesMax else { return self }
    return Reply(
      Problem(.tooLarge, "The answer has \(body.count) bytes, too many to be passed on: ask the leader itself."))
  }
}

extension Reply {
  /// Between nodes only.
  static let staleRoute = Reply(Problem(.wrongNode, "The rows are in another shard."))

  /// The reply to a lookup that exceeded its response limit. Its size is unknown, so the next limit is four times as large.
  static func lookupTooLarge(for responseBytesMax: Int) -> Reply {
    Reply(responseBytesNeeded: 4 * min(responseBytesMax, TableLimits.pageBytesMax / 4))
  }

  @inline(__always) var isStaleRoute: Bool { status == 421 && problem?.leader == nil }
}

extension Operation {
  var lookupBody: [UInt8]? {
    switch self {
    case .lookup(let body): body
    case .snapshot(_, let read), .follower(let read): read.lookupBody
    default: nil
    }
  }

  func withLookup(_ body: [UInt8]) -> Operation {
    switch self {
    case .snapshot(let moment, _): .snapshot(moment, .lookup(body: body))
    case .follower: .follower(.lookup(body: body))
    default: .lookup(body: body)
    }
  }
}

extension Reply {
  /// That the second try was not executed says nothing of the first.
  var afterResending: Reply {
    #if PLANTED_BUGS
      if PlantedBug.resendForgotten.isPlanted { return self }
    #endif
    guard let problem, problem.retry != .never || problem.code == .tableNotFound else { return self }
    let detail = "A leader got the request and did not answer; the next try ended with `\(problem.code.name)`. "
    return Reply(Problem(.outcomeUnknown, detail + "Repeat it with the same idempotency key to find out."))
  }
}
