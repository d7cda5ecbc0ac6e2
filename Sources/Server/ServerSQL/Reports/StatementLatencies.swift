import FSPrimitives
import FSSQLTypes
import FSServer

/// The durations of this node's SQL statements, for `filestore_sql_statement_seconds`. The threads of the sessions
/// record them, and the node's thread reads them.
final class StatementLatencies: Sendable {
  private let histograms = SessionMutex((succeeded: Histogram(), failed: Histogram()))

  func record(_ duration: Nanoseconds, hasFailed: Bool) {
    histograms.withLock { hasFailed ? $0.failed.record(duration) : $0.succeeded.record(duration) }
  }

  var byOutcome: [(String, Histogram)] { histograms.withLock { [("ok", $0.succeeded), ("error", $0.failed)] } }
}
