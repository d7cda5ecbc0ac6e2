import FSAPI
import FSSQLStorage
import FSTransport

/// Responds to requests over HTTP and gRPC, counts the responses, and logs the errors that an operator must see.
///
/// A problem is written in the protocol of its request. A handler that streams its response uses `http` or `grpc` directly, and calls
/// `count` once.
package final class ReplyWriter {
  private let log: ThrottledLog
  private let counters: EdgeCounters
  private let names: any NameTranslator
  package let http: Responder
  package let grpc: CallResponder
  private let shedResponder = ShedResponder()

  init(log: ThrottledLog, counters: EdgeCounters, names: any NameTranslator, http: Responder) {
    self.log = log
    self.counters = counters
    self.names = names
    self.http = http
    grpc = CallResponder(http)
  }

  /// Counts a response for `/metrics`.
  @inline(__always) package func count(status: Int) { counters.responses[status / 100] += 1 }

  package func respond(_ reply: Reply, to handle: StreamHandle, _ session: ServerSession) {
    if let problem = reply.problem { return respond(problem, Provenance(reply), to: handle, session) }
    count(status: Int(reply.status))
    http.send(reply, to: handle, of: session)
  }

  package func respond(
    _ problem: Problem, _ provenance: Provenance = Provenance(), allow: String? = nil, sqlState: String? = nil,
    to handle: StreamHandle, _ session: ServerSession
  ) {
    let problem = withUsersNames(problem, handle, session)
    count(status: Int(problem.code.status))
    if problem.code == .overloaded { counters.overloaded += 1 }
    let id =
      if let view = session.request(handle), CallFraming.isCall(view) {
        grpc.fail(problem, provenance, sqlState: sqlState, view, handle, of: session)
      } else {
        http.send(problem, provenance, allow: allow, sqlState: sqlState, to: handle, of: session)
      }
    if problem.code == .internalError {
      log.write(
        .error, "request failed with an internal error", ["request_id": "\(id)", "detail": "\(problem.detail)"])
    }
  }

  /// A request reaches a stored table only through SQL's catalog, so the lane has cached the table's name.
  private func withUsersNames(_ problem: Problem, _ handle: StreamHandle, _ session: ServerSession) -> Problem {
    // A name that was not found is the client's own text.
    guard problem.code != .tableNotFound, problem.mentionsStorage, session.request(handle)?.inspectsStorage == false
    else {
      return problem
    }
    return names.translate(problem)
  }

  /// Rejects a request that the scheduler has not admitted.
  @inline(never) package func shed(_ reason: ShedReason, _ handle: StreamHandle, _ session: ServerSession) {
    count(status: 429)
    counters.overloaded += 1
    if let view = session.request(handle), CallFraming.isCall(view) {
      _ = grpc.fail(reason.problem, Provenance(), sqlState: nil, view, handle, of: session)
    } else {
      shedResponder.send(reason, to: handle, of: session, with: http)
    }
  }

  /// Aborts a scan or a watch that has begun. Most clients show only a transport error, so the cause is also logged.
  func abortLines(_ problem: Problem, cursor: [UInt8]?, _ handle: StreamHandle, _ session: ServerSession) {
    let problem = withUsersNames(problem, handle, session)
    let id = http.abortLines(problem, cursor: cursor, of: handle, in: session)
    log.write(
      problem.code == .internalError ? .error : .info, "aborted a stream",
      ["request_id": "\(id)", "code": "\(problem.code.name)", "detail": "\(problem.detail)"])
  }
}
