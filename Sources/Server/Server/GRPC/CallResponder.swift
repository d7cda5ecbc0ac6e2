import FSAPI
import FSEncoding
import FSTransport

/// Writes gRPC responses: headers, messages, and the status in trailers. It shares the header blocks and the request IDs of the
/// lane's `Responder`.
package struct CallResponder {
  private let http: Responder
  private var head: HeaderBlock { http.head }
  private var trailers: HeaderBlock { http.trailers }

  init(_ http: Responder) { self.http = http }

  /// Sends the response headers unless they have already been sent.
  package func begin(_ reply: Reply, _ handle: StreamHandle, of session: ServerSession) {
    beginHead()
    http.add(Provenance(reply))
    if let snapshot = reply.snapshot { head.add("fs-snapshot", snapshot.rawValue) }
    session.respondDuplex(handle, head)
  }

  /// Writes a message and returns the number of bytes buffered in its stream.
  @discardableResult
  func write(_ message: ProtoWriter, to handle: StreamHandle, of session: ServerSession) -> Int {
    CallFraming.framed(message).withUnsafeBytes { session.write(handle, $0) } ?? 0
  }

  package func end(_ handle: StreamHandle, of session: ServerSession) {
    trailers.clear()
    trailers.add("grpc-status", CallStatus.ok.rawValue)
    session.finish(handle, trailers: trailers)
    session.dropBody(handle)
  }

  /// Ends a call with an error and returns the request ID. If possible, the status goes into the headers (a
  /// trailers-only response), because clients' retry policies apply only then.
  func fail(
    _ problem: Problem, _ provenance: Provenance, sqlState: String?, _ view: RequestView, _ handle: StreamHandle,
    of session: ServerSession
  ) -> String {
    let id = http.nextRequestID()
    beginHead()
    http.add(provenance)
    if view.isComplete, !view.hasResponse {
      add(problem, id: id, sqlState: sqlState, to: head)
      session.respond(handle, head)
    } else {
      trailers.clear()
      add(problem, id: id, sqlState: sqlState, to: trailers)
      session.respondStreaming(handle, head)
      session.finish(handle, trailers: trailers)
      session.dropBody(handle)
    }
    return id
  }

  private func beginHead() {
    http.begin(200)
    head.add("content-type", "application/grpc")
    head.add("grpc-accept-encoding", "identity,gzip")
  }

  private func add(_ whole: Problem, id: String, sqlState: String?, to block: HeaderBlock) {
    // Standard clients accept at most 8 KiB of trailers.
    func cut(_ text: String) -> String { String(decoding: text.utf8.prefix(512), as: UTF8.self) }
    var problem = whole
    problem.detail = cut(whole.detail)
    problem.table = whole.table.map(cut)
    problem.key = whole.key.map(cut)
    // A header value must not end with a space.
    while problem.detail.last == " " { problem.detail.removeLast() }
    block.add("grpc-status", CallStatus(problem).rawValue)
    block.add("grpc-message", Percent.encode(problem.detail.utf8) { (0x20...0x7E).contains($0) && $0 != 0x25 })
    details(problem, id: id).withUnsafeBytes { block.add("grpc-status-details-bin", $0) }
    block.add("fs-error", problem.code.name)
    block.add("fs-error-retry", problem.retry.name)
    block.add("fs-request-id", id)
    if let sqlState { block.add("fs-sqlstate", sqlState) }
    if let leader = problem.leader { block.add("fs-leader", leader) }
    if let address = http.address(of: problem.leader) { block.add("fs-leader-address", address) }
  }

  /// Returns a google.rpc.Status that contains one filestore.v1.Error, in base64 without padding.
  private func details(_ problem: Problem, id: String) -> [UInt8] {
    let json = problemBody(problem, requestID: id, leaderAddress: http.address(of: problem.leader))
    var error = json.withUnsafeBytes { MessageShape.error.message(JSONPart($0)) }
    if let seconds = problem.retryAfterSeconds { error.add(11, unsigned: UInt64(seconds)) }
    var any = ProtoWriter()
    any.add(1, "type.googleapis.com/filestore.v1.Error")
    any.add(2, error)
    var status = ProtoWriter()
    status.add(1, unsigned: CallStatus(problem).rawValue)
    status.add(2, problem.detail)
    status.add(3, any)
    return Base64.standard.encode(status.bytes).filter { $0 != UInt8(ascii: "=") }
  }
}
