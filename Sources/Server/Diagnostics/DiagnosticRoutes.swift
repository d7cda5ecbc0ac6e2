import FSAPI
import FSPrimitives

/// Routes for the reports of one node, which any node serves.
enum DiagnosticRoutes {
  /// `GET /v1/nodes/{node}/metrics`
  static func metrics(_ head: RequestHead, _ target: Target) -> Route {
    guard let node = NodeID(name: target[2].text) else {
      return .rejected(Problem(.invalidArgument, "`\(target[2].text)` is not a valid node name. Use n1, n2, …"))
    }
    return Router.bodiless(head, target, .diagnostics(DiagnosticRequest(.metrics, of: node)))
  }
}
