import FSPrimitives
import FSSQLCatalog

/// Polls the queues of those databases that have listeners in a lane, so that the cost does not grow with their number.
///
/// The pause between two polls doubles while nothing arrives. The host also polls at once when a session of the lane has notified.
package final class NotificationRelay {
  private let session: SessionState
  private var backoff = pauseMin

  private static let pauseMin = Nanoseconds.milliseconds(1)
  private static let pauseMax = Nanoseconds.milliseconds(20)
  /// A database that is unavailable delays the others by this much.
  static let readTimeout = Nanoseconds.seconds(1)

  package init(engine: SQLEngine, host: any SessionHost) {
    session = SessionState(engine: engine, host: host, authority: .system)
  }

  /// The time until the next poll. Nil if the lane has no listeners.
  package var pause: Nanoseconds? { session.node.engine.listeners.count == 0 ? nil : backoff }

  /// Returns the pids of the sessions that have something to deliver. A read that fails is repeated by the next poll.
  package func poll() -> [Int32] {
    let listeners = session.node.engine.listeners
    backoff = min(backoff + backoff, Self.pauseMax)
    for (database, positions) in listeners.waitingPositions() where !positions.isEmpty {
      session.node.startStatementTimer(timeout: Self.readTimeout)
      defer { session.timer.stop() }
      try? poll(database, at: positions)
    }
    return listeners.takeNews()
  }

  /// Each position has its own read, so that a listener that is far behind does not hold up the others.
  private func poll(_ database: DatabaseDescriptor, at positions: [Int]) throws {
    let queue = try NotificationQueue(of: database, session.node)
    let head = try queue.head()
    for position in positions.reversed() where position != head {
      try queue.distribute(after: position, head: head)
      backoff = Self.pauseMin
    }
  }
}
