import FSAPI

/// A request under `/v1/check`, which `fscluster check` calls. An SQL session parses the bodies.
package enum CheckCall: Equatable, Sendable {
  /// `POST /v1/check`
  case start(body: [UInt8])
  /// `POST /v1/check/steps`
  case step(body: [UInt8])
  /// `GET /v1/check`
  case lastResult
  /// `DELETE /v1/check/storage/{name}`
  case dropStorage(name: String)

  /// Returns nil for any other path.
  static func route(_ head: RequestHead, _ target: Target) -> Route? {
    if target.count == 4, target[2].equals("storage") { return dropStorage(head, target) }
    let isStep = target.count == 3 && target[2].equals("steps")
    guard isStep || target.count == 2 else { return nil }
    switch head.method {
    case .post:
      if let problem = Router.checkJSONCall(head, target) { return .rejected(problem) }
      return .check(isStep ? .step(body: Array(head.body)) : .start(body: Array(head.body)))
    case .get where !isStep, .head where !isStep:
      return bodiless(.lastResult, head, target)
    default: return Router.notAllowed(isStep ? "POST" : "GET, HEAD, POST")
    }
  }

  private static func dropStorage(_ head: RequestHead, _ target: Target) -> Route {
    guard head.method == .delete else { return Router.notAllowed("DELETE") }
    guard let name = decodedText(target[3]) else { return .rejected(.badEncoding) }
    return bodiless(.dropStorage(name: name), head, target)
  }

  private static func bodiless(_ call: CheckCall, _ head: RequestHead, _ target: Target) -> Route {
    if let problem = Router.noBody(head) ?? Router.noQuery(target) ?? Router.noCondition(head) {
      return .rejected(problem)
    }
    return .check(call)
  }
}
