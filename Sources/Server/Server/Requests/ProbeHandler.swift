import FSAPI
import FSTransport

/// Serves the routes that need no credentials: `/healthz`, `/readyz`, `/leaderz`, `/metrics`, `/` and the files of the console.
final class ProbeHandler {
  private let lanes: Lanes
  private let counters: EdgeCounters
  private let availability: Availability
  private let connections: ConnectionTable
  private let replies: ReplyWriter
  private let console: ConsoleHandler
  private let sql: any SQLHandlers

  init(
    lanes: Lanes, counters: EdgeCounters, availability: Availability, connections: ConnectionTable,
    replies: ReplyWriter, console: ConsoleHandler, sql: any SQLHandlers
  ) {
    self.lanes = lanes
    self.counters = counters
    self.availability = availability
    self.connections = connections
    self.replies = replies
    self.console = console
    self.sql = sql
  }

  func serve(_ probe: Probe, _ handle: StreamHandle, _ connection: Connection, _ session: ServerSession) {
    if probe != .console, probe != .root { counters.probes += 1 }
    if availability.isDraining { session.drain() }
    switch probe {
    case .alive:
      if let problem = lanes.hangProblem { return replies.respond(problem, to: handle, session) }
      replies.http.sendText(200, Array("ok\n".utf8), to: handle, of: session)
    case .ready:
      if let problem = availability.readiness { return replies.respond(problem, to: handle, session) }
      replies.http.sendText(200, Array("ready\n".utf8), to: handle, of: session)
    case .leader:
      do throws(Problem) {
        guard let view = session.request(handle) else { return }
        let database = try Router.leaderProbeDatabase(Target(view.path))
        if let problem = availability.readiness { throw problem }
        sql.serveLeaderProbe(database: database, handle, connection)
      } catch { replies.respond(error, to: handle, session) }
    case .metrics:
      do throws(Problem) {
        try Exposition.gather(from: lanes) { [self] text in
          guard !connection.isEnding else { return }
          replies.http.sendText(200, text, to: handle, of: session)
          connections.markDirty(connection)
        }
      } catch { replies.respond(error, to: handle, session) }
    case .console: console.serve(handle, connection, session)
    case .root: console.redirect(handle, session)
    }
  }
}
