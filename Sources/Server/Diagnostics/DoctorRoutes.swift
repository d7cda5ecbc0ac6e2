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
    guard let diagnostics else { preconditionFailure("a serving node has diagnostics") }
    // Only this connection's unread responses count, because an overloaded node needs a diagnosis most.
    guard session.waitingBytes <= limits.admission.connectionBufferedBytesMax else {
      return respond(.overloaded("this connection has too many unread responses"), to: handle, session)
    }
    respond(Reply(outcome: .result, body: diagnostics.report(query)), to: handle, session)
  }

  @inline(never)
  func startProfile(seconds: Int, _ handle: StreamHandle, _ connection: Connection, _ session: ServerSession) {
    guard let diagnostics else { preconditionFailure("a serving node has diagnostics") }
    let request = PendingRequest(
      connection: connection.number, slot: Int32(connection.slot), kind: .other, isStream: false, stream: handle,
      startedAt: now)
    do throws(Problem) { try diagnostics.profiler.start(seconds: seconds, for: request) } catch {
      respond(error, to: handle, session)
    }
  }
}
