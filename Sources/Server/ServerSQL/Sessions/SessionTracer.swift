import FSAPI
import FSRing
import FSSQLSession
import FSSQLTypes
import FSServer

/// Records the spans of one SQL session. Only the session's fiber uses it.
final class SessionTracer: StatementTracer {
  private let tracing: Tracing
  /// The open spans, outermost first. They are nil if the work is not sampled.
  private var open: [TraceSpan?] = []

  init(_ tracing: Tracing) { self.tracing = tracing }

  /// The parent of the session's requests to the node.
  var current: SpanContext? { open.last??.context }
  var isRecording: Bool { current != nil }

  func beginSpan(_ name: @autoclosure () -> String, under parent: TraceParent?) {
    guard open.isEmpty else { return push(name, .internal, under: current) }
    push(name, .server, under: tracing.sampler.sample(parent, at: bootTime()))
  }

  /// Begins a span for a request that has already been sampled, or with nil has not.
  func beginSpan(_ name: String, continuing parent: SpanContext?) { push({ name }, .internal, under: parent) }

  private func push(_ name: () -> String, _ kind: TraceSpan.Kind, under parent: SpanContext?) {
    open.append(parent.map { TraceSpan(name(), kind, id: .random(in: 1 ... .max), under: $0, at: bootTime()) })
  }

  func fail(_ state: SQLState) {
    for index in open.indices {
      open[index]?.set(.statusCode, .text(state.code))
      open[index]?.isError = true
    }
  }

  func endSpan() {
    guard var span = open.removeLast() else { return }
    span.end = bootTime()
    CriticalSection.run { tracing.exporter.add([span]) }
  }
}
