import FSAPI
import FSSQLTypes

/// Records the spans of one session. Calls nest, and the outermost one decides whether the work is sampled.
package protocol StatementTracer: AnyObject {
  /// `parent` is the client's span, if it has named one.
  func beginSpan(_ name: @autoclosure () -> String, under parent: TraceParent?)
  /// Marks all open spans as failed.
  func fail(_ state: SQLState)
  func endSpan()
  /// Whether the current work has been sampled.
  var isRecording: Bool { get }
}

extension SessionHost {
  package var tracer: (any StatementTracer)? { nil }
}
