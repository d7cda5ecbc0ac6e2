import FSAPI
import FSTransport

/// Responds to shed requests. The bodies are rendered once, so that a rejection costs no more than a small read.
struct ShedResponder {
  /// A problem's body up to the value of `request_id`, which is its last member.
  private let deadlinePrefix = Self.prefix(.deadline)
  private let standingQueuePrefix = Self.prefix(.standingQueue)
  private let body = OutputBuffer()

  private static func prefix(_ reason: ShedReason) -> [UInt8] {
    Array(problemBody(reason.problem, requestID: "").dropLast(2))
  }

  /// Sends the same response as `Responder` would for `reason.problem`.
  func send(_ reason: ShedReason, to handle: StreamHandle, of session: ServerSession, with responder: Responder) {
    responder.begin(Int(ErrorCode.overloaded.status))
    responder.head.add("content-type", "application/problem+json")
    responder.head.add("retry-after", "1")
    body.removeAll()
    body.append(reason == .deadline ? deadlinePrefix : standingQueuePrefix)
    body.append(text: responder.nextRequestID())
    body.append("\"}")
    session.respond(handle, responder.head, body: body.bytes)
  }
}

extension ShedReason {
  private static let deadlineProblem = Problem.overloaded("the request has waited too long to meet its deadline")
  private static let standingQueueProblem = Problem.overloaded("requests arrive faster than the CPU can serve them")

  var problem: Problem { self == .deadline ? Self.deadlineProblem : Self.standingQueueProblem }
}
