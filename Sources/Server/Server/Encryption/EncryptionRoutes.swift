import FSSealing
import FSTransport

/// A request under `/v1/encryption`. It concerns only the responding node and needs no quorum.
package enum EncryptionRequest: Equatable, Sendable { case status, rotate }

enum EncryptionRoutes {
  /// Returns nil for an unknown path.
  static func route(_ head: RequestHead, _ target: Target) -> Route? {
    let request: EncryptionRequest
    if target.count == 2 {
      guard head.method == .get || head.method == .head else { return Router.notAllowed("GET, HEAD") }
      request = .status
    } else {
      guard target.count == 3, target[2].equals("rotate") else { return nil }
      guard head.method == .post else { return Router.notAllowed("POST") }
      request = .rotate
    }
    if let problem = Router.noBody(head) ?? Router.noQuery(target) ?? Router.noCondition(head) {
      return .rejected(problem)
    }
    return .encryption(request)
  }
}
