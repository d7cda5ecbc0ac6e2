import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLTypes

/// Identifies an unfinished job in the cluster.
package typealias RewriteTicket = RewriteRegistry.ActiveJob

/// Finds the unfinished jobs of all databases. It reads only the `RewriteRegistry` and the list of databases.
package struct RewriteQueue {
  package struct Survey: Sendable {
    /// It includes the paused jobs, whose turns notice a dropped table or the end of a delay.
    package var runnable: [RewriteTicket] = []
    /// The jobs that have failed within `failureLifetime`.
    package var failed: [(database: DatabaseDescriptor, job: RewriteRegistry.FailedJob)] = []
  }

  private let node: NodeClient

  private static let timeout = Nanoseconds.seconds(15)
  /// One hour, in microseconds.
  private static let failureLifetime: Int64 = 3_600_000_000

  package init(_ node: NodeClient) { self.node = node }

  /// A standby has no runnable jobs.
  package func runnable() throws -> Survey {
    node.startStatementTimer(timeout: Self.timeout)
    defer { node.timer.stop() }
    try node.refreshDirectory()
    guard !node.isStandby, let registry = try RewriteRegistry(node) else { return Survey() }
    let earliest = node.bestKnownTime - Self.failureLifetime
    return Survey(
      runnable: try registry.activeJobs(), failed: try registry.failedJobs().filter { $0.job.time > earliest })
  }
}
