import FSAPI
import FSPrimitives
import FSRing
import FSTransport
import Logging

/// The sampler and the exporter of a node that has an `otlp-endpoint` (Docs/Decisions/0062).
package final class Tracing: Sendable {
  package let sampler: TraceSampler
  package let exporter: SpanExporter

  /// Returns nil if tracing is off.
  init?(_ configuration: ServerConfiguration, log: Logger) throws(StartupError) {
    let settings = configuration.tracing
    guard let url = settings.url else { return nil }
    try settings.checkAuthorityFile()
    sampler = TraceSampler(ratio: settings.sampleRatio, seed: .random(in: .min ... .max))
    let encoder = OTLPEncoder(cluster: configuration.cluster, node: configuration.node, version: Boot.version)
    do throws(SystemError) {
      exporter = try SpanExporter(url: url, authorityFile: settings.authorityFile, encoder: encoder, log: log)
    } catch { throw StartupError("otlp-endpoint: \(error)") }
  }

  /// Decides whether an authenticated request is traced. Nodes that join and linked clusters are not clients.
  @inline(never)
  func sample(_ operation: Operation, _ view: RequestView?, receivedAt: Instant, now: Instant) -> RequestTrace? {
    switch operation {
    case .join, .link, .lease: nil
    default: sampler.sample(view?.traceParent, at: now).map { RequestTrace(parent: $0, receivedAt: receivedAt) }
    }
  }

  /// Exports the spans that the node has ended in this turn. The node knows only when the turn began, so the spans of
  /// requests are extended to now, when their replies are sent.
  func export(ofTurn spans: [TraceSpan], namedBy names: any NameTranslator) {
    var spans = spans
    let now = bootTime()
    for index in spans.indices where spans[index].kind == .server { spans[index].end = now }
    names.translate(&spans)
    exporter.add(spans)
  }

  func addMetrics(to page: inout Exposition, droppedByNode: UInt64) {
    let counters = exporter.counters
    page.counter("trace_spans_exported_total", "Spans that the OTLP receiver has accepted.", counters.exported)
    page.counter(
      "trace_spans_dropped_total", "Spans lost because a limit was reached or the OTLP receiver did not accept them.",
      counters.dropped + droppedByNode)
    page.counter("trace_export_failures_total", "Failed requests to the OTLP receiver.", counters.failedRequests)
    page.counter(
      "trace_rate_limited_total", "Requests whose sampled flag exceeded the rate limit.", sampler.limitedCount)
  }
}

extension RequestView {
  /// Nil if the header is missing or invalid. W3C Trace Context requires that an invalid one is ignored.
  package var traceParent: TraceParent? { header(.traceparent).flatMap { TraceParent($0) } }
}
