import FSAPI
import FSNode
import FSPrimitives
import FSSchema
import FSTransport

/// Serves `GET /v1/watch` and the gRPC call `WatchKeys`. It connects `WatchHub` to the clients' streams, the node and the other lanes.
final class KeyWatchHandler {
  let hub: WatchHub
  private let inbox: Inbox
  private let lanes: Lanes
  private let availability: Availability
  private let access: AccessControl
  private let identities: CredentialChecker
  private let streams: WatchStreams
  private let clock: TurnClock
  /// The tables for which the lanes send signals.
  private var announced: [TableID] = []

  init(
    inbox: Inbox, lanes: Lanes, clock: TurnClock, limits: WatchLimits, availability: Availability,
    access: AccessControl, identities: CredentialChecker, streams: WatchStreams
  ) {
    hub = WatchHub(limits: limits, seed: .random(in: .min ... .max))
    self.inbox = inbox
    self.lanes = lanes
    self.clock = clock
    self.availability = availability
    self.access = access
    self.identities = identities
    self.streams = streams
  }

  /// Starts an authorized watch. `scope` is the result of its authorization.
  @inline(never) func open(
    _ request: WatchRequest, in scope: TableScope?, _ head: RequestHead, _ view: RequestView, _ handle: StreamHandle,
    _ connection: Connection, _ session: ServerSession
  ) {
    let caller = identities.caller(view, connection)
    var options = request.options
    options.user = caller.user
    // A reader's calls belong to no connection, so they must name their user.
    var checked = scope ?? TableScope()
    if !caller.isAdministrator { checked.user = caller.user }
    let claimant = identities.claimant(view, connection)
    if let problem = rejection(of: claimant, isStorage: scope == .storage) {
      return streams.replies.respond(problem, to: handle, session)
    }
    let watcher = Watcher(request)
    let label = WatchLabel(.watch, options, in: scope)
    let stream = WatchStream(watcher, label: label, of: hub, handle, connection, session, streams)
    watcher.output = stream
    connection.watches[handle.rawValue] = stream
    let timeout = Nanoseconds.milliseconds(Router.timeoutMilliseconds(head) ?? Router.timeoutDefault)
    hub.add(watcher, options, in: checked, for: claimant, timeout: timeout, at: clock.now)
  }

  private func rejection(of claimant: Claimant, isStorage: Bool) -> Problem? {
    if isStorage { return Problem(.invalidArgument, "Stored tables cannot be watched. Use GET /v1/changes.") }
    return hub.obstacle(toWatcherOf: claimant) ?? availability.obstacleToWatches
  }

  /// Removes the replies to the hub's requests, and passes them to the hub. Returns whether there were any.
  @inline(never) func takeReplies(from replies: inout [(id: RequestID, reply: Reply)]) -> Bool {
    let own = replies.filter { WatchHub.isOwn($0.id) }
    guard !own.isEmpty else { return false }
    replies.removeAll { WatchHub.isOwn($0.id) }
    for (id, reply) in own { hub.received(reply, to: id, at: clock.now) }
    return true
  }

  /// Ends the watches if this node cannot serve them, so that their clients continue elsewhere.
  func endUnservedWatches() {
    if let problem = availability.obstacleToWatches { hub.endAll(problem) }
  }

  /// Call at `hub.nextDeadline`, and when the node begins to stop.
  @inline(never) func serve() {
    endUnservedWatches()
    for request in hub.advance(at: clock.now) {
      // This renews the lease, so that the page does not wait for the policy.
      if request.operation.scope?.user != nil { _ = access.lease.isValid(at: clock.now) }
      inbox.put(.requested(request))
    }
    let tables = hub.tables
    guard tables != announced else { return }
    announced = tables
    lanes.runInAll { [own = lanes.own] in $0.clients.changeSignals.listen(to: tables, in: own) }
  }
}
