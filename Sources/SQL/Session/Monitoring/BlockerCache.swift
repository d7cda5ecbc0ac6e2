import FSPrimitives
import FSSQLTypes

/// Serves `pg_blocking_pids`. A query calls it for every session, so the calls of one statement briefly share a survey of the nodes.
package struct BlockerCache {
  private let statementTime: Int64
  private let expiry: Instant
  /// By the waiter's pid. Never iterated.
  private var blockers: [Int64: Datum] = [:]

  private static let lifetime = Nanoseconds.milliseconds(100)

  private init(_ session: SessionState) throws {
    let activity = try ClusterActivity(session)
    statementTime = session.timer.startTime
    expiry = session.host.now + Self.lifetime
    for processID in activity.lockWaits.compactMap({ activity.waiter(of: $0)?.integer("pid") }) {
      blockers[processID] = activity.blockingProcessIDs(activity.waits(of: processID))
    }
  }

  /// Returns the sessions that block one, as an `integer[]`.
  package static func blockers(of processID: Int64, _ session: SessionState) throws -> Datum {
    let isValid = session.blockerCache.map {
      $0.statementTime == session.timer.startTime && session.host.now < $0.expiry
    }
    if isValid != true { session.blockerCache = try BlockerCache(session) }
    return session.blockerCache?.blockers[processID] ?? .list([], of: .int4)
  }
}
