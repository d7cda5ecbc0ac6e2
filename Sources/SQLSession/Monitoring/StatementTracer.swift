import FSAPI
import FSSQLSyntax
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

extension Syntax.Statement {
  /// The kind of statement. It has nothing of the statement's text.
  package var spanName: String {
    switch self {
    case .query: "SELECT"
    case .modification(let modification):
      switch modification.action {
      case .insert: "INSERT"
      case .update: "UPDATE"
      case .delete: "DELETE"
      }
    case .copy: "COPY"
    case .explain: "EXPLAIN"
    case .definition(let definition): definition.tag
    case .transaction(.begin): "BEGIN"
    case .transaction(.commit): "COMMIT"
    case .transaction(.rollback): "ROLLBACK"
    case .set: "SET"
    case .execute: "EXECUTE"
    default: "statement"
    }
  }
}
