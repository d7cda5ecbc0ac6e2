import FSAPI
import FSTransport

/// Serves `/v1/diagnostics` with the reports of all lanes, and `/v1/profile` with the profiler of lane 0.
final class DoctorHandler {
  private let limits: EdgeLimits
  private let replies: ReplyWriter
  private let laneRequests: LaneRequests

  init(limits: EdgeLimits, replies: ReplyWriter, laneRequests: LaneRequests) {
    self.limits = limits
    self.replies = replies
    self.laneRequests = laneRequests
  }

  @inline(never)
  func report(
    _ query: DiagnosticsQuery, _ handle: StreamHandle, _ connection: Connection, _ session: ServerSession
  ) {
    // Only this connection's unread responses count, because an overloaded node needs a diagnosis most.
    guard session.waitingBytes <= limits.admission.connectionBufferedBytesMax else {
      return replies.respond(.overloaded("this connection has too many unread responses"), to: handle, session)
    }
    laneRequests.respond(
      to: handle, connection, reportsTables: true, gathering: { $0.diagnostics.report(query, $0.reporter.workload) }
    ) {
      Reply(outcome: .result, body: Diagnostics.merge($0))
    }
  }

  @inline(never)
  func startProfile(seconds: Int, _ handle: StreamHandle, _ connection: Connection) {
    laneRequests.serveInFirstLane(handle, connection) { (server, request) throws(Problem) in
      try server.diagnostics.profiler.start(seconds: seconds, for: request)
      return nil
    }
  }
}
