import FSAPI
import FSPrimitives

/// Routes for the reports of one node or of all, which any node serves.
enum DiagnosticRoutes {
  /// `GET /v1/warnings`
  static func warnings(_ head: RequestHead, _ target: Target) -> Route {
    guard head.method == .get || head.method == .head else { return Router.notAllowed("GET, HEAD") }
    if let problem = Router.noBody(head) ?? Router.noCondition(head) { return .rejected(problem) }
    do throws(Problem) {
      return .warnings(snapshotAgeSeconds: try Router.snapshotAgeSeconds(target))
    } catch { return .rejected(error) }
  }

  /// `GET /v1/nodes/{node}/metrics`, `…/watches` and `…/traffic`
  static func report(_ kind: DiagnosticRequest.Kind, _ head: RequestHead, _ target: Target) -> Route {
    guard let node = NodeID(name: target[2].text) else {
      return .rejected(Problem(.invalidArgument, "`\(target[2].text)` is not a valid node name. Use n1, n2, …"))
    }
    return Router.bodiless(head, target, .diagnostics(DiagnosticRequest(kind, of: node)))
  }
}
