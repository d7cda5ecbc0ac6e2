import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLDefinitions
import FSSQLSession
import FSSchema
import FSServer
import FSTables
import Logging

/// Runs `RegistrationTask` on the leader of the system shard whenever there may be new implicit tables, and logs its results.
///
/// That is after an election, a restore or a promotion, and after a stored table has been created.
final class RegistrationScheduler {
  private let log: Logger
  /// `Catalog.nextTable` when the last run began. Nil if there has been none since the node became responsible.
  private var examined: TableID?
  private var isRunning = false
  private var nextRun = Instant.zero
  private var nextWarning = Instant.zero
  /// Doubles after each run that leaves a table implicit. It is zero after any other.
  private var retryPause = Nanoseconds.zero

  /// A table also appears when another relation releases its name, or when a drop is interrupted.
  private static let interval = Nanoseconds.seconds(300)
  private static let retryPauseMax = Nanoseconds.seconds(8)

  init(log: Logger) { self.log = log }

  /// Called once a second.
  func startIfDue(_ catalog: Catalog, isLeader: Bool, at now: Instant, in sessions: SQLSessions) {
    guard isLeader, !catalog.rejectsClientWrites,
      catalog.table(named: StorageName.restoreMarker) == nil
    else {
      examined = nil
      return
    }
    let hasNewTables = examined == nil || examined != catalog.nextTable && retryPause == .zero
    guard !isRunning, hasNewTables || now >= nextRun else { return }
    examined = catalog.nextTable
    let isOverdue = retryPause == Self.retryPauseMax && now >= nextWarning
    if isOverdue { nextWarning = now + Self.interval }
    isRunning = sessions.call(for: .task("registration")) { [log] fiber, engine in
      fiber.leaveLane()
      let report = RegistrationTask(engine: engine, host: fiber).run()
      Self.write(report, isOverdue: isOverdue, to: log)
      return report.isComplete ? Reply(outcome: .done) : Reply(Problem(.conflict, "Some tables are still implicit."))
    } then: { [self] reply in
      isRunning = false
      let doubled = min(max(retryPause + retryPause, .seconds(1)), Self.retryPauseMax)
      retryPause = reply.problem == nil ? .zero : doubled
      nextRun = now + (reply.problem == nil ? Self.interval : retryPause)
    }
  }

  private static func write(_ report: RegistrationTask.Report, isOverdue: Bool, to log: Logger) {
    let remaining: Logger.MetadataValue = "\(report.remaining)"
    if report.registered > 0 {
      log.info("added tables to the catalog", metadata: ["tables": "\(report.registered)", "remaining": remaining])
    }
    guard isOverdue, !report.isComplete else { return }
    let cause = report.error ?? "a schema change or a restore has not finished"
    log.warning("cannot add all tables to the catalog yet", metadata: ["remaining": remaining, "error": "\(cause)"])
  }
}
