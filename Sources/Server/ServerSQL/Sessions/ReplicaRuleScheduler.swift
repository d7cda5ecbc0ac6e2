import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSchema
import FSServer
import FSTables

/// Runs `ReplicaRulePublisher` on the leader of the system shard when the access policy may have changed without a session of this
/// cluster: after a restore, and periodically on a standby (Docs/Decisions/0198).
///
/// A restore can begin and end between two calls, but it always creates stored tables.
final class ReplicaRuleScheduler {
  /// `Catalog.nextTable` when the last successful run began. Nil if there has been none since the node became responsible.
  private var examined: TableID?
  private var isRunning = false
  private var nextRunOnStandby = Instant.zero

  private static let standbyInterval = Nanoseconds.seconds(5)

  /// Called once a second.
  func startIfDue(_ catalog: Catalog, isLeader: Bool, at now: Instant, in sessions: SQLSessions) {
    guard isLeader, catalog.table(named: AccessPolicy.tableName) != nil,
      catalog.table(named: StorageName.restoreMarker) == nil
    else {
      examined = nil
      return
    }
    guard !isRunning, examined != catalog.nextTable || catalog.rejectsClientWrites && now >= nextRunOnStandby else {
      return
    }
    nextRunOnStandby = now + Self.standbyInterval
    let nextTable = catalog.nextTable
    isRunning = sessions.call(for: .task("replica rules")) { fiber, engine in
      fiber.leaveLane()
      let session = SQLSessions.systemSession(on: fiber, engine)
      defer { withExtendedLifetime(session) {} }
      return ReplicaRulePublisher(session.node, session.access).publish()
        ? Reply(outcome: .done) : Reply(Problem(.conflict, "The replica rules may be out of date."))
    } then: { [self] reply in
      isRunning = false
      examined = reply.problem == nil ? nextTable : nil
    }
  }
}
