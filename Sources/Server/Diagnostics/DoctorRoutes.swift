import FSAPI
import FSTransport

/// `/v1/diagnostics` and `/v1/profile`, which concern only the responding node.
enum DoctorRoutes {
  static func report(_ head: RequestHead, _ target: Target) -> Route {
    guard head.method == .get || head.method == .head else { return Router.notAllowed("GET, HEAD") }
    if let problem = Router.noBody(head) ?? Router.noCondition(head) { return .rejected(problem) }
    do throws(Problem) { return .diagnostics(try Router.diagnosticsQuery(target)) } catch { return .rejected(error) }
  }

  static func profile(_ head: RequestHead, _ target: Target) -> Route {
    guard head.method == .post else { return Router.notAllowed("POST") }
    if let problem = Router.noBody(head) ?? Router.noCondition(head) { return .rejected(problem) }
    do throws(Problem) { return .profile(seconds: try Router.profileSeconds(target)) } catch { return .rejected(error) }
  }
}

extension Clients {
  @inline(never)
  func serveDiagnostics(
    _ query: DiagnosticsQuery, _ handle: StreamHandle, _ connection: Connection, _ session: ServerSession
  ) {
    // Only this connection's unread responses count, because an overloaded node needs a diagnosis most.
    guard session.waitingBytes <= limits.admission.connectionBufferedBytesMax else {
      return respond(.overloaded("this connection has too many unread responses"), to: handle, session)
    }
    respond(to: handle, connection, gathering: { $0.diagnostics.report(query) }) {
      Reply(outcome: .result, body: Diagnostics.merge($0))
    }
  }

  @inline(never)
  func startProfile(seconds: Int, _ handle: StreamHandle, _ connection: Connection) {
    serveInFirstLane(handle, connection) { (server, request) throws(Problem) in
      try server.diagnostics.profiler.start(seconds: seconds, for: request)
      return nil
    }
  }
}
