import FSAPI
import FSNode

extension Server {
  /// Produces the report that this node or a peer has requested. It runs on the event loop, so a report that takes long must
  /// be produced elsewhere, and put into the inbox when it is ready.
  @inline(never) func answer(_ query: DiagnosticQuery) {
    let reply =
      switch query.kind {
      case .metrics: Reply(outcome: .text, body: metricsText())
      default: Reply(Problem(.notSupported, "Node \(configuration.node) does not have this report. Upgrade it."))
      }
    inbox.put(.diagnosticAnswered(query, reply))
  }
}
