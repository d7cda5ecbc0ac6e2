import FSSQLTypes

/// What an online rewrite would do, and what prevents it (Docs/Internals/Online-rewrites.md).
package struct RewritePlan {
  /// Something that has to change before the rewrite can start.
  package struct Obstacle {
    package var table: String
    package var state: SQLState
    /// What is in the way, in the style of an error message.
    package var reason: String
    /// The command that removes the obstacle.
    package var remedy: String?
    /// What the application loses through the remedy. Without a remedy, it says what to do.
    package var consequence: String?
  }

  /// The tables that are marked, parents first.
  package var tables: [OID] = []
  /// Those whose rows are copied, in ascending order.
  package var sources: [OID] = []
  package var steps: [String] = []
  package var obstacles: [Obstacle] = []
  package var warnings: [String] = []

  /// Throws the first obstacle. The detail has the others, and the hint has all remedies.
  package func requireNoObstacles() throws {
    guard let first = obstacles.first else { return }
    let details = [first.consequence].compactMap(\.self) + obstacles.dropFirst().map { $0.reason }
    let remedies = obstacles.compactMap { $0.remedy }
    throw SQLError(
      first.state, first.reason, detail: details.isEmpty ? nil : details.joined(separator: "\n"),
      hint: remedies.isEmpty ? nil : remedies.joined(separator: "\n"))
  }
}
