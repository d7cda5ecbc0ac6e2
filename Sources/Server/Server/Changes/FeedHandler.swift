import FSAPI
import FSNode
import FSPrimitives
import FSTransport

/// The state of one open feed.
struct FeedStream {
  /// The time that the node has for a page once the feed has begun. It covers a failover.
  static let pageTime = Nanoseconds.seconds(30)
  /// A feed ends if its client reads nothing for this long.
  static let stallTime = Nanoseconds.seconds(60)

  let claimant: Claimant
  let label: WatchLabel
  let openedAt: Instant
  /// The call for the next page, or nil while one is in progress.
  var next: FeedCall?
  var scope: TableScope?
  var hasBegun = false
  /// Since when the feed has been waiting for its client to read.
  var fullSince = Instant.never
  /// If set, events are sent as gRPC messages.
  var call: Call?
}

/// Serves open change feeds.
///
/// Like a streaming scan, a feed asks the node for its next page when the client has read most of the previous one, so a slow client
/// holds one page.
final class FeedHandler {
  private let clock: TurnClock
  private let limits: EdgeLimits
  private let connections: ConnectionTable
  private let authorizer: RequestAuthorizer
  private let replies: ReplyWriter
  private let submitter: RequestSubmitter

  init(
    clock: TurnClock, limits: EdgeLimits, connections: ConnectionTable, authorizer: RequestAuthorizer,
    replies: ReplyWriter, submitter: RequestSubmitter
  ) {
    self.clock = clock
    self.limits = limits
    self.connections = connections
    self.authorizer = authorizer
    self.replies = replies
    self.submitter = submitter
  }

  private var now: Instant { clock.now }

  /// The open feeds.
  var pool: FairPool {
    var pool = FairPool(limits.feeds)
    for case let connection? in connections.slots {
      for feed in connection.feeds.values { pool.add(1, for: feed.claimant) }
    }
    return pool
  }

  func open(
    _ options: FeedOptions, in scope: TableScope?, for claimant: Claimant, _ head: RequestHead, _ handle: StreamHandle,
    _ connection: Connection,
    _ session: ServerSession
  ) {
    if case let pool = pool, !pool.allows(claimant) {
      let problem = pool.rejection(of: claimant, .overloaded, remedy: "Close some, or use another node.")
      return replies.respond(problem, to: handle, session)
    }
    if let problem = submitter.overload(.scan, connection) { return replies.respond(problem, to: handle, session) }
    connection.feeds[handle.rawValue] = FeedStream(
      claimant: claimant, label: WatchLabel(.feed, options, in: scope), openedAt: now, next: .open(options),
      scope: scope)
    fetch(handle, connection, within: .milliseconds(Router.timeoutMilliseconds(head) ?? Router.timeoutDefault))
  }

  /// Asks the node for the feed's next page, unless it is working on one.
  func fetch(_ handle: StreamHandle, _ connection: Connection, within time: Nanoseconds = FeedStream.pageTime) {
    guard let call = connection.feeds[handle.rawValue]?.next.take() else { return }
    connection.feeds[handle.rawValue]?.fullSince = .never
    let id = connections.pending.insert(
      PendingRequest(
        connection: connection.number, slot: Int32(connection.slot), kind: .other, isStream: true, stream: handle,
        startedAt: now))
    let operation = Operation.feed(call).scoped(connection.feeds[handle.rawValue]?.scope)
    submitter.passToNode(Request(id: id, deadline: now + time, operation: operation), .other, slot: connection.slot)
  }

  func handlePage(_ reply: Reply, _ handle: StreamHandle, _ connection: Connection, _ session: ServerSession) {
    guard var feed = connection.feeds.removeValue(forKey: handle.rawValue), let view = session.request(handle) else {
      return
    }
    let body: [UInt8]
    do throws(Problem) {
      // A feed outlives the check of its credentials and its roles, which may have been revoked since.
      if let problem = reply.problem
        ?? authorizer.revocation(of: feed.scope == .storage ? .backup : .tables, view, connection)
      {
        throw problem
      }
      body = try self.body(of: reply, feed.call)
    } catch {
      if authorizer.postponeStream(
        after: error, connection, { [unowned self] in handlePage(reply, handle, connection, session) })
      {
        connection.feeds[handle.rawValue] = feed
        return
      }
      guard feed.hasBegun, feed.call == nil else { return replies.respond(error, to: handle, session) }
      return replies.abortLines(error, cursor: nil, handle, session)
    }
    if !feed.hasBegun {
      feed.hasBegun = true
      replies.count(status: 200)
      if feed.call == nil {
        replies.http.beginLines(handle, snapshot: nil, of: session)
      } else {
        replies.grpc.begin(reply, handle, of: session)
      }
    }
    guard let waiting = session.write(handle, sharing: body) else { return }
    guard let cursor = reply.page?.next else {
      return feed.call == nil
        ? replies.http.endLines(cursor: nil, of: handle, in: session) : replies.grpc.end(handle, of: session)
    }
    feed.next = .next(cursor)
    feed.fullSince = now
    connection.feeds[handle.rawValue] = feed
    if waiting < limits.http.streamLowBytes { fetch(handle, connection) }
  }

  private func body(of reply: Reply, _ call: Call?) throws(Problem) -> [UInt8] {
    if let deadline = call?.deadline, deadline <= now { throw .callExpired }
    // See `SQLTableRequest.encodeEvents`.
    guard reply.body.isEmpty else { return reply.body }
    return try FeedEvent.encode(reply.page?.events ?? [], asMessages: call != nil)
  }

  /// Resets the feeds whose clients have stopped reading.
  func resetStalled(_ connection: Connection, _ session: ServerSession) {
    for (name, feed) in connection.feeds where now - feed.fullSince > FeedStream.stallTime {
      connection.feeds[name] = nil
      session.reset(StreamHandle(rawValue: name))
    }
  }
}
