import FSPrimitives
import FSSQLTypes
import FSServer

/// The durations of this node's SQL statements, and the number of its writes, for the metrics and the traffic history. The threads of
/// the sessions record them, and the node's thread reads them.
final class StatementLatencies: Sendable {
  private let state = SessionMutex(StatementTraffic())

  func record(_ duration: Nanoseconds, hasFailed: Bool, isWrite: Bool) {
    state.withLock { totals in
      if hasFailed { totals.failed.record(duration) } else { totals.succeeded.record(duration) }
      if isWrite { totals.writes += 1 }
    }
  }

  var totals: StatementTraffic { state.withLock { $0 } }
}
