import FSSQLCatalog
import FSSQLTypes
import Synchronization

/// What monitoring keeps for one session: its spans, its counters of transactions, and the statements that it shows.
package final class SessionMonitoring: TransactionParticipant {
  /// Nil if tracing is off.
  package let tracer: (any StatementTracer)?
  /// Counts the transactions of a client's session.
  package var databaseUsage: UsageCounters?
  /// Returns the client's named statements.
  package var namedStatements: () -> [(name: String, statement: PreparedStatement)] = { [] }
  /// The statement that the client is running. Its portal keeps it alive.
  package unowned(unsafe) var clientStatement: PreparedStatement?
  private var blockerCache: BlockerCache?
  private let settings: SessionSettings

  init(_ tracer: (any StatementTracer)?, _ settings: SessionSettings) {
    self.tracer = tracer
    self.settings = settings
  }

  /// Runs `body` in a span of its own, whose parent is the setting `traceparent`.
  package func traced<Result>(_ name: @autoclosure () -> String, _ body: () throws -> Result) throws -> Result {
    guard let tracer else { return try body() }
    tracer.beginSpan(name(), under: settings.current.traceParent)
    defer { tracer.endSpan() }
    do { return try body() } catch {
      tracer.fail(SQLError(error).state)
      throw error
    }
  }

  /// Returns the sessions that block one, as an `integer[]`.
  package func blockers(of processID: Int64, _ node: NodeClient, _ notices: Notices) throws -> Datum {
    if blockerCache?.isValid(node) != true { blockerCache = try BlockerCache(node, notices) }
    return blockerCache?.blockers[processID] ?? .list([], of: .int4)
  }

  @inline(__always) func transactionEnded(hasCommitted: Bool) {
    guard let databaseUsage else { return }
    if hasCommitted {
      databaseUsage.commits.wrappingAdd(1, ordering: .relaxed)
    } else {
      databaseUsage.rollbacks.wrappingAdd(1, ordering: .relaxed)
    }
  }
}
