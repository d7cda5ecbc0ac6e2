import Node
import Primitives
import Tables
import Transport

import struct Node.Reply

// Answers of gRPC: a head, messages, and the status in trailers.

extension Answers {
  /// Sends the head, unless that has been done.
  func beginCall(_ reply: Reply, _ handle: StreamHandle, of session: ServerSession) {
    beginCallHead()
    add(Provenance(reply))
    if let snapshot = reply.snapshot { head.add("fs-snapshot", snapshot.rawValue) }
    session.respondDuplex(handle, head)
  }

  /// Returns the bytes that wait in its stream.
  @discardableResult
  func write(_ message: ProtoWriter, to handle: StreamHandle, of session: ServerSession) -> Int {
    CallFraming.framed(message).withUnsafeBytes { session.write(handle, $0) } ?? 0
  }

  func endCall(_ handle: StreamHandle, of session: ServerSession) {
    trailers.clear()
    trailers.add("grpc-status", CallStatus.ok.rawValue)
    session.finish(handle, trailers: trailers)
    session.dropBody(handle)
  }

  /// Ends a call, begun or not; returns the request id. Where it can be, the status stands in the head: clients' policies of retry
  /// apply only then.
  func failCall(
    _ problem: Problem, _ provenance: Provenance, _ view: RequestView, _ handle: StreamHandle,
    of session: ServerSession
  ) -> String {
    let id = nextRequestID()
    beginCallHead()
    add(provenance)
    if view.isComplete, !view.isAnswered {
      add(problem, id: id, to: head)
      session.respond(handle, head)
    } else {
      trailers.clear()
      add(problem, id: id, to: trailers)
      session.respondStreaming(handle, head)
      session.finish(handle, trailers: trailers)
      session.dropBody(handle)
    }
    return id
  }

  private func beginCallHead() {
    begin(200)
    head.add("content-type", "application/grpc")
    head.add("grpc-accept-encoding", "identity,gzip")
  }

  private func add(_ whole: Problem, id: String, to block: HeaderBlock) {
    // Stock clients take 8 KiB of trailers.
    func cut(_ text: String) -> String { String(decoding: text.utf8.prefix(512), as: UTF8.self) }
    var problem = whole
    (problem.detail, problem.table, problem.key) = (cut(whole.detail), whole.table.map(cut), whole.key.map(cut))
    // No value of a header ends with a space.
    while problem.detail.last == " " { problem.detail.removeLast() }
    block.add("grpc-status", CallStatus(problem).rawValue)
    block.add("grpc-message", percentEncoded(problem.detail.utf8) { (0x20...0x7E).contains($0) && $0 != 0x25 })
    details(problem, id: id).withUnsafeBytes { block.add("grpc-status-details-bin", $0) }
    block.add("fs-error", problem.code.name)
    block.add("fs-error-retry", problem.retry.name)
    block.add("fs-request-id", id)
    if let leader = problem.leader { block.add("fs-leader", leader) }
    if let address = address(of: problem.leader) { block.add("fs-leader-address", address) }
  }

  /// A google.rpc.Status with one filestore.v1.Error, in base64 without padding.
  private func details(_ problem: Problem, id: String) -> [UInt8] {
    let json = problemBody(problem, requestID: id, leaderAddress: address(of: problem.leader))
    var error = json.withUnsafeBytes { MessageShape.error.message(JSONPart($0)) }
    if let seconds = problem.retryAfterSeconds { error.add(11, unsigned: UInt64(seconds)) }
    var any = ProtoWriter()
    any.add(1, "type.googleapis.com/filestore.v1.Error")
    any.add(2, error)
    var status = ProtoWriter()
    status.add(1, unsigned: CallStatus(problem).rawValue)
    status.add(2, problem.detail)
    status.add(3, any)
    return Base64URL.encode(status.bytes).map { character in
      switch character {
      case UInt8(ascii: "-"): UInt8(ascii: "+")
      case UInt8(ascii: "_"): UInt8(ascii: "/")
      default: character
      }
    }
  }
}
