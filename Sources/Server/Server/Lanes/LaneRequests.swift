import FSAPI
import FSNode
import FSPrimitives
import FSTransport

/// Serves the requests that concern the whole node, and therefore need other lanes than that of their connection.
final class LaneRequests {
  private let lanes: Lanes
  private let clock: TurnClock

  init(lanes: Lanes, clock: TurnClock) {
    self.lanes = lanes
    self.clock = clock
  }

  private var now: Instant { clock.now }

  /// Responds with a reply that is made from the results of all lanes.
  func respond<Value: Sendable>(
    to handle: StreamHandle, _ connection: Connection, reportsTables: Bool = false,
    gathering body: @escaping @Sendable (Server) -> Value,
    _ combine: @escaping ([Value]) -> Reply
  ) {
    var request = PendingRequest(handle, of: connection, at: now)
    request.reportsTables = reportsTables
    do throws(Problem) {
      try lanes.gather(body) { [lanes, request] in lanes.respond(combine($0), to: request) }
    } catch { lanes.respond(Reply(error), to: request) }
  }

  /// Lets lane 0 serve a request. If `body` returns nil, it responds later through `Lanes.respond`.
  func serveInFirstLane(
    _ handle: StreamHandle, _ connection: Connection,
    _ body: @escaping @Sendable (Server, PendingRequest) throws(Problem) -> Reply?
  ) {
    lanes.run(in: LaneID(0)) { [request = PendingRequest(handle, of: connection, at: now)] server in
      let reply: Reply?
      do throws(Problem) { reply = try body(server, request) } catch { reply = Reply(error) }
      if let reply { server.lanes.respond(reply, to: request) }
    }
  }
}
