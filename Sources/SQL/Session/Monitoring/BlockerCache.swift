import FSPrimitives
import FSSQLTypes

/// Serves `pg_blocking_pids`. A query calls it for every session, so the calls of one statement briefly share a survey of the nodes.
struct BlockerCache {
  private let statementTime: Int64
  private let expiry: Instant
  /// By the waiter's pid. Never iterated.
  private(set) var blockers: [Int64: Datum] = [:]

  private static let lifetime = Nanoseconds.milliseconds(100)

  init(_ node: NodeClient, _ notices: Notices) throws {
    let activity = try ClusterActivity(node, notices)
    statementTime = node.timer.startTime
    expiry = node.host.now + Self.lifetime
    for processID in activity.lockWaits.compactMap({ activity.waiter(of: $0)?.integer("pid") }) {
      blockers[processID] = activity.blockingProcessIDs(activity.waits(of: processID))
    }
  }

  func isValid(_ node: NodeClient) -> Bool { statementTime == node.timer.startTime && node.host.now < expiry }
}
