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
