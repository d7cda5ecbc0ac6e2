// Requests to tables of several shards. The node that a client has asked routes by its catalog; the shard decides by its own span. Where they
// differ nothing is executed, and that node tries again until its catalog has caught up: no client hears of a stale route.

import Primitives
import Tables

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

extension Node {
  private static let routeInterval = Nanoseconds.milliseconds(50)

  func awaitRoutes() { routing.dueAt = now }

  /// At the end of a turn.
  func routeAgain() {
    routing.dueAt = .never
    guard requests.count > 0 else { return }
    for handle in requests.handles(where: { $0.stage == .waitingForRoute || $0.stage == .waitingForLeader }) {
      guard let request = requests[handle], request.stage == .waitingForRoute || request.stage == .waitingForLeader
      else { continue }
      if request.stage == .waitingForRoute { requests.move(handle, to: shard(of: request.operation)) }
      route(handle)
    }
  }

  /// Its shard does not have its rows. False: that is for the node to hear from which it came.
  func awaitRoute(_ handle: RequestHandle) -> Bool {
    guard let request = requests[handle] else { return true }
    if case .peer = request.origin { return false }
    statistics.staleRoutes += 1
    requests.setStage(.waitingForRoute, of: handle)
    routing.dueAt = min(routing.dueAt, shard(of: request.operation) == request.shard ? now + Self.routeInterval : now)
    return true
  }

  // MARK: Reads in parts

  /// True when it is a lookup in several shards, which is under way now.
  func scatter(_ handle: RequestHandle, _ request: PendingRequest) -> Bool {
    guard let body = request.operation.lookupBody else { return false }
    if case .peer = request.origin { return false }
    let catalog = system.machine.catalog
    guard let table = catalog.table(of: request.operation), catalog.isSplit(table.id),
      let lookup = body.withBytes({ ScatteredLookup($0, of: table, catalog) })
    else { return false }
    gather(handle, request, lookup) { request.operation.withLookup(lookup.body($0)) }
    return true
  }

  func gather(
    _ handle: RequestHandle, _ request: PendingRequest, _ lookup: ScatteredLookup?, _ operation: (Int) -> Operation
  ) {
    routing.gatherings[handle] = Gathering(lookup, at: now)
    requests.setStage(.gathering(lookup?.count ?? 1), of: handle)
    // The parts share the response limit, unless it already allows the largest possible response.
    let bytesMax = request.responseBytesMax
    let partBytesMax = bytesMax < TableLimits.pageBytesMax ? bytesMax / (lookup?.count ?? 1) : bytesMax
    for number in 0..<(lookup?.count ?? 1) where requests[handle] != nil {
      let part = operation(number)
      admit(
        PendingRequest(
          origin: .part(of: handle, number), deadline: request.deadline, shard: shard(of: part), operation: part,
          stage: .waitingForLeader, responseBytesMax: partBytesMax))
    }
  }

  /// Each part ends by the deadline of the whole, so nothing of a gathering stays behind.
  func gathered(_ handle: RequestHandle, _ number: Int, _ part: Reply) {
    guard let gathering = routing.gatherings.removeValue(forKey: handle), let request = requests[handle],
      case .gathering(let left) = request.stage
    else { return }
    if gathering.lookup != nil, part.responseBytesNeeded != nil {
      return finish(handle, .lookupTooLarge(for: request.responseBytesMax))
    }
    var reply = part
    if let age = part.staleness {
      gathering.moment = min(gathering.moment, Instant(nanoseconds: now.nanoseconds - age.rawValue))
    }
    if case .follower = request.operation, part.problem?.retry ?? .never == .never {
      reply.staleness = now - gathering.moment
    }
    guard let lookup = gathering.lookup, part.problem == nil else { return finish(handle, reply) }
    gathering.bodies[number] = part.body
    gathering.bytes += part.body.count
    if gathering.bytes > TableLimits.pageBytesMax, let refusal = ReadOutcome.tooLarge.refusal(table: nil) {
      return finish(handle, Reply(Problem(refusal, of: request.operation)))
    }
    guard left == 1 else {
      routing.gatherings[handle] = gathering
      return requests.setStage(.gathering(left - 1), of: handle)
    }
    guard let body = lookup.gathered(gathering.bodies) else {
      return finish(handle, Reply(Problem(.internalError, "A shard's rows could not be read.")))
    }
    // Each shard has shown a moment of its own, unless one was asked for.
    reply.snapshot = if case .snapshot(let moment, _) = request.operation { moment } else { nil }
    reply.body = body
    finish(handle, reply)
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
  fileprivate var lookupBody: [UInt8]? {
    switch self {
    case .lookup(let body): body
    case .snapshot(_, let read), .follower(let read): read.lookupBody
    default: nil
    }
  }

  fileprivate func withLookup(_ body: [UInt8]) -> Operation {
    switch self {
    case .snapshot(let moment, _): .snapshot(moment, .lookup(body: body))
    case .follower: .follower(.lookup(body: body))
    default: .lookup(body: body)
    }
  }
}
